package route

import (
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// This file implements failover to reserve backends. A pool's backup backends get requests when none of its regular
// backends is usable. Its fallback pool gets requests when none of its own backends is usable.

// fallbacks returns the chain of fallback pools for a pool. The chain ends before a cycle or a BigBlueButton pool,
// which cannot substitute for another pool.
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

// renewDependents extends the set of pools to recompile (renewed) with every pool that falls back, directly or
// indirectly, to a pool in that set.
func (c *Compiler) renewDependents(renewed map[string]bool) {
	for more := true; more; {
		more = false
		for from, to := range c.fallbackOf {
			if renewed[to] && !renewed[from] {
				renewed[from], more = true, true
			}
		}
	}
}

// inherit copies the route-level settings (actions, mirror and split) from the given target to t and its fallback
// targets.
func (t *Target) inherit(first *Target) {
	for ; t != nil; t = t.fallback {
		t.Actions, t.Mirror, t.split = first.Actions, first.Mirror, first.split
	}
}

// First returns the pool that the route originally selected, before any fallback.
func (m *Match) First() string { return m.first.Pool }

// FallbackFrom returns the pool that the route originally selected if m has switched to a fallback pool, and "" otherwise.
func (m *Match) FallbackFrom() string {
	if m.first == nil || m.first == m.Target {
		return ""
	}
	return m.first.Pool
}

// Reserve reports whether the matched group has backup backends or a fallback pool that Spill could switch to.
func (m *Match) Reserve() bool { return m.Group.reserve }

// Spill switches m to the next backup or fallback group that has an untried backend accepting new requests, if the
// current group has none. Connection limits are ignored. If no group has such a backend, Spill switches to the first
// group that ignores health checks (see Group.Panics), unless the current group already ignores them. It reports
// whether it switched.
func (m *Match) Spill(tried *upstream.Tried) bool {
	if !m.Group.reserve || m.Group.hasUntried(tried) {
		return false
	}
	for next := *m; next.step(); {
		if next.Group.hasUntried(tried) {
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

// step advances to the next backup or fallback group and reports whether there is one.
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

// hasUntried reports whether the group has an untried backend that accepts new requests.
func (g *Group) hasUntried(tried *upstream.Tried) bool {
	for _, m := range g.members {
		if m.Upstream.Allowed(upstream.New) && !tried.Has(m.Upstream) {
			return true
		}
	}
	return false
}

// Backup reports whether the group consists of a pool's backup backends.
func (g *Group) Backup() bool { return g.backup }
