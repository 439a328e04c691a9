package health

import (
	"time"

	"github.com/lbnode/lbnode/state"
)

// maxVeto bounds how long a veto by live traffic is held against probes that pass.
const maxVeto = 30 * time.Second

// askEvery bounds how often connections that break ask for a probe of one backend.
const askEvery = time.Second

// target is what a node does about one backend that it probes, or on which live traffic has failed. Its shard's mutex guards it.
type target struct {
	backend  *state.Backend
	plan     *plan
	*trouble // nil until something fails

	counters counters
	due      time.Time
	index    int32 // in the queue; -1 = not in it
	probing  bool
	gone     bool // not in the view any more
	// A veto by live traffic: the proxy could not connect. It holds until a probe that began afterwards
	// passes, or, where nothing probes, until its time is up.
	passive bool
	vetoed  bool // such a veto has begun since the last probe did
}

// trouble is the part of a target that a sound backend does not need.
type trouble struct {
	passiveWhy string
	vetoes     int       // how often lately
	vetoAt     time.Time // of the last
	holdUntil  time.Time // probes that begin before do not lift it
	asked      time.Time // when a connection that broke last asked for a probe
	errorRun   int       // answers of 500 and above in a row
	told       string    // the veto that the overlay has; "" = none
}

// verdict is this node's own veto and its reason.
func (t *target) verdict(lastError string) (down bool, why string) {
	switch {
	case t.passive:
		return true, "live traffic: " + t.passiveWhy
	case t.counters.status == StatusDown:
		return true, "health check: " + lastError
	}
	return false, ""
}

// groupMost is how many probes begin together although only the first is due. More would take the processor from requests
// for milliseconds.
const groupMost = 16

// ahead is how long before its time a target may be probed, if so many probes begin now. Those that begin together share what
// it costs to wake a node that is busy with requests, or with nothing, which is more than a probe itself: 10,000 backends that
// were probed once a minute, one by one, made each request on a saturated core an eighth dearer.
func (t *target) ahead(begun int) time.Duration {
	if begun == 0 || begun >= groupMost || t.passive { // a veto has to last its time
		return 0
	}
	return t.plan.interval / 50
}

// veto begins or renews a veto by live traffic. Vetoes in quick succession mean that probes pass where
// traffic fails; each then holds longer, so that traffic does not run against the backend in between.
func (t *target) veto(why string, now time.Time) {
	if now.Sub(t.vetoAt) > 2*maxVeto {
		t.vetoes = 0
	}
	t.vetoes = min(t.vetoes+1, 16)
	t.vetoed = true
	t.passive, t.passiveWhy, t.vetoAt = true, clip(why), now
	t.holdUntil = now.Add(t.vetoHold())
}

// vetoHold is how long the present veto holds at least. With probes the first one ends as soon as one
// passes.
func (t *target) vetoHold() time.Duration {
	n, d := t.vetoes-1, t.plan.interval
	if t.plan.probes {
		if n == 0 {
			return 0
		}
		n, d = n-1, t.plan.fast()
	}
	for range n {
		if d *= 2; d >= maxVeto {
			break
		}
	}
	return min(d, maxVeto)
}

// queue is a heap of targets by the time they are due.
type queue []*target

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = int32(i), int32(j)
}

// Push implements heap.Interface.
func (q *queue) Push(x any) {
	t := x.(*target)
	t.index = int32(len(*q))
	*q = append(*q, t)
}

// Pop implements heap.Interface.
func (q *queue) Pop() any {
	old := *q
	t := old[len(old)-1]
	old[len(old)-1] = nil
	t.index = -1
	*q = old[:len(old)-1]
	return t
}
