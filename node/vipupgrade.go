package node

import (
	"context"
	"runtime"

	"github.com/lbnode/lbnode/internal/handover"
)

// stopVIPs stops renewing this node's own leases.
func (n *Node) stopVIPs() {
	ctx, cancel := context.WithTimeout(context.Background(), vipGrace)
	defer cancel()
	n.vips.Stop(ctx)
}

// bequeathVIPs ends this process's part in the leases, and returns their state for the new process.
func (n *Node) bequeathVIPs() []byte {
	if runtime.GOOS != "linux" { // elsewhere, processes do not share a monotonic clock
		return nil
	}
	return n.vips.Bequeath()
}

// keepOrMoveVIPs prepares this node's virtual IPs for an upgrade. They stay on the node if the new process can inherit
// them and the voters grant leases that cover the gap. Otherwise they move to other nodes, and keepOrMoveVIPs finishes
// serving the connections that use them.
func (n *Node) keepOrMoveVIPs(next *handover.Successor) {
	if !n.vips.Holds() {
		return
	}
	pausing, cancel := context.WithTimeout(context.Background(), vipGrace)
	defer cancel()
	if next.InheritsVIPs && n.vips.Pause(pausing) {
		return
	}
	n.log.Warn("the virtual addresses cannot stay on this node during the upgrade; their connections end at the drain timeout", "new_version", next.Version)
	n.vipsReleased.Store(true)
	n.leaveVIPs()
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout+vipGrace) // allow time to remove the addresses
	defer cancel()
	n.vips.Finish(ctx)
}
