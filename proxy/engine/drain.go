package engine

import (
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/internal/graceful"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file ends keep-alive connections without failing a request. Closing an idle HTTP/1.1 connection races with the
// client's next request (RFC 9112 §9.5), so the engine waits for that request and responds with "Connection: close".

// Drain implements proxy.Engine. From now on, each client connection closes after its next response.
func (e *Engine) Drain() {
	e.draining.Store(true)
	e.eachLoop((*loop).drainH2)
	e.eachLoop((*loop).drainH3)
}

// Undrain implements proxy.Engine.
func (e *Engine) Undrain() {
	e.draining.Store(false)
}

// DrainAddr is like Drain, but only for the connections to one local address, which the host is about to lose.
// Idle connections are closed after closeIdleAfter, and all others are reset after resetAfter, so that their clients
// notice before the address is gone.
func (e *Engine) DrainAddr(local netip.Addr, closeIdleAfter, resetAfter time.Duration) {
	onAddr := func(c *client) bool { return c.localAddr() == local }
	e.eachLoop(func(l *loop) {
		l.undrainAddr(local)
		t := new(timer)
		t.fire = func() {
			l.closeIdle(onAddr)
			t.fire = func() {
				l.resetClients(onAddr)
				l.closeH3(local)
			}
			l.arm(t, resetAfter-closeIdleAfter)
		}
		l.drainingAddrs[local] = t
		l.arm(t, closeIdleAfter)
		l.drainH2()
		l.drainH3()
	})
}

// UndrainAddr reverses DrainAddr. It does nothing if the address is not draining.
func (e *Engine) UndrainAddr(local netip.Addr) {
	e.eachLoop(func(l *loop) { l.undrainAddr(local) })
}

func (l *loop) undrainAddr(local netip.Addr) {
	if t := l.drainingAddrs[local]; t != nil {
		l.timers.drop(t)
		delete(l.drainingAddrs, local)
	}
}

// closeIdle closes the idle connections for which selected returns true.
func (l *loop) closeIdle(selected func(*client) bool) {
	for c := range l.clients {
		switch {
		case c.h2 != nil && c.h2.goAway == goAwayNone && selected(c): // an HTTP/2 connection that has not been sent GOAWAY yet
			c.h2.sendFirstGoAway()
		case c.idle() && selected(c):
			c.close()
		}
	}
}

// resetClients resets the TCP connections for which selected returns true, and aborts their exchanges.
func (l *loop) resetClients(selected func(*client) bool) {
	for c := range l.clients {
		if c.multiplexed() || !selected(c) {
			continue
		}
		c.resetOnClose()
		if c.ex != nil && c.ex.relay != nil {
			c.abort(upstream.DrainClosed)
		} else {
			c.abort(upstream.ClientGone) // as in a shutdown; no error response is sent
		}
	}
}

// closeH3 closes the HTTP/3 connections to a local address, which aborts their requests.
func (l *loop) closeH3(local netip.Addr) {
	for h := range l.h3 {
		if h.conn.Local.Addr() == local {
			l.engine.wg.Go(h.conn.Close)
		}
	}
}

// draining reports whether the client should be asked to close its connection.
func (c *client) draining() bool {
	return c.loop.engine.draining.Load() || c.connection().via.retired.Load() || len(c.loop.drainingAddrs) > 0 && c.onDrainingAddr()
}

func (c *client) onDrainingAddr() bool { return c.loop.drainingAddrs[c.localAddr()] != nil }

func (c *client) localAddr() netip.Addr {
	_, local := c.connection().addrs()
	return local.Addr()
}

// awaitsRequest reports whether c is an HTTP/1.1 connection without a request in progress.
func (c *client) awaitsRequest() bool { return c.state == stateIdle || c.state == stateHead }

// idle reports whether c is an HTTP/1.1 connection that has no data pending in either direction.
func (c *client) idle() bool {
	return c.awaitsRequest() && len(c.in) == 0 && len(c.unsent) == 0 && !c.readable
}

// CloseHandlerClients closes the idle connections whose next request is likely to be for a mounted handler: those that
// have used a handler before, and those that have not sent a request yet.
func (e *Engine) CloseHandlerClients() {
	e.eachLoop(func(l *loop) {
		for c := range l.clients {
			if (c.usedHandler || !c.used) && c.idle() {
				c.close()
			}
		}
	})
}

// BeginHandOver drains the engine and leaves new connections to another process that accepts from the same sockets.
// Idle connections stay open until HandOver is called.
func (e *Engine) BeginHandOver() {
	e.Drain()
	e.mu.Lock()
	e.stopping = true
	for _, ln := range e.listeners() {
		ln.Share()
		graceful.StopAccepting(ln)
	}
	e.mu.Unlock()
	e.eachLoop(func(l *loop) {
		for _, ln := range l.listeners {
			ln.shared = true
		}
		l.stopAccepting()
	})
}

// ExpectsRequests reports whether any client may still send a request, because it is in its handshake, or uses HTTP/1.1
// and has not been asked to close its connection. It blocks until the loops have responded.
func (e *Engine) ExpectsRequests() bool {
	if e.opening.Load() > 0 { // checked first, because clients move from there to the loops
		return true
	}
	for _, l := range e.allLoops() {
		expects := make(chan bool, 1)
		if l.post(func() { expects <- l.expectsRequests() }) && <-expects {
			return true
		}
	}
	return false
}

func (l *loop) expectsRequests() bool {
	for c := range l.clients {
		if e := c.ex; c.awaitsRequest() || e != nil && e.resp.started && !e.resp.closeClient && !e.tunnel.active {
			return true
		}
	}
	return false
}

func (e *Engine) allLoops() []*loop {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.loops
}

// eachLoop runs f on every loop, without waiting for it.
func (e *Engine) eachLoop(f func(*loop)) {
	for _, l := range e.allLoops() {
		l.post(func() { f(l) })
	}
}
