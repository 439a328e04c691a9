package apitest

import (
	"cmp"
	"errors"

	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/state"
)

// vips is a fake httpapi.VIPs. It reports each address as held by the node that the state assigns it to. Moving an
// address to node n9 fails.
type vips struct{ f *Fake }

// Nodes implements httpapi.VIPs.
func (s vips) Nodes(v *state.VIP) []httpapi.VIPNode {
	var out []httpapi.VIPNode
	for _, m := range s.f.Members() {
		n := httpapi.VIPNode{Node: m.ID, Holds: m.ID == v.Holder, Able: true, Connections: -1}
		if v.Holder != "" && !n.Holds {
			n.Why = v.Holder + " holds it"
		}
		if m.ID == v.Last {
			s.f.Update(func(f *Fake) { n.Connections = cmp.Or(f.KeptConnections, -1) })
		}
		out = append(out, n)
	}
	return out
}

// Move implements httpapi.VIPs.
func (s vips) Move(v *state.VIP, to, why string) (state.VIPChange, error) {
	if to == "n9" {
		return state.VIPChange{}, errors.New("n9: eth0 has no carrier")
	}
	return state.VIPChange{ID: v.ID, Was: v.Epoch, Holder: to, Last: v.Holder, Why: why, Placed: true}, nil
}

// Impaired implements httpapi.VIPs.
func (vips) Impaired() map[string]string { return nil }

// Claim implements httpapi.VIPs. It fails for anycast addresses.
func (vips) Claim(v *state.VIP) error {
	if v.Mode == state.VIPAnycast {
		return errors.New("an anycast address needs no quorum")
	}
	return nil
}
