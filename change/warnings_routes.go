package change

import (
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// This file holds the warnings about how a change affects other routes.

// checkEmptiedPool warns if a change removed the last usable backend from a pool that a route uses.
func (a *adviser) checkEmptiedPool(pool string) {
	if a.lost[pool] || a.isUsable(pool) || !usable(a.before, pool) {
		return
	}
	for r := range a.after.PoolRoutes(pool) {
		if r.Mirror.Pool != pool {
			a.add("pool %q now has %s, so requests on route %q get 503", a.names.Pool(pool), unusableReason(a.after, pool), a.names.Route(r.ID))
			return
		}
	}
}

// checkDuplicateMatch warns if another route has the same match, because one of the two then gets no requests.
func (a *adviser) checkDuplicateMatch(r *state.Route) {
	for _, m := range r.Match.PerHost() {
		for o := range a.after.RoutesAt(m) {
			if o.ID == r.ID || !shareListener(o, r) || !slices.ContainsFunc(o.Match.PerHost(), func(other state.Match) bool { return reflect.DeepEqual(other, m) }) {
				continue
			}
			first, second := r.ID, o.ID
			if o.Priority > r.Priority || o.Priority == r.Priority && o.ID < r.ID {
				first, second = second, first
			}
			where := ""
			if len(r.Match.Hosts)+len(o.Match.Hosts) > 0 {
				where = " for " + m.Host
			}
			a.add("routes %q and %q match the same requests%s, so %q gets all of them and %q gets none; change a match or delete one route",
				a.names.Route(min(r.ID, o.ID)), a.names.Route(max(r.ID, o.ID)), where, a.names.Route(first), a.names.Route(second))
			return
		}
	}
}

// checkEncodedSlash warns about a rewrite that inserts %2F, which the proxy rejects by default.
func (a *adviser) checkEncodedSlash(r *state.Route) {
	if w := r.Rewrite; !w.AllowEncodedSlashes && strings.Contains(strings.ToUpper(w.ReplacePrefix+" "+w.Replacement), "%2F") {
		a.add("route %q rewrites paths to contain %%2F, so those requests get 400; set rewrite.allow_encoded_slashes", a.names.Route(r.ID))
	}
}

// authPair holds two routes to the same pool: one that passes the authenticated user to the backends in a header, and
// one without authentication.
type authPair struct{ authenticated, open *state.Route }

// checkSpoofableIdentity warns if clients can forge an identity header by reaching the same backends through a route
// without authentication.
func (a *adviser) checkSpoofableIdentity(r *state.Route) {
	if a.after.HasFrontendAuth() || r.Auth.None { // a frontend's auth may protect any of the routes, and an open route removes the headers
		return
	}
	for _, pool := range r.Destinations() {
		s := a.authPairOf(pool)
		if s.open == nil {
			continue
		}
		open, authenticated := s.open, s.authenticated
		if !r.Auth.Asks() {
			open = r
		} else if len(r.IdentityHeaders()) > 0 {
			authenticated = r
		}
		for _, name := range authenticated.IdentityHeaders() {
			if !slices.ContainsFunc(slices.AppendSeq(slices.Clone(open.RequestHeaders.Remove), maps.Keys(open.RequestHeaders.Set)), func(s string) bool { return strings.EqualFold(s, name) }) {
				a.add("route %q reaches the backends of route %q without auth, so clients can forge the %s header; remove it with --remove-request-header", a.names.Route(open.ID), a.names.Route(authenticated.ID), name)
				return
			}
		}
	}
}

// authPairOf returns the first route to a pool that has authentication and the first that has none. The result is
// cached for the duration of the API request.
func (a *adviser) authPairOf(pool string) *authPair {
	if s := a.authPairs[pool]; s != nil {
		return s
	}
	first := func(routes iter.Seq[*state.Route], is func(*state.Route) bool) *state.Route {
		for r := range routes {
			if is(r) && slices.Contains(r.Destinations(), pool) {
				return r
			}
		}
		return nil
	}
	s := &authPair{authenticated: first(a.after.PoolRoutesWithAuth(pool), func(r *state.Route) bool { return len(r.IdentityHeaders()) > 0 })}
	if s.authenticated != nil {
		s.open = first(a.after.PoolRoutes(pool), func(r *state.Route) bool { return !r.Auth.Asks() && !r.Auth.None })
	}
	if a.authPairs == nil {
		a.authPairs = map[string]*authPair{}
	}
	a.authPairs[pool] = s
	return s
}
