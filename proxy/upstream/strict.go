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

// strictConn is what net/http gets to see of an HTTP/1.1 connection to a backend: only responses that package
// http1 accepts.
type strictConn struct {
	net.Conn
	answers *http1.AnswerReader
	stats   *stats.Handle
	told    bool // an answer that nobody asked for is counted
}

// Read reads what is cleared.
func (c *strictConn) Read(p []byte) (int, error) {
	n, err := c.answers.Read(p)
	if !c.told && c.answers.Refused() == http1.UnaskedResponse {
		c.told = true
		c.stats.Count(stats.UnaskedAnswer)
	}
	return n, err
}

// Write writes a request.
func (c *strictConn) Write(p []byte) (int, error) {
	c.answers.Sent(p)
	return c.Conn.Write(p)
}

// guard makes a connection strict.
func (s *Set) guard(c net.Conn, key transferKey) net.Conn {
	out := &strictConn{Conn: c, answers: http1.NewAnswerReader(c, http1.AnswerLimits(int(s.cfg.MaxHeaderBytes))), stats: s.cfg.Stats.Total()}
	if !key.Strict {
		out.answers.Lenient()
	}
	if d := time.Duration(key.Keep.MaxLifetime); d > 0 {
		out.answers.CloseAfter(time.Now().Add(d))
	}
	return out
}

type guard = func(net.Conn) net.Conn

// strict guards the connections of a dialer that carry HTTP/1.1.
func strict(dial dialer, g guard) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return g(c), nil
	}
}

var errNoHTTP2 = errors.New("the backend does not speak HTTP/2, which its pool asks for")

// alpn is what is offered to a backend over TLS.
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

// secure makes TLS connections over those of a dialer, and guards those that carry HTTP/1.1.
func secure(dial dialer, cfg *tls.Config, next []string, g guard) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		raw, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			raw.Close()
			return nil, fmt.Errorf("server name for TLS: %w", err)
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		c, err := shakeHands(ctx, raw, cfg, next, host)
		if err != nil {
			raw.Close()
			return nil, err
		}
		if c.ConnectionState().NegotiatedProtocol == next2 {
			return c, nil // net/http needs the *tls.Conn to speak HTTP/2
		}
		return g(c), nil
	}
}

const next2 = "h2" // HTTP/2, in ALPN

// shakeHands makes a TLS connection over raw, which it leaves open when that fails. host is whom the certificate must
// name unless cfg says otherwise.
func shakeHands(ctx context.Context, raw net.Conn, cfg *tls.Config, next []string, host string) (*tls.Conn, error) {
	cfg = cfg.Clone()
	cfg.NextProtos = next
	if cfg.ServerName == "" {
		cfg.ServerName = host
	}
	c := tls.Client(raw, cfg)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake with the backend: %w", err)
	}
	if len(next) == 1 && next[0] == next2 && c.ConnectionState().NegotiatedProtocol != next2 {
		return nil, errNoHTTP2
	}
	return c, nil
}

// Purpose is what a connection to a backend is made for.
type Purpose uint8

// The purposes.
const (
	Requests Purpose = iota
	Socket           // an upgrade, which there is in HTTP/1.1 only
	Login            // a user who logs in the connection, for which the same holds
)

// among leaves of the protocols that may be offered those that are fit for the purpose.
func (p Purpose) among(next []string) []string {
	if p != Requests && len(next) > 1 {
		return next[1:]
	}
	return next
}

// Secure makes a TLS connection with the backend over raw, which it leaves open when that fails, by the rules of its
// pool. h2 says that the backend wants to speak HTTP/2 on it.
func (e *Endpoint) Secure(ctx context.Context, raw net.Conn, p Purpose) (c *tls.Conn, h2 bool, err error) {
	c, err = shakeHands(ctx, raw, e.made.secure, p.among(alpn(e.key())), e.Host)
	return c, err == nil && c.ConnectionState().NegotiatedProtocol == next2, err
}
