package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) clusterCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Show the cluster's state, transfer leadership and manage keys", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	cmd.AddCommand(a.clusterStatusCmd("status"), a.transferCmd(), a.keyCmd())
	return cmd
}

func (a *app) clusterStatusCmd(use string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: "Show the cluster's health, leader and failure tolerance", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.clusterStatus(cmd) },
	}
}

func (a *app) clusterStatus(cmd *cobra.Command) error {
	resp, err := a.get(cmd.Context(), "/cluster", nil)
	if err != nil {
		return err
	}
	switch a.output {
	case formatJSON, formatYAML:
		return a.emitDocument(resp.Body)
	case formatName:
		return printIDs(a.stdout, asList(resp.Body))
	}
	c, err := client.Decode[api.Cluster](resp)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.stdout, a.stdout.state(clusterSummary(c)))
	fmt.Fprintln(a.stdout)
	leader := "unknown"
	if c.Leader != nil {
		leader = fmt.Sprintf("%s (API %s, proxy %s)", c.Leader.ID, firstOf(c.Leader.API, "unknown"), firstOf(c.Leader.Proxy, "unknown"))
	}
	contact := ""
	if c.LastContact != "" && c.State != "leader" {
		contact = ", last contact with the leader " + rounded(c.LastContact) + " ago"
	}
	facts := []fact{
		{"Cluster", firstOf(c.ID, "not yet formed or joined")},
		{"Leader", leader},
		{"Voters", fmt.Sprintf("%d of %d alive (%s)", c.LiveVoters, len(c.Voters), strings.Join(c.Voters, ", "))},
		{"Can lose", count(c.FailureTolerance, "voter")},
		{"Reported by", c.Node + ", " + c.State + contact},
		{"Index", fmt.Sprintf("last applied change %d; log committed to %d of %d, term %d", c.Index, c.CommitIndex, c.LastIndex, c.Term)},
	}
	if c.StateCheck != nil {
		facts = append(facts, fact{"State", comparedText(*c.StateCheck)})
	}
	printFacts(a.stdout, facts)
	nodes, err := a.get(cmd.Context(), "/nodes", nil)
	if err != nil {
		return err
	}
	list, err := client.Decode[[]api.Node](nodes)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.stdout)
	printTable(a.stdout, nodeColumns(a), list, a.output == formatWide)
	return nil
}

// comparedText summarizes which nodes have identical replicated state.
func comparedText(s api.StateCheck) string {
	text := fmt.Sprintf("identical on %s at index %d", strings.Join(s.Same, ", "), s.Index)
	for _, d := range s.Different {
		text += fmt.Sprintf("; %s DIFFERS at index %d", d.Node, d.Index)
	}
	if len(s.Unknown) > 0 {
		text += "; unknown on " + strings.Join(s.Unknown, ", ")
	}
	return text
}

// clusterSummary returns a one-line summary of the cluster's most serious problem, or of its health.
func clusterSummary(c api.Cluster) string {
	switch {
	case c.ID == "":
		return "NOT FORMED: this node has not formed or joined a cluster yet."
	case c.Leader == nil:
		return "NO LEADER: traffic is still served, but the configuration cannot be changed."
	case !c.Healthy:
		return "UNHEALTHY: too few voters are alive. Traffic is still served, but the configuration cannot be changed."
	case c.Stale:
		return "STALE: this node is using the configuration on its disk, which no leader has confirmed yet."
	case c.StateCheck != nil && len(c.StateCheck.Different) > 0:
		var nodes []string
		for _, d := range c.StateCheck.Different {
			nodes = append(nodes, d.Node)
		}
		return fmt.Sprintf("STATE DIFFERS on %s: requests may be routed differently there. Run `lbctl status` for the repair command.", strings.Join(nodes, ", "))
	case c.LiveVoters < len(c.Voters):
		return fmt.Sprintf("DEGRADED: %d of %s alive; %d more can fail.", c.LiveVoters, count(len(c.Voters), "voter"), c.FailureTolerance)
	case len(c.Voters) == 1:
		return "Healthy, but there is only one voter, and its failure would block changes. Join two more nodes."
	case len(c.Voters) == 2:
		return "Healthy, but there are only two voters, and the failure of either would block changes. Join a third node."
	}
	return fmt.Sprintf("Healthy: all %d voters alive, %d can fail.", len(c.Voters), c.FailureTolerance)
}

func (a *app) transferCmd() *cobra.Command {
	return &cobra.Command{
		Use: "transfer-leader [NODE]", Short: "Transfer leadership to the given voter, or to the most up-to-date one", Args: wantArgs(0, 1, "NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var in api.TransferInput
			if len(args) == 1 {
				in.To = args[0]
			}
			body, err := json.Marshal(in)
			if err != nil {
				return err
			}
			var before api.Cluster
			if in.To == "" && !a.dry {
				if before, err = fetch[api.Cluster](cmd.Context(), a, "/cluster", nil); err != nil {
					return err
				}
			}
			resp, err := a.do(cmd.Context(), client.Request{Method: http.MethodPost, Path: "/cluster/transfer-leader", Body: body})
			if err != nil {
				return err
			}
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitDocument(resp.Body)
			}
			fmt.Fprintf(a.stdout, "leadership transferred to %s\n", sanitize(a.newLeader(cmd.Context(), in.To, before.Leader)))
			return nil
		},
	}
}

// newLeader returns the name of the leader after a transfer. It polls briefly, because the responding node may learn of
// the new leader late.
func (a *app) newLeader(ctx context.Context, named string, old *api.Leader) string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for named == "" && ctx.Err() == nil {
		if c, err := fetch[api.Cluster](ctx, a, "/cluster", nil); err == nil && c.Leader != nil && (old == nil || c.Leader.ID != old.ID) {
			return c.Leader.ID
		}
		select {
		case <-time.After(a.pollPause):
		case <-ctx.Done():
		}
	}
	return firstOf(named, "another voter")
}

func (a *app) nodeCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "node", Aliases: []string{"nodes"}, Short: "Manage the cluster's nodes", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	remove := &cobra.Command{
		Use: "remove NODE", Aliases: []string{"rm", "delete", "del"}, Short: "Permanently remove a node from the cluster", Args: wantArgs(1, 1, "NODE"),
		Long: `Permanently remove a node from the cluster. If the node is running, it exits. You do not need to remove a node to restart it
or change its address. A removal that would leave too few live voters for a majority is rejected, so remove dead nodes first.
With --force it is attempted anyway, and the cluster has no leader until a missing voter returns.`,
	}
	force := remove.Flags().BoolP("force", "f", false, "remove the node even if that leaves no majority of live voters")
	remove.RunE = func(cmd *cobra.Command, args []string) error {
		r := client.Request{Method: http.MethodDelete, Path: client.Path("nodes", args[0])}
		if *force {
			r.Query = url.Values{"force": {"true"}}
		}
		_, err := a.do(cmd.Context(), r)
		switch {
		case *force && errors.Is(err, client.ErrOutcomeUnknown):
			return &hintedError{err, "if the cluster has no leader now, the outcome is decided when a missing voter returns, and you may have to repeat the removal; if none can return, use `lbnode recover`"}
		case !*force && errors.Is(err, client.ErrConflict):
			return &hintedError{err, "restart the unreachable nodes, or remove them first"}
		case err != nil:
			return err
		}
		fmt.Fprintf(a.stdout, "removed node: %s\n", sanitize(args[0]))
		a.warnOfQuorum(cmd.Context(), args[0])
		return nil
	}
	cmd.AddCommand(remove)
	cmd.AddCommand(a.nodeActionCmds()...)
	return cmd
}

// warnOfQuorum prints a warning if removing a node has left fewer than three voters, so that one more failure would
// lose the quorum. It prints nothing if the cluster's status cannot be fetched, for example because lbctl was connected
// to the removed node.
func (a *app) warnOfQuorum(ctx context.Context, removed string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c, err := fetch[api.Cluster](ctx, a, "/cluster", nil)
	if left := len(slices.DeleteFunc(c.Voters, func(id string) bool { return id == removed })); err == nil && left > 0 && left < 3 {
		a.notef("warning: with %s left, one failure blocks all changes; join nodes until there are three", count(left, "voter"))
	}
}

func (a *app) showNodesCmd() *cobra.Command {
	return &cobra.Command{
		Use: "nodes [NODE]", Aliases: []string{"node"}, Short: "Show one or all of the cluster's nodes", Args: wantArgs(0, 1, "NODE"),
		Example: "  lbctl show node n1",
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := a.get(cmd.Context(), "/nodes", nil)
			if err != nil {
				return err
			}
			if len(args) == 1 {
				return a.showNode(resp, args[0])
			}
			switch a.output {
			case formatJSON, formatYAML:
				return a.emitDocument(resp.Body)
			case formatName:
				return printIDs(a.stdout, resp.Body)
			}
			nodes, err := client.Decode[[]api.Node](resp)
			if err != nil {
				return err
			}
			if a.output == "" {
				fmt.Fprintln(a.stdout, nodesSummary(nodes))
				fmt.Fprintln(a.stdout)
			}
			printTable(a.stdout, nodeColumns(a), nodes, a.output == formatWide)
			return nil
		},
	}
}

// showNode prints the node with the given id from a GET /nodes response.
func (a *app) showNode(list *client.Response, id string) error {
	all, err := client.Decode[[]json.RawMessage](list)
	if err != nil {
		return err
	}
	for _, raw := range all {
		one := *list
		one.Body = raw
		if n, err := client.Decode[api.Node](&one); err != nil || n.ID == id {
			return emitResponse(a, &one, a.describeNode)
		}
	}
	return notFoundError("node", id)
}

func (a *app) describeNode(n api.Node) {
	printTable(a.stdout, nodeColumns(a), []api.Node{n}, a.output != formatTable)
}

// nodesSummary returns a one-line summary that names the nodes with problems.
func nodesSummary(nodes []api.Node) string {
	var bad []string
	leader := ""
	for _, n := range nodes {
		if n.Status != "alive" {
			bad = append(bad, sanitize(n.ID+" is "+nodeStatus(api.Node{Status: n.Status})))
		}
		if n.StoreFull {
			bad = append(bad, sanitize("the disk on "+n.ID+" is full"))
		}
		if n.Leader {
			leader = n.ID
		}
	}
	if leader == "" {
		bad = append(bad, "there is no leader")
	}
	if len(bad) > 0 {
		return fmt.Sprintf("Of %s, %d alive: %s.", count(len(nodes), "node"), aliveCount(nodes), strings.Join(bad, ", "))
	}
	if len(nodes) == 1 {
		return fmt.Sprintf("1 node alive, %s is the leader.", sanitize(leader))
	}
	return fmt.Sprintf("All %s alive, %s is the leader.", count(len(nodes), "node"), sanitize(leader))
}

func aliveCount(nodes []api.Node) (n int) {
	for _, node := range nodes {
		if node.Status == "alive" {
			n++
		}
	}
	return n
}

func nodeColumns(*app) []column[api.Node] {
	return []column[api.Node]{
		{head: "NODE", cell: func(n api.Node) string { return n.ID }},
		{head: "STATUS", cell: func(n api.Node) string { return nodeStatus(n) }},
		{head: "ROLE", cell: nodeRole},
		{head: "API", cell: func(n api.Node) string { return n.API }},
		{head: "PROXY", cell: func(n api.Node) string { return n.Proxy }},
		{head: "LAG", cell: func(n api.Node) string {
			if n.Lag == nil {
				return "?"
			}
			return strconv.FormatUint(*n.Lag, 10)
		}},
		{head: "VERSION", cell: func(n api.Node) string { return n.Version }},
		{head: "HTTP", cell: func(n api.Node) string { return strings.Join(served(n).HTTP, ",") }, wide: true},
		{head: "HTTPS", cell: func(n api.Node) string { return strings.Join(served(n).HTTPS, ",") }, wide: true},
		{head: "CLUSTER-ADDRESS", cell: func(n api.Node) string { return n.Address }, wide: true},
		{head: "APPLIED", cell: func(n api.Node) string { return strconv.FormatUint(n.AppliedIndex, 10) }, wide: true},
		{head: "LAST-CONTACT", cell: lastContactText, wide: true},
		{head: "STARTED", cell: func(n api.Node) string { return firstOf(n.Started, "?") }, wide: true},
	}
}

func nodeStatus(n api.Node) string {
	s := n.Status
	if n.Status == "left" { // memberlist's status for a node that shut down cleanly
		return "stopped"
	}
	if n.Draining {
		s += " (draining)"
	}
	if n.StoreFull {
		s += " (disk full)"
	}
	return s
}

func nodeRole(n api.Node) string {
	switch {
	case n.Leader:
		return "leader"
	case n.Voter:
		return "voter"
	}
	return "non-voter"
}
