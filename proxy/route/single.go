package route

import "github.com/lbnode/lbnode/state"

// Rule holds the compiled match conditions of a single route. It lets the admin API evaluate a few routes exactly as
// the proxy would, without compiling a whole routing table.
type Rule struct{ c *rule }

// NewRule compiles the match conditions of a stored route, except match.clients. A route with several hosts needs one Rule
// per host; see [state.Match.PerHost].
func NewRule(r *state.Route) Rule { return Rule{newRule(r)} }

// Matches reports whether the route matches r. The host of r must be in the form that [NormalHost] returns, and its path must
// be decoded.
func (x Rule) Matches(r *Request) bool {
	return x.c.matchesHost(r.Host) && x.c.matchesPath(r.Path) && x.c.accepts(r, r.Path)
}

// Precedes reports whether x takes precedence over y for a request that matches both.
func (x Rule) Precedes(y Rule) bool { return compareRules(x.c, y.c) < 0 }

// Path returns the decoded path of a route that matches by prefix or exactly.
func (x Rule) Path() string { return x.c.path }

// NormalHost returns the form in which hosts are compared.
func NormalHost(host string) string { return normalHost(host) }
