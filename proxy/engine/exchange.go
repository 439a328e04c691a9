package engine

import (
	"errors"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/files"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/top"
	"github.com/lbnode/lbnode/stats/visits"
)

// exchange is one request and its response. Exchanges are reused; see reset for the fields that are cleared.
type exchange struct {
	requestState
	*httpState // nil until the exchange first serves an HTTP request
	loop       *loop
	totalTimer timer
	idleTimer  timer
	watchTimer timer                                    // see handleWatch
	ready      func(*upstream.Ticket, upstream.Attempt) // called when a queued request gets a backend; allocated once
}

// requestState is the part of an exchange that belongs to the current request.
type requestState struct {
	client  *client
	backend *backendConn // nil while there is no backend connection
	core    proxy.Exchange
	handler http.Handler    // the in-process handler that responds instead of a backend, or nil
	file    *files.Response // the file that is sent instead of a backend's response, or nil
	start   int64
	routed  bool // a route has matched, so proxy.Exchange.Finish must be called
	queued  bool // the request is waiting for a backend, a pinned connection or a worker's decision
	waited  bool // the request has been in the pool's queue
	counted bool // recording has begun, and must not be repeated after a panic

	endpoint    endpointKey // 0 until the request is dispatched to a pool, and for a TCP stream
	attempt     upstream.Attempt
	inAttempt   bool          // the attempt has begun and not ended
	resent      bool          // the request has been sent to the same backend a second time
	lastFailure upstream.Kind // how the previous attempt failed

	kind         stats.Kind
	reason       string        // error code of a response that the proxy generated
	attemptTime  time.Duration // duration of the last attempt
	err          error         // error of the last attempt
	firstFailure attemptFailure
	progress

	req       request
	resp      response
	buffer    bodyBuffer
	login     login
	tunnel    tunnel
	relay     *relay     // nil unless the exchange serves a TCP stream
	halfClose *halfClose // nil until the client closes its sending side
}

// httpState is the part of an exchange that TCP streams never use. It is allocated separately, so that idle streams
// take less memory.
type httpState struct {
	origin     proxy.Client
	trace      proxy.TraceContext
	visit      visits.Visit
	sample     top.Sample
	reqChunks  http1.Chunked // parses the request body
	respChunks http1.Chunked // parses the response body
}

// reset prepares e for the next request.
func (e *exchange) reset() {
	e.requestState = requestState{}
	if e.httpState != nil {
		e.origin, e.trace = proxy.Client{}, proxy.TraceContext{}
		e.visit = visits.Visit{}
		e.sample = top.Sample{}
	}
	e.req.ex, e.resp.ex, e.buffer.ex, e.login.ex, e.tunnel.ex = e, e, e, e, e
}

var (
	errStalled = errors.New("timed out writing the request to the backend")
	errClosed  = errors.New("the backend closed the connection")
)

// allocExchange returns an empty exchange and attaches it to c.
func (l *loop) allocExchange(c *client) *exchange {
	e := l.freeExchanges.get()
	if e == nil {
		e = &exchange{loop: l}
		e.reset()
		e.totalTimer.fire = func() { e.fail(upstream.TotalTimeout, nil) }
		e.idleTimer.fire = e.handleIdleTimeout
		e.watchTimer.fire = e.handleWatch
		e.ready = func(t *upstream.Ticket, a upstream.Attempt) {
			if !l.post(func() { e.leaveQueue(t, a) }) {
				a.Abandon()
			}
		}
	}
	c.ex, e.client, c.writeTimeout = e, c, 0
	e.start = l.now
	e.core.Shard = l.shard
	return e
}

// newExchange returns an exchange for the request in scratch.req.
func (l *loop) newExchange(c *client, head []byte) *exchange {
	e, r := l.allocExchange(c), &l.tmp.req
	if e.httpState == nil {
		e.httpState = new(httpState)
	}
	e.req.verb, e.req.minor, e.req.keepAlive = r.Verb, r.Minor, r.KeepAlive()
	e.req.body, e.req.left, e.req.length, e.req.done = r.Body, r.Length, r.Length, r.Body == http1.NoBody
	e.req.expect = r.ExpectContinue()
	e.login.step = r.Login()
	e.req.idempotent = e.req.done && (r.Verb.Idempotent() || r.Count(http1.IdempotencyKey) > 0)
	if e.req.body == http1.ByChunks {
		e.reqChunks.Reset(&l.limits.Head)
	}
	e.req.protocol = append(e.req.protocol[:0], r.SwitchesTo()...)
	if e.req.upgrade = len(e.req.protocol) > 0; e.req.upgrade {
		http1.AcceptKey(&e.req.acceptKey, r.Get(http1.SecWebSocketKey))
	}
	e.req.raw = append(l.bufs.get(len(head)), head...)
	e.kind = stats.Internal
	if s := l.engine.sampler; s != nil {
		e.trace.Sample(r, s)
	}
	return e
}

func (e *exchange) recycle() {
	l := e.loop
	l.timers.drop(&e.totalTimer)
	l.timers.drop(&e.idleTimer)
	if e.resp.flushTimer != nil {
		l.timers.drop(e.resp.flushTimer)
	}
	if e.halfClose != nil {
		l.timers.drop(&e.halfClose.timer)
	}
	l.bufs.put(e.req.raw)
	l.bufs.put(e.req.saved)
	e.reset()
	l.freeExchanges.put(e)
}

// armClientTimer starts the client's write timeout if the response is blocked, or its body timeout if request data is
// expected. Otherwise it stops the client's timer.
func (e *exchange) armClientTimer() {
	l := e.loop
	e.req.endWait()
	if e.client.stalled() {
		if e.client.stream == nil || e.client.timer.deadline == 0 {
			e.client.armWriteTimeout()
		}
		return
	}
	e.client.timer.deadline = 0
	if e.req.done || e.req.expect || !e.req.headSent || len(e.backend.unsent) > 0 {
		return
	}
	if d := e.req.pace.Timeout(l.proxy.BodyTimeout(e.core.Target), l.proxy.BodyRate()); d != 0 {
		l.arm(&e.client.timer, d)
		e.req.waitStart = l.now
	}
}

func (e *exchange) handleBodyTimeout() {
	if e.resp.started && proxy.MayPauseBody(e.core.Target, e.client.multiplexed()) {
		return
	}
	if e.resp.started {
		e.kind = stats.ClientTimeout
		e.fail(upstream.BadRequest, nil)
		return
	}
	e.abortAttempt(upstream.BadRequest, nil)
	e.reject(proxy.RefuseSlowBody())
}

// fail aborts the exchange. If no response has been started, the client gets an error response. Otherwise its
// connection or stream is closed, so that it can detect the truncation (RFC 9112 §8).
func (e *exchange) fail(k upstream.Kind, err error) {
	if e.relay != nil {
		e.relay.end(k, err)
		return
	}
	c := e.client
	if k == upstream.ClientGone && e.halfClose == nil {
		e.noteGivingUp()
	}
	if !e.inAttempt {
		e.class, _ = e.classify(k)
	}
	e.abortAttempt(k, err)
	if k == upstream.ClientGone || e.resp.started {
		if e.kind == stats.Internal || e.kind == stats.OK {
			e.kind = k.Stats()
		}
		if c.h3 != nil && c.h3Request.Malformed() {
			e.kind = stats.BadRequest
		}
		if c.stream != nil {
			e.abortStream(k)
			return
		}
		if e.resp.started && k != upstream.ClientGone && (e.resp.framing == framingUnchunked || e.resp.body == http1.UntilClose) {
			c.resetOnClose()
		}
		e.complete()
		c.close()
		return
	}
	e.reject(proxy.RefusalOf(k))
}

// complete records the exchange in the statistics and the access log, and recycles it.
func (e *exchange) complete() {
	if !e.counted {
		e.counted = true
		e.count()
	}
	if e.login.pin != nil {
		e.login.leavePin()
	}
	e.buffer.release()
	e.client.ex = nil
	e.recycle()
}

// count records the exchange in the statistics and the access log.
func (e *exchange) count() {
	l := e.loop
	d := time.Duration(l.lastRead - e.start)
	counted := d
	if e.tunnel.active {
		counted = -1
	}
	o := stats.Outcome{Status: e.resp.status, Kind: e.kind, Class: e.class, Client: e.clientAddr(), Duration: counted, BytesIn: e.req.bytes, BytesOut: e.resp.bytes, End: l.wallTime, Shard: l.shard}
	if e.req.mirrors {
		e.core.SkipMirror()
	}
	if e.routed {
		e.core.Finish(o)
	}
	if e.httpState != nil {
		e.visit.End(&o)
		e.sample.End(&o)
	}
	l.total.Record(o)
	e.record(d)
}

// finish ends an exchange after its complete response, and reuses or closes both connections.
func (e *exchange) finish() {
	c, bc := e.client, e.backend
	e.kind = upstream.OK.Stats()
	e.endAttempt(upstream.OK, nil)
	e.backend, bc.ex = nil, nil
	switch {
	case bc.stream != nil:
		bc.stream.finish(e.attempt.Upstream)
	case !e.resp.reusable || !e.req.done || len(bc.unsent) > 0 || len(bc.in) > 0 || bc.hup || bc.writeIndex != 0:
		bc.close()
	case e.login.pin != nil:
		bc.endTransfer()
		bc.keepPinned(e.login.pin)
	case bc.endpoint.Proxy != "":
		bc.close()
	default:
		bc.endTransfer()
		bc.keepAlive(e.attempt.Upstream)
	}
	if !e.req.done {
		c.expectUnreadBody()
	}
	last, own := e.resp.closeClient || !e.req.done, !e.req.keepAlive && e.req.done
	e.complete()
	if st := c.stream; st != nil {
		st.discarding = true
		st.endResponse()
		return
	}
	if last {
		if own && len(c.unsent) == 0 && !c.readable && c.tls == nil {
			c.close() // the client asked to close and sent nothing more, so lingering is unnecessary
			return
		}
		c.lingeringClose()
		return
	}
	c.state = stateIdle
	if len(c.unsent) > 0 {
		c.armWriteTimeout()
		return
	}
	c.awaitRequest()
}

// resetIdleTimer restarts the route's idle timeout after activity in either direction.
func (e *exchange) resetIdleTimer() {
	e.activeAt = e.loop.now
	d := e.core.Target.Idle
	if e.tunnel.active {
		d = e.core.Target.Upgraded
	}
	if d > 0 && e.handler == nil {
		e.loop.arm(&e.idleTimer, d)
	}
}

func (e *exchange) handleIdleTimeout() {
	switch {
	case e.queued: // the queue has its own timeout
	case e.extendIdleByPing():
	case e.tunnel.active:
		e.tunnel.close(upstream.IdleTimeout)
	default:
		e.fail(upstream.IdleTimeout, errIdle)
	}
}

var errIdle = errors.New("idle timeout")
