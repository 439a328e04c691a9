package httpapi

import (
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// What a change means for other routes.

// emptied warns when a change has taken the last backend out of a pool that routes need.
func (a *adviser) emptied(pool string) {
	if a.isUsable(pool) || !usable(a.before, pool) {
		return
	}
	for r := range a.after.PoolRoutes(pool) {
		if r.Mirror.Pool != pool {
			a.add("pool %q now has %s, and route %q sends requests to it: they get 503", pool, missing(a.after, pool), r.ID)
			return
		}
	}
}

// rivals warns of another route that matches the same requests: one of them never gets any.
func (a *adviser) rivals(r *state.Route) {
	for o := range a.after.RoutesAt(r.Match) {
		if o.ID == r.ID || !reflect.DeepEqual(o.Match, r.Match) {
			continue
		}
		first, second := r.ID, o.ID
		if o.Priority > r.Priority || o.Priority == r.Priority && o.ID < r.ID {
			first, second = second, first
		}
		a.add("routes %q and %q match the same requests: %q gets all of them, and %q none; change a match, or delete one", min(r.ID, o.ID), max(r.ID, o.ID), first, second)
		return
	}
}

// sharers are routes to the same pool: one that tells its backends who has come in, and one that asks nobody.
type sharers struct{ telling, open *state.Route }

// identity warns of ways to the same backends by which clients can say themselves who they are.
func (a *adviser) identity(r *state.Route) {
	if a.after.HasFrontendAuth() { // which may hold for any of the routes
		return
	}
	for _, pool := range r.Destinations() {
		s := a.sharersOf(pool)
		if s.open == nil {
			continue
		}
		open, telling := s.open, s.telling
		if !r.Auth.Asks() {
			open = r
		} else if len(r.Auth.Identity()) > 0 {
			telling = r
		}
		for _, name := range telling.Auth.Identity() {
			if !slices.ContainsFunc(open.RequestHeaders.Remove, func(s string) bool { return strings.EqualFold(s, name) }) {
				a.add("route %q leads to the backends of %q without auth, and passes %s on as clients send it: remove it there, with --remove-request-header", open.ID, telling.ID, name)
				return
			}
		}
	}
}

// sharersOf finds the first route of each sort, once for each answer.
func (a *adviser) sharersOf(pool string) *sharers {
	if s := a.sharers[pool]; s != nil {
		return s
	}
	first := func(routes iter.Seq[*state.Route], is func(*state.Auth) bool) *state.Route {
		for r := range routes {
			if is(&r.Auth) && slices.Contains(r.Destinations(), pool) {
				return r
			}
		}
		return nil
	}
	s := &sharers{telling: first(a.after.PoolRoutesWithAuth(pool), func(auth *state.Auth) bool { return len(auth.Identity()) > 0 })}
	if s.telling != nil {
		s.open = first(a.after.PoolRoutes(pool), func(auth *state.Auth) bool { return !auth.Asks() })
	}
	if a.sharers == nil {
		a.sharers = map[string]*sharers{}
	}
	a.sharers[pool] = s
	return s
}
