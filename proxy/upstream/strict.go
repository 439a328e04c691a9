package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// strictConn wraps an HTTP/1.1 backend connection so that net/http sees only responses that package http1 accepts.
type strictConn struct {
	net.Conn
	answers *http1.ResponseReader
	stats   *stats.Handle
	counted bool // an unsolicited response has already been counted
}

// Read returns validated response bytes.
func (c *strictConn) Read(p []byte) (int, error) {
	n, err := c.answers.Read(p)
	if !c.counted && c.answers.Refused() == http1.UnaskedResponse {
		c.counted = true
		c.stats.Count(stats.UnaskedAnswer)
	}
	return n, err
}

// Write sends request bytes and tells the validator to expect a response.
func (c *strictConn) Write(p []byte) (int, error) {
	c.answers.Sent(p)
	return c.Conn.Write(p)
}

// guard wraps c in a strictConn.
func (s *Set) guard(c net.Conn, key transferKey) net.Conn {
	out := &strictConn{Conn: c, answers: http1.NewResponseReader(c, http1.ResponseLimits(int(s.cfg.MaxHeaderBytes))), stats: s.cfg.Stats.Total()}
	if !key.Strict {
		out.answers.Lenient()
	}
	if d := time.Duration(key.Keep.MaxLifetime); d > 0 {
		out.answers.CloseAfter(time.Now().Add(d))
	}
	return out
}

type guard = func(net.Conn) net.Conn

// strict returns a dialer that wraps each connection from dial with g, which validates the backend's responses.
func strict(dial dialer, g guard) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return g(c), nil
	}
}

var errNoHTTP2 = errors.New("the pool requires HTTP/2, but the backend does not support it")

// alpn returns the ALPN protocols to offer to a backend.
func alpn(key transportKey) []string {
	next := []string{"h2", "http/1.1"}
	switch {
	case key.protocol == state.ProtocolHTTP1, key.proxy != "":
		return next[1:]
	case key.protocol == state.ProtocolH2 || key.protocol == state.ProtocolH2C:
		return next[:1]
	}
	return next
}

// secure returns a dialer that performs a TLS handshake on each connection from dial. HTTP/1.1 connections are wrapped
// with g, which validates the backend's responses.
func secure(dial dialer, cfg *tls.Config, next []string, g guard) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		raw, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			raw.Close()
			return nil, fmt.Errorf("determine TLS server name: %w", err)
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		cfg := cfg
		name, named := ctx.Value(serverNameKey{}).(string)
		if named {
			cfg = cfg.Clone()
			cfg.ServerName = name
		}
		c, err := handshake(ctx, raw, cfg, next, host)
		if err != nil {
			raw.Close()
			if named && mayDependOnName(err) {
				err = fmt.Errorf("%w %q: %w", errServerName, name, err)
			}
			return nil, err
		}
		if c.ConnectionState().NegotiatedProtocol == alpnH2 {
			return c, nil // net/http needs the *tls.Conn to speak HTTP/2
		}
		return g(c), nil
	}
}

const alpnH2 = "h2" // the ALPN name of HTTP/2

// handshake performs a TLS handshake over raw. It does not close raw on failure. The certificate must be valid for
// host, unless cfg sets ServerName.
func handshake(ctx context.Context, raw net.Conn, cfg *tls.Config, next []string, host string) (*tls.Conn, error) {
	cfg = cfg.Clone()
	cfg.NextProtos = next
	if cfg.ServerName == "" {
		cfg.ServerName = host
	}
	c := tls.Client(raw, cfg)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake with the backend: %w", err)
	}
	if len(next) == 1 && next[0] == alpnH2 && c.ConnectionState().NegotiatedProtocol != alpnH2 {
		return nil, errNoHTTP2
	}
	return c, nil
}

// Purpose is the intended use of a backend connection.
type Purpose uint8

// The uses of a backend connection.
const (
	Requests Purpose = iota
	Socket           // a protocol upgrade, which requires HTTP/1.1, or any request after Endpoint.Downgrade
	Login            // NTLM or Negotiate authentication, which requires HTTP/1.1
	GRPC             // gRPC calls over cleartext HTTP/2, to a backend whose other requests use HTTP/1.1
)

// filterALPN returns the protocols in next that suit the purpose.
func (p Purpose) filterALPN(next []string) []string {
	if p != Requests && len(next) > 1 {
		return next[1:]
	}
	return next
}

// Secure performs a TLS handshake over raw with the pool's settings. It does not close raw on failure. h2 reports
// whether HTTP/2 was negotiated. A non-empty serverName comes from a request and overrides the pool's server name.
func (e *Endpoint) Secure(ctx context.Context, raw net.Conn, p Purpose, serverName string) (c *tls.Conn, h2 bool, err error) {
	c, err = e.secure(ctx, raw, p.filterALPN(alpn(e.key())), serverName)
	e.forgetDowngrade(err)
	return c, err == nil && c.ConnectionState().NegotiatedProtocol == alpnH2, err
}

// secure is like Secure, but offers the given ALPN protocols.
func (e *Endpoint) secure(ctx context.Context, raw net.Conn, protocols []string, serverName string) (*tls.Conn, error) {
	cfg := e.shared.secure
	if serverName != "" {
		cfg = cfg.Clone()
		cfg.ServerName = serverName
	}
	c, err := handshake(ctx, raw, cfg, protocols, e.Host)
	if serverName != "" && mayDependOnName(err) {
		err = fmt.Errorf("%w %q: %w", errServerName, serverName, err)
	}
	return c, err
}
