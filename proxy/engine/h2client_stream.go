package engine

import (
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// clientStream is one request on an HTTP/2 client connection. It presents itself to the proxying code as an HTTP/1.1
// client, so that both protocols share that code.
type clientStream struct {
	h2Stream
	loop        *loop
	client      *client // presents the stream as an HTTP/1.1 client; allocated once with the stream
	conn        *client // the real connection that carries the stream
	fresh       bool    // the stream is open, but its request has not been processed yet
	verdict     http2.Verdict
	webSocket   bool // the stream is a WebSocket request (RFC 8441)
	discarding  bool // further request data is discarded
	inTrailers  []byte
	overflow    [][]byte // body data that did not fit in client.in
	overflowLen int
	large       bool // growForLargeBody has enlarged the window, and charged it to the growth budget
}

// newStream opens a stream. length is the request's content-length, or -1 if it has none.
func (h *clientH2) newStream(id uint32, end http2.Stream, length int64) *clientStream {
	l := h.loop
	st := l.freeStreams.get()
	if st == nil {
		st = &clientStream{client: l.allocClient()}
	}
	c := st.client
	c.fd, c.idx, c.stream, c.state, c.peer, c.used = noFD, l.takeSlot(slot{client: c}), st, stateHead, h.client.peer, true
	*st = clientStream{} // filled in place, which avoids copying a struct literal
	st.client, st.conn, st.id, st.left, st.gotEnd, st.fresh, st.urgency = c, h.client, id, length, end == http2.Ended, true, http2.DefaultUrgency
	st.sendWin, st.recvWin, st.win = h.peer.window, windowStream, http2.NewWindow(windowStream, l.now)
	if h.streams.n == 0 {
		h.win = http2.NewWindow(h.win.Size, l.now)
	}
	st.loop, st.front = l, st
	h.streams.add(&st.h2Stream)
	if h.phase == phaseHead || h.phase == phaseIdle {
		h.phase = phaseNone
	}
	l.h2.clients.add(&st.h2Stream)
	return st
}

// recycle frees a stream whose request has ended. The how argument says how the stream closed, which determines the
// treatment of frames that arrive for it later.
func (st *clientStream) recycle(how uint32) {
	l, conn, c := st.loop, st.conn, st.client
	h := conn.h2
	h.streams.remove(&st.h2Stream)
	h.recordClosed(st.id&closedIDMask | how)
	st.dropInput()
	if st.large {
		l.engine.growth.Add(-largeBodyCost)
	}
	l.bufs.put(st.inTrailers)
	l.bufs.put(st.outTrailers)
	l.timers.drop(&c.timer)
	c.releaseBuffers()
	l.freeSlot(c.idx)
	c.reset()
	l.h2.clients.remove(&st.h2Stream)
	*st = clientStream{loop: l, client: c}
	l.freeStreams.put(st)
	if h.streams.n == 0 {
		h.markDirty() // schedule a flush, which starts the idle timeout or closes a draining connection
	}
}

// dropInput discards the buffered request body and returns its bytes to the connection window.
func (st *clientStream) dropInput() {
	st.conn.h2.credit(st.conn.h2.repayLent(st.buffered, 0))
	st.unacked += st.buffered
	st.buffered = 0
	st.client.saveInput(nil)
	for _, b := range st.overflow {
		st.loop.bufs.put(b)
	}
	st.overflow, st.overflowLen = nil, 0
}

// start parses the request head at the beginning of the stream's input and starts the exchange.
func (st *clientStream) start() {
	c := st.client
	b := c.takeInput()
	if st.gotEnd && st.buffered == 0 && len(st.inTrailers) == 0 {
		b = http2.WithoutBody(b) // some clients end a GET with an empty DATA frame
	}
	switch st.verdict {
	case http2.TooLarge:
		st.rejectHead(proxy.RefuseReason(http1.HeadTooLarge))
		return
	case http2.Unsupported:
		st.rejectHead(proxy.RefuseProtocol())
		return
	}
	r := &st.loop.tmp.req
	r.Reset()
	n, why := r.Parse(b, &st.loop.limits.Head)
	switch {
	case why == http1.More: // unreachable: the head is complete
		why = http1.BadRequestLine
		fallthrough
	case why != http1.OK && why.Status() == 400:
		st.conn.recordMalformed()
		st.reset(http2.ProtocolError, resetByUs)
		return
	case why != http1.OK:
		st.rejectHead(proxy.RefuseReason(why))
		return
	}
	id := st.id
	rest := c.startExchange(b[:n], b[n:])
	if st.id != id || c.fd < 0 || st.discarding {
		return
	}
	c.saveInput(rest)
	c.readable = true
	c.readLoop()
}

// protoHTTP2 is the protocol name in the access log.
const protoHTTP2 = "HTTP/2.0"

// maxInput limits the request body data in client.in, so that it always fits in the read buffer. Further data goes to
// clientStream.overflow.
const maxInput = readSize / 2

// bufferInput buffers a piece of the request body until the exchange reads it.
func (st *clientStream) bufferInput(p []byte) {
	if len(p) == 0 {
		return
	}
	s := &st.client.sock
	if len(st.overflow) > 0 || len(s.in)+len(p) > maxInput {
		st.bufferOverflow(p)
		return
	}
	s.in = append(st.loop.bufs.grow(s.in, len(p)), p...)
}

func (st *clientStream) bufferOverflow(p []byte) {
	st.overflowLen += len(p)
	if n := len(st.overflow); n == 0 || cap(st.overflow[n-1])-len(st.overflow[n-1]) < len(p) {
		st.overflow = append(st.overflow, st.loop.bufs.get(maxInput))
	}
	last := &st.overflow[len(st.overflow)-1]
	*last = append(*last, p...)
}

// nextInput refills st.client.in from the first overflow buffer if st.client.in is empty.
func (st *clientStream) nextInput() {
	if len(st.client.in) > 0 || len(st.overflow) == 0 {
		return
	}
	st.client.in = st.overflow[0]
	st.overflow = st.overflow[:copy(st.overflow, st.overflow[1:])]
	st.overflowLen -= len(st.client.in)
}

// inputComplete reports whether client.in holds all that remains of the request.
func (st *clientStream) inputComplete() bool { return st.gotEnd && len(st.overflow) == 0 }

// deliverInput lets the exchange read newly arrived request data.
func (st *clientStream) deliverInput() {
	if st.client.state == stateBusy {
		st.client.readable = true
		st.client.readLoop()
	}
}

// read is like sock.read, but returns the stream's buffered input. After END_STREAM it returns empty data, or readEnd
// in a tunnel.
func (st *clientStream) read() ([]byte, readResult) {
	s := &st.client.sock
	st.nextInput()
	switch {
	case len(s.in) > 0:
	case !st.gotEnd:
		s.readable = false
		return nil, readAgain
	case st.client.ex != nil && st.client.ex.tunnel.active:
		return nil, readEnd
	}
	return s.takeInput(), readSome
}

// creditConsumed returns flow-control credit to the client for the request data that has been sent to the backend.
func (st *clientStream) creditConsumed() {
	if st.buffered == 0 || len(st.client.in) > 0 {
		return
	}
	st.credit(st.buffered - st.overflowLen)
}

// maxPadding is the maximum padding in a frame, including the pad length byte.
const maxPadding = 256

// credit returns n consumed bytes to the stream and connection windows, and sends WINDOW_UPDATE frames when they are
// due.
func (st *clientStream) credit(n int) {
	n = min(n, st.buffered)
	st.buffered -= n
	st.unacked += n
	st.win.Consume(n)
	st.conn.h2.win.Consume(n)
	st.conn.h2.credit(st.conn.h2.repayLent(n, st.left))
	if st.win.UpdateDue(st.unacked) && !st.gotEnd && (st.left < 0 || st.left+maxPadding > st.recvWin) {
		st.refillWindow()
	}
}

// credit returns n consumed bytes to the connection window, and sends a WINDOW_UPDATE when one is due.
func (h *clientH2) credit(n int) {
	if h.unacked += n; h.win.UpdateDue(h.unacked) {
		h.growWindow(0)
		h.refillWindow()
	}
}

// fail resets a stream on which the client has violated the protocol. It returns a connection error if the client does
// so too often (CVE-2025-8671).
func (st *clientStream) fail(code http2.ErrCode) http2.ErrCode {
	h := st.conn.h2
	if e := st.client.ex; e != nil {
		e.kind = stats.BadRequest
		e.abandon(upstream.BadRequest)
	}
	st.reset(code, resetByUs)
	return h.chargeReset()
}

// cancel ends the stream and its exchange without sending RST_STREAM.
func (st *clientStream) cancel(k upstream.Kind) {
	if e := st.client.ex; e != nil {
		if e.tunnel.active {
			k = upstream.OK // not an error: browsers close WebSockets by resetting the stream
		}
		if k == upstream.ClientGone {
			e.noteGivingUp()
		}
		e.kind = k.Stats()
		e.abandon(k)
	}
	st.recycle(resetByPeer)
}

// abandon ends the exchange without sending anything more to the client.
func (e *exchange) abandon(k upstream.Kind) {
	e.abortAttempt(k, nil)
	e.complete()
}

// abortStream ends the exchange and resets its HTTP/2 stream. A gRPC call whose response has started gets error
// trailers instead, if possible.
func (e *exchange) abortStream(k upstream.Kind) {
	l := e.loop
	st, f := e.client.stream, proxy.GRPCAbort(k)
	call := f != nil && e.resp.started && !e.tunnel.active && len(st.client.unsent) == 0 && e.req.isGRPC()
	e.complete()
	if !call {
		st.reset(resetCode(k), resetByUs)
		return
	}
	status, message := f.GRPCTrailer()
	l.tmp.local.Reset()
	l.tmp.local.Add([]byte("grpc-status"), []byte(status))
	l.tmp.local.Add([]byte("grpc-message"), []byte(message))
	st.writeHeaders(0, l.tmp.local.Fields(), -1, http2.Ended)
	st.discarding = true
	st.endResponse()
}

// extendIdleByPing treats the client's last PING as activity for a response that has started, and reports whether that
// postponed the idle timeout. gRPC clients send keep-alive PINGs while they wait for the next message.
func (e *exchange) extendIdleByPing() bool {
	if e.client.stream == nil || !e.resp.started || e.tunnel.active {
		return false
	}
	at := e.client.connection().h2.lastPing
	if at == 0 || at+int64(e.core.Target.Idle) <= e.loop.now {
		return false
	}
	e.loop.timers.set(&e.idleTimer, at+int64(e.core.Target.Idle))
	return true
}

// reset sends RST_STREAM and recycles the stream. Its exchange must have ended.
func (st *clientStream) reset(code http2.ErrCode, how uint32) {
	st.conn.h2.writeReset(st.id, code)
	st.recycle(how)
}

// cancelStreams cancels all streams of the connection without sending any frames for them.
func (h *clientH2) cancelStreams(k upstream.Kind) {
	for s := range h.streams.all {
		s.front.cancel(k)
	}
}

// resetCode returns the RST_STREAM error code for an exchange that failed with k.
func resetCode(k upstream.Kind) http2.ErrCode {
	switch k {
	case upstream.ClientGone, upstream.IdleTimeout, upstream.TotalTimeout:
		return http2.Cancel
	case upstream.BadRequest:
		return http2.ProtocolError
	}
	return http2.InternalError
}
