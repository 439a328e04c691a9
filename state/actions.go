package state

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
)

const (
	maxHeaderOps   = 64
	maxHeaderValue = 4096
	maxSplit       = 16
	maxRate        = 1_000_000
	maxBurst       = 1_000_000
)

// HeaderOps modifies the headers of a request or response. Remove is applied first, then Set, then Add.
type HeaderOps struct {
	Set    map[string]string `json:"set,omitempty"` // values may contain variables; see [ParseTemplate]
	Add    map[string]string `json:"add,omitempty"`
	Remove []string          `json:"remove,omitempty"`
}

// Rewrite changes the path and host of a request before it is forwarded to the backend. At most one of StripPrefix,
// ReplacePrefix and Regex may be set. They operate on the raw path and leave the query unchanged.
type Rewrite struct {
	StripPrefix   string `json:"strip_prefix,omitempty"`   // prefix to remove, matched by whole path segments
	ReplacePrefix string `json:"replace_prefix,omitempty"` // replaces the path prefix that the route matched
	Regex         string `json:"regex,omitempty"`          // RE2; every match is replaced
	Replacement   string `json:"replacement,omitempty"`    // may refer to groups as $1 or ${name}
	Host          string `json:"host,omitempty"`           // [HostPreserve] (the default), [HostBackend], or a host with an optional port

	AllowEncodedSlashes bool `json:"allow_encoded_slashes,omitempty" since:"5"` // accept %2F in a path that is rewritten

	Location        string `json:"location,omitempty" since:"5"`         // [LocationAll], [LocationBackend], or "" to leave URLs in response headers unchanged
	CookiePath      bool   `json:"cookie_path,omitempty" since:"5"`      // translate the Path attribute of the backend's cookies
	ForwardedPrefix bool   `json:"forwarded_prefix,omitempty" since:"5"` // send the removed prefix in X-Forwarded-Prefix
}

// Values of Rewrite.Location.
const (
	LocationBackend = "backend" // translate only the URLs that name the backend
	LocationAll     = "all"     // also translate absolute paths and the URLs that name the request's host
)

// Values of Rewrite.Host.
const (
	HostPreserve = "preserve" // keep the client's Host header
	HostBackend  = "backend"  // use the host from the backend's address
)

// Redirect makes the node respond with an HTTP redirect. A zero Status disables the redirect.
type Redirect struct {
	Status int    `json:"status"`                   // 301, 302, 303, 307 or 308
	Scheme string `json:"scheme,omitempty"`         // defaults to the request's scheme
	Host   string `json:"host,omitempty"`           // host[:port], which may contain [HostVariables]; defaults to the request's host
	Port   int    `json:"port,omitempty" since:"4"` // defaults to the port in Host, or to the request's port if the scheme is unchanged
	// Path may contain variables. It defaults to the request's path after Rewrite is applied. Rewrite is skipped if
	// the route also has a pool and the redirect sets Scheme but not Host.
	Path       string `json:"path,omitempty"`
	StripQuery bool   `json:"strip_query,omitempty"`
}

// Share is a pool and its weight in a traffic split.
type Share struct {
	Pool   string `json:"pool"`
	Weight int    `json:"weight"` // from 0 to [MaxWeight]
	// Respond makes this share of the requests get the route's fixed response. Pool must then be empty.
	Respond bool `json:"respond,omitempty" since:"5"`
}

// Mirror sends copies of requests to a pool and discards the responses. An empty Pool disables mirroring.
type Mirror struct {
	Pool    string  `json:"pool"`
	Percent float64 `json:"percent"` // percentage of requests to mirror, from 0 to 100
}

// RateLimit limits the request rate. A zero RequestsPerSecond means no limit.
type RateLimit struct {
	RequestsPerSecond float64 `json:"requests_per_second"`
	Burst             int     `json:"burst"` // token bucket size, in requests
	Per               string  `json:"per"`   // [PerRoute], client_ip, header:NAME or [PerUser]
	Status            int     `json:"status"`
	Scope             string  `json:"scope,omitempty" since:"4"` // [ScopeCluster], or "" for a separate limit on each node
}

// Values of RateLimit.Per and RateLimit.Scope.
const (
	PerRoute     = "route"   // one bucket for all requests to a route or frontend
	PerUser      = "user"    // one bucket per authenticated user
	ScopeNode    = "node"    // a separate limit on each node; stored as ""
	ScopeCluster = "cluster" // one limit shared by all nodes
)

// SplitRandom assigns each request to a pool at random, according to the weights.
const SplitRandom = "random"

// Pools returns every pool that the route refers to, without duplicates.
func (s *RouteSpec) Pools() []string {
	var out []string
	add := func(id string) {
		if id != "" && !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	for _, id := range s.Destinations() {
		add(id)
	}
	add(s.Mirror.Pool)
	add(s.Auth.pool())
	return out
}

// Destinations returns the pools that serve the route's requests.
func (s *RouteSpec) Destinations() []string {
	var out []string
	if s.BackendPool != "" {
		out = append(out, s.BackendPool)
	}
	for _, p := range s.Split {
		if !p.Respond {
			out = append(out, p.Pool)
		}
	}
	return out
}

// KeyOf parses "client_ip", "header:NAME" or "cookie:NAME", and reports whether s is valid.
func KeyOf(s string) (HashKey, bool) {
	source, name, named := strings.Cut(s, ":")
	k := HashKey{Source: HashSource(source), Name: name}
	switch k.Source {
	case HashClientIP:
		return k, !named
	case HashHeader, HashCookie:
		return k, validToken(name)
	}
	return HashKey{}, false
}

func (h *HeaderOps) normalize() {
	h.Remove = sortedSet(h.Remove)
	if len(h.Remove) == 0 {
		h.Remove = nil
	}
	if len(h.Set) == 0 {
		h.Set = nil
	}
	if len(h.Add) == 0 {
		h.Add = nil
	}
}

func (h *HeaderOps) check(c *checks, at string, _ *RouteSpec) { c.headerOps(at, *h) }

func (h *HeaderOps) text(*RouteSpec) string {
	var parts []string
	for _, name := range h.Remove {
		parts = append(parts, "-"+name)
	}
	for _, name := range slices.Sorted(maps.Keys(h.Set)) {
		parts = append(parts, name+"="+h.Set[name])
	}
	for _, name := range slices.Sorted(maps.Keys(h.Add)) {
		parts = append(parts, "+"+name+"="+h.Add[name])
	}
	return strings.Join(parts, " ")
}

func (w *Rewrite) normalize() {
	if w.Host == HostPreserve {
		w.Host = ""
	}
	w.Host = strings.ToLower(w.Host)
}

func (*Rewrite) check(c *checks, _ string, r *RouteSpec) { c.rewrite(r) }

func (w *Rewrite) text(r *RouteSpec) string {
	var parts []string
	switch {
	case w.StripPrefix != "":
		parts = append(parts, "strip "+w.StripPrefix)
	case w.ReplacePrefix != "":
		parts = append(parts, r.Match.Path+" -> "+w.ReplacePrefix)
	case w.Regex != "":
		parts = append(parts, w.Regex+" -> "+w.Replacement)
	}
	if w.AllowEncodedSlashes {
		parts = append(parts, "allow %2F")
	}
	if w.Host != "" && w.Host != HostPreserve {
		parts = append(parts, "host "+w.Host)
	}
	if w.Location != "" {
		parts = append(parts, "Location ("+w.Location+")")
	}
	if w.CookiePath {
		parts = append(parts, "cookie paths")
	}
	if w.ForwardedPrefix {
		parts = append(parts, "X-Forwarded-Prefix")
	}
	return strings.Join(parts, ", ")
}

func (r *Redirect) normalize() {
	r.Scheme, r.Host = strings.ToLower(r.Scheme), strings.ToLower(r.Host)
}

func (r *Redirect) check(c *checks, _ string, s *RouteSpec) { c.redirect(*r, s.Match.allWildcards()) }

func (r *Redirect) text(*RouteSpec) string {
	if r.Status == 0 {
		return ""
	}
	to := r.Path
	if r.Port != 0 {
		to = ":" + strconv.Itoa(r.Port) + to
	}
	if r.Host != "" || r.Scheme != "" || r.Port != 0 {
		to = cmp.Or(r.Host, "{host}") + to
	}
	if r.Scheme != "" {
		to = r.Scheme + "://" + to
	}
	return strings.TrimSpace(strconv.Itoa(r.Status) + " " + to)
}

// splitAction adapts a route's destination (a single pool or a split) to the action interface.
type splitAction struct{ *RouteSpec }

func (s splitAction) normalize() {
	if len(s.Split) == 0 {
		s.Split = nil
	}
	if s.SplitBy == SplitRandom {
		s.SplitBy = ""
	}
}

func (splitAction) check(c *checks, _ string, r *RouteSpec) { c.targets(r) }

func (s splitAction) text(*RouteSpec) string {
	parts := make([]string, len(s.Split))
	for i, p := range s.Split {
		parts[i] = fmt.Sprintf("%s %d", cmp.Or(p.Pool, RespondShare), p.Weight)
	}
	text := strings.Join(parts, ", ")
	if text != "" && s.SplitBy != "" && s.SplitBy != SplitRandom {
		text += " by " + s.SplitBy
	}
	return text
}

func (m *Mirror) normalize() {
	if m.Percent == unset {
		m.Percent = 100
	}
	if m.Pool == "" && (m.Percent == 100 || m.Percent == 0) {
		*m = Mirror{}
	}
}

func (m *Mirror) check(c *checks, at string, _ *RouteSpec) {
	if m.Pool != "" {
		c.id(at+"/pool", m.Pool)
	} else if m.Percent != 0 {
		c.add(at+"/pool", "is required: set it to the pool that receives the mirrored requests")
	}
	if p := m.Percent; !(p >= 0 && p <= 100) {
		c.add(at+"/percent", "must be between 0 and 100, got %v", p)
	}
}

func (m *Mirror) text(*RouteSpec) string {
	if m.Pool == "" {
		return ""
	}
	return fmt.Sprintf("%g%% of requests mirrored to pool %s", m.Percent, m.Pool)
}

func (l *RateLimit) normalize() {
	setDefault(&l.Per, PerRoute)
	setDefault(&l.Status, 429)
	if l.Scope == ScopeNode {
		l.Scope = ""
	}
	if l.RequestsPerSecond > 0 && l.Burst == 0 {
		l.Burst = max(1, int(min(l.RequestsPerSecond, maxRate)))
	}
	if *l == (RateLimit{Per: PerRoute, Status: 429}) {
		*l = RateLimit{}
	}
}

func (l *RateLimit) check(c *checks, _ string, _ *RouteSpec) { c.rateLimit(*l) }

func (l *RateLimit) text(*RouteSpec) string {
	if l.RequestsPerSecond <= 0 {
		return ""
	}
	where := "on each node"
	if l.Scope == ScopeCluster {
		where = "across the cluster"
	}
	return fmt.Sprintf("%g/s per %s %s, burst %d, then status %d", l.RequestsPerSecond, l.Per, where, l.Burst, l.Status)
}

// targets validates the route's destination: backend_pool, split and split_by.
func (c *checks) targets(s *RouteSpec) {
	switch {
	case s.BackendPool != "":
		c.id("/backend_pool", s.BackendPool)
		if len(s.Split) > 0 {
			c.add("/split", "cannot be combined with backend_pool; set one of them to null")
		}
	case len(s.Split) == 0 && s.Redirect.Status == 0 && s.Respond.Status == 0:
		c.add("/backend_pool", "is required unless the route has a split, a redirect or a fixed response")
	}
	if len(s.Split) > maxSplit {
		c.add("/split", "must have at most %d entries, got %d", maxSplit, len(s.Split))
	}
	sum, seen := 0, map[string]bool{}
	for i, p := range s.Split {
		at := fmt.Sprintf("/split/%d", i)
		if !p.Respond {
			c.id(at+"/pool", p.Pool)
		}
		switch {
		case p.Respond && (p.Pool != "" || seen[""]):
			c.add(at+"/respond", "can be set on only one share, which must have no pool")
		case p.Respond && s.Respond.Status == 0:
			c.add(at+"/respond", "is valid only on a route that has a fixed response; set the route's respond.status, or name a pool")
		case seen[p.Pool]:
			c.add(at+"/pool", "must be unique, but pool %q appears twice", p.Pool)
		}
		seen[p.Pool] = true
		c.between(at+"/weight", p.Weight, 0, MaxWeight)
		sum += p.Weight
	}
	if len(s.Split) > 0 && sum <= 0 {
		c.add("/split", "must have at least one pool with a weight above 0")
	}
	if s.SplitBy != "" {
		if _, ok := KeyOf(s.SplitBy); !ok {
			c.add("/split_by", "must be random, client_ip, header:NAME or cookie:NAME, got %q", s.SplitBy)
		}
	}
}

func (c *checks) rateLimit(l RateLimit) {
	if l == (RateLimit{}) {
		return
	}
	if !(l.RequestsPerSecond > 0 && l.RequestsPerSecond <= maxRate) || l.RequestsPerSecond < 0.001 {
		c.add("/rate_limit/requests_per_second", "must be between 0.001 and %d, or 0 for no limit, got %v", maxRate, l.RequestsPerSecond)
	}
	c.between("/rate_limit/burst", l.Burst, 1, maxBurst)
	c.between("/rate_limit/status", l.Status, 400, 599)
	if k, ok := KeyOf(l.Per); l.Per != PerRoute && l.Per != PerUser && (!ok || k.Source == HashCookie) {
		c.add("/rate_limit/per", "must be route, client_ip, header:NAME or user, got %q", l.Per)
	}
	if l.Scope != "" && l.Scope != ScopeCluster {
		c.add("/rate_limit/scope", "must be node or cluster, got %q", l.Scope)
	}
}

// protectedHeaders maps the headers that a route must not modify, such as framing and hop-by-hop headers, to an
// explanation for the user.
var protectedHeaders = map[string]string{
	"host":                "use rewrite.host",
	"content-length":      "it determines the body's framing",
	"transfer-encoding":   "it determines the body's framing",
	"trailer":             "it determines the body's framing",
	"connection":          "it is a hop-by-hop header",
	"keep-alive":          "it is a hop-by-hop header",
	"proxy-connection":    "it is a hop-by-hop header",
	"proxy-authenticate":  "it is a hop-by-hop header",
	"proxy-authorization": "it is a hop-by-hop header",
	"te":                  "it is a hop-by-hop header",
	"upgrade":             "it is a hop-by-hop header",
	"http2-settings":      "it is a hop-by-hop header",
	"expect":              "the proxy handles it for each connection",
}

func (c *checks) headerOps(pointer string, h HeaderOps) {
	if n := len(h.Set) + len(h.Add) + len(h.Remove); n > maxHeaderOps {
		c.add(pointer, "must have at most %d entries, got %d", maxHeaderOps, n)
	}
	for _, part := range []struct {
		name string
		m    map[string]string
	}{{"set", h.Set}, {"add", h.Add}} {
		seen := map[string]bool{}
		for _, name := range sortedKeys(part.m) {
			at := pointer + "/" + part.name + "/" + escapePointer(name)
			c.fieldName(at, name)
			if lower := strings.ToLower(name); seen[lower] {
				c.add(at, "is a duplicate; header names are case-insensitive")
			} else {
				seen[lower] = true
			}
			c.fieldValue(at, part.m[name])
		}
	}
	for i, name := range h.Remove {
		c.fieldName(fmt.Sprintf("%s/remove/%d", pointer, i), name)
	}
}

func (c *checks) fieldName(pointer, name string) {
	if !validToken(name) {
		c.add(pointer, "is not a valid header name: %q", name)
		return
	}
	if why := protectedHeaders[strings.ReplaceAll(strings.ToLower(name), "_", "-")]; why != "" {
		c.add(pointer, "%s cannot be changed: %s", name, why)
	}
}

// fieldValue validates a header value that may contain variables.
func (c *checks) fieldValue(pointer, v string) {
	if !c.literalValue(pointer, v) {
		return
	}
	if _, err := ParseTemplate(v); err != nil {
		c.add(pointer, "%s", err)
	}
}

// literalValue validates a header value and reports whether it is valid.
func (c *checks) literalValue(pointer, v string) bool {
	switch {
	case len(v) > maxHeaderValue:
		c.add(pointer, "must be at most %d bytes long", maxHeaderValue)
	case strings.ContainsFunc(v, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }):
		c.add(pointer, "must not contain line breaks or control characters, got %q", v)
	case v != strings.Trim(v, " \t"):
		c.add(pointer, "must not start or end with whitespace, got %q", v)
	default:
		return true
	}
	return false
}

func (c *checks) rewrite(s *RouteSpec) {
	r, n := s.Rewrite, 0
	for _, v := range []string{r.StripPrefix, r.ReplacePrefix, r.Regex} {
		if v != "" {
			n++
		}
	}
	if n > 1 {
		c.add("/rewrite", "must have at most one of strip_prefix, replace_prefix and regex")
	}
	for _, p := range []struct{ name, v string }{{"strip_prefix", r.StripPrefix}, {"replace_prefix", r.ReplacePrefix}} {
		if p.v != "" && (p.v[0] != '/' || !validTarget(p.v)) {
			c.add("/rewrite/"+p.name, "must start with / and must not contain a query or spaces, got %q", p.v)
		}
	}
	if r.ReplacePrefix != "" && s.Match.PathType == PathRegex {
		c.add("/rewrite/replace_prefix", "requires path_type prefix or exact; for a regex path, use rewrite.regex and rewrite.replacement")
	}
	switch {
	case r.Regex != "":
		c.replacement(r)
	case r.Replacement != "":
		c.add("/rewrite/replacement", "requires rewrite.regex")
	}
	if r.Host != "" && r.Host != HostBackend && !validAuthority(r.Host) {
		c.add("/rewrite/host", "must be preserve, backend, or a host with an optional port, got %q", r.Host)
	}
	if r.Location != "" {
		oneOf(c, "/rewrite/location", r.Location, []string{LocationAll, LocationBackend})
	}
	if r.CookiePath && r.Regex != "" {
		c.add("/rewrite/cookie_path", "cannot be combined with rewrite.regex, which cannot be reversed; use strip_prefix or replace_prefix")
	}
	if r.ForwardedPrefix && r.StripPrefix == "" && r.ReplacePrefix == "" {
		c.add("/rewrite/forwarded_prefix", "requires rewrite.strip_prefix or rewrite.replace_prefix")
	}
}

var groupRef = regexp.MustCompile(`\$(\$|\w+|\{\w+\})?`)

// replacement checks that a rewrite refers only to groups that exist in its regex. Package regexp would silently expand
// an unknown group to an empty string.
func (c *checks) replacement(r Rewrite) {
	before := len(c.errs)
	if c.regex("/rewrite/regex", r.Regex); len(c.errs) > before {
		return
	}
	if len(r.Replacement) > maxPattern || !validTarget(strings.NewReplacer("{", "", "}", "").Replace(r.Replacement)) {
		c.add("/rewrite/replacement", "must be at most %d bytes and contain only characters that are valid in a path, got %q", maxPattern, r.Replacement)
	}
	re, _ := syntax.Parse(r.Regex, syntax.Perl) // the regex was validated above
	for _, m := range groupRef.FindAllStringSubmatch(r.Replacement, -1) {
		name := strings.Trim(m[1], "{}")
		known := name == "$"
		for i, g := range re.CapNames() {
			known = known || name != "" && (g == name || name == fmt.Sprint(i))
		}
		if !known {
			c.add("/rewrite/replacement", "refers to %s, which is not a group in the regex; write ${1} for a group and $$ for a literal dollar sign", m[0])
		}
	}
}

func (c *checks) redirect(r Redirect, wildcard bool) {
	if r == (Redirect{}) {
		return
	}
	if !slices.Contains([]int{301, 302, 303, 307, 308}, r.Status) {
		c.add("/redirect/status", "must be 301, 302, 303, 307 or 308, got %d", r.Status)
	}
	if r.Scheme != "" {
		oneOf(c, "/redirect/scheme", r.Scheme, []string{"http", "https"})
	}
	c.redirectHost(r, wildcard)
	if r.Path != "" {
		parts, err := ParseTemplate(r.Path)
		bare := ""
		for _, p := range parts {
			bare += p.Text
			if p.Var == VarBackend || p.Var == VarRequestID || slices.Contains(newVariables(), p.Var) {
				err = fmt.Errorf("must not contain {%s}, which is not available in a redirect", p.Var)
			}
		}
		switch {
		case err != nil:
			c.add("/redirect/path", "%s", err)
		case !validTarget(bare) || parts[0].Var != VarPath && !strings.HasPrefix(parts[0].Text, "/"):
			c.add("/redirect/path", "must start with / or {path} and must not contain a query or spaces, got %q", r.Path)
		}
	}
}

// newValues implements protocolChecked. It rejects route settings that are valid only in a newer protocol version than
// the given one.
func (s *RouteSpec) newValues(protocol uint8) []FieldError {
	var c checks
	if protocol < 4 && strings.Contains(s.Redirect.Host, "{") {
		c.add("/redirect/host", "must be a host with or without port, got %q", s.Redirect.Host)
	}
	if protocol < 4 && s.RateLimit.Per == PerUser {
		c.add("/rate_limit/per", "must be route, client_ip or header:NAME, got %q", s.RateLimit.Per)
	} else {
		c.userLimit(s, protocol)
	}
	s.variables(func(at string, v Variable) {
		if protocol < 4 && slices.Contains(newVariables(), v) && (v != VarUser || !s.Auth.Asks()) {
			c.add(at, "has the unknown variable {%s}", v)
		}
	})
	return c.errs
}

// variables calls f for each variable in the route's header values, with the JSON Pointer of the header.
func (s *RouteSpec) variables(f func(at string, v Variable)) {
	for _, ops := range []struct {
		name string
		HeaderOps
	}{{"request_headers", s.RequestHeaders}, {"response_headers", s.ResponseHeaders}} {
		for _, part := range []struct {
			name string
			m    map[string]string
		}{{"set", ops.Set}, {"add", ops.Add}} {
			for _, name := range sortedKeys(part.m) {
				parts, _ := ParseTemplate(part.m[name]) // the template has already been validated
				for _, p := range parts {
					if p.Var != "" {
						f("/"+ops.name+"/"+part.name+"/"+escapePointer(name), p.Var)
					}
				}
			}
		}
	}
}

// redirectHost validates the host and port of a redirect. wildcard reports whether all of the route's hosts are wildcards.
func (c *checks) redirectHost(r Redirect, wildcard bool) {
	c.between("/redirect/port", r.Port, 0, 65535)
	if r.Host == "" {
		return
	}
	parts, err := ParseHostTemplate(r.Host)
	bare, variables := "", 0
	for _, p := range parts {
		bare += p.Text
		if p.Var != "" {
			bare += "a" // stand-in for the template variable, so that the host name can be validated
			variables++
		}
	}
	_, port, hasPort := strings.Cut(bare[strings.LastIndexByte(bare, ']')+1:], ":")
	switch {
	case err != nil:
		c.add("/redirect/host", "%s", err)
	case variables > 1:
		c.add("/redirect/host", "must contain at most one variable, got %q", r.Host)
	case !validAuthority(bare):
		c.add("/redirect/host", "must be a host with an optional port, got %q", r.Host)
	case Names(parts, VarSubdomain) && !wildcard:
		c.add("/redirect/host", "uses {%s}, which requires a wildcard match.host such as *.old.example", VarSubdomain)
	case hasPort && r.Port != 0:
		c.add("/redirect/port", "is %d, but redirect.host already has port %s; remove one of them", r.Port, port)
	}
}

// validTarget reports whether s may appear in the path of a request target. It accepts the same characters as package
// proxy/http1, except "?".
func validTarget(s string) bool {
	if len(s) > maxPattern {
		return false
	}
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c >= 0x7f || c == '#' || c == '?' || c == '\\' {
			return false
		}
	}
	return true
}

// validAuthority reports whether s is a host with an optional port. An IPv6 address must be in brackets.
func validAuthority(s string) bool {
	host := s
	if k := strings.LastIndexByte(s, ':'); k > strings.LastIndexByte(s, ']') {
		if n, err := strconv.ParseUint(s[k+1:], 10, 16); err != nil || n == 0 {
			return false
		}
		host = s[:k]
	}
	if inner, ok := strings.CutPrefix(host, "["); ok {
		a, err := netip.ParseAddr(strings.TrimSuffix(inner, "]"))
		return err == nil && a.Is6() && a.Zone() == "" && strings.HasSuffix(host, "]")
	}
	return !strings.Contains(host, ":") && checkHost(host) == nil
}
