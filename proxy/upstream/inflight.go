package upstream

import (
	"iter"
	"slices"
)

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
	for _, removed := range u.predecessors {
		if s.leaving[removed] { // a rollback may have brought it back
			n += removed.InFlight()
		}
	}
	return n
}

// Predecessors returns the ids of the backends that still have requests, and whose address a backend has taken over in
// the change that removed them. Shutting that server down would end those requests too.
func (s *Set) Predecessors(id string) (ids []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if u := s.byID[id]; u != nil {
		for _, removed := range u.predecessors {
			if s.leaving[removed] {
				ids = append(ids, removed.id)
			}
		}
	}
	return ids
}

// linkPredecessors finds the predecessors among the backends that differ from those in s.view. A removed backend passes
// its own predecessors on to its successors. If it has no successor, it keeps them, because it may be restored.
func (s *Set) linkPredecessors(changed []string) {
	removed := map[string][]*Upstream{} // by address
	added := map[string][]*Upstream{}
	for _, id := range changed {
		u := s.byID[id]
		if u == nil || u.endpoint.Load() == nil {
			continue
		}
		address := u.endpoint.Load().HostPort
		if s.leaving[u] {
			removed[address] = append(removed[address], u)
		} else if _, existed := s.view.Backend(id); !existed {
			added[address] = append(added[address], u)
		}
	}
	for address, successors := range added {
		var passed []*Upstream
		for _, u := range removed[address] {
			passed = append(passed, u)
			passed = append(passed, u.predecessors...)
			u.predecessors = nil
		}
		for _, u := range successors {
			u.predecessors = s.stillLeaving(slices.Concat(u.predecessors, passed))
		}
	}
}

// stillLeaving filters list by s.leaving, and removes duplicates.
func (s *Set) stillLeaving(list []*Upstream) (out []*Upstream) {
	seen := map[*Upstream]bool{}
	for _, u := range list {
		if s.leaving[u] && !seen[u] {
			seen[u] = true
			out = append(out, u)
		}
	}
	return out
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
