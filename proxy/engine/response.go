package engine

import (
	"errors"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// maxInterim limits the number of 1xx responses per request.
const maxInterim = 16

// response holds the response state of an exchange: how much of the backend's response has been forwarded to the
// client.
type response struct {
	ex        *exchange
	status    int
	started   bool // the final head has been written to the client
	loops     bool // see upstream.Outcome.Loop
	interim   int  // number of 1xx responses so far
	firstByte time.Duration
	headAt    int64        // loop time at which the final head arrived; 0 before
	fault     http1.Reason // the parse error in a response head that was repaired
	altSvc    int32        // the HTTP/3 port to advertise, or altSvcNone or altSvcClear

	body    http1.Body
	left    int64 // unread bytes of a body with a Content-Length
	bytes   uint64
	framing reframing
	filter  proxy.BodyFilter // transforms the body, or nil

	flushTimer *timer // nil until the body filter first buffers data

	reusable    bool // the backend connection can carry another request
	closeClient bool // the client connection closes after this response
	socketLent  bool // see exchange.lendSocket
}

// parseHead parses and handles the response head at the start of b. For a 1xx response, it returns the length of the
// head. For a final response, it returns the negated length and leaves the rewritten HTTP/1.1 head in scratch.out. The
// bool is false if the caller must stop, for example because the head is incomplete or the exchange has ended.
func (resp *response) parseHead(b []byte) (int, bool) {
	l, e := resp.ex.loop, resp.ex
	bc, r := e.backend, &l.tmp.resp
	r.Reset()
	n, why := r.Parse(b, e.req.verb, &l.engine.responseLimits)
	if why.Refused() {
		n, why = resp.repairHead(b, why)
	}
	switch {
	case why == http1.More:
		bc.saveInput(b)
		return 0, false
	case why != http1.OK:
		e.fail(upstream.BadResponse, why.Err())
		return 0, false
	case r.Status == 101:
		e.tunnel.start(b, n)
		return 0, false
	case r.Interim():
		return n, resp.forwardInterim()
	}
	if e.login.holdResponse(r) {
		bc.saveInput(b)
		return 0, false
	}
	if !e.servedLocally() && (e.retryAfterStatus(r.Status) || resp.replace(r)) {
		return 0, false
	}
	if e.req.saving && !e.req.mirrors {
		e.req.dropSaved() // no retry can follow, and a streaming response may last for hours
	}
	if st := e.client.stream; st != nil && st.webSocket && r.Status/100 == 2 {
		resp.status = r.Status
		e.abortAttempt(upstream.OK, nil)
		e.reject(proxy.RefuseNoSocket())
		return 0, false
	}
	bc.timer.deadline = 0
	resp.status, resp.body, resp.left = r.Status, r.Body, r.Length
	if !e.servedLocally() {
		resp.recordHead(r)
	}
	resp.closeClient = !e.req.keepAlive || !e.req.done || e.client.draining() && !(e.login.hasTurn && e.login.pin.LoggingIn())
	resp.framing = framingKept
	switch {
	case r.Body == http1.UntilClose && e.req.minor == 1:
		resp.framing = framingChunked
		r.Body = http1.ByChunks
	case r.Body == http1.ByChunks && e.req.minor == 1 && (r.BareLines() || e.handler != nil): // re-chunk a mounted handler's body so that the statistics count only the payload
		resp.framing = framingChunked
	case r.Body == http1.UntilClose:
		resp.closeClient = true
	case r.Body == http1.ByChunks && e.req.minor == 0:
		resp.framing, resp.closeClient = framingUnchunked, true
		r.Body = http1.UntilClose
	}
	if resp.body == http1.ByChunks {
		e.respChunks.Reset(&l.limits.Head)
		if !e.attempt.Endpoint.Strict {
			e.respChunks.Lenient(r.BareLines())
		}
	}
	l.addDate(r)
	if e.resp.altSvc != altSvcNone {
		e.replaceAltSvc(r)
	}
	if e.client.stream != nil {
		r.Body = resp.body
	}
	if e.servedLocally() {
		resp.filter = e.core.EditResponse(r, nil)
	} else {
		resp.filter = e.core.EditResponse(r, e.attempt.Upstream)
		resp.loops = e.core.Sender != 0 && e.redirectsToItself(r)
		resp.setStickyCookie(r)
		e.core.GrantPass(r)
	}
	if resp.filter != nil {
		resp.frameFiltered(r)
	}
	if e.client.stream != nil {
		resp.writeHeadH2(r)
		return -n, true
	}
	opts := http1.Conn(0)
	switch {
	case resp.closeClient:
		opts = http1.Close
	case e.req.minor == 0:
		opts = http1.Persist
	}
	if l.tmp.out, why = r.Append(l.tmp.out[:0], opts); why != http1.OK {
		e.fail(upstream.BadResponse, why.Err())
		return 0, false
	}
	e.trimProbe()
	l.tmp.bodyAt = cap(l.buf[headroom:]) - cap(b) + n
	resp.started = true
	return -n, true
}

// recordHead records what a final response reveals about the backend and its connection.
func (resp *response) recordHead(r *http1.Response) {
	e := resp.ex
	bc := e.backend
	e.stopWaiting()
	if e.halfClose != nil && e.halfClose.after >= impatience { // the client has given up
		e.core.FreeSlot(admission.Failed, e.loop.wallTime)
	}
	e.core.Responded(r.Status, e.loop.wallTime)
	resp.firstByte, resp.headAt = e.attempt.ElapsedAt(e.loop.wallTime), e.loop.lastRead
	resp.reusable = r.KeepAlive() && resp.fault == http1.OK && e.req.done && len(bc.unsent) == 0 // do not reuse the connection after an early response; the backend may close it
	if d, ok := r.KeepAliveTimeout(); ok {
		bc.endpoint.RecordKeepAlive(d)
	}
	if e.login.pin != nil || r.Status == http.StatusUnauthorized {
		e.login.handleResponse(r)
	}
}

// replace discards the backend's response if the route has a replacement for it, and reports whether it did. It
// overwrites scratch.req.
func (resp *response) replace(r *http1.Response) bool {
	e := resp.ex
	f := e.core.Replacement(r, e.attempt.Upstream, func() *http1.Request {
		e.req.reparse() // cannot fail: the head was accepted before
		return &e.loop.tmp.req
	})
	if f == nil {
		return false
	}
	resp.status, resp.started = r.Status, true // lets endAttempt record the backend's original status
	e.endAttempt(upstream.OK, nil)
	resp.started = false
	e.closeBackend()
	e.reject(f)
	return true
}

// repairHead leniently parses a response head that the strict parser rejected, if the head is unambiguous and the pool
// allows it.
func (resp *response) repairHead(b []byte, refused http1.Reason) (int, http1.Reason) {
	l, e := resp.ex.loop, resp.ex
	if e.attempt.Endpoint.Strict || e.backend.stream != nil {
		return 0, refused
	}
	n, why := l.tmp.resp.ParseLenient(b, e.req.verb, &l.engine.responseLimits, &l.tmp.clean, refused)
	if why == http1.OK {
		resp.fault = refused
	}
	return n, why
}

// repairError returns the protocol violation that was repaired in a complete response, or nil. A violation also
// prevents reuse of the connection.
func (resp *response) repairError() error {
	why := resp.fault
	if why == http1.OK && resp.body == http1.ByChunks {
		why = resp.ex.respChunks.Fault()
	}
	if why == http1.OK {
		return nil
	}
	resp.reusable = false
	return why.Err()
}

// forwardInterim forwards a 1xx response, such as 103 Early Hints. It reports whether the exchange continues.
func (resp *response) forwardInterim() bool {
	l, e := resp.ex.loop, resp.ex
	if resp.interim++; resp.interim > maxInterim {
		e.fail(upstream.BadResponse, errors.New("too many interim responses"))
		return false
	}
	r := &l.tmp.resp
	if r.Status == 100 {
		if e.req.expect && !e.req.done {
			bc := e.backend
			e.sendContinue()
			return e.backend == bc && bc.ex == e
		}
		return true
	}
	if e.req.minor == 0 {
		return true
	}
	if e.client.stream != nil {
		e.client.stream.writeHeaders(r.Status, r.Fields(), -1, http2.Open)
		return true
	}
	var why http1.Reason
	if l.tmp.out, why = r.Append(l.tmp.out[:0], 0); why != http1.OK {
		return true // drop a 1xx response that cannot be serialized; it is optional
	}
	e.trimProbe()
	if !e.client.write(l.tmp.out) {
		e.fail(upstream.ClientGone, nil)
		return false
	}
	return true
}

// reframing describes how the framing of a response body changes between backend and client.
type reframing uint8

const (
	framingKept      reframing = iota
	framingChunked             // the decoded body is sent in chunks
	framingUnchunked           // the decoded body is sent without chunks, for HTTP/1.0 and HTTP/2
)

// setStickyCookie adds the sticky cookie to the response head, if one is needed.
func (resp *response) setStickyCookie(r *http1.Response) {
	e := resp.ex
	if v := e.core.AppendCookie(e.loop.tmp.header[:0], e.attempt.Upstream); len(v) > 0 {
		e.loop.tmp.header = v
		r.Add(nameSetCookie, v) // cannot fail: package state has validated the cookie settings
	}
}

var nameSetCookie = []byte("Set-Cookie") // read-only
