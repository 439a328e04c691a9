package upstream

import (
	"sync/atomic"
	"time"
)

const (
	// These constants are multiples of Config.IdleTimeout. maxWaitFactor caps the learned reuse time of idle
	// connections (1 minute by default). After a backend closes an idle connection, measurement of its idle timeout is
	// suspended for watchPause (10 minutes), or for shortPause (1 minute) if the connection was closed unexpectedly
	// early.
	maxWaitFactor = 15
	watchPause    = 150
	shortPause    = 15
	// safeIdleAge is how long any backend can be assumed to keep an idle connection open. Most servers cannot be
	// configured below one second.
	safeIdleAge = 500 * time.Millisecond
	// minTimeoutAge is the shortest idle time after which a close is attributed to the backend's idle timeout. An
	// earlier close suggests a restart.
	minTimeoutAge = 100 * time.Millisecond
)

// KeepAlive learns how long idle connections to a pool's backends can be reused.
//
// Backends rarely announce their idle timeout, and a non-idempotent request fails if it races with the close. A
// connection is therefore reused only within an idle time that other connections have been seen to survive. To learn
// longer times, one expired connection per pool is kept open and watched, but never reused. A KeepAlive is safe for
// concurrent use.
type KeepAlive struct {
	initial  time.Duration
	wait     atomic.Int64 // how long an idle connection may be reused, as learned so far; 0 if unknown
	watching atomic.Bool
	pause    atomic.Pointer[time.Time] // Watch returns false until this time
	short    atomic.Int64              // idle time of the last connection that a backend closed unexpectedly early
	shortAt  atomic.Pointer[time.Time] // when a backend last closed an idle connection prematurely
}

// ReuseTime returns how long a connection that becomes idle now may be reused.
func (p *KeepAlive) ReuseTime() time.Duration {
	if wait := time.Duration(p.wait.Load()); wait > 0 {
		return wait
	}
	return p.initial
}

// Watch reports whether an idle connection that is too old to reuse should be kept open to measure the backend's idle
// timeout. If it returns true, the caller must call Unwatch later.
func (p *KeepAlive) Watch(now time.Time) bool {
	until := p.pause.Load()
	paused := until != nil && now.Before(*until)
	return p.ReuseTime() < maxWaitFactor*p.initial && !paused && p.watching.CompareAndSwap(false, true)
}

// Unwatch records that the connection kept open after a call to Watch has been closed.
func (p *KeepAlive) Unwatch() { p.watching.Store(false) }

// RecordAlive records that the connection kept open to measure the backend's idle timeout is still open after being
// idle for age. It returns the time until the next check, or 0 if the reuse time has reached its maximum.
func (p *KeepAlive) RecordAlive(age time.Duration) time.Duration {
	wait := min(age/4*3, maxWaitFactor*p.initial) // leave a margin, because backend timers are imprecise
	p.wait.Store(int64(max(wait, p.ReuseTime())))
	if wait == maxWaitFactor*p.initial {
		return 0
	}
	return age / 2
}

// RecordClosed records that a backend closed a connection that had been idle for age. It shortens the time for which
// idle connections are reused, and temporarily stops measuring the backend's idle timeout.
func (p *KeepAlive) RecordClosed(age time.Duration, now time.Time) {
	pause := watchPause * p.initial
	if age < p.initial {
		if !p.confirmed(age, now) {
			return
		}
		pause = shortPause * p.initial
	}
	wait := min(age/4*3, p.ReuseTime())
	if age >= p.initial/4*5 {
		wait = max(wait, p.initial)
	}
	p.wait.Store(int64(wait))
	p.pause.Store(new(now.Add(pause)))
}

// confirmed reports whether the backend previously closed another connection after about the same idle time, but not at
// the same moment. That pattern indicates an idle timeout, whereas a restart closes all connections at once.
func (p *KeepAlive) confirmed(age time.Duration, now time.Time) bool {
	if age < minTimeoutAge {
		return false
	}
	before := time.Duration(p.short.Swap(int64(age)))
	last := p.shortAt.Swap(new(now))
	return last != nil && (age-before).Abs() <= age/8 && now.Sub(*last) > minTimeoutAge
}
