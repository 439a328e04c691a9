package vip

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// Peers provides access to the cluster's members. Its methods must be safe for concurrent use, and only Ask may block.
type Peers interface {
	// Ask sends a heartbeat to a member and returns the response from that member's [Keeper.Answer].
	Ask(ctx context.Context, node string, beat []byte) ([]byte, error)
	Members() []string
	// VoterSet returns the sets of Raft voters, and the log index of the newest set. A lease must be granted by a
	// majority of each set.
	VoterSet() (index uint64, sets [][]string)
}

// Gate configures addresses in the kernel; see package gate. Its methods must be safe for concurrent use.
type Gate interface {
	Find(address netip.Addr, name string) (gate.Link, error)
	Set(address netip.Addr, link gate.Link, p gate.Permit) error
	SetFlows(address netip.Addr, flows []gate.Flow) error
	Announce(address netip.Addr, link gate.Link) error
	Taken(ctx context.Context, address netip.Addr, link gate.Link) (net.HardwareAddr, error)
	Ping(ctx context.Context, link gate.Link, neighbor netip.Addr) (bool, error)
	Gateway(link gate.Link) netip.Addr
	Connections(address netip.Addr) (int, error)
	Exact() bool
	FindAnycast(address netip.Addr, name string) (gate.Link, error)
	Place(address netip.Addr, link gate.Link, p gate.Presence) error
	Close() error
}

// Store provides access to the replicated state. Do commits a command and returns once this node has applied it.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config configures [New]. All fields except Remembered are required.
type Config struct {
	Node  string
	Peers Peers
	Store Store
	// Open creates the Gate when the first virtual IP is configured. If it fails, this node cannot hold any address.
	Open func(conflict func(netip.Addr, gate.Link, net.HardwareAddr)) (Gate, error)
	// Ready reports whether this node can take client traffic, and if not, why.
	Ready func() (bool, string)
	// Unreachable describes backends that other nodes reach and this node does not, or returns "" if there are none.
	Unreachable func() string
	// Serves returns why the proxy does not listen on an address, or "" if it does.
	Serves func(netip.Addr) string
	Entry  func() Entry  // returns this node's public addresses and ports
	Linger time.Duration // how long the previous holder keeps serving connections after a planned move
	// Drain is called with true when an address has moved away and its clients should reconnect, and with false when the
	// address has returned or has been removed. It must not block.
	Drain func(address netip.Addr, draining bool)
	// QUICPrefix returns the bytes with which a node's QUIC connection IDs begin.
	QUICPrefix func(node string) [4]byte
	// UDPConnections returns the number of connections to an address that use UDP, and that the Gate therefore cannot count.
	UDPConnections func(netip.Addr) int
	Sessions       Sessions
	Now            func() time.Duration
	Log            *slog.Logger

	// Remembered is the longest lease duration that this node granted before it restarted. Remember saves a longer
	// duration to disk before such a lease is granted.
	Remembered time.Duration
	Remember   func(time.Duration) error
}

// Keeper runs the virtual IP protocol on one node. It grants leases, holds the addresses that are assigned to this node
// while it has a lease, and assigns addresses when this node is the leader.
type Keeper struct {
	cfg  Config
	wake chan struct{} // makes Run call Keeper.step immediately; capacity 1

	mu         sync.Mutex
	voter      *Voter
	remembered time.Duration
	table      Table
	electorate electorate
	gate       Gate
	gateErr    string               // error message if the Gate could not be opened
	opened     bool                 // Config.Open has been called
	holds      map[netip.Addr]*hold // addresses that this node is acquiring, holds, or still serves connections for
	anycasts   map[netip.Addr]*anycast
	networks   map[netip.Prefix]*network // subnets of the virtual IPs that this node may hold
	released   map[netip.Addr]release
	checks     map[string]*check // whether this node can hold each virtual IP, by ID
	peers      map[string]*peer
	counters   Counters
	voters     [][]string // Raft voter sets as of the last call to Keeper.step
	ticked     time.Duration
	named      map[string]state.VIPStatus // last seen assignment of each virtual IP, by ID
}

type release struct {
	epoch uint64
	at    time.Duration
}

// retryInterval is the heartbeat interval while this node waits for a voter to grant a lease. tick is the normal
// interval between calls to Keeper.step. releaseRetention is how long heartbeats keep reporting that a lease was
// released.
const (
	retryInterval    = 15 * time.Millisecond
	tick             = 30 * time.Millisecond
	releaseRetention = 5 * time.Second
)

// New returns a Keeper. It can respond to heartbeats immediately, before Run is called.
func New(cfg Config) *Keeper {
	now := cfg.Now()
	return &Keeper{
		cfg: cfg, wake: make(chan struct{}, 1), voter: NewVoter(now, cfg.Remembered), remembered: max(cfg.Remembered, Lease),
		table: Table{Nodes: map[string]*Seen{}, Named: map[string]time.Duration{}, Awake: now}, holds: map[netip.Addr]*hold{}, anycasts: map[netip.Addr]*anycast{}, released: map[netip.Addr]release{},
		checks: map[string]*check{}, peers: map[string]*peer{}, ticked: now, named: map[string]state.VIPStatus{},
		networks: map[netip.Prefix]*network{}, gateErr: "it has only just started",
	}
}

func (k *Keeper) wakeUp() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Run manages this node's addresses until ctx is done, and then removes them.
func (k *Keeper) Run(ctx context.Context) {
	var work sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)
	defer func() {
		stop()
		work.Wait() // wait for pending kernel address updates before closing the Gate
		k.close()
	}()
	views := k.cfg.Store.Watch(ctx)
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
		case <-k.wake:
		case <-next.C:
		case <-ctx.Done():
			return
		}
		v := k.cfg.Store.View()
		if !v.NeedsNodes() && k.idle() {
			continue // sleep until the configuration changes
		}
		k.openGate(v)
		k.step(ctx, &work, v)
		next.Reset(k.stepInterval())
	}
}

// idle reports whether this node manages no virtual IPs. If so, idle also stops the heartbeat goroutines.
func (k *Keeper) idle() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.holds)+len(k.anycasts) > 0 {
		return false
	}
	for id, p := range k.peers {
		p.stop()
		delete(k.peers, id)
	}
	clear(k.networks)
	k.ticked = 0
	return true
}

// stepInterval returns the delay until the next call to Keeper.step.
func (k *Keeper) stepInterval() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.urgent() {
		return retryInterval
	}
	return tick
}

// urgent reports whether this node has requested a lease and a voter has told it to wait.
func (k *Keeper) urgent() bool {
	now := k.cfg.Now()
	for _, h := range k.holds {
		if h.wanted && !h.open && !h.lease.released && now-h.deferredAt < beatInterval {
			return true
		}
	}
	return false
}

// openGate opens the gate once the first virtual IP is configured.
func (k *Keeper) openGate(v *state.View) {
	k.mu.Lock()
	opened := k.opened
	k.opened = opened || v.Len(state.KindVIP) > 0
	k.mu.Unlock()
	if opened || v.Len(state.KindVIP) == 0 {
		return
	}
	g, err := k.cfg.Open(k.conflict)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.gate, k.gateErr = g, ""; err != nil {
		k.gate, k.gateErr = nil, err.Error()
		k.cfg.Log.Warn("this node cannot hold virtual addresses", "error", err)
	}
}

// step reconciles this node's addresses with the replicated state and its leases.
func (k *Keeper) step(ctx context.Context, work *sync.WaitGroup, v *state.View) {
	members := k.cfg.Peers.Members()
	now := k.cfg.Now()
	index, sets := k.cfg.Peers.VoterSet()
	k.mu.Lock()
	defer k.mu.Unlock()
	if now-k.ticked > 2*beatInterval { // the process was paused, so allow time to read the pending heartbeats
		k.table.Awake = now - silenceTimeout + beatInterval
		if k.ticked == 0 {
			k.table.Awake = now
		}
	}
	k.ticked, k.voters = now, sets
	k.voter.Forget(now)
	k.syncPeers(ctx, work, members)
	k.noteLosses(v, now)
	k.syncHolds(v)
	k.updateChecks(ctx, work, v, now)
	k.syncAnycast(v, now)
	k.syncNetworks(v)
	for _, n := range k.networks {
		k.driveNetwork(ctx, work, n, now)
	}
	b := k.buildBeat(now)
	k.handleReply(k.cfg.Node, b, k.handleBeat(k.cfg.Node, b, receipt{now, index, sets}), now)
	for address, h := range k.holds {
		k.drive(ctx, work, v, address, h, now)
	}
	for address, a := range k.anycasts {
		k.driveAnycast(work, address, a, now)
	}
	for address, r := range k.released {
		if now-r.at > releaseRetention {
			delete(k.released, address)
		}
	}
}

// noteLosses records which nodes have lost addresses through failures.
func (k *Keeper) noteLosses(v *state.View, now time.Duration) {
	for vip := range v.VIPs() {
		was := k.named[vip.ID]
		if was.Epoch == vip.Epoch {
			continue
		}
		k.named[vip.ID], k.table.Named[vip.ID] = vip.VIPStatus, now
		s := k.table.Nodes[was.Holder]
		if s == nil || vip.Last != "" || vip.Holder == "" || vip.Holder == was.Holder {
			continue
		}
		if s.Beat.Impaired == "" { // handleBeat has already counted an impaired node's loss, so do not count it twice
			s.noteLoss(now)
		}
	}
}

// receipt holds a heartbeat's arrival time and the current voter sets. The voter sets must be read after the arrival
// time is recorded. Otherwise, a reply could pair a lease grant with a voter set that was already outdated when the
// lease was granted.
type receipt struct {
	now   time.Duration
	index uint64
	sets  [][]string
}

// Answer handles a heartbeat from another node and returns the encoded reply. The caller must have authenticated the
// node ID.
func (k *Keeper) Answer(node string, beat []byte) ([]byte, error) {
	var b Beat
	if err := json.Unmarshal(beat, &b); err != nil {
		return nil, fmt.Errorf("decode heartbeat: %w", err)
	}
	if err := k.remember(b.Lasts); err != nil {
		return nil, err
	}
	at := receipt{now: k.cfg.Now()}
	at.index, at.sets = k.cfg.Peers.VoterSet()
	k.mu.Lock()
	defer k.mu.Unlock()
	return encode(k.handleBeat(node, b, at)), nil
}

// remember saves a lease duration to disk if it is the longest so far. It must be called before the lease is granted.
func (k *Keeper) remember(lasts time.Duration) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if lasts <= k.remembered {
		return nil
	}
	if err := k.cfg.Remember(lasts); err != nil {
		return fmt.Errorf("save the lease duration: %w", err)
	}
	k.remembered = lasts
	return nil
}

// handleBeat records a heartbeat, which may be this node's own, and votes on its lease requests.
func (k *Keeper) handleBeat(node string, b Beat, at receipt) reply {
	now := at.now
	s := k.table.Nodes[node]
	if s == nil {
		s = &Seen{Since: now}
		k.table.Nodes[node] = s
	}
	if now-s.heardUntil() > silenceTimeout || !s.Beat.Ready || s.Beat.Impaired != "" && b.Impaired == "" {
		s.Since = now
	}
	if b.Impaired != "" {
		b.Ready, b.Why = true, ""
		if s.Beat.Impaired == "" {
			s.noteLoss(now)
		}
	}
	s.At, s.Beat = now, b
	k.voter.ObserveVoters(now, at.index)
	k.voter.ObserveLease(b.Lasts)
	for _, c := range b.Released {
		k.voter.Release(now, c.Address, c.Epoch)
	}
	r := reply{Index: at.index, Voters: at.sets, Grants: make([]Answer, len(b.Asks)), Bystander: k.bystander()}
	for i, c := range b.Asks {
		r.Grants[i] = k.voter.Ask(now, c.Address, c.Epoch, b.Lasts)
	}
	return r
}

// handleReply processes a member's reply to heartbeat b, which was sent at time asked.
func (k *Keeper) handleReply(node string, b Beat, r reply, asked time.Duration) {
	k.electorate.record(node, voterReport{k.cfg.Now(), r.Index, r.Voters})
	for i, g := range r.Grants[:min(len(r.Grants), len(b.Asks))] {
		h := k.holds[b.Asks[i].Address]
		if h == nil {
			continue
		}
		if !g.OK {
			if g.Wait > 0 {
				h.deferredAt = k.cfg.Now()
			}
			h.yields = h.yields || h.kept && g.Stale && b.Asks[i].Epoch == h.lease.epoch
			continue
		}
		h.lease.grant(node, b.Asks[i].Epoch, asked)
		if g.Older {
			h.announceAgain(k.cfg.Now())
		}
	}
}

// buildBeat returns this node's current heartbeat.
func (k *Keeper) buildBeat(now time.Duration) Beat {
	b := Beat{Gate: k.gateErr, Unable: map[string]string{}, Lasts: k.maxLease(), Entry: k.cfg.Entry(), Holds: map[string]string{}, Lingers: map[string]int{}, Kept: k.kept()}
	b.Ready, b.Why = k.cfg.Ready()
	k.addImpairment(&b, now)
	for _, n := range k.networks {
		b.Networks = append(b.Networks, Network{Addr: n.link.Addr, Gateway: n.gateway, Replies: n.replies(now)})
	}
	for id, c := range k.checks {
		b.Unable[id] = c.why
	}
	for address, h := range k.holds {
		if h.wanted && h.lease.released && b.Unable[h.vip] == "" {
			b.Unable[h.vip] = "it has given the address back"
		}
		if h.wanted && !h.lease.released {
			b.Asks = append(b.Asks, Claim{address, h.lease.epoch})
		}
		if h.open || h.lingers(now) {
			b.Holds[h.vip] = h.link.MAC.String()
		}
		if h.lingers(now) {
			b.Lingers[h.vip] = h.connections
		}
	}
	for _, a := range k.anycasts {
		if a.presence == gate.Announced {
			b.Holds[a.vip] = a.link.Name
		}
	}
	for address, r := range k.released {
		b.Released = append(b.Released, Claim{address, r.epoch})
	}
	slices.SortFunc(b.Asks, func(a, b Claim) int { return a.Address.Compare(b.Address) })
	return b
}

// inexactSlack is how long an address may outlive its lease if eBPF is unavailable. The kernel then removes the address
// when its lifetime, which is counted in whole seconds, runs out.
const inexactSlack = 1300 * time.Millisecond

func (k *Keeper) maxLease() time.Duration {
	if k.gate != nil && !k.gate.Exact() {
		return Lease + inexactSlack
	}
	return Lease
}

// conflict is called when another host announces an address that this node holds.
func (k *Keeper) conflict(address netip.Addr, link gate.Link, other net.HardwareAddr) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	h := k.holds[address]
	if h == nil || !h.open {
		return
	}
	k.counters.Conflicts++
	if now-h.warned > time.Minute || h.warned == 0 {
		h.warned = now
		k.cfg.Log.Warn("another host announces a virtual address that this node holds", "address", address.String(), "mac", other.String(), "interface", link.Name)
	}
	if h.kept {
		h.yields = true
		k.wakeUp()
		return
	}
	h.announceAgain(now)
}

// Lead assigns addresses and records which nodes are usable, until ctx is done. Call it while this node is the leader.
func (k *Keeper) Lead(ctx context.Context) {
	views := k.cfg.Store.Watch(ctx)
	for {
		select {
		case v, ok := <-views:
			if ok && v.NeedsNodes() {
				k.decide(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

// decide periodically commits virtual IP assignments and node status changes. It returns when ctx is done or no virtual
// IPs or DNS zones are configured.
func (k *Keeper) decide(ctx context.Context) {
	t := time.NewTicker(tick)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		v := k.cfg.Store.View()
		if !v.NeedsNodes() {
			return
		}
		members := k.cfg.Peers.Members()
		k.mu.Lock()
		now := k.cfg.Now()
		var c state.Command
		if now-k.ticked <= 2*beatInterval { // skip if the process was just paused, since the heartbeats are stale
			c.VIPs, c.Nodes = Assign(now, v, &k.table), nodeChanges(now, v, &k.table, members)
		}
		k.mu.Unlock()
		if len(c.VIPs)+len(c.Nodes) > 0 {
			k.commit(ctx, v, c)
		}
	}
}

func (k *Keeper) commit(ctx context.Context, v *state.View, c state.Command) {
	c.Type, c.Actor = state.TypeStates, "vip@"+k.cfg.Node
	within, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := k.cfg.Store.Do(within, c); err != nil {
		if ctx.Err() == nil {
			k.cfg.Log.Warn("failed to commit virtual address assignments", "error", err)
		}
		return
	}
	for _, ch := range c.VIPs {
		if was, ok := v.VIP(ch.ID); ok {
			k.cfg.Log.Info("moving virtual address", "vip", ch.ID, "address", was.Address, "from", was.Holder, "to", ch.Holder, "why", ch.Why, "planned", ch.Last != "")
		}
	}
}

// Leave waits until other nodes have taken over this node's addresses, or no other node is able to. Config.Ready must
// already return false.
func (k *Keeper) Leave(ctx context.Context) { k.await(ctx, k.handoverPending) }

// Finish waits until this node has finished serving the connections to addresses that have moved away, and has
// removed those addresses.
func (k *Keeper) Finish(ctx context.Context) {
	k.await(ctx, func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, h := range k.holds {
			if !h.wanted {
				return true
			}
		}
		return false
	})
}

// Holds reports whether clients reach this node through a virtual IP. That includes an address that has moved away, for
// as long as this node serves its connections.
func (k *Keeper) Holds() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, h := range k.holds {
		if h.open || !h.wanted {
			return true
		}
	}
	return len(k.anycasts) > 0
}

func (k *Keeper) await(ctx context.Context, busy func() bool) {
	t := time.NewTicker(tick)
	defer t.Stop()
	for busy() {
		k.wakeUp()
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// handoverPending reports whether this node still has an address that another node could take over.
func (k *Keeper) handoverPending() bool {
	v := k.cfg.Store.View()
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	for _, h := range k.holds {
		if vip, ok := v.VIP(h.vip); ok && h.open && (&assigner{now: now, table: &k.table, load: map[string]int{}}).best(vip) != "" {
			return true
		}
	}
	for _, a := range k.anycasts {
		if a.presence == gate.Announced {
			return true
		}
	}
	for vip := range v.VIPs() { // also wait until the new holder has acquired the address
		next := k.table.Nodes[vip.Holder]
		if vip.Last == k.cfg.Node && !k.table.silent(now, vip.Holder) && next != nil && next.Beat.Holds[vip.ID] == "" && next.Beat.unableReason(vip.ID) == "" {
			return true
		}
	}
	return false
}

// close removes all addresses without notifying the voters. The leases simply expire.
func (k *Keeper) close() {
	k.mu.Lock()
	g := k.gate
	k.gate, k.gateErr = nil, "the node has stopped"
	for id, p := range k.peers {
		p.stop()
		delete(k.peers, id)
	}
	k.mu.Unlock()
	if g == nil {
		return
	}
	if err := g.Close(); err != nil {
		k.cfg.Log.Error("failed to remove the virtual addresses; the kernel will expire them shortly", "error", err)
	}
}
