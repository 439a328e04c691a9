package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/transport"
)

// maxCatchUpLag is how many log entries a node may lag behind and still count as up to date, for example to become a
// voter. It is small enough for the node to catch up before a write times out.
const maxCatchUpLag = 100

// reconcile runs on the leader until leadership ends. It updates the addresses of members that have moved and promotes
// new members to voters.
func (n *Node) reconcile(ctx context.Context) {
	tick := time.NewTicker(n.timing.Poll)
	defer tick.Stop()
	for {
		if err := n.reconcileOnce(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, errNotAccepted) {
			n.log.Warn("automatic membership change failed", "error", err)
		}
		select {
		case <-n.lead.kick:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// reconcileOnce makes at most one membership change.
func (n *Node) reconcileOnce(ctx context.Context) error {
	if !n.needsChange() || !n.tryLockMembership() {
		return nil
	}
	defer n.unlockMembership()
	prev := n.store.ConfIndex()
	servers := n.servers()
	for _, s := range servers {
		addr, moved := n.moved(s)
		if !moved || memberAt(servers, addr) != "" {
			continue
		}
		n.log.Info("member changed its address", "node", string(s.ID), "from", string(s.Address), "to", addr)
		return n.changeConfiguration(ctx, func(r *raft.Raft, limit time.Duration) raft.Future {
			if s.Suffrage == raft.Voter {
				return r.AddVoter(s.ID, raft.ServerAddress(addr), prev, limit)
			}
			return r.AddNonvoter(s.ID, raft.ServerAddress(addr), prev, limit)
		})
	}
	for _, s := range servers {
		if n.readyToVote(s) {
			n.log.Info("promoting new member to voter", "node", string(s.ID))
			return n.changeConfiguration(ctx, func(r *raft.Raft, limit time.Duration) raft.Future {
				return r.AddVoter(s.ID, s.Address, prev, limit)
			})
		}
	}
	return nil
}

// needsChange reports whether any member has moved or is ready to vote. It lets reconcileOnce avoid taking the
// membership lock needlessly.
func (n *Node) needsChange() bool {
	for _, s := range n.servers() {
		if _, moved := n.moved(s); moved || n.readyToVote(s) {
			return true
		}
	}
	return false
}

// moved reports whether a member has announced an address that differs from Raft's configuration and has responded at
// that address. The announcement alone is not enough, because other nodes may still relay the address of a former
// member with the same ID.
func (n *Node) moved(s raft.Server) (addr string, moved bool) {
	addr, claimed := n.book.claimedAddr(string(s.ID))
	if !claimed || addr == string(s.Address) || n.cfg.frozenAddrs {
		return "", false
	}
	p := n.peers.get(string(s.ID))
	return addr, string(s.ID) == n.ID() || p.up && p.Claim.Addr == addr
}

// mayBeMoving reports whether a member whose configured address is addr has announced another one, or has stopped
// responding so recently that it still may.
func (n *Node) mayBeMoving(ctx context.Context, id, addr string) bool {
	if id == n.ID() {
		return addr != n.Advertise()
	}
	n.pollPeer(ctx, id)
	p := n.peers.get(id)
	if p.reachable {
		return p.Claim.Addr != addr
	}
	return n.recentlySeen(p)
}

// readyToVote reports whether a non-voter should be promoted: it is configured to vote, has been reachable for long
// enough, and has nearly caught up with the log.
func (n *Node) readyToVote(s raft.Server) bool {
	if s.Suffrage != raft.Nonvoter {
		return false
	}
	p, r := n.peers.get(string(s.ID)), n.raft.Load()
	return p.up && !p.NonVoter && p.Phase == disk.PhaseMember && p.lastSeen.Sub(p.upSince) >= n.timing.Stabilize && p.Applied+maxCatchUpLag >= r.CommitIndex()
}

// memberAt returns the ID of the member whose configured address is addr, or "".
func memberAt(servers []raft.Server, addr string) string {
	for _, s := range servers {
		if string(s.Address) == addr {
			return string(s.ID)
		}
	}
	return ""
}

// lockMembership acquires the lock that serializes membership changes and leadership transfers.
func (n *Node) lockMembership(ctx context.Context) error {
	select {
	case n.memberMu <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrBusy, ctx.Err())
	}
}

func (n *Node) tryLockMembership() bool {
	select {
	case n.memberMu <- struct{}{}:
		return true
	default:
		return false
	}
}

func (n *Node) unlockMembership() { <-n.memberMu }

// changeConfiguration calls f to make one change to Raft's configuration, and waits until the change is committed. The
// caller must hold the membership lock. So that Raft detects a concurrent change, the caller must read the
// configuration index (which f passes to Raft) before it reads the configuration itself.
func (n *Node) changeConfiguration(ctx context.Context, f func(r *raft.Raft, limit time.Duration) raft.Future) error {
	ctx, cancel := context.WithTimeout(ctx, n.timing.ApplyTimeout)
	defer cancel()
	err := n.await(ctx, func(r *raft.Raft) raft.Future { return f(r, n.timing.ApplyTimeout/2) })
	switch {
	case err == nil:
		n.raftChanged.notify()
		n.changes.notify()
		return nil
	case strings.Contains(err.Error(), "configuration changed since"):
		return fmt.Errorf("%w: %w", ErrBusy, err)
	case strings.Contains(err.Error(), "found duplicate"), strings.Contains(err.Error(), "need at least one voter"):
		return fmt.Errorf("%w: %w", ErrNotSafe, err)
	}
	return applyError(err)
}

type removeRequest struct {
	ID    string `json:"id"`
	Force bool   `json:"force,omitempty"`
}

// Remove permanently removes a member from the cluster. It can be called on any node.
//
// It returns ErrUnknownNode if there is no such member. It returns ErrNotSafe if the member is the last voter or,
// unless force is set, if the remaining reachable voters would not form a majority. After ErrBusy or ErrNoLeader,
// nothing has changed. After ErrOutcomeUnknown, check Members.
func (n *Node) Remove(ctx context.Context, id string, force bool) error {
	req := removeRequest{ID: id, Force: force}
	return n.onLeader(ctx,
		func(ctx context.Context) error { return n.removeAsLeader(ctx, req) },
		func(ctx context.Context, addr string) error {
			_, err := callJSON[empty](ctx, n.mux, addr, methodRemove, req)
			return fromRemote(err)
		})
}

func (n *Node) serveRemove(ctx context.Context, _ transport.Peer, req removeRequest) (empty, error) {
	return empty{}, n.removeAsLeader(ctx, req)
}

func (n *Node) removeAsLeader(ctx context.Context, req removeRequest) error {
	if _, ok := n.lead.ready(ctx); !ok {
		return fmt.Errorf("%w: %s is not the leader", errNotAccepted, n.ID())
	}
	if req.ID == n.ID() {
		return n.removeSelf(ctx, req.Force)
	}
	if err := n.lockMembership(ctx); err != nil {
		return err
	}
	defer n.unlockMembership()
	asked := n.refreshPeers(ctx)
	prev := n.store.ConfIndex()
	if err := n.safeToRemove(req.ID, req.Force, asked); err != nil {
		return err
	}
	addr := n.book.lookup(req.ID)
	err := n.changeConfiguration(ctx, func(r *raft.Raft, limit time.Duration) raft.Future {
		return r.RemoveServer(raft.ServerID(req.ID), prev, limit)
	})
	if err != nil {
		return err
	}
	n.log.Info("member removed", "node", req.ID, "force", req.Force)
	n.pruneNonMembers(n.servers()) // forget the node's address now, since its ID may rejoin at once from a new address
	index := n.store.ConfIndex()
	n.spawn(func() { n.notifyRemoved(addr, index) })
	return nil
}

// safeToRemove returns an error if the cluster would have no quorum without the given member. A voter counts only if it
// has responded since the time asked.
func (n *Node) safeToRemove(id string, force bool, asked time.Time) error {
	target, ok := n.server(id)
	if !ok {
		return fmt.Errorf("%w: %s", ErrUnknownNode, id)
	}
	if target.Suffrage != raft.Voter {
		return nil
	}
	left, alive := 0, 0
	var dead []string
	for _, s := range n.servers() {
		if s.Suffrage != raft.Voter || string(s.ID) == id {
			continue
		}
		left++
		if string(s.ID) == n.ID() || n.peers.get(string(s.ID)).confirmed(asked) {
			alive++
		} else {
			dead = append(dead, string(s.ID))
		}
	}
	switch need := left/2 + 1; {
	case left == 0:
		return fmt.Errorf("%w: %s is the last voter", ErrNotSafe, id)
	case alive < need && !force:
		return fmt.Errorf("%w: without %s the cluster needs %d of %d voters, but only %d can be reached (unreachable: %s)", ErrNotSafe, id, need, left, alive, strings.Join(dead, ", "))
	}
	return nil
}

// removeSelf transfers leadership so that the next leader removes this node. A leader that removed itself would have to
// commit the change with a majority that excludes itself.
func (n *Node) removeSelf(ctx context.Context, force bool) error {
	asked := n.refreshPeers(ctx)
	if err := n.safeToRemove(n.ID(), force, asked); err != nil {
		return err
	}
	if err := n.transferAsLeader(ctx, ""); err != nil {
		return err
	}
	return fmt.Errorf("%w: leadership was transferred so that %s can be removed", errNotAccepted, n.ID())
}

// CheckRemove returns the error that Remove without force would return, based on this node's view of the cluster:
// ErrUnknownNode, ErrNotSafe or nil. It changes nothing.
func (n *Node) CheckRemove(ctx context.Context, id string) error {
	asked := n.refreshPeers(ctx)
	return n.safeToRemove(id, false, asked)
}

type removedRequest struct {
	ConfIndex uint64 `json:"conf_index"`
}

// notifyRemoved tells a node that it has been removed. Raft stops replicating to a removed node immediately, so the
// node would otherwise keep starting elections.
func (n *Node) notifyRemoved(addr string, index uint64) {
	for range 5 {
		ctx, cancel := context.WithTimeout(n.ctx, n.timing.RPC)
		_, err := callJSON[empty](ctx, n.mux, addr, methodRemoved, removedRequest{ConfIndex: index})
		cancel()
		if err == nil || n.ctx.Err() != nil {
			return
		}
		sleep(n.ctx, n.timing.Poll)
	}
}

func (n *Node) serveRemoved(_ context.Context, p transport.Peer, req removedRequest) (empty, error) {
	if id := n.dir.Identity(); id.Phase == disk.PhaseMember && req.ConfIndex > id.MemberSince || id.Phase == disk.PhaseJoining && req.ConfIndex > id.NotBefore {
		n.spawn(func() { n.markRemoved("removed by the leader " + p.NodeID) })
	}
	return empty{}, nil
}

// Leave permanently removes this node from the cluster. On success, Failed delivers ErrRemoved and the process should
// stop. Leave returns the same errors as Remove.
func (n *Node) Leave(ctx context.Context) error {
	n.leaving.Store(true) // lets any goroutine that notices the removal report it as voluntary
	if err := n.Remove(ctx, n.ID(), false); err != nil {
		n.leaving.Store(false)
		return err
	}
	if g := n.gossip.Load(); g != nil {
		gctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := g.Leave(gctx); err != nil {
			n.log.Debug("failed to leave gossip", "error", err)
		}
	}
	n.markRemoved("")
	return nil
}
