package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// learnAfter is the age at which a tick counts as normal, so that the onset of an overload does not.
	learnAfter = 4 * second
	// newNormalAfter is the time after which trouble that no limit has cured counts as normal.
	newNormalAfter = 30 * second
	// normalMemory is the number of ticks over which the normal counts are averaged.
	normalMemory = 300 * second
)

// Gate admits the requests of one pool on one node. It is safe for concurrent use, and takes no lock while there is no
// limit. All times are readings of one monotonic clock.
type Gate struct {
	phase     atomic.Uint32 // a copy of decision.Phase
	troubled  atomic.Bool   // this node sees a backlog, or many refusals by max_connections
	sluggish  atomic.Bool   // that backlog makes the average request wait for seconds
	reluctant atomic.Bool   // see SetReluctant
	waiting   atomic.Int32  // the length of queue
	slots     slots

	mu       sync.Mutex // guards the fields below; Waiter.Ready is never called while it is held
	queue    queue
	share    int // this node's part of the limit
	tick     Counts
	history  history
	normal   Counts
	learned  int // ticks that have gone into normal
	skipped  int // ticks since normal was last updated
	calm     int // ticks without trouble
	decision Decision
	leads    bool // this node advances the decision for the others
	node     string
	peers    map[string]*peer
	since    time.Duration // when the limit began
	visitors visitors
	refused  uint64
}

// NewGate returns the gate of a pool on the node with the given ID.
func NewGate(node string) *Gate {
	return &Gate{node: node, peers: map[string]*peer{}, decision: Decision{Age: announceEnd}}
}

// SetReluctant sets whether the gate starts a limit only when requests are being lost. That suits a pool whose owner has
// not asked for the protection: a limit costs some capacity, and so loses requests of a rush that the pool could serve.
func (g *Gate) SetReluctant(reluctant bool) { g.reluctant.Store(reluctant) }

// Phase returns the current phase.
func (g *Gate) Phase() Phase { return Phase(g.phase.Load()) }

// Calm reports whether the pool has neither a limit nor a backlog.
func (g *Gate) Calm() bool { return g.Phase() == Off && !g.troubled.Load() }

// Backlogged reports whether a backlog can explain a wait of several seconds. Long polls alone make a pool look troubled,
// but leave its other responses fast.
func (g *Gate) Backlogged() bool { return g.sluggish.Load() }

// Enter admits a request regardless of the limit. It is for the phase [Off].
func (g *Gate) Enter(now time.Duration) Slot {
	g.slots.arrived.Add(1)
	return Slot{gate: g, since: now, tick: g.slots.take()}
}

// Tick ends a tick. It returns the report for the other nodes, or nil if they need none.
func (g *Gate) Tick(now time.Duration) *Report {
	defer g.dispatch(now)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.record()
	g.learn()
	g.decide(now)
	return g.report()
}

// record adds the tick to the history.
func (g *Gate) record() {
	c := g.slots.endTick()
	c.add(g.tick, 1)
	g.tick = Counts{}
	copy(g.history[1:], g.history[:])
	g.history[0] = c
	g.slots.expire(g.slotAge())
	g.history[0].Held = float64(g.slots.held())
	g.history[0].Waiting = float64(g.waiting.Load())
	g.visitors.fade()
}

// slotAge returns the age at which a slot expires. While no request ends, the slots may belong to a backlog.
func (g *Gate) slotAge() int {
	const factor = 8
	recent := g.history.last(second)
	switch {
	case recent.Probes > 0: // they have overtaken what is left of the backlog
		return max(second, ticksOf(factor*recent.ProbesTook/recent.Probes))
	case recent.ended() > 0:
		return max(second, ticksOf(factor*recent.responseTime()))
	case g.decision.Phase != Off:
		return max(4*second, ticksOf(4*g.decision.Target))
	}
	return max(6*second, ticksOf(factor*g.history.last(historyLength).responseTime()))
}

// learn updates the normal counts.
func (g *Gate) learn() {
	recent := g.history.last(second / 2)
	slow := recent.responseTime() > max(minSlow/2, 2*g.normal.responseTime())
	behind := g.history[0].Held > max(2, minBacklog*g.history.last(second).answerRate())
	backlogged := behind && (slow || g.troubled.Load())
	// The node stays troubled, and so keeps sending reports, while its refusals are within the period that staysAtCeiling
	// examines. If it stopped earlier, the other nodes would take the refusals in its last report for current ones.
	refuses := g.history.last(second).exceedsCeiling() || g.history.last(ceilingTicks).exceedsCeiling()
	g.troubled.Store(backlogged || refuses)
	g.sluggish.Store(!g.Calm() && g.history.sample(2*second).responseTime() > 2.5)
	g.calm++
	g.skipped++
	if !g.Calm() {
		g.calm = 0
	}
	if g.decision.Phase != Off {
		g.skipped = 0
	}
	if g.calm > learnAfter {
		g.skipped = 0
	} else if g.skipped < newNormalAfter {
		return
	}
	g.learned = min(g.learned+1, normalMemory)
	weight := 1 / float64(g.learned)
	g.normal.add(g.normal, -weight)
	g.normal.add(g.history[learnAfter], weight)
}

// Idle reports whether the gate needs no ticks until its next request or report.
func (g *Gate) Idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.history.last(historyLength)
	settled := g.decision.Phase == Off && g.decision.Age > max(g.decision.Rest.Ticks, announceEnd)
	return settled && c.Arrived+c.Held == 0 && g.slots.arrived.Load() == 0 && len(g.peers) == 0
}

// Open ends the limit and admits all waiting requests, because the pool no longer has the protection.
func (g *Gate) Open(now time.Duration) {
	defer g.dispatch(now)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.apply(Decision{}, now)
}

// Decision returns the state of the controller, for [Gate.Resume].
func (g *Gate) Decision() Decision {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.decision
}

// Resume makes a new gate continue the limit of the process that this one replaces.
func (g *Gate) Resume(d Decision, now time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if d.Phase != Off && d.Phase <= Shedding {
		g.leads = true
		g.apply(d, now)
	}
}

// visitors counts the recent requests of established visitors under a limit.
type visitors struct{ arrived, failed float64 }

// fade makes the counts cover about ten seconds.
func (v *visitors) fade() {
	const keep = 1 - 1.0/(10*second)
	v.arrived *= keep
	v.failed *= keep
}

// Status describes a gate for operators.
type Status struct {
	Phase   Phase
	Since   time.Duration // when the limit began
	Limit   int           // for all nodes together
	Waiting int
	Refused uint64 // since the gate was created

	// These rates are per second, on this node.
	Arriving, Answering float64
	// Visitors is the number of recent requests from established visitors. Unserved of them got no response.
	Visitors, Unserved float64
}

// Status returns the gate's current state.
func (g *Gate) Status() Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.history.last(historyLength)
	return Status{
		Phase: g.decision.Phase, Since: g.since, Limit: int(g.decision.Limit + 0.5), Waiting: int(g.waiting.Load()), Refused: g.refused,
		Arriving: c.arrivalRate(), Answering: c.answerRate(), Visitors: g.visitors.arrived, Unserved: g.visitors.failed,
	}
}
