package upstream

import (
	"errors"
	"math"
	"time"
)

// noLease stands for the absence of a bound.
const noLease = math.MaxInt64

// SetLease bounds until when requests may begin, on any backend and in any mode; the zero time takes the bound
// away. It is looked at by Begin itself, so that no request begins later, whatever held this process up.
func (s *Set) SetLease(until time.Time) {
	if until.IsZero() {
		s.lease.Store(noLease)
		return
	}
	s.lease.Store(int64(until.Sub(s.start)))
}

// Fenced says that the lease has run out: no request may begin.
func (s *Set) Fenced() bool {
	return s.lease.Load() != noLease && s.lapsed(s.clock()) // the clock is not read for each request
}

func (s *Set) lapsed(now time.Duration) bool {
	return int64(now) >= s.lease.Load()
}

// ErrDrained is the error of attempts that are cut off at the end of a drain.
var ErrDrained = errors.New("the drain of the backend has reached its deadline")

// Expire takes a backend whose drain has reached its deadline from sticky sessions too, until the view says
// something else of it.
func (s *Set) Expire(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.byID[id]
	if u == nil || u.backend == nil || !u.backend.AdminState.OutOfUse() {
		return
	}
	u.configure(0)
	u.expired = true
}
