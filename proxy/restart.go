package proxy

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file lets a request wait for backends that may be restarting. The wait is measured from the start of their outage,
// so requests fail at once when a backend stays down.

const (
	// restartWait is how long a backend may take to restart, for each attempt that the route allows.
	restartWait = time.Second
	// restartPause is the time between a waiting request's attempts. It also spreads the waiting requests, which would
	// otherwise overflow the accept queue of the backend when it returns.
	restartPause = 500 * time.Millisecond
)

// restartState is the part of an Exchange that concerns the wait for a restart.
type restartState struct {
	pausedIn  *upstream.Pool // the pool that counts the request as waiting, or nil
	waitUntil time.Time      // zero before the first pause
	earlier   int            // the number of attempts before the last pause
	delivered bool           // a backend may have received the request
}

// Pause reports whether a request should wait for a restart instead of failing with f, which Next has returned or which
// stands for the last attempt. If so, the caller must call Proxy.Unpause after the returned time, and then Next.
func (x *Exchange) Pause(f *Refusal, now time.Time) (time.Duration, bool) {
	unreachable := f == refuseNoBackend || f == RefusalOf(upstream.ConnectFailed) || f == RefusalOf(upstream.ConnectTimeout)
	if !unreachable || x.delivered || x.only || x.Target.Retries == 0 {
		return 0, false
	}
	if x.waitUntil.IsZero() {
		downFor, ok := x.ShortestOutage()
		if !ok {
			return 0, false
		}
		allowed := time.Duration(x.Target.Retries+1) * restartWait
		x.waitUntil = now.Add(allowed - downFor)
	}
	left := x.waitUntil.Sub(now)
	if left <= 0 || !x.Target.Runtime.Pause() {
		return 0, false
	}
	x.pausedIn = x.Target.Runtime
	if x.claim == nil { // the overload protection must not take the waiting requests for a backlog
		x.FreeSlot(admission.Unknown, now)
		x.entered = false
	}
	return min(left, restartPause), true
}

// Paused reports whether the request is waiting for a restart.
func (x *Exchange) Paused() bool { return x.pausedIn != nil }

// Unpause ends a pause. The request may then try every backend again, including those that were added meanwhile.
func (p *Proxy) Unpause(x *Exchange) {
	x.pausedIn.Unpause()
	x.pausedIn = nil
	x.earlier = x.Attempts()
	x.tried = upstream.Tried{Lasting: x.tried.Lasting}
	x.retriesLeft = x.Target.Retries
	x.Rewind()
	x.Refresh()
}

// awaitRestart is like Pause and Unpause, but blocks. It reports whether the request should try again.
func (p *Proxy) awaitRestart(ctx context.Context, x *Exchange, f *Refusal) bool {
	pause, ok := x.Pause(f, time.Now())
	if !ok {
		return false
	}
	defer p.Unpause(x)
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
		return false
	}
}
