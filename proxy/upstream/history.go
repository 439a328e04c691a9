package upstream

import (
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/stats"
)

// LateAfter is the time without a response after which an attempt is late.
const LateAfter = 250 * time.Millisecond

const (
	// recent masks the last 16 attempts of a history.
	recent = 1<<16 - 1
	// unproven is the history of doubts of a new backend. It must serve some requests before others look doubtful beside it.
	unproven = 0xAAAA
	// failureStreak is the number of consecutive failures after which a backend stands out from a flawless one.
	failureStreak = 5
	// A backend that stands out is passed over for half as long as it has been failing, so that a brief fault does not
	// leave the others overloaded. One request then shows whether it has recovered, and may take up to trialTime.
	minHold   = 100 * time.Millisecond
	trialTime = 5 * time.Second
	// In a busy pool, the hold is at most busyHold. In a quiet pool, it is quietFactor times the wait for the last trial,
	// so that trials remain a small share of the requests. The limits are not round numbers, because requests at regular
	// intervals would then arrive just as each hold ends, as they do in a busy pool.
	busyHold, maxHold = 2100 * time.Millisecond, 30100 * time.Millisecond
	quietFactor       = 60
	// penaltyTime is how long consecutive failures count as load.
	penaltyTime = time.Second
)

// history remembers how a backend's latest attempts ended, with one bit per attempt and the latest in the lowest bit. A
// backend that serves promptly has only zeros, so its requests write nothing. Concurrent updates may lose an attempt.
type history struct {
	late     atomic.Int32 // in-flight attempts that are late
	hold     atomic.Int32 // the last hold, in milliseconds
	failures atomic.Uint64
	doubts   atomic.Uint32 // failures, and attempts of class Doubtful
	slow     atomic.Uint32 // attempts whose response was late

	// These times are from Set.clock.
	badAt     atomic.Int64 // the last failure or doubt that was not excused
	heldUntil atomic.Int64 // the end of the hold or of the trial
}

func bit(set bool) uint32 {
	if set {
		return 1
	}
	return 0
}

// remember adds an attempt to the backend's history. An excused failure is remembered, so that the backend does not look
// better than others that the same client fails on, but it does not make pickers avoid the backend.
func (a Attempt) remember(o *Outcome, excused bool, now time.Duration) {
	u := a.Upstream
	failed, doubtful := o.Class == stats.BackendFailed || o.Class == stats.Unanswered, o.Class == stats.Doubtful
	if !failed && !doubtful && o.Class != stats.Served || doubtful && a.sticky {
		return
	}
	failures, doubts := u.failures.Load(), u.doubts.Load()
	if failures != 0 || failed {
		u.failures.Store(failures<<1 | uint64(bit(failed)))
	}
	if doubts != 0 || doubtful || failed {
		u.doubts.Store(doubts<<1 | bit(doubtful || failed))
	}
	if old, slow := u.slow.Load(), o.FirstByte >= LateAfter; old != 0 || slow {
		u.slow.Store(old<<1 | bit(slow))
	}
	if failed {
		u.failedFor.Store(clientid.Of(o.From).Hash())
	}
	if (failed || doubtful) && doubts&1 == 0 {
		u.badSince.Store(int64(now))
	}
	switch {
	case !excused && failed:
		u.holdBack(failures, now)
	case !excused && doubtful && u.doubts.Load()&recent == recent:
		u.holdBack(uint64(doubts), now)
	case u.heldUntil.Load() != 0 && int64(a.start) >= u.badAt.Load():
		u.heldUntil.Store(0)
	}
}

// holdBack starts a hold after a bad outcome. earlier has a bit for each earlier outcome of its class.
func (u *HotState) holdBack(earlier uint64, now time.Duration) {
	idle := now - time.Duration(u.badAt.Swap(int64(now))) - time.Duration(u.hold.Load())*time.Millisecond
	hold := min(max(quietFactor*min(idle, maxHold), busyHold), maxHold)
	if intermittent := bits.OnesCount64(earlier>>bits.TrailingZeros64(^earlier)) >= 8; !intermittent {
		hold = min(hold, max((now-time.Duration(u.badSince.Load()))/2, minHold))
	}
	u.hold.Store(int32(hold / time.Millisecond))
	u.heldUntil.Store(int64(now + hold))
}

// beginTrial keeps further requests away from a backend whose hold has ended, until the attempt that begins now ends.
func (h *history) beginTrial(now time.Duration) {
	if until := h.heldUntil.Load(); until != 0 && until <= int64(now) {
		h.heldUntil.Store(int64(now + trialTime))
	}
}

func (h *history) forget() {
	h.failures.Store(0)
	h.doubts.Store(unproven)
	h.slow.Store(0)
	h.heldUntil.Store(0)
}

// AddLate counts the attempt as late if n is 1, and undoes that if n is -1.
func (a Attempt) AddLate(n int32) { a.Upstream.late.Add(n) }

// Judge counts an attempt that has been open for a while by how it has gone so far, so that balancing and rollouts need
// not wait for its end. The Outcome that is later passed to End must have Judged set.
func (a Attempt) Judge(o Outcome) {
	u := a.Upstream
	a.remember(&o, false, u.set.clock())
	if u.flags.Load()&bitSampled != 0 {
		a.sample(&o)
	}
}

// noteServed records when a served response began. A busy backend causes one write per second.
func (u *Upstream) noteServed(at time.Duration) {
	last := time.Duration(u.servedAt.Load())
	if last == 0 || at > last+time.Second {
		u.servedAt.Store(int64(at))
	}
}

// ServesOthers reports whether the backend has served another request during the attempt or shortly before it.
func (a Attempt) ServesOthers() bool {
	const shortly = 10 * time.Second
	last := time.Duration(a.Upstream.servedAt.Load())
	return last != 0 && last > a.start-shortly
}

// StandsStill reports whether the backend has served no request in the last moments.
func (u *Upstream) StandsStill() bool {
	const moments = 2 * time.Second
	return u.set.clock()-time.Duration(u.servedAt.Load()) > moments
}

// Struggling reports whether the backend has served none of its last four requests.
func (h *history) Struggling() bool { return h.doubts.Load()&15 == 15 }

// Penalty returns the number of requests to add to the backend's load for its consecutive recent failures. Without it, a
// backend that fails at once would look idle and attract most requests.
func (u *HotState) Penalty(whose *Upstream) int64 {
	f := u.failures.Load()
	if f&1 == 0 || whose.set.clock()-time.Duration(u.badAt.Load()) > penaltyTime {
		return 0
	}
	return int64(bits.TrailingZeros64(^(f & recent)))
}

// Trouble is a set of reasons why a backend may be worse than others.
type Trouble uint8

const (
	unchecked Trouble = 1 << iota
	failing
	doubted
	backedUp
)

// Trouble returns the reasons why the backend may be worse than others, or 0 if there are none. whose is the Upstream that
// owns u. The new backends of a rollout have none, because the rollout must see how they behave.
func (u *HotState) Trouble(whose *Upstream) (t Trouble) {
	flags, f := u.flags.Load(), u.failures.Load()
	if flags&bitCanary != 0 {
		return 0
	}
	if flags&bitUnchecked != 0 {
		t |= unchecked
	}
	if u.late.Load() > 1 {
		t |= backedUp
	}
	if until := u.heldUntil.Load(); until == 0 || until <= int64(whose.set.clock()) {
		return t
	}
	if bits.OnesCount64(f) >= failureStreak {
		t |= failing
	}
	if u.doubts.Load()&recent == recent {
		t |= doubted
	}
	return t
}

// PassedOver reports whether the backend fails far more than another backend of its pool, even one that is at its
// connection limit.
func (u *Upstream) PassedOver() bool {
	t, p := u.Trouble(u)&(failing|doubted), u.currentPool.Load()
	if t == 0 || p == nil || p.members.Load() == nil {
		return false
	}
	return slices.ContainsFunc(*p.members.Load(), func(m *HotState) bool {
		return m.Allowed(New) && !m.Backup() && m.flags.Load()&bitCanary == 0 && u.FailsMore(t, m)
	})
}

// FailsMore reports whether a backend with the trouble t is much less likely than other to serve a request. The margins
// are wide enough that backends with equal failure rates hardly ever differ that much by chance.
func (u *HotState) FailsMore(t Trouble, other *HotState) bool {
	mine, theirs := u.failures.Load(), other.failures.Load()
	flaws := bits.OnesCount64(theirs & recent)
	return t&unchecked != 0 && other.flags.Load()&(bitUnchecked|bitNew) == bitNew && theirs&1 == 0 ||
		t&failing != 0 && flaws <= 1 && bits.TrailingZeros64(^mine) >= failureStreak+3*flaws ||
		t&failing != 0 && bits.OnesCount64(mine) >= 12+4*bits.OnesCount64(theirs) ||
		t&doubted != 0 && flaws <= 1 && bits.OnesCount32(other.doubts.Load()&recent) <= 4
}

// BackedUpMore reports whether a backend with the trouble t has far more late requests per weight than other. A smaller
// margin applies if its recent responses were mostly late and those of other were not.
func (u *HotState) BackedUpMore(t Trouble, weight int, other *HotState, otherWeight int) bool {
	if t&backedUp == 0 || other.failures.Load()&1 != 0 {
		return false
	}
	margin := int64(5)
	if bits.OnesCount32(u.slow.Load()&recent) >= 10 && bits.OnesCount32(other.slow.Load()&recent) <= 3 {
		margin = 2
	}
	w, theirs := int64(weight), int64(otherWeight)
	return (int64(u.late.Load())-margin)*theirs >= 2*int64(other.late.Load())*w && u.Load(nil)*theirs >= 2*other.Load(nil)*w
}
