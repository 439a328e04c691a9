package main

import (
	"cmp"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func vipResource() *resource {
	return &resource{
		name: "vip", path: "vips", args: "ADDRESS", needs: []string{"address"}, input: reflect.TypeFor[api.VIPInput](),
		fields: []field{
			{flag: "id", path: "id", usage: "id of the virtual address (default: derived from the address)", only: "add"},
			{flag: "address", path: "address", usage: "IP address, such as 10.0.0.100", only: "set"},
			{flag: "interface", path: "interface", usage: "network interface for the address (default: the one whose subnet contains it)"},
			{flag: "nodes", path: "nodes", typ: listField, usage: "eligible nodes, in order of preference (default all); replaces the whole list"},
			{flag: "failback", path: "failback", typ: toggleField, usage: "return the address to a preferred node of --nodes once that node has been ready for a minute"},
			{flag: "mode", path: "mode", usage: "neighbour: one node at a time holds the address, using ARP or NDP; anycast: every usable node holds it, for a routing daemon to announce"},
			{flag: "without-quorum", path: "without_quorum", usage: "what to do when quorum is lost: release (no node holds the address), keep (the current holder keeps it) or claim (recommended: the last node serves it); with keep and claim, two nodes may hold it while the network is split"},
			{flag: "lease", path: "lease", usage: "how long the holder may use the address without a reply from the voters; a longer lease tolerates longer pauses and fails over later (default: 700ms, and up to 5s while heartbeats are late)"},
			{flag: "declared-ports-only", path: "declared_ports_only", typ: toggleField, usage: "accept traffic only for the listeners and streams with this address, so that the hosts' other servers, such as sshd, do not answer there"},
		},
		place: func(doc map[string]any, arg string) error {
			if !put(doc, []string{"address"}, arg) {
				return usagef("the address was given twice: as the argument %q and in -j", arg)
			}
			return nil
		},
		advise:   (*app).recommendClaim,
		describe: textOf(describeVIP),
		table:    tableOf(vipColumns),
	}
}

func vipColumns(a *app) []column[api.VIP] {
	return []column[api.VIP]{
		{head: "ID", cell: func(v api.VIP) string { return v.ID }},
		{head: "ADDRESS", cell: func(v api.VIP) string { return v.Address }},
		{head: "HOLDER", cell: func(v api.VIP) string { return cmp.Or(strings.Join(holders(v), " "), v.Holder) }},
		{head: "SINCE", cell: func(v api.VIP) string { return a.ago(v.Since) }},
		{head: "WHY", cell: whyHeld},
		{head: "NODES", cell: func(v api.VIP) string { return cmp.Or(strings.Join(v.Nodes, " "), "all") }, wide: true},
		{head: "INTERFACE", cell: func(v api.VIP) string { return v.Interface }, wide: true},
		{head: "MODE", cell: func(v api.VIP) string { return v.Mode }, wide: true},
		{head: "MODIFIED-AT", cell: func(v api.VIP) string { return strconv.FormatUint(v.ModifyIndex, 10) }, wide: true},
	}
}

// holders returns the nodes that currently hold a virtual address.
func holders(v api.VIP) (out []string) {
	for _, n := range v.NodeStates {
		if n.Holds {
			out = append(out, n.Node)
		}
	}
	return out
}

// whyHeld explains why the current holder has the address, or why no node has it.
func whyHeld(v api.VIP) string {
	switch {
	case v.Mode == api.VIPAnycast && len(holders(v)) > 0:
		return "held by every usable node"
	case v.Why != "" || len(v.NodeStates) == 0:
		return v.Why
	}
	return v.NodeStates[0].Node + ": " + v.NodeStates[0].Why
}

func describeVIP(a *app, v api.VIP) {
	printFacts(a.stdout, []fact{
		{"Address", v.Address},
		{"Id", v.ID},
		{"Holder", cmp.Or(strings.Join(holders(v), " "), v.Holder, "none")},
		{"Since", a.ago(v.Since)},
		{"Why", whyHeld(v)},
		{"Nodes", cmp.Or(strings.Join(v.Nodes, " "), "all")},
		{"Failback", failback(v)},
		{"Interface", v.Interface},
		{"Mode", v.Mode},
		{"Without quorum", withoutQuorum(v)},
		{"Lease", v.Lease},
		{"Ports", openPorts(v)},
		{"Owner", sourceText(v.Owner)},
		{"Modified at", strconv.FormatUint(v.ModifyIndex, 10)},
	})
	if len(v.NodeStates) == 0 {
		return
	}
	fmt.Fprintln(a.stdout)
	printTable(a.stdout, []column[api.VIPNode]{
		{head: "NODE", cell: func(n api.VIPNode) string { return n.Node }},
		{head: "HOLDS", cell: func(n api.VIPNode) string { return yesNo(n.Holds) }},
		{head: "ABLE", cell: func(n api.VIPNode) string { return yesNo(n.Able) }},
		{head: "CONNECTIONS", cell: func(n api.VIPNode) string { return connectionsLeft(v, n) }},
		{head: "WHY-NOT", cell: func(n api.VIPNode) string { return n.Why }},
	}, v.NodeStates, false)
	describeHooks(a, v)
	if len(v.Moves) == 0 {
		return
	}
	fmt.Fprintln(a.stdout)
	printTable(a.stdout, []column[api.VIPMove]{
		{head: "MOVED", cell: func(m api.VIPMove) string { return a.ago(m.Time) }},
		{head: "FROM", cell: func(m api.VIPMove) string { return cmp.Or(m.From, "none") }},
		{head: "TO", cell: func(m api.VIPMove) string { return cmp.Or(m.To, "none") }},
		{head: "PLANNED", cell: func(m api.VIPMove) string { return yesNo(m.Planned) }},
		{head: "WHY", cell: func(m api.VIPMove) string { return m.Why }},
	}, v.Moves, false)
}

// withoutQuorum describes what happens to the address when the cluster loses its quorum.
func withoutQuorum(v api.VIP) string {
	switch {
	case v.Mode == api.VIPAnycast:
		return ""
	case v.WithoutQuorum == api.QuorumKeep:
		return "keep: the holder keeps the address, so two nodes may hold it"
	case v.WithoutQuorum == api.QuorumClaim:
		return "claim: the last node serves the address, so two nodes may hold it while its network is split"
	}
	return v.WithoutQuorum
}

// failback describes whether the address returns to a preferred node, or returns "" if it does not.
func failback(v api.VIP) string {
	if !v.Failback {
		return ""
	}
	return "returns to a preferred node"
}

// openPorts describes the ports at which the address accepts traffic, or returns "" if it has no such limit.
func openPorts(v api.VIP) string {
	if !v.DeclaredPortsOnly {
		return ""
	}
	return "only those of the listeners and streams with this address"
}

// connectionsLeft formats the number of connections that the address's previous holder is still serving.
func connectionsLeft(v api.VIP, n api.VIPNode) string {
	if n.Node != v.Last {
		return ""
	}
	return strconv.Itoa(n.Connections) + " left"
}

func (a *app) moveCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "move", Short: "Move a virtual address to another node", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	to := ""
	vip := &cobra.Command{
		Use: "vip ID", Aliases: []string{"vips"}, Short: "Move a virtual address to another node, and let its connections finish", Args: wantArgs(1, 1, "ID"),
		ValidArgsFunction: a.completeIDs(vipResource()),
		RunE: func(cmd *cobra.Command, args []string) error {
			if to == "" {
				return usagef("--to is required: name the node to move the address to")
			}
			resp, err := a.send(cmd.Context(), http.MethodPost, client.Path("vips", args[0], "move"), map[string]any{"to": to})
			if err != nil {
				return err
			}
			resp, err = a.awaitHook(cmd.Context(), resp, to)
			if err != nil {
				return err
			}
			return a.result(vipResource(), resp.Body, fmt.Sprintf("moved vip: %s to %s", args[0], to))
		},
	}
	vip.Flags().StringVar(&to, "to", "", "node to move the address to")
	cmd.AddCommand(vip)
	return cmd
}
