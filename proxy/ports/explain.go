package ports

import (
	"net/netip"
	"slices"
)

// failure is a Want that the Keeper could not serve.
type failure struct {
	Want
	err error
}

// socketsAt returns the open TCP sockets that accept connections to local. If local has no IP address, it returns all TCP
// sockets with the port.
func (k *Keeper) socketsAt(local netip.AddrPort) []Socket {
	return slices.DeleteFunc(k.Sockets(), func(s Socket) bool { return s.Protocol.IsUDP() || !Overlaps(s.Addr, Canonical(local)) })
}

// ServesHTTPS reports whether the node serves HTTPS on a local address. An address without an IP stands for any IP.
func (k *Keeper) ServesHTTPS(local netip.AddrPort) bool {
	return slices.ContainsFunc(k.socketsAt(local), func(s Socket) bool { return s.Protocol == HTTPS && !s.StreamAddrs[local.Addr()] })
}

// ServesOnlyStreams reports whether streams have taken a local address over from an HTTP or HTTPS socket.
func (k *Keeper) ServesOnlyStreams(local netip.AddrPort) bool {
	s, _ := k.SocketAt(local)
	return s.StreamAddrs[local.Addr()]
}

// StreamError returns the reason why the node does not serve a stream on one of the stream's ports, or nil.
func (k *Keeper) StreamError(id string, port uint16) error {
	for _, f := range *k.failures.Load() {
		if f.Addr.Port() == port && f.Owner == "stream/"+id {
			return f.err
		}
	}
	return nil
}

// ListenerError returns the reason why the node could not open a local address for a listener. It returns nil if no
// listener needs the address, or if another socket accepts connections there.
func (k *Keeper) ListenerError(local netip.AddrPort) error {
	for _, f := range *k.failures.Load() {
		if f.listener != nil && !f.Protocol.IsUDP() && Overlaps(f.Addr, Canonical(local)) && len(k.socketsAt(local)) == 0 {
			return f.err
		}
	}
	return nil
}

// LacksHTTP3 reports whether the node could not open a port for HTTP/3.
func (k *Keeper) LacksHTTP3() bool {
	return slices.ContainsFunc(*k.failures.Load(), func(f failure) bool { return f.Protocol == HTTP3 })
}
