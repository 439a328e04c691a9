package health

import (
	"time"

	"github.com/lbnode/lbnode/state"
)

// maxVeto limits how long a backend whose probes pass stays excluded because of failed requests.
const maxVeto = 30 * time.Second

// minReprobeInterval is the minimum time between two probes of a backend that are triggered by broken connections.
const minReprobeInterval = time.Second

// target is this node's state for a backend that it probes, or on which a proxied request has failed. It is guarded by
// its shard's mutex.
type target struct {
	backend       *state.Backend
	plan          *plan
	*failureState // nil until the first failure

	counters   counters
	due        time.Time
	index      int32 // position in the queue, or -1
	httpStatus int16 // of the last probe with the current check, or 0
	downgraded bool  // see outcome.downgraded
	probing    bool
	gone       bool // the backend has been deleted
	// passive is true while the backend is excluded because proxied requests failed (a passive veto). The exclusion
	// lasts until a later probe passes or, if the backend is not probed, until it expires.
	passive bool
	vetoed  bool // failed requests have excluded the backend since its last probe started
}

// failureState holds the fields that are allocated only after a backend has failed.
type failureState struct {
	passiveWhy string
	vetoes     int       // how often failed requests have recently excluded the backend
	vetoAt     time.Time // when failed requests last excluded the backend
	holdUntil  time.Time // probes that start before this time do not end the exclusion
	asked      time.Time // when a broken connection last triggered a probe
	sentVeto   string    // the reason for exclusion last reported to the proxy, or ""
}

// verdict reports whether this node excludes the backend because of failed requests or probes, and why.
func (t *target) verdict(lastError string) (down bool, why string) {
	switch {
	case t.passive:
		return true, "live traffic: " + t.passiveWhy
	case t.counters.status == StatusDown:
		return true, "health check: " + lastError
	}
	return false, ""
}

// restartTime is how long a backend is probed at short intervals after a request could not connect to it. Requests may be
// waiting for it to restart, and with on_empty: fail they need a passed check.
const restartTime = 5 * time.Second

// mayBeRestarting reports whether the backend has been excluded since a request failed less than restartTime ago.
func (t *target) mayBeRestarting(now time.Time) bool {
	return t.passive && now.Sub(t.vetoAt) < restartTime
}

// maxGroup is the maximum number of probes that start together. A larger group would delay proxied requests by
// milliseconds.
const maxGroup = 16

// earlyBy returns how far ahead of schedule t may be probed in order to join a batch of probes that currently has begun
// members. A batch needs only one scheduler wake-up, which costs more than a probe. Without batching, probing 10,000
// backends once a minute made each request on a saturated core 12% more expensive.
func (t *target) earlyBy(begun int) time.Duration {
	if begun == 0 || begun >= maxGroup || t.passive { // probing early would readmit a backend with failed requests too soon
		return 0
	}
	return t.plan.interval / 50
}

// veto excludes the backend because proxied requests have failed. If that keeps happening, probes are passing while
// requests fail, so each exclusion lasts longer than the previous one.
func (t *target) veto(why string, now time.Time) {
	if now.Sub(t.vetoAt) > 2*maxVeto {
		t.vetoes = 0
	}
	t.vetoes = min(t.vetoes+1, 16)
	t.vetoed = true
	t.passive, t.passiveWhy, t.vetoAt = true, sanitizeReason(why), now
	t.holdUntil = now.Add(t.vetoHold())
}

// vetoHold returns the minimum time for which failed requests exclude the backend. If the backend is probed, its first
// exclusion has no minimum and ends as soon as a probe passes.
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

// queue is a min-heap of targets, ordered by due time.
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
