package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Disk returns the free bytes on the data directory's disk, or -1 if unknown, and reports whether the disk is full. A
// leader with a full disk rejects changes from operators.
func (n *Node) Disk() (free int64, full bool) { return n.space.Free(), n.space.Full() }

// watchSpace periodically checks the free disk space. If the disk is full, a leader tries to transfer leadership.
func (n *Node) watchSpace() {
	tick := time.NewTicker(n.timing.Poll)
	defer tick.Stop()
	for {
		_ = n.space.Check(0)
		if n.space.Full() {
			n.transferIfFull()
		}
		select {
		case <-tick.C:
		case <-n.spaceKick:
		case <-n.ctx.Done():
			return
		}
	}
}

// transferIfFull transfers leadership to a voter with free disk space, if there is one. It is called when this node's
// disk is full.
func (n *Node) transferIfFull() {
	if !n.lead.established() {
		return
	}
	to := n.voterWithSpace()
	if to == "" {
		return
	}
	n.log.Warn("transferring leadership because the disk is full", "to", to)
	if err := n.transferAsLeader(n.ctx, to); err != nil && !errors.Is(err, errNotAccepted) && n.ctx.Err() == nil {
		n.log.Warn("failed to transfer leadership", "to", to, "error", err)
	}
}

// voterWithSpace returns a voter that is able to lead and has free disk space, or "".
func (n *Node) voterWithSpace() string {
	r := n.raft.Load()
	for _, s := range n.servers() {
		p := n.peers.get(string(s.ID))
		if s.Suffrage == raft.Voter && string(s.ID) != n.ID() && p.up && !p.Full && p.QuarantinedAt == 0 && p.Last+maxCatchUpLag >= r.LastIndex() {
			return string(s.ID)
		}
	}
	return ""
}

// checkSpace returns an error if the leader must reject cmd because its disk is full.
func (n *Node) checkSpace(cmd []byte) error {
	if !n.space.Full() {
		return nil
	}
	if n.cfg.Essential != nil && n.cfg.Essential(cmd) {
		if err := n.space.Check(int64(2 * len(cmd))); err == nil {
			return nil
		}
	} else if to := n.voterWithSpace(); to != "" {
		select {
		case n.spaceKick <- struct{}{}:
		default:
		}
		return fmt.Errorf("%w: the disk on %s is full, and %s is about to become the leader", errNotAccepted, n.ID(), to)
	}
	return fmt.Errorf("%w: the leader %s has only %s free in its data directory, and no other voter can take over: %s",
		ErrStoreFull, n.ID(), n.space.FreeText(), n.space.Fix())
}
