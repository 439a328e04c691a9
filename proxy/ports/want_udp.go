package ports

import "github.com/lbnode/lbnode/state"

// udpWants returns the ports of the UDP streams in v.
func udpWants(v *state.View) (out []Want) {
	for s := range v.Streams() {
		if s.Protocol != state.StreamUDP {
			continue
		}
		for port, last := s.Ports(); port <= last; port++ {
			out = append(out, Want{Owner: "stream/" + s.ID, Version: s.ModifyIndex, Addr: Addr(s.Address, port), Protocol: UDP})
		}
	}
	return out
}
