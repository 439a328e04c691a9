package route

import (
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// This file is about backends in reserve: the backup ones of a pool, which get requests while none of its others is usable, and those of
// the pool that it falls back on, which get them while none of its own is.

// fallbacks lists the pools that requests for a pool are sent on to, in that order. What leads back ends the list, and so do
// BigBlueButton servers, which cannot stand in for others.
func fallbacks(v *state.View, pool string) []string {
	if p, ok := v.Pool(pool); !ok || p.Fallback == "" {
		return nil
	}
	pools, loops := v.Fallbacks(pool)
	if loops {
		pools = pools[:len(pools)-1]
	}
	for i, id := range pools {
		if p, _ := v.Pool(id); p.IsBBB() {
			return pools[min(1, i):i]
		}
	}
	return pools[1:]
}

// renewLeads adds the pools to those whose settings have changed that fall back on one of them.
func (c *Compiler) renewLeads(renewed map[string]bool) {
	for more := true; more; {
		more = false
		for from, to := range c.leads {
			if renewed[to] && !renewed[from] {
				renewed[from], more = true, true
			}
		}
	}
}

// like gives the targets of a route's other pools what its first one has of the route.
func (t *Target) like(first *Target) {
	for ; t != nil; t = t.fallback {
		t.Actions, t.Mirror, t.split = first.Actions, first.Mirror, first.split
	}
}

// First is the pool to which the route sends the request, if the match has not moved on.
func (m *Match) First() string { return m.first.Pool }

// Reserve says that there are backends in reserve, so that Spill may lead to others.
func (m *Match) Reserve() bool { return m.Group.reserve }

// Spill moves on to the backends in reserve if none of the group's is left for the request: one that takes new requests, full or not,
// and has not been tried. Where nothing is left anywhere, it moves on to the first group in panic, if this one is not.
func (m *Match) Spill(tried *upstream.Tried) bool {
	if !m.Group.reserve || m.Group.left(tried) {
		return false
	}
	for next := *m; next.step(); {
		if next.Group.left(tried) {
			*m = next
			return true
		}
	}
	if m.Group.Panics() {
		return false
	}
	for next := *m; next.step(); {
		if next.Group.Panics() {
			*m = next
			return true
		}
	}
	return false
}

// step moves on to the next group.
func (m *Match) step() bool {
	if b := m.Group.backups; b != nil {
		m.Group = b
		return true
	}
	if m.Target.fallback == nil {
		return false
	}
	m.Target = m.Target.fallback
	m.Group = m.table.group(m.Target, m.tags)
	return true
}

// left says that some backend takes new requests and has not been tried.
func (g *Group) left(tried *upstream.Tried) bool {
	for _, m := range g.members {
		if m.Upstream.Allowed(upstream.New) && !tried.Has(m.Upstream) {
			return true
		}
	}
	return false
}

// Backup says that the group is that of a pool's backup backends.
func (g *Group) Backup() bool { return g.backup }
