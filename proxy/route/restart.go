package route

import (
	"reflect"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Rewind undoes [Match.Spill], so that the request starts again with the regular backends of its route's pool.
func (m *Match) Rewind() {
	m.Target = m.first
	m.Group = m.table.group(m.first, m.tags)
}

// Refresh makes the request choose among the backends that its pool has in the newest table, and reports whether those
// have changed. Its settings stay the same. It gets no new backends if the guards that have admitted it have changed too.
func (m *Match) Refresh() bool {
	t := m.table.newest.Load()
	if t == m.table {
		return false
	}
	was := m.table.balancers[m.Target.balancer]
	slot := slices.IndexFunc(t.balancers, func(b *balancer) bool { return b.pool.spec.ID == m.Target.Pool && b.alg == was.alg })
	tags := slices.Index(t.tags, m.table.tags[m.tags])
	if slot < 0 || tags < 0 || t.balancers[slot].pool == m.Group.pool {
		return false
	}
	if !reflect.DeepEqual(m.guardsIn(m.table.view), m.guardsIn(t.view)) {
		return false
	}
	m.Group = t.balancers[slot].group(tags)
	return true
}

// clientGuards holds the settings of a route and its frontend that decide which clients they admit.
type clientGuards struct {
	access, siteAccess state.Access
	auth, siteAuth     state.Auth
	certificates       state.ClientAuth
}

func (m *Match) guardsIn(v *state.View) (g clientGuards) {
	if r, ok := v.Route(m.Target.RouteID); ok {
		g.access = r.Access
		g.auth = r.Auth
	}
	if f, ok := v.Frontend(m.Frontend); ok {
		g.siteAccess = f.Access
		g.siteAuth = f.Auth
		g.certificates = f.ClientAuth
	}
	return g
}

// ShortestOutage returns how long the backend that went down last has been down, among all that could serve the request.
// It returns false if none is down. See upstream.Upstream.DownFor.
func (m *Match) ShortestOutage() (shortest time.Duration, found bool) {
	next := *m
	next.Rewind()
	for more := true; more; more = next.step() {
		for _, member := range next.Group.members {
			d, down := member.Upstream.DownFor()
			if down && (!found || d < shortest) {
				shortest = d
				found = true
			}
		}
	}
	return shortest, found
}
