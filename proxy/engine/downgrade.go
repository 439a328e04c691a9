package engine

import (
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file repeats requests over HTTP/1.1 after a backend has sent HTTP_1_1_REQUIRED (RFC 9113 §7).

// downgraded reports whether the current attempt must use HTTP/1.1, although the backend offers HTTP/2.
func (e *exchange) downgraded() bool { return !e.req.grpc && e.attempt.Endpoint.Downgraded() }

// prefersHTTP2 reports whether the current attempt should use HTTP/2 instead of an idle HTTP/1.1 connection, although its pool
// allows both.
func (e *exchange) prefersHTTP2() bool {
	ep := e.attempt.Endpoint
	switch {
	case ep.Scheme != "https" || e.req.upgrade || e.login.pin != nil:
		return false
	case ep.Downgraded():
		return e.req.grpc
	}
	return e.loop.backends.usesHTTP2(e)
}

// downgrade continues the current attempt over HTTP/1.1, which does not count as a retry or a failure. If that is
// impossible, it tries another backend, because this one has not processed the request.
func (e *exchange) downgrade() {
	defer e.loop.contain(e.client, nil) // as in reject
	allowed := !e.req.grpc && e.attempt.Endpoint.Downgrade()
	repeatable := e.req.replayable() && !e.resp.started
	switch {
	case repeatable && allowed:
		e.closeBackend()
		e.retrySameBackend(upstream.ErrHTTP1Required)
	case repeatable && e.resp.interim == 0 && e.core.Retry(upstream.ConnectFailed, true):
		e.abortAttempt(upstream.HTTP1Required, upstream.ErrHTTP1Required)
		e.lastFailure = upstream.HTTP1Required
		e.retryNextBackend()
	default:
		e.fail(upstream.HTTP1Required, upstream.ErrHTTP1Required)
	}
}

// downgradeWaiting downgrades the exchanges that wait for a stream. A backend that begins each connection with GOAWAY
// would otherwise be dialed until they time out.
func (p *connGroup) downgradeWaiting() {
	for n := p.waiting.n; n > 0 && p.waiting.n > 0; n-- {
		p.first().backend.ex.downgrade()
	}
}

// downgradeLost handles a stream that the backend had accepted, on a connection that has ended after a GOAWAY with
// HTTP_1_1_REQUIRED. The backend may have processed the request.
func (e *exchange) downgradeLost() {
	if e.req.idempotent {
		e.downgrade()
		return
	}
	e.fail(upstream.HTTP1Required, upstream.ErrHTTP1Required)
}
