package main

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

func streamResource() *resource {
	return &resource{
		name: "stream", path: "streams", args: "ID", needs: []string{"id"}, input: reflect.TypeFor[api.StreamInput](),
		fields: []field{
			{flag: "protocol", path: "protocol", usage: "tcp or udp (default tcp)"},
			{flag: "port", path: "port", typ: numberField, usage: "port that every node opens, or the first port of a range"},
			{flag: "last-port", path: "last_port", typ: numberField, usage: "last port of a range; 0 opens a single port"},
			{flag: "same-port", path: "same_port", typ: toggleField, usage: "connect to backends on the port that the client used"},
			{flag: "address", path: "address", usage: "IP address to listen on, such as a virtual IP (default all)"},
			{flag: "sni", path: "sni", typ: listField, usage: "TLS server name or *.suffix to match; replaces the whole list"},
			{flag: "alpn", path: "alpn", typ: listField, usage: "TLS application protocol to match; replaces the whole list"},
			{flag: "starttls", path: "starttls", usage: "protocol that clients speak before they start TLS: postgres"},
			{flag: "terminate-tls", path: "terminate_tls", typ: toggleField, usage: "decrypt connections with the cluster's certificates instead of passing TLS through"},
			{flag: "pool", path: "backend_pool", usage: "pool to forward connections to"},
			{flag: "split", path: "split", typ: sharesField, usage: "split connections between pools, as POOL=WEIGHT, instead of --pool; repeatable"},
			{flag: "split-by", path: "split_by", usage: "how to assign connections to a split's pools: random (default) or client_ip"},
			{flag: "algorithm", path: "algorithm", usage: "balancing algorithm; overrides the pool's"},
			{flag: "retries", path: "retries", typ: numberField, usage: "number of other backends to try if a backend cannot be reached (default 2)"},
			{flag: "allow", path: "access.allow", typ: listField, usage: "address, network or @NAME to accept, rejecting all others; replaces the whole list"},
			{flag: "deny", path: "access.deny", typ: listField, usage: "address, network or @NAME to reject, even if allowed; replaces the whole list"},
			{flag: "proxy-protocol-from", path: "proxy_protocol", typ: listField, usage: "IP addresses and networks of peers that send a PROXY protocol header; replaces the whole list"},
			{flag: "max-connections", path: "max_connections", typ: numberField, usage: "maximum TCP connections or UDP sessions per node; 0 means no limit for TCP and 10000 for UDP"},
			{flag: "max-connections-per-client", path: "max_connections_per_client", typ: numberField, usage: "maximum TCP connections or UDP sessions per client address on each node; 0 means no limit"},
			{flag: "timeout-connect", path: "timeouts.connect", usage: "timeout for connecting to a backend (default 2s)"},
			{flag: "timeout-idle", path: "timeouts.idle", usage: "maximum time without data in either direction (default 1h for TCP, 1m for UDP); for TCP, 0s means none"},
			{flag: "responses", path: "responses", typ: numberField, usage: "number of responses to each UDP datagram: 1 for DNS, 0 for syslog (default -1: unknown, so sessions end when idle)"},
		},
		place:    placeID,
		describe: textOf(describeStream),
		table:    tableOf(streamColumns),
	}
}

func streamColumns(a *app) []column[api.Stream] {
	return []column[api.Stream]{
		{head: "ID", cell: func(s api.Stream) string { return s.ID }},
		{head: "PROTOCOL", cell: func(s api.Stream) string { return s.Protocol }},
		{head: "ADDRESS", cell: api.Stream.HostPort},
		{head: "MATCH", cell: func(s api.Stream) string { return listOrAll(slices.Concat(s.SNI, s.ALPN)) }},
		{head: "POOL", cell: a.streamPools},
		{head: "STATE", cell: func(s api.Stream) string { return summarizePorts(s.NodeStates) }},
		{head: "ALGORITHM", cell: func(s api.Stream) string { return s.Algorithm }, wide: true},
		{head: "IDLE", cell: func(s api.Stream) string { return s.Timeouts.Idle }, wide: true},
		{head: "MODIFIED-AT", cell: func(s api.Stream) string { return strconv.FormatUint(s.ModifyIndex, 10) }, wide: true},
	}
}

func (a *app) streamPools(s api.Stream) string {
	return a.poolsText(api.Route{BackendPool: s.BackendPool, Split: s.Split})
}

func describeStream(a *app, s api.Stream) {
	facts := []fact{{"Stream", s.ID}, {"Protocol", s.Protocol}, {"Address", s.HostPort()}}
	add := func(used bool, name, text string) {
		if used {
			facts = append(facts, fact{name, text})
		}
	}
	list := func(name string, items []string) { add(len(items) > 0, name, strings.Join(items, " ")) }
	list("Server names", s.SNI)
	list("ALPN", s.ALPN)
	add(s.StartTLS != "", "STARTTLS", s.StartTLS)
	add(s.TerminateTLS, "TLS", "terminated by the nodes")
	add(true, "Pool", a.streamPools(s))
	add(len(s.Split) > 0, "Split by", s.SplitBy)
	add(s.SamePort, "Backend port", "same as the client used")
	add(true, "Algorithm", firstOf(s.Algorithm, "the pool's"))
	add(true, "Retries", strconv.Itoa(s.Retries))
	list("Allow", s.Access.Allow)
	list("Deny", s.Access.Deny)
	list("PROXY protocol from", s.ProxyProtocolFrom)
	add(s.MaxConnections > 0, "Limit per node", strconv.Itoa(s.MaxConnections))
	add(s.MaxConnectionsPerClient > 0, "Limit per client", strconv.Itoa(s.MaxConnectionsPerClient))
	add(s.Protocol == api.StreamTCP, "Connect timeout", s.Timeouts.Connect)
	add(true, "Idle timeout", s.Timeouts.Idle)
	add(s.Responses >= 0, "Responses per datagram", strconv.Itoa(s.Responses))
	add(true, "Owner", sourceText(s.Owner))
	add(true, "Modified at", strconv.FormatUint(s.ModifyIndex, 10))
	printFacts(a.stdout, append(facts, portFacts(s.NodeStates)...))
}
