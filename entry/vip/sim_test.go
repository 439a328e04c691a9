package vip

import (
	"container/heap"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

var (
	histories = flag.Int("histories", 300, "how many the simulation of leases tries")
	firstSeed = flag.Uint64("seed", 1, "of the first history; the others follow")
)

// rules selects safety rules that the simulation disables, to show that each is needed.
type rules struct {
	noWait, noMargin, noQuiet, noSettling, ownVoters, newestOnly bool

	nodeOwns, noTries, noTwins, bidsAsAsks, noLimit, keepsLongLease, noPatience bool

	abandonsEarly, overlapsWrites, lowersLate bool
}

// world simulates one address in a cluster with drifting clocks, lost and delayed messages, frozen and restarted
// processes, and changing voters. It uses the real Voter and lease code.
type world struct {
	rules
	kind  kind
	r     *rand.Rand
	now   time.Duration // true time, which the nodes cannot observe
	queue events
	nodes []*simNode

	epoch  uint64
	holder int
	index  uint64 // log index of the newest voter configuration

	opened, two, processes int
	stretched              int // leases with more than the default length left
}

type simNode struct {
	w      *world
	id     string
	pace   float64
	frozen time.Duration // the process is frozen until this time
	life   int           // number of restarts

	old bool // the node runs version 0.3.0

	process   string
	tries     uint64
	bids      bool          // the node requests the address without an assignment
	length    time.Duration // of the leases that the node requests
	saved     time.Duration // the longest lease on the node's disk
	saver     limitSaver
	forgetful time.Duration // until this time, leases granted before a restart may be in effect
	roster    roster
	twinUntil time.Duration

	voter *Voter
	lease lease
	who   electorate
	epoch uint64 // log index of the newest address assignment that the node has seen
	holds bool   // the node believes that the address is assigned to it, or bids for it

	index     uint64 // index of the newest configuration in the node's log
	newest    []string
	committed []string // the newest voter set that the node knows to be committed

	simDelay

	open time.Duration // simulation time until which the node's kernel responds for the address
}

type event struct {
	at   time.Duration
	node *simNode // nil if the event does not depend on a running process
	life int
	do   func()
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	old := *e
	x := old[len(old)-1]
	*e = old[:len(old)-1]
	return x
}

var simAddress = netip.MustParseAddr("10.0.0.100")

func newWorld(seed uint64, k kind, left rules) *world {
	w := &world{rules: left, kind: k, r: rand.New(rand.NewPCG(seed, 7)), index: 1}
	voters := make([]string, 0, 6)
	for i := range 6 {
		if k != restarting && len(voters) < 1+int(seed)%5 || k == restarting && i < 3 {
			voters = append(voters, fmt.Sprint("n", i))
		}
	}
	for i := range 6 {
		n := &simNode{w: w, id: fmt.Sprint("n", i), pace: 0.95 + 0.1*w.r.Float64(), index: 1, newest: voters, committed: voters}
		if w.r.IntN(2) == 0 {
			n.pace = []float64{0.95, 1.05}[w.r.IntN(2)]
		}
		w.nodes = append(w.nodes, n)
		n.start()
		n.voter.Settled, n.voter.Voters = 0, n.index // a new cluster has no earlier leases that must expire first
	}
	w.after(0, nil, w.assign)
	if k == restarting {
		w.after(w.upTo(3*time.Second), nil, w.trouble)
		w.after(w.upTo(3*time.Second), nil, w.trouble)
	} else if w.queues() {
		w.after(w.upTo(20*time.Second), nil, w.change)
	} else {
		w.after(w.upTo(4*time.Second), nil, w.change)
	}
	if k != twinned {
		w.after(w.upTo(3*time.Second), nil, w.trouble)
	}
	w.contest()
	return w
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.r.Int64N(int64(d))) }

// after schedules do to run after d. If n is not nil, the event is delayed while n is frozen and dropped if n restarts.
func (w *world) after(d time.Duration, n *simNode, do func()) {
	e := event{at: w.now + d, node: n, do: do}
	if n != nil {
		e.life = n.life
	}
	heap.Push(&w.queue, e)
}

func (w *world) run(length time.Duration) {
	for len(w.queue) > 0 && w.now < length {
		e := heap.Pop(&w.queue).(event)
		w.now = max(w.now, e.at)
		switch {
		case e.node != nil && e.life != e.node.life:
		case e.node != nil && w.now < e.node.frozen:
			e.at = e.node.frozen
			heap.Push(&w.queue, e)
		default:
			e.do()
		}
	}
}

// delay returns a random message delay, or false if the message is lost. Most messages arrive quickly.
func (w *world) delay() (time.Duration, bool) {
	if w.kind == twinned {
		return w.upTo(20 * time.Millisecond), true
	}
	switch w.r.IntN(20) {
	case 0, 1:
		return 0, false
	case 2:
		return w.upTo(3 * time.Second), true
	case 3, 4:
		return w.upTo(300 * time.Millisecond), true
	}
	return w.upTo(5 * time.Millisecond), true
}

// assign assigns the address to a new holder.
func (w *world) assign() {
	w.epoch++
	w.holder = w.r.IntN(len(w.nodes))
	epoch, holder := w.epoch, w.nodes[w.holder].id
	for _, n := range w.nodes {
		w.after(w.upTo(50*time.Millisecond)+time.Duration(w.r.IntN(8)/7)*w.upTo(2*time.Second), n, func() { n.named(epoch, n.id == holder) })
	}
	pause := 50*time.Millisecond + w.upTo(2*time.Second)
	if w.kind != assigned {
		pause *= 3 // leave time for the bidders
	}
	if w.queues() {
		pause *= 2
	}
	w.after(pause, nil, w.assign)
}

// change adds or removes a voter as Raft does: a majority of the new set must store the change before the next one
// starts. A partitioned leader may leave behind a change that is never committed.
func (w *world) change() {
	leader := w.nodes[w.r.IntN(len(w.nodes))]
	if leader.index != w.index || !slices.Contains(leader.newest, leader.id) {
		w.after(w.upTo(100*time.Millisecond), nil, w.change)
		return
	}
	old := leader.newest
	voters := slices.Clone(old)
	id := w.nodes[w.r.IntN(len(w.nodes))].id
	if i := slices.Index(voters, id); i < 0 && (id != "n5" || w.kind != contested) {
		voters = append(voters, id)
	} else if i >= 0 && len(voters) > 1 && id != leader.id {
		voters = slices.Delete(voters, i, i+1)
	}
	slices.Sort(voters)
	index := max(w.index, leader.index) + 2 // each new leader first appends an entry of its own
	if w.r.IntN(3) == 0 && len(old) > 2 {   // only a minority receives the change, and the others elect a new leader
		for i, n := range w.nodes {
			if n == leader || !slices.Contains(old, n.id) && i%2 == 0 {
				n.index, n.newest, n.committed = index-1, voters, old
			}
		}
		w.after(w.upTo(time.Second), nil, w.change)
		return
	}
	w.index = index
	leader.index, leader.newest, leader.committed = index, voters, old
	known := map[string]bool{leader.id: true}
	committed := false
	commit := func() {
		have := 0
		for _, v := range voters {
			if known[v] {
				have++
			}
		}
		if committed || have <= len(voters)/2 {
			return
		}
		committed = true
		for _, n := range w.nodes {
			w.after(w.upTo(200*time.Millisecond), n, func() {
				if n.index == index {
					n.committed = voters
				}
			})
		}
		pause := 300 * time.Millisecond
		if w.queues() && w.r.IntN(3) == 0 {
			pause = time.Minute // leave time for long leases
		}
		w.after(w.upTo(pause), nil, w.change)
	}
	for _, n := range w.nodes {
		w.after(w.upTo(20*time.Millisecond)+time.Duration(w.r.IntN(4)/3)*w.upTo(3*time.Second), n, func() {
			if n.index < index {
				n.index, n.newest, n.committed = index, voters, old
			}
			known[n.id] = true
			commit()
		})
	}
	commit()
}

// trouble freezes or restarts a process.
func (w *world) trouble() {
	n := w.nodes[w.r.IntN(len(w.nodes))]
	if w.r.IntN(2) == 0 {
		n.frozen = w.now + w.upTo(3*time.Second)
	} else {
		n.start()
	}
	w.after(w.upTo(3*time.Second), nil, w.trouble)
}

// start simulates a new process on the node.
func (n *simNode) start() {
	n.life++
	n.w.processes++
	n.frozen, n.process, n.tries, n.length, n.roster = 0, fmt.Sprintf("%06d", n.w.processes), 0, Lease, roster{}
	n.voter = restartVoter(n.clock(), Lengths{Usual: n.saved})
	n.forgetful = n.voter.Settled
	n.saver = limitSaver{}
	n.who = electorate{}
	if n.w.kind == contested {
		n.voter.Longest, n.voter.Voters = longLease, n.index
		n.voter.LongestBy.Usual = longLease
	}
	n.trips = map[string]*roundTrip{}
	n.stretch = stretch{}
	if n.w.kind == restarting {
		n.voter.Voters, n.who.index = n.index, n.index
	}
	if n.w.noQuiet {
		n.voter.Settled, n.voter.Voters = 0, n.index
	}
	if n.holds {
		n.begin(n.bids)
	}
	n.open = min(n.open, n.w.now) // a new process removes leftover addresses
	n.w.after(0, n, n.beat)
}

// begin starts an attempt to hold the address.
func (n *simNode) begin(bids bool) {
	n.tries++
	n.holds, n.bids, n.lease = true, bids, lease{epoch: n.epoch, try: n.tries}
}

// release gives up the address and tells the voters.
func (n *simNode) release() {
	n.open, n.holds = min(n.open, n.w.now), false
	for _, v := range n.w.nodes {
		c := Claim{Address: simAddress, Epoch: n.lease.epoch, Try: n.lease.try}
		if n.bids {
			c.Epoch = 0
		}
		owner := n.owner(v, &c)
		if d, comes := n.w.delayBetween(n, v); comes {
			n.w.after(d, v, func() {
				if g := v.voter.Grants[simAddress]; n.w.noTries && g != nil {
					c.Try = g.Try
				}
				v.voter.Release(v.clock(), owner, c)
			})
		}
	}
}

func (n *simNode) clock() time.Duration { return time.Duration(float64(n.w.now) * n.pace) }

// named tells the simulated node that the address has a new holder. holds is true if the node itself is that holder.
func (n *simNode) named(epoch uint64, holds bool) {
	if epoch <= n.epoch {
		return
	}
	n.epoch = epoch
	if n.holds && holds && n.bids { // the log records a takeover, and the lease continues
		n.bids, n.lease.epoch = false, epoch
	} else {
		if n.holds {
			n.release()
		}
		if holds {
			n.begin(false)
		}
	}
	n.ask()
}

func (n *simNode) beat() {
	if n.w.queues() {
		n.followDelay()
	}
	n.ask()
	n.w.after(time.Duration(float64(beatInterval)/n.pace), n, n.beat)
}

func (n *simNode) sets() [][]string {
	if n.w.newestOnly {
		return [][]string{n.newest}
	}
	return [][]string{n.newest, n.committed}
}

func (n *simNode) ask() {
	if !n.holds && n.w.kind != twinned {
		return
	}
	asked, holds, bids, process := n.clock(), n.holds && !n.isTwin(), n.bids, n.process
	own := Claim{Address: simAddress, Epoch: n.lease.epoch, Try: n.lease.try, Lasts: n.length}
	for _, v := range n.w.nodes {
		d, comes := n.w.delayBetween(n, v)
		if !comes || v != n && v.id == n.id || bids && v.old && !n.w.bidsAsAsks {
			continue
		}
		c := own
		owner := n.owner(v, &c)
		n.w.after(d, v, func() {
			if !v.admits(n, process) || !holds {
				return
			}
			a := v.vote(owner, c, bids && !v.old)
			index, sets, age := v.index, v.sets(), v.who.age(v.clock(), v.index)
			report := voterReport{index: index, sets: sets, age: age}
			if n.w.queues() && !v.old {
				report.longest = v.voter.Longest
			}
			if d, comes := n.w.delayBetween(v, n); comes && n.process == process {
				n.w.after(d, n, func() {
					report.at = n.clock()
					report.until = n.clock() + own.Lasts
					n.answered(v.id, own, asked, a, report)
				})
			}
		})
	}
}

func (n *simNode) vote(owner string, c Claim, bid bool) Answer {
	if n.w.noSettling {
		n.voter.Voters = n.index
	}
	Beat{Lasts: c.Lasts}.cover(&n.voter.LongestBy)
	n.voter.Longest = n.voter.LongestBy.Longest()
	n.voter.ObserveVoters(n.clock(), n.index)
	n.save()
	ask := n.voter.Ask
	if bid {
		ask = n.voter.Bid
	}
	a := ask(n.clock(), owner, c)
	switch g := n.voter.Grants[simAddress]; {
	case !a.OK:
	case n.old: // version 0.3.0 remembers only the last length
		g.Expires = n.clock() + waitAfter(c.Lasts)
	case n.w.noWait:
		g.Expires = n.clock()
	case n.w.noMargin:
		g.Expires = n.clock() + Lease
	}
	return a
}

func (n *simNode) answered(voter string, c Claim, asked time.Duration, a Answer, who voterReport) {
	if n.w.queues() && !n.tripTo(voter).record(asked, n.clock()) {
		return
	}
	if n.w.ownVoters {
		who.index, who.sets = n.index, n.sets()
	}
	n.who.record(voter, who)
	n.lease.grant(voter, c, a, asked)
	until := n.lease.until(n.who.sets(n.clock()))
	if !n.holds || n.isTwin() || until <= n.clock() {
		return
	}
	if n.open <= n.w.now && !n.w.noPatience && !n.who.settled(n.clock(), n.voter.Longest) {
		return
	}
	for _, o := range n.w.nodes {
		if o != n && o.open > n.w.now {
			n.w.two++
		}
	}
	n.w.opened++
	if until-n.clock() > Lease {
		n.w.stretched++
	}
	n.open = max(n.open, time.Duration(float64(until)/n.pace))
}

// simulate runs count simulations. It returns how many had two holders at the same time, how often a lease was acquired
// or renewed, and the failing seeds.
func simulate(count int, first uint64, k kind, left rules) (two, opened int, seeds []uint64) {
	for seed := first; seed < first+uint64(count); seed++ {
		w := newWorld(seed, k, left)
		w.run(15 * time.Second)
		opened += w.opened
		if w.two > 0 {
			two++
			seeds = append(seeds, seed)
		}
	}
	return two, opened, seeds
}

func TestLease_neverTwoHolders(t *testing.T) {
	t.Parallel()
	for name, k := range map[string]kind{"assigned": assigned, "contested": contested, "restarting": restarting, "mixed": mixed, "twinned": twinned, "queued": queued, "queued and mixed": queuedMixed} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := testenv.Seed(t, *firstSeed)
			two, opened, seeds := simulate(*histories, first, k, rules{})
			t.Logf("%d histories from seed %d, %d leases", *histories, first, opened)
			if opened < 10**histories {
				t.Errorf("only %d leases in %d histories: the simulation shows nothing", opened, *histories)
			}
			if two > 0 {
				t.Errorf("%d histories had two holders at a time; seeds %v: go test ./entry/vip -run %s -args -histories 1 -seed N", two, seeds[:min(len(seeds), 10)], t.Name())
			}
		})
	}
}

// Every safety rule of the lease protocol is needed: if any one rule is disabled, some simulation ends up with two
// nodes holding the address. The rules about voter sets are shown with requesters that, like those of version 0.3.0, do
// not wait after a change of voters themselves.
func TestLease_rules(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		kind kind
		left rules
		seed uint64
	}{
		{"wait after a grant", assigned, rules{noWait: true}, 2},
		{"margin for clocks", restarting, rules{noMargin: true}, 10},
		{"silence after a voter's restart", restarting, rules{noQuiet: true}, 12},
		{"a voter waits after a change of voters", assigned, rules{noSettling: true, noPatience: true}, 4805},
		{"count by the newest voters that an answer names", assigned, rules{ownVoters: true, noPatience: true}, 23687},
		{"majorities in the old and the new set until a change is committed", assigned, rules{newestOnly: true, noPatience: true}, 7242},
		{"a lease belongs to a process", contested, rules{nodeOwns: true}, 5},
		{"a release ends only its own try", contested, rules{noTries: true}, 15},
		{"a voter grants only lengths that it has saved", restarting, rules{noLimit: true}, 27},
		{"a voter saves one length at a time", restarting, rules{overlapsWrites: true}, 1505},
		{"a voter lowers its limit before it saves a shorter length", restarting, rules{lowersLate: true}, 523},
		{"a holder gives up a long lease before it starts a new try", contested, rules{keepsLongLease: true}, 16},
		{"a new holder waits after a change of voters", contested, rules{noPatience: true}, 136},
		{"older voters do not see bids", mixed, rules{bidsAsAsks: true}, 5},
		{"a holder abandons only an expired lease", queued, rules{abandonsEarly: true}, 6},
		{"the newer of two processes with one name does not vote", twinned, rules{noTwins: true}, 55},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if two, _, _ := simulate(1, tc.seed, tc.kind, tc.left); two == 0 {
				t.Errorf("seed %d has one holder also without this rule. If the simulation has changed, look for another seed; else, is the rule needed?", tc.seed)
			}
			if two, _, _ := simulate(1, tc.seed, tc.kind, rules{noPatience: tc.left.noPatience && tc.kind == assigned}); two > 0 {
				t.Errorf("seed %d has two holders also with this rule", tc.seed)
			}
		})
	}
}
