package route

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// Clause is one condition of a route, evaluated against a request.
type Clause struct {
	Name  string // "listener", "scheme", "host", "client", "path", "method", "header NAME" or "query NAME"
	Want  string // the value that the route requires
	Got   string // the request's value; empty if missing
	Holds bool
}

// NearMiss is a route that almost matched a request.
type NearMiss struct {
	RouteID  string
	Priority int
	Clauses  []Clause // at least one clause fails, unless Outranked is set
	// Outranked reports that the route matches, but has lower precedence than the route that won.
	Outranked bool
}

// maxGot is the maximum length of Clause.Got before it is truncated.
const maxGot = 200

// Clauses evaluates each condition of the given route against r.
func (t *Table) Clauses(r *Request, routeID string) []Clause {
	_, clean, err := readings(r.Path)
	for _, e := range t.entries.Ascend(0) {
		if err == nil && e.rule.route.ID == routeID {
			return e.rule.clauses(r, normalHost(r.Host), clean)
		}
	}
	return nil
}

// Spec returns the route with the given id, or nil if the table has no such route.
func (t *Table) Spec(routeID string) *state.RouteSpec {
	for _, e := range t.entries.Ascend(0) {
		if e.rule.route.ID == routeID {
			return &e.rule.route.RouteSpec
		}
	}
	return nil
}

// NearMisses returns up to limit routes that come closest to matching r, excluding the route with the id taken. Outranked
// routes come first, then those with the fewest failed conditions. NearMisses scans every route, so it is meant for
// explanations and not for the request path.
func (t *Table) NearMisses(r *Request, taken string, limit int) []NearMiss {
	_, clean, err := readings(r.Path)
	if err != nil {
		return nil
	}
	host := normalHost(r.Host)
	type scored struct {
		miss                 NearMiss
		fails, holds, common int
	}
	var best []scored
	order := func(a, b scored) int {
		return cmp.Or(cmp.Compare(a.fails, b.fails), cmp.Compare(b.holds, a.holds), cmp.Compare(b.common, a.common))
	}
	seen := map[string]bool{taken: true} // avoids duplicates, because a route has one table entry per host
	for _, e := range t.entries.Ascend(0) {
		rule := e.rule
		if seen[rule.route.ID] {
			continue
		}
		if len(rule.route.Match.Hosts) > 0 {
			seen[rule.route.ID] = true
		}
		s := scored{miss: NearMiss{RouteID: rule.route.ID, Priority: rule.route.Priority, Clauses: rule.clauses(r, host, clean)}}
		for _, p := range s.miss.Clauses {
			switch {
			case !p.Holds:
				s.fails++
			case p.Name != "path" || rule.path != "/":
				s.holds++ // a catch-all path does not count, because it matches every request
			}
		}
		s.common = common(rule.path, clean)
		onlyOrigin := s.fails == 1 && (!rule.matchesScheme(r) || !rule.matchesClient(r) || !rule.matchesListener(r))
		if s.fails > 0 && s.holds == 0 && s.common < 2 && !onlyOrigin {
			continue
		}
		s.miss.Outranked = s.fails == 0
		// Insertion sort, because limit is small. Ties stay in order of precedence.
		at := len(best)
		for at > 0 && order(s, best[at-1]) < 0 {
			at--
		}
		if at < limit {
			best = slices.Insert(best, at, s)
			best = best[:min(len(best), limit)]
		}
	}
	out := make([]NearMiss, len(best))
	for i := range best {
		out[i] = best[i].miss
	}
	return out
}

// common returns the length of the common prefix of a and b.
func common(a, b string) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// clauses evaluates each condition of a rule. All clauses hold if and only if the rule matches the request.
func (c *rule) clauses(r *Request, host, path string) (out []Clause) {
	m := c.route.Match
	add := func(name, want, got string, holds bool) {
		if len(got) > maxGot {
			got = got[:maxGot] + "…"
		}
		out = append(out, Clause{name, want, got, holds})
	}
	if c.listeners != nil {
		add("listener", strings.Join(c.listeners, ","), r.Listener, c.matchesListener(r))
	}
	if m.Scheme != "" {
		add("scheme", m.Scheme, r.scheme(), c.matchesScheme(r))
	}
	if m.Host != "" {
		add("host", strings.Join(m.AllHosts(), ", "), host, slices.ContainsFunc(m.AllHosts(), func(pattern string) bool {
			one := *c
			one.setHost(pattern)
			return one.matchesHost(host)
		}))
	}
	if c.client != nil {
		add("client", strings.Join(m.Clients, ", "), r.Client.String(), c.matchesClient(r))
	}
	add("path", fmt.Sprintf("%s (%s)", m.Path, cmp.Or(string(m.PathType), string(state.PathPrefix))), path, c.matchesPath(path))
	if c.method != nil {
		add("method", m.Method, r.Method, c.matchesMethod(r.Method))
	}
	for i := range c.header {
		h := &c.header[i]
		got := ""
		if h.name == "Host" {
			got = r.Host
		} else if r.Header != nil {
			got = strings.Join(r.Header.Values(h.name), ", ")
		}
		add("header "+h.name, h.value, got, r.header(h))
	}
	for i := range c.query {
		q := &c.query[i]
		add("query "+q.name, q.value, r.parameter(q.name), r.query(q))
	}
	return out
}

func (c *rule) matchesHost(host string) bool {
	switch {
	case c.host == "":
		return true
	case c.wild:
		return strings.HasSuffix(host, c.host)
	}
	return host == c.host
}

func (c *rule) matchesPath(path string) bool {
	switch {
	case c.re != nil:
		return c.re.MatchString(path)
	case c.route.Match.PathType == state.PathExact:
		return path == c.path
	case !strings.HasPrefix(path, c.path):
		return false
	}
	at := len(c.path)
	return at == len(path) || path[at] == '/' || at > 0 && path[at-1] == '/'
}

// parameter returns the first value of a query parameter.
func (r *Request) parameter(name string) string {
	for rest := r.Query; rest != ""; {
		var pair string
		pair, rest, _ = strings.Cut(rest, "&")
		if n, v, _ := strings.Cut(pair, "="); unescape(n) == name {
			return unescape(v)
		}
	}
	return ""
}
