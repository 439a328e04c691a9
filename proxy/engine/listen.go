package engine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/proxyproto"
	"github.com/lbnode/lbnode/stats"
)

// listener is a listening socket that a loop accepts from. Several loops may use the same socket.
type listener struct {
	loop    *loop
	binding *binding
	fd, idx int32
	shared  bool // another process also accepts from the socket
	posted  bool // the loop will accept again without an event
	next    int  // index of the loop that gets the next connection, unless the port is fixed
	retry   timer
}

func (e *Engine) listenConfig() listen.Config {
	return listen.Config{Virtual: e.cfg.Virtual, Given: e.cfg.Given, Logger: e.cfg.Logger}
}

// listeners returns the listeners that are served by accept goroutines rather than by the event loops. The caller holds
// e.mu.
func (e *Engine) listeners() (all []*listen.Listener) {
	for _, b := range e.bindings {
		all = append(all, b.sockets...)
	}
	return all
}

// listenAll listens on each of addrs. The sockets stay open while the engine runs, and are served by accept goroutines.
func (e *Engine) listenAll(addrs []string, protocol ports.Protocol) error {
	for _, addr := range addrs {
		sockets, err := e.listenConfig().Listen(addr)
		if err != nil {
			return fmt.Errorf("engine: listen on %s: %w", addr, err)
		}
		e.addBinding(sockets[0].Addr(), sockets, ports.Socket{Protocol: protocol, Fixed: true, HTTP3: e.cfg.HTTP3 && protocol == ports.HTTPS})
	}
	return nil
}

// addrsOf returns the addresses that serve a protocol. The configured addresses come first, in their order. The
// caller holds e.mu.
func (e *Engine) addrsOf(protocol ports.Protocol) (addrs []net.Addr) {
	for _, b := range e.bindings {
		if b.settings().Protocol == protocol {
			addrs = append(addrs, b.addr)
		}
	}
	return addrs
}

// acceptLoop accepts connections until ln is closed. It distributes the admitted connections over the loops
// round-robin.
func (e *Engine) acceptLoop(ln net.Listener, b *binding) {
	for next := 0; ; next = (next + 1) % len(e.loops) {
		raw, err := ln.Accept()
		if err != nil {
			if e.ctx.Err() != nil || !e.pauseAccepting(ln, err) {
				return
			}
			continue
		}
		if a := e.arrive(b, peerOf(raw.RemoteAddr())); e.admit(a.limitKey()) {
			e.serve(raw, e.loops[next], a)
		} else {
			raw.Close()
		}
	}
}

// open runs f on a goroutine. f waits for a new client's first messages, such as its TLS handshake, and then passes the
// connection to an event loop or closes it.
func (e *Engine) open(f func()) {
	e.opening.Add(1)
	e.wg.Go(func() {
		defer e.opening.Add(-1)
		f()
	})
}

// passToLoop hands an accepted connection to event loop l, by calling take on l with the connection's handle. On
// failure, it closes the connection and removes it from the connection count.
func (e *Engine) passToLoop(l *loop, raw net.Conn, client netip.Addr, take func(connHandle)) {
	h, err := e.detach(raw)
	if err != nil {
		e.cfg.Logger.Error("cannot pass a connection to an event loop", "error", err)
		e.releaseConn(client)
		return
	}
	if !l.post(func() { take(h) }) {
		h.close()
		e.releaseConn(client)
	}
}

// Sockets implements proxy.Engine.
func (e *Engine) Sockets() ([]*os.File, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	files, err := listen.Files(e.listeners())
	if err != nil {
		return nil, err
	}
	udp, err := e.h3.Sockets()
	if err != nil {
		for _, f := range files {
			f.Close()
		}
		return nil, err
	}
	files = append(files, udp...)
	for _, l := range e.loops {
		own := make(chan []*os.File, 1)
		l.post(func() { own <- l.dupListeners() })
		select {
		case f := <-own:
			files = append(files, f...)
		case <-l.done:
		}
	}
	return files, nil
}

// HandOver implements proxy.Engine.
func (e *Engine) HandOver(ctx context.Context) error {
	e.BeginHandOver()
	return e.Shutdown(ctx)
}

// acceptRetry is the delay after a failed accept, for example when the process is out of file descriptors.
const acceptRetry = 100 * time.Millisecond

// addClient starts serving an admitted plaintext connection.
func (l *loop) addClient(h connHandle, a arrival) {
	client := a.limitKey()
	if l.stage == stageEnd {
		h.close()
		l.engine.releaseConn(client)
		return
	}
	c := l.newClient(h)
	if c == nil {
		l.engine.releaseConn(client)
		return
	}
	c.via, c.peer, c.fromProxy, c.needsProxyHeader = a.port, a.peer, a.proxy, a.proxy
}

// limitKey returns the address that c is currently counted under for the per-client limit.
func (e *Engine) limitKey(c *client) netip.Addr {
	if c.fromProxy && !c.proxied {
		return netip.Addr{}
	}
	return c.peer
}

// countAdmission records the limiter's decision in the statistics, and reports whether the connection was admitted.
func (e *Engine) countAdmission(v connlimit.Verdict) bool {
	switch v {
	case connlimit.Full, connlimit.NoMemory:
		e.total.Count(stats.ConnRefused)
		e.noteRefusedConn()
	case connlimit.ClientFull:
		e.total.Count(stats.ClientConns)
	default:
		e.total.ConnOpened()
		return true
	}
	return false
}

// releaseConn removes a closed connection from the connection limit and the statistics.
func (e *Engine) releaseConn(client netip.Addr) {
	e.connLimit.Release(client)
	e.total.ConnClosed()
}

// identifyClient counts a connection under the client address from its PROXY header. It returns false if that client is
// over its limit.
func (e *Engine) identifyClient(client netip.Addr) bool {
	if client.IsValid() && !e.connLimit.Identify(client) {
		e.total.Count(stats.ClientConns)
		return false
	}
	return true
}

// parseProxyHeader consumes the PROXY header at the start of b and returns the remaining input. It returns nil if the
// header is incomplete or the connection was closed.
func (c *client) parseProxyHeader(b []byte) []byte {
	h, n, err := proxyproto.Parse(b)
	switch {
	case err == proxyproto.ErrMore:
		c.saveInput(b)
		return nil
	case err != nil:
		c.loop.proxy.BadProxyHeader(c.peer, err)
		c.close()
		return nil
	}
	c.needsProxyHeader = false
	if client := h.Source.Addr(); client.IsValid() {
		if client = client.Unmap(); !c.loop.engine.identifyClient(client) {
			c.close()
			return nil
		}
		c.peer, c.port, c.proxied, c.proxyDest = client, h.Source.Port(), true, new(h.Dest)
	}
	return b[n:]
}

// pauseAccepting logs a failed accept and waits before the next one. It returns false if the listener or the engine is
// closed.
func (e *Engine) pauseAccepting(ln net.Listener, err error) bool {
	if errors.Is(err, net.ErrClosed) {
		return false
	}
	e.cfg.Logger.Error("accept failed", "addr", ln.Addr().String(), "error", err)
	t := time.NewTimer(acceptRetry)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-e.ctx.Done():
		return false
	}
}
