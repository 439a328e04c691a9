package upstream

import (
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Update applies a view to the backends' flags and endpoints. They are in effect when it returns; see Upstream.Begin. A
// view older than the last view is ignored. Only changed backends and the backends of changed pools are examined.
func (s *Set) Update(v *state.View) { s.update(v) }

// Prepare applies the part of a view that adds or enables backends, which is enough to compile it. The backends that they
// replace continue to serve the previous routing table until Update is called.
func (s *Set) Prepare(v *state.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.Index < s.applied.Load() {
		return
	}
	s.updatePools(v)
	for _, id := range v.Changed(s.view, state.KindBackend) {
		b, ok := v.Backend(id)
		if !ok {
			continue
		}
		_, existed := s.view.Backend(id)
		serves := b.AdminState == state.AdminReady && b.Weight > 0
		if serves || !existed {
			s.updateBackend(v, id)
		}
	}
	s.listMembers(v)
}

// update implements Update and returns the number of backends that it examined.
func (s *Set) update(v *state.View) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.Index < s.applied.Load() {
		return 0
	}
	seen := map[string]bool{}
	touch := func(id string) {
		if !seen[id] {
			seen[id] = true
			s.updateBackend(v, id)
		}
	}
	pools, deleted := s.updatePools(v)
	backends := v.Changed(s.view, state.KindBackend)
	for _, id := range backends { // enable backends before disabling others, so that a swap never leaves a pool empty
		if b, ok := v.Backend(id); ok && b.AdminState == state.AdminReady {
			touch(id)
		}
	}
	for _, id := range backends {
		touch(id)
	}
	for _, id := range pools {
		for b := range v.PoolBackends(id) {
			touch(b.ID)
		}
		s.dropPoolIfUnused(s.pools[id])
	}
	s.linkPredecessors(backends)
	for u := range s.leaving {
		if s.inFlight(u) == 0 {
			delete(s.leaving, u)
			delete(s.byID, u.id)
			u.forgetTokens()
			s.setEndpoint(u, nil)
			s.unused = append(s.unused, u.number)
		}
	}
	s.listMembers(v)
	s.sweep()
	s.updateSamplers(v)
	s.dispatchWaiters(seen)
	s.warm = s.warm || len(s.byID) > 0
	s.view = v
	s.wakeStranded()
	for _, p := range deleted {
		p.wake(true)
	}
	s.applied.Store(v.Index)
	return len(seen)
}

// updatePools applies the settings of the changed pools, and returns their ids and the pools that were deleted.
func (s *Set) updatePools(v *state.View) (pools []string, deleted []*Pool) {
	pools = v.Changed(s.view, state.KindPool)
	for _, id := range pools {
		if p, ok := v.Pool(id); ok {
			s.pool(id).conf.Store(&p.PoolSpec)
			s.pool(id).inView = true
		} else if home := s.pools[id]; home != nil {
			home.inView = false
			deleted = append(deleted, home)
		}
	}
	return pools, deleted
}

// updateBackend applies a view to one backend.
func (s *Set) updateBackend(v *state.View, id string) {
	b, ok := v.Backend(id)
	if !ok {
		s.remove(id)
		return
	}
	u := s.byID[id]
	fresh := u == nil
	if fresh {
		u = &Upstream{HotState: s.newHotState(), id: id, set: s, number: s.newNumber(), slot: s.cfg.Stats.Slot(stats.Backend, id), veto: s.pendingVetoes[id]}
		delete(s.pendingVetoes, id)
		s.byID[id] = u
	}
	delete(s.leaving, u)
	home := s.pool(b.Pool)
	pool, _ := v.Pool(b.Pool)
	if u.backend == b && u.pool == pool {
		return // views share unchanged objects, so equal pointers mean no change
	}
	s.updateEndpoint(u, b, pool)
	if u.backend == nil || u.backend.BackendSpec.Drain != b.Drain || u.backend.AdminState != b.AdminState {
		u.expired = false
	}
	another := u.backend != nil && u.backend.Gen != b.Gen
	if another {
		u.load.Store(0)
	}
	if another || home.conf.Load().Outlier.ConsecutiveErrors == 0 {
		u.readmit(0)
	}
	s.move(u, home)
	u.backend, u.pool = b, pool
	u.tags.Store(&b.Tags)
	// Skip slow start for a backend that is already up when this node first sees it, because it has been serving other
	// nodes.
	s.applyFlags(u, s.warm && !(fresh && b.Verdict == state.VerdictUp))
}

// newNumber allocates an Endpoint.Number for a new backend. It reuses the number of a removed backend if possible.
func (s *Set) newNumber() int {
	if n := len(s.unused); n > 0 {
		number := s.unused[n-1]
		s.unused = s.unused[:n-1]
		return number
	}
	s.numbers++
	return s.numbers - 1
}

// remove disables a backend that is no longer in the view.
func (s *Set) remove(id string) {
	u := s.byID[id]
	if u == nil || u.backend == nil {
		return
	}
	s.move(u, nil)
	// Clear the flags before the in-flight count is checked, so that no request can begin after the count has been read
	// as 0.
	u.backend, u.pool, u.veto = nil, nil, veto{}
	u.configure(0)
	u.readmit(0)
	s.leaving[u] = true
}

// move assigns an upstream to a pool. If to is nil, the upstream is being removed and keeps a reference to its last
// pool.
func (s *Set) move(u *Upstream, to *Pool) {
	from := u.currentPool.Load()
	if u.backend != nil && from != to { // a new upstream is not counted in any pool yet
		from.size.Add(-1)
		s.resized[from] = true
		s.dropPoolIfUnused(from)
	}
	if to != nil {
		if u.backend == nil || from != to {
			to.size.Add(1)
			s.resized[to] = true
		}
		u.currentPool.Store(to)
	}
}

// dropPoolIfUnused deletes a pool that is not in the view and has no backends.
func (s *Set) dropPoolIfUnused(p *Pool) {
	if p != nil && !p.inView && p.size.Load() == 0 {
		delete(s.pools, p.id)
	}
}

// dispatchWaiters offers the changed backends to the requests in their pools' queues.
func (s *Set) dispatchWaiters(changed map[string]bool) {
	for id := range changed {
		if u := s.byID[id]; u != nil && u.currentPool.Load() != nil {
			u.currentPool.Load().dispatch(u)
		}
	}
}

// setEndpoint replaces an upstream's endpoint and updates the reference counts. ep may be nil.
func (s *Set) setEndpoint(u *Upstream, ep *Endpoint) {
	if ep != nil {
		s.users[ep.key()]++
		s.cfg.Names.Hold(ep.Host)
	}
	if old := u.endpoint.Swap(ep); old != nil {
		s.users[old.key()]--
		s.cfg.Names.Release(old.Host)
	}
}

func (e *Endpoint) key() transportKey { return transportKey{e.Protocol, e.TLS, e.Proxy, e.transferKey} }

// sweep drops the transports that no endpoint uses. Their in-flight requests continue.
func (s *Set) sweep() {
	for key, t := range s.transports {
		if s.users[key] == 0 {
			t.CloseIdleConnections()
			delete(s.transports, key)
			delete(s.users, key)
		}
	}
}
