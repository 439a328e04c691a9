package route

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// UDPStreams returns the UDP streams on a port in order of precedence: streams with an address come first, and then
// streams with a lower id.
func (t *Table) UDPStreams(port uint16) (out []*Stream) {
	for _, s := range t.streams {
		if s.Spec.Protocol == state.StreamUDP && s.Spec.HasPort(int(port)) {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(a, b *Stream) int {
		return cmp.Or(cmp.Compare(b.Spec.Address, a.Spec.Address), cmp.Compare(a.Spec.ID, b.Spec.ID))
	})
	return out
}

// Admits reports whether the stream's access list allows the client.
func (s *Stream) Admits(client netip.Addr) bool { return s.filter.Admits(client) }
