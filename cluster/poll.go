package cluster

import (
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/gossip"
	"github.com/lbnode/lbnode/cluster/transport"
)

// statusRequest asks for a node's status and describes the caller, which need not be a member.
type statusRequest struct {
	Phase  disk.Phase              `json:"phase"`
	Expect int                     `json:"expect,omitempty"`
	Claim  addressClaim            `json:"claim"`
	Known  map[string]addressClaim `json:"known,omitempty"`
	// Digest is a hash of the member addresses that the caller knows. If both nodes have the same digest, the Known
	// field is omitted. Version 0.1.0 sends no digest.
	Digest uint64 `json:"digest,omitempty"`
	Paused bool   `json:"paused,omitempty"` // the caller's disk has a fault, so a leader includes the Members field
}

// nodeStatus is a node's response to a statusRequest.
type nodeStatus struct {
	NodeID    string       `json:"node_id"`
	ClusterID string       `json:"cluster_id,omitempty"`
	Phase     disk.Phase   `json:"phase"`
	Expect    int          `json:"expect,omitempty"`
	Claim     addressClaim `json:"claim"`
	NonVoter  bool         `json:"non_voter,omitempty"`

	LeaderID   string `json:"leader_id,omitempty"`
	LeaderAddr string `json:"leader_addr,omitempty"`
	State      string `json:"state,omitempty"`
	Term       uint64 `json:"term,omitempty"`
	Full       bool   `json:"full,omitempty"` // the node's disk is full
	Commit     uint64 `json:"commit,omitempty"`
	Applied    uint64 `json:"applied,omitempty"` // last index applied by the state machine
	Last       uint64 `json:"last,omitempty"`

	Paused  bool             `json:"paused,omitempty"`  // see Node.DiskFault
	Members *disk.Membership `json:"members,omitempty"` // the leader's committed configuration

	QuarantinedAt uint64 `json:"quarantined_at,omitempty"` // see Node.Quarantine

	// Leads is true if the responding node is the leader and its latest Raft configuration, at ConfIndex, is committed.
	// Only then does the Member field reliably report whether the caller is a member.
	Leads     bool   `json:"leads,omitempty"`
	Member    bool   `json:"member,omitempty"`
	ConfIndex uint64 `json:"conf_index,omitempty"`

	// Heard lists the addresses of other nodes that are waiting to form a cluster, so that they can all find each other
	// through a single join address.
	Heard []string `json:"heard,omitempty"`

	Keys  ringSummary             `json:"keys"`
	Meta  gossip.Meta             `json:"meta"`
	Known map[string]addressClaim `json:"known,omitempty"`

	Digest   uint64   `json:"digest,omitempty"`
	Overview overview `json:"overview,omitzero"`
}

// serveStatus handles a status request. It does not block.
func (n *Node) serveStatus(_ context.Context, p transport.Peer, req statusRequest) (nodeStatus, error) {
	id := n.dir.Identity()
	same := id.ClusterID != "" && p.ClusterID == id.ClusterID
	if same {
		n.mergeClaims(p.NodeID, req.Claim, req.Known)
	}
	if p.ClusterID == "" && req.Phase == disk.PhaseNew && req.Expect > 1 && req.Claim.Addr != "" {
		n.promises.addAddr(p.NodeID, req.Claim.Addr)
	}
	s := n.ownStatus(id)
	_, s.Member = n.server(p.NodeID)
	if same {
		if s.Digest = n.book.digest(); s.Digest != req.Digest {
			s.Known = n.book.claims()
		}
		if req.Paused {
			s.Members = n.committedMembership(s)
		}
		if n.IsLeader() {
			s.Overview = n.peers.overview()
		}
	}
	if id.Phase == disk.PhaseNew && n.cfg.BootstrapExpect > 1 {
		s.Heard = n.promises.knownAddrs()
	}
	return s, nil
}

func (n *Node) ownStatus(id disk.Identity) nodeStatus {
	s := nodeStatus{
		NodeID: id.NodeID, ClusterID: id.ClusterID, Phase: id.Phase, NonVoter: id.NonVoter,
		Expect: n.cfg.BootstrapExpect, Claim: n.book.own(), Meta: n.states.currentMeta(),
		Keys: n.keys.get().summary(), QuarantinedAt: n.quarantinedAt.Load(), Paused: n.paused(),
	}
	r := n.raft.Load()
	if r == nil {
		return s
	}
	s.LeaderID, s.LeaderAddr = n.leader()
	s.State, s.Full = r.State().String(), n.space.Full()
	// Read ConfIndex before the commit index and the member list, so that the list is at least as new as ConfIndex.
	s.ConfIndex = n.store.ConfIndex()
	s.Term, s.Commit, s.Last, s.Applied = r.CurrentTerm(), r.CommitIndex(), r.LastIndex(), n.applied()
	s.Leads = s.ConfIndex <= s.Commit && n.lead.established()
	return s
}

// mergeClaims adds the member addresses received from another node of this cluster to the address book. Relayed
// addresses of non-members are ignored; otherwise two nodes would pass a removed node's address back and forth forever.
func (n *Node) mergeClaims(id string, c addressClaim, known map[string]addressClaim) {
	servers := n.servers()
	known = maps.Clone(known)
	maps.DeleteFunc(known, func(id string, c addressClaim) bool {
		return len(servers) > 0 && !isMember(servers, id) || n.respondsElsewhere(id, c.Addr)
	})
	updates := n.book.merge(known)
	if !n.respondsElsewhere(id, c.Addr) && n.book.merge(map[string]addressClaim{id: c}) || updates {
		n.lead.triggerReconcile()
	}
}

// respondsElsewhere reports whether a member responds to polls with an address other than addr. It has then not moved:
// addr comes from a copy of its data directory, and following it would let two processes act as one voter in turns.
func (n *Node) respondsElsewhere(id, addr string) bool {
	p := n.peers.get(id)
	return p.reachable && p.Claim.Addr != addr && n.recentlySeen(p)
}

// recentlySeen reports whether a member's last response is so recent that the next poll may not have finished.
func (n *Node) recentlySeen(p peer) bool {
	return time.Since(p.lastSeen) < 2*n.timing.Poll+n.timing.RPC
}

// fetchStatus requests the status of the node at addr.
func (n *Node) fetchStatus(ctx context.Context, addr string) (nodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, n.timing.RPC)
	defer cancel()
	return n.fetchStatusWithDigest(ctx, addr, 0)
}

// fetchStatusWithDigest is like fetchStatus, but omits the member addresses from the request if the remote node already
// has the same ones. digest is the hash of the addresses that the remote node last reported. ctx must have a
// deadline.
func (n *Node) fetchStatusWithDigest(ctx context.Context, addr string, digest uint64) (nodeStatus, error) {
	id := n.dir.Identity()
	req := statusRequest{Phase: id.Phase, Expect: n.cfg.BootstrapExpect, Claim: n.book.own(), Paused: n.paused()}
	if id.ClusterID != "" {
		if req.Digest = n.book.digest(); req.Digest != digest {
			req.Known = n.book.claims()
		}
	}
	s, err := callJSON[nodeStatus](ctx, n.mux, addr, methodStatus, req)
	if err != nil {
		return s, err
	}
	if id.ClusterID != "" && s.ClusterID == id.ClusterID {
		n.learnMembership(s)
		n.mergeClaims(s.NodeID, s.Claim, s.Known)
		n.checkRemoval(id, s)
		n.catchUpKeys(ctx, addr, s.Keys)
	}
	if id.Phase == disk.PhaseNew && n.cfg.BootstrapExpect > 1 {
		for _, a := range s.Heard {
			n.promises.addAddr(a, a)
		}
	}
	return s, nil
}

// checkRemoval marks this node as removed if an established leader no longer lists it, in a configuration newer than
// the one that added it. This is how a node that was down during its removal finds out.
func (n *Node) checkRemoval(id disk.Identity, s nodeStatus) {
	if id.Phase == disk.PhaseMember && s.Leads && !s.Member && s.ConfIndex > id.MemberSince && s.ConfIndex >= n.store.ConfIndex() {
		n.markRemoved("the leader " + s.NodeID + " no longer lists node " + id.NodeID + " as a member")
	}
}

// peerTable holds the last status of each other member.
type peerTable struct {
	mu sync.Mutex
	m  map[string]*peer

	seeds sync.Map // join addresses with a status request in flight
}

type peer struct {
	nodeStatus
	inFlight  chan struct{} // closed when the in-flight poll finishes; nil if there is none
	addr      string        // address of the latest poll
	lastSeen  time.Time     // time of the last response, or zero
	upSince   time.Time     // start of the current run of successful polls
	reachable bool          // the last poll succeeded
	up        bool          // the member is reachable and not paused, so it takes part in Raft
	tried     bool          // at least one poll has finished, successfully or not
}

// confirmed reports whether the member is up and has responded since the time asked. Being up is not enough, because a
// dead member stays up until a poll times out.
func (p peer) confirmed(asked time.Time) bool {
	return p.up && !p.lastSeen.Before(asked)
}

// finishPoll wakes the goroutines that are waiting for the in-flight poll.
func (p *peer) finishPoll() {
	if p.inFlight != nil {
		close(p.inFlight)
		p.inFlight = nil
	}
}

// begin records that a poll of the given member at addr is starting. If such a poll is already in flight, it returns a
// channel that is closed when that poll finishes. The new poll replaces one of another address, which could only time out.
func (t *peerTable) begin(id, addr string) (underWay <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.m == nil {
		t.m = make(map[string]*peer)
	}
	p := t.m[id]
	if p == nil {
		p = &peer{}
		t.m[id] = p
	}
	if p.inFlight != nil && p.addr == addr {
		return p.inFlight
	}
	if p.inFlight == nil {
		p.inFlight = make(chan struct{})
	}
	p.addr = addr
	return nil
}

// end records the result of a poll of addr, unless that poll has been replaced; ok is false if the poll failed. It
// reports whether the member's visible status has changed.
func (t *peerTable) end(id, addr string, s nodeStatus, ok bool, now time.Time) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.m[id]
	if p == nil || p.addr != addr {
		return false
	}
	p.finishPoll()
	p.tried, s.Known = true, nil
	if !ok {
		changed, p.reachable, p.up = p.reachable, false, false
		return changed
	}
	if !p.up {
		p.upSince = now
	}
	// Keep the newer key ring, because the response may predate a key change that the member has since confirmed.
	if p.Keys.supersedes(s.Keys) {
		s.Keys = p.Keys
	}
	changed = !p.reachable || p.Paused != s.Paused || p.State != s.State || p.Full != s.Full || p.Meta != s.Meta
	p.nodeStatus, p.lastSeen, p.reachable, p.up = s, now, true, !s.Paused
	return changed
}

// setKeys records that a member has confirmed the given key ring.
func (t *peerTable) setKeys(id string, keys ringSummary) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.m[id]; p != nil {
		p.Keys = keys
	}
}

func (t *peerTable) get(id string) peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.m[id]; p != nil {
		return *p
	}
	return peer{}
}

// prune removes the entries of nodes that are not in servers.
func (t *peerTable) prune(servers []raft.Server) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.m {
		if !isMember(servers, id) {
			t.m[id].finishPoll()
			delete(t.m, id)
		}
	}
}

// poll periodically requests the other members' status. The requests also spread the nodes' current addresses.
func (n *Node) poll() {
	tick := time.NewTicker(n.timing.Poll)
	defer tick.Stop()
	joined := n.joined
	for round := rand.N(1 << 16); ; round++ {
		n.pollOnce(round)
		select {
		case <-joined:
			joined = nil
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) pollOnce(round int) {
	servers := n.servers()
	if !n.paused() || n.dir.Identity().Phase == disk.PhaseMember { // completing a join writes to the disk
		n.checkJoined()
	}
	n.pruneNonMembers(servers)
	leader, _ := n.leader()
	r := pollRound{number: round, self: n.ID(), leader: leader, servers: servers, peer: n.peers.get, gossip: n.gossipMembers()}
	for _, id := range r.due() {
		n.spawn(func() { n.pollPeer(n.ctx, id) })
	}
	// If there is no leader, all other members may have changed their addresses. A node at one of the join addresses
	// may know the new ones.
	if leader == "" {
		n.spawn(func() { n.pollSeeds(servers) })
	}
}

// pollSeeds polls the join addresses that do not belong to a known member, with at most one request in flight per
// address. Overlapping requests would each need a new connection, and on a busy machine the TLS handshakes could starve
// each other and the election.
func (n *Node) pollSeeds(members []raft.Server) {
	addrs := resolveAddrs(n.ctx, n.cfg.Join)
	if len(members) == 0 { // the log may be damaged, and a leader can supply the members
		addrs = append(addrs, n.book.otherAddrs()...)
	}
	for _, addr := range addrs {
		if addr == n.Advertise() || slices.ContainsFunc(members, func(s raft.Server) bool { return n.book.lookup(string(s.ID)) == addr }) {
			continue
		}
		if _, asked := n.peers.seeds.LoadOrStore(addr, true); !asked {
			n.spawn(func() {
				defer n.peers.seeds.Delete(addr)
				_, _ = n.fetchStatus(n.ctx, addr)
			})
		}
	}
}

// pruneNonMembers removes the status and addresses of nodes that are not members.
func (n *Node) pruneNonMembers(servers []raft.Server) {
	if len(servers) == 0 {
		return
	}
	n.peers.prune(servers)
	n.book.prune(servers)
}

func isMember(servers []raft.Server, id string) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
}

// pollPeer polls one member, or waits for the result if a poll of its address is already in flight.
func (n *Node) pollPeer(ctx context.Context, id string) {
	addr := n.book.lookup(id)
	if addr == "" {
		return
	}
	if underWay := n.peers.begin(id, addr); underWay != nil {
		select {
		case <-underWay:
		case <-ctx.Done():
		}
		return
	}
	// On a full link, a new connection and the call take four slow round trips.
	ctx, cancel := context.WithTimeout(ctx, n.timing.RPC+4*n.beats.Load().delay(id))
	defer cancel()
	s, err := n.fetchStatusWithDigest(ctx, addr, n.peers.get(id).Digest)
	// Check the IDs in the response, because a different node may now be using the address.
	ok := err == nil && s.NodeID == id && s.ClusterID == n.ClusterID()
	if n.peers.end(id, addr, s, ok, time.Now()) {
		n.changes.notify()
	}
	n.lead.triggerReconcile()
}

// refreshPeers polls all members immediately and waits for the results. It retries each failed poll once, because a key
// change closes connections and aborts the requests on them. It returns the time at which it began.
func (n *Node) refreshPeers(ctx context.Context) (asked time.Time) {
	asked = time.Now()
	ctx, cancel := context.WithTimeout(ctx, n.timing.RPC/2)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range n.servers() {
		if id := string(s.ID); id != n.ID() {
			wg.Add(1)
			if !n.spawn(func() {
				defer wg.Done()
				for range 2 {
					if n.pollPeer(ctx, id); n.peers.get(id).reachable {
						return
					}
				}
			}) {
				wg.Done()
			}
		}
	}
	wg.Wait()
	return asked
}

// live reports whether a member is reachable. A member still counts as live briefly after a failed poll, and the leader
// counts as live before its first poll.
func (n *Node) live(id string) bool {
	if id == n.ID() {
		return !n.halted()
	}
	p := n.peers.get(id)
	if !p.tried {
		leader, _ := n.leader()
		return id == leader
	}
	return p.reachable || !p.lastSeen.IsZero() && time.Since(p.lastSeen) < 2*n.timing.Poll
}

// resolveAddrs replaces each host name in addrs with all of its IP addresses.
func resolveAddrs(ctx context.Context, addrs []string) []string {
	var all []string
	for _, a := range addrs {
		host, port, err := net.SplitHostPort(a)
		if err != nil || net.ParseIP(host) != nil {
			all = append(all, a)
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		cancel()
		if err != nil || len(ips) == 0 {
			all = append(all, a) // keep the name, so that dialing it reports the DNS error
			continue
		}
		for _, ip := range ips {
			all = append(all, net.JoinHostPort(ip, port))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
