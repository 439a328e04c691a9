package gossip

import "net/netip"

// Divert makes the UDP socket available to another protocol. receive sees each packet first, and reports whether it has
// handled the packet. It must not block or retain the packet.
func (g *Gossip) Divert(receive func(packet []byte, reply func([]byte)) bool) {
	g.network.divert.Store(&receive)
}

// WriteTo sends a packet of another protocol from the UDP socket.
func (g *Gossip) WriteTo(packet []byte, to netip.AddrPort) error {
	_, err := g.network.WriteTo(packet, to.String())
	return err
}

// diverted offers a packet to the function that was passed to Divert.
func (n *network) diverted(packet []byte, from netip.AddrPort) bool {
	receive := n.divert.Load()
	return receive != nil && (*receive)(packet, func(reply []byte) {
		_, _ = n.WriteTo(reply, from.String()) // the sender repeats its request
	})
}
