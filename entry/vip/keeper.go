package vip

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/entry/vip/hook"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// Peers provides access to the cluster's members. Its methods must be safe for concurrent use, and only Ask may block.
type Peers interface {
	// Ask sends a heartbeat to a member and returns the response from that member's [Keeper.Answer]. via lists the
	// member's addresses on the networks of the virtual IPs, which the heartbeat may also use.
	Ask(ctx context.Context, node string, via []netip.Addr, beat []byte) ([]byte, error)
	// Listen sets this node's own addresses on those networks.
	Listen(own []netip.Prefix)
	Members() []string
	// Bids reports whether a member is known to run version 0.4.0 or later.
	Bids(node string) bool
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
	Abort(address netip.Addr) error
	Exact() bool
	Inexact() error
	FindAnycast(address netip.Addr, name string) (gate.Link, error)
	Place(address netip.Addr, link gate.Link, p gate.Presence) error
	Detach() error
	Close() error
}

// Store provides access to the replicated state. Do commits a command and returns once this node has applied it.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config configures [New]. All functions and interfaces are required.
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
	// Schemes returns which of "http" and "https" the proxy serves on the virtual IPs.
	Schemes func() []string
	// Behind reports whether this node is unable to apply changes.
	Behind func() bool
	// Blind is true if the network does not show whether another host has an address.
	Blind bool
	// Hook moves the addresses at a provider. It is nil if the network follows ARP and NDP. The Keeper closes it.
	Hook *hook.Runner
	// Serves returns why the proxy does not listen on an address, or "" if it does.
	Serves func(netip.Addr) string
	Entry  func() Entry  // returns this node's public addresses and ports
	Linger time.Duration // how long the previous holder keeps serving connections after a planned move
	// Patience replaces Linger after a move that the cluster has decided on without need, such as to spread the addresses.
	Patience time.Duration
	// Drain is called with true when an address has moved away and its clients should reconnect, and with false when the
	// address has returned or has been removed. It must not block.
	Drain func(address netip.Addr, draining bool)
	// Reconnect is like Drain with true, but sets no deadline for the connections.
	Reconnect func(address netip.Addr)
	// QUICPrefix returns the bytes with which a node's QUIC connection IDs begin.
	QUICPrefix func(node string) [4]byte
	// UDPConnections returns the number of connections to an address that use UDP, and that the Gate therefore cannot count.
	UDPConnections func(netip.Addr) int
	Sessions       Sessions
	Now            func() time.Duration
	Log            *slog.Logger

	// Remembered has the longest leases that this node granted before it restarted. Remember saves them to disk, and
	// may block.
	Remembered Lengths
	Remember   func(Lengths) error
	// Inherited is the state of the process that this one replaces, or nil. Open must pass its addresses to the gate.
	Inherited *Inheritance
}

// Keeper runs the virtual IP protocol on one node. It grants leases, holds addresses while it has their leases,
// takes over addresses that have no holder, and plans and records moves when this node is the leader.
type Keeper struct {
	cfg     Config
	wake    chan struct{} // makes Run call Keeper.step immediately; capacity 1
	stepped chan struct{} // makes the leader look for changes; capacity 1

	quit, stopped chan struct{} // closed to make Run return, and when it has returned

	mu      sync.Mutex
	process string
	tries   uint64 // the last value used for Claim.Try
	pausing bool   // an upgrade is about to interrupt the heartbeats; see Keeper.Pause
	dormant bool   // the voter's state belongs to another process

	voter     *Voter
	forgetful time.Duration // until this time, leases granted before a restart may be in effect
	saver     limitSaver
	roster    roster
	twinAt    time.Duration // when a member last reported an older process with this node's ID
	aloneAt   time.Duration // when the quorum was last seen to be lost

	trip     time.Duration // the round trip to a majority of the voters, or never
	slowAt   time.Duration // when a heartbeat or ping was last answered late
	stretch  stretch
	queueing queueing // of the heartbeats

	configured      map[netip.Addr]bool // the addresses that need a lease
	vacancyProbes   int                 // the number of running probes; see Keeper.probeVacancy
	conflictProbeAt time.Duration
	schemes         []string // the result of Config.Schemes
	schemesAt       time.Duration

	table      Table
	electorate electorate
	gate       Gate
	gateErr    string               // error message if the Gate could not be opened
	opened     bool                 // Config.Open has been called
	holds      map[netip.Addr]*hold // addresses that this node is acquiring, holds, or still serves connections for
	routes     map[netip.Addr]*route
	dropped    map[netip.Addr]string // the virtual IP of each removed address whose connections may still be open
	anycasts   map[netip.Addr]*anycast
	networks   map[netip.Prefix]*network // subnets of the virtual IPs that this node may hold
	released   map[netip.Addr]release
	checks     map[string]*check // whether this node can hold each virtual IP, by ID
	peers      map[string]*peer
	content    *content            // of this node's last packed heartbeat
	contents   map[string]*content // of each member's last packed heartbeat
	counters   Counters
	voters     [][]string // Raft voter sets as of the last call to Keeper.step
	ticked     time.Duration
	named      map[string]state.VIPStatus // last seen assignment of each virtual IP, by ID
}

type release struct {
	Claim
	at time.Duration
}

// retryInterval is the heartbeat interval while this node waits for a voter to grant a lease. tick is the
// interval between calls to Keeper.step while something is changing. releaseRetention is how long heartbeats keep reporting that a lease was
// released.
const (
	retryInterval    = 15 * time.Millisecond
	tick             = 30 * time.Millisecond
	releaseRetention = 5 * time.Second
)

// New returns a Keeper. It can respond to heartbeats immediately, unless it has an inheritance. It then does nothing
// before Run is called, so that another process can still get the same inheritance if this one fails to start.
func New(cfg Config) *Keeper {
	now := cfg.Now()
	k := &Keeper{
		cfg: cfg, wake: make(chan struct{}, 1), stepped: make(chan struct{}, 1), quit: make(chan struct{}), stopped: make(chan struct{}),
		voter: restartVoter(now, cfg.Remembered), process: newProcessID(), roster: roster{}, contents: map[string]*content{},
		table: Table{Nodes: map[string]*Seen{}, Named: map[string]time.Duration{}, Awake: now}, holds: map[netip.Addr]*hold{}, anycasts: map[netip.Addr]*anycast{}, released: map[netip.Addr]release{},
		checks: map[string]*check{}, peers: map[string]*peer{}, ticked: now, named: map[string]state.VIPStatus{},
		networks: map[netip.Prefix]*network{}, routes: map[netip.Addr]*route{}, dropped: map[netip.Addr]string{}, gateErr: "it has only just started",
	}
	k.forgetful = k.voter.Settled
	if cfg.Inherited != nil {
		k.inherit(cfg.Inherited, now)
	}
	return k
}

// spawn runs f in a goroutine that Run waits for.
func (k *Keeper) spawn(work *sync.WaitGroup, f func()) {
	work.Go(func() { contain.Run(k.cfg.Log, "virtual IPs", f) })
}

func (k *Keeper) wakeUp() { notify(k.wake) }

// notify signals on a channel of capacity 1 without blocking.
func notify(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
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
		close(k.stopped)
	}()
	k.mu.Lock()
	k.dormant, k.table.Awake = false, k.cfg.Now()
	k.mu.Unlock()
	// The heartbeats and kernel updates outlive a panic in the loop, so they use the outer context.
	contain.Restart(ctx, k.cfg.Log, "virtual IPs", func(attempt context.Context) { k.loop(ctx, &work, k.cfg.Store.Watch(attempt)) })
}

func (k *Keeper) loop(ctx context.Context, work *sync.WaitGroup, views <-chan *state.View) {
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
		case <-k.quit:
			return
		case <-ctx.Done():
			return
		}
		v := k.cfg.Store.View()
		if !v.NeedsNodes() && k.idle() {
			notify(k.stepped)
			continue // sleep until the configuration changes
		}
		k.openGate(v)
		begun := k.cfg.Now()
		k.step(ctx, work, v)
		next.Reset(k.stepInterval())
		notify(k.stepped)
		if v.Len(state.KindVIP) > packAbove { // each renewal wakes the loop, and each step visits every address
			time.Sleep(min(2*(k.cfg.Now()-begun), retryInterval))
		}
	}
}

// idle reports whether this node manages no virtual IPs. If so, idle also stops the heartbeat goroutines.
func (k *Keeper) idle() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.holds)+len(k.anycasts)+len(k.routes) > 0 {
		return false
	}
	for id, p := range k.peers {
		p.stop()
		delete(k.peers, id)
	}
	clear(k.networks)
	clear(k.checks)
	clear(k.configured)
	k.cfg.Peers.Listen(nil)
	k.ticked = 0
	return true
}

// stepInterval returns the delay until the next call to Keeper.step.
func (k *Keeper) stepInterval() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch now := k.cfg.Now(); {
	case k.urgent():
		return retryInterval
	case k.calm(now):
		return untilNextBeat(now)
	}
	return tick
}

// calm reports whether nothing needs attention before the next heartbeat: every address has a holder, and this node's
// leases are fresh.
func (k *Keeper) calm(now time.Duration) bool {
	for _, h := range k.holds {
		fresh := h.open && h.until-now > Lease-beatInterval/2 && h.announce-now > beatInterval && h.overdue == 0
		if !fresh && h.wanted {
			return false
		}
	}
	for _, at := range k.table.Held {
		if at != k.ticked && k.ticked-at < time.Minute {
			return false
		}
	}
	return true
}

// untilNextBeat returns the time until the next multiple of beatInterval. Timers that expire together wake the process
// once, and waking it costs more than the work.
func untilNextBeat(now time.Duration) time.Duration { return beatInterval - now%beatInterval }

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
	needed := v.Len(state.KindVIP)+len(k.holds)+len(k.anycasts) > 0
	k.opened = opened || needed
	k.mu.Unlock()
	if opened || !needed {
		return
	}
	g, err := k.cfg.Open(k.conflict)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.gate, k.gateErr = g, ""; err != nil {
		k.gate, k.gateErr = nil, err.Error()
		clear(k.holds)
		clear(k.anycasts)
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
	k.measureDelay(now)
	k.noteLosses(v, now)
	k.updateLongest(v, now)
	k.table.Bidding = k.bidding(members)
	k.table.noteHolders(now, v)
	if k.quorumLost(now) {
		k.aloneAt = now
	}
	k.syncRoutes(v, now)
	k.updateChecks(ctx, work, v, now)
	k.syncHolds(v, now)
	k.abortStale(work, now)
	k.probeConflicts(ctx, work, now)
	k.syncAnycast(v, now)
	k.syncNetworks(v)
	for _, n := range k.networks {
		k.driveNetwork(ctx, work, n, now)
	}
	b := k.buildBeat(now)
	k.handleReply(k.cfg.Node, b, k.handleBeat(k.cfg.Node, b, receipt{now, index, sets}))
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
		if h.open || h.linger != 0 {
			return true
		}
	}
	return len(k.anycasts) > 0
}

// Answered returns the addresses for which this node answers on the network, or which the provider may route to it.
func (k *Keeper) Answered() (out []netip.Addr) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for address, h := range k.holds {
		if r := k.routes[address]; h.open || h.bridges && r != nil && !r.released {
			out = append(out, address)
		}
	}
	return out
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
		if vip, ok := v.VIP(h.vip); ok && h.open && (&assigner{now: now, table: &k.table, load: map[string]load{}}).best(vip) != "" {
			return true
		}
	}
	for _, a := range k.anycasts {
		if a.presence == gate.Announced {
			return true
		}
	}
	for vip := range v.VIPs() { // also wait until the new holder has acquired the address
		if h := k.holds[vip.IP()]; h != nil && h.handsOver && slices.Contains([]string{"", k.cfg.Node}, k.table.holder(now, vip.ID)) {
			return true
		}
		next := k.table.Nodes[vip.Holder]
		if vip.Last == k.cfg.Node && !k.table.silent(now, vip.Holder) && next != nil && next.Beat.Holds[vip.ID] == "" && next.Beat.unableReason(vip.ID) == "" {
			return true
		}
	}
	return false
}

// close removes all addresses without notifying the voters. The leases simply expire. After Keeper.Pause, it leaves the
// addresses for the next process.
func (k *Keeper) close() {
	k.mu.Lock()
	g, pausing := k.gate, k.pausing
	k.gate, k.gateErr = nil, "the node has stopped"
	k.cfg.Peers.Listen(nil)
	for id, p := range k.peers {
		p.stop()
		delete(k.peers, id)
	}
	k.mu.Unlock()
	defer k.closeHook(pausing)
	if g == nil {
		return
	}
	if pausing {
		if err := g.Detach(); err != nil {
			k.cfg.Log.Error("failed to leave the virtual addresses for the new process", "error", err)
		}
		return
	}
	if err := g.Close(); err != nil {
		k.cfg.Log.Error("failed to remove the virtual addresses; the kernel will expire them shortly", "error", err)
	}
}
