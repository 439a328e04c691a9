package upstream

import "time"

// Resume continues an attempt that another process began the given time ago with the endpoint ep. Unlike Begin, it
// ignores the backend's state and connection limit. The caller must call End or Abandon exactly once. Resume returns
// false if the backend is not in the current view.
func (s *Set) Resume(id string, ep *Endpoint, elapsed time.Duration) (Attempt, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	u := s.byID[id]
	if u == nil || u.backend == nil {
		return Attempt{}, false
	}
	u.inflight.Add(1)
	return Attempt{Upstream: u, Endpoint: ep, stats: u.Stats(), start: s.clock() - elapsed}, true
}
