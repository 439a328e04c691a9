package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Disk returns the bytes that are free on the data directory's disk, or -1 if that is unknown,
// and reports whether the disk is full. A leader with a full disk accepts no changes from operators.
func (n *Node) Disk() (free int64, full bool) { return n.space.Free(), n.space.Full() }

// watchSpace looks at the disk, and as a full leader looks for somebody to lead.
func (n *Node) watchSpace() {
	tick := time.NewTicker(n.timing.Poll)
	defer tick.Stop()
	for {
		_ = n.space.Check(0)
		if n.space.Full() {
			n.yieldFull()
		}
		select {
		case <-tick.C:
		case <-n.spaceKick:
		case <-n.ctx.Done():
			return
		}
	}
}

// yieldFull hands leadership to a voter whose disk has room, if there is one.
func (n *Node) yieldFull() {
	if !n.lead.established() {
		return
	}
	to := n.roomy()
	if to == "" {
		return
	}
	n.log.Warn("handing over leadership, because the disk is full", "to", to)
	if err := n.transferHere(n.ctx, to); err != nil && !errors.Is(err, errNotTaken) && n.ctx.Err() == nil {
		n.log.Warn("leadership was not handed over", "to", to, "error", err)
	}
}

// roomy is a voter that could lead and has room, "" without one.
func (n *Node) roomy() string {
	r := n.raft.Load()
	for _, s := range n.servers() {
		p := n.peers.get(string(s.ID))
		if s.Suffrage == raft.Voter && string(s.ID) != n.ID() && p.up && !p.Full && p.QuarantinedAt == 0 && p.Last+caughtUp >= r.LastIndex() {
			return string(s.ID)
		}
	}
	return ""
}

// admit says whether the leader takes a command while its disk is full.
func (n *Node) admit(cmd []byte) error {
	if !n.space.Full() {
		return nil
	}
	if n.cfg.Essential != nil && n.cfg.Essential(cmd) {
		if err := n.space.Check(int64(2 * len(cmd))); err == nil {
			return nil
		}
	} else if to := n.roomy(); to != "" {
		select {
		case n.spaceKick <- struct{}{}:
		default:
		}
		return fmt.Errorf("%w: the disk of %s is full, %s is about to lead", errNotTaken, n.ID(), to)
	}
	return fmt.Errorf("%w: node %s leads and has %s free under its data directory, and no other voter has more: %s",
		ErrStoreFull, n.ID(), n.space.FreeText(), n.space.Fix())
}
