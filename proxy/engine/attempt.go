package engine

import (
	"cmp"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// tryBackends starts attempts until one is in progress or no retries are left. rest is the client's input after the
// request head, and parsed reports whether scratch.req still holds this request. The result is the unconsumed part of
// rest, or nil if the client connection is closing.
func (e *exchange) tryBackends(rest []byte, parsed bool) []byte {
	if e.core.Attempts() == 0 && e.exceedsShare() {
		return e.rejectEarly(proxy.RefusePoolShare, rest)
	}
	if e.core.Attempts() == 0 && !e.admitToMemory() {
		return e.rejectEarly(proxy.RefusalOf(upstream.NoMemory), rest)
	}
	for {
		a, f := e.core.Next(e.ready)
		if f == proxy.Parked {
			e.waitInQueue()
			return rest
		}
		if f != nil {
			if e.reroute() {
				return e.admit(rest, false)
			}
			if e.awaitRestart(f) {
				return rest
			}
			if e.core.Attempts() > 0 {
				f = proxy.RefusalOf(e.lastFailure)
			}
			return e.rejectEarly(f, rest)
		}
		e.attempt, e.inAttempt, e.lastFailure = a, true, upstream.ConnectFailed
		e.req.h2c = e.req.grpc && a.Endpoint.MayTryH2C(e.loop.wallTime)
		e.startWatch()
		if out, ok := e.sendAttempt(rest, parsed); ok {
			return out
		}
		if e.req.started {
			if rest = e.req.restoreBody(rest); rest == nil {
				return e.rejectEarly(proxy.RefusalOf(upstream.Reset), nil)
			}
		}
		if !e.core.Retry(e.lastFailure, true) {
			f := proxy.RefusalOf(e.lastFailure)
			if e.awaitRestart(f) {
				return rest
			}
			return e.rejectEarly(f, rest)
		}
		parsed = false
	}
}

// sendAttempt sends the request on an idle connection or starts dialing a new one. If neither is possible, it ends the
// attempt and returns false.
func (e *exchange) sendAttempt(rest []byte, parsed bool) ([]byte, bool) {
	if e.relay != nil {
		return rest, e.relay.dial()
	}
	l := e.loop
	if (e.login.step != http1.NoLogin || e.client.connection().pins != nil) && !e.login.acquirePin() {
		return rest, true
	}
	if e.attempt.Endpoint.Multiplexed() || e.triesH2C() || e.prefersHTTP2() {
		return e.sendAttemptH2(rest, parsed)
	}
	for {
		bc := l.backends.takeIdle(e)
		if bc == nil {
			break
		}
		bc.ex, e.backend = e, bc
		bc.reused, bc.gotByte = true, false
		left, ok := e.sendRequest(rest, parsed)
		if ok {
			return left, true
		}
		// The backend closed the connection while it was idle, so it cannot have processed the request.
		l.total.Count(stats.KeepAliveRace)
		bc.ex, e.backend = nil, nil
		bc.close()
		parsed = false
		e.req.headSent = false
		if e.req.started { // cannot retry: part of the chunked request body has already been consumed
			e.endAttempt(upstream.Reset, errClosed)
			return rest, false
		}
	}
	if e.login.sameConn {
		return e.login.rejectLost(rest), true
	}
	if err := l.backends.dial(e); err != nil {
		e.lastFailure = upstream.DialKind(err)
		e.endAttempt(e.lastFailure, err)
		return rest, false
	}
	return rest, true
}

// handleConnected sends the request on a newly established backend connection. It reports whether the exchange is still
// using that connection.
func (e *exchange) handleConnected() bool {
	e.attempt.Reached()
	if e.relay != nil {
		return e.relay.start()
	}
	bc, c := e.backend, e.client
	if !e.sendProxyHeader() {
		bc.handleLoss(syscall.ECONNRESET)
		return false
	}
	rest, ok := e.sendRequest(c.takeInput(), false)
	if !ok {
		c.saveInput(rest)
		bc.handleLoss(syscall.ECONNRESET)
		return false
	}
	if c.fd < 0 || c.ex != e {
		return false
	}
	c.saveInput(rest)
	if c.readable {
		c.readLater()
	}
	return true
}

// sendProxyHeader writes the PROXY protocol header, if the backend needs one and the dialing goroutine has not sent it.
// It returns false if the write fails.
func (e *exchange) sendProxyHeader() bool {
	l := e.loop
	if ep := e.attempt.Endpoint; ep.Proxy == "" || l.backends.dialsAsync(ep) {
		return true
	}
	l.tmp.header = e.appendProxyHeader(l.tmp.header[:0])
	return e.backend.write(l.tmp.header)
}

// appendProxyHeader appends the PROXY protocol header for the exchange's client to dst.
func (e *exchange) appendProxyHeader(dst []byte) []byte {
	src, dest := e.client.endpoints()
	if original := e.client.connection().proxyDest; original != nil {
		dest = *original
	}
	if e.client.isTLS() && e.attempt.Endpoint.Proxy == state.ProxyProtocolV2TLS {
		return upstream.AppendProxyHeaderTLS(dst, src, dest, e.client.tlsState())
	}
	return upstream.AppendProxyHeader(dst, e.attempt.Endpoint.Proxy, src, dest)
}

// sendRequest rewrites the request head and sends it with the part of the body that has arrived. It returns the
// unconsumed input, and false if the write fails.
func (e *exchange) sendRequest(rest []byte, parsed bool) ([]byte, bool) {
	l := e.loop
	r := &l.tmp.req
	if !parsed {
		if why := e.req.reparse(); why != http1.OK {
			return rest, false // unreachable: this request head has already been parsed successfully
		}
	}
	e.trace.Mark(r)
	l.tmp.header = e.core.Forward(&e.origin, r, e.attempt, l.tmp.header[:0])
	l.tmp.header = e.core.StripCookie(r, l.tmp.header)
	opts := http1.Conn(0)
	if e.attempt.Endpoint.Proxy != "" && e.login.pin == nil {
		opts |= http1.Close // a connection with a PROXY header cannot be reused for other clients
	}
	if e.req.upgrade {
		opts |= http1.Switch
	}
	if r.WantsTrailers() {
		opts |= http1.AskTrailers
	}
	if e.backend.stream != nil {
		if r.Check() != http1.OK {
			return rest, false
		}
		return e.writeRequestH2(rest, opts), true
	}
	return e.writeRequest(rest, opts)
}

// writeRequest sends scratch.req over HTTP/1.1, with as much of the body as has arrived. It returns false if the write
// fails.
func (e *exchange) writeRequest(rest []byte, opts http1.Conn) ([]byte, bool) {
	l := e.loop
	var why http1.Reason
	if l.tmp.out, why = l.tmp.req.Append(l.tmp.out[:0], opts); why != http1.OK {
		return rest, false
	}
	if e.req.expect && len(rest) > 0 {
		e.req.expect = false // the client did not wait for 100 Continue
	}
	e.req.headSent = true
	e.resetIdleTimer()
	if e.req.done || e.req.expect || len(rest) == 0 {
		if !e.writeHead() {
			return rest, false
		}
		e.afterSend()
		return rest, true
	}
	b, n, why := e.req.consumeBody(rest)
	if why.Refused() {
		e.abortAttempt(upstream.BadRequest, why.Err())
		return e.rejectEarly(proxy.RefusalOf(upstream.BadRequest), nil), true
	}
	if e.enforceBodyLimit() {
		return nil, true
	}
	l.tmp.out = append(l.tmp.out, b...)
	if !e.backend.write(l.tmp.out) {
		// The write failed, so mark the body as unconsumed for a retry. That is possible only if the body bytes in rest
		// were not rewritten in place.
		if e.req.body == http1.ByLength || e.client.stream != nil {
			e.req.left, e.req.bytes, e.req.done, e.req.started = e.req.left+int64(n), e.req.bytes-uint64(n), false, false
			if e.req.saving {
				e.req.saved = e.req.saved[:len(e.req.saved)-n]
			}
			return rest, false
		}
		return rest[n:], false
	}
	e.afterSend()
	return rest[n:], true
}

// writeHead sends the request head in scratch.out. It returns false if the write fails.
func (e *exchange) writeHead() bool {
	if e.req.idempotent { // the write can be deferred, because the request is retried if it fails
		return e.backend.queueWrite(e.loop.tmp.out)
	}
	return e.backend.write(e.loop.tmp.out)
}

// afterSend updates the timers and flow control after part of the request was sent to the backend.
func (e *exchange) afterSend() {
	l, bc := e.loop, e.backend
	if e.req.mirrors && e.req.done {
		e.req.mirror()
	}
	if e.req.done {
		e.buffer.release()
	}
	switch {
	case len(bc.unsent) > 0:
		l.arm(&bc.timer, l.limits.StallTimeout)
	case e.login.held:
		bc.timer.deadline = 0
		if e.req.done {
			bc.readLater() // deferred, because the read buffer may be in use
		}
	case e.req.done:
		bc.timer.deadline = 0
		if d := e.core.Target.FirstByte; d > 0 && !e.resp.started && !e.servedLocally() {
			l.arm(&bc.timer, d)
		}
	case e.req.expect:
		l.arm(&bc.timer, l.limits.ExpectWait)
	default:
		bc.timer.deadline = 0
	}
	if st := e.client.stream; st != nil && len(bc.unsent) == 0 {
		st.creditConsumed()
	}
	e.armClientTimer()
}

// sendContinue sends 100 Continue to the client.
func (e *exchange) sendContinue() {
	e.req.expect = false
	if st := e.client.stream; st != nil {
		st.writeHeaders(100, nil, -1, http2.Open)
	} else if !e.client.write(continueHead) {
		e.fail(upstream.ClientGone, nil)
		return
	}
	e.afterSend()
	if e.client.readable {
		e.client.readLater() // deferred, because the read buffer may be in use
	}
}

var continueHead = []byte("HTTP/1.1 100 Continue\r\n\r\n") // read-only

// handleBodyWriteError handles a failed write of the request body. It first reads from the backend, which may have sent
// an error response before closing (RFC 9112 §9.3).
func (e *exchange) handleBodyWriteError() {
	bc := e.backend
	bc.readable = true
	bc.readLoop()
	if bc.ex == e && e.backend == bc && !e.resp.started {
		bc.handleLoss(syscall.EPIPE)
	}
}

// endAttempt reports the outcome of the current attempt to package upstream. It does nothing if no attempt is in
// progress.
func (e *exchange) endAttempt(k upstream.Kind, err error) {
	l := e.loop
	if !e.inAttempt {
		return
	}
	e.leaveAttempt()
	if k != upstream.OK { // on success, skip the clock read: the clock was read when the last byte arrived
		l.readClock()
	} else if err == nil {
		err = e.resp.repairError()
	}
	if k == upstream.NoSocket && !e.servedLocally() {
		err = e.attempt.Explain(err)
	}
	class, why := e.classify(k)
	e.class, err = class, cmp.Or(err, why)
	e.learnHabit(k)
	o := upstream.Outcome{
		Kind: k, Class: class, Err: err, FirstByte: e.resp.firstByte, BytesIn: e.req.bytes, BytesOut: e.resp.bytes,
		At: l.wallTime, Shard: l.shard, Client: e.core.Sender, Route: e.core.SampledRoute(), From: e.clientAddr(), Judged: e.judged, Loop: e.resp.loops,
	}
	if e.resp.started {
		o.Status = e.resp.status
	}
	if e.grpcCode != 0 {
		o.GRPC = stats.StatusOfGRPC(int(e.grpcCode))
	}
	if e.tunnel.active {
		o.Duration = -1
	}
	e.attemptTime, e.err = e.attempt.ElapsedAt(o.At), err
	if k != upstream.OK {
		e.noteFailure(attemptFailure{kind: k, err: err})
	}
	if e.relay != nil && e.relay.clientChosePort(k) {
		e.attempt.Abandon()
		return
	}
	o.Hold = k == upstream.ClientGone && e.holdSlot()
	e.attempt.End(o)
}

// leaveAttempt stops following the current attempt. The caller must end the attempt.
func (e *exchange) leaveAttempt() {
	e.inAttempt, e.watchTimer.deadline = false, 0
	e.stopWaiting()
	e.stopLasting()
}

// maxHold limits how long a request whose client has left counts against its backend's connection limit.
const maxHold = 30 * time.Second

// holdSlot keeps the connection of a request whose client has left, if the backend has a connection limit, and reports
// whether it did. Many backends finish such a request regardless, so its slot is free only when the backend responds or
// closes the connection. The half-close tells the other backends to stop.
func (e *exchange) holdSlot() bool {
	bc := e.backend
	if bc == nil || e.attempt.Upstream.Limit() == 0 || bc.stream != nil || bc.gotByte || e.relay != nil || e.login.pin != nil ||
		!e.req.headSent || !e.req.done || e.loop.stage == stageEnd || !bc.sendQueuedWrite() || len(bc.unsent) > 0 {
		return false
	}
	e.backend, bc.ex, bc.holds = nil, nil, e.attempt.Upstream
	bc.shutdownWrite()
	e.loop.arm(&bc.timer, maxHold)
	return true
}

// abortAttempt ends the attempt and closes its backend connection.
func (e *exchange) abortAttempt(k upstream.Kind, err error) {
	e.endAttempt(k, err)
	e.closeBackend()
}

// closeBackend closes the exchange's backend connection, if it has one.
func (e *exchange) closeBackend() {
	if e.resp.socketLent { // a read from a stalled disk would otherwise keep the client's connection open
		e.reclaimSocket()
		e.client.closeWrite()
	}
	if bc := e.backend; bc != nil {
		e.backend, bc.ex = nil, nil
		bc.close()
	}
}
