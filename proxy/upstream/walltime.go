package upstream

import "time"

// wallTime converts a reading of Set.clock to a time on the host's clock, which may have been set since the start. The
// result changes only when that clock does.
func (s *Set) wallTime(at time.Duration) time.Time {
	now := time.Now()
	start := s.start.Round(0) // without the monotonic reading
	jump := now.Sub(start) - now.Sub(s.start)
	return start.Add(at + jump.Round(time.Second))
}
