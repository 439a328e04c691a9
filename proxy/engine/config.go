package engine

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/proxyproto"
)

// Config is what an Engine needs.
type Config struct {
	Proxy    *proxy.Proxy
	Addrs    []string // plain listeners, host:port; ":0" takes any port
	TLSAddrs []string // TLS listeners
	// Virtual reports whether this host may get an address later. Listeners bind to such an address although no interface has it.
	// It may be nil.
	Virtual func(netip.Addr) bool
	Given   *listen.Sockets // inherited sockets, used instead of new ones; may be nil
	// Certificate returns the certificate for a handshake. It is called concurrently. TLSAddrs need either Certificate or TLS.
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	// TLS is used instead of Certificate if it is set. It is never copied, so its session ticket keys can be rotated.
	TLS *tls.Config
	// ProxyFrom are the peers that send a PROXY header on every connection, before TLS.
	ProxyFrom proxyproto.Trust
	Limits    Limits
	Loops     int // 1..1024; 0 = GOMAXPROCS - 1, at least 1
	// PlainCalls leaves io_uring alone, which otherwise takes small messages to and from the kernel where the system allows it.
	PlainCalls bool
	// Portable selects the socket back end on package net instead of epoll. It is always on except on Linux.
	Portable bool
	Logger   *slog.Logger
}

// Limits restricts what clients may do. All durations must be greater than 0.
type Limits struct {
	Head             http1.Limits  // sizes of HTTP/1.1 heads; Head.Head also limits those of HTTP/2
	HandshakeTimeout time.Duration // for TLS
	HeadTimeout      time.Duration // for a whole request head
	IdleTimeout      time.Duration // between requests
	StallTimeout     time.Duration // for a peer that does not read
	Conns            int           // client connections; at least 1
	ClientConns      int           // connections from one client; 0 = no limit
	Streams          int           // concurrent requests on one HTTP/2 connection, 1..10000
	// QuietTime is how long Shutdown keeps idle connections and listeners open, so that a request in transit still gets a response.
	// It should be longer than a round trip.
	QuietTime time.Duration

	LingerTime time.Duration // how long the rest of what a client sends is read after its last answer
	ExpectWait time.Duration // how long a backend has to send 100 before the body is asked for in its name
	PingAfter  time.Duration // how long an HTTP/2 client or backend may be silent while requests run, before a PING asks it
	PingWait   time.Duration // how long it has to answer that
	PingRest   time.Duration // how long a backend that sends nothing but answers to PINGs gets no other
}

// DefaultLimits are the limits of the product.
func DefaultLimits() Limits {
	return Limits{
		Head: http1.DefaultLimits(), HandshakeTimeout: 10 * time.Second, HeadTimeout: 10 * time.Second,
		IdleTimeout: 75 * time.Second, StallTimeout: time.Minute, Conns: 100_000, Streams: 100,
		QuietTime: 300 * time.Millisecond, LingerTime: time.Second, ExpectWait: time.Second,
		PingAfter: 30 * time.Second, PingWait: 15 * time.Second,
		PingRest: 5*time.Minute + 10*time.Second, // servers of gRPC close a connection for three within five minutes
	}
}

// Validate names the first field that cannot be used.
func (c Config) Validate() error {
	switch {
	case c.Proxy == nil:
		return errors.New("engine: config: Proxy is nil")
	case c.Logger == nil:
		return errors.New("engine: config: Logger is nil")
	case len(c.TLSAddrs) > 0 && c.Certificate == nil && c.TLS == nil:
		return errors.New("engine: config: TLSAddrs without Certificate")
	case c.Loops < 0 || c.Loops > 1024:
		return fmt.Errorf("engine: config: Loops must be between 0 and 1024, got %d", c.Loops)
	}
	return c.Limits.validate()
}

func (l Limits) validate() error {
	for _, d := range []struct {
		name  string
		value time.Duration
	}{
		{"HandshakeTimeout", l.HandshakeTimeout},
		{"HeadTimeout", l.HeadTimeout},
		{"IdleTimeout", l.IdleTimeout},
		{"StallTimeout", l.StallTimeout},
		{"QuietTime", l.QuietTime},
		{"LingerTime", l.LingerTime},
		{"ExpectWait", l.ExpectWait},
		{"PingAfter", l.PingAfter},
		{"PingWait", l.PingWait},
		{"PingRest", l.PingRest},
	} {
		if d.value <= 0 {
			return fmt.Errorf("engine: config: Limits.%s must be greater than 0, got %s", d.name, d.value)
		}
	}
	switch {
	case l.Conns < 1:
		return fmt.Errorf("engine: config: Limits.Conns must be at least 1, got %d", l.Conns)
	case l.ClientConns < 0:
		return fmt.Errorf("engine: config: Limits.ClientConns must not be negative, got %d", l.ClientConns)
	case l.Streams < 1 || l.Streams > 10_000:
		return fmt.Errorf("engine: config: Limits.Streams must be between 1 and 10000, got %d", l.Streams)
	case l.Head.Head > readSize/2:
		return fmt.Errorf("engine: config: Limits.Head.Head must be at most %d, got %d", readSize/2, l.Head.Head)
	}
	if err := l.Head.Validate(); err != nil {
		return fmt.Errorf("engine: config: Limits.Head: %w", err)
	}
	return nil
}
