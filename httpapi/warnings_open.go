package httpapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// checkOpenRoute warns if clients can forge an identity header through a route with auth.none. The proxy removes the
// headers of the frontend's auth, but not the headers that other routes set.
func (a *adviser) checkOpenRoute(r *state.Route) {
	if !a.after.HasFrontendAuth() || !r.Auth.None && len(r.UserHeaders()) == 0 { // if no frontend has authentication, checkSpoofableIdentity does this check instead
		return
	}
	for _, pool := range r.Destinations() {
		others := a.after.PoolOpenRoutes(pool)
		if r.Auth.None {
			others = a.after.PoolRoutes(pool)
		}
		for other := range others {
			open, authenticated := other, r
			if r.Auth.None {
				open, authenticated = r, other
			}
			if name := forgeableHeader(open, authenticated); name != "" {
				a.add("route %q reaches the backends of route %q without auth, so clients can forge the %s header; remove it with --remove-request-header", open.ID, authenticated.ID, name)
				return
			}
		}
	}
}

// forgeableHeader returns a user identity header that the authenticated route sets but the unauthenticated route passes
// through unchanged. It returns "" if there is none.
func forgeableHeader(open, authenticated *state.Route) string {
	cleared := slices.Concat(open.RequestHeaders.Remove, slices.Collect(maps.Keys(open.RequestHeaders.Set)), open.UserHeaders())
	for _, name := range authenticated.UserHeaders() {
		if !slices.ContainsFunc(cleared, func(s string) bool { return strings.EqualFold(s, name) }) {
			return name
		}
	}
	return ""
}
