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
			{flag: "type", path: "type", usage: "pool type: bbb for BigBlueButton servers (default: HTTP servers)"},
			{flag: "algorithm", path: "algorithm", usage: "round_robin, least_connections, random, ip_hash, consistent_hash, least_latency or least_load"},
			{flag: "hash-source", path: "hash.source", usage: "hash input for consistent_hash: client_ip, header, cookie, query or path"},
			{flag: "hash-name", path: "hash.name", usage: "name of the header, cookie or query parameter to hash"},
			{flag: "protocol", path: "protocol", usage: "protocol to backends: auto, http1, h2 or h2c"},
			{flag: "health-type", path: "health.type", usage: "health check type: http, tcp, udp, grpc, postgres, mysql, redis, dns, bbb or none"},
			{flag: "health-service", path: "health.service", usage: "service name for gRPC health checks (default: the whole server)"},
			{flag: "health-method", path: "health.method", usage: "health check method: GET or HEAD"},
			{flag: "health-path", path: "health.path", usage: "health check path and query"},
			{flag: "health-host", path: "health.host", usage: "Host header and TLS server name for health checks, or the name that a dns check queries"},
			{flag: "health-site", path: "health.site", usage: "site whose host and scheme health checks send, such as https://shop.example.com"},
			{flag: "health-port", path: "health.port", typ: numberField, usage: "health check port; 0 uses the backend's port"},
			{flag: "health-header", path: "health.headers", typ: pairsField, usage: "header for health checks, as Name=value; repeatable, replaces all headers"},
			{flag: "health-authorization", path: "health.authorization", usage: "Authorization header for health checks, such as 'Bearer abc', or the Redis password; never shown"},
			{flag: "health-body", path: "health.body", usage: "text that the health check response must contain"},
			{flag: "health-drain-statuses", path: "health.drain_statuses", usage: "health check status codes that mean the backend wants no new requests, such as 404"},
			{flag: "health-drain-header", path: "health.drain_header", usage: "health check response header that means the backend wants no new requests, as 'Name' or 'Name: value'"},
			{flag: "health-statuses", path: "health.statuses", usage: "status codes that pass the health check, such as 200-399,401 (default: any below 500)"},
			{flag: "health-tls", path: "health.tls", typ: toggleField, usage: "use TLS for health checks even if the backend's address is not an https URL"},
			{flag: "health-send", path: "health.send", usage: `data that a tcp or udp check sends, such as 'PING\r\n'; \xHH is any byte`},
			{flag: "health-expect", path: "health.expect", usage: "data that the response to a tcp or udp check must contain; for redis, text in INFO replication, such as role:master"},
			{flag: "health-user", path: "health.user", usage: "user for postgres, mysql and redis checks"},
			{flag: "health-skip-proxy-header", path: "health.skip_proxy_header", typ: toggleField, usage: "omit the PROXY protocol header from health checks, for a --health-port that does not accept it"},
			{flag: "close-on-down", path: "close_on_down", typ: toggleField, usage: "close a backend's stream connections when the cluster marks the backend as down"},
			{flag: "expected-up", path: "expected_up", typ: numberField, usage: "number of backends that should be healthy, such as 1 for a database's primary; 0 means all"},
			{flag: "interval", path: "health.interval", usage: "time between health checks, such as 2s"},
			{flag: "health-timeout", path: "health.timeout", usage: "health check timeout, such as 1s"},
			{flag: "rise", path: "health.rise", typ: numberField, usage: "consecutive successful checks before a node reports the backend as up"},
			{flag: "fall", path: "health.fall", typ: numberField, usage: "consecutive failed checks before a node reports the backend as down"},
			{flag: "on-empty", path: "on_empty", usage: "what to do when no backend is healthy: panic (use all backends) or fail (respond with 503)"},
			{flag: "initial", path: "initial", usage: "health state to assume until the first health check result: down or up"},
			{flag: "slow-start", path: "slow_start", usage: "time over which a newly usable backend ramps up to its full weight, such as 30s; 0s disables it"},
			{flag: "max-connections", path: "max_connections", typ: numberField, usage: "maximum concurrent requests per backend from each node; 0 means no limit"},
			{flag: "overload-protection", path: "overload_protection", usage: "under overload, cookie turns away crawlers that keep no cookies (default for new sites); on also limits all requests; off does neither"},
			{flag: "queue-size", path: "queue.size", typ: numberField, usage: "number of requests that can wait on each node when all backends are at max_connections; 0 responds with 503 immediately"},
			{flag: "queue-timeout", path: "queue.timeout", usage: "maximum time a request waits in the queue (default 5s)"},
			{flag: "queue-fifo", path: "queue.fifo", typ: toggleField, usage: "always serve the oldest waiting request first, even while waiting clients are giving up"},
			{flag: "retry-on", path: "retry.on", typ: listField, usage: "failures to retry: connect_failure, reset, timeout, 500, 502, 503, 504 (default connect_failure); repeatable"},
			{flag: "retry-non-idempotent", path: "retry.non_idempotent", typ: toggleField, usage: "also retry non-idempotent requests, such as POST, after they were sent"},
			{flag: "retry-budget-percent", path: "retry.budget_percent", typ: numberField, usage: "limit on retries of requests that were already sent, as a percentage of all requests (default 20)"},
			{flag: "retry-budget-min", path: "retry.budget_min", typ: numberField, usage: "retries per second that are allowed regardless of the budget (default 10)"},
			{flag: "outlier-errors", path: "outlier.consecutive_errors", typ: numberField, usage: "consecutive failures after which a node ejects a backend; 0 disables ejection"},
			{flag: "outlier-base-ejection", path: "outlier.base_ejection", usage: "duration of the first ejection; the nth ejection lasts n times as long (default 30s)"},
			{flag: "outlier-max-ejection", path: "outlier.max_ejection", usage: "maximum duration of an ejection (default 5m)"},
			{flag: "outlier-max-percent", path: "outlier.max_percent", typ: numberField, usage: "maximum percentage of the pool that can be ejected at once; one backend can always be ejected (default 10)"},
			{flag: "outlier-include-500", path: "outlier.include_500", typ: toggleField, usage: "also count status 500 and other application errors toward ejection"},
			{flag: "sticky-cookie", path: "sticky.cookie", usage: "name of the session affinity cookie; \"\" disables sticky sessions"},
			{flag: "sticky-ttl", path: "sticky.ttl", usage: "cookie lifetime (default: until the browser is closed)"},
			{flag: "sticky-secure", path: "sticky.secure", typ: toggleField, usage: "set the cookie's Secure attribute"},
			{flag: "sticky-same-site", path: "sticky.same_site", usage: "the cookie's SameSite attribute: lax, strict or none (default lax)"},
			{flag: "sticky-path", path: "sticky.path", usage: "the cookie's Path attribute (default /)"},
			{flag: "proxy-protocol", path: "proxy_protocol", usage: "PROXY protocol version used to send the client's address to backends: none, v1, v2, or v2_tls, which also reports terminated TLS"},
			{flag: "fallback", path: "fallback", usage: "pool that receives requests while this one has no usable backend; \"\" means none"},
			{flag: "discover-name", path: "discover.name", usage: "DNS name whose A and AAAA records are the backends"},
			{flag: "discover-port", path: "discover.port", typ: numberField, usage: "port of the backends found by --discover-name"},
			{flag: "discover-srv", path: "discover.srv", usage: "DNS name whose SRV records are the backends, such as _web._tcp.service.consul; replaces --discover-name and --discover-port"},
			{flag: "discover-server", path: "discover.server", usage: "name server to query, such as 127.0.0.1:8600 (default: the leader's resolvers)"},
			{flag: "discover-allow-empty", path: "discover.allow_empty", typ: toggleField, usage: "remove all discovered backends when the name has no records, instead of keeping them"},
			{flag: "discover-https", path: "discover.https", typ: toggleField, usage: "connect to discovered backends with TLS"},
			{flag: "answers", path: "answers", usage: "how to treat malformed backend responses: lenient (accept them if unambiguous) or strict (respond with 502)"},
			{flag: "keep-alive-idle", path: "keep_alive.idle_timeout", usage: "maximum idle time of an HTTP/1.1 connection to a backend (default: learned from the backend)"},
			{flag: "keep-alive-lifetime", path: "keep_alive.max_lifetime", usage: "maximum time for which an HTTP/1.1 connection to a backend is reused; 0s means no limit"},
			{flag: "request-buffer", path: "request_buffer.size", typ: numberField, usage: "KiB of the request body to buffer before picking a backend, at most 128; 0 disables buffering"},
			{flag: "move-after", path: "bbb.move_after", usage: "how long a BigBlueButton server must be failing before its meetings can be recreated elsewhere (default 1m)"},
			{flag: "poll", path: "bbb.poll", usage: "how often to poll BigBlueButton servers for their meetings (default 10s)"},
			{flag: "young-attendees", path: "bbb.young_attendees", typ: numberField, usage: "minimum number of attendees to assume for a new meeting when calculating load (default 15)"},
			{flag: "young-for", path: "bbb.young_for", usage: "how long a meeting counts as new (default 15m)"},
			{flag: "watching", path: "bbb.watching", typ: toggleField, usage: "only observe the BigBlueButton servers until the first tenant request, while another load balancer manages them"},
			{flag: "exclusive", path: "bbb.exclusive", typ: toggleField, usage: "assume that only this cluster creates meetings on the BigBlueButton servers, and skip checking them before each new meeting"},
			{flag: "tls-skip-verify", path: "tls.skip_verify", typ: toggleField, usage: "do not verify the certificates of https backends"},
			{flag: "tls-server-name", path: "tls.server_name", usage: "name to expect in the certificates of https backends"},
			{flag: "tls-sni-from-host", path: "tls.sni_from_host", typ: toggleField, usage: "send each request's host as the server name (SNI) to https backends, and verify that name"},
			{flag: "tls-ca-file", path: "tls.ca", typ: fileField, usage: "PEM file with the CAs used to verify https backends"},
			{flag: "tls-client-certificate", path: "tls.client_certificate", usage: "id of the client certificate to present to https backends"},
		},
		place:    placeID,
		describe: textOf(describePool),
		table:    tableOf(poolColumns),
		overview: poolOverview,
	}
}

// placeID stores the positional argument of "add" in doc as the object's ID.
func placeID(doc map[string]any, arg string) error {
	if !put(doc, []string{"id"}, arg) {
		return usagef("the id was given twice: %q and %v", arg, doc["id"])
	}
	return nil
}

func poolColumns(*app) []column[api.Pool] {
	return []column[api.Pool]{
		{head: "ID", cell: func(p api.Pool) string { return p.ID }},
		{head: "ALGORITHM", cell: func(p api.Pool) string { return p.Algorithm + hashText(p.Algorithm, p.Hash) }},
		{head: "HEALTH", cell: func(p api.Pool) string { return healthText(p) }},
		{head: "INTERVAL", cell: func(p api.Pool) string { return p.Health.Interval }},
		{head: "ON-EMPTY", cell: func(p api.Pool) string { return p.OnEmpty }},
		{head: "TIMEOUT", cell: func(p api.Pool) string { return p.Health.Timeout }, wide: true},
		{head: "RISE/FALL", cell: func(p api.Pool) string { return fmt.Sprintf("%d/%d", p.Health.Rise, p.Health.Fall) }, wide: true},
		{head: "INITIAL", cell: func(p api.Pool) string { return p.Initial }, wide: true},
		{head: "PROTOCOL", cell: func(p api.Pool) string { return p.Protocol }, wide: true},
	}
}

// countTimeout limits how long "show pools" waits for the backend list, which can be much larger than the pool list.
const countTimeout = 10 * time.Second

// poolOverview prints the pool table with each pool's total and ready backend counts.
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

// hashText describes the hash input of consistent_hash. It returns "" for other algorithms.
func hashText(algorithm string, h api.HashKey) string {
	if algorithm != "consistent_hash" || h.Source == "" {
		return ""
	}
	if h.Name == "" {
		return " (" + h.Source + ")"
	}
	return " (" + h.Source + " " + h.Name + ")"
}

func healthText(p api.Pool) string {
	h := p.Health
	if p.StreamCheck != "" {
		return p.StreamCheck + " (default for streams)"
	}
	if h.Type == "http" {
		return h.Method + " " + h.Path
	}
	return h.Type
}

func serverNameText(t api.BackendTLS) string {
	if t.SNIFromHost {
		return "the request's host, otherwise " + firstOf(t.ServerName, "the backend's host")
	}
	return t.ServerName
}

func describePool(a *app, p api.Pool) {
	facts := []fact{
		{"Pool", p.ID},
		{"Algorithm", p.Algorithm + hashText(p.Algorithm, p.Hash)},
		{"Protocol", p.Protocol},
		{"Health", healthText(p)},
	}
	if p.Health.Type != "none" {
		facts = append(facts, fact{"Probes", fmt.Sprintf("every %s, timeout %s; %d passes = up, %d failures = down",
			p.Health.Interval, p.Health.Timeout, p.Health.Rise, p.Health.Fall)})
	}
	if p.Health.Type == "http" && p.StreamCheck == "" {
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
		verify += ", custom CAs"
	}
	facts = append(facts, fact{"On empty", p.OnEmpty}, fact{"Fallback", p.Fallback}, fact{"Initial", p.Initial}, fact{"Certificates", verify},
		fact{"Server name", serverNameText(p.TLS)}, fact{"Client certificate", p.TLS.ClientCertificate}, fact{"Owner", sourceText(p.Owner)}, fact{"Modified at", strconv.FormatUint(p.ModifyIndex, 10)})
	printFacts(a.stdout, facts)
}

// discoveryFacts returns the pool's DNS discovery settings and status.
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
		name += ", via " + p.Discover.Server
	}
	how := fmt.Sprintf("%s since %s: %s found", d.Status, stamp(d.Since), count(d.Backends, "backend"))
	if d.Missing > 0 {
		how += fmt.Sprintf(", %d of them now missing", d.Missing)
	}
	facts := []fact{{"Backends from", name}, {"Discovery", how}, {"Details", d.Text}}
	if d.Status == api.DiscoveryFailing && d.LastAnswer != nil {
		facts = append(facts, fact{"Last response", stamp(*d.LastAnswer)})
	}
	return facts
}

// probeFacts returns the optional health check settings.
func probeFacts(p api.Pool) []fact {
	h := p.Health
	var sent []string
	for _, name := range slices.Sorted(maps.Keys(h.Headers)) {
		sent = append(sent, name+": "+h.Headers[name])
	}
	if p.SecretSet {
		sent = append(sent, "Authorization (not shown)")
	}
	if h.Send != "" {
		sent = append(sent, h.Send)
	}
	port := ""
	if h.Port != 0 {
		port = strconv.Itoa(h.Port)
	}
	drain := strings.Join(slices.DeleteFunc([]string{h.DrainStatuses, h.DrainHeader}, func(s string) bool { return s == "" }), " or ")
	facts := []fact{{"Probed port", port}, {"Probes send", strings.Join(sent, ", ")}, {"Body contains", h.Body}, {"Drain signal", drain}}
	add := func(used bool, name, text string) {
		if used {
			facts = append(facts, fact{name, text})
		}
	}
	add(h.TLS, "Probes use", "TLS")
	add(h.SkipProxyHeader, "Probes omit", "the PROXY header")
	add(h.Expect != "", "Response contains", h.Expect)
	add(h.User != "", "Probed user", h.User)
	add(h.Type == "dns", "Probed name", firstOf(h.Host, "."))
	add(h.Type == "http", "Probed site", h.Site)
	add(p.ExpectedUp > 0, "Expected up", count(p.ExpectedUp, "backend"))
	add(p.Queue.FIFO, "Queue order", "strictly first in, first out")
	add(p.Outlier.Include500, "Ejection counts", "status 500 and other application errors too")
	add(p.CloseOnDown, "When down", "close stream connections")
	return facts
}
