package change

import (
	"net"
	"net/netip"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// ownSockets describes where the nodes accept TCP connections for routes and streams.
type ownSockets struct {
	sockets []ownSocket
	hosts   []string // the known addresses and names of the nodes, and the virtual IPs
}

// ownSocket is a range of ports. An invalid or unspecified address stands for all addresses of the nodes.
type ownSocket struct {
	addr        netip.Addr
	first, last int
}

func (s ownSocket) hasPort(port uint16) bool { return s.first <= int(port) && int(port) <= s.last }

func (s *ownSockets) add(address string, first, last int) {
	addr, _ := netip.ParseAddr(address) // an empty address stays invalid
	s.sockets = append(s.sockets, ownSocket{addr.Unmap().WithZone(""), first, last})
}

func (s *ownSockets) addHostPort(hostPort string) {
	if address, err := state.ParseAddress(hostPort); err == nil {
		s.add(address.Host, int(address.Port), int(address.Port))
		s.hosts = append(s.hosts, address.Host)
	}
}

func (a *adviser) ownSockets() (s ownSockets) {
	for _, l := range a.listeners() {
		s.add(l.Addr().String(), int(l.Port()), int(l.Port()))
	}
	for l := range a.after.Listeners() {
		s.add(l.Address, l.Port, l.Port)
	}
	for stream := range a.after.Streams() {
		if stream.Protocol != state.StreamUDP {
			first, last := stream.Ports()
			s.add(stream.Address, first, last)
		}
	}
	for _, m := range a.members() {
		s.addHostPort(m.Proxy)
		if host, _, err := net.SplitHostPort(m.Addr); err == nil {
			s.hosts = append(s.hosts, host)
		}
		served := a.change.Served(m.ID)
		if served == nil {
			continue
		}
		for _, hostPort := range slices.Concat(served.HTTP, served.HTTPS) {
			s.addHostPort(hostPort)
		}
		for _, port := range served.WildcardPorts {
			s.add("", port, port)
		}
	}
	for vip := range a.after.All(state.KindVIP) {
		s.hosts = append(s.hosts, vip.(*state.VIP).Address)
	}
	return s
}

// adminSockets returns the sockets of the nodes' admin API. hosts holds the nodes' addresses.
func (a *adviser) adminSockets(hosts []string) ownSockets {
	s := ownSockets{hosts: slices.Clone(hosts)}
	for _, m := range a.members() {
		s.addHostPort(m.API)
	}
	if at, err := netip.ParseAddrPort(a.change.APIAddr); err == nil { // a node advertises one address even if it listens on all
		s.add(at.Addr().String(), int(at.Port()), int(at.Port()))
	}
	return s
}

// mayHavePort reports whether a port is one of the nodes', or a default port that may be mapped to one.
func (s ownSockets) mayHavePort(port uint16) bool {
	return port == 80 || port == 443 || slices.ContainsFunc(s.sockets, func(o ownSocket) bool { return o.hasPort(port) })
}

// isOwnSocket reports whether a connection to an address would now reach a node.
func (a *adviser) isOwnSocket(to state.Address, s ownSockets) bool {
	onPort := slices.DeleteFunc(slices.Clone(s.sockets), func(o ownSocket) bool { return !o.hasPort(to.Port) })
	if len(onPort) == 0 {
		return false // skip the DNS lookup
	}
	for _, ip := range a.addressesOf(to.Host) {
		if slices.ContainsFunc(onPort, func(o ownSocket) bool { return o.accepts(ip, s.hosts) }) {
			return true
		}
	}
	return false
}

func (s ownSocket) accepts(ip netip.Addr, hosts []string) bool {
	if s.addr.IsValid() && !s.addr.IsUnspecified() {
		dialsLoopback := ip.IsUnspecified() && s.addr.IsLoopback()
		return ip == s.addr || dialsLoopback
	}
	isHost := func(host string) bool {
		addr, err := netip.ParseAddr(host)
		return err == nil && addr.Unmap().WithZone("") == ip
	}
	return ip.IsUnspecified() || slices.ContainsFunc(hosts, isHost) || isLocalAddr(ip)
}
