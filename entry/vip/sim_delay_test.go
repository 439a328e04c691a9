package vip

import (
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// simDelay is the state of a simulated node's link, and what the node has measured of it.
type simDelay struct {
	queueIn  time.Duration
	queueOut time.Duration
	deaf     bool
	mute     bool

	trips   map[string]*roundTrip
	stretch stretch
}

func (w *world) queues() bool { return w.kind == queued || w.kind == queuedMixed }

// congest fills, drains, breaks or repairs one direction of a link. It prefers the link of a holder.
func (w *world) congest() {
	n := w.nodes[w.r.IntN(len(w.nodes))]
	if i := slices.IndexFunc(w.nodes, func(n *simNode) bool { return n.open > w.now }); i >= 0 && w.r.IntN(2) == 0 {
		n = w.nodes[i]
	}
	switch w.r.IntN(8) {
	case 0, 1:
		n.queueIn = w.upTo(2 * time.Second)
	case 2, 3:
		n.queueOut = w.upTo(2 * time.Second)
	case 4:
		n.deaf = true
	case 5:
		n.mute = true
	}
	w.after(w.upTo(4*time.Second), nil, func() { n.simDelay = simDelay{trips: n.trips, stretch: n.stretch} })
	w.after(w.upTo(time.Second), nil, w.congest)
}

// delayBetween is like delay, and adds the queues of both links.
func (w *world) delayBetween(from, to *simNode) (time.Duration, bool) {
	d, comes := w.delay()
	if from == to {
		return d, comes
	}
	return d + from.queueOut + to.queueIn, comes && !from.mute && !to.deaf
}

func (n *simNode) tripTo(id string) *roundTrip {
	if n.trips[id] == nil {
		n.trips[id] = &roundTrip{}
	}
	return n.trips[id]
}

// followDelay does what Keeper.measureDelay, Keeper.chooseLength and Keeper.abandon do.
func (n *simNode) followDelay() {
	now := n.clock()
	trip := ofMajority(n.sets(), func(id string) time.Duration { return n.tripTo(id).current(now) })
	age := ofMajority(n.sets(), func(id string) time.Duration { return n.tripTo(id).age(now) })
	n.stretch.observe(now, trip, age)
	anyOld := slices.ContainsFunc(n.w.nodes, func(n *simNode) bool { return n.old })
	if !anyOld {
		n.length = n.stretch.length(now)
	}
	if !n.holds || age < silenceTimeout {
		return
	}
	open := n.open
	lapsed := open != 0 && n.w.now-open > lateGrace && n.w.now-open < lateGrace+beatInterval
	if lapsed && !anyOld || n.w.abandonsEarly {
		n.release()
		n.begin(n.bids)
		n.open = open // the kernel gets no new permit
	}
}

// The histories with queues are worth nothing unless holders use stretched leases in them.
func TestLease_simulationStretches(t *testing.T) {
	t.Parallel()
	stretched := 0
	first := testenv.Seed(t, 0)
	for seed := first; seed < first+20; seed++ {
		w := newWorld(seed, queued, rules{})
		w.run(15 * time.Second)
		stretched += w.stretched
	}
	if stretched < 200 {
		t.Errorf("20 histories had only %d stretched leases", stretched)
	}
}
