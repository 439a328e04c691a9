package upstream

import (
	"cmp"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/state"
)

const (
	// outageMemory is how long a failed connection shows that a backend is still down, if no health check does.
	outageMemory = time.Minute
	// MaxPaused limits the requests of one pool that wait for a backend to restart.
	MaxPaused = 4096
)

// outage records since when a backend has been down, which tells a restart from a lasting failure. Its times are from
// Set.clock.
type outage struct {
	mu       sync.Mutex    // guards failedAt and the beginning of an outage
	since    atomic.Int64  // the first failed connection or health check; 0 once the backend has been reached again
	failedAt time.Duration // the last failed connection; 0 if there was none

	judgedDown bool // the last verdict was down; guarded by Set.mu
}

// unreachable reports whether an attempt failed in a way that a restart of the backend explains. An invalid certificate,
// for example, does not go away by waiting.
func (o *Outcome) unreachable() bool {
	if o.Kind != ConnectFailed {
		return o.Kind == ConnectTimeout
	}
	for _, cause := range [...]error{syscall.ECONNREFUSED, syscall.EHOSTUNREACH, syscall.ECONNRESET, syscall.EPIPE, io.EOF} {
		if errors.Is(o.Err, cause) {
			return true
		}
	}
	return false
}

// trackOutage begins or ends the backend's outage, depending on how an attempt has ended.
func (a Attempt) trackOutage(o *Outcome, now time.Duration) {
	u := a.Upstream
	switch {
	case o.Status != 0:
		a.Reached()
	case o.unreachable():
		// An attempt whose connection has died connects again, so it may have begun long before the outage.
		began := now
		if o.Kind == ConnectTimeout || errors.Is(o.Err, syscall.EHOSTUNREACH) { // these take seconds to show
			began = a.start
		}
		u.outage.mu.Lock()
		defer u.outage.mu.Unlock()
		u.beginOutageLocked(began)
		// The clock of this loop may be behind that of another loop, or of a health check.
		u.outage.failedAt = max(now, u.outage.failedAt, time.Duration(u.outage.since.Load()))
	}
}

// beginOutage records that the backend was down at the given time, unless it is already known to be down.
func (u *Upstream) beginOutage(at time.Duration) {
	u.outage.mu.Lock()
	defer u.outage.mu.Unlock()
	u.beginOutageLocked(at)
}

func (u *Upstream) beginOutageLocked(at time.Duration) {
	since := time.Duration(u.outage.since.Load())
	failedAt := u.outage.failedAt
	failedLately := failedAt >= since && at-failedAt < outageMemory
	known := since != 0 && (u.Failing() || failedLately)
	if !known {
		u.outage.since.Store(int64(at))
	}
}

// noteVerdict ends the outage of a backend that has passed its health checks again, because a quiet site may have no
// request that could show it.
func (u *Upstream) noteVerdict(v state.Verdict) {
	if u.outage.judgedDown && v == state.VerdictUp {
		u.outage.since.Store(0)
	}
	u.outage.judgedDown = v == state.VerdictDown
}

// Reached ends the backend's outage, because the attempt has connected. An attempt from before the outage proves nothing:
// a server that is shutting down still finishes its requests.
func (a Attempt) Reached() {
	since := &a.Upstream.outage.since
	if began := since.Load(); began != 0 && int64(a.start) >= began {
		since.Store(0)
	}
}

// DownFor returns how long the backend has been down. It returns false if the backend is disabled, or if no connection to
// it has failed in that time. If the backend has just come back, the result is the time since the last failure.
func (u *Upstream) DownFor() (time.Duration, bool) {
	u.outage.mu.Lock()
	defer u.outage.mu.Unlock()
	since := time.Duration(u.outage.since.Load())
	failedAt := u.outage.failedAt
	if failedAt == 0 || failedAt < since || !u.Allowed(Panic) {
		return 0, false
	}
	return u.set.clock() - cmp.Or(since, failedAt), true
}

// Pause counts a request that waits for a backend to restart. It returns false if [MaxPaused] requests are waiting.
// Otherwise, the caller must call Unpause.
func (p *Pool) Pause() bool {
	if p.paused.Add(1) > MaxPaused {
		p.paused.Add(-1)
		return false
	}
	return true
}

// Unpause undoes Pause.
func (p *Pool) Unpause() { p.paused.Add(-1) }

// Paused returns the number of requests that are waiting for a backend to restart.
func (p *Pool) Paused() int { return int(p.paused.Load()) }
