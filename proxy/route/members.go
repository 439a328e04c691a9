package route

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/balance"
	"github.com/lbnode/lbnode/state"
)

// updatePools recompiles the pools that changed in v, and returns two sets of pool ids. The renewed set holds the pools
// whose settings changed, so that their routes must be recompiled. The changed set holds the pools whose compiled form
// was replaced.
func (c *Compiler) updatePools(v *state.View, keys uint64) (renewed, changed map[string]bool) {
	renewed, changed = map[string]bool{}, map[string]bool{}
	touched := map[string][]string{} // maps each affected pool to the sorted ids of its changed backends
	for _, id := range v.Changed(c.view, state.KindPool) {
		renewed[id], touched[id] = true, nil
		delete(c.fallbackOf, id)
		if p, ok := v.Pool(id); ok && p.Fallback != "" {
			c.fallbackOf[id] = p.Fallback
		}
	}
	c.renewDependents(renewed)
	for _, id := range v.Changed(c.view, state.KindBackend) {
		old, was := c.view.Backend(id)
		b, is := v.Backend(id)
		if was && is && sameMember(old, b) {
			continue
		}
		if was && (!is || old.Pool != b.Pool) {
			touched[old.Pool] = append(touched[old.Pool], id)
		}
		if is {
			touched[b.Pool] = append(touched[b.Pool], id)
		}
	}
	if keys != c.keys {
		for id := range c.pools {
			if touched[id] == nil {
				touched[id] = []string{}
			}
		}
	}
	for id, backends := range touched {
		old := c.pools[id]
		p, ok := v.Pool(id)
		switch {
		case ok:
			c.pools[id] = compilePool(p, old, c.members(v, id, backends), keys)
		case old != nil:
			delete(c.pools, id)
		}
		if c.pools[id] != old {
			changed[id] = true
		}
	}
	return renewed, changed
}

// sameMember reports whether two versions of a backend are equal in everything that matters to its pool.
func sameMember(a, b *state.Backend) bool {
	return a.Gen == b.Gen && a.Pool == b.Pool && a.Weight == b.Weight && slices.Equal(a.Tags, b.Tags) && a.Backup == b.Backup && a.Canary == b.Canary &&
		(a.MaxConnections > 0) == (b.MaxConnections > 0) && isLeaving(a) == isLeaving(b)
}

func isLeaving(b *state.Backend) bool { return b.AdminState == state.AdminDecommissioned }

// members returns the backends of a pool, sorted by id. It looks up only the changed backends.
func (c *Compiler) members(v *state.View, id string, changed []string) []*tagged {
	var rest []*tagged
	if old := c.pools[id]; old != nil {
		rest = old.members
	} else {
		changed = nil
		for b := range v.PoolBackends(id) {
			changed = append(changed, b.ID)
		}
	}
	out := make([]*tagged, 0, len(rest)+len(changed))
	for _, backend := range changed {
		at, was := slices.BinarySearchFunc(rest, backend, func(m *tagged, id string) int { return strings.Compare(m.Upstream.ID(), id) })
		if out, rest = append(out, rest[:at]...), rest[at:]; was {
			rest = rest[1:]
		}
		b, is := v.Backend(backend)
		if u := c.set.Get(backend); is && b.Pool == id && u != nil {
			member := balance.Member{Upstream: u, Weight: b.Weight, Leaving: isLeaving(b)}
			out = append(out, &tagged{member, b.Tags, b.Backup, b.MaxConnections > 0, b.Canary, rolloutOf(v, b)})
		}
	}
	return append(out, rest...)
}

// compilePool returns the compiled pool, or old if nothing changed. old may be nil.
func compilePool(p *state.Pool, old *pool, members []*tagged, keys uint64) *pool {
	limited := p.MaxConnections > 0 || slices.ContainsFunc(members, func(m *tagged) bool { return m.limited })
	if old != nil && old.same(&p.PoolSpec, members) && old.sameIndex(&p.PoolSpec, limited, keys) {
		return old
	}
	return &pool{spec: p.PoolSpec, members: members, poolIndex: newPoolIndex(&p.PoolSpec, members, limited, keys)}
}

// poolOrEmpty returns the pool with the given id. For a force-deleted pool it returns an empty pool, so its routes
// respond with 503.
func (c *Compiler) poolOrEmpty(id string) *pool {
	if p := c.pools[id]; p != nil {
		return p
	}
	return &pool{spec: state.PoolSpec{ID: id}}
}
