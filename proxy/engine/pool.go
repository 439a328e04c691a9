package engine

import (
	"net/netip"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// backendPool holds a loop's backend connections. It dials them, keeps idle ones for reuse, and closes idle ones when
// file descriptors run low.
type backendPool struct {
	loop        *loop
	conns       map[*backendConn]struct{}
	groups      map[groupKey]*connGroup
	idleLists   []idleList // indexed by Endpoint.Number
	numIdle     int        // connections in idleLists, plus HTTP/2 connections without streams
	pinned      idleList   // idle connections that each belong to one client
	freeConns   freeList[backendConn]
	freeStreams freeList[backendStream]
}

// idleList is a stack of idle connections to one backend, with the most recently used on top. It is an intrusive list,
// because with thousands of backends every extra indirection is a cache miss.
type idleList struct {
	top, bottom *backendConn
	n           int
}

func (s *idleList) push(bc *backendConn) {
	bc.idle, bc.below = true, s.top
	if s.top != nil {
		s.top.above = bc
	} else {
		s.bottom = bc
	}
	s.top = bc
	s.n++
}

// idleList returns the idle connections of the backend with the given Endpoint.Number. Numbers are reused, so the list
// may hold connections to a removed backend.
func (b *backendPool) idleList(number int) *idleList {
	for len(b.idleLists) <= number {
		b.idleLists = append(b.idleLists, idleList{})
	}
	return &b.idleLists[number]
}

// takeIdle removes and returns an idle connection to the backend of e, or nil if there is none. A client with a pinned
// connection gets that one.
func (b *backendPool) takeIdle(e *exchange) *backendConn {
	at, name := &e.attempt, e.serverName()
	for {
		bc := b.idleList(at.Upstream.Number()).top
		for bc != nil && bc.serverName != name {
			bc = bc.below
		}
		if p := e.login.pin; p != nil && (p.Conn.idle != nil || e.login.sameConn) {
			bc = p.Conn.idle
		}
		if bc == nil {
			return nil
		}
		const line = 64
		prefetch.Lines(unsafe.Pointer(bc), unsafe.Add(unsafe.Pointer(bc), line), unsafe.Add(unsafe.Pointer(bc), 2*line), unsafe.Add(unsafe.Pointer(bc), 3*line))
		if bc.hup || bc.readable { // the backend closed the connection or sent data just as it became idle
			bc.closeUnsolicited()
			continue
		}
		if bc.endpoint != at.Endpoint || bc.serverName != name { // the connection is to a previous address, a removed backend or another host
			bc.close()
			continue
		}
		if !e.req.idempotent && bc.pin == nil && time.Duration(b.loop.now-bc.idleSince) > bc.endpoint.SafeIdleTime() {
			return nil // the request cannot be retried, and the backend may be closing this and all older connections
		}
		b.removeIdle(bc)
		bc.timer.deadline = 0
		return bc
	}
}

// putIdle adds a connection to the idle list, or closes it if it is too old. If the list is full, it evicts the
// connection that has been idle the longest, because non-idempotent requests can reuse only recently used connections.
func (b *backendPool) putIdle(bc *backendConn) {
	l := b.loop
	s := b.idleList(bc.endpoint.Number)
	if l.stage != stageServe {
		bc.close()
		return
	}
	wait := bc.endpoint.ReuseTime(time.Duration(l.now - bc.created))
	if wait <= 0 {
		bc.close()
		return
	}
	if s.n >= l.engine.maxIdle {
		s.bottom.close()
	}
	s.push(bc)
	b.numIdle++
	bc.idleSince = l.now
	l.arm(&bc.timer, wait)
}

// removeIdle removes a connection from its idle list.
func (b *backendPool) removeIdle(bc *backendConn) {
	s := &b.pinned
	if bc.pin == nil {
		s = b.idleList(bc.endpoint.Number)
		b.numIdle--
	} else {
		bc.pin.Conn.idle, bc.pin = nil, nil
	}
	if bc.above != nil {
		bc.above.below = bc.below
	} else {
		s.top = bc.below
	}
	if bc.below != nil {
		bc.below.above = bc.above
	} else {
		s.bottom = bc.above
	}
	s.n--
	bc.idle, bc.above, bc.below = false, nil, nil
}

// reclaimFD frees file descriptors when they are running low. fd is the descriptor that was just opened. If enough
// connections are idle to justify a scan, reclaimFD closes the oldest of them. Otherwise, it returns an error if fd is
// too close to the limit.
func (b *backendPool) reclaimFD(fd int32) error {
	if b.numIdle > len(b.conns)/64 {
		b.closeOldest()
		return nil
	}
	if b.pinned.n > len(b.conns)/64 {
		b.closeOldestPinned()
		return nil
	}
	return b.loop.engine.files.Check(int(fd))
}

// closeOldest closes roughly the older half of the idle connections. It compares their timer deadlines, which avoids
// maintaining a global LRU order on every request.
func (b *backendPool) closeOldest() {
	l := b.loop
	var sum int64
	for _, s := range b.idleLists {
		for bc := s.top; bc != nil; bc = bc.below {
			sum += bc.timer.deadline - l.now
		}
	}
	for _, p := range b.groups {
		for _, bc := range p.conns {
			if bc.h2.idle {
				sum += bc.timer.deadline - l.now
			}
		}
	}
	mean := sum/int64(b.numIdle) + l.now
	for _, s := range b.idleLists {
		for bc := s.top; bc != nil; {
			below := bc.below
			if bc.timer.deadline <= mean {
				bc.close()
			}
			bc = below
		}
	}
	for _, p := range b.groups {
		for _, bc := range p.conns {
			if bc.h2.idle && bc.timer.deadline <= mean {
				bc.h2.setIdle(false)
				l.arm(&bc.timer, 0) // close on the next tick; the caller may be iterating over these connections
			}
		}
	}
}

// closeOldestPinned closes the older half of the idle pinned connections.
func (b *backendPool) closeOldestPinned() {
	bc := b.pinned.top
	for range b.pinned.n / 2 {
		bc = bc.below
	}
	for bc != nil {
		below := bc.below
		bc.close()
		bc = below
	}
}

// dial starts a new connection for e, or queues e for an HTTP/2 stream or an asynchronous dial.
func (b *backendPool) dial(e *exchange) error {
	ep := e.attempt.Endpoint
	if ep.Multiplexed() || b.dialsAsync(ep) {
		return b.awaitConn(e)
	}
	return b.dialAddr(e, netip.AddrPortFrom(ep.IP, ep.Port))
}

// dialAddr starts a non-blocking connect to addr for the current attempt of e.
func (b *backendPool) dialAddr(e *exchange, addr netip.AddrPort) error {
	bc, err := b.connect(e.attempt.Endpoint, addr)
	if err != nil {
		return err
	}
	bc.ex, e.backend = e, bc
	if d := e.core.Target.Connect; d > 0 {
		b.loop.arm(&bc.timer, d)
	}
	return nil
}

// connect starts a non-blocking connect to addr, which is an address of ep.
func (b *backendPool) connect(ep *upstream.Endpoint, addr netip.AddrPort) (*backendConn, error) {
	fd, err := dialFD(addr)
	if err != nil {
		return nil, err
	}
	bc, err := b.add(ep, connHandle{fd: fd})
	if err != nil {
		return nil, err
	}
	bc.connecting = true
	return bc, nil
}

// add registers h with the loop as a connection to ep. It closes h on error.
func (b *backendPool) add(ep *upstream.Endpoint, h connHandle) (*backendConn, error) {
	l := b.loop
	if h.fd != noFD && l.engine.files.Scarce(int(h.fd)) {
		if err := b.reclaimFD(h.fd); err != nil {
			h.close()
			return nil, err
		}
	}
	bc := b.freeConns.get()
	if bc == nil {
		bc = l.allocBackend()
	}
	if err := bc.attach(h, slot{backend: bc}); err != nil {
		b.freeConns.put(bc)
		return nil, err
	}
	bc.endpoint, bc.created = ep, l.now
	b.conns[bc] = struct{}{}
	l.engine.fds.backends.Add(1)
	return bc, nil
}

// dialsAsync reports whether connections to ep are dialed on goroutines.
func (b *backendPool) dialsAsync(ep *upstream.Endpoint) bool {
	return b.loop.engine.cfg.Portable || ep.Scheme == "https" || !ep.IP.IsValid()
}

// usesHTTP2 reports whether the loop has a shared HTTP/2 connection that e can use.
func (b *backendPool) usesHTTP2(e *exchange) bool {
	p := b.groups[groupKey{ep: e.attempt.Endpoint, serverName: e.serverName()}]
	return p != nil && len(p.conns) > 0
}

func (b *backendPool) group(k groupKey) *connGroup {
	p := b.groups[k]
	if p == nil {
		if k.serverName != "" {
			b.limitNamedConns()
		}
		p = &connGroup{loop: b.loop, key: k}
		b.groups[k] = p
	}
	return p
}

// awaitConn queues e until a stream or a dialed connection is available. It returns an error if a needed dial fails
// immediately.
func (b *backendPool) awaitConn(e *exchange) error {
	p := b.group(groupKeyOf(e))
	bs := b.newStream(e)
	bs.group = p
	p.waiting.put(&bs.h2Stream)
	bs.backend.connecting = true
	if d := e.core.Target.Connect; d > 0 {
		b.loop.arm(&bs.backend.timer, d)
	}
	if bc := p.available(); bc != nil {
		bc.h2.markDirty()
		return nil
	}
	if p.key.exclusive() {
		p.dialAsync(bs, connectTimeout(e))
		return nil
	}
	if err := p.dialMore(); err != nil {
		e.closeBackend()
		return err
	}
	return nil
}
