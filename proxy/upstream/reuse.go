package upstream

import (
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/state"
)

// reuse records how long one backend keeps idle connections open. [KeepAlive] does the same for a whole pool.
type reuse struct {
	advertised atomic.Int64 // the backend's Keep-Alive timeout minus a safety margin; 0 if it sent none
	observed   atomic.Int64 // 3/4 of the idle time that a connection was last seen to survive; 0 if unknown
}

// ReuseTime returns how long a connection that becomes idle now may be reused. The argument is the connection's age.
func (e *Endpoint) ReuseTime(made time.Duration) time.Duration {
	wait := e.KeepAlive.ReuseTime()
	if told := time.Duration(e.reuse.advertised.Load()); told > 0 && (told < wait || wait >= e.KeepAlive.initial) {
		wait = told
	}
	return e.bound(wait, made)
}

// Watch is like [KeepAlive.Watch], but returns false if the pool configures keep_alive explicitly.
func (e *Endpoint) Watch(now time.Time) bool {
	return e.Keep == (state.KeepAlive{}) && e.KeepAlive.Watch(now)
}

// SafeIdleTime returns the longest idle time after which a non-idempotent request may reuse a connection: the time for which
// the backend is known to keep it open.
func (e *Endpoint) SafeIdleTime() time.Duration {
	sure := safeIdleAge
	if lived := time.Duration(e.reuse.observed.Load()); lived > 0 {
		sure = lived
	}
	if told := time.Duration(e.reuse.advertised.Load()); told > 0 {
		sure = told
	}
	if wait := e.KeepAlive.ReuseTime(); wait < e.KeepAlive.initial {
		sure = min(sure, wait)
	}
	return sure
}

// bound limits wait to the pool's idle timeout and to the connection's remaining lifetime.
func (e *Endpoint) bound(wait, made time.Duration) time.Duration {
	if d := time.Duration(e.Keep.IdleTimeout); d > 0 {
		wait = min(wait, d)
	}
	if d := time.Duration(e.Keep.MaxLifetime); d > 0 {
		wait = min(wait, max(0, d-made))
	}
	return wait
}

// RecordKeepAlive records the idle timeout that the backend advertises, as in "Keep-Alive: timeout=5".
func (e *Endpoint) RecordKeepAlive(d time.Duration) {
	if d = min(max(d/4*3, d-time.Second), maxWaitFactor*e.KeepAlive.initial); time.Duration(e.reuse.advertised.Load()) != d {
		e.reuse.advertised.Store(int64(d))
	}
}

// RecordAlive records that a connection to the backend is still open after being idle for age.
func (e *Endpoint) RecordAlive(age time.Duration) {
	if part := int64(age / 4 * 3); part > e.reuse.observed.Load() {
		e.reuse.observed.Store(part)
	}
}

// RecordClosed records that the backend closed a connection that had been idle for age. See [KeepAlive.RecordClosed].
func (e *Endpoint) RecordClosed(age time.Duration, now time.Time) {
	if age >= minTimeoutAge {
		e.reuse.observed.Store(int64(age / 4 * 3))
	}
	e.KeepAlive.RecordClosed(age, now)
}

// transferKey holds a pool's settings for HTTP/1.1 responses and connections.
type transferKey struct {
	Strict bool // reject malformed responses even if they could be repaired unambiguously
	Keep   state.KeepAlive
}

func transferOf(p *state.Pool) transferKey {
	return transferKey{Strict: p.Answers == state.AnswersStrict, Keep: p.KeepAlive}
}
