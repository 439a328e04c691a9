package translate

import (
	"fmt"
	"slices"
	"strconv"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
)

// addStreams adds the streams of a TLSRoute, TCPRoute or UDPRoute. If several routes have the same port and server
// name, the oldest route gets the traffic.
func (t *translation) addStreams(r *route, backends []gatewayv1.BackendRef) {
	template := api.StreamInput{Protocol: api.StreamTCP}
	if r.poolOptions.udp {
		template.Protocol = api.StreamUDP
	}
	shares := t.shares(r, backends)
	if len(shares) == 0 {
		shares = []api.Share{{}}
	}
	for i := range shares {
		if shares[i].Pool == "" { // a pool without backends rejects the connections for invalid backends
			shares[i].Pool = t.cfg.id("k8s-invalid-backend", template.Protocol)
		}
	}
	if len(shares) == 1 {
		template.BackendPool = shares[0].Pool
	} else {
		template.Split = shares
	}
	r.partial = true
	for _, l := range r.listeners {
		for _, vip := range l.gateway.vips {
			for _, name := range serverNames(r, l) {
				s, port := template, strconv.Itoa(int(l.Port))
				// The cluster resolves vip:ID when the group is written. The ID covers the address to force a write when the address changes.
				s.ID = t.cfg.id(fmt.Sprintf("%s-%s-%s", l.gateway.ref.Namespace, l.gateway.ref.Name, port), vip.ID, vip.Address, s.Protocol, port, name)
				s.Address, s.Port, s.TerminateTLS = "vip:"+vip.ID, int(l.Port), l.terminates
				if name != "" {
					s.SNI = []string{name}
				}
				if _, ok := t.claim(s.ID, r.ref); ok {
					r.group.Streams = append(r.group.Streams, s)
				}
			}
		}
	}
}

// serverNames returns the TLS server names that a route gets on a listener. The name "" stands for all connections.
func serverNames(r *route, l *listener) []string {
	if len(r.hosts) == 0 {
		return []string{l.host}
	}
	var names []string
	for _, name := range r.hosts {
		if covers(name, l.host) {
			name = l.host
		}
		// A name belongs to the most specific listener on the port, which may not allow this route.
		taken := slices.ContainsFunc(l.gateway.listeners, func(other *listener) bool {
			return other.Port == l.Port && other.host != l.host && covers(l.host, other.host) && covers(other.host, name)
		})
		if covers(l.host, name) && !taken {
			names = appendNew(names, name)
		}
	}
	return names
}
