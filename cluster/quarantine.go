package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// errQuarantined is the reason why a quarantined node does not do a leader's work.
var errQuarantined = errors.New("its state differs from the majority's")

// Quarantine records that this node's state differed from the majority's at a log index. Index 0 lifts the quarantine.
//
// A quarantined node follows the log and votes, but does not lead: it ends its term, and hands leadership over whenever it
// is elected. The quarantine survives restarts. If it cannot be stored, it applies all the same, and the error reports that.
func (n *Node) Quarantine(index uint64) error {
	if was := n.quarantinedAt.Swap(index); (was == 0) != (index == 0) {
		n.lead.restart()
	}
	if (n.dir.Identity().QuarantinedAt == 0) == (index == 0) {
		return nil
	}
	if err := n.dir.Update(func(id *disk.Identity) { id.QuarantinedAt = index }); err != nil {
		return fmt.Errorf("store the quarantine: %w", err)
	}
	return nil
}

// Quarantined returns the members that are known to be quarantined, each with the index at which its state differed.
func (n *Node) Quarantined() map[string]uint64 {
	members := map[string]uint64{}
	for _, s := range n.servers() {
		if index := n.peers.get(string(s.ID)).QuarantinedAt; index > 0 {
			members[string(s.ID)] = index
		}
	}
	if index := n.quarantinedAt.Load(); index > 0 {
		members[n.ID()] = index
	}
	return members
}

func (n *Node) quarantined() bool { return n.quarantinedAt.Load() > 0 }

// abdicate hands leadership to a voter that is not quarantined. It keeps trying until ctx ends with the leadership.
// Meanwhile Raft replicates the log, so that a voter that is behind can catch up and take over.
func (n *Node) abdicate(ctx context.Context) {
	for logged := ""; ctx.Err() == nil; pause(ctx, n.timing.Retry) {
		if err := n.handOver(ctx, ""); err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			n.log.Error("this node is quarantined and cannot hand leadership over; the cluster accepts no changes until it can", "error", err)
		}
	}
}

// InstallSnapshot implements raft.Transport. A quarantined node sends no snapshot, which would copy its state.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.quarantined() {
		return fmt.Errorf("this node sends no snapshot: %w", errQuarantined)
	}
	return t.NetworkTransport.InstallSnapshot(id, target, req, resp, data)
}
