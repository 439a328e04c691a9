package engine

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// This file manages the life cycle of HTTP/2 connections to backends.

const (
	maxBackendStreams = 256 // maximum streams per connection, even if the backend allows more
	assumedStreams    = 100 // streams that a connection is assumed to allow until its SETTINGS arrive
	backendBuckets    = 64
	settingsWait      = 15 * time.Second // minimum time allowed to connect and receive SETTINGS
	trailingWait      = 5 * time.Second  // time to wait for END_STREAM after a complete response
	maxStreamID       = 1<<31 - 1
)

var (
	errNotHTTP2    = errors.New("the backend does not support HTTP/2")
	errBadFrames   = errors.New("the backend violated the HTTP/2 protocol")
	errFlooded     = errors.New("the backend sent too many HTTP/2 frames that carry no response")
	errNoPing      = errors.New("the backend did not acknowledge a PING")
	errLostStream  = errors.New("the backend reset the stream")
	errRefused     = errors.New("the backend did not process the request")
	errHead        = errors.New("the request headers cannot be sent over HTTP/2")
	errBadResponse = errors.New("the backend sent an invalid HTTP/2 response")
)

// backendH2 is the HTTP/2 state of a backend connection.
type backendH2 struct {
	framer
	backend *backendConn
	group   *connGroup
	growth  int // total bytes by which the streams' receive windows exceed their initial size

	silent     bool // nothing has arrived since the last request started
	idle       bool // the connection has no streams and is counted as idle
	onlyPings  bool // no headers or data have arrived since our last PING
	goingAway  bool // the connection takes no new streams
	wantsHTTP1 bool // the backend has sent a GOAWAY with HTTP_1_1_REQUIRED
}

func (h *backendH2) hasCapacity() bool {
	return h.gotSettings && !h.goingAway && h.streams.n < int(min(h.peer.streams, maxBackendStreams)) && h.lastID+2 < maxStreamID
}

// startHTTP2 adds bc to the group and queues the HTTP/2 connection preface.
func (p *connGroup) startHTTP2(bc *backendConn) {
	h := &backendH2{backend: bc, group: p}
	h.init(p.loop, &bc.sock, backendBuckets, windowBackendConn)
	bc.h2 = h
	p.conns = append(p.conns, bc)
	h.out = append(h.reserve(128), http2.Preface...)
	h.out = http2.AppendSettings(h.out,
		http2.Setting{ID: http2.EnablePush, Value: 0},
		http2.Setting{ID: http2.InitialWindowSize, Value: windowResponse},
		http2.Setting{ID: http2.MaxHeaderListSize, Value: uint32(p.loop.engine.responseLimits.Head)})
	h.writeWindowUpdate(0, windowBackendConn-http2.InitialWindow)
}

// handleEvent handles a readiness event on the connection.
func (h *backendH2) handleEvent(ev uint32) {
	bc := h.backend
	if bc.connecting {
		if ev&(evOut|evErr|evHup) == 0 {
			return
		}
		if errno := connectError(bc.fd, ev); errno != 0 {
			h.close(upstream.ConnectFailed, errno)
			return
		}
		bc.connecting, h.rtt.sent = false, h.loop.now
		h.markDirty()
	} else if ev&evOut != 0 && len(bc.unsent) > 0 {
		done, ok := bc.flush()
		if !ok {
			h.close(upstream.Reset, syscall.EPIPE)
			return
		}
		h.phase = phaseNone // the write made progress, so restart the stall timeout
		if done {
			h.markDirty()
		} else {
			h.armTimer()
		}
	}
	if ev&(evPeerClosed|evHup|evErr) != 0 {
		bc.hup = true
	}
	if ev&(evIn|evPeerClosed|evHup|evErr) != 0 {
		bc.readable = true
		h.readLoop()
	}
}

// readLoop reads and handles frames. It keeps reading even while output is blocked, because the backend may be blocked
// on its own writes.
func (h *backendH2) readLoop() {
	bc := h.backend
	for turn := 0; bc.h2 == h && bc.fd >= 0 && bc.readable && !bc.connecting; turn++ {
		if turn == readBudget || h.budget.exhausted(h.loop.now) {
			bc.readLater()
			return
		}
		b, r := h.readInput()
		switch r {
		case readAgain:
			return
		case readSome:
			h.handleFrames(b)
		case readEnd:
			h.close(upstream.Reset, errClosed)
		case readError:
			h.close(upstream.Reset, syscall.ECONNRESET)
		}
	}
}

// flush opens streams for waiting exchanges and writes the buffered frames. It closes the connection if the connection
// is no longer needed.
func (h *backendH2) flush() {
	bc := h.backend
	if bc.connecting {
		h.dirty = false
		return
	}
	if h.wantsHTTP1 && h.lastID == 0 {
		h.group.downgradeWaiting()
	}
	for turn := 0; ; turn++ {
		h.group.serveWaiting()
		if p := h.group; p.waiting.n > 0 {
			if err := p.dialMore(); err != nil {
				p.failWaiting(upstream.ConnectFailed, err)
			}
		}
		if len(bc.unsent) > 0 {
			break
		}
		if !h.writeOutput() {
			h.close(upstream.Reset, syscall.EPIPE)
			return
		}
		if !h.blocked.full {
			break
		}
		if turn == maxTurns {
			h.deferFlush()
			return
		}
	}
	h.endFlush()
	if h.streams.n == 0 && h.gotSettings && len(bc.unsent) == 0 && (h.goingAway || len(h.group.conns) > h.loop.engine.maxIdle || h.loop.stage == stageQuiet) {
		h.closeIdle()
		return
	}
	h.armTimer()
}

// armTimer starts the timeout that applies in the connection's current state.
func (h *backendH2) armTimer() {
	l := h.loop
	var d time.Duration
	var phase h2Phase
	switch {
	case len(h.backend.unsent) > 0:
		phase, d = phaseStall, l.limits.StallTimeout
	case !h.gotSettings:
		return // the connect timeout is still running
	case h.midFrame():
		phase, d = phaseHead, l.limits.HeadTimeout
	case h.pinged:
		phase, d = phasePing, l.limits.PingWait
	case h.streams.n == 0 && (!h.silent || h.onlyPings): // the connection is idle and needs no PING to check that the backend is alive
		phase, d = phaseIdle, l.engine.idleTimeout
	case h.onlyPings:
		phase, d = phasePing, l.limits.PingRest
	default:
		phase, d = phasePing, l.limits.PingAfter
	}
	if h.setPhase(phase, d) {
		h.setIdle(phase == phaseIdle)
	}
}

// setIdle updates the pool's count of idle connections.
func (h *backendH2) setIdle(idle bool) {
	switch {
	case idle && !h.idle:
		h.loop.backends.numIdle++
	case h.idle && !idle:
		h.loop.backends.numIdle--
	}
	h.idle = idle
}

func (h *backendH2) handleTimeout() {
	phase := h.phase
	h.phase = phaseNone
	switch {
	case phase == phaseStall:
		h.close(upstream.Reset, errStalled)
	case !h.gotSettings:
		h.close(upstream.ConnectTimeout, errors.New("connect timeout"))
	case phase == phaseHead:
		h.fail(http2.ProtocolError)
	case phase == phaseIdle && h.streams.n > 0: // a stream was opened in this turn, and only the flush would update the timer
		h.armTimer()
	case phase == phaseIdle:
		h.closeIdle()
	case h.pinged:
		h.close(upstream.Reset, errNoPing)
	default:
		h.pinged, h.onlyPings = true, true
		h.writePing(0, pingAlive)
	}
}

// closeIdle sends GOAWAY and closes a connection that has no streams.
func (h *backendH2) closeIdle() {
	l := h.loop
	l.tmp.out = http2.AppendGoAway(l.tmp.out[:0], 0, http2.NoError)
	_ = h.backend.write(l.tmp.out) // best effort, because the connection is closed next
	h.close(upstream.Reset, errClosed)
}

// fail sends GOAWAY with an error code and closes the connection.
func (h *backendH2) fail(code http2.ErrCode) {
	l := h.loop
	err := errBadFrames
	switch {
	case code == http2.EnhanceYourCalm:
		err = errFlooded
		l.total.Count(stats.HTTP2Flood)
	case !h.gotSettings:
		err = errNotHTTP2
	}
	l.tmp.out = http2.AppendGoAway(l.tmp.out[:0], 0, code)
	_ = h.backend.write(l.tmp.out) // best effort, because the connection is closed next
	h.close(upstream.BadResponse, err)
}

// close closes the connection and reports the error to its streams. If the connection was never established, the
// waiting exchanges fail too; otherwise a replacement is dialed for them.
func (h *backendH2) close(k upstream.Kind, err error) {
	p := h.group
	if h.wantsHTTP1 {
		k, err = upstream.HTTP1Required, upstream.ErrHTTP1Required
	}
	for s := range h.streams.all {
		bs := s.back
		bs.detach()
		bs.lost = true
		bs.markBroken(k, err)
	}
	unanswered := h.awaitsSettings()
	h.backend.close()
	switch {
	case h.wantsHTTP1 && h.lastID == 0:
		p.downgradeWaiting()
	case unanswered && p.fallBackToHTTP1(err):
	case !h.gotSettings:
		if !k.NothingSent() {
			k = upstream.ConnectFailed
		}
		p.failWaiting(k, err)
	case p.waiting.n > 0:
		if err := p.dialMore(); err != nil {
			p.failWaiting(upstream.ConnectFailed, err)
		}
	}
	p.dropIfUnused()
	h.loop.runBackendStreams()
}

// recycle removes the connection from its group and releases its buffers. All streams must have ended.
func (h *backendH2) recycle() {
	h.setIdle(false)
	h.group.conns = slices.DeleteFunc(h.group.conns, func(x *backendConn) bool { return x == h.backend })
	h.release()
}
