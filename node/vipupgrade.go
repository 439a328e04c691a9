package node

import (
	"context"

	"github.com/lbnode/lbnode/internal/handover"
)

// handOverVIPs hands this node's virtual IPs to other nodes before an upgrade, and finishes serving the connections that
// use them. A virtual IP cannot be passed to the new process.
func (n *Node) handOverVIPs(next *handover.Successor) []byte {
	if !n.vips.Holds() {
		return nil
	}
	n.vipsReleased.Store(true)
	n.leaveVIPs()
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout+vipGrace) // allow time to remove the addresses
	defer cancel()
	n.vips.Finish(ctx)
	return nil
}
