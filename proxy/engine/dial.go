package engine

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// This file dials backends on separate goroutines, because an event loop must not block on DNS lookups or TLS
// handshakes. Without epoll, all connections are dialed this way. Requests that are waiting for such a connection share
// a queue with those waiting for an HTTP/2 stream.

// groupKey identifies a connGroup.
type groupKey struct {
	ep         *upstream.Endpoint
	purpose    upstream.Purpose
	owner      *pin   // nil if all clients share the connections
	serverName string // empty unless the pool has tls.sni_from_host
	stream     *relay // nil unless the connection is for a TCP stream
}

// exclusive reports whether each connection is dialed for one particular exchange and cannot serve another.
func (k groupKey) exclusive() bool {
	return k.ep.Proxy != "" || k.purpose == upstream.Login || k.stream != nil
}

// multiplexed reports whether the connections use HTTP/2 without negotiating it.
func (k groupKey) multiplexed() bool { return k.ep.Multiplexed() || k.purpose == upstream.GRPC }

// groupKeyOf returns the key of the group in which e waits for a connection.
func groupKeyOf(e *exchange) groupKey {
	k := groupKey{ep: e.attempt.Endpoint, serverName: e.serverName()}
	switch {
	case e.relay != nil:
		k.purpose, k.stream = upstream.Socket, e.relay
	case k.ep.Multiplexed():
		k.owner = e.login.pin
	case e.triesH2C():
		k.purpose = upstream.GRPC
	case e.login.pin != nil:
		k.purpose = upstream.Login
	case e.req.upgrade && k.ep.Scheme == "https", e.downgraded():
		k.purpose = upstream.Socket
	}
	return k
}

// usesHTTP1 reports whether the group's connections are known to use HTTP/1.1. With ALPN, that is known only after the
// first handshake.
func (p *connGroup) usesHTTP1() bool {
	ep := p.key.ep
	return !p.key.multiplexed() && (ep.Scheme == "http" || ep.Protocol == state.ProtocolHTTP1 || p.key.exclusive() || p.key.purpose == upstream.Socket || ep.OnlyHTTP1())
}

// dialedConn is a backend connection that a goroutine has established.
type dialedConn struct {
	connHandle
	tls *tlsConn // nil without TLS
	h2  bool
}

// dialAsync dials a backend connection on a new goroutine. If the connection is dedicated to one request, bs is that
// request's stream; otherwise bs is nil.
func (p *connGroup) dialAsync(bs *backendStream, timeout time.Duration) {
	l := p.loop
	var hello []byte
	var owner slotRef
	if bs != nil {
		if p.key.ep.Proxy != "" {
			hello = bs.backend.ex.appendProxyHeader(nil)
		}
		owner = bs.backend.ref()
	}
	p.dialing++
	l.engine.fds.backends.Add(1)
	l.engine.wg.Go(func() {
		ctx, cancel := context.WithTimeout(l.engine.ctx, timeout)
		defer cancel()
		m, err := l.engine.dialOut(ctx, p.key, hello)
		if !l.post(func() { p.handleDialed(owner, m, err) }) && err == nil {
			m.close()
		}
	})
}

// dialOut dials a backend, writes the initial bytes in hello, and completes the TLS handshake if the backend uses TLS.
// It blocks.
func (e *Engine) dialOut(ctx context.Context, k groupKey, hello []byte) (dialedConn, error) {
	address := k.ep.HostPort
	if k.stream != nil {
		address, ctx = k.stream.address(k.ep), context.WithValue(ctx, dialingStreamKey{}, k.stream.conn)
	}
	raw, err := e.connect(ctx, "tcp", address)
	if err != nil {
		return dialedConn{}, err
	}
	m, err := handshakeBackend(ctx, raw, k, hello)
	if err != nil {
		raw.Close()
		return dialedConn{}, err
	}
	if m.connHandle, err = e.detach(raw); err != nil {
		return dialedConn{}, fmt.Errorf("pass the connection to a loop: %w", err)
	}
	return m, nil
}

// handshakeBackend writes the initial bytes in hello to a new connection, and then runs the TLS handshake if the
// backend uses TLS.
func handshakeBackend(ctx context.Context, raw net.Conn, k groupKey, hello []byte) (dialedConn, error) {
	if len(hello) > 0 {
		if _, err := raw.Write(hello); err != nil {
			return dialedConn{}, fmt.Errorf("send the PROXY header: %w", err)
		}
	}
	if k.stream != nil {
		return k.stream.handshake(ctx, raw, k.ep, k.serverName)
	}
	if k.ep.Scheme != "https" {
		return dialedConn{h2: k.multiplexed()}, nil
	}
	mem := &memConn{Conn: raw}
	conn, h2, err := k.ep.Secure(ctx, mem, k.purpose, k.serverName)
	if err != nil {
		return dialedConn{}, err
	}
	mem.Conn, mem.inMemory = nil, true
	return dialedConn{h2: h2, tls: &tlsConn{conn: conn, mem: mem}}, nil
}

// handleDialed runs on the loop with the result of dialAsync.
func (p *connGroup) handleDialed(owner slotRef, m dialedConn, err error) {
	defer p.dropIfUnused()
	p.dialing--
	p.loop.engine.fds.backends.Add(-1)
	bs, own := p.first(), p.key.exclusive()
	if own {
		bs = nil
		if s := p.loop.slots[owner.idx]; s.gen == owner.gen {
			bs = s.backend.stream
		} else if err == nil { // the exchange that needed this connection has ended
			m.close()
			return
		}
	}
	var bc *backendConn
	if err == nil {
		bc, err = p.loop.backends.add(p.key.ep, m.connHandle)
	}
	switch {
	case err == nil:
		bc.tls, bc.serverName = m.tls, p.key.serverName
		p.useConn(bs, bc, m.h2)
	case !own && !p.usesHTTP1():
		p.failWaiting(upstream.ConnectFailed, err)
	case bs != nil:
		bs.backend.ex.handleConnectError(upstream.ConnectFailed, err)
	}
}

// useConn gives a new connection to the waiting exchanges. An HTTP/1.1 connection goes to bs, or to the idle pool if bs
// is nil.
func (p *connGroup) useConn(bs *backendStream, bc *backendConn, h2 bool) {
	if p.key.purpose == upstream.Requests {
		bc.endpoint.RecordProtocol(h2)
	}
	if h2 {
		p.startHTTP2(bc)
		p.loop.arm(&bc.timer, settingsWait)
		return
	}
	if bs == nil {
		p.loop.backends.putIdle(bc)
		return
	}
	e := bs.backend.ex
	bs.backend.ex = nil
	bs.close()
	e.backend, bc.ex = bc, e
	e.handleConnected()
	if err := p.dialMore(); err != nil { // with HTTP/1.1, each waiting exchange needs its own connection
		p.failWaiting(upstream.ConnectFailed, err)
	}
}

// connGroup holds a loop's HTTP/2 connections to one endpoint. It also queues the exchanges that wait for a free
// stream, or for a connection of either protocol that a goroutine is dialing.
type connGroup struct {
	loop    *loop
	key     groupKey
	conns   []*backendConn
	waiting streamQueue
	dialing int // number of dials in progress on goroutines
}

// first returns the stream that has waited longest, or nil.
func (p *connGroup) first() *backendStream {
	if s := p.waiting.first; s != nil {
		return s.back
	}
	return nil
}

// available returns the first connection that can open another stream, or nil. Always preferring the first concentrates
// requests on few connections, which reduces the number of writes.
func (p *connGroup) available() *backendConn {
	for _, bc := range p.conns {
		if bc.h2.hasCapacity() {
			return bc
		}
	}
	return nil
}

// pendingCapacity estimates how many waiting requests can be served by the connections that are still being
// established. If the backend allows no streams at all, it returns a number large enough to prevent further dials.
func (p *connGroup) pendingCapacity() int {
	if p.usesHTTP1() {
		return p.dialing
	}
	n := p.dialing * assumedStreams
	for _, bc := range p.conns {
		switch h := bc.h2; {
		case h.goingAway:
		case !h.gotSettings:
			n += assumedStreams
		case h.peer.streams == 0:
			return p.waiting.n
		}
	}
	return n
}

// connectTimeout returns the time limit for a dial on behalf of exchange e. It is longer than the exchange's own
// connect timeout, which is enforced separately.
func connectTimeout(e *exchange) time.Duration {
	return max(settingsWait, e.core.Target.Connect+time.Second)
}

// dialMore dials as many additional connections as the waiting exchanges need.
func (p *connGroup) dialMore() error {
	l := p.loop
	for !p.key.exclusive() && p.pendingCapacity() < p.waiting.n {
		wait := connectTimeout(p.first().backend.ex)
		if l.backends.dialsAsync(p.key.ep) {
			p.dialAsync(nil, wait)
			continue
		}
		bc, err := l.backends.connect(p.key.ep, netip.AddrPortFrom(p.key.ep.IP, p.key.ep.Port))
		if err != nil {
			return err
		}
		p.startHTTP2(bc)
		l.arm(&bc.timer, wait)
	}
	return nil
}

// serveWaiting opens streams for waiting exchanges while the connections have capacity.
func (p *connGroup) serveWaiting() {
	for p.waiting.n > 0 {
		bc := p.available()
		if bc == nil {
			return
		}
		if p.key.purpose == upstream.GRPC {
			p.key.ep.RecordH2C()
		}
		bs := p.first()
		bs.dequeue()
		bs.group = nil
		bs.backend.connecting = false
		bs.backend.timer.deadline = 0
		bs.open(bc)
		bs.backend.ex.handleConnected()
	}
}

// failWaiting reports a connect error to every waiting exchange.
func (p *connGroup) failWaiting(k upstream.Kind, err error) {
	for n := p.waiting.n; n > 0 && p.waiting.n > 0; n-- {
		p.first().backend.ex.handleConnectError(k, err)
	}
}

// dropIfUnused removes the group from the pool if it has no connections, dials or waiting exchanges.
func (p *connGroup) dropIfUnused() {
	if len(p.conns) == 0 && p.waiting.n == 0 && p.dialing == 0 && p.loop.backends.groups[p.key] == p {
		delete(p.loop.backends.groups, p.key)
	}
}
