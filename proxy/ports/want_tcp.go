package ports

import "github.com/lbnode/lbnode/state"

// appendTCPWants appends a Want for each port of each TCP stream in v.
func appendTCPWants(out []Want, v *state.View) []Want {
	for s := range v.Streams() {
		if s.Protocol != state.StreamTCP {
			continue
		}
		w := Want{Owner: "stream/" + s.ID, Version: s.ModifyIndex, Protocol: TCP, ProxyFrom: s.ProxyProtocolFrom}
		if s.CanShareHTTPS() {
			w.Protocol = TLS
		}
		for port, last := s.Ports(); port <= last; port++ {
			w.Addr = Addr(s.Address, port)
			out = append(out, w)
		}
	}
	return out
}
