package engine

import (
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// idlePool is a loop's unused connections to one backend. They are linked, the one used last on top: with thousands of backends, each
// piece of memory between a backend and its connection is waited for.
type idlePool struct {
	top *server
	n   int
}

func (s *idlePool) push(u *server) {
	u.stored, u.below = true, s.top
	if s.top != nil {
		s.top.above = u
	}
	s.top = u
	s.n++
}

// idlePool is where connections to a backend are kept. Its number may have been that of another one before.
func (l *loop) idlePool(number int) *idlePool {
	for len(l.idlePools) <= number {
		l.idlePools = append(l.idlePools, idlePool{})
	}
	return &l.idlePools[number]
}

// takeIdle takes an unused connection to the backend of an exchange; nil: there is none. A client that logs in has its own.
func (l *loop) takeIdle(e *exchange) *server {
	at := &e.at
	for {
		u := l.idlePool(at.Upstream.Number()).top
		if p := e.pin; p != nil && (p.Conn.idle != nil || e.next) {
			u = p.Conn.idle
		}
		if u == nil {
			return nil
		}
		const line = 64
		prefetch.Lines(unsafe.Pointer(u), unsafe.Add(unsafe.Pointer(u), line), unsafe.Add(unsafe.Pointer(u), 2*line), unsafe.Add(unsafe.Pointer(u), 3*line))
		if u.hup || u.readable { // ended, or said something unasked, as it went back
			l.closeUnsolicited(u)
			continue
		}
		if u.ep != at.Endpoint { // the backend was there before
			l.closeServer(u)
			continue
		}
		if !e.replay && u.pin == nil && time.Duration(l.now-u.since) > u.ep.Sure() {
			return nil // its backend may just be closing it, and the request would be lost. All others have waited for longer
		}
		l.unstore(u)
		u.timer.deadline = 0
		return u
	}
}

// idleExpired closes a connection that nobody has needed for long, or has it show how long its backend would keep it.
func (l *loop) idleExpired(u *server) {
	age := time.Duration(l.now - u.since)
	if u.stored {
		u.ep.Lived(age)
	}
	if u.stored && u.ep.Watch(l.moment) {
		l.unstore(u)
		u.watched = true
	}
	if u.watched {
		if d := u.ep.KeepAlive.Lives(age); d > 0 {
			l.arm(&u.timer, d)
			return
		}
	}
	l.closeServer(u)
}

// closeUnsolicited closes a connection that ended while it was not used, or on which something came.
func (l *loop) closeUnsolicited(u *server) {
	if u.stored || u.watched {
		u.ep.Ended(time.Duration(l.now-u.since), l.moment)
	}
	l.countUnsolicited(u)
	l.closeServer(u)
}

func (l *loop) countUnsolicited(u *server) {
	var b [1]byte
	if n, _ := u.peek(b[:]); n > 0 {
		l.total.Count(stats.UnaskedAnswer)
	}
}

// keepServer puts a connection back for the next request, if its backend is still reached that way.
func (l *loop) keepServer(u *server, up *upstream.Upstream) {
	if up.Endpoint() != u.ep {
		l.closeServer(u)
		return
	}
	l.store(u)
}

// store keeps a connection that nobody uses.
func (l *loop) store(u *server) {
	s := l.idlePool(u.ep.Number)
	if s.n >= l.e.maxIdle || l.stage != stageServe {
		l.closeServer(u)
		return
	}
	wait := u.ep.Wait(time.Duration(l.now - u.made))
	if wait <= 0 {
		l.closeServer(u)
		return
	}
	s.push(u)
	l.unused++
	u.since = l.now
	l.arm(&u.timer, wait)
}

// unstore takes a connection from its idle pool.
func (l *loop) unstore(u *server) {
	s := &l.pinned
	if u.pin == nil {
		s = l.idlePool(u.ep.Number)
		l.unused--
	} else {
		u.pin.Conn.idle, u.pin = nil, nil
	}
	if u.above != nil {
		u.above.below = u.below
	} else {
		s.top = u.below
	}
	if u.below != nil {
		u.below.above = u.above
	}
	s.n--
	u.stored, u.above, u.below = false, nil, nil
}

func (l *loop) closeServer(u *server) {
	switch {
	case u.fd < 0:
		return
	case u.us != nil:
		l.closeUp(u.us)
		return
	case u.h2 != nil:
		l.dropUp(u)
	case u.ep == inProcess:
		u.conn.Abort()
	}
	if u.stored {
		l.unstore(u)
	}
	if u.watched {
		u.ep.KeepAlive.Unwatch()
	}
	if u.private {
		l.p.Set().Unpin()
	}
	if u.tls != nil && len(u.pend) == 0 {
		u.tls.closeNotify(l, &u.sock)
	}
	l.closeSock(&u.sock)
	delete(l.servers, u)
	*u = server{sock: sock{fd: -1, timer: timer{fire: u.timer.fire}}}
	l.freeSv = append(l.freeSv, u)
}

// reclaimFD is called with a new descriptor when few are left. It closes unused connections, and fails if that does not
// help. Looking for them is worth it only if they are more than a few: what is looked at for each that is closed is bounded.
func (l *loop) reclaimFD(fd int32) error {
	if l.unused > len(l.servers)/64 {
		l.closeOldest()
		return nil
	}
	if l.pinned.n > len(l.servers)/64 {
		l.closePinned()
		return nil
	}
	return l.e.files.Check(int(fd))
}

// closeOldest closes about half of the unused connections, those that have waited for longest. An order of them would have
// to be kept with each request; their timers have one already, as those of a pool wait for equally long.
func (l *loop) closeOldest() {
	var sum int64
	for _, s := range l.idlePools {
		for u := s.top; u != nil; u = u.below {
			sum += u.timer.deadline - l.now
		}
	}
	for _, p := range l.ups {
		for _, u := range p.conns {
			if u.h2.spare {
				sum += u.timer.deadline - l.now
			}
		}
	}
	mean := sum/int64(l.unused) + l.now
	for _, s := range l.idlePools {
		for u := s.top; u != nil; {
			below := u.below
			if u.timer.deadline <= mean {
				l.closeServer(u)
			}
			u = below
		}
	}
	for _, p := range l.ups {
		for _, u := range p.conns {
			if u.h2.spare && u.timer.deadline <= mean {
				l.spareUp(u.h2, false)
				l.arm(&u.timer, 0) // closed within a tick, unless a stream is opened first: the caller may be busy with its pool
			}
		}
	}
}

// dial begins a connection for an exchange, or has it wait for one that others share or a goroutine makes.
func (l *loop) dial(e *exchange) error {
	ep := e.at.Endpoint
	if ep.Multiplexed() || l.dialsAsync(ep) {
		return l.awaitRoom(e)
	}
	u, err := l.newServer(ep)
	if err != nil {
		return err
	}
	u.e, e.u = e, u
	if d := e.x.Target.Connect; d > 0 {
		l.arm(&u.timer, d)
	}
	return nil
}

// newServer begins a connection to a numeric address.
func (l *loop) newServer(ep *upstream.Endpoint) (*server, error) {
	fd, err := dialFD(netip.AddrPortFrom(ep.IP, ep.Port))
	if err != nil {
		return nil, err
	}
	u, err := l.serverOn(ep, handle{fd: fd})
	if err != nil {
		return nil, err
	}
	u.connecting = true
	return u, nil
}

// serverOn makes a server of a connection. It closes h on error.
func (l *loop) serverOn(ep *upstream.Endpoint, h handle) (*server, error) {
	if h.fd != noFD && l.e.files.Scarce(int(h.fd)) {
		if err := l.reclaimFD(h.fd); err != nil {
			h.close()
			return nil, err
		}
	}
	var u *server
	if n := len(l.freeSv); n > 0 {
		u = l.freeSv[n-1]
		l.freeSv = l.freeSv[:n-1]
	} else {
		u = &server{}
		u.timer.fire = func() { l.serverTimeout(u) }
	}
	if err := l.attach(&u.sock, h, slot{u: u}); err != nil {
		u.fd = -1
		l.freeSv = append(l.freeSv, u)
		return nil, err
	}
	u.ep, u.made = ep, l.now
	l.servers[u] = struct{}{}
	return u, nil
}

func (l *loop) serverEvent(u *server, ev uint32) {
	if u.h2 != nil {
		l.eventUp(u, ev)
		return
	}
	if u.e == nil { // unused: whatever comes, nobody asked for it
		if u.tls != nil && ev&^(evIn|evOut) == 0 {
			u.readable = true
			if _, r := l.fill(&u.sock); r == readAgain {
				return // it was TLS's own: tickets, say
			}
		}
		if ev&(evIn|evErr|evHup|evPeerClosed) != 0 {
			l.closeUnsolicited(u)
		}
		return
	}
	gen, idx := l.slots[u.idx].gen, u.idx
	e := u.e
	if u.connecting {
		if ev&(evOut|evErr|evHup) == 0 {
			return
		}
		if errno := socketError(u.fd); errno != 0 {
			l.connectFailed(e, upstream.ConnectFailed, fmt.Errorf("connect: %w", errno))
			return
		}
		u.connecting = false
		if !l.connected(e) {
			return
		}
	} else if ev&evOut != 0 && len(u.pend) > 0 {
		l.serverWritable(u)
	}
	if l.slots[idx].gen != gen || u.fd < 0 {
		return
	}
	if ev&(evPeerClosed|evHup|evErr) != 0 {
		u.hup = true
	}
	if ev&(evIn|evPeerClosed|evHup|evErr) != 0 {
		u.readable = true
		l.readServer(u)
	}
}

// connected sends what has waited. false: the exchange has left the connection.
func (l *loop) connected(e *exchange) bool {
	u, c := e.u, e.c
	if !l.announce(e) {
		l.serverGone(u, syscall.ECONNRESET)
		return false
	}
	rest, ok := l.sendRequest(e, l.input(&c.sock), false)
	if !ok {
		l.setInput(&c.sock, rest)
		l.serverGone(u, syscall.ECONNRESET)
		return false
	}
	if c.fd < 0 || c.e != e {
		return false
	}
	l.setInput(&c.sock, rest)
	if c.readable {
		l.later(c.idx, &c.queued)
	}
	return true
}

// connectFailed ends an attempt that never had a connection, and tries another backend.
func (l *loop) connectFailed(e *exchange, k upstream.Kind, err error) {
	if k == upstream.ConnectFailed {
		k = upstream.DialKind(err)
	}
	l.endAttempt(e, k, err)
	l.dropServer(e)
	if !e.x.Retry(k, e.replayable()) {
		l.refuse(e, proxy.RefusalOf(k))
		return
	}
	e.last = k
	l.resume(e)
}

func (l *loop) serverWritable(u *server) {
	e := u.e
	done, ok := l.flush(&u.sock)
	switch {
	case !ok && e.tunnel:
		l.serverGone(u, syscall.EPIPE)
	case !ok:
		l.bodyRefused(e)
	case !done:
		l.arm(&u.timer, l.lim.StallTimeout)
	case e.tunnel:
		l.tunnelFlushed(e)
	default:
		l.requestSent(e)
		l.readClient(e.c)
	}
}

// serverGone handles the loss of a backend's connection.
func (l *loop) serverGone(u *server, err error) {
	e := u.e
	if u.reused && !u.gotByte && e.replay && !e.begun && (u.us == nil || u.us.lost && !e.again) {
		// The keep-alive race (RFC 9112 §9.5): the backend closed as we sent. Same backend, fresh connection. A stream
		// that was reset is no such race, and what carries many streams may be lost again: once.
		e.again = u.us != nil
		l.total.Count(stats.KeepAliveRace)
		l.dropServer(e)
		e.sent = false
		if err := l.dial(e); err != nil {
			l.connectFailed(e, upstream.ConnectFailed, err)
		}
		return
	}
	if !u.gotByte && l.elsewhere(e, upstream.Reset, err) {
		return
	}
	k := upstream.Reset
	if u.reused && !u.gotByte && u.us == nil {
		k = upstream.Raced
	}
	l.fail(e, k, err)
}

func (l *loop) serverTimeout(u *server) {
	e := u.e
	switch {
	case u.fd < 0:
	case u.h2 != nil:
		l.timeoutUp(u)
	case e == nil:
		l.idleExpired(u)
	case u.connecting:
		l.connectFailed(e, upstream.ConnectTimeout, errors.New("connect timeout"))
	case len(u.pend) > 0 && e.handler != nil: // a handler may read at its own pace
	case len(u.pend) > 0:
		l.fail(e, upstream.Reset, errStalled)
	case e.expect && !e.done:
		l.tellContinue(e)
	case !u.gotByte && l.elsewhere(e, upstream.FirstByteTimeout, errFirstByte):
	default:
		l.fail(e, upstream.FirstByteTimeout, errFirstByte)
	}
}

var errFirstByte = errors.New("first byte timeout")

// tellContinue lets the client send its body.
func (l *loop) tellContinue(e *exchange) {
	e.expect, e.told = false, true
	if st := e.c.st; st != nil {
		l.headers(st, 100, nil, -1, http2.Open)
	} else if !l.write(&e.c.sock, continueHead) {
		l.fail(e, upstream.ClientGone, nil)
		return
	}
	l.requestSent(e)
	if e.c.readable {
		l.later(e.c.idx, &e.c.queued) // not now: the read buffer may be in use
	}
}

var continueHead = []byte("HTTP/1.1 100 Continue\r\n\r\n") // read only
