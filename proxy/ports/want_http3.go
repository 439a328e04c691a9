package ports

import (
	"net/netip"

	"github.com/lbnode/lbnode/state"
)

// HTTP3Setting is the [Want.Owner] of the UDP ports that the node's --http3 setting needs.
const HTTP3Setting = "--http3"

// IsUDP reports whether the protocol uses a UDP socket.
func (p Protocol) IsUDP() bool { return p == UDP || p == HTTP3 }

// appendHTTP3Wants appends a Want for the UDP port of each listener in v that has HTTP/3 enabled.
func appendHTTP3Wants(out []Want, v *state.View) []Want {
	for l := range v.Listeners() {
		if l.HTTP3 {
			out = append(out, Want{Owner: "listener/" + l.ID, Version: l.ModifyIndex, Addr: Addr(l.Address, l.Port), Protocol: HTTP3})
		}
	}
	return out
}

// fixedHTTP3Wants returns a Want for the UDP port of each fixed socket that has HTTP/3 enabled.
func fixedHTTP3Wants(fixed []Socket) (out []Want) {
	for _, s := range fixed {
		if s.HTTP3 {
			out = append(out, Want{Owner: HTTP3Setting, Addr: s.Addr, Protocol: HTTP3})
		}
	}
	return out
}

// OffersHTTP3 reports whether HTTP/3 is enabled for a host on the HTTPS socket s. The host may have a port.
func (s *Socket) OffersHTTP3(local netip.Addr, host string) bool {
	if s.HTTP3 || s.Listeners == nil {
		return s.HTTP3
	}
	l := s.Listeners.Find(local, host)
	return l != nil && l.HTTP3
}
