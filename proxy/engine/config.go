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

// Config configures an Engine.
type Config struct {
	Proxy    *proxy.Proxy
	Addrs    []string // plaintext listen addresses as host:port; port 0 picks a free port
	TLSAddrs []string // TLS listen addresses
	// Virtual reports whether an address is a virtual IP that this host may acquire later. Listeners can bind to such
	// an address before any interface has it. Virtual may be nil.
	Virtual func(netip.Addr) bool
	Given   *listen.Sockets // inherited sockets, used instead of new ones; may be nil
	// Certificate returns the certificate for a handshake. It is called concurrently. TLSAddrs need either Certificate or TLS.
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	// TLS is used instead of Certificate if it is set. It is never copied, so its session ticket keys can be rotated.
	TLS *tls.Config
	// HTTP3 enables HTTP/3 for TLSAddrs. The UDP ports are opened separately, with OpenPort.
	HTTP3 bool
	// HTTP3Secret returns the secret from which QUIC's stateless reset and token keys are derived. It may be nil.
	HTTP3Secret func() []byte
	// HTTP3InboxDir is a private directory through which HTTP/3 connections outlast an upgrade.
	HTTP3InboxDir string
	// NodeID determines the prefix of the QUIC connection IDs.
	NodeID string
	// ProxyFrom lists the peers that send a PROXY protocol header on every connection, before TLS.
	ProxyFrom proxyproto.Trust
	Limits    Limits
	Loops     int // number of event loops, 1 to 1024; 0 means GOMAXPROCS-1, but at least 1
	// PlainCalls disables io_uring, which is otherwise used to batch small reads and writes where the kernel allows it.
	PlainCalls bool
	// Portable selects the socket back end that uses package net instead of epoll. On systems other than Linux, that
	// back end is always used.
	Portable bool
	Logger   *slog.Logger
}

// Limits restricts what clients may do. All durations must be greater than 0.
type Limits struct {
	Head             http1.Limits  // size limits for HTTP/1.1 request heads; Head.Head also limits HTTP/2 header lists
	HandshakeTimeout time.Duration // time allowed for a TLS handshake
	HeadTimeout      time.Duration // time allowed to receive a complete request head
	IdleTimeout      time.Duration // time allowed between requests
	StallTimeout     time.Duration // time that a peer may go without reading
	Conns            int           // maximum client connections; at least 1
	ClientConns      int           // maximum connections from one client; 0 means no limit
	Streams          int           // maximum concurrent requests on one HTTP/2 connection, 1 to 10000
	// QuietTime is how long Shutdown keeps idle connections and listeners open, so that a request in transit still gets a response.
	// It should be longer than a round trip.
	QuietTime time.Duration

	RetireTime time.Duration // how long idle connections stay open after their port has been closed
	LingerTime time.Duration // how long client input is discarded after the last response, before closing
	ExpectWait time.Duration // how long to wait for a backend's 100 Continue before the proxy sends its own
	PingAfter  time.Duration // how long an HTTP/2 peer with active streams may be silent before it is sent a PING
	PingWait   time.Duration // how long the peer has to acknowledge a PING
	PingRest   time.Duration // minimum time between PINGs to a backend that sends nothing but PING acks
}

// DefaultLimits returns the default limits.
func DefaultLimits() Limits {
	return Limits{
		Head: http1.DefaultLimits(), HandshakeTimeout: 10 * time.Second, HeadTimeout: 10 * time.Second,
		IdleTimeout: 75 * time.Second, StallTimeout: time.Minute, Conns: 100_000, Streams: 100,
		QuietTime: 300 * time.Millisecond, RetireTime: 5 * time.Second, LingerTime: time.Second, ExpectWait: time.Second,
		PingAfter: 30 * time.Second, PingWait: 15 * time.Second,
		PingRest: 5*time.Minute + 10*time.Second, // gRPC servers close a connection that sends three PINGs within five minutes
	}
}

// Validate returns an error that names the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Proxy == nil:
		return errors.New("engine: config: Proxy is nil")
	case c.Logger == nil:
		return errors.New("engine: config: Logger is nil")
	case len(c.TLSAddrs) > 0 && c.Certificate == nil && c.TLS == nil:
		return errors.New("engine: config: TLSAddrs requires Certificate or TLS")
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
		{"RetireTime", l.RetireTime},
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
