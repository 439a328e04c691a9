package engine

import (
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
)

const (
	maxBlockFrames = 16 // frames that one header block may span
	// effortSettings is the number of rate limit tokens that a SETTINGS frame costs. Such a frame must be acknowledged
	// and may change the window of every stream.
	effortSettings = 10
)

// framer is the part of an HTTP/2 connection that is the same for clients and backends. It reads and validates frames,
// handles the connection-level ones, accounts for flow control and buffers the output. A backend is trusted no more than a client.
type framer struct {
	loop        *loop
	sock        *sock
	toClient    bool // the peer is a client, not a backend
	dec         http2.Decoder
	enc         http2.Encoder
	peer        peerSettings
	gotSettings bool // the peer's first SETTINGS frame has arrived

	streams streamTable
	lastID  uint32 // highest stream ID opened so far
	ignored uint32 // highest stream ID that a client has opened after the final GOAWAY
	blocked blockedStreams

	sendWin int64
	recvWin int64
	unacked int // bytes consumed but not yet announced in a connection-level WINDOW_UPDATE
	rtt     rttEstimator

	out   []byte // frames to send at the end of this event loop iteration
	dirty bool   // the connection is scheduled to be flushed
	block headerBlock

	phase  h2Phase
	pinged bool // nothing has arrived since our keep-alive PING
	budget workBudget
	effort tokenBucket // limits frames that cause work but carry no request or response
}

// peerSettings holds the values from the peer's SETTINGS frames. SETTINGS_MAX_FRAME_SIZE is ignored, because frames are
// never sent larger than the default.
type peerSettings struct {
	window     int64  // initial stream window
	streams    uint32 // maximum concurrent streams
	headerList uint32 // maximum header list size
}

// headerBlock describes the header block being received.
type headerBlock struct {
	buf       []byte // fragments so far, if the block spans several frames
	id        uint32 // ID of the stream whose CONTINUATION frame must come next, or 0
	frames    int
	endStream bool // the HEADERS frame had END_STREAM set
	selfDep   bool // the HEADERS frame made the stream depend on itself
}

// inFrame is a received frame. Length includes the padding, but payload does not.
type inFrame struct {
	http2.FrameHeader
	payload []byte
}

// init prepares f for a new connection on s. recvWin is the connection window that the first frames announce.
func (f *framer) init(l *loop, s *sock, buckets int, recvWin int64) {
	*f = framer{
		loop: l, sock: s, dec: http2.NewDecoder(&l.tmp.hpack), enc: http2.NewEncoder(l.tmp.seed),
		peer:    peerSettings{window: http2.InitialWindow, streams: maxBackendStreams, headerList: 1<<32 - 1},
		streams: streamTable{buckets: make([]*h2Stream, buckets)},
		sendWin: http2.InitialWindow, recvWin: recvWin, rtt: rttEstimator{sent: l.now}, effort: tokenBucket{left: effortBurst},
	}
}

// release returns the connection's buffers to the pool.
func (f *framer) release() {
	f.loop.bufs.put(f.out)
	f.loop.bufs.put(f.block.buf)
	f.out, f.block.buf = nil, nil
}

// opened reports whether the stream with this ID is open or was open earlier.
func (f *framer) opened(id uint32) bool { return id&1 == 1 && id <= max(f.lastID, f.ignored) }

// charge counts n units of work that serves no request, such as control frames. It returns ENHANCE_YOUR_CALM if the
// peer has exceeded its allowance.
func (f *framer) charge(n int) http2.ErrCode {
	if !f.effort.spend(n, effortBurst, effortPerSec, f.loop.now) {
		return http2.EnhanceYourCalm
	}
	return http2.NoError
}

// readInput returns the input left over from the previous event loop iteration, or else reads from the socket. The
// result is in scratch.frames.
func (f *framer) readInput() ([]byte, readResult) {
	if !f.budget.leftover {
		f.loop.tmp.copyFrames(nil)
		return f.sock.readInto(f.loop.tmp.frames)
	}
	b := f.loop.tmp.copyFrames(f.sock.in)
	f.sock.saveInput(nil)
	return b, readSome
}

// beginRead must be called before the frames of one read are parsed.
func (f *framer) beginRead() {
	f.pinged = false
	if f.phase == phasePing {
		f.phase = phaseNone
	}
	f.budget.begin(f.loop.now)
}

// endRead saves the unparsed input and schedules a flush of the output. It reports whether rest may still hold complete
// frames, which the next event loop iteration must process.
func (f *framer) endRead(rest []byte) bool {
	f.sock.saveInput(rest)
	if len(f.out) > 0 || f.blocked.resume {
		f.markDirty()
	}
	if !f.budget.end(f.loop.now, rest) {
		return false
	}
	f.sock.readable = true // mark the socket readable, because no event will report the saved input
	return true
}

// nextFrame moves the next frame from *input to fr and validates it. It returns false if the frame is incomplete, if
// the work budget is exhausted, or if there is a connection error, whose code it also returns.
func (f *framer) nextFrame(input *[]byte, fr *inFrame) (bool, http2.ErrCode) {
	b := *input
	if len(b) < http2.HeaderSize || f.budget.exhausted(f.loop.now) {
		return false, http2.NoError
	}
	fr.FrameHeader = http2.ParseFrameHeader(b)
	if fr.Length > http2.DefaultFrame {
		return false, http2.FrameSizeError
	}
	size := http2.HeaderSize + fr.Length
	if len(b) < size {
		return false, http2.NoError
	}
	fr.payload, *input = b[http2.HeaderSize:size], b[size:]
	f.budget.countFrame(fr.FrameHeader)
	code := f.checkFrame(fr)
	return code == http2.NoError, code
}

// checkFrame applies the rules that do not depend on the state of a stream, and removes padding. In a frame with END_HEADERS,
// it replaces the payload with the complete header block.
func (f *framer) checkFrame(fr *inFrame) http2.ErrCode {
	switch continues := fr.Type == http2.Continuation; {
	case continues != (f.block.id != 0), continues && fr.Stream != f.block.id:
		return http2.ProtocolError
	case continues:
		return f.continueBlock(fr)
	case !f.gotSettings && (fr.Type != http2.Settings || fr.Flags&http2.FlagAck != 0):
		return http2.ProtocolError
	case fr.Type != http2.Data && fr.Type != http2.Headers:
		if code := fr.Validate(); code != http2.NoError || fr.Type != http2.ResetStream || f.opened(fr.Stream) {
			return code
		}
		return http2.ProtocolError
	case fr.Stream&1 == 0, !f.toClient && fr.Stream > f.lastID: // invalid stream ID: only clients open streams, and their IDs are odd
		return http2.ProtocolError
	}
	if fr.Flags&http2.FlagPadded != 0 {
		var ok bool
		if fr.payload, ok = http2.Unpad(fr.payload); !ok {
			return http2.ProtocolError
		}
	}
	if fr.Type == http2.Headers {
		return f.beginBlock(fr)
	}
	if f.recvWin -= int64(fr.Length); f.recvWin < 0 { // padding counts toward flow control (RFC 9113 §6.1)
		return http2.FlowControlError
	}
	return http2.NoError
}

func (f *framer) beginBlock(fr *inFrame) http2.ErrCode {
	b := &f.block
	b.endStream, b.selfDep = fr.Flags&http2.FlagEndStream != 0, false
	if fr.Flags&http2.FlagPriority != 0 {
		if len(fr.payload) < 5 {
			return http2.FrameSizeError
		}
		b.selfDep, fr.payload = http2.Uint31(fr.payload) == fr.Stream, fr.payload[5:]
	}
	if fr.Flags&http2.FlagEndHeaders == 0 {
		b.id, b.frames, b.buf = fr.Stream, 1, append(f.loop.bufs.get(2*len(fr.payload)), fr.payload...)
	}
	return http2.NoError
}

func (f *framer) continueBlock(fr *inFrame) http2.ErrCode {
	b, limit := &f.block, f.loop.engine.responseLimits.Head
	if f.toClient {
		limit = f.loop.limits.Head.Head
	}
	// An HPACK-compressed header block is rarely larger than the decoded headers, so the same size limit applies to
	// both.
	if b.frames++; b.frames > maxBlockFrames || len(b.buf)+len(fr.payload) > limit {
		return http2.EnhanceYourCalm
	}
	b.buf = append(f.loop.bufs.grow(b.buf, len(fr.payload)), fr.payload...)
	if fr.Flags&http2.FlagEndHeaders != 0 {
		b.id, fr.payload = 0, b.buf
	}
	return http2.NoError
}

// decodeBlock decodes a complete header block into the loop's http2.Head, and counts the work against the connection's
// limits. Every block must be decoded, even for a closed stream, because it updates the HPACK table.
func (f *framer) decodeBlock(block []byte) http2.ErrCode {
	ok := f.dec.Decode(block, &f.loop.tmp.head)
	if f.block.buf != nil {
		f.loop.bufs.put(f.block.buf)
		f.block.buf = nil
	}
	if !ok {
		return http2.CompressionError
	}
	size, tooLarge := f.loop.tmp.head.Size()
	if f.budget.work += size / listWork; tooLarge {
		return f.charge(size / listCost)
	}
	return http2.NoError
}

// handleControl handles SETTINGS and PING frames. Frames of any other type are ignored, but count against the peer's
// rate limit.
func (f *framer) handleControl(fr *inFrame) http2.ErrCode {
	switch ack := fr.Flags&http2.FlagAck != 0; {
	case fr.Type == http2.Settings && ack:
		f.rtt.handleSettingsAck(f.loop.now)
	case fr.Type == http2.Settings:
		return f.handleSettings(fr.payload)
	case fr.Type == http2.Ping && !ack:
		f.writePing(http2.FlagAck, [8]byte(fr.payload))
	case fr.Type == http2.Ping && f.rtt.handlePingAck(f.loop.now, fr.payload):
		return http2.NoError
	}
	return f.charge(1)
}

func (f *framer) handleSettings(p []byte) http2.ErrCode {
	if code := f.charge(effortSettings); code != http2.NoError {
		return code
	}
	for len(p) > 0 {
		s, rest, code := http2.ParseSetting(p)
		if code != http2.NoError {
			return code
		}
		p = rest
		switch s.ID {
		case http2.HeaderTableSize:
			f.enc.SetLimit(s.Value)
		case http2.EnablePush:
			if s.Value != 0 && !f.toClient {
				return http2.ProtocolError // a server must not enable push (RFC 9113 §6.5.2)
			}
		case http2.MaxConcurrentStreams:
			f.peer.streams = s.Value
		case http2.InitialWindowSize:
			if !f.setInitialWindow(int64(s.Value)) {
				return http2.FlowControlError
			}
		case http2.MaxHeaderListSize:
			f.peer.headerList = s.Value
		}
	}
	if !f.gotSettings && !f.toClient {
		f.sock.timer.deadline = 0 // stop the connect timeout
	}
	f.gotSettings = true
	f.out = http2.AppendSettingsAck(f.reserve(http2.HeaderSize))
	return http2.NoError
}

// setInitialWindow applies a new initial window size to all streams (RFC 9113 §6.9.2). It returns false if a window overflows.
func (f *framer) setInitialWindow(size int64) bool {
	delta := size - f.peer.window
	f.peer.window = size
	for s := range f.streams.all {
		if s.sendWin += delta; s.sendWin > http2.MaxWindow {
			return false
		}
	}
	f.blocked.resume = f.blocked.resume || delta > 0 && f.blocked.waiting().first != nil
	return true
}

// handleWindowUpdate applies a WINDOW_UPDATE frame. An error code with a non-nil stream is a stream error; with a nil
// stream, it is a connection error.
func (f *framer) handleWindowUpdate(fr *inFrame) (*h2Stream, http2.ErrCode) {
	if code := f.charge(1); code != http2.NoError {
		return nil, code
	}
	var s *h2Stream
	window, waiting := &f.sendWin, f.blocked.waiting().first != nil
	if fr.Stream != 0 {
		if !f.opened(fr.Stream) {
			return nil, http2.ProtocolError
		}
		if s = f.streams.get(fr.Stream); s == nil {
			return nil, http2.NoError
		}
		window, waiting = &s.sendWin, s.queue != nil
	}
	increment := int64(http2.Uint31(fr.payload))
	if increment == 0 {
		return s, http2.ProtocolError
	}
	if *window += increment; *window > http2.MaxWindow {
		return s, http2.FlowControlError
	}
	f.blocked.resume = f.blocked.resume || waiting
	return nil, http2.NoError
}

// midFrame reports whether a frame or header block has arrived only in part, so that the head timeout applies. A partial DATA frame
// does not count: the timeouts of its exchange cover the body.
func (f *framer) midFrame() bool {
	in := f.sock.in
	return f.block.id != 0 || !f.budget.leftover && len(in) > 0 && (len(in) < http2.HeaderSize || http2.ParseFrameHeader(in).Type != http2.Data)
}

// setPhase starts the connection's timer for a phase, and reports whether it did. A timer that already runs for that phase is not
// restarted; to force a restart, set f.phase to phaseNone first.
func (f *framer) setPhase(phase h2Phase, d time.Duration) bool {
	if phase == f.phase && f.sock.timer.deadline != 0 {
		return false
	}
	f.phase = phase
	f.loop.arm(&f.sock.timer, d)
	return true
}

// h2Phase identifies what the timer of an HTTP/2 connection is waiting for.
type h2Phase uint8

const (
	phaseNone   h2Phase = iota
	phaseHead           // waiting for SETTINGS, or for the rest of a frame or header block
	phaseStall          // waiting for the peer to read
	phaseIdle           // waiting for a request
	phasePing           // waiting to send a keep-alive PING, or for its acknowledgment
	phaseGoAway         // waiting to send the final GOAWAY
)
