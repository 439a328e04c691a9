package engine

import (
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// startExchange routes and dispatches the request in scratch.req. It returns the unconsumed input, or nil if the
// connection is closing.
func (c *client) startExchange(head, rest []byte) []byte {
	l := c.loop
	r := &l.tmp.req
	l.total.Begin(l.shard)
	e := l.newExchange(c, head)
	e.req.keepAlive = e.req.keepAlive && c.h3 == nil // an HTTP/3 stream carries only one request
	if f := proxy.RefuseVerb(r.Verb); f != nil {
		return e.rejectEarly(f, rest)
	}
	if f := proxy.LastHop(r); f != nil {
		return e.rejectEarly(f, rest)
	}
	if c.stream != nil && c.stream.webSocket && !e.req.upgrade {
		return e.rejectEarly(proxy.RefuseProtocol(), rest)
	}
	e.origin.Peer, e.origin.TLS, e.origin.HTTP2 = c.peer, c.isTLS(), c.stream != nil
	l.proxy.Identify(&e.origin, r)
	if t := c.connection().tls; t != nil {
		e.origin.Link = t.conn
		e.origin.Linked = t.linked
	} else if c.h3 != nil {
		e.origin.Link, e.origin.HTTP3 = c.h3.conn, true
		e.origin.Linked = c.h3.conn.Began
	}
	e.req.grpc = r.Verb == http1.POST && c.multiplexed() && proxy.IsGRPC(unsafeString(r.Get(http1.ContentType)))
	e.chooseAltSvc()
	e.buildMatch()
	refusal := l.proxy.Route(&e.core, &l.tmp.match)
	e.visit = l.proxy.BeginVisit(&l.tmp.match, refusal, l.wallTime)
	e.sample = l.proxy.BeginSample(&e.core, &l.tmp.match, &r.Head, l.wallTime)
	if refusal != nil {
		return e.rejectEarly(refusal, rest)
	}
	e.routed = true
	if d := e.core.Target.ClientTimeouts().Write; d > 0 {
		c.writeTimeout = d
		if c.stream != nil {
			h := c.connection().h2
			h.writeTimeout = max(h.writeTimeout, d)
		}
	}
	return e.admit(rest, true)
}

// admit runs the actions of the request's route, and then dispatches it. Its parameters and result are the same as those
// of tryBackends.
func (e *exchange) admit(rest []byte, parsed bool) []byte {
	f := e.loop.proxy.Admit(&e.core, &e.loop.tmp.match, &e.origin)
	if f == proxy.Undecided {
		if f = e.awaitDecision(); f == nil {
			return rest
		}
	}
	if f != nil {
		return e.rejectEarly(f, rest)
	}
	return e.dispatch(rest, parsed)
}

// reroute routes a request again if a change has taken its backends away. If it returns true, the caller must call admit.
func (e *exchange) reroute() bool {
	l := e.loop
	if e.relay != nil || e.login.pin != nil || !l.proxy.Stranded(&e.core) {
		return false
	}
	if e.req.reparse() != http1.OK {
		return false
	}
	e.buildMatch()
	if !l.proxy.Reroute(&e.core, &l.tmp.match, l.wallTime) {
		return false
	}
	e.buffer.release()
	e.buffer = bodyBuffer{ex: e}
	e.attempt = upstream.Attempt{}
	e.class = 0
	e.waited = false
	e.req.mirrors = false
	e.req.saving = false
	e.totalTimer.deadline = 0
	e.idleTimer.deadline = 0
	return true
}

// buildMatch fills scratch.match with the routing attributes of the request in scratch.req.
func (e *exchange) buildMatch() {
	l := e.loop
	r := &l.tmp.req
	l.tmp.values.req, l.tmp.values.trace = r, &e.trace
	l.tmp.match = route.Request{} // filled in place, which avoids copying a struct literal
	m := &l.tmp.match
	m.Method, m.Host, m.Path, m.Query = unsafeString(r.Method), unsafeString(r.Host), unsafeString(r.Path), unsafeString(r.Query)
	m.Header, m.Client, m.Relayed = &l.tmp.values, e.origin.Addr, r.Relayed()
	m.HTTPS = e.origin.Scheme(m) == "https"
	c := e.client.connection()
	if s := c.via.settings.Load(); s.Listeners != nil {
		c.matchListener(s, m)
	}
	if e.origin.TLS && l.proxy.HasTCPStreams() && c.belongsToStream(m) {
		m.Stray = route.Misdirected
	}
}

// awaitDecision parks the exchange while a worker runs a slow action, such as a password check. If the work cannot be
// queued, it returns the error response instead.
func (e *exchange) awaitDecision() *proxy.Refusal {
	f := e.loop.proxy.Decide(&e.core, func(d *proxy.Decision) { e.loop.post(func() { e.handleDecision(d) }) })
	if f == nil {
		e.queued = true
		e.markBusy()
	}
	return f
}

// handleDecision resumes the exchange with a worker's result.
func (e *exchange) handleDecision(d *proxy.Decision) {
	if !e.core.Awaits(d) {
		return // ignore a late decision: the request has ended, and e may have been reused
	}
	defer e.loop.contain(e.client, nil)
	e.queued = false
	if why := e.req.reparse(); why != http1.OK {
		e.fail(upstream.BadRequest, why.Err())
		return
	}
	e.buildMatch()
	f := e.loop.proxy.ContinueActions(&e.core, &e.loop.tmp.match, d)
	if f == proxy.Undecided {
		if f = e.awaitDecision(); f == nil {
			return
		}
	}
	if f != nil {
		e.reject(f)
		return
	}
	c := e.client
	c.resumeInput(e.dispatch(c.takeInput(), false))
}

// dispatch passes an accepted request to an in-process handler, a directory or a backend. Its parameters and result are the same as
// those of tryBackends.
func (e *exchange) dispatch(rest []byte, parsed bool) []byte {
	if e.handler = e.loop.proxy.Handler(e.core.Target.Kind); e.handler != nil {
		return e.sendToHandler(rest, parsed)
	}
	if e.core.ServesFiles() {
		return e.sendFile(rest, parsed)
	}
	if f := e.loop.proxy.CheckCookie(&e.core, &e.loop.tmp.match, e.loop.wallTime); f != nil {
		return e.rejectEarly(f, rest)
	}
	e.recognize()
	e.core.Protect(&e.loop.tmp.match, e.loop.wallTime)
	e.req.mirrors = !e.req.upgrade && e.core.ShouldMirror()
	if e.req.mirrors && e.loop.memoryScarce {
		e.req.mirrors = false
		e.core.SkipMirror()
	}
	e.req.saving = !e.req.done && (e.req.mirrors || e.core.KeepsBody())
	if e.req.mirrors && e.req.done {
		e.req.mirror()
	}
	e.markBusy()
	if !e.req.done && e.buffer.start(rest) {
		return rest
	}
	return e.forward(rest, parsed)
}

// forward sends the request to a backend. For connection-based authentication, it prefers the backend to which the
// client has already authenticated. Its parameters and result are the same as those of tryBackends.
func (e *exchange) forward(rest []byte, parsed bool) []byte {
	if p := e.client.connection().pins; p != nil {
		p.Guide(&e.core, e.login.step)
	}
	return e.tryBackends(rest, parsed)
}

// markBusy puts the client in stateBusy and starts the route's total timeout.
func (e *exchange) markBusy() {
	if d := e.core.Target.Total; d > 0 && e.totalTimer.deadline == 0 {
		e.loop.arm(&e.totalTimer, d)
	}
	e.client.state = stateBusy
	e.client.timer.deadline = 0
}

// waitInQueue parks the exchange until a backend has capacity or the queue timeout expires.
func (e *exchange) waitInQueue() {
	e.queued, e.waited = true, true
	e.loop.arm(&e.client.timer, e.core.QueueWait())
}

// noteGivingUp tells the pool's queue that the client has left, if the request waited there and has no response yet.
func (e *exchange) noteGivingUp() {
	if e.waited && !e.resp.started {
		e.core.Target.Runtime.GaveUp(time.Duration(e.loop.now - e.start))
	}
}

// leaveQueue resumes a queued exchange that has been assigned a backend.
func (e *exchange) leaveQueue(t *upstream.Ticket, a upstream.Attempt) {
	if !e.core.Resume(t, a) {
		return // the request has ended, and e may have been reused
	}
	e.queued = false
	e.client.timer.deadline = 0
	e.retryNextBackend()
}

func (e *exchange) handleQueueTimeout() {
	e.queued = false
	e.core.Leave()
	e.reject(e.core.QueueTimeout())
}
