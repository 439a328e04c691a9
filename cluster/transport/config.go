package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"time"
)

// Config configures [Listen]. Durations and limits that are zero take their defaults.
type Config struct {
	// Addr is the host:port to listen on. Port 0 picks a free port.
	Addr string
	// Advertise is the host or host:port that other nodes dial. If empty, it is derived from the bound address.
	Advertise string
	// Keys are the accepted cluster keys. The first key signs this node's certificate. If Keys is empty, the publicly
	// known LabKey is used, which is safe only on loopback.
	Keys []Key
	// Identity returns this node's identity. The node ID must never change, and the cluster ID may change only from ""
	// to the joined cluster. Identity is called concurrently for every connection and request, and must not block.
	Identity func() Identity
	// Dial, if set, opens the TCP connections to other nodes. Tests use it to inject faults.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Guests, if set, serves hosts that have no cluster key.
	Guests Guests
	// Logger receives the transport's log messages. If nil, they are discarded.
	Logger *slog.Logger

	// HandshakeTimeout limits the time from accept or dial to the end of the hello exchange. It defaults to 5 s.
	HandshakeTimeout time.Duration
	// CallTimeout is the timeout for a Call whose context has no deadline. On the server, it limits reading one request
	// or writing one response. It defaults to 30 s.
	CallTimeout time.Duration
	// IdleTimeout is how long an unused RPC connection stays in the pool. It defaults to 90 s.
	IdleTimeout time.Duration
	// MaxBody limits the size of an RPC request or response in bytes. It defaults to 16 MiB and must not exceed 1 GiB.
	MaxBody int64
	// MaxConns limits the total number of inbound connections. It defaults to 4096.
	MaxConns int
	// MaxPending limits the number of inbound connections that have not completed the handshake. At the limit, the
	// oldest one is closed, so that idle connections cannot lock out real peers. It defaults to 256.
	MaxPending int
	// MaxCallsPerPeer limits the RPC connections, and thus the concurrent calls, to one address. Additional calls wait.
	// It defaults to 64.
	MaxCallsPerPeer int
}

// DefaultConfig returns a Config with the default timeouts and limits. The caller must set Addr and Identity.
func DefaultConfig() Config {
	return Config{
		HandshakeTimeout: 5 * time.Second,
		CallTimeout:      30 * time.Second,
		IdleTimeout:      90 * time.Second,
		MaxBody:          16 << 20,
		MaxConns:         4096,
		MaxPending:       256,
		MaxCallsPerPeer:  64,
	}
}

// withDefaults returns c with its zero fields set to their defaults.
func (c Config) withDefaults() Config {
	d := DefaultConfig()
	setZero(&c.HandshakeTimeout, d.HandshakeTimeout)
	setZero(&c.CallTimeout, d.CallTimeout)
	setZero(&c.IdleTimeout, d.IdleTimeout)
	setZero(&c.MaxBody, d.MaxBody)
	setZero(&c.MaxConns, d.MaxConns)
	setZero(&c.MaxPending, d.MaxPending)
	setZero(&c.MaxCallsPerPeer, d.MaxCallsPerPeer)
	if c.Dial == nil {
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			d := net.Dialer{KeepAliveConfig: keepAlive()}
			return d.DialContext(ctx, "tcp", addr)
		}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

func setZero[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	if _, _, err := net.SplitHostPort(c.Addr); err != nil {
		return fmt.Errorf("cluster address %q: want host:port: %w", c.Addr, err)
	}
	if c.Identity == nil {
		return errors.New("cluster transport: Identity is missing")
	}
	if id := c.Identity(); id.NodeID == "" || len(id.NodeID) > maxID || len(id.ClusterID) > maxID {
		return fmt.Errorf("cluster transport: node id %q must not be empty, and neither it nor cluster id %q may be longer than %d bytes", id.NodeID, id.ClusterID, maxID)
	}
	if id := c.Identity(); id.NodeID != printable(id.NodeID) || id.ClusterID != printable(id.ClusterID) {
		return fmt.Errorf("cluster transport: node id %q or cluster id %q has unprintable characters", id.NodeID, id.ClusterID)
	}
	for _, d := range []struct {
		name string
		v    time.Duration
	}{
		{"HandshakeTimeout", c.HandshakeTimeout},
		{"CallTimeout", c.CallTimeout},
		{"IdleTimeout", c.IdleTimeout},
	} {
		if d.v < 0 {
			return fmt.Errorf("cluster transport: %s %v is negative", d.name, d.v)
		}
	}
	if c.MaxBody < 0 || c.MaxBody > 1<<30 {
		return fmt.Errorf("cluster transport: MaxBody %d is outside 0..%d", c.MaxBody, 1<<30)
	}
	if c.MaxConns < 0 || c.MaxPending < 0 || c.MaxCallsPerPeer < 0 {
		return errors.New("cluster transport: a connection limit is negative")
	}
	return nil
}

// advertised returns the address to advertise to other nodes. A configured address without a port gets the bound port.
// If none is configured, it uses the bound address or, if that is a wildcard, the best address of this host (see
// pickAddr).
func advertised(configured string, bound *net.TCPAddr, hostAddrs func() ([]net.Addr, error)) (string, error) {
	port := strconv.Itoa(bound.Port)
	if configured != "" {
		host, p, err := net.SplitHostPort(configured)
		if err != nil {
			host, p = configured, port
			if ip, err := netip.ParseAddr(trimBrackets(host)); err == nil {
				host = ip.String()
			}
		}
		if p == "0" || p == "" {
			p = port
		}
		if n, err := strconv.ParseUint(p, 10, 16); err != nil || n == 0 || host == "" {
			return "", fmt.Errorf("advertise address %q: want host or host:port", configured)
		}
		if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
			return "", fmt.Errorf("advertise address %q: other nodes cannot dial a wildcard address", configured)
		}
		return net.JoinHostPort(host, p), nil
	}
	ip := bound.AddrPort().Addr().Unmap()
	if ip.IsValid() && !ip.IsUnspecified() {
		return net.JoinHostPort(ip.String(), port), nil
	}
	addrs, err := hostAddrs()
	if err != nil {
		return "", fmt.Errorf("derive the advertise address: %w (set --advertise-addr)", err)
	}
	return net.JoinHostPort(pickAddr(addrs, !ip.IsValid() || ip.Is6()).String(), port), nil
}

func trimBrackets(s string) string {
	if len(s) > 1 && s[0] == '[' && s[len(s)-1] == ']' {
		return s[1 : len(s)-1]
	}
	return s
}

// pickAddr picks a global unicast address, preferring IPv4 over IPv6 and then private over public. It falls back to
// 127.0.0.1.
func pickAddr(addrs []net.Addr, v6 bool) netip.Addr {
	best, rank := netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0
	for _, a := range addrs {
		p, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		ip := p.Addr().Unmap()
		if !ip.IsGlobalUnicast() || (ip.Is6() && !v6) {
			continue
		}
		r := 1
		if ip.Is4() {
			r += 2
		}
		if ip.IsPrivate() {
			r++
		}
		if r > rank {
			best, rank = ip, r
		}
	}
	return best
}
