package engine

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// backendConn is a connection to a backend, or an HTTP/2 stream that stands in for one.
type backendConn struct {
	sock
	loop       *loop
	connecting bool
	reused     bool
	gotByte    bool
	idle       bool // the connection is in an idleList
	pinned     bool // the connection is reserved for one client and included in the pinned count
	watched    bool // kept open only to measure the backend's idle timeout; see upstream.KeepAlive
	endpoint   *upstream.Endpoint
	h2         *backendH2     // nil unless the connection uses HTTP/2
	stream     *backendStream // set if this is an HTTP/2 stream rather than a connection
	ex         *exchange
	holds      *upstream.Upstream // the backend whose slot is released when the connection closes; see holdSlot

	pin          *pin         // reserves this idle connection for one client; nil if any client may use it
	above, below *backendConn // neighbors in the idleList
	idleSince    int64        // when the connection became idle, on the loop's clock
	serverName   string       // the request's host that was sent as SNI; empty unless the pool has tls.sni_from_host
	created      int64        // when the connection was opened, on the loop's clock
}

func (l *loop) allocBackend() *backendConn {
	bc := &backendConn{loop: l}
	bc.timer.fire = bc.handleTimeout
	bc.reset()
	return bc
}

// reset clears the state of a closed connection for reuse.
func (bc *backendConn) reset() {
	l, fire := bc.loop, bc.timer.fire
	*bc = backendConn{} // filled in place, which avoids copying a struct literal
	bc.loop, bc.io, bc.fd, bc.timer.fire = l, &l.poller, -1, fire
	bc.queues.isBackend = true
}

// handleIdleTimeout closes a connection that has been idle for too long, or keeps it open to measure the backend's own
// idle timeout.
func (bc *backendConn) handleIdleTimeout() {
	l := bc.loop
	age := time.Duration(l.now - bc.idleSince)
	if bc.idle {
		bc.endpoint.RecordAlive(age)
	}
	if bc.idle && bc.endpoint.Watch(l.wallTime) {
		l.backends.removeIdle(bc)
		bc.watched = true
	}
	if bc.watched {
		if d := bc.endpoint.KeepAlive.RecordAlive(age); d > 0 {
			l.arm(&bc.timer, d)
			return
		}
	}
	bc.close()
}

// closeUnsolicited closes an idle connection after the backend has closed it or sent unexpected data.
func (bc *backendConn) closeUnsolicited() {
	if bc.idle || bc.watched {
		bc.endpoint.RecordClosed(time.Duration(bc.loop.now-bc.idleSince), bc.loop.wallTime)
	}
	if bc.holds == nil {
		bc.countUnsolicited()
	}
	bc.close()
}

func (bc *backendConn) countUnsolicited() {
	var b [1]byte
	if n, _ := bc.peek(b[:]); n > 0 {
		bc.loop.total.Count(stats.UnaskedAnswer)
	}
}

// keepAlive returns the connection to the idle pool, unless the backend's endpoint has changed.
func (bc *backendConn) keepAlive(up *upstream.Upstream) {
	if up.Endpoint() != bc.endpoint {
		bc.close()
		return
	}
	bc.loop.backends.putIdle(bc)
}

func (bc *backendConn) close() {
	l := bc.loop
	switch {
	case bc.fd < 0:
		return
	case bc.stream != nil:
		bc.stream.close()
		return
	case bc.h2 != nil:
		bc.h2.recycle()
	case bc.endpoint == inProcess:
		bc.conn.Abort()
	}
	if bc.idle {
		l.backends.removeIdle(bc)
	}
	if bc.watched {
		bc.endpoint.KeepAlive.Unwatch()
	}
	if bc.holds != nil {
		upstream.Attempt{Upstream: bc.holds}.Abandon()
	}
	if bc.pinned {
		l.proxy.Set().Unpin()
	}
	if bc.tls != nil && len(bc.unsent) == 0 {
		bc.closeNotify()
	}
	bc.closeSocket()
	if _, dialed := l.backends.conns[bc]; dialed { // a connection to an in-process handler has no descriptor
		delete(l.backends.conns, bc)
		l.engine.fds.backends.Add(-1)
	}
	bc.reset()
	l.backends.freeConns.put(bc)
}

func (bc *backendConn) handleEvent(ev uint32) {
	if bc.h2 != nil {
		bc.h2.handleEvent(ev)
		return
	}
	if bc.ex == nil { // the connection is idle, so any input is unsolicited
		if bc.tls != nil && ev&^(evIn|evOut) == 0 {
			bc.readable = true
			if _, r := bc.read(); r == readAgain {
				return // only TLS messages arrived, such as session tickets
			}
		}
		if ev&(evIn|evErr|evHup|evPeerClosed) != 0 {
			bc.closeUnsolicited()
		}
		return
	}
	gen, idx := bc.loop.slots[bc.idx].gen, bc.idx
	e := bc.ex
	if bc.connecting {
		if ev&(evOut|evErr|evHup) == 0 {
			return
		}
		if errno := connectError(bc.fd, ev); errno != 0 {
			e.handleConnectError(upstream.ConnectFailed, fmt.Errorf("connect: %w", errno))
			return
		}
		bc.connecting = false
		if !e.handleConnected() {
			return
		}
	} else if ev&evOut != 0 && len(bc.unsent) > 0 {
		bc.handleWritable()
	}
	if bc.loop.slots[idx].gen != gen || bc.fd < 0 {
		return
	}
	if ev&evErr != 0 && e.tunnel.backendEnded { // the backend has already sent EOF, so no read will report the error
		e.tunnel.abort(upstream.Reset)
		return
	}
	if ev&(evPeerClosed|evHup|evErr) != 0 {
		bc.hup = true
	}
	if ev&(evIn|evPeerClosed|evHup|evErr) != 0 {
		bc.readable = true
		bc.readLoop()
	}
}

func (bc *backendConn) handleWritable() {
	e := bc.ex
	done, ok := bc.flush()
	switch {
	case !ok && e.tunnel.active:
		bc.handleLoss(syscall.EPIPE)
	case !ok:
		e.handleBodyWriteError()
	case !done:
		bc.loop.arm(&bc.timer, bc.loop.limits.StallTimeout)
	case e.tunnel.active:
		e.tunnel.handleFlushed()
	default:
		e.afterSend()
		e.client.readLoop()
	}
}

// handleLoss retries or fails the exchange after its backend connection broke.
func (bc *backendConn) handleLoss(err error) {
	e := bc.ex
	if e.file != nil {
		e.failFile()
		return
	}
	if bc.reused && !bc.gotByte && e.req.idempotent && !e.resp.started && (bc.stream == nil || bc.stream.lost && !e.resent) {
		// The backend closed a keep-alive connection just as the request was sent (RFC 9112 §9.5), so retry on a new
		// connection to the same backend. An HTTP/2 request is retried this way only once, and only if the whole
		// connection was lost.
		e.resent = bc.stream != nil
		bc.loop.total.Count(stats.KeepAliveRace)
		e.closeBackend()
		e.req.headSent = false
		if err := bc.loop.backends.dial(e); err != nil {
			e.handleConnectError(upstream.ConnectFailed, err)
		}
		return
	}
	if !bc.gotByte && e.retryAfterError(upstream.Reset, err) {
		return
	}
	k := upstream.Reset
	if bc.reused && !bc.gotByte && bc.stream == nil {
		k = upstream.Raced
	}
	e.fail(k, err)
}

func (bc *backendConn) handleTimeout() {
	e := bc.ex
	switch {
	case bc.fd < 0:
	case bc.h2 != nil:
		bc.h2.handleTimeout()
	case e == nil:
		bc.handleIdleTimeout()
	case bc.connecting && e.h2cIgnored():
		e.fallBackToHTTP1()
	case bc.connecting:
		e.handleConnectError(upstream.ConnectTimeout, errors.New("connect timeout"))
	case e.relay != nil: // no stall timeout for TCP streams; only the idle timeout applies
	case len(bc.unsent) > 0 && e.handler != nil: // no stall timeout: an in-process handler may read the body slowly
	case len(bc.unsent) > 0:
		e.fail(upstream.Reset, errStalled)
	case e.req.expect && !e.req.done:
		e.sendContinue()
	case !bc.gotByte && e.retryAfterError(upstream.FirstByteTimeout, errFirstByte):
	default:
		e.fail(upstream.FirstByteTimeout, errFirstByte)
	}
}

var errFirstByte = errors.New("first byte timeout")

// readLoop reads and forwards the response until the input is drained, the client stops reading, or the read budget is
// used up.
func (bc *backendConn) readLoop() {
	l := bc.loop
	if bc.h2 != nil {
		bc.h2.readLoop()
		return
	}
	e := bc.ex
	if e != nil && e.inAttempt && !e.resp.started && bc.readIndex == 0 {
		e.attempt.Prefetch(l.shard, l.wallTime)
	}
	if e != nil && e.login.held && (e.req.done || bc.hup) {
		e.resp.consume(bc.takeInput())
	}
	for turn := 0; bc.fd >= 0 && bc.ex == e && e != nil && bc.readable && !bc.connecting; turn++ {
		if turn == readBudget {
			bc.readLater()
			return
		}
		if len(e.client.unsent) > 0 {
			return // reading resumes when the client's socket is writable again
		}
		if e.tunnel.active {
			if !e.tunnel.copyToClient() {
				return
			}
			continue
		}
		var limit int
		if st := e.client.stream; st != nil {
			if limit = st.sendCapacity(e.resp.started); limit == 0 {
				return
			}
			limit += len(bc.in)
		} else if e.client.h3 != nil {
			limit = h3Buffer + len(bc.in)
		} else {
			limit = e.client.capacity() + len(bc.in)
		}
		if e.resp.filter != nil { // a body filter may shrink the data, so read even beyond the client's flow-control window
			limit = min(max(limit, headReadSize), maxFilterInput+len(bc.in))
		}
		if e.file != nil {
			e.lendSocket()
		}
		batched := bc.readIndex > 0
		b, r := bc.readInput(l.buf[headroom : headroom+min(limit, readSize)])
		if !batched {
			l.readClock() // one clock reading serves all statistics for this read
		}
		switch r {
		case readAgain:
			return
		case readEnd:
			bc.handleEOF()
			return
		case readError:
			if bc.stream != nil {
				bc.handleBrokenStream()
				return
			}
			bc.handleLoss(syscall.ECONNRESET)
			return
		}
		if e.resp.socketLent {
			e.reclaimSocket()
		}
		bc.gotByte = true
		e.resetIdleTimer()
		e.resp.consume(b)
	}
}

// readInput is like sock.readInto, but also works for an HTTP/2 stream.
func (bc *backendConn) readInput(buf []byte) ([]byte, readResult) {
	if bc.stream != nil {
		return bc.stream.read(buf)
	}
	return bc.readInto(buf)
}

// handleEOF completes a response that is delimited by the end of the connection. For any other response, EOF is an
// error.
func (bc *backendConn) handleEOF() {
	e := bc.ex
	if !e.resp.started || e.resp.body != http1.UntilClose || bc.tls != nil && bc.tls.truncated { // without close_notify, the response may be truncated (RFC 9112 §9.8)
		bc.handleLoss(errClosed)
		return
	}
	var out []byte
	if e.resp.filter != nil {
		out = e.resp.filterPiece(nil, http1.OK)
		e.resp.bytes += uint64(len(out))
	}
	if e.client.stream != nil {
		bc.loop.tmp.fields = bc.loop.tmp.fields[:0]
		e.resp.endBodyH2(out)
		e.finish()
		return
	}
	if e.resp.framing == framingChunked {
		out = e.resp.encodeChunk(out, http1.OK)
	}
	e.endAttempt(upstream.OK, nil)
	if len(out) > 0 && !e.client.write(out) {
		e.fail(upstream.ClientGone, nil)
		return
	}
	e.finish()
}

// handleShortWrite handles a batched write to the backend that was incomplete, or that failed if alive is false.
func (bc *backendConn) handleShortWrite(alive bool) {
	switch {
	case bc.h2 != nil && !alive:
		bc.h2.close(upstream.Reset, syscall.EPIPE)
	case bc.h2 != nil:
		bc.h2.armTimer()
	case !alive && bc.ex.tunnel.active:
		bc.ex.tunnel.abort(upstream.Reset)
	case !alive:
		bc.handleLoss(syscall.EPIPE)
	default:
		bc.ex.afterSend()
	}
}
