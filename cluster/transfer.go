package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/transport"
)

type transferRequest struct {
	To string `json:"to"`
}

// Transfer makes toID the leader, or the most up-to-date other voter if toID is empty. It can be called on any node and
// returns once the new leader is known.
//
// It returns ErrUnknownNode if there is no such voter, and ErrNotSafe if the voter is unreachable, lagging or
// quarantined. After ErrNoLeader, nothing has changed. After any other error, the old leader may still be the leader.
func (n *Node) Transfer(ctx context.Context, toID string) error {
	return n.onLeader(ctx,
		func(ctx context.Context) error { return n.transferAsLeader(ctx, toID) },
		func(ctx context.Context, addr string) error {
			_, err := callJSON[empty](ctx, n.mux, addr, methodTransfer, transferRequest{To: toID})
			return fromRemote(err)
		})
}

func (n *Node) serveTransfer(ctx context.Context, _ transport.Peer, req transferRequest) (empty, error) {
	return empty{}, n.transferAsLeader(ctx, req.To)
}

// transferAsLeader transfers this node's leadership. Raft rejects writes during a transfer, and can hang if the target
// does not accept entries, so the target must have just shown that it does. If Raft hangs anyway, the node fails instead
// of rejecting writes forever.
func (n *Node) transferAsLeader(ctx context.Context, to string) error {
	if _, ok := n.lead.ready(ctx); !ok {
		return fmt.Errorf("%w: %s is not the leader", errNotAccepted, n.ID())
	}
	if to == n.ID() {
		return nil
	}
	return n.handOver(ctx, to)
}

// handOver is like transferAsLeader, but does not wait until this node has applied the entries of earlier terms.
func (n *Node) handOver(ctx context.Context, to string) error {
	if err := n.lockMembership(ctx); err != nil {
		return err
	}
	defer n.unlockMembership()
	const attempts = 3
	var err error
	for range attempts {
		asked := n.refreshPeers(ctx)
		var target raft.Server
		if target, err = n.successor(to, asked); err != nil {
			return err
		}
		if err = n.awaitReplication(ctx, string(target.ID)); err != nil {
			return err
		}
		if err = n.tryTransfer(ctx, target); err == nil {
			return nil
		}
		n.log.Warn("leadership transfer failed", "to", string(target.ID), "error", err)
		// The wait outlives ctx. Otherwise, a caller with a short deadline would restart the clock with each call, and a
		// stuck transfer would never be detected.
		stillLeads := make(chan bool, 1)
		if !n.spawn(func() { stillLeads <- n.awaitTransferEnd(n.ctx) }) {
			return err
		}
		select {
		case leads := <-stillLeads:
			if !leads && !n.reelected(ctx) {
				return nil
			}
		case <-ctx.Done():
			return err
		}
	}
	return fmt.Errorf("transfer leadership: %w", err)
}

// awaitReplication waits until a voter reports that it follows this node and has stored the log as it is now. A voter
// that responds to polls may still accept no entries, because its disk is stalled or Raft is pausing after failed calls.
func (n *Node) awaitReplication(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, n.timing.RPC)
	defer cancel()
	r := n.raft.Load()
	asked, term, last := time.Now(), r.CurrentTerm(), r.LastIndex()
	for ; ctx.Err() == nil; sleep(ctx, 10*time.Millisecond) {
		n.pollPeer(ctx, id)
		if p := n.peers.get(id); !p.lastSeen.Before(asked) && p.Term >= term && p.Last >= last {
			return nil
		}
	}
	return errLagging(id)
}

func errLagging(id string) error {
	return fmt.Errorf("%w: %s is unreachable or has not caught up with the log", ErrNotSafe, id)
}

// successor validates the requested transfer target, or picks the best voter if to is empty. A voter qualifies only if
// it has responded since the time asked.
func (n *Node) successor(to string, asked time.Time) (best raft.Server, err error) {
	var bestLast uint64
	var bestFull bool
	last := n.raft.Load().LastIndex()
	for _, s := range n.servers() {
		id := string(s.ID)
		if s.Suffrage != raft.Voter || id == n.ID() || to != "" && id != to {
			continue
		}
		p := n.peers.get(id)
		switch fit := p.confirmed(asked) && p.Last+maxCatchUpLag >= last; {
		case p.QuarantinedAt > 0:
			if to != "" {
				return best, fmt.Errorf("%w: %s cannot become the leader: %w", ErrNotSafe, to, errQuarantined)
			}
		case to != "" && !fit:
			return best, errLagging(to)
		case fit && (best.ID == "" || bestFull && !p.Full || bestFull == p.Full && p.Last > bestLast):
			best, bestLast, bestFull = s, p.Last, p.Full
		}
	}
	switch {
	case best.ID != "":
		return best, nil
	case to != "":
		return best, fmt.Errorf("%w: %s is not a voter", ErrUnknownNode, to)
	}
	return best, fmt.Errorf("%w: no other voter is reachable and up to date", ErrNotSafe)
}

// tryTransfer makes one attempt to transfer leadership and waits until the new leader is known.
func (n *Node) tryTransfer(ctx context.Context, target raft.Server) error {
	limit, cancel := context.WithTimeout(ctx, 2*n.timing.Election+500*time.Millisecond)
	defer cancel()
	err := n.await(limit, func(r *raft.Raft) raft.Future {
		return r.LeadershipTransferToServer(target.ID, target.Address)
	})
	if err == nil && n.reelected(ctx) {
		return errors.New("this node won the election that the transfer started")
	}
	return err
}

// reelected waits for the election that follows a transfer, and reports whether this node has won it. That happens if
// the target is slow. reelected returns false if the election is still running after Timing.NoLeaderWait.
func (n *Node) reelected(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, n.timing.NoLeaderWait)
	defer cancel()
	for ; ctx.Err() == nil && !n.halted(); sleep(ctx, 2*time.Millisecond) {
		if id, _ := n.leader(); id != "" {
			return id == n.ID() && n.IsLeader()
		}
	}
	return false
}

// awaitTransferEnd waits until Raft accepts entries again after a failed transfer. It reports whether this node is
// still the leader.
func (n *Node) awaitTransferEnd(ctx context.Context) bool {
	begun := time.Now()
	for n.IsLeader() && ctx.Err() == nil {
		err := n.barrier(ctx)
		if err == nil {
			return true
		}
		if errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(begun) > n.stuckAfter() {
			n.fail(fmt.Errorf("%w: an unfinished leadership transfer is blocking all writes", ErrStuck))
			return false
		}
		sleep(ctx, 20*time.Millisecond)
	}
	return n.IsLeader()
}
