package engine

import (
	"context"
	"net/netip"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/quic"
	"github.com/lbnode/lbnode/stats"
)

// This file connects package quic to the event loops. Each HTTP/3 request is a client with an in-memory HTTP/1.1
// connection that closes after one response.

const (
	// protoHTTP3 is the protocol name in the access log.
	protoHTTP3 = "HTTP/3.0"
	// h3Buffer limits each buffer between a loop and an HTTP/3 request, because one connection can stall many requests.
	h3Buffer = 32 << 10
)

// clientH3 is an HTTP/3 connection. All of its requests run on one event loop. It implements [quic.ConnHandler].
type clientH3 struct {
	conn *quic.Conn
	loop *loop
	via  *port // the HTTPS port whose settings apply

	// The loop owns the fields below.
	requests  int   // number of open requests
	idleSince int64 // when the last request ended; 0 before the first request ends
	pins      pins
	released  bool // the connection no longer counts against the connection limits

	bufferedBodies int // number of requests whose body is being buffered
}

// h3Acceptor implements [quic.Handler].
type h3Acceptor struct{ *Engine }

func (e *Engine) newH3Server() *quic.Server {
	lim := &e.cfg.Limits
	return quic.New(quic.Config{
		Handler: h3Acceptor{e}, Listen: listen.Config{Virtual: e.cfg.Virtual, Given: e.cfg.Given}, Secret: e.cfg.HTTP3Secret, NodeID: e.cfg.NodeID, Logger: e.cfg.Logger,
		InboxDir:    e.cfg.HTTP3InboxDir,
		TLS:         e.handshakes.ForQUIC(e.cfg.TLS, lim.HandshakeTimeout, quic.HandshakeCompleted),
		HeaderBytes: lim.Head.Head, Streams: lim.Streams, HandshakeTimeout: lim.HandshakeTimeout, HeadTimeout: lim.HeadTimeout,
		IdleTimeout: lim.IdleTimeout, PingAfter: lim.PingAfter, PingWait: lim.PingWait, LingerTime: lim.LingerTime,
	})
}

// HTTP3Stats returns the number of open HTTP/3 connections, and the number of HTTP/3 requests since the engine was created.
func (e *Engine) HTTP3Stats() (conns int, requests uint64) { return e.h3.Stats() }

// HTTP3Conns returns the number of open HTTP/3 connections to a local IP address.
func (e *Engine) HTTP3Conns(local netip.Addr) int { return e.h3.ConnsTo(local) }

// StopHTTP3 drains the HTTP/3 connections and closes their UDP ports, while TCP is still served. Requests that are in
// progress when ctx ends are aborted, and the context's error is returned.
func (e *Engine) StopHTTP3(ctx context.Context) error {
	e.h3Stopped.Store(true)
	return e.h3.Shutdown(ctx)
}

// YieldHTTP3 leaves the UDP sockets from [Engine.Sockets] to the new process. Open connections continue.
func (e *Engine) YieldHTTP3() error { return e.h3.Yield() }

// httpsPortAt returns the HTTPS port that accepts TCP connections to the address local, or nil.
func (e *Engine) httpsPortAt(local netip.AddrPort) *port {
	e.mu.Lock()
	defer e.mu.Unlock()
	b := e.bindingAt(ports.Canonical(local))
	if b == nil {
		b = e.bindingAt(ports.Addr("", int(local.Port())))
	}
	if b == nil || b.settings().Protocol != ports.HTTPS {
		return nil
	}
	return b.port.Load()
}

// Offers implements [quic.Handler]. Peers that must send a PROXY header are rejected, because QUIC cannot carry the
// header, and their requests would appear to come from the peer itself.
func (a h3Acceptor) Offers(peer netip.Addr, local netip.AddrPort, serverName string) bool {
	p := a.httpsPortAt(local)
	return p != nil && !a.h3Stopped.Load() && !a.sendsProxyHeader(p, peer) && a.offersH3(p.settings.Load(), peer, local, serverName)
}

// Accept implements [quic.Handler].
func (a h3Acceptor) Accept(c *quic.Conn) quic.ConnHandler {
	p := a.httpsPortAt(c.Local)
	if p == nil || !a.admit(c.Peer.Addr()) {
		return nil
	}
	h := &clientH3{conn: c, via: p, loop: a.loops[int(a.nextH3Loop.Add(1))%len(a.loops)]}
	if !h.loop.post(func() { h.loop.h3[h] = struct{}{} }) {
		a.releaseConn(c.Peer.Addr())
		return nil
	}
	return h
}

// Serve implements [quic.ConnHandler].
func (h *clientH3) Serve(r *quic.Request) {
	if !h.loop.post(func() { h.startRequest(r) }) {
		r.Close()
	}
}

// Flooded implements [quic.ConnHandler].
func (h *clientH3) Flooded() { h.loop.total.Count(stats.HTTP2Flood) }

// Closed implements [quic.ConnHandler]. If the loop has ended, its cleanup has already released the connection.
func (h *clientH3) Closed() { h.loop.post(h.remove) }

// remove frees the loop's state for a closed connection.
func (h *clientH3) remove() {
	h.release()
	for _, p := range h.pins.All() {
		p.Conn.close()
	}
	delete(h.loop.h3, h)
	h.loop.endIfQuiet()
}

// release removes the connection from the connection limits, unless that has been done before.
func (h *clientH3) release() {
	if !h.released {
		h.released = true
		h.loop.engine.releaseConn(h.conn.Peer.Addr())
	}
}

// startRequest creates the client for a request and starts its exchange.
func (h *clientH3) startRequest(r *quic.Request) {
	l := h.loop
	c := l.newClient(connHandle{fd: noFD, conn: r, buffer: h3Buffer}) // cannot fail for a connection in memory
	c.h3, c.via, c.pins, c.peer, c.local, c.used = h, h.via, &h.pins, r.Peer.Addr(), h.conn.Local.Addr(), true
	c.h3Request = r
	h.requests++
	defer l.contain(c, nil)
	if h.draining() {
		h.conn.GoAway()
	}
	switch r.Verdict {
	case http2.Valid:
		c.parseRequests(l.buf[headroom : headroom+copy(l.buf[headroom:], r.Head)])
	case http2.TooLarge:
		c.rejectHead(proxy.RefuseReason(http1.HeadTooLarge))
	default:
		c.recordMalformed()
		c.close()
	}
}

// endRequest records that the request of c has ended.
func (h *clientH3) endRequest(c *client) {
	if c.h3Admitted {
		c.h3Admitted = false
		h.loop.engine.memory.h3Open.Add(-1)
	}
	h.requests--
	h.idleSince = h.loop.now
}

// draining reports whether the client should be asked to close the connection.
func (h *clientH3) draining() bool {
	return h.loop.engine.draining.Load() || h.via.retired.Load() || h.loop.drainingAddrs[h.conn.Local.Addr()] != nil
}

// drainH3 sends GOAWAY on the HTTP/3 connections that are draining.
func (l *loop) drainH3() {
	for h := range l.h3 {
		if h.draining() {
			h.conn.GoAway()
		}
	}
}

// closeIdlestH3 closes the HTTP/3 connection that has been idle longest. It returns false if none is idle.
func (l *loop) closeIdlestH3() bool {
	h, ok := l.idlestH3.Find(l.h3, l.now, func(h *clientH3) (int64, bool) {
		return h.idleSince, h.requests == 0 && h.idleSince != 0 && !h.released
	})
	if !ok {
		return false
	}
	l.total.Count(stats.IdleClosed)
	h.release()
	l.engine.wg.Go(h.conn.Close)
	return true
}

// endIfQuiet ends the loop if the engine is shutting down and the loop has no client left.
func (l *loop) endIfQuiet() {
	if l.stage == stageQuiet && len(l.clients) == 0 && len(l.h3) == 0 {
		l.stage = stageEnd
	}
}

// multiplexed reports whether c is one of several requests that may share a connection.
func (c *client) multiplexed() bool { return c.stream != nil || c.h3 != nil }

// protocol returns the name of the client's HTTP version for the access log. HTTP/1.0 is reported as HTTP/1.1.
func (c *client) protocol() string {
	switch {
	case c.stream != nil:
		return protoHTTP2
	case c.h3 != nil:
		return protoHTTP3
	}
	return "HTTP/1.1"
}
