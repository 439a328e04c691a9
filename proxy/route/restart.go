package route

import "time"

// Rewind undoes [Match.Spill], so that the request starts again with the regular backends of its route's pool.
func (m *Match) Rewind() {
	m.Target = m.first
	m.Group = m.table.group(m.first, m.tags)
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
