package engine

import (
	"encoding/binary"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file handles the stream-level frames that a backend sends.

// handleFrames handles the complete frames in b until the work budget is exhausted, and saves the rest.
func (h *backendH2) handleFrames(b []byte) {
	h.silent = false
	h.beginRead()
	var f inFrame
	ok, code := h.nextFrame(&b, &f)
	for ; ok; ok, code = h.nextFrame(&b, &f) {
		if code = h.handleFrame(&f); code != http2.NoError {
			break
		}
	}
	if code != http2.NoError {
		h.fail(code)
		return
	}
	h.endRead(b)
	h.armTimer()
	h.loop.runBackendStreams()
}

// handleFrame handles one validated frame. Any result other than NoError is a connection error.
func (h *backendH2) handleFrame(f *inFrame) http2.ErrCode {
	switch f.Type {
	case http2.Data:
		return h.handleData(f)
	case http2.Headers, http2.Continuation:
		if h.block.id != 0 {
			return http2.NoError
		}
		return h.handleHeaders(f.Stream, f.payload)
	case http2.WindowUpdate:
		s, code := h.handleWindowUpdate(f)
		if s == nil {
			return code
		}
		s.back.fail(code)
		return http2.NoError
	case http2.ResetStream:
		return h.handleReset(f)
	case http2.GoAway:
		return h.handleGoAway(f)
	case http2.Priority:
		if f.Length != 5 {
			return http2.FrameSizeError
		}
	}
	return h.handleControl(f)
}

func (h *backendH2) stream(id uint32) *backendStream {
	if s := h.streams.get(id); s != nil {
		return s.back
	}
	return nil
}

// handleHeaders handles a complete header block: an interim response, a final response or trailers.
func (h *backendH2) handleHeaders(id uint32, block []byte) http2.ErrCode {
	l := h.loop
	bs := h.stream(id)
	if bs != nil && bs.gotHead {
		l.tmp.head.ResetTrailer(l.limits.Head.Trailer)
	} else {
		l.tmp.head.ResetResponse(l.engine.responseLimits.Head)
	}
	if code := h.decodeBlock(block); code != http2.NoError {
		return code
	}
	h.onlyPings = false
	if h.phase == phaseHead {
		h.phase = phaseNone
	}
	switch {
	case bs == nil: // the stream is already closed
		return h.charge(1)
	case bs.gotEnd:
		bs.fail(http2.StreamClosed)
	case bs.backend.ex == nil: // the exchange has already finished
		bs.gotEnd = h.block.endStream
		bs.backend.close()
	case bs.gotHead:
		bs.handleTrailers()
	default:
		bs.handleResponse()
	}
	return http2.NoError
}

func (bs *backendStream) handleResponse() {
	l, h := bs.loop, bs.conn.h2
	end := http2.Open
	if h.block.endStream {
		end = http2.Ended
	}
	status, head, framing, v := l.tmp.head.Response(end, bs.backend.ex.req.verb == http1.HEAD)
	if status/100 == 1 {
		if bs.interim++; bs.interim > maxInterim {
			v = http2.Malformed
		}
	}
	if v != http2.Valid {
		bs.fail(http2.ProtocolError)
		return
	}
	h.effort.earn(effortPerUse, effortBurst)
	bs.bufferInput(head)
	l.h2.backends.add(&bs.h2Stream)
	if status/100 == 1 {
		return
	}
	bs.gotHead, bs.framing, bs.left = true, framing, -1
	bs.headersOnly = h.block.endStream && l.tmp.head.Length() < 0
	if framing != http2.NoBody {
		bs.left = l.tmp.head.Length()
	}
	if bs.gotEnd = h.block.endStream; bs.gotEnd {
		bs.backend.ex.readGRPCStatus(head)
	}
}

func (bs *backendStream) handleTrailers() {
	section, v := bs.loop.tmp.head.Trailer()
	if !bs.conn.h2.block.endStream || v != http2.Valid || bs.left > 0 {
		bs.fail(http2.ProtocolError)
		return
	}
	bs.gotEnd = true
	bs.backend.ex.readGRPCStatus(section)
	bs.endBody(section)
	bs.loop.h2.backends.add(&bs.h2Stream)
}

func (h *backendH2) handleData(f *inFrame) http2.ErrCode {
	p, size := f.payload, f.Length
	if h.unacked += size; h.unacked >= windowBackendConn/2 {
		h.refillConnWindow()
	}
	h.onlyPings = false
	end := f.Flags&http2.FlagEndStream != 0
	bs := h.stream(f.Stream)
	if bs == nil {
		return h.charge(1)
	}
	bs.recvWin -= int64(size)
	switch {
	case len(p) == 0 && !end: // the frame has only padding, so there is no data to pass on
		bs.buffered += size
		bs.credit(size)
		return h.charge(1)
	case bs.gotEnd:
		bs.fail(http2.StreamClosed)
	case bs.backend.ex == nil:
		bs.gotEnd = end && len(p) == 0
		bs.backend.close()
	case bs.recvWin < 0:
		bs.fail(http2.FlowControlError)
	case !bs.gotHead || bs.framing == http2.NoBody && len(p) > 0:
		bs.fail(http2.ProtocolError)
	case bs.left >= 0 && int64(len(p)) > bs.left: // the body is longer than content-length (RFC 9113 §8.1.1)
		bs.fail(http2.ProtocolError)
	default:
		bs.buffered += size
		if bs.left >= 0 {
			bs.left -= int64(len(p))
		}
		bs.bufferBody(p)
		if end && bs.left > 0 {
			bs.fail(http2.ProtocolError)
			break
		}
		if bs.gotEnd = end; end {
			bs.endBody(crlf)
		}
		h.loop.h2.backends.add(&bs.h2Stream)
	}
	return http2.NoError
}

var crlf = []byte("\r\n") // read-only

func (h *backendH2) handleReset(f *inFrame) http2.ErrCode {
	bs := h.stream(f.Stream)
	if bs == nil {
		return h.charge(1)
	}
	code := http2.ErrCode(binary.BigEndian.Uint32(f.payload))
	bs.detach()
	switch {
	case bs.backend.ex == nil:
		bs.backend.close()
	case bs.gotEnd: // the response is complete, and the backend does not need the rest of the request (RFC 9113 §8.1)
		bs.backend.releaseUnsent()
		bs.backend.timer.deadline = 0
	case code == http2.RefusedStream && !bs.gotHead && bs.interim == 0:
		bs.markBroken(upstream.ConnectFailed, errRefused)
	case code == http2.HTTP11Required && !bs.gotHead:
		bs.markBroken(upstream.HTTP1Required, upstream.ErrHTTP1Required)
	default:
		bs.canceled = code == http2.Cancel
		bs.markBroken(upstream.Reset, errLostStream)
	}
	return http2.NoError
}

func (h *backendH2) handleGoAway(f *inFrame) http2.ErrCode {
	h.goingAway = true
	last := http2.Uint31(f.payload)
	kind, err := upstream.ConnectFailed, errRefused
	if http2.ErrCode(binary.BigEndian.Uint32(f.payload[4:])) == http2.HTTP11Required {
		h.wantsHTTP1 = true
		h.backend.endpoint.Downgrade()
		kind, err = upstream.HTTP1Required, upstream.ErrHTTP1Required
	}
	for s := range h.streams.all {
		if s.id > last { // the backend has not processed this stream (RFC 9113 §6.8)
			s.back.detach()
			s.back.markBroken(kind, err)
		}
	}
	h.markDirty() // schedule a flush, which closes the connection if no streams remain
	return h.charge(effortSettings)
}
