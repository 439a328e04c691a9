package ports

import (
	"net/netip"
	"strconv"

	"github.com/lbnode/lbnode/state"
)

// Protocol determines how the engine serves the connections of a socket.
type Protocol string

// The protocols of sockets.
const (
	HTTP  Protocol = "http"
	HTTPS Protocol = "https"
	TCP   Protocol = "tcp"
	TLS   Protocol = "tls" // TLS that is passed to a backend without being terminated
	UDP   Protocol = "udp"
	HTTP3 Protocol = "http3"
)

// merge returns the protocol of a socket that serves both p and other. It returns false if they cannot share a socket.
func (p Protocol) merge(other Protocol) (Protocol, bool) {
	switch {
	case p == "" || p == other:
		return other, true
	case p == HTTPS && other == TLS || p == TLS && other == HTTPS:
		return HTTPS, true
	case p == TCP && other == TLS || p == TLS && other == TCP:
		return TCP, true
	}
	return p, false
}

// Want is a port that an object needs on every node.
type Want struct {
	Owner     string // the object, as kind/id
	Version   uint64 // the object's modify index
	Addr      netip.AddrPort
	Protocol  Protocol
	ProxyFrom []string // addresses and CIDR blocks of the peers that send a PROXY protocol header

	listener *state.Listener // nil if the owner is not a listener
	// exclusive reports whether the owner is a stream that takes its address over from an HTTP or HTTPS socket on all
	// addresses.
	exclusive bool
}

// Wants returns the ports that the objects in v need. If two entries cannot share a socket, the earlier entry takes
// precedence.
func Wants(v *state.View) (out []Want) {
	for l := range v.Listeners() {
		out = append(out, Want{
			Owner: "listener/" + l.ID, Version: l.ModifyIndex, Addr: Addr(l.Address, l.Port),
			Protocol: Protocol(l.Protocol), ProxyFrom: l.ProxyProtocol, listener: l,
		})
	}
	out = appendTCPWants(out, v)
	return appendHTTP3Wants(append(out, udpWants(v)...), v)
}

// Addr returns the socket address for an IP address and port from the replicated state. An empty address means all
// addresses.
func Addr(address string, port int) netip.AddrPort {
	ip, _ := netip.ParseAddr(address) // the zero Addr stands for an empty address
	return Canonical(netip.AddrPortFrom(ip, uint16(port)))
}

// Canonical returns addr in the form that this package compares. All forms of the wildcard address become "::".
func Canonical(addr netip.AddrPort) netip.AddrPort {
	ip := addr.Addr().Unmap()
	if !ip.IsValid() || ip.IsUnspecified() {
		ip = netip.IPv6Unspecified()
	}
	return netip.AddrPortFrom(ip, addr.Port())
}

func isWildcard(addr netip.AddrPort) bool { return addr.Addr().IsUnspecified() }

// Overlaps reports whether sockets on a and b would receive some of the same connections.
func Overlaps(a, b netip.AddrPort) bool {
	return a == b || a.Port() == b.Port() && (isWildcard(a) || isWildcard(b))
}

// Socket describes a listening socket and how to serve its connections.
type Socket struct {
	Addr      netip.AddrPort // in [Canonical] form
	Protocol  Protocol
	Fixed     bool           // the node's own settings open the socket, so it is never closed
	HTTP3     bool           // the node's own settings enable HTTP/3 for all hosts of this HTTPS socket
	ProxyFrom []netip.Prefix // peers that send a PROXY protocol header, in addition to those in the node's settings
	Listeners *Listeners     // nil if no listener uses the socket
	// StreamAddrs lists the local addresses on which an HTTP or HTTPS socket serves only streams.
	StreamAddrs map[netip.Addr]bool
}

// HostPort returns the socket's address in the form that net.Listen accepts.
func (s Socket) HostPort() string {
	if isWildcard(s.Addr) {
		return ":" + strconv.Itoa(int(s.Addr.Port()))
	}
	return s.Addr.String()
}
