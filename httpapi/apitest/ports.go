package apitest

import "github.com/lbnode/lbnode/api"

// ports is a fake httpapi.Ports. It reports that every member has opened every port, and serves HTTP and HTTPS.
type ports struct{ f *Fake }

// Nodes implements httpapi.Ports.
func (p ports) Nodes(string, uint64) (out []api.PortState) {
	for _, m := range p.f.Members() {
		out = append(out, api.PortState{Node: m.ID, State: api.PortListening, Address: "192.0.2.1:443"})
	}
	return out
}

// Served implements httpapi.Ports.
func (ports) Served(string) *api.Served {
	return &api.Served{HTTP: []string{"192.0.2.1:80"}, HTTPS: []string{"192.0.2.1:443"}, WildcardPorts: []int{443}}
}
