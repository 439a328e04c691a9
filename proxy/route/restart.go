package route

import (
	"slices"
	"time"
)

// Rewind undoes [Match.Spill], so that the request starts again with the regular backends of its route's pool.
func (m *Match) Rewind() {
	m.Target = m.first
	m.Group = m.table.group(m.first, m.tags)
}

// Refresh makes the request choose among the backends that its pool has in the newest table, and reports whether those
// have changed. Its settings stay the same.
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
	m.Group = t.balancers[slot].group(tags)
	return true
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
