package engine

import (
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file handles the stream-level frames that a client sends.

// These flags record how a stream ended. They are stored in the top bits of the entries in clientH2.closed.
const (
	closedNormally = 0
	resetByPeer    = 1 << 31
	resetByUs      = 1 << 30
	closedIDMask   = 1<<30 - 1
)

// handleFrame handles one validated frame. Any result other than NoError is a connection error.
func (h *clientH2) handleFrame(f *inFrame) http2.ErrCode {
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
		if s != nil {
			return s.front.fail(code)
		}
		return code
	case http2.ResetStream:
		return h.handleReset(f)
	case http2.Priority:
		return h.handlePriority(f)
	case http2.PriorityUpdate:
		return h.handlePriorityUpdate(f)
	case http2.Ping:
		if f.Flags&http2.FlagAck == 0 {
			h.lastPing = h.loop.now
		} else if h.goAway == goAwayFirst && [8]byte(f.payload) == pingGoAway {
			h.sendFinalGoAway() // all streams that were in transit have arrived
			return http2.NoError
		}
	}
	return h.handleControl(f) // GOAWAY needs no action, because a server opens no streams
}

// handleHeaders handles a complete header block: a new request or its trailers.
func (h *clientH2) handleHeaders(id uint32, block []byte) http2.ErrCode {
	l := h.loop
	st := h.stream(id)
	if st != nil {
		l.tmp.head.ResetTrailer(l.limits.Head.Trailer)
	} else {
		l.tmp.head.Reset(l.limits.Head.Head)
	}
	if code := h.decodeBlock(block); code != http2.NoError {
		return code
	}
	if st != nil {
		return st.handleTrailers()
	}
	if id <= h.lastID {
		return h.handleLateFrame(id)
	}
	if h.goAway == goAwayFinal {
		h.ignored = max(h.ignored, id)
		return http2.NoError // streams above the ID in the final GOAWAY are ignored
	}
	h.lastID = id
	if h.streams.n >= l.limits.Streams {
		return h.refuseStream(id, http2.RefusedStream)
	}
	end := http2.Open
	if h.block.endStream {
		end = http2.Ended
	}
	head, v := l.tmp.head.Request(end)
	switch {
	case v == http2.TooLarge || v == http2.Unsupported:
		h.newStream(id, end, -1).verdict = v // clientStream.start sends the error response
		return http2.NoError
	case v != http2.Valid || h.block.selfDep:
		h.client.recordMalformed()
		return h.refuseStream(id, http2.ProtocolError)
	}
	h.effort.earn(effortPerUse, effortBurst)
	st = h.newStream(id, end, l.tmp.head.Length())
	st.webSocket = l.tmp.head.IsWebSocket()
	st.urgency = h.early.override(id, l.tmp.head.Urgency())
	st.client.saveInput(head)
	st.growForLargeBody()
	return http2.NoError
}

// refuseStream resets a stream ID without creating a stream for it.
func (h *clientH2) refuseStream(id uint32, code http2.ErrCode) http2.ErrCode {
	h.recordClosed(id | resetByUs)
	h.writeReset(id, code)
	return h.chargeReset()
}

// handleLateFrame handles a frame for a closed stream. The client may have sent it before it saw our RST_STREAM.
func (h *clientH2) handleLateFrame(id uint32) http2.ErrCode {
	switch how, ok := h.closedState(id); {
	case !ok:
		return http2.ProtocolError // the stream ID was skipped, or the stream closed long ago
	case how == resetByUs:
		return h.charge(1)
	case how == resetByPeer:
		return h.refuseStream(id, http2.StreamClosed)
	}
	return http2.StreamClosed
}

func (st *clientStream) handleTrailers() http2.ErrCode {
	l := st.loop
	section, v := l.tmp.head.Trailer()
	switch {
	case st.gotEnd:
		return http2.StreamClosed
	case !st.conn.h2.block.endStream || v == http2.Malformed || st.left > 0 || st.client.ex != nil && st.client.ex.req.upgrade: // malformed trailers, or trailers in a tunnel (RFC 9113 §8.5)
		return st.fail(http2.ProtocolError)
	case v != http2.Valid:
		return st.fail(http2.EnhanceYourCalm)
	}
	if len(section) > len("\r\n") {
		st.inTrailers = append(l.bufs.get(len(section)), section...)
	}
	st.gotEnd = true
	if st.client.state == stateLinger {
		st.discardInput(0)
		return http2.NoError
	}
	l.h2.clients.add(&st.h2Stream)
	return http2.NoError
}

func (h *clientH2) handleData(f *inFrame) http2.ErrCode {
	p, size := f.payload, f.Length
	end := f.Flags&http2.FlagEndStream != 0
	if len(p) == 0 && !end {
		if code := h.charge(1); code != http2.NoError {
			return code
		}
	}
	st := h.stream(f.Stream)
	if st == nil || st.discarding {
		h.credit(h.repayLent(size, 0))
		if st != nil {
			if st.gotEnd = st.gotEnd || end; st.client.state == stateLinger {
				st.discardInput(size)
			}
			return http2.NoError
		}
		if f.Stream > h.lastID && h.goAway != goAwayFinal {
			return http2.ProtocolError // the stream was never opened
		} else if f.Stream > h.lastID {
			return http2.NoError
		}
		if _, ok := h.closedState(f.Stream); !ok {
			return h.charge(1) // on a busy connection, a reset stream leaves the history within a round trip
		}
		return h.handleLateFrame(f.Stream)
	}
	if st.gotEnd {
		h.credit(h.repayLent(size, 0))
		return st.fail(http2.StreamClosed)
	}
	st.buffered += size // counted first, so that the connection window gets these bytes back even on error
	if st.recvWin -= int64(size); st.recvWin < 0 {
		return st.fail(http2.FlowControlError)
	}
	if st.left >= 0 {
		if st.left -= int64(len(p)); st.left < 0 || end && st.left > 0 {
			return st.fail(http2.ProtocolError) // the body length contradicts content-length (RFC 9113 §8.1.1)
		}
	}
	if len(p) == 0 && !end { // the frame holds only padding, so return its flow-control credit now
		st.credit(size)
		return http2.NoError
	}
	st.gotEnd = end
	st.bufferInput(p)
	h.loop.h2.clients.add(&st.h2Stream)
	return http2.NoError
}

func (h *clientH2) handleReset(f *inFrame) http2.ErrCode {
	st := h.stream(f.Stream)
	if st == nil {
		return h.charge(1)
	}
	if st.client.state == stateLinger { // the response is complete, so this reset does not count as abuse
		st.recycle(resetByPeer)
		return h.charge(1)
	}
	// A reset after the response has started does not count as abuse, because it costs no more than a completed
	// request. Clients normally end long-lived streaming responses this way.
	responded := st.endPending || st.client.ex != nil && st.client.ex.resp.started
	st.cancel(upstream.ClientGone)
	if responded {
		return h.charge(1)
	}
	return h.chargeReset()
}

// handlePriority validates a PRIORITY frame and otherwise ignores it, because RFC 9113 deprecates these priorities.
func (h *clientH2) handlePriority(f *inFrame) http2.ErrCode {
	p := f.payload
	var code http2.ErrCode
	switch {
	case len(p) != 5:
		code = http2.FrameSizeError
	case http2.Uint31(p) == f.Stream:
		code = http2.ProtocolError
	default:
		return h.charge(1)
	}
	if st := h.stream(f.Stream); st != nil {
		return st.fail(code)
	}
	h.writeReset(f.Stream, code)
	return h.charge(effortSettings)
}

// chargeReset counts a reset stream, and returns ENHANCE_YOUR_CALM if the client has caused too many (CVE-2023-44487).
func (h *clientH2) chargeReset() http2.ErrCode {
	if !h.resets.spend(1, h.loop.limits.resetsBurst(), resetsPerSec, h.loop.now) {
		return http2.EnhanceYourCalm
	}
	return http2.NoError
}
