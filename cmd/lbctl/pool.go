package main

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

func poolResource() *resource {
	return &resource{
		name: "pool", path: "pools", args: "ID", needs: []string{"id"}, input: reflect.TypeFor[api.PoolInput](),
		fields: []field{
			{flag: "type", path: "type", usage: "bbb for BigBlueButton servers (default HTTP servers)"},
			{flag: "algorithm", path: "algorithm", usage: "round_robin, least_connections, random, ip_hash, consistent_hash, least_latency or least_load"},
			{flag: "hash-source", path: "hash.source", usage: "what consistent_hash hashes: client_ip, header, cookie, query or path"},
			{flag: "hash-name", path: "hash.name", usage: "name of the header, cookie or query parameter to hash"},
			{flag: "protocol", path: "protocol", usage: "auto, http1, h2 or h2c"},
			{flag: "health-type", path: "health.type", usage: "http, tcp, grpc, bbb or none"},
			{flag: "health-service", path: "health.service", usage: "grpc: the service that is asked for (default the server as a whole)"},
			{flag: "health-method", path: "health.method", usage: "GET or HEAD"},
			{flag: "health-path", path: "health.path", usage: "path and query that is probed"},
			{flag: "health-host", path: "health.host", usage: "Host header of the probes"},
			{flag: "health-port", path: "health.port", typ: numberField, usage: "port that is probed; 0 = the backend's own"},
			{flag: "health-header", path: "health.headers", typ: pairsField, usage: "header of the probes, as Name=value; may be repeated, they replace all"},
			{flag: "health-authorization", path: "health.authorization", usage: "Authorization of the probes, such as 'Bearer abc'; never shown"},
			{flag: "health-body", path: "health.body", usage: "text that the answer's body must have"},
			{flag: "health-drain-statuses", path: "health.drain_statuses", usage: "statuses by which a backend asks for no new requests, such as 404"},
			{flag: "health-drain-header", path: "health.drain_header", usage: "header by which it does, as 'Name' or 'Name: value'"},
			{flag: "health-statuses", path: "health.statuses", usage: "what passes, such as 200-399,401 (default any below 500)"},
			{flag: "interval", path: "health.interval", usage: "between two probes, such as 2s"},
			{flag: "health-timeout", path: "health.timeout", usage: "of one probe, such as 1s"},
			{flag: "rise", path: "health.rise", typ: numberField, usage: "passes in a row until a node says up"},
			{flag: "fall", path: "health.fall", typ: numberField, usage: "failures in a row until a node says down"},
			{flag: "on-empty", path: "on_empty", usage: "when no backend is healthy: panic (use all) or fail (503)"},
			{flag: "initial", path: "initial", usage: "before the first verdict: down or up"},
			{flag: "slow-start", path: "slow_start", usage: "time in which a backend that becomes usable grows into its share, such as 30s; 0s = at once"},
			{flag: "max-connections", path: "max_connections", typ: numberField, usage: "requests on each backend at a time from each node; 0 = no bound"},
			{flag: "queue-size", path: "queue.size", typ: numberField, usage: "requests that wait on a node for a backend below max_connections; 0 = 503 at once"},
			{flag: "queue-timeout", path: "queue.timeout", usage: "how long they wait (default 5s)"},
			{flag: "retry-on", path: "retry.on", typ: listField, usage: "connect_failure, reset, timeout, 502, 503, 504 (default connect_failure); may be repeated"},
			{flag: "retry-non-idempotent", path: "retry.non_idempotent", typ: toggleField, usage: "retry POST and the like too after they were sent"},
			{flag: "retry-budget-percent", path: "retry.budget_percent", typ: numberField, usage: "retries of requests that were sent, in percent of the requests (default 20)"},
			{flag: "retry-budget-min", path: "retry.budget_min", typ: numberField, usage: "retries a second that are always allowed (default 10)"},
			{flag: "outlier-errors", path: "outlier.consecutive_errors", typ: numberField, usage: "failures in a row after which a node ejects a backend; 0 = never"},
			{flag: "outlier-base-ejection", path: "outlier.base_ejection", usage: "how long the first time, then twice, three times … (default 30s)"},
			{flag: "outlier-max-ejection", path: "outlier.max_ejection", usage: "how long at most (default 5m)"},
			{flag: "outlier-max-percent", path: "outlier.max_percent", typ: numberField, usage: "of the pool that may be out at a time (default 10; one always may)"},
			{flag: "sticky-cookie", path: "sticky.cookie", usage: "name of the cookie that keeps clients on their backend; \"\" = not sticky"},
			{flag: "sticky-ttl", path: "sticky.ttl", usage: "how long browsers keep it (default until they are closed)"},
			{flag: "sticky-secure", path: "sticky.secure", typ: toggleField, usage: "send it over TLS only"},
			{flag: "sticky-same-site", path: "sticky.same_site", usage: "lax, strict or none (default lax)"},
			{flag: "sticky-path", path: "sticky.path", usage: "path of the cookie (default /)"},
			{flag: "proxy-protocol", path: "proxy_protocol", usage: "tell backends the client's address: none, v1 or v2"},
			{flag: "fallback", path: "fallback", usage: "pool that gets the requests while no backend of this one is usable; \"\" = none"},
			{flag: "discover-name", path: "discover.name", usage: "name in the DNS that has the addresses of the backends"},
			{flag: "discover-port", path: "discover.port", typ: numberField, usage: "port of the backends that are found by it"},
			{flag: "discover-srv", path: "discover.srv", usage: "in the place of the two: a name with SRV records, such as _web._tcp.service.consul"},
			{flag: "discover-server", path: "discover.server", usage: "name server that is asked, such as 127.0.0.1:8600 (default those of the leader's host)"},
			{flag: "discover-https", path: "discover.https", typ: toggleField, usage: "the backends that are found speak TLS"},
			{flag: "answers", path: "answers", usage: "answers of backends that break HTTP: lenient (take what can be read in one way only) or strict (502)"},
			{flag: "keep-alive-idle", path: "keep_alive.idle_timeout", usage: "how long an unused HTTP/1.1 connection to a backend is kept at most (default what nodes learn)"},
			{flag: "keep-alive-lifetime", path: "keep_alive.max_lifetime", usage: "how long an HTTP/1.1 connection to a backend gets new requests; 0s = no bound"},
			{flag: "request-buffer", path: "request_buffer.size", typ: numberField, usage: "KiB of a request's body that are taken before a backend is chosen, at most 128; 0 = none"},
			{flag: "move-after", path: "bbb.move_after", usage: "how long a BigBlueButton server must have been failing until its meetings can be created elsewhere (default 1m)"},
			{flag: "poll", path: "bbb.poll", usage: "how often BigBlueButton servers are asked for their meetings (default 10s)"},
			{flag: "young-attendees", path: "bbb.young_attendees", typ: numberField, usage: "a young meeting counts as one of at least so many attendees (default 15)"},
			{flag: "young-for", path: "bbb.young_for", usage: "how long a meeting is young (default 15m)"},
			{flag: "watching", path: "bbb.watching", typ: toggleField, usage: "change nothing on the BigBlueButton servers until a tenant calls: another balancer is in charge"},
			{flag: "exclusive", path: "bbb.exclusive", typ: toggleField, usage: "only this cluster creates meetings on the BigBlueButton servers: do not ask all of them before each new one"},
			{flag: "tls-skip-verify", path: "tls.skip_verify", typ: toggleField, usage: "do not verify certificates of https backends"},
			{flag: "tls-server-name", path: "tls.server_name", usage: "name in the certificates of https backends"},
			{flag: "tls-ca-file", path: "tls.ca", typ: fileField, usage: "PEM file with the authorities of https backends"},
			{flag: "tls-client-certificate", path: "tls.client_certificate", usage: "id of the certificate that https backends are shown if they ask for one"},
		},
		place:    placeID,
		describe: textOf(describePool),
		table:    tableOf(poolColumns),
		overview: poolOverview,
	}
}

// placeID takes the argument of add as id.
func placeID(doc map[string]any, arg string) error {
	if !put(doc, []string{"id"}, arg) {
		return usagef("the id is given twice: %q and %v", arg, doc["id"])
	}
	return nil
}

func poolColumns(*app) []column[api.Pool] {
	return []column[api.Pool]{
		{head: "ID", cell: func(p api.Pool) string { return p.ID }},
		{head: "ALGORITHM", cell: func(p api.Pool) string { return p.Algorithm + hashText(p.Algorithm, p.Hash) }},
		{head: "HEALTH", cell: func(p api.Pool) string { return healthText(p.Health) }},
		{head: "INTERVAL", cell: func(p api.Pool) string { return p.Health.Interval }},
		{head: "ON-EMPTY", cell: func(p api.Pool) string { return p.OnEmpty }},
		{head: "TIMEOUT", cell: func(p api.Pool) string { return p.Health.Timeout }, wide: true},
		{head: "RISE/FALL", cell: func(p api.Pool) string { return fmt.Sprintf("%d/%d", p.Health.Rise, p.Health.Fall) }, wide: true},
		{head: "INITIAL", cell: func(p api.Pool) string { return p.Initial }, wide: true},
		{head: "PROTOCOL", cell: func(p api.Pool) string { return p.Protocol }, wide: true},
	}
}

// countTimeout bounds how long the list of pools waits for the list of backends, which may be far longer.
const countTimeout = 10 * time.Second

// poolOverview adds how many backends each pool has, and how many of them are ready.
func poolOverview(ctx context.Context, a *app, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	backends, err := fetchAll[struct {
		Pool      string `json:"pool"`
		NodeState string `json:"node_state"`
		Routable  bool   `json:"routable"`
	}](ctx, a, "/backends", url.Values{})
	all, ready := map[string]int{}, map[string]int{}
	for _, b := range backends {
		if all[b.Pool]++; b.Routable && b.NodeState == "ready" {
			ready[b.Pool]++
		}
	}
	counted := func(head string, n map[string]int) column[api.Pool] {
		return column[api.Pool]{head: head, cell: func(p api.Pool) string {
			if err != nil {
				return "?"
			}
			return strconv.Itoa(n[p.ID])
		}}
	}
	return tableOf(func(a *app) []column[api.Pool] {
		return slices.Insert(poolColumns(a), 1, counted("BACKENDS", all), counted("READY", ready))
	})(a, body)
}

// hashText says what is hashed, where something is.
func hashText(algorithm string, h api.HashKey) string {
	if algorithm != "consistent_hash" || h.Source == "" {
		return ""
	}
	if h.Name == "" {
		return " (" + h.Source + ")"
	}
	return " (" + h.Source + " " + h.Name + ")"
}

func healthText(h api.HealthCheck) string {
	if h.Type == "http" {
		return h.Method + " " + h.Path
	}
	return h.Type
}

func describePool(a *app, p api.Pool) {
	facts := []fact{
		{"Pool", p.ID},
		{"Algorithm", p.Algorithm + hashText(p.Algorithm, p.Hash)},
		{"Protocol", p.Protocol},
		{"Health", healthText(p.Health)},
	}
	if p.Health.Type != "none" {
		facts = append(facts, fact{"Probes", fmt.Sprintf("every %s, timeout %s; %d passes = up, %d failures = down",
			p.Health.Interval, p.Health.Timeout, p.Health.Rise, p.Health.Fall)})
	}
	if p.Health.Type == "http" {
		facts = append(facts, fact{"Passes", firstOf(p.Health.Statuses, "any status below 500")}, fact{"Probed host", p.Health.Host})
	}
	facts = append(facts, probeFacts(p)...)
	facts = append(facts, discoveryFacts(p)...)
	facts = append(facts, poolBBBFacts(p)...)
	facts = append(facts, protectionFacts(p)...)
	verify := "verified"
	if p.TLS.SkipVerify {
		verify = "NOT verified"
	}
	if p.TLS.CA != "" {
		verify += ", own authorities"
	}
	facts = append(facts, fact{"On empty", p.OnEmpty}, fact{"Falls back on", p.Fallback}, fact{"Initial", p.Initial}, fact{"Certificates", verify},
		fact{"Server name", p.TLS.ServerName}, fact{"Client certificate", p.TLS.ClientCertificate}, fact{"Modified at", strconv.FormatUint(p.ModifyIndex, 10)})
	printFacts(a.stdout, facts)
}

// discoveryFacts says where the backends come from, and how that goes.
func discoveryFacts(p api.Pool) []fact {
	d := p.Discovery
	if d == nil {
		return nil
	}
	name := p.Discover.SRV
	if name == "" {
		name = fmt.Sprintf("%s, port %d", p.Discover.Name, p.Discover.Port)
	}
	if p.Discover.Server != "" {
		name += ", asked at " + p.Discover.Server
	}
	how := fmt.Sprintf("%s since %s: %s found", d.Status, stamp(d.Since), count(d.Backends, "backend"))
	if d.Missing > 0 {
		how += fmt.Sprintf(", %d of them missing by now", d.Missing)
	}
	facts := []fact{{"Backends from", name}, {"Discovery", how}, {"It says", d.Text}}
	if d.Status == api.DiscoveryFailing && d.LastAnswer != nil {
		facts = append(facts, fact{"Last answer", stamp(*d.LastAnswer)})
	}
	return facts
}

// probeFacts says what else was set of the health check.
func probeFacts(p api.Pool) []fact {
	h := p.Health
	var sent []string
	for _, name := range slices.Sorted(maps.Keys(h.Headers)) {
		sent = append(sent, name+": "+h.Headers[name])
	}
	if p.SecretSet {
		sent = append(sent, "Authorization (not shown)")
	}
	port := ""
	if h.Port != 0 {
		port = strconv.Itoa(h.Port)
	}
	drain := strings.Join(slices.DeleteFunc([]string{h.DrainStatuses, h.DrainHeader}, func(s string) bool { return s == "" }), " or ")
	return []fact{{"Probed port", port}, {"Probes send", strings.Join(sent, ", ")}, {"Body has", h.Body}, {"Asks for nothing new by", drain}}
}
