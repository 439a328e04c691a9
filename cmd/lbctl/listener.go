package main

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

func listenerResource() *resource {
	return &resource{
		name: "listener", path: "listeners", args: "[ID]", needs: []string{"port"}, input: reflect.TypeFor[api.ListenerInput](),
		fields: []field{
			{flag: "port", path: "port", typ: numberField, usage: "TCP port that every node opens"},
			{flag: "address", path: "address", usage: "IP address to listen on, such as a virtual IP (default all)"},
			{flag: "protocol", path: "protocol", usage: "http or https (default https on port 443 or with --certificate or --http3, otherwise http)"},
			{flag: "http3", path: "http3", typ: toggleField, usage: "also serve HTTP/3 on the UDP port with the same number"},
			{flag: "host", path: "hosts", typ: listField, usage: "host name or *.suffix to serve (default all); replaces the whole list"},
			{flag: "certificate", path: "certificates", typ: listField, usage: "id of a certificate that the listener may present (default all); replaces the whole list"},
			{flag: "proxy-protocol-from", path: "proxy_protocol", typ: listField, usage: "IP addresses and networks of peers that send a PROXY protocol header; replaces the whole list"},
		},
		place:    placeID,
		describe: textOf(describeListener),
		table:    tableOf(listenerColumns),
	}
}

func listenerColumns(*app) []column[api.Listener] {
	return []column[api.Listener]{
		{head: "ID", cell: func(l api.Listener) string { return l.ID }},
		{head: "PROTOCOL", cell: listenerProtocol},
		{head: "ADDRESS", cell: api.Listener.HostPort},
		{head: "HOSTS", cell: func(l api.Listener) string { return listOrAll(l.Hosts) }},
		{head: "STATE", cell: func(l api.Listener) string { return summarizePorts(l.NodeStates) }},
		{head: "CERTIFICATES", cell: func(l api.Listener) string { return strings.Join(l.Certificates, " ") }, wide: true},
		{head: "PROXY-PROTOCOL-FROM", cell: func(l api.Listener) string { return strings.Join(l.ProxyProtocol, " ") }, wide: true},
		{head: "MODIFIED-AT", cell: func(l api.Listener) string { return strconv.FormatUint(l.ModifyIndex, 10) }, wide: true},
	}
}

func listenerProtocol(l api.Listener) string {
	if l.HTTP3 {
		return l.Protocol + "+http3"
	}
	return l.Protocol
}

// served returns the addresses that a node serves. The lists are empty if the addresses are unknown. A socket that
// accepts on all addresses is shown as *:PORT.
func served(n api.Node) api.Served {
	s := *cmp.Or(n.Serves, &api.Served{})
	s.HTTP, s.HTTPS = slices.Clone(s.HTTP), slices.Clone(s.HTTPS)
	for _, port := range s.WildcardPorts {
		suffix := ":" + strconv.Itoa(port)
		for _, list := range [][]string{s.HTTP, s.HTTPS} {
			if i := slices.IndexFunc(list, func(address string) bool { return strings.HasSuffix(address, suffix) }); i >= 0 {
				list[i] = "*" + suffix
			}
		}
	}
	return s
}

func listOrAll(list []string) string { return cmp.Or(strings.Join(list, " "), "all") }

// summarizePorts returns the number of listening nodes, followed by the first failure, if any.
func summarizePorts(nodes []api.PortState) string {
	listening, failure := 0, ""
	for _, n := range nodes {
		if n.State == api.PortListening {
			listening++
		} else if n.State == api.PortFailed && failure == "" {
			failure = "; " + n.Node + ": " + n.Why
		}
	}
	return fmt.Sprintf("listening on %d/%d nodes%s", listening, len(nodes), failure)
}

// portFacts returns one line for each node with the state of a port.
func portFacts(nodes []api.PortState) (out []fact) {
	for _, n := range nodes {
		text := n.State
		if n.Address != "" {
			text += " on " + n.Address
		}
		if n.Why != "" {
			text += ": " + n.Why
		}
		out = append(out, fact{"Node " + n.Node, text})
	}
	return out
}

func describeListener(a *app, l api.Listener) {
	facts := []fact{{"Listener", l.ID}, {"Protocol", listenerProtocol(l)}, {"Address", l.HostPort()}, {"Hosts", listOrAll(l.Hosts)}}
	if l.Protocol == "https" {
		facts = append(facts, fact{"Certificates", listOrAll(l.Certificates)})
	}
	facts = append(facts, fact{"PROXY protocol from", strings.Join(l.ProxyProtocol, " ")}, fact{"Owner", sourceText(l.Owner)}, fact{"Modified at", strconv.FormatUint(l.ModifyIndex, 10)})
	printFacts(a.stdout, append(facts, portFacts(l.NodeStates)...))
}
