package proxy

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/preamble"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// This file routes and admits the connections of streams. A rejected connection gets no response, so the status code of
// its Refusal is used only for statistics.

// StatusRelayed is the status under which a connection that reached a backend is counted, like an upgraded HTTP
// connection.
const StatusRelayed = 101

var (
	// RefuseNoStream is the Refusal for a connection that no stream matches.
	RefuseNoStream = refusal(404, "no_stream", "no stream matches this connection", stats.NoRoute, true)
	// RefuseNotTLS is the Refusal for a plaintext connection to a stream that terminates TLS.
	RefuseNotTLS = refusal(400, "tls_required", "the stream accepts only TLS connections", stats.BadRequest, true)
	// RefuseHandshake is the Refusal for a connection whose TLS handshake failed.
	RefuseHandshake = refusal(400, "handshake_failed", "the TLS handshake with the client failed", stats.BadRequest, true)
	// RefuseNodeFull is the Refusal for a UDP session that would exceed the node's connection limit.
	RefuseNodeFull = refusal(503, "connection_refused", "the node is at --max-connections", stats.ConnRefused, true)

	refuseClient     = refusal(403, "access_denied", "connections from this IP address are not allowed", stats.Denied, true)
	refuseStreamFull = refusal(503, "connection_refused", "the stream is at max_connections", stats.ConnRefused, true)
	refuseClientFull = refusal(429, "client_connections", "the client is at max_connections_per_client", stats.ClientConns, true)
)

// ErrStreamLoop is the error of an attempt to forward a stream's traffic to the stream itself.
var ErrStreamLoop = errors.New("the backend's address is the stream's own port; change the port of the backend or the stream")

// StreamPort returns the TCP streams that accept connections on a local address, or nil if there are none.
func (p *Proxy) StreamPort(local netip.AddrPort) *route.Port {
	if t := p.table.Load(); t != nil {
		return t.Port(local)
	}
	return nil
}

// MatchStream routes a TCP connection, and returns nil if no stream matches. It updates no counters.
func (p *Proxy) MatchStream(c *route.Connection) *route.StreamMatch {
	t := p.table.Load()
	if t == nil {
		return nil
	}
	m := t.MatchStream(c)
	if m != nil && p.Blocked(c.Client) {
		m.Denied = true // a denied client gets no TLS handshake
	}
	return m
}

// HasTCPStreams reports whether any TCP stream is configured.
func (p *Proxy) HasTCPStreams() bool {
	t := p.table.Load()
	return t != nil && t.HasPorts()
}

// IsOwnChallenge reports whether a ClientHello is a CA's TLS-ALPN-01 challenge for one of the cluster's pending orders
// (RFC 8737). Such a connection takes precedence over all streams. Other challenges are relayed, because a backend may
// run its own ACME client. IsOwnChallenge may block while the routing table is being compiled.
func (p *Proxy) IsOwnChallenge(h *preamble.Hello) bool {
	if h == nil || !slices.Equal(h.Protocols, []string{"acme-tls/1"}) {
		return false
	}
	p.mu.Lock()
	v := p.tokensView
	p.mu.Unlock()
	if v == nil {
		return false
	}
	proves := func(t state.OrderToken) bool {
		_, err := netip.ParseAddr(t.Name) // the challenge for an IP address uses a reverse DNS name (RFC 8738 §6)
		return t.Name == h.ServerName || err == nil && strings.HasSuffix(h.ServerName, ".arpa")
	}
	for c := range v.Certificates() {
		if i := c.Issuance; i != nil && i.Order != nil && i.Order.Challenge == state.ChallengeTLS && slices.ContainsFunc(i.Order.Tokens, proves) {
			return true
		}
	}
	return false
}

// StreamConn is a TCP connection or UDP session that is counted as open on its stream.
type StreamConn struct {
	Stream   *route.Stream
	Client   netip.Addr
	Local    netip.Addr // the address that the client connected to; invalid if unknown
	admitted bool       // the connection counts against the stream's limits
}

// BeginStream counts a connection as open, applies the stream's access list and limits, and prepares x for
// [Exchange.Next]. The caller must call [StreamConn.Finish] exactly once, even if BeginStream returns a Refusal.
func (p *Proxy) BeginStream(x *Exchange, m *route.StreamMatch) (StreamConn, *Refusal) {
	c, spec := StreamConn{Stream: m.Stream, Client: m.Client, Local: m.Local}, m.Stream.Spec
	f := p.matchStream(x, m)
	x.Target.Stats().Begin(x.Shard)
	if f != nil {
		return c, f
	}
	limit := spec.MaxConnections
	if spec.Protocol == state.StreamUDP {
		limit = spec.MaxSessions()
		if spec.Responses == 0 { // leave room for sessions that end with their datagram, even if earlier ones have reached the limit
			limit += state.DefaultMaxSessions
		}
	}
	switch m.Stream.Load.Acquire(m.Client, m.Local, limit, spec.MaxConnectionsPerClient) {
	case route.StreamFull:
		return c, refuseStreamFull
	case route.ClientFull:
		return c, refuseClientFull
	}
	c.admitted = true
	return c, nil
}

// matchStream prepares x for backend selection, and rejects the client if it is denied or the node is fenced. It updates no counters.
func (p *Proxy) matchStream(x *Exchange, m *route.StreamMatch) *Refusal {
	r := &route.Request{Client: m.Client}
	x.Match, x.key, x.retriesLeft = m.Match, m.Target.Key(r), m.Target.Retries
	if x.Reserve() {
		x.spillIfEmpty(r)
	}
	switch {
	case p.Blocked(m.Client):
		return RefuseBlocked
	case m.Denied:
		return refuseClient
	case p.set.Fenced():
		return refuseFenced
	}
	return nil
}

// LoopsBack reports whether dialing backend would connect to the same stream again. local is the IP address on which
// the client's traffic arrived. It is safe for concurrent use.
//
// The node's other addresses are recognized once the stream has a connection on them. A loop therefore ends after at most
// one connection per address, and the node does not have to track the addresses of its interfaces.
func (c *StreamConn) LoopsBack(local netip.Addr, backend netip.AddrPort) bool {
	spec, ip := c.Stream.Spec, backend.Addr().Unmap()
	if !ip.IsValid() || !spec.HasPort(int(backend.Port())) {
		return false
	}
	switch ip { // connecting to an unspecified address reaches the loopback address
	case netip.IPv4Unspecified():
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case netip.IPv6Unspecified():
		ip = netip.IPv6Loopback()
	}
	return ip == local || spec.Address == "" && c.Stream.Load.ServesOn(ip)
}

// Finish releases the connection's resources and records its outcome in the stream's counters.
func (c *StreamConn) Finish(x *Exchange, o stats.Outcome) {
	if c.admitted {
		c.Stream.Load.Release(c.Client, c.Local)
	}
	x.Finish(o)
}

// VotedDown returns the backends whose connections must be closed after a change from the view old to the view v. These
// are the backends that are newly down and whose pool sets close_on_down.
func VotedDown(old, v *state.View) (ids []string) {
	for _, id := range v.Changed(old, state.KindBackend) {
		before, existed := old.Backend(id)
		b, exists := v.Backend(id)
		if !existed || !exists || b.Verdict != state.VerdictDown || before.Verdict == state.VerdictDown {
			continue
		}
		if pool, ok := v.Pool(b.Pool); ok && pool.CloseOnDown {
			ids = append(ids, id)
		}
	}
	return ids
}

// Withdrawn returns the backends whose UDP sessions must end after a change from the view old to the view v. These are
// the backends that their source has removed, and whose pool sets close_on_down. A source removes a backend when its
// server is gone, which a UDP session cannot notice by itself.
func Withdrawn(old, v *state.View) (ids []string) {
	for _, id := range v.Changed(old, state.KindBackend) {
		before, existed := old.Backend(id)
		if !existed || before.OwnedBy() == "" || before.AdminState == state.AdminDecommissioned {
			continue
		}
		b, exists := v.Backend(id)
		if pool, ok := old.Pool(before.Pool); ok && pool.CloseOnDown && (!exists || b.AdminState == state.AdminDecommissioned) {
			ids = append(ids, id)
		}
	}
	return ids
}
