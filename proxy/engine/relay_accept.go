package engine

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/preamble"
	"github.com/lbnode/lbnode/proxy/proxyproto"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// This file routes a new connection to a stream. Every step that waits for the client runs on a goroutine, before the
// connection is passed to an event loop.

// postgresNeedsTLS is the error message for a PostgreSQL client that connects without TLS to a port that requires it.
const postgresNeedsTLS = "this server accepts only TLS connections; connect with sslmode=require"

// streamClient is an admitted connection that is being routed to a stream.
type streamClient struct {
	arrival
	greeting
	raw   net.Conn       // the accepted socket; nil if an event loop accepted and routed the connection
	conn  net.Conn       // reads from raw, after any PROXY header
	local netip.AddrPort // the address that the client connected to
	named netip.AddrPort // the client address from the PROXY header, if any

	match   *route.StreamMatch
	input   []byte         // data that has been read from raw and must be relayed first
	tls     *tlsConn       // nil unless the proxy has terminated TLS
	refusal *proxy.Refusal // if not nil, the connection is counted as rejected and then closed
	err     error          // the cause of the refusal, if known
}

// client returns the client's address, which a PROXY header may have supplied.
func (s *streamClient) client() netip.Addr {
	if s.named.IsValid() {
		return s.named.Addr()
	}
	return s.peer
}

// limitKey returns the address that the connection is counted under for the per-client limit.
func (s *streamClient) limitKey() netip.Addr {
	if s.named.IsValid() {
		return s.named.Addr()
	}
	return s.arrival.limitKey()
}

// serveStream serves an admitted connection on a port that has only streams. It does not block.
func (e *Engine) serveStream(raw net.Conn, l *loop, a arrival) {
	s := &streamClient{arrival: a, raw: raw, conn: raw, local: addrPortOf(raw.LocalAddr())}
	defer e.containStream(s)
	p := e.cfg.Proxy.StreamPort(s.local)
	inspects := p != nil && p.Inspects
	if !a.proxy && !inspects {
		e.routeUnread(s, l)
		return
	}
	e.open(func() {
		defer e.containStream(s)
		conn, named, err := e.readProxyHeader(raw, &s.arrival)
		if err != nil || !e.identifyClient(named.Addr()) {
			e.dropStreamClient(s)
			return
		}
		if s.conn, s.named = conn, named; inspects {
			e.routeInspected(s, l, p)
		} else {
			e.routeUnread(s, l)
		}
	})
}

// routeUnread routes a connection without reading from it, so that a server that speaks first is not delayed.
func (e *Engine) routeUnread(s *streamClient, l *loop) {
	s.match = e.cfg.Proxy.MatchStream(&route.Connection{Client: s.client(), Local: s.local})
	if s.match == nil {
		e.rejectUnmatched(s)
		return
	}
	if s.match.Stream.Spec.TerminateTLS { // terminate_tls was enabled on the stream after the port's settings were read
		s.refusal = proxy.RefuseNotTLS
	}
	e.passToRelay(s, l, nil)
}

// routeInspected routes a connection by its first messages. A client that sends no ClientHello within Limits.HeadTimeout
// gets the port's default stream. routeInspected blocks.
func (e *Engine) routeInspected(s *streamClient, l *loop, p *route.Port) {
	in := preamble.NewConn(s.conn)
	hello, start, err := e.inspect(in, p.StartTLS, e.cfg.Limits.HeadTimeout)
	if e.ctx.Err() != nil {
		e.dropStreamClient(s)
		return
	}
	if e.cfg.Proxy.IsOwnChallenge(hello) {
		if _, err := e.terminate(s, in, e.cfg.TLS); err != nil { // completing the handshake answers the ACME TLS-ALPN-01 challenge
			e.cfg.Proxy.HandshakeFailed(s.client(), err)
		}
		e.dropStreamClient(s)
		return
	}
	s.match = e.cfg.Proxy.MatchStream(&route.Connection{Client: s.client(), Local: s.local, Hello: hello})
	s.setHello(hello)
	isPostgres := p.StartTLS == state.StartTLSPostgres
	terminates := s.match != nil && s.match.Stream.Spec.TerminateTLS
	s.postgres = isPostgres && (start == preamble.PostgresStartTLS || start == preamble.PostgresDirectTLS && terminates)
	if s.match == nil || terminates && hello == nil && start != preamble.PostgresCancel {
		if len(in.Buffered()) == 0 && !errors.Is(err, os.ErrDeadlineExceeded) { // the client closed without sending data, as TCP health checks do; not an error
			e.dropStreamClient(s)
			return
		}
		if isPostgres && err == nil && start == preamble.PostgresPlain && (s.match == nil || !s.match.Denied) {
			_, _ = in.Write(preamble.PostgresError(postgresNeedsTLS)) // the connection is rejected even if this write fails
		}
		s.refusal, s.err = proxy.RefuseNotTLS, err
	}
	if s.match == nil {
		e.rejectUnmatched(s)
		return
	}
	e.passToRelay(s, l, in)
}

// divertFromHTTPS reads the ClientHello of a connection to an HTTPS port that also has streams. If a stream matches, it
// serves the connection and returns nil. Otherwise, it returns a connection from which the ClientHello can be read again.
func (e *Engine) divertFromHTTPS(s *streamClient, l *loop) net.Conn {
	in := preamble.NewConn(s.conn)
	hello, _, err := e.inspect(in, "", e.cfg.Limits.HandshakeTimeout) // ignore the error: the HTTPS handshake will then fail and report it
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = in.SetReadDeadline(time.Now()) // on failure, the handshake's own timeout applies
	}
	if hello == nil || e.cfg.Proxy.IsOwnChallenge(hello) {
		return in
	}
	if s.match = e.cfg.Proxy.MatchStream(&route.Connection{Client: s.client(), Local: s.local, Hello: hello, HTTPS: true}); s.match == nil {
		return in
	}
	s.setHello(hello)
	e.passToRelay(s, l, in)
	return nil
}

// inspect reads a client's first messages, up to its ClientHello. The Hello is nil if the client sent none.
func (e *Engine) inspect(in *preamble.Conn, protocol state.StartTLS, timeout time.Duration) (hello *preamble.Hello, start preamble.PostgresStart, err error) {
	if err := in.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, start, err
	}
	stop := context.AfterFunc(e.ctx, func() { in.Close() })
	defer func() {
		stop()
		err = errors.Join(err, in.SetReadDeadline(time.Time{}))
	}()
	if protocol == state.StartTLSPostgres {
		if start, err = in.AcceptPostgres(); err != nil || start == preamble.PostgresPlain || start == preamble.PostgresCancel {
			return nil, start, err
		}
	}
	hello, err = in.PeekHello()
	return hello, start, err
}

func (g *greeting) setHello(h *preamble.Hello) {
	if h != nil {
		g.isTLS, g.serverName = true, h.ServerName
	}
}

// passToRelay passes a routed connection to l, after the TLS handshake if the stream terminates TLS. in holds the
// inspected input, and is nil if nothing was inspected.
func (e *Engine) passToRelay(s *streamClient, l *loop, in *preamble.Conn) {
	spec := s.match.Stream.Spec
	if spec.SamePort {
		s.backendPort = s.local.Port()
	}
	switch {
	case s.refusal != nil || s.match.Denied:
	case spec.TerminateTLS && s.isTLS:
		if s.tls, s.err = e.terminate(s, in, e.streamTLS(spec)); s.err != nil {
			s.refusal = proxy.RefuseHandshake
			break
		}
		s.terminated, s.protocol = true, s.tls.conn.ConnectionState().NegotiatedProtocol
	default:
		if in != nil {
			s.input = in.Buffered()
		}
		if c, ok := s.conn.(*proxyproto.Conn); ok {
			s.input = slices.Concat(s.input, c.Buffered())
		}
	}
	e.passToLoop(l, s.raw, s.limitKey(), func(h connHandle) { l.addRelay(h, s) })
}

// streamTLS returns the TLS configuration for a stream that terminates TLS. The result is a new copy, so it has the
// current session ticket keys.
func (e *Engine) streamTLS(spec *state.Stream) *tls.Config {
	cfg := e.cfg.TLS.Clone()
	cfg.NextProtos, cfg.GetConfigForClient = spec.ALPN, nil
	if len(spec.ALPN) == 0 && spec.StartTLS == state.StartTLSPostgres {
		cfg.NextProtos = []string{"postgresql"} // libpq requires this protocol with sslnegotiation=direct
	}
	return cfg
}

// terminate runs the server's side of a TLS handshake with s over c.
func (e *Engine) terminate(s *streamClient, c net.Conn, cfg *tls.Config) (*tlsConn, error) {
	limited := e.handshakes.Wrap(keepOpen{c})
	limited.Socket = s.raw
	mem := &memConn{Conn: limited}
	conn := tls.Server(mem, cfg)
	if err := limited.Handshake(e.ctx, conn, e.cfg.Limits.HandshakeTimeout); err != nil {
		return nil, err
	}
	mem.Conn, mem.inMemory = nil, true
	return &tlsConn{conn: conn, mem: mem}, nil
}

// keepOpen is a connection whose Close only interrupts blocked calls. crypto/tls closes the connection when a handshake
// times out, but the socket must still reach an event loop, which logs the failure.
type keepOpen struct{ net.Conn }

func (c keepOpen) Close() error { return c.SetDeadline(time.Unix(1, 0)) }

// rejectUnmatched counts, logs and closes a connection that no stream matches.
func (e *Engine) rejectUnmatched(s *streamClient) {
	f := proxy.RefuseNoStream
	e.total.Begin(0)
	e.total.Record(stats.Outcome{Status: f.Status, Kind: f.Kind, Duration: -1, End: time.Now()})
	entry := s.entry(s.client())
	entry.Result, entry.Reason = f.Kind, f.Code
	e.recorder.Record(&entry, nil)
	e.dropStreamClient(s)
}

// dropStreamClient closes a connection that has not been passed to an event loop.
func (e *Engine) dropStreamClient(s *streamClient) {
	e.releaseConn(s.limitKey())
	s.raw.Close()
}
