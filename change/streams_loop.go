package change

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// checkStreamLoops warns if a new or moved backend leads back to a stream that forwards to its pool.
func (a *adviser) checkStreamLoops(b *state.Backend) {
	for s := range a.after.PoolStreams(b.Pool) {
		a.checkStreamLoop(s, b)
	}
}

// checkStreamLoop warns if backend b of stream s leads back to s. If s itself listens on the backend's address, it
// forwards to itself, or takes the port from a server that runs on a node's host.
func (a *adviser) checkStreamLoop(s *state.Stream, b *state.Backend) {
	switch path := a.streamPath(s, b, s, map[string]bool{}); {
	case len(path) == 1:
		a.add("stream %q listens on the address of its backend %s, so it would forward to itself; use another port, or set the stream's address to a virtual IP", s.ID, a.quoteBackend(b))
	case len(path) > 1:
		a.add("backend %s makes streams forward to each other (%s -> %s), so one client can use up a node's connections; change the address of the backend or the port of a stream",
			a.quoteBackend(b), s.ID, strings.Join(path, " -> "))
	}
}

// streamPath returns the IDs of the streams that lead from backend b of stream s to goal, ending with goal, or nil if
// there are none. It skips the streams in seen, and adds the streams that it visits.
func (a *adviser) streamPath(s *state.Stream, b *state.Backend, goal *state.Stream, seen map[string]bool) []string {
	reached := a.nextStreams(s, b)
	if slices.Contains(reached, goal) {
		return []string{goal.ID}
	}
	for _, next := range reached {
		if seen[next.ID] {
			continue
		}
		seen[next.ID] = true
		for _, pool := range next.Pools() {
			for backend := range a.after.PoolBackends(pool) {
				if path := a.streamPath(next, backend, goal, seen); path != nil {
					return append([]string{next.ID}, path...)
				}
			}
		}
	}
	return nil
}

// nextStreams returns the streams that listen on the address at which stream s connects to its backend b.
func (a *adviser) nextStreams(s *state.Stream, b *state.Backend) (out []*state.Stream) {
	addr, err := state.ParseAddress(b.Address)
	if err != nil {
		return nil
	}
	ports := streamPorts{s.Protocol, int(addr.Port), int(addr.Port)}
	if s.SamePort {
		ports.first, ports.last = s.Ports()
	}
	candidates := a.streamsOn(ports)
	if len(candidates) == 0 {
		return nil // skip the DNS lookup
	}
	ips := a.addressesOf(addr.Host)
	for _, next := range candidates {
		if slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip == next.IP() || next.Address == "" && a.isNodeAddr(ip) }) {
			out = append(out, next)
		}
	}
	return out
}

// streamPorts is an inclusive range of TCP or UDP ports.
type streamPorts struct {
	protocol    state.StreamProtocol
	first, last int
}

// streamsOn returns the streams that listen on any of the ports, on any address.
func (a *adviser) streamsOn(ports streamPorts) []*state.Stream {
	streams, known := a.portStreams[ports]
	if known {
		return streams
	}
	for s := range a.after.Streams() {
		if first, last := s.Ports(); s.Protocol == ports.protocol && first <= ports.last && ports.first <= last {
			streams = append(streams, s)
		}
	}
	if a.portStreams == nil {
		a.portStreams = map[streamPorts][]*state.Stream{}
	}
	a.portStreams[ports] = streams
	return streams
}

// isNodeAddr reports whether ip is a virtual IP or a known address of a node's host.
func (a *adviser) isNodeAddr(ip netip.Addr) bool {
	for v := range a.after.VIPs() {
		if v.Address == ip.String() {
			return true
		}
	}
	return isLocalAddr(ip) || slices.ContainsFunc(a.members(), func(m Member) bool {
		host, _, _ := net.SplitHostPort(m.Addr) // a malformed address matches nothing
		return host == ip.String()
	})
}
