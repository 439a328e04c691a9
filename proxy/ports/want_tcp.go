package ports

import (
	"net/netip"

	"github.com/lbnode/lbnode/state"
)

// appendTCPWants appends a Want for each port of each TCP stream in v.
//
// A source's virtual IP is meant for that source alone, so the streams on such an address do not share their port with
// the sites that the node serves on all addresses. The streams share the port only with a listener on the same address.
func appendTCPWants(out []Want, v *state.View) []Want {
	owned, listening := map[string]bool{}, map[netip.AddrPort]bool{}
	for vip := range v.VIPs() {
		owned[vip.Address] = vip.Owner != nil
	}
	for l := range v.Listeners() {
		listening[Addr(l.Address, l.Port)] = true
	}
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
			w.exclusive = s.Owner != nil && owned[s.Address] && !listening[w.Addr]
			out = append(out, w)
		}
	}
	return out
}
