package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// A node whose disk has a fault is paused: it sends no Raft requests and rejects those that it receives, so to the other
// nodes' Raft it looks partitioned. Raft would otherwise keep sending heartbeats, and a leader with a hung disk would
// block the whole cluster. RPCs, gossip and status polls continue. See DESIGN.md.

// errPaused is the response of a paused node to a Raft request.
var errPaused = errors.New("paused by a disk fault")

// DiskFault returns the reason why this node takes no part in Raft, or nil if its disk works. It does not block.
func (n *Node) DiskFault() *disk.Fault { return n.store.Fault() }

func (n *Node) paused() bool { return n.store.Fault() != nil }

// diskError returns an error that describes the disk's fault, or nil if there is none.
func (n *Node) diskError() error {
	f := n.store.Fault()
	if f == nil {
		return nil
	}
	return fmt.Errorf("%w on node %s: %w", ErrDiskFault, n.ID(), f.Err)
}

// watchDisk logs the disk's faults, and ends this node's term when a fault begins.
func (n *Node) watchDisk() {
	for was := disk.FaultKind(0); ; {
		changed := n.diskChanged.wait()
		switch f := n.store.Fault(); {
		case f != nil && f.Kind != was:
			was = f.Kind
			n.log.Error("changes are paused on this node because of a disk fault; it keeps serving traffic", "error", f.Err)
			n.lead.restart()
		case f == nil && was != 0:
			was = 0
			n.log.Info("the disk works again; changes resume on this node")
			n.elections.reset()
			n.raftChanged.notify()
			n.changes.notify()
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
			return
		}
	}
}

// rejectWhilePaused responds to Raft requests while the node is paused. Raft's main loop may be blocked for hours, and
// each waiting request would hold a connection.
func (n *Node) rejectWhilePaused(ctx context.Context, requests <-chan raft.RPC) {
	for {
		changed, in := n.diskChanged.wait(), requests
		if !n.paused() {
			in = nil
		}
		select {
		case rpc := <-in:
			rpc.Respond(nil, errPaused)
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// ExpectsLeader reports whether this node knows a leader, or is about to learn of one that has responded to a poll.
func (n *Node) ExpectsLeader() bool {
	id, _ := n.leader()
	if id == "" && !n.paused() {
		id, _ = n.PolledLeader()
	}
	return id != ""
}

// PolledLeader returns the ID and address of the member that reported itself as the leader in the last status poll, or
// empty strings. Unlike [Node.Status], it also works on a node whose disk has a fault.
func (n *Node) PolledLeader() (id, addr string) {
	for _, s := range n.servers() {
		if p := n.peers.get(string(s.ID)); p.up && p.Leads {
			return p.NodeID, p.LeaderAddr
		}
	}
	return "", ""
}
