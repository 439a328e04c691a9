package upstream

import "iter"

// Busy yields the number of in-flight requests of each backend that has any, including removed backends. The caller must
// not use the Set while it iterates.
func (s *Set) Busy() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for id, u := range s.byID {
			if n := u.InFlight(); n > 0 && !yield(id, n) {
				return
			}
		}
	}
}
