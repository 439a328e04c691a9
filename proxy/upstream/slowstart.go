package upstream

import "time"

// FullShare is the value of Upstream.Share for a backend that gets its full weight, outside slow start.
const FullShare = 1024

// Slow reports whether the backend is in slow start.
func (u *HotState) Slow() bool { return u.flags.Load()&bitSlow != 0 }

// Share returns the fraction of its weight that the backend currently gets, in units of 1/[FullShare]. It is below
// FullShare only during slow start.
func (u *Upstream) Share() uint64 {
	if !u.Slow() {
		return FullShare
	}
	return u.ramp()
}

func (u *Upstream) ramp() uint64 {
	over := time.Duration(u.slowFor.Load())
	s := share(u.set.clock()-time.Duration(u.slowAt.Load()), over)
	if s == FullShare {
		u.flags.And(^bitSlow) // races harmlessly with a new slow start, which may be canceled
	}
	return s
}

// share returns the fraction of its weight that a backend gets during slow start, given the elapsed time and the total
// duration. The result grows linearly from a tenth of FullShare to FullShare.
func share(since, over time.Duration) uint64 {
	if since >= over {
		return FullShare
	}
	const first = FullShare / 10
	return first + uint64(max(since, 0)*(FullShare-first)/over)
}

// slowStart begins a slow start of the given duration, if that is positive.
func (u *Upstream) slowStart(over time.Duration) {
	if over <= 0 {
		return
	}
	u.slowFor.Store(int64(over))
	u.slowAt.Store(int64(u.set.clock()))
	u.flags.Or(bitSlow)
}
