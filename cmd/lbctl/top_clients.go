package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/clientid"
)

// clientTop is the form of the top command that lists who sends the requests.
type clientTop struct {
	*app
	options client.TopOptions
	sortBy  string
}

// selectTarget restricts the lists to HOST[/PATH], which may also be a URL.
func (t *clientTop) selectTarget(target string) error {
	for _, scheme := range []string{"http://", "https://"} {
		target = strings.TrimPrefix(target, scheme)
	}
	host, path, _ := strings.Cut(target, "/")
	if host == "" {
		return usagef("the argument must be HOST or HOST/PATH, such as shop.example.com/search, got %q", target)
	}
	t.options.Host = host
	if path != "" {
		t.options.Path = "/" + path
	}
	return nil
}

func (t *clientTop) fetch(ctx context.Context) (api.Top, *client.Response, error) {
	out, resp, err := invoke(ctx, t.app, func(c *client.Client, ctx context.Context) (api.Top, error) { return c.Top(ctx, t.options) })
	return out, resp, withVersionHint(err, "0.5.0", "the busiest clients")
}

// printDocument prints the response once, as JSON or YAML.
func (t *clientTop) printDocument(ctx context.Context) error {
	out, resp, err := t.fetch(ctx)
	if err != nil {
		return err
	}
	t.noteMissingNodes(out.Missing)
	return t.emitDocument(resp.Body)
}

// heads returns a printer that knows the column names of the lists.
func (t *clientTop) heads() *printer {
	p := &printer{Writer: io.Discard, sortBy: t.sortBy}
	for _, list := range topLists(api.Top{}) {
		printTable(p, t.columns(list), nil, true)
	}
	return p
}

// topList is one table of the output.
type topList struct {
	head    string
	entries []api.TopEntry
}

func topLists(top api.Top) []topList {
	return []topList{{"HOST", top.Hosts}, {"CLIENT", top.Clients}, {"NETWORK", top.Networks}, {"USER-AGENT", top.UserAgents}, {"PATH", top.Paths}}
}

// draw fetches the lists and formats them. It shortens them to fit into height lines, unless height is 0.
func (t *clientTop) draw(ctx context.Context, height int) ([]string, error) {
	top, _, err := t.fetch(ctx)
	if err != nil {
		return nil, err
	}
	rows := t.options.Limit
	lines := t.lines(top, rows)
	for height > 0 && len(lines) > height && rows > 1 {
		rows--
		lines = t.lines(top, rows)
	}
	return lines, nil
}

// lines formats the lists with at most rows entries each.
func (t *clientTop) lines(top api.Top, rows int) []string {
	out := []string{t.summary(top)}
	if top.Estimated {
		out = append(out, "The figures are estimates from a sample, and rare entries are omitted.")
	}
	for _, m := range top.Missing {
		out = append(out, t.stdout.state("INCOMPLETE:")+sanitize(fmt.Sprintf(" requests on %s are missing: %s", m.Node, m.Reason)))
	}
	if top.Total.Requests == 0 {
		return out
	}
	for _, list := range topLists(top) {
		isHosts := list.head == "HOST"
		repeatsSummary := isHosts && len(top.Scope) == 1 && !strings.HasPrefix(top.Scope[0], "*")
		hidden := top.Redacted && !isHosts
		if repeatsSummary || hidden {
			continue
		}
		if len(list.entries) == 0 {
			out = append(out, "", "No "+strings.ReplaceAll(strings.ToLower(list.head), "-", " ")+" stands out.")
			continue
		}
		var table bytes.Buffer
		p := &printer{Writer: &table, colour: t.stdout.colour, sortBy: t.sortBy}
		printTable(p, t.columns(list), list.entries[:min(rows, len(list.entries))], t.output == formatWide)
		out = append(out, "")
		out = append(out, linesOf(table.String())...)
	}
	if top.Redacted {
		return append(out, "", "Clients, user agents and paths are hidden, because they require the operator role.")
	}
	return append(out, t.blockAdvice(top)...)
}

func (t *clientTop) summary(top api.Top) string {
	subject := "all hosts"
	if len(top.Scope) > 0 {
		subject = sanitize(t.options.Host + t.options.Path)
	}
	if len(top.Scope) > 1 {
		subject += " and " + count(len(top.Scope)-1, "other host") + " of the site"
	}
	if t.options.Pool != "" {
		subject += ", pool " + sanitize(t.options.Pool)
	}
	period := fmt.Sprintf("in the last %.0fs on %s", top.Seconds, count(len(top.Nodes), "node"))
	if top.Total.Requests == 0 {
		return subject + ": no requests " + period
	}
	return fmt.Sprintf("%s: %s requests/s %s, %d refused, %d failed", subject, topRate(top.Total.RPS), period, top.Total.Refused, top.Total.Failed)
}

// topRate formats a rate, and keeps that of a single request per minute from being shown as 0.
func topRate(rps float64) string {
	if rps < 0.1 {
		return strconv.FormatFloat(rps, 'f', 2, 64)
	}
	return rate(rps)
}

// columns returns the columns of a list. The name is last, because a client can make it long.
func (t *clientTop) columns(list topList) []column[api.TopEntry] {
	return []column[api.TopEntry]{
		{head: "REQ/S", cell: func(e api.TopEntry) string { return topRate(e.RPS) }},
		{head: "SHARE", cell: func(e api.TopEntry) string { return fmt.Sprintf("%.1f%%", 100*e.Share) }},
		{head: "REQUESTS", cell: func(e api.TopEntry) string { return strconv.FormatUint(e.Requests, 10) }},
		{head: "REFUSED", cell: func(e api.TopEntry) string { return strconv.FormatUint(e.Refused, 10) }},
		{head: "FAILED", cell: func(e api.TopEntry) string { return strconv.FormatUint(e.Failed, 10) }},
		{head: list.head, cell: func(e api.TopEntry) string {
			if e.BlockedUntil.IsZero() {
				return e.Name
			}
			return e.Name + " (blocked for " + short(max(e.BlockedUntil.Sub(t.now()), time.Second)) + ")"
		}},
	}
}

// Below this share or this number of requests, a block would make too little difference to be suggested.
const (
	minBlockShare    = 0.1
	minBlockRequests = 30
)

// blockable reports whether a block of a client or network may be suggested. A node of version 0.5.0 lists all clients
// of a NAT64 translator as one.
func blockable(e api.TopEntry) bool {
	p, err := netip.ParsePrefix(e.Name)
	isTranslator := err == nil && clientid.CoversTranslator(p)
	return e.BlockedUntil.IsZero() && !isTranslator
}

// blockAdvice returns the commands that block the busiest client and network, each with its warnings.
func (t *clientTop) blockAdvice(top api.Top) []string {
	out := []string{""}
	suggested := 0.0
	for _, list := range []topList{{"client", top.Clients}, {"network", top.Networks}} {
		i := slices.IndexFunc(list.entries, blockable)
		if i < 0 {
			continue
		}
		e := list.entries[i]
		if e.Share < suggested+minBlockShare || e.Requests < minBlockRequests {
			continue
		}
		suggested = e.Share
		out = append(out, fmt.Sprintf("To block the %s from all sites: lbctl block %s --for 1h", list.head, sanitize(e.Name)))
		for _, w := range e.BlockWarnings {
			out = append(out, t.stdout.paint(styleYellow, "  warning: "+sanitize(w)))
		}
	}
	if suggested == 0 {
		out = append(out, "To block a client or network from all sites: lbctl block ADDRESS --for 1h")
	}
	return out
}
