package route

import (
	"cmp"
	"net/netip"
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
)

// rule holds a route's compiled conditions. It is immutable and shared between tables.
type rule struct {
	route  *state.Route
	order  sortKey
	host   string // empty matches any host; a wildcard suffix starts with a dot
	wild   bool
	path   string // the decoded path; for a regex, its literal prefix
	re     *pattern
	scheme string   // empty matches any scheme
	method []string // nil matches any method
	header []condition
	query  []condition
	client func(netip.Addr) bool // nil matches any client
	plan   *action.Plan          // nil if the route has no actions
	// listeners holds the ids of the listeners that the route is bound to. It is nil if the route applies on every port.
	listeners []string
	// further holds a copy of the rule for each additional host of a route with several hosts. Each copy has its own
	// rank, because precedence depends on the host pattern.
	further []*rule
}

// planOrNil returns the rule's actions. c may be nil.
func (c *rule) planOrNil() *action.Plan {
	if c == nil {
		return nil
	}
	return c.plan
}

// condition is one header or query condition.
type condition struct {
	name  string
	value string   // must match exactly, unless re or any is set
	re    *pattern // matches the whole value
	any   bool     // any value matches, as long as the header or parameter is present
}

func newRule(r *state.Route) *rule {
	m := r.Match
	c := &rule{route: r, path: m.Path, scheme: m.Scheme, listeners: r.Listeners}
	if m.PathType == state.PathRegex {
		c.re = newPattern(m.Path)
		c.path, _ = regexp.MustCompile(m.Path).LiteralPrefix()
	} else if _, clean, err := readings(m.Path); err == nil {
		c.path = clean
	}
	if m.Method != "" {
		c.method = strings.Split(m.Method, ",")
	}
	c.header = conditions(m.Headers, textproto.CanonicalMIMEHeaderKey)
	c.query = conditions(m.Query, func(s string) string { return s })
	c.setHost(m.Host)
	return c
}

// setHost sets the rule's host pattern, and the sort key that depends on it.
func (c *rule) setHost(pattern string) {
	c.host, c.wild = normalHost(pattern), false
	if suffix, wild := strings.CutPrefix(pattern, "*."); wild {
		c.host, c.wild = "."+normalHost(suffix), true
	}
	c.order = c.sortKey()
}

// addFurtherHosts creates a copy of the rule for each additional host and stores the copies in c.further. All other
// fields of c must already be set.
func (c *rule) addFurtherHosts() {
	for _, pattern := range c.route.Match.Hosts {
		next := *c
		next.further = nil
		next.setHost(pattern)
		if !slices.ContainsFunc(c.perHost(), func(r *rule) bool { return r.host == next.host }) { // "a." and "a" are the same host
			c.further = append(c.further, &next)
		}
	}
}

// perHost returns the rules for all of the route's hosts, or nil if c is nil.
func (c *rule) perHost() []*rule {
	if c == nil {
		return nil
	}
	return append([]*rule{c}, c.further...)
}

// anchored compiles an already validated regular expression so that it must match the whole string. A dot also matches
// a line feed, because otherwise a client could bypass the route for /admin/.* by adding %0a.
func anchored(expr string) *regexp.Regexp {
	if re, err := regexp.Compile(`^(?s:` + expr + `)$`); err == nil {
		return re
	}
	return regexp.MustCompile(`^(?s:` + expr + `\E)$`) // expr ends inside a \Q...\E literal, so add the missing \E
}

func conditions(m map[string]string, name func(string) string) []condition {
	out := make([]condition, 0, len(m))
	for k, v := range m {
		c := condition{name: name(k), value: v}
		if expr, ok := strings.CutPrefix(v, "~"); ok {
			c.re = newPattern(expr)
		} else if v == "*" {
			c.any = true
		}
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b condition) int { return strings.Compare(a.name, b.name) })
	return out
}

func (c *condition) holds(v string) bool {
	switch {
	case c.any:
		return true
	case c.re != nil:
		return c.re.MatchString(v)
	}
	return v == c.value
}

// compareRules orders rules by precedence, as the package comment describes.
func compareRules(a, b *rule) int {
	if a.order != b.order {
		return slices.Compare(a.order[:], b.order[:])
	}
	return cmp.Or(strings.Compare(a.route.ID, b.route.ID), strings.Compare(a.host, b.host))
}

// sortKey determines a rule's precedence, with the route id breaking ties. Smaller keys win.
type sortKey [11]int32

func (c *rule) sortKey() sortKey {
	pathRank, hostRank := 0, 2
	switch c.route.Match.PathType {
	case state.PathExact:
		pathRank = 2
	case state.PathRegex:
		pathRank = 1
	}
	switch {
	case c.host == "":
		hostRank = 0
	case c.wild:
		hostRank = 1
	}
	var key sortKey
	for i, n := range [...]int{
		c.route.Priority, hostRank, len(c.host), pathRank, len(c.route.Match.Path),
		min(len(c.listeners), 1), min(len(c.route.Match.Clients), 1), min(len(c.scheme), 1),
		min(len(c.method), 1), len(c.header) + len(c.query), -builtInRank(c.route),
	} {
		key[i] = int32(-n)
	}
	return key
}

// builtInRank ranks built-in routes after the operator's routes.
func builtInRank(r *state.Route) int {
	if r.IsBuiltIn() {
		return 1
	}
	return 0
}

// accepts checks all conditions except the host and path prefix, which the table lookup has already checked.
func (c *rule) accepts(r *Request, path string) bool {
	if !c.matchesListener(r) || !c.matchesScheme(r) || !c.matchesMethod(r.Method) || !c.matchesClient(r) {
		return false
	}
	for i := range c.header {
		if !r.header(&c.header[i]) {
			return false
		}
	}
	for i := range c.query {
		if !r.query(&c.query[i]) {
			return false
		}
	}
	return c.re == nil || c.re.MatchString(path)
}

// isBare reports whether the rule matches on host and path prefix alone, so that the call to accepts can be skipped.
func (c *rule) isBare() bool {
	return c.listeners == nil && c.scheme == "" && c.method == nil && len(c.header)+len(c.query) == 0 && c.re == nil && c.client == nil
}

func (c *rule) matchesClient(r *Request) bool { return c.client == nil || c.client(r.Client) }

func (c *rule) matchesScheme(r *Request) bool { return c.scheme == "" || c.scheme == r.scheme() }

func (c *rule) matchesMethod(method string) bool {
	return c.method == nil || slices.Contains(c.method, method)
}

// header reports whether any value of the named header satisfies the condition.
func (r *Request) header(c *condition) bool {
	if c.name == "Host" { // Host is not stored in Header
		return c.holds(r.Host)
	}
	if r.Header == nil {
		return false
	}
	return slices.ContainsFunc(r.Header.Values(c.name), c.holds)
}

// query reports whether any value of the named query parameter satisfies the condition.
func (r *Request) query(c *condition) bool {
	for rest := r.Query; rest != ""; {
		var pair string
		pair, rest, _ = strings.Cut(rest, "&")
		name, value, _ := strings.Cut(pair, "=")
		if unescape(name) == c.name && c.holds(unescape(value)) {
			return true
		}
	}
	return false
}
