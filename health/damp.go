package health

import (
	"time"

	"github.com/lbnode/lbnode/state"
)

// damper limits the number of Raft log entries when backends flap. After a backend's second recent failure, a quorum
// must see it up continuously for one second before the up verdict is committed. Each further failure doubles that
// delay. Down verdicts are never delayed, but each must follow an up verdict, so the delay limits both. In addition, a
// token bucket limits the entries for all backends together. Changes that wait for a token are batched into one later
// entry.
type damper struct {
	maxHold  time.Duration // maximum delay before an up verdict is committed
	every    time.Duration // time to earn one token
	burst    int
	tokens   float64
	filled   time.Time
	backends map[string]*flaps
}

// firstHold is how long the leader delays marking a backend as up after its second recent failure.
const firstHold = time.Second

// flaps is the recent failure history of one backend.
type flaps struct {
	gen     uint64
	falls   int       // number of times the backend was marked down; decays by one per failure-free maxHold
	last    time.Time // when the backend was last marked down, or when its failure count last decayed
	upSince time.Time // when a quorum began to see the backend up while its verdict is still down
}

func newDamper(t Timing, now time.Time) *damper {
	return &damper{
		maxHold: t.MaxHold, every: t.EntryEvery, burst: t.EntryBurst,
		tokens: float64(t.EntryBurst), filled: now, backends: map[string]*flaps{},
	}
}

// hold returns how long a quorum must continuously see a backend as up before it is marked up, given its number of
// recent failures.
func (d *damper) hold(falls int) time.Duration {
	if falls < 2 {
		return 0
	}
	h := firstHold
	for range falls - 2 {
		if h *= 2; h >= d.maxHold {
			break
		}
	}
	return min(h, d.maxHold)
}

// filter returns the verdict changes that can be committed now, and the time at which the first delayed change is due.
func (d *damper) filter(v *state.View, changes []state.StateChange, now time.Time) (ready []state.StateChange, again time.Time) {
	wanted := make(map[string]bool, len(changes))
	for _, ch := range changes {
		wanted[ch.ID] = isRecovery(ch)
	}
	d.expire(v, wanted, now)
	for _, ch := range changes {
		f := d.backends[ch.ID]
		if f == nil || !isRecovery(ch) || ch.From == state.VerdictUnknown {
			ready = append(ready, ch)
			continue
		}
		if f.upSince.IsZero() {
			f.upSince = now
		}
		if due := f.upSince.Add(d.hold(f.falls)); due.After(now) {
			if again.IsZero() || due.Before(again) {
				again = due
			}
			continue
		}
		ready = append(ready, ch)
	}
	return ready, again
}

// isRecovery reports whether ch improves a backend's verdict: from down to drain, or from either of them to up.
func isRecovery(ch state.StateChange) bool {
	return ch.To == state.VerdictUp || ch.To == state.VerdictDrain && ch.From != state.VerdictUp
}

// expire decays the failure counts, and forgets backends that were deleted or replaced.
func (d *damper) expire(v *state.View, wantedUp map[string]bool, now time.Time) {
	for id, f := range d.backends {
		b, ok := v.Backend(id)
		if !ok || b.Gen != f.gen {
			delete(d.backends, id)
			continue
		}
		if !wantedUp[id] {
			f.upSince = time.Time{}
		}
		for f.falls > 0 && now.Sub(f.last) >= d.maxHold {
			f.falls--
			f.last = f.last.Add(d.maxHold)
		}
		if f.falls == 0 {
			delete(d.backends, id)
		}
	}
}

// committed updates the failure history for changes that were committed.
func (d *damper) committed(changes []state.StateChange, now time.Time) {
	for _, ch := range changes {
		f := d.backends[ch.ID]
		switch {
		case ch.To == "": // a completed drain, which does not change the verdict
		case isRecovery(ch) && f != nil:
			f.upSince = time.Time{}
		case isRecovery(ch):
		case f == nil:
			d.backends[ch.ID] = &flaps{gen: ch.Gen, falls: 1, last: now}
		default:
			f.falls, f.last = min(f.falls+1, 16), now
		}
	}
}

// take consumes the token for one log entry. If no token is available, it returns the time when one will be.
func (d *damper) take(now time.Time) (ok bool, again time.Time) {
	d.tokens = min(d.tokens+float64(now.Sub(d.filled))/float64(d.every), float64(d.burst))
	d.filled = now
	if d.tokens >= 1 {
		d.tokens--
		return true, time.Time{}
	}
	return false, now.Add(time.Duration((1-d.tokens)*float64(d.every)) + time.Millisecond)
}
