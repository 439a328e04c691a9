package main

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

func routeResource() *resource {
	return &resource{
		name: "route", path: "routes", args: "[ID]", input: reflect.TypeFor[api.RouteInput](),
		fields: append([]field{
			{flag: "id", path: "id", usage: "id; left out, one is made", only: "add"},
			{flag: "scheme", path: "match.scheme", usage: "http or https (default both)"},
			{flag: "host", path: "match.host", usage: "host name, or *.suffix (default any)"},
			{flag: "path", path: "match.path", usage: "path (default /)"},
			{flag: "path-type", path: "match.path_type", usage: "prefix (by whole segments), exact or regex (default prefix)"},
			{flag: "method", path: "match.method", usage: "method, or several separated by commas (default any)"},
			{flag: "header", path: "match.headers", typ: pairsField, usage: "NAME=VALUE that a request must have; NAME: any value, NAME=~RE: a regular expression"},
			{flag: "query", path: "match.query", typ: pairsField, usage: "as --header, for query parameters"},
			{flag: "pool", path: "backend_pool", usage: "pool that the requests go to"},
			{flag: "algorithm", path: "algorithm", usage: "instead of the pool's"},
			{flag: "hash-source", path: "hash.source", usage: "instead of the pool's"},
			{flag: "hash-name", path: "hash.name", usage: "instead of the pool's"},
			{flag: "priority", path: "priority", typ: numberField, usage: "higher wins, then the more specific route"},
			{flag: "retries", path: "retries", typ: numberField, usage: "further backends tried after what the pool's --retry-on names (default 2)"},
			{flag: "timeout-connect", path: "timeouts.connect", usage: "until the backend is connected (default 2s)"},
			{flag: "timeout-first-byte", path: "timeouts.first_byte", usage: "until the answer begins, 0s = none"},
			{flag: "timeout-total", path: "timeouts.total", usage: "of the whole exchange, 0s = none"},
			{flag: "timeout-idle", path: "timeouts.idle", usage: "without a byte in either direction, 0s = none"},
			{flag: "timeout-upgraded-idle", path: "timeouts.upgraded_idle", usage: "the same for WebSockets and other upgraded connections, 0s = none"},
			{flag: "timeout-body", path: "timeouts.body", usage: "for a client that sends nothing of a body, 0s = as the node's --body-timeout"},
			{flag: "timeout-write", path: "timeouts.write", usage: "for a client that takes nothing of its answer, 0s = as the node's --write-timeout"},
			{flag: "set-request-header", path: "request_headers.set", typ: pairsField, usage: "NAME=VALUE for backends; values may hold {client_ip}, {host}, {path}, {request_id}, {route}, {backend}, {user}"},
			{flag: "add-request-header", path: "request_headers.add", typ: pairsField, usage: "as --set-request-header, beside what is there"},
			{flag: "remove-request-header", path: "request_headers.remove", typ: listField, usage: "NAME that backends do not get"},
			{flag: "set-response-header", path: "response_headers.set", typ: pairsField, usage: "NAME=VALUE for clients"},
			{flag: "add-response-header", path: "response_headers.add", typ: pairsField, usage: "as --set-response-header, beside what is there"},
			{flag: "remove-response-header", path: "response_headers.remove", typ: listField, usage: "NAME that clients do not get"},
			{flag: "strip-prefix", path: "rewrite.strip_prefix", usage: "taken off the path, by whole segments"},
			{flag: "replace-prefix", path: "rewrite.replace_prefix", usage: "put in the place of the route's path"},
			{flag: "rewrite-regex", path: "rewrite.regex", usage: "RE2; each match in the path is replaced"},
			{flag: "rewrite-to", path: "rewrite.replacement", usage: "what it is replaced by; ${1} stands for a group"},
			{flag: "rewrite-host", path: "rewrite.host", usage: "Host that backends get: preserve (default), backend, or a host"},
			{flag: "redirect", path: "redirect.status", typ: numberField, usage: "answer with this status (301, 302, 303, 307, 308) instead of a backend; 0 = do not"},
			{flag: "redirect-scheme", path: "redirect.scheme", usage: "http or https (default the request's)"},
			{flag: "redirect-host", path: "redirect.host", usage: "host, with or without port; may hold {host}, {host_without_www} or {subdomain} (default the request's)"},
			{flag: "redirect-port", path: "redirect.port", typ: numberField, usage: "port (default the request's, or none with another scheme or host)"},
			{flag: "redirect-path", path: "redirect.path", usage: "path, which may hold {path} (default the request's)"},
			{flag: "redirect-strip-query", path: "redirect.strip_query", typ: toggleField, usage: "leave the query out"},
			{flag: "split", path: "split", typ: sharesField, usage: "POOL=WEIGHT, instead of --pool; may be repeated"},
			{flag: "split-by", path: "split_by", usage: "random (default), client_ip, header:NAME or cookie:NAME"},
			{flag: "mirror", path: "mirror.pool", usage: "pool that gets copies of requests"},
			{flag: "mirror-percent", path: "mirror.percent", typ: decimalField, usage: "of the requests (default 100)"},
			{flag: "compress", path: "compress.types", typ: listField, usage: "type of answers that clients get compressed, such as application/json or text/*"},
			{flag: "compress-min-size", path: "compress.min_size", typ: numberField, usage: "bytes from which answers are compressed (default 1024)"},
		}, admissionFields()...),
		filters:  []field{{flag: "pool", path: "pool", usage: "only those that go to this pool"}},
		place:    placeID,
		describe: textOf(describeRoute),
		table:    tableOf(routeColumns),
	}
}

// admissionFields are those of routes, and of frontends for all their routes: who comes in, and what people see in the place of errors.
func admissionFields() []field {
	return []field{
		{flag: "allow", path: "access.allow", typ: listField, usage: "address, network or @NAME to accept, rejecting all others; replaces the whole list, and a route's access replaces its frontend's"},
		{flag: "deny", path: "access.deny", typ: listField, usage: "address, network or @NAME to reject, even if allowed; replaces the whole list, and a route's access replaces its frontend's"},
		{flag: "users-file", path: "auth.basic.users", typ: usersField, usage: "file with who may come in by password, as htpasswd and lbctl hash write it"},
		{flag: "realm", path: "auth.basic.realm", usage: "what browsers show when they ask for the password (default the route's id)"},
		{flag: "keys-file", path: "auth.keys.keys", typ: keysField, usage: "file with the keys that may come in; see lbctl hash --help"},
		{flag: "key-header", path: "auth.keys.header", usage: "field in which keys come (default X-Api-Key; of Authorization what follows Bearer)"},
		{flag: "jwks-url", path: "auth.jwt.jwks_url", usage: "where an issuer of JSON Web Tokens publishes its keys: who has a token of it may come in"},
		{flag: "jwt-issuer", path: "auth.jwt.issuer", usage: "iss that tokens must have; always set it, because providers share keys between tenants"},
		{flag: "jwt-audience", path: "auth.jwt.audience", typ: listField, usage: "aud of which tokens must have one (default any)"},
		{flag: "jwt-claim", path: "auth.jwt.claims", typ: pairsField, usage: "NAME=VALUE that tokens must say, alone or in a list; NAME: any value"},
		{flag: "jwt-claim-header", path: "auth.jwt.claim_headers", typ: pairsField, usage: "FIELD=CLAIM that backends get"},
		{flag: "auth-pool", path: "auth.forward.pool", usage: "pool with a service that decides who comes in, such as Authelia"},
		{flag: "auth-path", path: "auth.forward.path", usage: "path at which it is asked (default /)"},
		{flag: "auth-copy-header", path: "auth.forward.copy_headers", typ: listField, usage: "field of its answer that backends get; the first one says who it is"},
		{flag: "auth-timeout", path: "auth.forward.timeout", usage: "until it has answered (default 10s)"},
		{flag: "auth-preflight", path: "auth.preflight", typ: toggleField, usage: "let CORS preflights pass without any of these"},
		{flag: "rate-limit", path: "rate_limit.requests_per_second", typ: decimalField, usage: "requests a second that are let through; 0 = all"},
		{flag: "rate-burst", path: "rate_limit.burst", typ: numberField, usage: "requests at once (default as --rate-limit)"},
		{flag: "rate-per", path: "rate_limit.per", usage: "route (default), client_ip, header:NAME, or user for who has come in"},
		{flag: "rate-status", path: "rate_limit.status", typ: numberField, usage: "of the answer to what is too much (default 429)"},
		{flag: "rate-scope", path: "rate_limit.scope", usage: "node (default): each node lets so much through; cluster: all together"},
		{flag: "error-page", path: "error_pages.pages", typ: pagesField, usage: "503=FILE: HTML that people see with this status, or 4xx, 5xx or maintenance; 503= for none; may be repeated"},
		{flag: "replace-errors", path: "error_pages.backend_errors", typ: toggleField, usage: "show these pages in the place of backends' own answers too, from status 500 on"},
	}
}

func routeColumns(*app) []column[api.Route] {
	return []column[api.Route]{
		{head: "ID", cell: func(r api.Route) string { return r.ID }},
		{head: "PRIORITY", cell: func(r api.Route) string { return strconv.Itoa(r.Priority) }},
		{head: "METHOD", cell: func(r api.Route) string { return firstOf(r.Match.Method, "*") }},
		{head: "HOST", cell: hostText},
		{head: "PATH", cell: pathText},
		{head: "POOL", cell: destination},
		{head: "ALGORITHM", cell: func(r api.Route) string { return r.Algorithm + hashText(r.Algorithm, r.Hash) }},
		{head: "HEADERS", cell: func(r api.Route) string { return pairsText(r.Match.Headers) }, wide: true},
		{head: "QUERY", cell: func(r api.Route) string { return pairsText(r.Match.Query) }, wide: true},
		{head: "RETRIES", cell: func(r api.Route) string { return strconv.Itoa(r.Retries) }, wide: true},
		{head: "TIMEOUTS", cell: func(r api.Route) string {
			return fmt.Sprintf("%s/%s/%s", r.Timeouts.Connect, r.Timeouts.FirstByte, r.Timeouts.Total)
		}, wide: true},
	}
}

// hostText returns the route's host, preceded by its scheme if it has one.
func hostText(r api.Route) string {
	host := firstOf(r.Match.Host, "*")
	if r.Match.Scheme != "" {
		return r.Match.Scheme + "://" + host
	}
	return host
}

func pathText(r api.Route) string {
	if r.Match.PathType == "prefix" {
		return r.Match.Path
	}
	return r.Match.Path + " (" + r.Match.PathType + ")"
}

func pairsText(m map[string]string) string {
	var out []string
	for _, k := range sortedKeys(m) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, " ")
}

func describeRoute(a *app, r api.Route) {
	none := func(s string) string {
		if s == "0s" {
			return "none"
		}
		return s
	}
	facts := []fact{
		{"Route", r.ID},
		{"Priority", strconv.Itoa(r.Priority)},
		{"Method", firstOf(r.Match.Method, "any")},
		{"Scheme", r.Match.Scheme},
		{"Host", firstOf(r.Match.Host, "any")},
		{"Path", r.Match.Path + " (" + r.Match.PathType + ")"},
		{"Headers", pairsText(r.Match.Headers)},
		{"Query", pairsText(r.Match.Query)},
		{"Pool", firstOf(poolsText(r), "none")},
		{"Algorithm", firstOf(r.Algorithm+hashText(r.Algorithm, r.Hash), "as the pool")},
		{"Timeouts", fmt.Sprintf("connect %s, first byte %s, total %s", none(r.Timeouts.Connect), none(r.Timeouts.FirstByte), none(r.Timeouts.Total)) + otherTimeouts(r.Timeouts)},
		{"Retries", strconv.Itoa(r.Retries)},
	}
	for _, action := range actionsOf(r) {
		facts = append(facts, actionFact(action.Name, action.Text))
	}
	printFacts(a.stdout, append(facts, fact{"Modified at", strconv.FormatUint(r.ModifyIndex, 10)}))
}
