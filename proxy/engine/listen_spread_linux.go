package engine

import (
	"net"
	"os"
	"slices"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/route"
)

// A plaintext port that is opened at run time has a single socket, because a stream may open a thousand ports. One loop
// accepts from that socket and spreads the connections over all loops.

// acceptOnLoop adds a binding whose sockets belong to one of the loops. It takes ownership of sockets. The caller holds
// e.mu.
func (e *Engine) acceptOnLoop(sockets []*listen.Listener, s ports.Socket) (err error) {
	b := e.addBinding(sockets[0].Addr(), nil, s)
	b.loop, b.kept = e.loops[len(e.bindings)%len(e.loops)], sockets[0].Shared()
	for _, ln := range sockets {
		if err == nil {
			err = b.adopt(ln)
		}
		ln.Close()
	}
	if err != nil {
		e.removeBinding(b)
	}
	return err
}

// adopt gives a duplicate of ln to the binding's loop.
func (b *binding) adopt(ln *listen.Listener) error {
	fd, err := dupSocket(ln)
	if err != nil {
		return err
	}
	if !b.loop.call(func() { err = b.loop.addListener(b, fd, ln.Shared()) }) {
		closeFD(fd)
		return errNotServing
	}
	return err
}

func (l *loop) closeListenersOf(b *binding) {
	l.listeners = slices.DeleteFunc(l.listeners, func(ln *listener) bool {
		if ln.binding == b {
			ln.close()
		}
		return ln.binding == b
	})
}

// serve starts serving an admitted connection according to its port's protocol. It runs on the listener's loop.
func (ln *listener) serve(fd int32, a arrival) {
	e, to, h := ln.loop.engine, ln.loop, connHandle{fd: fd}
	if ln.binding.loop != nil {
		to, ln.next = e.loops[ln.next], (ln.next+1)%len(e.loops)
	}
	var s *streamClient
	settings := a.port.settings.Load()
	protocol := settings.Protocol
	if len(settings.StreamAddrs) > 0 && settings.StreamAddrs[socketLocalAddr(fd).Addr()] {
		protocol = ports.TCP
	}
	if protocol == ports.TCP {
		s = e.routeAtOnce(fd, a)
	}
	switch {
	case s == nil && protocol != ports.HTTP:
		e.wg.Go(func() { e.serveAsConn(fd, to, a) })
	case to == ln.loop:
		to.addAccepted(h, a, s)
	case !to.post(func() { to.addAccepted(h, a, s) }):
		h.close()
		e.releaseConn(a.limitKey())
	}
}

// addAccepted starts serving a connection as a stream, or as HTTP if s is nil.
func (l *loop) addAccepted(h connHandle, a arrival, s *streamClient) {
	if s != nil {
		l.addRelay(h, s)
	} else {
		l.addClient(h, a)
	}
}

// routeAtOnce routes a connection to a stream without reading from the client. It returns nil if the port needs the
// client's first bytes, or if no plain TCP stream matches.
func (e *Engine) routeAtOnce(fd int32, a arrival) *streamClient {
	defer contain.Recover(e.cfg.Logger, taskRequest) // the result is then nil, so serveStream routes the connection or closes it
	local := socketLocalAddr(fd)
	if p := e.cfg.Proxy.StreamPort(local); a.proxy || p == nil || p.Inspects {
		return nil
	}
	m := e.cfg.Proxy.MatchStream(&route.Connection{Client: a.peer, Local: local})
	if m == nil || m.Stream.Spec.TerminateTLS {
		return nil
	}
	s := &streamClient{arrival: a, local: local, match: m}
	if m.Stream.Spec.SamePort {
		s.backendPort = local.Port()
	}
	return s
}

// serveAsConn converts fd to a net.Conn for the steps that wait for the client, and then serves the connection on l.
func (e *Engine) serveAsConn(fd int32, l *loop, a arrival) {
	f := os.NewFile(uintptr(fd), "client")
	conn, err := net.FileConn(f)
	f.Close()
	if err != nil {
		e.logAcceptError(err)
		e.releaseConn(a.limitKey())
		return
	}
	e.serve(conn, l, a)
}
