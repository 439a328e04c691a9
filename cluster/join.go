package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/transport"
)

// Joining takes two requests to the leader.
//
// In stepAsk, a node with an empty data directory asks whether its ID is free. This rejects a member whose disk was
// wiped, which could otherwise vote twice in a term or lose entries that it had acknowledged.
//
// If the ID is free, the node saves that fact and the cluster ID to disk and starts Raft. In stepAdd, it asks to be
// added. This step is safe to retry, because a member with the same ID and address can only be this node. A node that
// was added and removed before it noticed is not added again: it would stop on reading its removal in the log, and
// remain as a dead member.

const (
	stepAsk = "ask"
	stepAdd = "add"
	// maxRedirects limits how many redirects to the leader a joining node follows.
	maxRedirects = 3
	// maxProbed limits discovery traffic. A joining node with more peers than this in its address book probes only two
	// of them, chosen at random.
	maxProbed = 7
)

type joinRequest struct {
	Step      string   `json:"step"`
	ID        string   `json:"id"`
	Addr      string   `json:"addr"`
	NonVoter  bool     `json:"non_voter,omitempty"`
	Version   string   `json:"version,omitempty"`
	Proto     [2]uint8 `json:"proto"`                // lowest and highest supported command protocol
	Replaces  string   `json:"replaces,omitempty"`   // the node's ID before Rejoin; the leader removes that member first
	NotBefore uint64   `json:"not_before,omitempty"` // Raft configuration index at which the leader confirmed that the ID was unused
}

type joinResponse struct {
	ClusterID string `json:"cluster_id"`
	ConfIndex uint64 `json:"conf_index"`
	Removed   bool   `json:"removed,omitempty"` // the node was already added by an earlier request and has since been removed
}

// joinLoop retries joining or forming a cluster until it succeeds, the cluster rejects this node, or the node stops.
func (n *Node) joinLoop() {
	wait := n.timing.Retry
	logged := ""
	for n.ctx.Err() == nil && !n.isJoined.Load() {
		err := n.tryJoin(n.ctx)
		n.setJoinError(err)
		switch {
		case errors.Is(err, ErrJoinRefused):
			n.fail(err)
			return
		case err != nil && joinReason(err) != logged && n.ctx.Err() == nil:
			n.log.Warn("not in a cluster yet, retrying", "error", err)
			logged = joinReason(err)
		}
		if n.cfg.BootstrapExpect > 1 || err == nil {
			wait = n.timing.Retry
		}
		t := time.NewTimer(wait/2 + rand.N(wait))
		select {
		case <-n.joined:
		case <-t.C:
		case <-n.ctx.Done():
		}
		t.Stop()
		wait = min(2*wait, 16*n.timing.Retry)
	}
	if n.isJoined.Load() {
		n.setJoinError(nil)
	}
}

var sourcePort = regexp.MustCompile(`:\d+->`)

// joinReason returns the error text without source ports, so that repeated failures compare equal.
func joinReason(err error) string { return sourcePort.ReplaceAllString(err.Error(), "->") }

func (n *Node) setJoinError(err error) {
	n.joinErrMu.Lock()
	defer n.joinErrMu.Unlock()
	n.joinErr = err
}

// JoinError returns the error from the last attempt to join a cluster. It returns nil if the node has joined or has not
// tried yet.
func (n *Node) JoinError() error {
	n.joinErrMu.Lock()
	defer n.joinErrMu.Unlock()
	return n.joinErr
}

// discoveredPeer is a node that responded to a status request during discovery.
type discoveredPeer struct {
	addr string
	nodeStatus
}

// discoverPeers requests the status of the nodes at the join addresses and at other known addresses.
func (n *Node) discoverPeers(ctx context.Context) (all []discoveredPeer, err error) {
	addrs := append(resolveAddrs(ctx, n.cfg.Join), n.promises.knownAddrs()...)
	others := n.book.otherAddrs()
	if len(others) > maxProbed { // avoid quadratic traffic when dozens of nodes join concurrently
		rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
		others = others[:2]
	}
	addrs = append(addrs, others...)
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	var mu sync.Mutex
	var wg sync.WaitGroup
	var errs []error
	for _, addr := range addrs {
		if addr == n.Advertise() {
			continue
		}
		wg.Add(1)
		if !n.spawn(func() {
			defer wg.Done()
			s, err := n.fetchStatus(ctx, addr)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				errs = append(errs, err)
			case s.NodeID == n.ID() && s.Claim == n.book.own(): // this node reached itself through another address
			case s.NodeID == n.ID():
				errs = append(errs, fmt.Errorf("the node at %s is also named %q: give one of the two nodes a different --name", addr, s.NodeID))
			default:
				all = append(all, discoveredPeer{addr, s})
			}
		}) {
			wg.Done()
		}
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b discoveredPeer) int { return strings.Compare(a.NodeID, b.NodeID) })
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(joinReason(a), joinReason(b)) })
	return all, errors.Join(errs...)
}

// tryJoin makes one attempt to join or form a cluster. A nil error means that no further attempt is needed: the node
// becomes a member once Raft replicates the configuration that lists it.
func (n *Node) tryJoin(ctx context.Context) error {
	n.joinMu.Lock()
	defer n.joinMu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	all, discoverErr := n.discoverPeers(ctx)
	id := n.dir.Identity()
	clusters := make(map[string][]string) // addresses by cluster ID
	for _, f := range all {
		if f.ClusterID != "" {
			clusters[f.ClusterID] = append(clusters[f.ClusterID], f.addr)
		}
	}
	if id.ClusterID != "" {
		addrs := clusters[id.ClusterID]
		switch {
		case id.Promise == id.ClusterID:
			return nil // this node is in the initial Raft configuration, so the leader will contact it
		case len(addrs) > 0:
			return n.join(ctx, stepAdd, addrs)
		case len(clusters) > 0:
			return fmt.Errorf("%w: this data directory was already joining cluster %s, but %s; move %s aside to join the other cluster", ErrJoinRefused, id.ClusterID, describeClusters(clusters), n.dir.Path())
		}
		return fmt.Errorf("no member of cluster %s responds: %w", id.ClusterID, orNoAddress(discoverErr))
	}
	switch {
	case len(clusters) > 1:
		return fmt.Errorf("the join addresses belong to different clusters: %s; list the addresses of only one cluster", describeClusters(clusters))
	case len(clusters) == 1:
		for cid, addrs := range clusters {
			if cid == id.Promise {
				return n.adoptCluster(cid)
			}
			return n.join(ctx, stepAsk, addrs)
		}
	case n.cfg.BootstrapExpect > 1:
		return n.tryFormCluster(ctx, all, discoverErr)
	case len(all) > 0:
		return fmt.Errorf("none of the reachable nodes (%s) is in a cluster; start one node without --join to create the cluster", nodeIDs(all))
	}
	return fmt.Errorf("no member responds at %s: %w", strings.Join(n.cfg.Join, ", "), orNoAddress(discoverErr))
}

func orNoAddress(err error) error {
	if err == nil {
		return errors.New("no other node's address is known")
	}
	return err
}

func nodeIDs(all []discoveredPeer) string {
	names := make([]string, len(all))
	for i, f := range all {
		names[i] = f.NodeID
	}
	return strings.Join(names, ", ")
}

func describeClusters(clusters map[string][]string) string {
	var parts []string
	for _, cid := range slices.Sorted(maps.Keys(clusters)) {
		parts = append(parts, fmt.Sprintf("%s is in cluster %s", strings.Join(clusters[cid], ", "), cid))
	}
	return strings.Join(parts, "; ")
}

// adoptCluster starts Raft on a node that is a founding member of the given cluster.
func (n *Node) adoptCluster(clusterID string) error {
	err := n.store.UpdateIdentity(func(id *disk.Identity) {
		id.ClusterID, id.Phase, id.NonVoter = clusterID, disk.PhaseJoining, n.cfg.NonVoter
	})
	if err != nil {
		return err
	}
	n.log.Info("joining the new cluster", "cluster", clusterID)
	return n.runOrFail()
}

// join sends a join request for the given step (stepAsk or stepAdd) to the leader. After a successful stepAsk, it
// starts Raft and sends stepAdd.
func (n *Node) join(ctx context.Context, step string, addrs []string) error {
	resp, err := n.askLeader(ctx, step, addrs)
	if err != nil || step == stepAdd {
		return err
	}
	err = n.store.UpdateIdentity(func(id *disk.Identity) {
		id.ClusterID, id.Phase, id.NonVoter, id.NotBefore = resp.ClusterID, disk.PhaseJoining, n.cfg.NonVoter, resp.ConfIndex
	})
	if err != nil {
		return err
	}
	n.log.Info("joining", "cluster", resp.ClusterID)
	if err := n.runOrFail(); err != nil {
		return err
	}
	_, err = n.askLeader(ctx, stepAdd, addrs)
	return err
}

// askLeader sends a join request to each address in turn until one succeeds, following redirects to the leader.
func (n *Node) askLeader(ctx context.Context, step string, addrs []string) (resp joinResponse, err error) {
	req := joinRequest{Step: step, ID: n.ID(), Addr: n.Advertise(), NonVoter: n.dir.Identity().NonVoter || n.cfg.NonVoter, Version: n.cfg.Meta.Version, Proto: n.cfg.Meta.Proto, Replaces: n.dir.Identity().Replaces}
	req.NotBefore = n.dir.Identity().NotBefore
	var errs []error
	for _, addr := range addrs {
		for range maxRedirects + 1 {
			cctx, cancel := context.WithTimeout(ctx, n.timing.ApplyTimeout)
			resp, err = callJSON[joinResponse](cctx, n.mux, addr, methodJoin, req)
			cancel()
			var remote *transport.RemoteError
			if errors.As(err, &remote) && remote.Code == codeRedirect {
				addr = remote.Msg
				continue
			}
			break
		}
		if err == nil {
			if resp.Removed {
				n.markRemoved("removed while it was joining")
			}
			return resp, nil
		}
		if err = fromRemote(err); errors.Is(err, ErrJoinRefused) {
			return resp, err
		}
		errs = append(errs, fmt.Errorf("join through %s: %w", addr, err))
	}
	return resp, errors.Join(errs...)
}

// serveJoin handles a join request. Followers redirect it to the leader.
func (n *Node) serveJoin(ctx context.Context, p transport.Peer, req joinRequest) (joinResponse, error) {
	self := n.dir.Identity()
	refuse := func(format string, args ...any) (joinResponse, error) {
		msg := fmt.Sprintf(format, args...)
		n.log.Warn("join refused", "node", req.ID, "addr", req.Addr, "reason", msg)
		return joinResponse{}, fmt.Errorf("%w by %s: %s", ErrJoinRefused, self.NodeID, msg)
	}
	if p.ClusterID != "" && p.ClusterID != self.ClusterID {
		return refuse("node %s belongs to cluster %s, but this is cluster %s; a node cannot switch clusters", p.NodeID, p.ClusterID, self.ClusterID)
	}
	if _, ok := n.lead.ready(ctx); !ok {
		if id, addr := n.leader(); id != "" && id != n.ID() {
			return joinResponse{}, &transport.RemoteError{Code: codeRedirect, Msg: addr}
		}
		return joinResponse{}, fmt.Errorf("%w: the cluster has no leader at the moment", errNotAccepted)
	}
	own, needs := n.states.currentMeta(), uint8(oldestProtocol)
	if n.cfg.StateProtocol != nil {
		needs = n.cfg.StateProtocol()
	}
	switch {
	case p.NodeID != req.ID || !disk.ValidNodeID(req.ID) || req.Addr == "":
		return refuse("invalid node id %q or address %q", req.ID, req.Addr)
	case req.Proto[0] > own.Proto[1] || req.Proto[1] < own.Proto[0]:
		return refuse("lbnode %s supports command protocols %d to %d, but this cluster (lbnode %s) supports %d to %d: first upgrade the older version to one that supports both",
			req.Version, req.Proto[0], req.Proto[1], own.Version, own.Proto[0], own.Proto[1])
	case req.Proto[1] < needs:
		return refuse("lbnode %s supports command protocols up to %d, but the cluster's state requires %d: upgrade node %s first",
			req.Version, req.Proto[1], needs, req.ID)
	}
	if req.Replaces != "" && req.Step == stepAsk {
		if err := n.removePredecessor(ctx, req); err != nil {
			return joinResponse{}, err
		}
	}
	if err := n.lockMembership(ctx); err != nil {
		return joinResponse{}, err
	}
	defer n.unlockMembership()
	prev := n.store.ConfIndex()
	if prev > n.raft.Load().CommitIndex() { // an uncommitted removal may be rolled back, so the ID may not be free
		return joinResponse{}, fmt.Errorf("%w: the previous membership change is not committed yet", ErrBusy)
	}
	member, in := n.server(req.ID)
	resp := joinResponse{ClusterID: self.ClusterID, ConfIndex: prev}
	switch {
	case in && req.Step == stepAsk:
		return refuse("node %s is already a member and cannot rejoin with an empty data directory: remove the member first (lbctl node remove %s) or use a new --name", req.ID, req.ID)
	case in && string(member.Address) != req.Addr:
		return refuse("another node named %s has already joined from %s: use a new --name", req.ID, member.Address)
	case in:
		return resp, nil
	}
	if last, ok := n.lastListed.Load(req.ID); ok && req.NotBefore > 0 && last.(uint64) > req.NotBefore {
		resp.Removed = true
		return resp, nil
	}
	if other := memberAt(n.servers(), req.Addr); other != "" {
		if n.mayBeMoving(ctx, other, req.Addr) {
			return joinResponse{}, fmt.Errorf("%w: member %s has just left the address %s", errNotAccepted, other, req.Addr)
		}
		return refuse("address %s belongs to member %s: if that member is gone, remove it first (lbctl node remove %s)", req.Addr, other, other)
	}
	if req.Step == stepAsk {
		return resp, nil
	}
	if p.ClusterID != self.ClusterID {
		return refuse("node %s did not complete the first step of the join handshake", req.ID)
	}
	n.log.Info("adding a node", "node", req.ID, "addr", req.Addr, "non_voter", req.NonVoter)
	// Without this record, the node would count as the oldest version until its first poll, and newer commands would be
	// rejected. The epoch is 0, so the node's own claim replaces the record.
	n.book.merge(map[string]addressClaim{req.ID: {Addr: req.Addr, Proto: req.Proto[1]}})
	if err := n.changeConfiguration(ctx, func(r *raft.Raft, limit time.Duration) raft.Future {
		return r.AddNonvoter(raft.ServerID(req.ID), raft.ServerAddress(req.Addr), prev, limit)
	}); err != nil {
		return resp, err
	}
	if n.cfg.Added != nil {
		n.cfg.Added(ctx, req.ID)
	}
	return resp, nil
}

// recordMembers remembers the index of the last configuration that lists each node. It is called for every committed
// configuration, in log order.
func (n *Node) recordMembers(index uint64, conf raft.Configuration) {
	for _, s := range conf.Servers {
		n.lastListed.Store(string(s.ID), index)
	}
}
