package httpapi

import (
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
	for r := range a.after.Routes() {
		if slices.Contains(r.Pools(), pool) && r.Mirror.Pool != pool {
			a.add("pool %q now has %s, and route %q sends requests to it: they get 503", pool, missing(a.after, pool), r.ID)
			return
		}
	}
}

// rivals warns of another route that matches the same requests: one of them never gets any.
func (a *adviser) rivals(r *state.Route) {
	if a.byPath == nil {
		a.byPath = map[string][]*state.Route{}
		for o := range a.after.Routes() {
			a.byPath[o.Match.Path] = append(a.byPath[o.Match.Path], o)
		}
	}
	for _, o := range a.byPath[r.Match.Path] {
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

// sharers are routes to the same pool: those that tell its backends who has come in, and those that ask nobody.
type sharers struct{ telling, open []*state.Route }

// identity warns of ways to the same backends by which clients can say themselves who they are.
func (a *adviser) identity(r *state.Route) {
	if a.sharers == nil {
		a.shareOut()
	}
	for _, pool := range r.Destinations() {
		s := a.sharers[pool]
		if s == nil || len(s.telling) == 0 || len(s.open) == 0 {
			continue
		}
		open, telling := s.open[0], s.telling[0]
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

func (a *adviser) shareOut() {
	a.sharers = map[string]*sharers{}
	for f := range a.after.Frontends() {
		if f.Auth.Asks() { // which may hold for any of the routes
			return
		}
	}
	for r := range a.after.Routes() {
		asks, tells := r.Auth.Asks(), len(r.Auth.Identity()) > 0
		if asks && !tells {
			continue
		}
		for _, pool := range r.Destinations() {
			s := a.sharers[pool]
			if s == nil {
				s = &sharers{}
				a.sharers[pool] = s
			}
			if tells {
				s.telling = append(s.telling, r)
			} else {
				s.open = append(s.open, r)
			}
		}
	}
}
