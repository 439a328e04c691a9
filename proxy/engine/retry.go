package engine

import (
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file retries requests after a failed attempt.

// retryAfterError retries on another backend after an error that occurred before any response. It returns false if the
// request may not be retried.
func (e *exchange) retryAfterError(k upstream.Kind, err error) bool {
	if e.resp.started || e.resp.interim > 0 || !e.inAttempt || !e.core.Retry(k, e.req.replayable()) {
		return false
	}
	e.abortAttempt(k, err)
	e.lastFailure = k
	e.retryNextBackend()
	return true
}

// retryAfterStatus retries on another backend if the pool is configured to retry on this status. It reports whether it
// did.
func (e *exchange) retryAfterStatus(status int) bool {
	if !e.core.RetryStatus(status, e.req.replayable()) {
		return false
	}
	e.leaveAttempt()
	e.noteFailure(attemptFailure{status: status})
	e.attempt.End(upstream.Outcome{Status: status, FirstByte: e.attempt.Elapsed(), BytesIn: e.req.bytes, Client: e.core.Sender, Route: e.core.SampledRoute(), From: e.clientAddr()})
	e.closeBackend() // discards the rest of the response
	e.lastFailure = upstream.Reset
	e.retryNextBackend()
	return true
}

// retryNextBackend rewinds the request and starts its next attempt.
func (e *exchange) retryNextBackend() {
	c := e.client
	defer e.loop.contain(c, nil) // as in reject
	if rest, ok := e.req.rewind(); ok {
		c.resumeInput(e.tryBackends(rest, false))
	}
}

// retrySameBackend rewinds the request and sends it to the backend of the current attempt.
func (e *exchange) retrySameBackend(cause error) {
	c := e.client
	rest, ok := e.req.rewind()
	if !ok {
		return
	}
	if out, ok := e.sendAttempt(rest, false); ok {
		c.resumeInput(out)
		return
	}
	c.saveInput(rest)
	e.handleConnectError(upstream.ConnectFailed, cause)
}

// handleConnectError ends an attempt that failed to connect, and retries on another backend if allowed.
func (e *exchange) handleConnectError(k upstream.Kind, err error) {
	if k == upstream.ConnectFailed {
		k = upstream.DialKind(err)
	}
	e.abortAttempt(k, err)
	e.lastFailure = k
	if e.core.Retry(k, e.req.replayable()) {
		e.retryNextBackend()
		return
	}
	if f := proxy.RefusalOf(k); !e.awaitRestart(f) {
		e.reject(f)
	}
}

// awaitRestart pauses a request that would fail with f, if its backends may be restarting. It reports whether it did.
func (e *exchange) awaitRestart(f *proxy.Refusal) bool {
	if !e.req.replayable() {
		return false
	}
	pause, ok := e.core.Pause(f, e.loop.wallTime)
	if !ok {
		return false
	}
	e.queued = true
	e.req.headSent = false
	e.loop.arm(&e.watchTimer, pause) // no attempt needs this timer now
	if e.relay == nil {
		e.armClientTimer() // stops the body timeout
	}
	return true
}

// endPause tries the backends again after awaitRestart.
func (e *exchange) endPause() {
	e.queued = false
	e.loop.proxy.Unpause(&e.core)
	e.retryNextBackend()
}

// retryUnprocessed retries a request that an HTTP/2 backend reported as unprocessed. The first retry goes to the same
// backend, which may just be restarting. After that, the failure counts as a connect error.
func (e *exchange) retryUnprocessed(err error) {
	if e.resp.started || e.resp.interim > 0 || !e.req.replayable() { // no retry if the backend has started to respond or the body cannot be replayed
		e.fail(upstream.Reset, err)
		return
	}
	if !e.resent {
		e.resent = true
		e.closeBackend()
		e.retrySameBackend(err)
		return
	}
	if e.core.Retry(upstream.ConnectFailed, true) {
		e.abortAttempt(upstream.Reset, err)
		e.lastFailure = upstream.Reset
		e.retryNextBackend()
		return
	}
	e.fail(upstream.Reset, err)
}
