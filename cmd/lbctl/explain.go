package main

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) explainCmd() *cobra.Command {
	var q api.ExplainedRequest
	var all bool
	cmd := &cobra.Command{
		Use: "explain URL|HOST/PATH", Short: "Show how a request would be handled, and why",
		Long: `Show which route a request would match, which routes almost match, which backends are eligible, why the others are not,
and which backend would be picked now. This is a dry run: no request is sent, and load balancing is not affected.

  lbctl explain http://www.example.org/users -X POST -H 'X-Beta: 1'
  lbctl explain /users --client-ip 10.0.0.7 --all-nodes
  lbctl explain tcp://10.0.0.100:5432
  lbctl explain 'tls://db.example.com:443?alpn=postgresql'`,
		Args: wantArgs(1, 1, "URL"),
	}
	f := cmd.Flags()
	f.StringVarP(&q.Method, "method", "X", "GET", "request method")
	f.StringArrayVarP(&q.Headers, "header", "H", nil, "request header, as 'Name: value'; repeatable")
	f.StringVar(&q.ClientIP, "client-ip", "", "client IP address (default: this machine's address, as the node sees it)")
	f.BoolVar(&all, "all-nodes", false, "query every node and compare the results")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		q.URL = a.explainedURL(cmd.Context(), args[0])
		resp, err := a.get(cmd.Context(), "/explain", client.ExplainQuery(q, all))
		if err != nil {
			return err
		}
		if a.output == formatJSON || a.output == formatYAML {
			return a.emitDocument(resp.Body)
		}
		x, err := client.Decode[api.Explanation](resp)
		if err != nil {
			return err
		}
		a.printExplanation(x)
		return nil
	}
	return cmd
}

// printExplanation prints the first node's result in full. It prints the other nodes' results only if the nodes
// disagree.
func (a *app) printExplanation(x api.Explanation) {
	if a.output == formatName {
		for _, n := range x.Nodes {
			fmt.Fprintln(a.stdout, sanitize(firstOf(n.Pick, "-")))
		}
		return
	}
	if len(x.Missing) > 0 {
		fmt.Fprintf(a.stdout, "INCOMPLETE: no response from %s.\n\n", sanitize(strings.Join(x.Missing, ", ")))
	}
	if len(x.Nodes) > 1 {
		fmt.Fprintf(a.stdout, "%s\n\n", agreementText(x))
		columns := []column[api.NodeExplanation]{
			{head: "NODE", cell: func(n api.NodeExplanation) string { return n.Node }},
			{head: "INDEX", cell: func(n api.NodeExplanation) string { return strconv.FormatUint(n.Index, 10) }},
			{head: "ROUTE", cell: func(n api.NodeExplanation) string {
				if n.Stream != nil {
					return "stream " + n.Stream.ID
				}
				if n.Route == nil {
					return ""
				}
				return n.Route.ID
			}},
		}
		printTable(a.stdout, append(columns, a.outcomeColumns(x.Nodes)...), x.Nodes, a.output == formatWide)
	}
	for i, n := range x.Nodes {
		if i > 0 && x.Agree {
			break
		}
		if len(x.Nodes) > 1 {
			fmt.Fprintf(a.stdout, "\nOn %s:\n", sanitize(n.Node))
		}
		a.printNodeExplanation(x.Request, n)
	}
}

func sendsFile(n api.NodeExplanation) bool { return n.File != nil }

// agreementText returns the sentence that compares the results of several nodes.
func agreementText(x api.Explanation) string {
	lacksFile := func(n api.NodeExplanation) bool { return !sendsFile(n) }
	switch {
	case !x.Agree:
		return "THE NODES DO NOT AGREE."
	case !slices.ContainsFunc(x.Nodes, sendsFile):
		return fmt.Sprintf("All %d nodes agree. Each node picks backends independently.", len(x.Nodes))
	case slices.ContainsFunc(x.Nodes, lacksFile):
		return fmt.Sprintf("All %d nodes agree on the route, but those that run 0.5.0 do not report their version of the file.", len(x.Nodes))
	case x.Nodes[0].File.Path == "":
		return fmt.Sprintf("All %d nodes agree, but NONE HAS A FILE for this URL.", len(x.Nodes))
	}
	return fmt.Sprintf("All %d nodes agree, and have the same version of the file.", len(x.Nodes))
}

// outcomeColumns returns the columns that show each node's backends, or its file.
func (a *app) outcomeColumns(nodes []api.NodeExplanation) []column[api.NodeExplanation] {
	if !slices.ContainsFunc(nodes, sendsFile) {
		return []column[api.NodeExplanation]{{head: "ELIGIBLE", cell: eligibleCount}, {head: "OUTCOME", cell: a.outcomeText}}
	}
	return []column[api.NodeExplanation]{
		{head: "ETAG", cell: func(n api.NodeExplanation) string {
			if n.File == nil {
				return ""
			}
			return n.File.ETag
		}},
		{head: "OUTCOME", cell: a.fileOutcome},
	}
}

func (a *app) fileOutcome(n api.NodeExplanation) string {
	switch {
	case n.File == nil:
		return a.outcomeText(n)
	case n.File.Path == "":
		return "has no file for admitted clients"
	case n.Refusal == nil || n.Refusal.Status != http.StatusOK:
		return "sends " + n.File.Path + " to admitted clients"
	}
	return "sends " + n.File.Path
}

func (a *app) printNodeExplanation(q api.ExplainedRequest, n api.NodeExplanation) {
	w := a.stdout
	request := q.Method + " " + q.URL
	if n.Read.Host != "" {
		request = n.Read.Method + " " + n.Read.Host + n.Read.Path
		if n.Read.Query != "" {
			request += "?" + n.Read.Query
		}
	}
	facts := []fact{{"Request", request + " from " + q.ClientIP}, {"Outcome", a.outcomeText(n)}}
	if n.Listener != "" {
		facts = append(facts, fact{"Listener", n.Listener})
	}
	if explainsConnection(n) {
		facts = a.connectionFacts(q, n)
	}
	// A request with an ambiguous path or a blocked client is rejected before routing, so do not report that no route matches it.
	unrouted := n.Route == nil && n.Refusal != nil && (n.Refusal.Code == "ambiguous_path" || n.Refusal.Code == "blocked")
	if r := n.Route; r != nil {
		facts = append(facts, fact{"Route", a.nameOf(r.ID) + ": " + clausesText(r.Clauses)})
	} else if n.Read.Host != "" && !unrouted {
		facts = append(facts, fact{"Route", "none matches"})
	}
	if f := n.Frontend; f != nil {
		facts = append(facts, fact{"Frontend", a.nameOf(f.ID) + requires(f.RequiredTags)})
	}
	if p := n.Pool; p != nil {
		facts = append(facts, fact{"Pool", a.poolText(p)})
	}
	if n.Route != nil {
		facts = append(facts, routeFacts(n)...)
	}
	if n.Sent != nil {
		facts = append(facts, sentFacts(n.Read, n.Sent)...)
	}
	for _, note := range n.Notes {
		facts = append(facts, fact{"Note", note})
	}
	printFacts(w, facts)
	if p := n.Pool; p != nil && len(p.Backends) > 0 {
		fmt.Fprintln(w)
		a.printCandidates(p)
	}
	if len(n.Near) > 0 && !unrouted {
		fmt.Fprintln(w)
		printTable(w, []column[api.NearRoute]{
			{head: "OTHER ROUTE", cell: func(r api.NearRoute) string { return r.ID }},
			{head: "PRIORITY", cell: func(r api.NearRoute) string { return strconv.Itoa(r.Priority) }},
			{head: "WHY NOT", cell: nearText},
		}, n.Near, false)
	}
}

// routeFacts returns the output lines for the route's timeouts and actions. It omits header changes, rewrites and
// redirects, which other parts of the output show.
func routeFacts(n api.NodeExplanation) (out []fact) {
	if n.Redirect == nil {
		out = append(out, fact{"Limits", limitsText(n.Route)})
	}
	for _, a := range n.Actions {
		switch a.Name {
		case "request_headers", "response_headers", "rewrite", "redirect":
		default:
			out = append(out, actionFact(a.Name, a.Text))
		}
	}
	return out
}

// sentFacts returns the changes that the route makes to the host, path and headers.
func sentFacts(read api.ReadRequest, s *api.ExplainedSent) (out []fact) {
	if s.Host != read.Host || s.Path != read.Path {
		out = append(out, fact{"Sent as", s.Host + s.Path})
	}
	for _, h := range []struct {
		name string
		api.ExplainedHeaders
	}{{"Request header", s.Headers}, {"Response header", s.Answer}} {
		var parts []string
		for _, field := range h.Set {
			parts = append(parts, "set "+field)
		}
		for _, field := range h.Added {
			parts = append(parts, "add "+field)
		}
		for _, name := range h.Removed {
			parts = append(parts, "remove "+name)
		}
		if len(parts) > 0 {
			out = append(out, fact{h.name, strings.Join(parts, "; ")})
		}
	}
	return out
}

func (a *app) printCandidates(p *api.ExplainedPool) {
	printTable(a.stdout, []column[api.ExplainedBackend]{
		{head: "BACKEND", cell: func(b api.ExplainedBackend) string { return b.ID }},
		{head: "ADDRESS", cell: func(b api.ExplainedBackend) string { return b.Address }},
		{head: "ELIGIBLE", cell: func(b api.ExplainedBackend) string {
			if b.Picked {
				return "yes, next"
			}
			return yesNo(b.Eligible)
		}},
		{head: "WEIGHT", cell: func(b api.ExplainedBackend) string { return strconv.Itoa(b.Weight) }},
		{head: "RUNNING", cell: func(b api.ExplainedBackend) string {
			if b.MaxConnections > 0 {
				return fmt.Sprintf("%d of %d", b.InFlight, b.MaxConnections)
			}
			return strconv.FormatInt(b.InFlight, 10)
		}},
		{head: "LATENCY", cell: func(b api.ExplainedBackend) string { return milli(b.LatencyMS) }},
		{head: "BECAUSE", cell: func(b api.ExplainedBackend) string {
			var out []string
			for _, r := range b.Reasons {
				out = append(out, r.Text)
			}
			return strings.Join(out, "; ")
		}},
	}, p.Backends, false)
	if p.Omitted > 0 {
		fmt.Fprintf(a.stdout, "… and %s.\n", count(p.Omitted, "more backend"))
	}
}

func (a *app) outcomeText(n api.NodeExplanation) string {
	if r := n.Refusal; r != nil && r.Status == 0 {
		return fmt.Sprintf("closed, %s: %s", r.Code, r.Detail)
	}
	if r := n.Refusal; r != nil {
		return fmt.Sprintf("%d %s: %s", r.Status, r.Code, r.Detail)
	}
	if r := n.Redirect; r != nil {
		return fmt.Sprintf("redirected with %d to %s", r.Status, r.Location)
	}
	if n.Outcome == api.OutcomeQueued {
		return fmt.Sprintf("waits in the queue of pool %s", a.nameOf(n.Pool.ID))
	}
	if n.Pool != nil {
		for _, b := range n.Pool.Backends {
			if b.Picked {
				return "forwarded to " + a.nameOf(b.ID) + " at " + b.Address
			}
		}
	}
	return "forwarded to " + a.nameOf(n.Pick)
}

func eligibleCount(n api.NodeExplanation) string {
	if n.Pool == nil {
		return ""
	}
	yes := 0
	for _, b := range n.Pool.Backends {
		if b.Eligible {
			yes++
		}
	}
	return fmt.Sprintf("%d of %d", yes, len(n.Pool.Backends)+n.Pool.Omitted)
}

func clausesText(list []api.Clause) string {
	var out []string
	for _, c := range list {
		out = append(out, c.Part+" is "+c.Want)
	}
	return strings.Join(out, ", ")
}

// nearText explains why a route was not chosen for the request.
func nearText(r api.NearRoute) string {
	if r.Outranked {
		return "also matches, but has lower precedence"
	}
	var out []string
	for _, c := range r.Clauses {
		switch {
		case c.Holds:
		case c.Got == "":
			out = append(out, c.Part+" must be "+c.Want+", but is missing")
		default:
			out = append(out, c.Part+" must be "+c.Want+", got "+c.Got)
		}
	}
	return strings.Join(out, "; ")
}

func requires(tags []string) string {
	if len(tags) == 0 {
		return ""
	}
	return ", requires " + strings.Join(tags, ", ")
}

func (a *app) poolText(p *api.ExplainedPool) string {
	s := a.nameOf(p.ID)
	if p.Algorithm != "" {
		s += ", " + p.Algorithm
	}
	if p.Hash != "" {
		s += " of " + p.Hash
	}
	if p.Queue.Size > 0 {
		s += fmt.Sprintf(", %d of %d queue slots in use, queue timeout %s", p.Queue.Waiting, p.Queue.Size, p.Queue.Timeout)
	}
	if len(p.Backends) == 0 {
		s += fmt.Sprintf("; it has no backends (add one with `lbctl add backend ADDRESS --pool %s`)", p.ID)
	}
	if p.Panic {
		s += "; PANIC: no backend is healthy, so health checks are ignored"
	}
	return s
}

func limitsText(r *api.ExplainedRoute) string {
	var out []string
	for _, t := range []struct{ name, value string }{{"connect", r.Timeouts.Connect}, {"first byte", r.Timeouts.FirstByte}, {"total", r.Timeouts.Total}} {
		if t.value != "0s" {
			out = append(out, t.name+" "+t.value)
		}
	}
	return strings.TrimPrefix(strings.Join(out, ", ")+otherTimeouts(r.Timeouts)+fmt.Sprintf(", retries %d", r.Retries), ", ")
}
