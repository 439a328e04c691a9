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

// statusRequest introduces the asking node, member or not.
type statusRequest struct {
	Phase  disk.Phase       `json:"phase"`
	Expect int              `json:"expect,omitempty"`
	Claim  claim            `json:"claim"`
	Known  map[string]claim `json:"known,omitempty"`
	// Digest stands for the claims that the node knows: who has the same needs no Known. The first release sends none.
	Digest uint64 `json:"digest,omitempty"`
}

// nodeStatus is what a node says about itself.
type nodeStatus struct {
	NodeID    string     `json:"node_id"`
	ClusterID string     `json:"cluster_id,omitempty"`
	Phase     disk.Phase `json:"phase"`
	Expect    int        `json:"expect,omitempty"`
	Claim     claim      `json:"claim"`
	NonVoter  bool       `json:"non_voter,omitempty"`

	LeaderID   string `json:"leader_id,omitempty"`
	LeaderAddr string `json:"leader_addr,omitempty"`
	State      string `json:"state,omitempty"`
	Term       uint64 `json:"term,omitempty"`
	Full       bool   `json:"full,omitempty"` // its disk is
	Commit     uint64 `json:"commit,omitempty"`
	Applied    uint64 `json:"applied,omitempty"` // consumed by the state machine
	Last       uint64 `json:"last,omitempty"`

	QuarantinedAt uint64 `json:"quarantined_at,omitempty"` // see Node.Quarantine

	// Leads is set by an established leader whose latest configuration, of index
	// ConfIndex, is committed. It knows whether the asking node is a Member.
	Leads     bool   `json:"leads,omitempty"`
	Member    bool   `json:"member,omitempty"`
	ConfIndex uint64 `json:"conf_index,omitempty"`

	// Heard is where other nodes without a cluster have called from, so that all of
	// them find each other through one known address.
	Heard []string `json:"heard,omitempty"`

	Keys  ringName         `json:"keys"`
	Meta  gossip.Meta      `json:"meta"`
	Known map[string]claim `json:"known,omitempty"`

	Digest   uint64   `json:"digest,omitempty"`
	Overview overview `json:"overview,omitzero"`
}

// serveStatus never waits for anything.
func (n *Node) serveStatus(_ context.Context, p transport.Peer, req statusRequest) (nodeStatus, error) {
	id := n.dir.Identity()
	same := id.ClusterID != "" && p.ClusterID == id.ClusterID
	if same {
		n.learn(p.NodeID, req.Claim, req.Known)
	}
	if p.ClusterID == "" && req.Phase == disk.PhaseNew && req.Expect > 1 && req.Claim.Addr != "" {
		n.promises.hear(p.NodeID, req.Claim.Addr)
	}
	s := n.ownStatus(id)
	_, s.Member = n.server(p.NodeID)
	if same {
		if s.Digest = n.book.digest(); s.Digest != req.Digest {
			s.Known = n.book.claims()
		}
		if n.IsLeader() {
			s.Overview = n.peers.overview()
		}
	}
	if id.Phase == disk.PhaseNew && n.cfg.BootstrapExpect > 1 {
		s.Heard = n.promises.heard()
	}
	return s, nil
}

func (n *Node) ownStatus(id disk.Identity) nodeStatus {
	s := nodeStatus{
		NodeID: id.NodeID, ClusterID: id.ClusterID, Phase: id.Phase, NonVoter: id.NonVoter,
		Expect: n.cfg.BootstrapExpect, Claim: n.book.own(), Meta: n.states.currentMeta(),
		Keys: n.keys.get().name(), QuarantinedAt: n.quarantinedAt.Load(),
	}
	r := n.raft.Load()
	if r == nil {
		return s
	}
	s.LeaderID, s.LeaderAddr = n.leader()
	s.State, s.Full = r.State().String(), n.space.Full()
	// In this order: a configuration that is committed is one that servers shows.
	s.ConfIndex = n.store.ConfIndex()
	s.Term, s.Commit, s.Last, s.Applied = r.CurrentTerm(), r.CommitIndex(), r.LastIndex(), n.applied()
	s.Leads = s.ConfIndex <= s.Commit && n.lead.established()
	return s
}

// learn takes in what a node of this cluster says about addresses. What it says of
// others counts only for members: two nodes would otherwise remind each other of a
// removed one for ever.
func (n *Node) learn(id string, c claim, known map[string]claim) {
	if servers := n.servers(); len(servers) > 0 {
		known = maps.Clone(known)
		maps.DeleteFunc(known, func(id string, _ claim) bool { return !isMember(servers, id) })
	}
	updates := n.book.learn(known)
	if n.book.learn(map[string]claim{id: c}) || updates {
		n.lead.poke()
	}
}

// ask asks the node at addr for its status.
func (n *Node) ask(ctx context.Context, addr string) (nodeStatus, error) {
	return n.askKnowing(ctx, addr, 0)
}

// askKnowing asks a node that has last answered with this digest.
func (n *Node) askKnowing(ctx context.Context, addr string, digest uint64) (nodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, n.timing.RPC)
	defer cancel()
	id := n.dir.Identity()
	req := statusRequest{Phase: id.Phase, Expect: n.cfg.BootstrapExpect, Claim: n.book.own()}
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
		n.learn(s.NodeID, s.Claim, s.Known)
		n.checkRemoval(id, s)
		n.catchUpKeys(ctx, addr, s.Keys)
	}
	if id.Phase == disk.PhaseNew && n.cfg.BootstrapExpect > 1 {
		for _, a := range s.Heard {
			n.promises.hear(a, a)
		}
	}
	return s, nil
}

// checkRemoval believes an established leader with a newer configuration than
// the one that made this node a member. A node that was down when it was removed
// learns of it this way.
func (n *Node) checkRemoval(id disk.Identity, s nodeStatus) {
	if id.Phase == disk.PhaseMember && s.Leads && !s.Member && s.ConfIndex > id.MemberSince && s.ConfIndex >= n.store.ConfIndex() {
		n.removed("the leader " + s.NodeID + " does not list node " + id.NodeID + " any more")
	}
}

// peerTable holds the last status of each other member.
type peerTable struct {
	mu sync.Mutex
	m  map[string]*peer

	seeds sync.Map // configured addresses at which a question is under way
}

type peer struct {
	nodeStatus
	asked chan struct{} // a question is under way until this is closed
	at    time.Time     // of the last answer, zero without
	since time.Time     // answers have come without a break since then
	up    bool          // the last question was answered
	tried bool          // a question has been answered or has failed
}

// answered lets those go on who wait for the answer.
func (p *peer) answered() {
	if p.asked != nil {
		close(p.asked)
		p.asked = nil
	}
}

// begin notes that id is being asked. If somebody is at it already, it returns
// what is closed when they have the answer.
func (t *peerTable) begin(id string) (underWay <-chan struct{}) {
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
	if p.asked != nil {
		return p.asked
	}
	p.asked = make(chan struct{})
	return nil
}

// end records an answer, or with ok false that there was none. It reports
// whether anything that members look at has changed.
func (t *peerTable) end(id string, s nodeStatus, ok bool, now time.Time) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.m[id]
	if p == nil {
		return false
	}
	p.answered()
	p.tried, s.Known = true, nil
	if !ok {
		changed, p.up = p.up, false
		return changed
	}
	if !p.up {
		p.since = now
	}
	// The question may be older than a change of the keys that the member has confirmed.
	if p.Keys.outdates(s.Keys) {
		s.Keys = p.Keys
	}
	changed = !p.up || p.State != s.State || p.Full != s.Full || p.Meta != s.Meta
	p.nodeStatus, p.at, p.up = s, now, true
	return changed
}

// holds notes that a member has confirmed these keys.
func (t *peerTable) holds(id string, keys ringName) {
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

// keep forgets everybody else.
func (t *peerTable) keep(servers []raft.Server) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.m {
		if !isMember(servers, id) {
			t.m[id].answered()
			delete(t.m, id)
		}
	}
}

// poll keeps the table fresh. It is also how nodes tell each other where they are.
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
	n.noteJoined()
	n.keepMembers(servers)
	leader, _ := n.leader()
	r := pollRound{number: round, self: n.ID(), leader: leader, servers: servers, peer: n.peers.get, gossip: n.gossiped()}
	for _, id := range r.due() {
		n.spawn(func() { n.askPeer(n.ctx, id) })
	}
	// Without a leader the others may all have moved; whoever answers at the
	// configured addresses knows more.
	if leader == "" {
		n.spawn(func() { n.askSeeds(servers) })
	}
}

// askSeeds asks the configured addresses at which no member is asked anyway, each once at a time. A question that overlaps another
// needs a connection of its own, and on a busy machine their handshakes would keep each other and the election from ending.
func (n *Node) askSeeds(members []raft.Server) {
	for _, addr := range expand(n.ctx, n.cfg.Join) {
		if addr == n.Advertise() || slices.ContainsFunc(members, func(s raft.Server) bool { return n.book.lookup(string(s.ID)) == addr }) {
			continue
		}
		if _, asked := n.peers.seeds.LoadOrStore(addr, true); !asked {
			n.spawn(func() {
				defer n.peers.seeds.Delete(addr)
				_, _ = n.ask(n.ctx, addr)
			})
		}
	}
}

// keepMembers forgets what is known of nodes that are not members.
func (n *Node) keepMembers(servers []raft.Server) {
	if len(servers) == 0 {
		return
	}
	n.peers.keep(servers)
	if err := n.book.keep(servers); err != nil {
		n.log.Warn("keep the list of known peers", "error", err)
	}
}

func isMember(servers []raft.Server, id string) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
}

// askPeer asks one member, or waits for the answer if somebody is at it.
func (n *Node) askPeer(ctx context.Context, id string) {
	addr := n.book.lookup(id)
	if addr == "" {
		return
	}
	if underWay := n.peers.begin(id); underWay != nil {
		select {
		case <-underWay:
		case <-ctx.Done():
		}
		return
	}
	s, err := n.askKnowing(ctx, addr, n.peers.get(id).Digest)
	// Another node may have taken over the address.
	ok := err == nil && s.NodeID == id && s.ClusterID == n.ClusterID()
	if n.peers.end(id, s, ok, time.Now()) {
		n.changes.tell()
	}
	n.lead.poke()
}

// refresh asks all members now and waits for the answers of those that are up. It
// asks twice if need be: a change of the keys closes connections, and a question
// is lost with its connection.
func (n *Node) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.timing.RPC/2)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range n.servers() {
		if id := string(s.ID); id != n.ID() {
			wg.Add(1)
			if !n.spawn(func() {
				defer wg.Done()
				for range 2 {
					if n.askPeer(ctx, id); n.peers.get(id).up {
						return
					}
				}
			}) {
				wg.Done()
			}
		}
	}
	wg.Wait()
}

// live reports whether a member answers. One that has just missed a question
// still counts for a moment, and the leader does before it was asked.
func (n *Node) live(id string) bool {
	if id == n.ID() {
		return !n.dead()
	}
	p := n.peers.get(id)
	if !p.tried {
		leader, _ := n.leader()
		return id == leader
	}
	return p.up || !p.at.IsZero() && time.Since(p.at) < 2*n.timing.Poll
}

// expand resolves names to all of their addresses; addresses stay as they are.
func expand(ctx context.Context, addrs []string) []string {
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
			all = append(all, a) // dialing it will tell what is wrong
			continue
		}
		for _, ip := range ips {
			all = append(all, net.JoinHostPort(ip, port))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
