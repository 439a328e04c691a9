package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	learnAfter    = 4 * second   // the age at which a tick counts as normal, so that the onset of an overload does not
	normalMemory  = 300 * second // the time over which the normal counts are averaged
	visitorMemory = 10 * second  // the same for Status.Visitors
	maxSlotAge    = 60 * second  // the longest time for which a request can hold a slot
	hungSlotAge   = 4 * second   // the age at which a slot expires under a limit, while the backends answer nothing
	expiryFactor  = 8            // response times after which a slot expires otherwise
	minBacklog    = 1.5          // seconds of work that troubled backends hold
	fewRequests   = 2            // troubled backends hold more than these
	sluggishTime  = 2.5          // seconds of response time from which a backlog explains a long wait
)

// Gate admits the requests of one pool on one node. It is safe for concurrent use, and takes no lock while there is no
// limit. All times are readings of one monotonic clock.
type Gate struct {
	phase     atomic.Uint32 // a copy of decision.Phase
	troubled  atomic.Bool   // this node sees a backlog
	sluggish  atomic.Bool   // that backlog makes the average request wait for seconds
	reluctant atomic.Bool   // see SetReluctant
	waiting   atomic.Int32  // the length of queue
	slots     slots

	mu       sync.Mutex // guards the fields below; Waiter.Ready is never called while it is held
	queue    [Heavy + 1]line
	share    int // this node's part of the limit
	tick     Counts
	history  history
	normal   Counts
	learned  int // ticks that have gone into normal
	calm     int // ticks without trouble
	decision Decision
	leads    bool // this node advances the decision for the others
	node     string
	peers    map[string]*peer
	since    time.Duration // when the limit began
	visitors float64       // see Status.Visitors
	unserved float64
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
	copy(g.history[1:], g.history[:])
	g.history[0] = g.slots.endTick()
	g.history[0].add(&g.tick, 1)
	g.tick = Counts{}
	g.slots.expire(g.slotAge())
	g.history[0].Held = float64(g.slots.held())
	g.history[0].Waiting = float64(g.waiting.Load())
	g.visitors *= 1 - 1.0/visitorMemory
	g.unserved *= 1 - 1.0/visitorMemory
}

// slotAge returns the age at which a slot expires. While no request ends, the slots may belong to a backlog.
func (g *Gate) slotAge() int {
	age := ticksOf(expiryFactor * g.history.sample(second).responseTime())
	switch {
	case g.history.last(second).ended() > 0:
		return max(second, age)
	case g.learned == 0 && g.decision.Phase == Off: // the gate may have begun during a collapse
		return maxSlotAge
	case g.history.last(historyLength).Answered == 0 && g.decision.Phase != Off: // see whether the backends are back
		return hungSlotAge
	}
	return max(historyLength, age)
}

// learn updates the normal counts.
func (g *Gate) learn() {
	c := g.history.last(latest)
	neverAnswered := c.ended() == 0 && g.learned == 0 && g.history[1].Held > 0
	slow := neverAnswered || c.responseTime() > max(minTarget, headroom*g.normal.responseTime())
	behind := g.history[0].Held > max(fewRequests, minBacklog*g.history.last(second).answerRate())
	g.troubled.Store(behind && (slow || g.troubled.Load()))
	g.sluggish.Store(!g.Calm() && g.history.sample(recently).responseTime() > sluggishTime)
	stalled := behind && g.history.last(recently).ended() == 0 // the slots of a backlog may expire before its responses arrive
	g.calm++
	if !g.Calm() || stalled {
		g.calm = 0
	}
	all := g.history.last(historyLength)
	keepsUp := g.decision.Phase == Off && all.Answered > all.Arrived && all.Excess == 0 // slow pages always look like a backlog
	if g.calm <= learnAfter && !keepsUp {
		return
	}
	g.learned = min(g.learned+1, normalMemory)
	weight := 1 / float64(g.learned)
	g.normal.add(&g.normal, -weight)
	g.normal.add(&g.history[learnAfter], weight)
}

// Idle reports whether the gate needs no ticks until its next request or report.
func (g *Gate) Idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.history.last(historyLength)
	settled := g.decision.Phase == Off && g.decision.Age > max(g.decision.Rest, announceEnd)
	return settled && c.Arrived+c.Held == 0 && g.slots.arrived.Load() == 0 && len(g.peers) == 0
}

// Impose replaces the decision, with that of an earlier process, or with the zero value to admit all waiting requests.
func (g *Gate) Impose(d Decision, now time.Duration) {
	defer g.dispatch(now)
	g.mu.Lock()
	defer g.mu.Unlock()
	if d.Phase <= Shedding {
		g.leads = true
		g.apply(d, now)
	}
}

// Status describes a gate for operators.
type Status struct {
	Decision
	Since   time.Duration // when the limit began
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
		Decision: g.decision, Since: g.since, Waiting: int(g.waiting.Load()), Refused: g.refused,
		Arriving: c.arrivalRate(), Answering: c.answerRate(), Visitors: g.visitors, Unserved: g.unserved,
	}
}
