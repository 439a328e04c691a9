package engine

import (
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// backendStream is a request on an HTTP/2 backend connection. Its exchange sees it as a backendConn that delivers an
// HTTP/1.1 response.
type backendStream struct {
	h2Stream
	loop    *loop
	backend *backendConn // the backend connection that the exchange sees; allocated once with the stream
	conn    *backendConn // the real connection; nil before the stream is opened and after it is closed
	group   *connGroup   // the connection group in which the stream is waiting for a connection, or nil
	sentEnd bool         // END_STREAM has been sent

	// The following fields hold the backend's response, converted to HTTP/1.1.
	in          []byte // in[off:] has not been read by the exchange
	off         int
	chunkAt     int // offset of the last chunk in the buffer, if chunk > 0
	chunk       int // length of the last chunk in the buffer, or 0
	framing     http2.Framing
	interim     int
	gotHead     bool // the final response headers have arrived
	headersOnly bool // the response headers ended the stream and had no content-length

	broken   bool // the stream has failed (see the kind and err fields); only buffered input remains
	canceled bool // the backend sent RST_STREAM with CANCEL
	lost     bool // the stream failed because its connection was closed
	kind     upstream.Kind
	err      error
}

func (b *backendPool) newStream(e *exchange) *backendStream {
	l := b.loop
	bs := b.freeStreams.get()
	if bs == nil {
		bs = &backendStream{backend: l.allocBackend()}
	}
	bc := bs.backend
	bc.stream, bc.fd, bc.idx, bc.endpoint = bs, noFD, l.takeSlot(slot{backend: bc}), e.attempt.Endpoint
	bs.loop, bs.back, bs.left, bs.urgency = l, bs, -1, http2.DefaultUrgency
	bc.ex, e.backend = e, bc
	return bs
}

// sendAttemptH2 is like sendAttempt, but for an HTTP/2 backend.
func (e *exchange) sendAttemptH2(rest []byte, parsed bool) ([]byte, bool) {
	l := e.loop
	if p := l.backends.groups[groupKeyOf(e)]; p != nil && p.waiting.n == 0 {
		if conn := p.available(); conn != nil {
			l.backends.newStream(e).open(conn)
			if out, ok := e.sendRequest(rest, parsed); ok {
				return out, true
			}
			e.closeBackend()
			e.endAttempt(upstream.ConnectFailed, errHead)
			return rest, false
		}
	}
	if err := l.backends.awaitConn(e); err != nil {
		e.lastFailure = upstream.DialKind(err)
		e.endAttempt(e.lastFailure, err)
		return rest, false
	}
	return rest, true
}

// open assigns the stream an ID on conn, which must have capacity.
func (bs *backendStream) open(conn *backendConn) {
	h := conn.h2
	bs.backend.reused = h.lastID > 0
	h.lastID = (h.lastID + 1) | 1 // client-initiated stream IDs are odd, so take the next odd number
	bs.conn, bs.id = conn, h.lastID
	bs.sendWin, bs.recvWin, bs.win = h.peer.window, windowResponse, http2.NewWindow(windowResponse, bs.loop.now)
	h.streams.add(&bs.h2Stream)
	h.silent = true
}

// detach removes a closed stream from its connection.
func (bs *backendStream) detach() {
	conn := bs.conn
	if conn == nil {
		return
	}
	h := conn.h2
	h.streams.remove(&bs.h2Stream)
	grown := bs.win.Size - windowResponse
	h.growth -= grown
	bs.loop.engine.growth.Add(-grown)
	bs.conn = nil
	if h.streams.n == 0 || h.group.waiting.n > 0 {
		h.markDirty() // schedule a flush, which updates the timer and serves waiting exchanges
	}
}

// close recycles the stream. If the stream is still open, the backend is sent RST_STREAM.
func (bs *backendStream) close() {
	l := bs.loop
	if p := bs.group; p != nil {
		bs.dequeue()
		p.dropIfUnused()
	}
	if conn := bs.conn; conn != nil {
		if !bs.gotEnd || !bs.sentEnd {
			conn.h2.writeReset(bs.id, http2.Cancel)
		}
		bs.detach()
	}
	bc := bs.backend
	l.bufs.put(bs.in)
	l.bufs.put(bs.outTrailers)
	l.timers.drop(&bc.timer)
	bc.releaseBuffers()
	l.freeSlot(bc.idx)
	bc.reset()
	l.h2.backends.remove(&bs.h2Stream)
	*bs = backendStream{loop: l, backend: bc}
	l.backends.freeStreams.put(bs)
}

// finish closes the stream after its exchange has received the complete response.
func (bs *backendStream) finish(up *upstream.Upstream) {
	if conn := bs.conn; conn != nil && up.Endpoint() != bs.backend.endpoint {
		conn.h2.goingAway = true // open no more streams here, because the backend's endpoint has changed
	}
	if bs.conn != nil && !bs.gotEnd && bs.sentEnd {
		bs.loop.arm(&bs.backend.timer, trailingWait) // END_STREAM may follow in a separate frame
		return
	}
	bs.close()
}

// markBroken records that the stream has failed. Its exchange sees the error after reading the buffered input.
func (bs *backendStream) markBroken(k upstream.Kind, err error) {
	if bs.backend.ex == nil {
		bs.backend.close()
		return
	}
	bs.broken, bs.kind, bs.err = true, k, err
	bs.loop.h2.backends.add(&bs.h2Stream)
}

// fail resets a stream on which the backend has violated the protocol.
func (bs *backendStream) fail(code http2.ErrCode) {
	bs.conn.h2.writeReset(bs.id, code)
	bs.detach()
	bs.markBroken(upstream.BadResponse, errBadResponse)
}

// handleBrokenStream retries or fails the exchange after its backend stream broke.
func (bc *backendConn) handleBrokenStream() {
	bs := bc.stream
	switch bs.kind {
	case upstream.BadResponse:
		bc.ex.fail(bs.kind, bs.err)
	case upstream.ConnectFailed:
		bc.ex.retryUnprocessed(bs.err)
	case upstream.HTTP1Required:
		if bs.lost {
			bc.ex.downgradeLost()
			return
		}
		bc.ex.downgrade()
	default:
		if e := bc.ex; bs.canceled && e.client.multiplexed() && !e.resp.started {
			e.forwardCancel(bs.err)
			return
		}
		bc.handleLoss(bs.err)
	}
}

// forwardCancel passes a backend's RST_STREAM CANCEL on to an HTTP/2 or HTTP/3 client. A gRPC server sends that when a
// call's deadline expires, and a 502 would make the client treat the service as unavailable.
func (e *exchange) forwardCancel(err error) {
	c, st := e.client, e.client.stream
	e.abortAttempt(upstream.Reset, err)
	e.kind = upstream.Reset.Stats()
	e.complete()
	if st != nil {
		st.reset(http2.Cancel, resetByUs)
		return
	}
	c.h3Request.Cancel()
	c.close()
}

// read is like sock.readInto, but reads from the stream's buffered response.
func (bs *backendStream) read(buf []byte) ([]byte, readResult) {
	bc := bs.backend
	k := len(bc.in)
	n := copy(buf[k:], bs.in[bs.off:])
	if n == 0 {
		bc.readable = false
		if bs.broken {
			return nil, readError
		}
		return nil, readAgain
	}
	bs.chunk = 0
	if bs.off += n; bs.off == len(bs.in) {
		bs.loop.bufs.put(bs.in)
		bs.in, bs.off = nil, 0
		bs.credit(bs.buffered)
	} else {
		bs.credit(min(n, bs.buffered))
	}
	return bc.prependInput(buf[:k+n]), readSome
}

// credit records that n bytes of the response were consumed, and sends a WINDOW_UPDATE when one is due.
func (bs *backendStream) credit(n int) {
	bs.buffered -= n
	bs.unacked += n
	bs.win.Consume(n)
	if bs.win.UpdateDue(bs.unacked) && !bs.gotEnd && bs.conn != nil {
		bs.refillWindow()
	}
}

// bufferInput appends p to the response data that the exchange has yet to read.
func (bs *backendStream) bufferInput(p []byte) {
	bs.growInput(len(p))
	bs.in = append(bs.in, p...)
}

func (bs *backendStream) growInput(n int) {
	if need := len(bs.in) + n; cap(bs.in) < need {
		size := need - bs.off
		if size > windowResponse {
			size += size / 2 // grow geometrically, or each frame would copy the whole buffer
		}
		b := append(bs.loop.bufs.get(size), bs.in[bs.off:]...)
		bs.loop.bufs.put(bs.in)
		bs.chunkAt -= bs.off
		bs.in, bs.off = b, 0
	}
}

// bufferBody buffers a piece of the response body. In a chunked body it extends the last unread chunk, because one
// chunk per tiny DATA frame would multiply the memory use.
func (bs *backendStream) bufferBody(p []byte) {
	l := bs.loop
	if len(p) == 0 {
		return
	}
	if bs.framing != http2.Chunked {
		bs.bufferInput(p)
		return
	}
	bs.growInput(len(p) + 16)
	old := bs.chunk
	bs.chunk += len(p)
	l.tmp.number = http1.AppendChunkHead(l.tmp.number[:0], bs.chunk)
	if old == 0 {
		bs.chunkAt = len(bs.in)
		bs.in = append(bs.in, l.tmp.number...)
	} else {
		from, to := len(bs.in)-len(crlf)-old, bs.chunkAt+len(l.tmp.number)
		bs.in = bs.in[:to+old]
		if from != to { // the chunk size now has more digits, so move the chunk's data
			copy(bs.in[to:], bs.in[from:from+old])
		}
		copy(bs.in[bs.chunkAt:], l.tmp.number)
	}
	bs.in = append(append(bs.in, p...), crlf...)
}

// endBody appends the last chunk and the trailer section, which includes the blank line. It does nothing unless the
// body is chunked.
func (bs *backendStream) endBody(section []byte) {
	if bs.framing != http2.Chunked {
		return
	}
	bs.bufferInput(lastChunkHead)
	bs.bufferInput(section)
}
