package route

import (
	"maps"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// IdentityHeaders returns the request headers that carry the authenticated user on any route to the matched pool. A route
// with auth.none must remove these headers, or clients could forge them. The result is valid only for such a route.
func (m *Match) IdentityHeaders() []string {
	if m.Target.Pool == m.First() {
		return m.table.identity[m.Target.Pool]
	}
	return slices.Concat(m.table.identity[m.First()], m.table.identity[m.Target.Pool])
}

// updateIdentity returns the identity headers of each pool that has a route with auth.none. old is the result for the
// previous view, and is not modified.
func updateIdentity(old map[string][]string, v *state.View, routes []routeChange) map[string][]string {
	pools := map[string]bool{}
	for _, c := range routes {
		for _, r := range []*rule{c.old, c.new} {
			if r != nil && c.old != c.new && (r.route.Auth.None || len(r.route.UserHeaders()) > 0) {
				for _, pool := range r.route.Destinations() {
					pools[pool] = true
				}
			}
		}
	}
	if len(pools) == 0 {
		return old
	}
	out := map[string][]string{}
	maps.Copy(out, old)
	for pool := range pools {
		delete(out, pool)
		for range v.PoolOpenRoutes(pool) {
			out[pool] = identityHeaders(v, pool)
			break
		}
	}
	return out
}

func identityHeaders(v *state.View, pool string) []string {
	var names []string
	for r := range v.PoolRoutes(pool) {
		if slices.Contains(r.Destinations(), pool) {
			names = append(names, r.UserHeaders()...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
