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

// compiled is a table and its source. A table has no view of its own, which long connections would keep alive.
type compiled struct {
	table *Table
	view  *state.View
}

// Refresh makes the request choose among the backends that its pool has in the newest table, and reports whether those
// have changed. Its settings stay the same. It gets no new backends if the guards that have admitted it have changed too.
func (m *Match) Refresh() bool {
	newest := m.table.newest.Load()
	t := newest.table
	if t == m.table {
		return false
	}
	was := m.table.balancers[m.Target.balancer]
	slot := slices.IndexFunc(t.balancers, func(b *balancer) bool { return b.pool.spec.ID == m.Target.Pool && b.alg == was.alg })
	tags := slices.Index(t.tags, m.table.tags[m.tags])
	if slot < 0 || tags < 0 || t.balancers[slot].pool == m.Group.pool {
		return false
	}
	if m.guardsDifferIn(newest.view) {
		return false
	}
	m.Group = t.balancers[slot].group(tags)
	return true
}

// Stranded reports whether the request was routed with a table other than current, and none of its backends accepts it.
func (m *Match) Stranded(current *Table) bool {
	return m.table != current && m.Target.Pool != "" && !m.Group.hasUntried(nil)
}

// guardsDifferIn reports whether the request's route or frontend may admit other clients in v.
func (m *Match) guardsDifferIn(v *state.View) bool {
	if m.entry == nil {
		return false
	}
	var route state.RouteSpec
	if r, ok := v.Route(m.Target.RouteID); ok {
		route = r.RouteSpec
	}
	var siteWas, siteIs state.FrontendSpec
	if m.Site != nil && m.Site.Frontend != nil {
		siteWas = *m.Site.Frontend
	}
	if f, ok := v.Frontend(m.Frontend); ok {
		siteIs = f.FrontendSpec
	}
	return !reflect.DeepEqual(guardsOf(&m.entry.rule.route.RouteSpec, &siteWas), guardsOf(&route, &siteIs))
}

// clientGuards holds the settings of a route and its frontend that decide which clients they admit.
type clientGuards struct {
	access, siteAccess state.Access
	auth, siteAuth     state.Auth
	certificates       state.ClientAuth
}

func guardsOf(r *state.RouteSpec, f *state.FrontendSpec) clientGuards {
	return clientGuards{r.Access, f.Access, r.Auth, f.Auth, f.ClientAuth}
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
