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

// linkPredecessors finds the predecessors among the backends that differ from those in s.view.
func (s *Set) linkPredecessors(changed []string) {
	removed := map[string][]*Upstream{} // by address
	var added []*Upstream
	for _, id := range changed {
		u := s.byID[id]
		_, existed := s.view.Backend(id)
		switch {
		case u == nil || u.endpoint.Load() == nil:
		case s.leaving[u]:
			address := u.endpoint.Load().HostPort
			isGone := func(earlier *Upstream) bool { return !s.leaving[earlier] }
			removed[address] = append(removed[address], u)
			removed[address] = append(removed[address], slices.DeleteFunc(slices.Clone(u.predecessors), isGone)...)
			u.predecessors = nil
		case !existed:
			added = append(added, u)
		}
	}
	for _, u := range added {
		u.predecessors = removed[u.endpoint.Load().HostPort]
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
