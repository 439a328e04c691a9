package main

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/state"
)

func routeResource() *resource {
	return &resource{
		name: "route", path: "routes", args: "[ID]", input: reflect.TypeFor[api.RouteInput](),
		fields: append([]field{
			{flag: "id", path: "id", usage: "route id; generated if omitted", only: "add"},
			{flag: "site", path: "site", usage: "host or id of the site that the route belongs to; the route serves all of its hosts and inherits the settings of the enclosing path"},
			{flag: "scheme", path: "match.scheme", usage: "scheme to match: http or https (default both)"},
			{flag: "host", path: "match.hosts", single: "match.host", typ: listField, usage: "host name or *.suffix to match; repeatable, replaces the whole list (default any)"},
			{flag: "client", path: "match.clients", typ: listField, usage: "client address, network or @NAME to match; repeatable, replaces the whole list (default any)"},
			{flag: "path", path: "match.path", usage: "path to match (default /)"},
			{flag: "path-type", path: "match.path_type", usage: "how to match the path: prefix (whole segments), exact or regex (default prefix)"},
			{flag: "method", path: "match.method", usage: "comma-separated methods to match (default any)"},
			{flag: "header", path: "match.headers", typ: pairsField, usage: "header to match: NAME=VALUE, NAME for any value, or NAME=~REGEX"},
			{flag: "query", path: "match.query", typ: pairsField, usage: "query parameter to match, in the same format as --header"},
			{flag: "listener", path: "listeners", typ: listField, usage: "id of a listener to bind the route to (default: every port); replaces the whole list"},
			{flag: "auth-none", path: "auth.none", typ: toggleField, usage: "do not require authentication on this route, even if the frontend does"},
			{flag: "pool", path: "backend_pool", usage: "pool to forward requests to"},
			{flag: "algorithm", path: "algorithm", usage: "balancing algorithm; overrides the pool's"},
			{flag: "hash-source", path: "hash.source", usage: "hash input for consistent_hash; overrides the pool's setting"},
			{flag: "hash-name", path: "hash.name", usage: "header, cookie or query parameter to hash; overrides the pool's setting"},
			{flag: "priority", path: "priority", typ: numberField, usage: "route priority; if several routes match, the highest priority wins, then the most specific match"},
			{flag: "retries", path: "retries", typ: numberField, usage: "number of other backends to try after a failure listed in the pool's --retry-on; each also gives a restarting backend 1s more (default 2)"},
			{flag: "timeout-connect", path: "timeouts.connect", usage: "timeout for connecting to a backend (default 2s)"},
			{flag: "timeout-first-byte", path: "timeouts.first_byte", usage: "timeout for the first byte of the response; 0s means none"},
			{flag: "timeout-total", path: "timeouts.total", usage: "timeout for the whole request and response; 0s means none"},
			{flag: "timeout-idle", path: "timeouts.idle", usage: "maximum time without data in either direction; 0s means none"},
			{flag: "timeout-upgraded-idle", path: "timeouts.upgraded_idle", usage: "idle timeout for WebSockets and other upgraded connections; 0s means none"},
			{flag: "timeout-body", path: "timeouts.body", usage: "maximum time to wait for more of the request body; 0s uses the node's --body-timeout"},
			{flag: "timeout-write", path: "timeouts.write", usage: "maximum time to wait for the client to read more of the response; 0s uses the node's --write-timeout"},
			{flag: "set-request-header", path: "request_headers.set", typ: pairsField, usage: "request header to set, as NAME=VALUE; the value can contain {client_ip}, {host}, {path}, {request_id}, {route}, {backend}, {user}"},
			{flag: "add-request-header", path: "request_headers.add", typ: pairsField, usage: "like --set-request-header, but keeps existing values"},
			{flag: "remove-request-header", path: "request_headers.remove", typ: listField, usage: "name of a request header to remove"},
			{flag: "omit-via", path: "omit_via", typ: toggleField, usage: "send CDN-Loop instead of Via, so that nginx backends compress their responses (default true for a new site)"},
			{flag: "set-response-header", path: "response_headers.set", typ: pairsField, usage: "response header to set, as NAME=VALUE"},
			{flag: "add-response-header", path: "response_headers.add", typ: pairsField, usage: "like --set-response-header, but keeps existing values"},
			{flag: "remove-response-header", path: "response_headers.remove", typ: listField, usage: "name of a response header to remove"},
			{flag: "strip-prefix", path: "rewrite.strip_prefix", usage: "prefix to remove from the path (whole segments only)"},
			{flag: "replace-prefix", path: "rewrite.replace_prefix", usage: "replacement for the matched path prefix"},
			{flag: "rewrite-regex", path: "rewrite.regex", usage: "regular expression (RE2) for rewriting the path; every match is replaced with --rewrite-to"},
			{flag: "rewrite-to", path: "rewrite.replacement", usage: "replacement for --rewrite-regex; ${1} refers to the first group"},
			{flag: "rewrite-allow-encoded-slashes", path: "rewrite.allow_encoded_slashes", typ: toggleField, usage: "accept %2F in paths that are rewritten"},
			{flag: "rewrite-host", path: "rewrite.host", usage: "Host header to send to backends: preserve (default), backend, or a host name"},
			{flag: "redirect", path: "redirect.status", typ: numberField, usage: "redirect with this status code (301, 302, 303, 307, 308); 0 disables the redirect"},
			{flag: "redirect-scheme", path: "redirect.scheme", usage: "scheme to redirect to: http or https (default: the request's scheme)"},
			{flag: "redirect-host", path: "redirect.host", usage: "host and optional port to redirect to; can contain {host}, {host_without_www} or {subdomain} (default: the request's host)"},
			{flag: "redirect-port", path: "redirect.port", typ: numberField, usage: "port to redirect to (default: the request's port, or none if the scheme or host changes)"},
			{flag: "redirect-path", path: "redirect.path", usage: "path to redirect to; can contain {path} (default: the request's path)"},
			{flag: "redirect-strip-query", path: "redirect.strip_query", typ: toggleField, usage: "drop the query string when redirecting"},
			{flag: "redirect-always", path: "redirect.always", typ: toggleField, usage: "also redirect a request that already has the target URL"},
			{flag: "split", path: "split", typ: sharesField, usage: "split traffic between pools, as POOL=WEIGHT, instead of --pool; repeatable"},
			{flag: "split-by", path: "split_by", usage: "how to assign requests to a split's pools: random (default), client_ip, header:NAME or cookie:NAME"},
			{flag: "mirror", path: "mirror.pool", usage: "pool that receives copies of requests"},
			{flag: "mirror-percent", path: "mirror.percent", typ: decimalField, usage: "percentage of requests to mirror (default 100)"},
			{flag: "compress", path: "compress.types", typ: listField, usage: "content type of responses to compress, such as application/json or text/*"},
			{flag: "compress-min-size", path: "compress.min_size", typ: numberField, usage: "minimum size in bytes of a response to compress (default 1024)"},
		}, append(responseFields(), admissionFields()...)...),
		filters:  []field{{flag: "pool", path: "pool", usage: "filter by pool"}},
		place:    placeID,
		prepare:  listOverrides,
		describe: textOf(describeRoute),
		table:    tableOf(routeColumns),
	}
}

// listOverrides makes the settings that flags give a new route of a site its own. The API takes a default value, as in
// --timeout-total 0s, for an omitted one, so the route would inherit the enclosing path's. An empty guard stays inherited.
func listOverrides(a *app, cmd *cobra.Command, id string, doc map[string]any) error {
	if id != "" || !cmd.Flags().Changed("site") || doc["overrides"] != nil {
		return nil
	}
	var names []string
	for _, f := range routeResource().fields {
		isStated := cmd.Flags().Changed(f.flag) && cmd.Flag(f.flag).Value.String() != ""
		isSingle := state.IsSetting(f.path) && !state.IsSettingGroup(f.path)
		if isStated && isSingle && !slices.Contains(state.Guards(), f.path) {
			names = append(names, f.path)
		}
	}
	// Repeating the command must not conflict with the route that an earlier version has created from it.
	if given, _ := doc["id"].(string); given != "" && len(names) > 0 {
		stored, err := fetch[api.Route](cmd.Context(), a, client.Path("routes", given), nil)
		if err == nil {
			names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(stored.Overrides, name) })
		} else if p, _ := problemOf(err); p.Status != http.StatusNotFound {
			return err
		}
	}
	if len(names) > 0 {
		doc["overrides"] = names
	}
	return nil
}

// admissionFields returns the flags shared by routes and frontends: access lists, authentication, rate limits and error
// pages.
func admissionFields() []field {
	fields := []field{
		{flag: "allow", path: "access.allow", typ: listField, usage: "address, network or @NAME to accept, rejecting all others; replaces the whole list; a route's access rules override its frontend's"},
		{flag: "deny", path: "access.deny", typ: listField, usage: "address, network or @NAME to reject, even if allowed; replaces the whole list; a route's access rules override its frontend's"},
		{flag: "users-file", path: "auth.basic.users", typ: usersField, usage: "file of users and password hashes for basic authentication, from htpasswd or lbctl hash"},
		{flag: "add-user", path: "auth.add.users", typ: newUserField, usage: "add a user or change a password, keeping the other users: NAME to be prompted for the password, or NAME:HASH"},
		{flag: "remove-user", path: "auth.remove.users", typ: listField, usage: "name of a user to remove; repeatable", only: "set"},
		{flag: "realm", path: "auth.basic.realm", usage: "realm for basic authentication (default: the route's id)"},
		{flag: "keys-file", path: "auth.keys.keys", typ: keysField, usage: "file of accepted API keys; see lbctl hash --help"},
		{flag: "add-key", path: "auth.add.keys", typ: newKeyField, usage: "add or replace an API key, keeping the other keys: NAME to generate and print a key, or NAME:HASH"},
		{flag: "remove-key", path: "auth.remove.keys", typ: listField, usage: "name of an API key to remove; repeatable", only: "set"},
		{flag: "key-header", path: "auth.keys.header", usage: "header that carries the API key (default X-Api-Key); with Authorization, the key is sent as a bearer token"},
		{flag: "jwks-url", path: "auth.jwt.jwks_url", usage: "URL of the key set used to verify JSON Web Tokens"},
		{flag: "jwks-ca-file", path: "auth.jwt.ca", typ: fileField, usage: "PEM file with the CAs used to verify the server at --jwks-url (default: the system's CAs)"},
		{flag: "jwt-issuer", path: "auth.jwt.issuer", usage: "required iss claim; always set it, because providers share keys between tenants"},
		{flag: "jwt-audience", path: "auth.jwt.audience", typ: listField, usage: "accepted aud claim; a token must have one of these (default any)"},
		{flag: "jwt-claim", path: "auth.jwt.claims", typ: pairsField, usage: "claim that a token must have: NAME=VALUE (the claim must equal VALUE or be a list that contains it), or NAME for any value"},
		{flag: "jwt-claim-header", path: "auth.jwt.claim_headers", typ: pairsField, usage: "claim to pass to backends, as HEADER=CLAIM"},
		{flag: "jwt-unquoted-lists", path: "auth.jwt.unquoted_lists", typ: toggleField, usage: "join the elements of a list claim without quotes, as version 0.2.0 did"},
		{flag: "jwt-cookie", path: "auth.jwt.cookie", usage: "cookie that may carry the token instead of the Authorization header"},
		{flag: "jwt-query", path: "auth.jwt.query", usage: "query parameter that may carry the token instead of the Authorization header"},
		{flag: "auth-pool", path: "auth.forward.pool", usage: "pool of a forward authentication service, such as Authelia"},
		{flag: "auth-path", path: "auth.forward.path", usage: "path of the forward authentication request (default /)"},
		{flag: "auth-copy-header", path: "auth.forward.copy_headers", typ: listField, usage: "header to copy from the authentication response to the backend request; the first one identifies the user"},
		{flag: "auth-set-header", path: "auth.forward.headers", typ: pairsField, usage: "header to set in the authentication request, as NAME=VALUE; the value can contain {url}, {method}, {scheme}, {host}, {uri}"},
		{flag: "auth-sign-in-url", path: "auth.forward.sign_in_url", usage: "URL or path to redirect to if the authentication service responds with 401; {url} is the requested URL"},
		{flag: "auth-timeout", path: "auth.forward.timeout", usage: "timeout for the forward authentication request (default 10s)"},
		{flag: "auth-trusted-client", path: "auth.trusted_clients", typ: listField, usage: "address, network or @NAME that is exempt from authentication; repeatable, replaces the whole list"},
		{flag: "auth-preflight", path: "auth.preflight", typ: toggleField, usage: "let CORS preflight requests through without authentication"},
		{flag: "rate-limit", path: "rate_limit.requests_per_second", typ: decimalField, usage: "allowed requests per second, shared by all clients unless --rate-per is set; 0 means no limit"},
		{flag: "rate-burst", path: "rate_limit.burst", typ: numberField, usage: "maximum burst of requests (default: the value of --rate-limit)"},
		{flag: "rate-per", path: "rate_limit.per", usage: "what the rate limit is counted per: route (default), client_ip, header:NAME, or user (the authenticated user)"},
		{flag: "rate-status", path: "rate_limit.status", typ: numberField, usage: "status code for rejected requests (default 429)"},
		{flag: "rate-scope", path: "rate_limit.scope", usage: "whether the limit applies to each node (default) or to the whole cluster: node or cluster"},
		{flag: "error-page", path: "error_pages.pages", typ: pagesField, usage: "HTML error page, as STATUS=FILE; STATUS is a code, 4xx, 5xx or maintenance, and an empty FILE removes the page; repeatable"},
		{flag: "replace-errors", path: "error_pages.backend_errors", typ: toggleField, usage: "also replace 5xx responses from backends with the error pages"},
	}
	return append(fields, loginFields()...)
}

func routeColumns(a *app) []column[api.Route] {
	return []column[api.Route]{
		{head: "ID", cell: func(r api.Route) string { return r.ID }},
		{head: "PRIORITY", cell: func(r api.Route) string { return strconv.Itoa(r.Priority) }},
		{head: "METHOD", cell: func(r api.Route) string { return firstOf(r.Match.Method, "*") }},
		{head: "HOST", cell: hostText},
		{head: "PATH", cell: pathText},
		{head: "POOL", cell: a.destination},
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
	host := firstOf(strings.Join(r.Match.Hosts, ","), r.Match.Host, "*")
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
		{"Site", r.Site},
		{"Inherits from", r.Parent},
		{"Overrides", strings.Join(r.Overrides, ", ")},
		{"Priority", strconv.Itoa(r.Priority)},
		{"Method", firstOf(r.Match.Method, "any")},
		{"Listeners", strings.Join(r.Listeners, " ")},
		{"Scheme", r.Match.Scheme},
		{"Host", firstOf(strings.Join(r.Match.Hosts, ", "), r.Match.Host, "any")},
		{"Clients", strings.Join(r.Match.Clients, ", ")},
		{"Path", r.Match.Path + " (" + r.Match.PathType + ")"},
		{"Headers", pairsText(r.Match.Headers)},
		{"Query", pairsText(r.Match.Query)},
		{"Pool", firstOf(a.poolsText(r), "none")},
		{"Algorithm", firstOf(r.Algorithm+hashText(r.Algorithm, r.Hash), "inherited from the pool")},
		{"Timeouts", fmt.Sprintf("connect %s, first byte %s, total %s", none(r.Timeouts.Connect), none(r.Timeouts.FirstByte), none(r.Timeouts.Total)) + otherTimeouts(r.Timeouts)},
		{"Retries", strconv.Itoa(r.Retries)},
	}
	for _, action := range actionsOf(r) {
		facts = append(facts, actionFact(action.Name, action.Text))
	}
	printFacts(a.stdout, append(facts, fact{"Owner", sourceText(r.Owner)}, fact{"Modified at", strconv.FormatUint(r.ModifyIndex, 10)}))
}
