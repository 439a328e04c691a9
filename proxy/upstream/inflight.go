package upstream

import "iter"

// InFlight returns the number of this node's in-flight requests to a backend, even if the backend has been removed.
// It includes the requests of the backend's [Set.Predecessors].
func (s *Set) InFlight(id string) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if u := s.byID[id]; u != nil {
		return s.inFlight(u)
	}
	return 0
}

func (s *Set) inFlight(u *Upstream) int64 {
	n := u.InFlight()
	for _, removed := range s.predecessors(u) {
		n += removed.InFlight()
	}
	return n
}

// Predecessors returns the ids of the removed backends that had the same address as a backend, and may still have
// requests. Shutting that server down would end those too, and an operator can no longer wait for them.
func (s *Set) Predecessors(id string) (ids []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, removed := range s.predecessors(s.byID[id]) {
		ids = append(ids, removed.id)
	}
	return ids
}

func (s *Set) predecessors(u *Upstream) []*Upstream {
	if u == nil || u.backend == nil || u.endpoint.Load() == nil {
		return nil
	}
	return s.leavingAt[u.endpoint.Load().HostPort]
}

func (s *Set) indexLeaving() {
	s.leavingAt = map[string][]*Upstream{}
	for u := range s.leaving {
		if ep := u.endpoint.Load(); ep != nil {
			s.leavingAt[ep.HostPort] = append(s.leavingAt[ep.HostPort], u)
		}
	}
}

// Busy yields the result of [Set.InFlight] for each backend that has requests, including removed backends. The caller must
// not use the Set while it iterates.
func (s *Set) Busy() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for id, u := range s.byID {
			if n := s.inFlight(u); n > 0 && !yield(id, n) {
				return
			}
		}
	}
}
