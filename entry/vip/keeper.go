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

// Peers are the members of the cluster. Its methods may be called concurrently; only Ask may block, until ctx ends.
type Peers interface {
	// Ask brings a beat to a member, whose [Keeper.Answer] answers.
	Ask(ctx context.Context, node string, beat []byte) ([]byte, error)
	Members() []string
	// VoterSet names the sets of voters in each of which a majority is needed, and the log index of the newest.
	VoterSet() (index uint64, sets [][]string)
}

// Gate is the kernel's side of addresses: see package gate, whose type it is. Methods may be called concurrently.
type Gate interface {
	Find(address netip.Addr, name string) (gate.Link, error)
	Set(address netip.Addr, link gate.Link, p gate.Permit) error
	Announce(address netip.Addr, link gate.Link) error
	Taken(ctx context.Context, address netip.Addr, link gate.Link) (net.HardwareAddr, error)
	Connections(address netip.Addr) (int, error)
	Exact() bool
	FindAnycast(address netip.Addr, name string) (gate.Link, error)
	Place(address netip.Addr, link gate.Link, p gate.Presence) error
	Close() error
}

// Store is the replicated state. Do commits a command and returns once this node has applied it.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config is what a Keeper is made of. All fields but Remembered are needed.
type Config struct {
	Node  string
	Peers Peers
	Store Store
	// Open makes the gate when there is a first address; its error says why this node can hold none.
	Open func(conflict func(netip.Addr, gate.Link, net.HardwareAddr)) (Gate, error)
	// Ready says whether clients may be sent to this node, and if not, why.
	Ready func() (bool, string)
	// Serves says why the proxy does not listen on an address, or "".
	Serves func(netip.Addr) string
	Entry  func() Entry  // where clients reach this node from outside
	Linger time.Duration // how long connections may go on at the last holder after a planned move
	Now    func() time.Duration
	Log    *slog.Logger

	// Remembered is the longest that a lease may last which this node has granted, by an earlier process; Remember keeps it before a
	// longer one is granted.
	Remembered time.Duration
	Remember   func(time.Duration) error
}

// Keeper is a node's part in virtual addresses: it votes, holds what the state gives it as long as a majority agrees, and
// on the leader decides who should.
type Keeper struct {
	cfg  Config
	wake chan struct{} // cap 1: look now

	mu         sync.Mutex
	voter      *Voter
	remembered time.Duration
	table      Table
	who        electorate
	gate       Gate
	gateErr    string               // why there is none
	opened     bool                 // it was tried
	holds      map[netip.Addr]*hold // asked for, held, or lingering here
	anycasts   map[netip.Addr]*anycast
	released   map[netip.Addr]release
	checks     map[string]*check // by vip: what this node found out about holding it
	peers      map[string]*peer
	counters   Counters
	voters     [][]string // as of the last step
	ticked     time.Duration
	named      map[string]state.VIPStatus // by vip, as last seen
}

type release struct {
	epoch uint64
	at    time.Duration
}

// How often a node asks while voters tell it to wait, and how long it says that it has given something back.
const (
	askAgain    = 15 * time.Millisecond
	tick        = 30 * time.Millisecond
	sayReleased = 5 * time.Second
)

// New makes a Keeper, which votes from now on.
func New(cfg Config) *Keeper {
	now := cfg.Now()
	return &Keeper{
		cfg: cfg, wake: make(chan struct{}, 1), voter: NewVoter(now, cfg.Remembered), remembered: max(cfg.Remembered, Lease),
		table: Table{Nodes: map[string]*Seen{}, Named: map[string]time.Duration{}, Awake: now}, holds: map[netip.Addr]*hold{}, anycasts: map[netip.Addr]*anycast{}, released: map[netip.Addr]release{},
		checks: map[string]*check{}, peers: map[string]*peer{}, ticked: now, named: map[string]state.VIPStatus{},
		gateErr: "it has only just started",
	}
}

func (k *Keeper) hurry() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Run works until ctx ends, and then gives back what is held.
func (k *Keeper) Run(ctx context.Context) {
	var work sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)
	defer func() {
		stop()
		work.Wait() // nobody uses the gate any more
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
			continue // until a view needs it
		}
		k.openGate(v)
		k.step(ctx, &work, v)
		next.Reset(k.pause())
	}
}

// idle says that nothing is held, and forgets the others.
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
	k.ticked = 0
	return true
}

// pause is how long to wait between two looks.
func (k *Keeper) pause() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.urgent() {
		return askAgain
	}
	return tick
}

// urgent says that a voter has told this node to wait for an address.
func (k *Keeper) urgent() bool {
	now := k.cfg.Now()
	for _, h := range k.holds {
		if h.wanted && !h.open && !h.lease.let && now-h.told < interval {
			return true
		}
	}
	return false
}

// openGate opens the gate when there is a first address.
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

// step brings what is held in line with the state and the leases.
func (k *Keeper) step(ctx context.Context, work *sync.WaitGroup, v *state.View) {
	members := k.cfg.Peers.Members()
	now := k.cfg.Now()
	index, sets := k.cfg.Peers.VoterSet()
	k.mu.Lock()
	defer k.mu.Unlock()
	if now-k.ticked > 2*interval { // it stood still, and what others said meanwhile has yet to be read
		k.table.Awake = now - silence + interval
		if k.ticked == 0 {
			k.table.Awake = now
		}
	}
	k.ticked, k.voters = now, sets
	k.voter.Forget(now)
	k.follow(ctx, work, members)
	k.noteLosses(v, now)
	k.want(v)
	k.look(ctx, work, v, now)
	k.wantAnycast(v)
	b := k.beat(now)
	k.learn(k.cfg.Node, b, k.hear(k.cfg.Node, b, heardAt{now, index, sets}), now)
	for address, h := range k.holds {
		k.drive(ctx, work, v, address, h, now)
	}
	for address, a := range k.anycasts {
		k.driveAnycast(work, address, a, now)
	}
	for address, r := range k.released {
		if now-r.at > sayReleased {
			delete(k.released, address)
		}
	}
}

// noteLosses remembers which nodes lose addresses by failures.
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
		s.Lost = slices.DeleteFunc(append(s.Lost, now), func(at time.Duration) bool { return now-at > lossWindow })
	}
}

// heardAt is when a beat was heard, and who voted then or later. Were the voters older than the moment of a grant, others could rely
// on newer ones too early.
type heardAt struct {
	now   time.Duration
	index uint64
	sets  [][]string
}

// Answer is this node's part of a beat of another one, whose certificate names it.
func (k *Keeper) Answer(node string, beat []byte) ([]byte, error) {
	var b Beat
	if err := json.Unmarshal(beat, &b); err != nil {
		return nil, fmt.Errorf("decode a beat: %w", err)
	}
	if err := k.remember(b.Lasts); err != nil {
		return nil, err
	}
	at := heardAt{now: k.cfg.Now()}
	at.index, at.sets = k.cfg.Peers.VoterSet()
	k.mu.Lock()
	defer k.mu.Unlock()
	return encode(k.hear(node, b, at)), nil
}

// remember keeps how long a lease may last, before one is granted.
func (k *Keeper) remember(lasts time.Duration) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if lasts <= k.remembered {
		return nil
	}
	if err := k.cfg.Remember(lasts); err != nil {
		return fmt.Errorf("remember what is granted: %w", err)
	}
	k.remembered = lasts
	return nil
}

// hear takes in a beat, this node's own too.
func (k *Keeper) hear(node string, b Beat, at heardAt) reply {
	now := at.now
	s := k.table.Nodes[node]
	if s == nil {
		s = &Seen{Since: now}
		k.table.Nodes[node] = s
	}
	if now-s.heardUntil() > silence || !s.Beat.Ready {
		s.Since = now
	}
	s.At, s.Beat = now, b
	k.voter.Sees(now, at.index)
	k.voter.Heard(b.Lasts)
	for _, c := range b.Released {
		k.voter.Release(now, c.Address, c.Epoch)
	}
	r := reply{Index: at.index, Voters: at.sets, Grants: make([]Answer, len(b.Asks)), Bystander: k.bystander()}
	for i, c := range b.Asks {
		r.Grants[i] = k.voter.Ask(now, c.Address, c.Epoch, b.Lasts)
	}
	return r
}

// learn takes in the answer to a beat that was made at some time.
func (k *Keeper) learn(node string, b Beat, r reply, asked time.Duration) {
	k.who.learn(node, naming{k.cfg.Now(), r.Index, r.Voters})
	for i, g := range r.Grants[:min(len(r.Grants), len(b.Asks))] {
		h := k.holds[b.Asks[i].Address]
		if h == nil {
			continue
		}
		if !g.OK {
			if g.Wait > 0 {
				h.told = k.cfg.Now()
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

// beat is what this node says now.
func (k *Keeper) beat(now time.Duration) Beat {
	b := Beat{Gate: k.gateErr, Unable: map[string]string{}, Lasts: k.lasts(), Entry: k.cfg.Entry(), Holds: map[string]string{}, Lingers: map[string]int{}, Kept: k.kept()}
	b.Ready, b.Why = k.cfg.Ready()
	for id, c := range k.checks {
		b.Unable[id] = c.why
	}
	for address, h := range k.holds {
		if h.wanted && h.lease.let && b.Unable[h.vip] == "" {
			b.Unable[h.vip] = "it has given the address back"
		}
		if h.wanted && !h.lease.let {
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
		if a.is == gate.Announced {
			b.Holds[a.vip] = a.link.Name
		}
	}
	for address, r := range k.released {
		b.Released = append(b.Released, Claim{address, r.epoch})
	}
	slices.SortFunc(b.Asks, func(a, b Claim) int { return a.Address.Compare(b.Address) })
	return b
}

// lateAtMost is for how long an address may stay after the end of its lease where the kernel ends it by whole seconds.
const lateAtMost = 1300 * time.Millisecond

func (k *Keeper) lasts() time.Duration {
	if k.gate != nil && !k.gate.Exact() {
		return Lease + lateAtMost
	}
	return Lease
}

// conflict hears that another host announces an address that is held here.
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
		k.hurry()
		return
	}
	h.announceAgain(now)
}

// Lead decides who should hold addresses, and which nodes are usable, until ctx ends.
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

// decide looks at the nodes with every tick, for as long as anything depends on them.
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
		if now-k.ticked <= 2*interval { // else this node does not know what the others say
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
			k.cfg.Log.Warn("who holds virtual addresses could not be committed", "error", err)
		}
		return
	}
	for _, ch := range c.VIPs {
		if was, ok := v.VIP(ch.ID); ok {
			k.cfg.Log.Info("virtual address moves", "vip", ch.ID, "address", was.Address, "from", was.Holder, "to", ch.Holder, "why", ch.Why, "planned", ch.Last != "")
		}
	}
}

// Leave waits until others have what this node holds, or nobody can take it. The node must not be ready any more.
func (k *Keeper) Leave(ctx context.Context) { k.await(ctx, k.answers) }

// Finish waits until the connections have ended that this node serves at addresses which others have by now.
func (k *Keeper) Finish(ctx context.Context) {
	k.await(ctx, func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, h := range k.holds {
			if h.lingers(k.cfg.Now()) {
				return true
			}
		}
		return false
	})
}

// Holds says whether clients reach this node at a virtual address.
func (k *Keeper) Holds() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, h := range k.holds {
		if h.open {
			return true
		}
	}
	return len(k.anycasts) > 0
}

func (k *Keeper) await(ctx context.Context, busy func() bool) {
	t := time.NewTicker(tick)
	defer t.Stop()
	for busy() {
		k.hurry()
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// answers says whether this node holds an address that another one could.
func (k *Keeper) answers() bool {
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
		if a.is == gate.Announced {
			return true
		}
	}
	for vip := range v.VIPs() { // the new holder has it
		next := k.table.Nodes[vip.Holder]
		if vip.Last == k.cfg.Node && !k.table.silent(now, vip.Holder) && next != nil && next.Beat.Holds[vip.ID] == "" && next.Beat.cannot(vip.ID) == "" {
			return true
		}
	}
	return false
}

// close takes every address away and tells nobody: their leases end.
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
		k.cfg.Log.Error("virtual addresses could not be taken away; the kernel does so in a moment", "error", err)
	}
}
