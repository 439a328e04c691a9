// Package h2wrap has net/http speak HTTP/2 over a wrapper of each TLS connection, so that the wrapper sees the frames.
//
// Go 1.26 takes only a *tls.Conn for ALPN. But it has a way to hand any connection to its HTTP/2, inside a *tls.Conn that is never
// used, which it keeps for golang.org/x/net/http2 and does not document. This package is the one place that knows it. Go 1.27 has
// it no more, and takes any connection that tells of its handshake.
package h2wrap

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

// Keys of TLSNextProto.
const (
	negotiated = "h2"
	handOver   = "unencrypted_http2"
)

// Transport makes t wrap the connections for which ALPN gives HTTP/2. t must be unused and have DialTLSContext.
func Transport(t *http.Transport, wrap func(*tls.Conn) net.Conn) {
	t.CloseIdleConnections() // fills TLSNextProto
	if take := t.TLSNextProto[handOver]; take != nil {
		t.TLSNextProto[negotiated] = func(authority string, c *tls.Conn) http.RoundTripper { return take(authority, seal(wrap(c))) }
		return
	}
	dial := t.DialTLSContext
	t.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if secure, ok := c.(*tls.Conn); ok && err == nil && secure.ConnectionState().NegotiatedProtocol == negotiated {
			return secured{wrap(secure), secure}, nil
		}
		return c, err
	}
}

// secured is a wrapper that tells of its handshake.
type secured struct {
	net.Conn
	handshake
}

type handshake interface {
	ConnectionState() tls.ConnectionState
	HandshakeContext(context.Context) error
}

// Opener wraps a client's connection and reads its preface. It gets the context of the connection, and returns that of its requests.
type Opener func(context.Context, *tls.Conn) (context.Context, net.Conn, error)

// Server makes s open the connections for which ALPN gives HTTP/2, and reports whether it does. If not, its listeners are to
// give it wrappers that have the method ConnectionState. s must be unused.
func Server(s *http.Server, open Opener) bool {
	_ = s.Serve(closed{}) // fills TLSNextProto
	take := s.TLSNextProto[handOver]
	if take == nil {
		return false
	}
	s.TLSNextProto[negotiated] = func(s *http.Server, c *tls.Conn, h http.Handler) {
		ctx := context.Background()
		if h, ok := h.(interface{ BaseContext() context.Context }); ok {
			ctx = h.BaseContext()
		}
		if ctx, wrapped, err := open(ctx, c); err == nil { // else net/http closes it
			take(s, seal(wrapped), handler{s.Handler, ctx})
		}
	}
	return true
}

// handler is how net/http tells its HTTP/2 of a connection's context.
type handler struct {
	http.Handler
	ctx context.Context
}

func (h handler) BaseContext() context.Context { return h.ctx }

func seal(c net.Conn) *tls.Conn { return tls.Client(envelope{c}, nil) }

type envelope struct{ net.Conn }

func (e envelope) UnencryptedNetConn() net.Conn { return e.Conn }

// closed is a listener that accepts nothing.
type closed struct{}

func (closed) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (closed) Close() error              { return nil }
func (closed) Addr() net.Addr            { return &net.TCPAddr{} }
