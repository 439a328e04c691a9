package engine

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/proxyproto"
)

// This file opens and closes ports while the engine is running. The protocol of such a port can change without
// closing the socket.

// errNotServing is returned by OpenPort before Start and once the engine has stopped accepting connections.
var errNotServing = errors.New("the node is not accepting connections")

// binding is an address that the engine listens on.
type binding struct {
	addr    net.Addr
	sockets []*listen.Listener // served by accept goroutines; empty if the event loops own the sockets
	loop    *loop              // the loop that owns the sockets of a port from OpenPort, or nil
	kept    bool               // systemd keeps the sockets open, so their options must not change
	port    atomic.Pointer[port]
}

// port holds the settings for serving the connections of a listening address. Each connection keeps a pointer to the
// port that accepted it, so its requests are routed the same way after the listener is closed.
type port struct {
	settings atomic.Pointer[ports.Socket]
	retired  atomic.Bool // the socket has been closed or has changed its protocol, so the connections are draining
}

func newPort(s ports.Socket) *port {
	p := &port{}
	p.settings.Store(&s)
	return p
}

// arrival describes a connection at the time it was accepted.
type arrival struct {
	port *port
	peer netip.Addr
	// proxy reports whether the peer sends a PROXY header.
	proxy bool
	// proxyDest is the destination from the PROXY header. It is nil until a header with addresses has been read.
	proxyDest *netip.AddrPort
}

// arrive returns the details of a connection that b has just accepted from peer, including whether to expect a PROXY
// header.
func (e *Engine) arrive(b *binding, peer netip.Addr) arrival {
	p := b.port.Load()
	return arrival{port: p, peer: peer, proxy: e.sendsProxyHeader(p, peer)}
}

// sendsProxyHeader reports whether peer is configured to send a PROXY header to p.
func (e *Engine) sendsProxyHeader(p *port, peer netip.Addr) bool {
	own := proxyproto.Trust(p.settings.Load().ProxyFrom)
	return len(e.cfg.ProxyFrom) > 0 && e.cfg.ProxyFrom.Contains(peer) || len(own) > 0 && own.Contains(peer)
}

// limitKey returns the address that a new connection is counted under for the per-client limit. For a peer that sends
// PROXY headers, it returns the zero Addr, because the real client is not known yet.
func (a arrival) limitKey() netip.Addr {
	if a.proxy {
		return netip.Addr{}
	}
	return a.peer
}

// addBinding records a new binding with the settings s. The caller holds e.mu.
func (e *Engine) addBinding(addr net.Addr, sockets []*listen.Listener, s ports.Socket) *binding {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		s.Addr = ports.Canonical(tcp.AddrPort())
	}
	b := &binding{addr: addr, sockets: sockets, kept: len(sockets) > 0 && sockets[0].Shared()}
	b.port.Store(newPort(s))
	e.bindings = append(e.bindings, b)
	return b
}

func (b *binding) settings() *ports.Socket { return b.port.Load().settings.Load() }

// bindingAt returns the binding for an address, or nil. The caller holds e.mu.
func (e *Engine) bindingAt(addr netip.AddrPort) *binding {
	for _, b := range e.bindings {
		if b.settings().Addr == addr {
			return b
		}
	}
	return nil
}

// startAccepting starts the accept goroutines of a binding.
func (e *Engine) startAccepting(b *binding) {
	for _, ln := range b.sockets {
		e.wg.Go(func() { e.acceptLoop(ln, b) })
	}
}

// serve starts serving an admitted connection according to its port's protocol.
func (e *Engine) serve(raw net.Conn, l *loop, a arrival) {
	settings := a.port.settings.Load()
	protocol := settings.Protocol
	if len(settings.StreamAddrs) > 0 && settings.StreamAddrs[addrPortOf(raw.LocalAddr()).Addr()] {
		protocol = ports.TCP
	}
	switch protocol {
	case ports.HTTPS:
		if e.refusesHandshake(raw) {
			e.releaseConn(a.limitKey())
			raw.Close()
			return
		}
		e.open(func() { e.handshake(raw, l, a) })
	case ports.TCP, ports.TLS:
		e.serveStream(raw, l, a)
	default:
		e.passToLoop(l, raw, a.limitKey(), func(h connHandle) { l.addClient(h, a) })
	}
}

// FixedSockets returns the sockets that Start has opened for Config.Addrs and Config.TLSAddrs.
func (e *Engine) FixedSockets() (out []ports.Socket) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, b := range e.bindings {
		if s := b.settings(); s.Fixed {
			out = append(out, ports.Socket{Addr: s.Addr, Protocol: s.Protocol, Fixed: true, HTTP3: s.HTTP3})
		}
	}
	return out
}

// OpenPort implements [ports.Engine]. It prefers an inherited socket to binding a new one.
func (e *Engine) OpenPort(s ports.Socket) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.Protocol == ports.HTTP3 {
		return e.openH3Port(s)
	}
	if b := e.bindingAt(s.Addr); b != nil {
		if b.settings().Protocol == s.Protocol {
			b.port.Load().settings.Store(&s)
		} else {
			e.retire(b.port.Swap(newPort(s)))
			e.announcePorts()
		}
		return nil
	}
	if !e.started || e.stopping {
		return errNotServing
	}
	sockets, err := listen.Config{Virtual: e.cfg.Virtual, Given: e.cfg.Given}.Listen(s.HostPort(), e.overlapping(s.Addr)...)
	if err != nil {
		return fmt.Errorf("listen on %s: %w", s.HostPort(), err)
	}
	if e.cfg.Portable || s.Protocol == ports.HTTPS || s.Protocol == ports.TLS {
		e.startAccepting(e.addBinding(sockets[0].Addr(), sockets, s))
	} else if err := e.acceptOnLoop(sockets, s); err != nil {
		return fmt.Errorf("listen on %s: %w", s.HostPort(), err)
	}
	e.announcePorts()
	return nil
}

// ClosePort implements [ports.Engine]. Requests in progress finish, and upgraded connections stay open.
func (e *Engine) ClosePort(s ports.Socket) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.Protocol == ports.HTTP3 {
		e.setH3Port(s.Addr, false)
		e.h3.ClosePort(s)
		return
	}
	b := e.bindingAt(s.Addr)
	if b == nil || b.settings().Fixed {
		return
	}
	if slices.ContainsFunc(e.bindings, func(other *binding) bool { return other != b && ports.Overlaps(other.settings().Addr, s.Addr) }) {
		e.phaseOut(b)
	} else {
		e.removeBinding(b)
	}
	e.retire(b.port.Load())
	e.announcePorts()
}

// removeBinding closes the sockets of b, so that the address can be bound again at once. The caller holds e.mu.
func (e *Engine) removeBinding(b *binding) {
	for _, ln := range b.sockets {
		ln.Close()
	}
	if b.loop != nil {
		b.loop.call(func() { b.loop.closeListenersOf(b) })
	}
	e.bindings = slices.DeleteFunc(e.bindings, func(other *binding) bool { return other == b })
	e.replaced = slices.DeleteFunc(e.replaced, func(other *binding) bool { return other == b })
}

// call runs f on the loop and waits for it. It returns false if the loop has ended.
func (l *loop) call(f func()) bool {
	done := make(chan struct{})
	if !l.post(func() { f(); close(done) }) {
		return false
	}
	<-done
	return true
}

// announcePorts tells the proxy which addresses serve HTTP and HTTPS. The caller holds e.mu.
func (e *Engine) announcePorts() {
	var secure []proxy.HTTPSPort
	for _, b := range e.bindings {
		if b.settings().Protocol == ports.HTTPS {
			// The Serves callback looks up the listener's hosts on each call, because they can change without another
			// call to announcePorts.
			secure = append(secure, proxy.HTTPSPort{Addr: b.addr, Serves: func(host string) bool { return b.settings().Serves(host) }})
		}
	}
	e.cfg.Proxy.SetListeners(e.addrsOf(ports.HTTP), secure)
}

// retire drains the connections of p. Each HTTP/1.1 connection closes after its next response, or after
// Limits.RetireTime if it stays idle. The caller holds e.mu.
func (e *Engine) retire(p *port) {
	p.retired.Store(true)
	for _, l := range e.loops {
		l.post(func() {
			l.drainH2()
			l.drainH3()
			l.arm(&timer{fire: func() { l.closeIdle(func(c *client) bool { return c.via == p }) }}, l.limits.RetireTime)
		})
	}
}
