package health

import (
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/state"
)

// rushGap is how far apart first probes are due. Thousands of backends that are new at once, to the cluster or to a node that
// has been started, would otherwise take the processor from those who have requests there, for 300 ms.
const rushGap = time.Millisecond

// shard probes a share of the backends: one goroutine with a queue of who is due when, which starts one for all plain probes that begin
// together and one for each other, up to a limit of probes. Nothing exists per backend but its target.
type shard struct {
	h     *Health
	wake  chan struct{} // cap 1: the queue's head changed, or there is room for a probe again
	limit int           // probes at once

	mu      sync.Mutex // taken before the table's mu
	targets map[string]*target
	queue   queue
	running int
	rush    time.Time // when the last backend was to be probed for the first time
}

func newShard(h *Health, limit int) *shard {
	return &shard{h: h, wake: make(chan struct{}, 1), limit: limit, targets: map[string]*target{}}
}

func notify(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// run works until ctx ends.
func (s *shard) run(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for ctx.Err() == nil {
		timer.Reset(s.launch(ctx))
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-s.wake:
		}
	}
}

// launch starts what is due and says when to come again.
func (s *shard) launch(ctx context.Context) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	begun := 0
	var together []*plainProbe
	defer func() {
		for group := range slices.Chunk(together, groupMost) {
			s.h.wg.Go(func() { probeAll(ctx, group) })
		}
	}()
	for len(s.queue) > 0 {
		t := s.queue[0]
		if wait := t.due.Sub(now); wait > t.ahead(begun) {
			return wait
		}
		if t.plan.probes && s.running >= s.limit {
			return time.Hour // whoever finishes wakes the shard
		}
		heap.Pop(&s.queue)
		if !t.plan.probes {
			s.lift(t)
			continue
		}
		done := s.start(ctx, t, now)
		begun++
		c, timeout := s.h.checkOf(t), t.plan.timeout
		if p := plain(c); p != nil {
			p.done = done
			together = append(together, p)
			continue
		}
		s.h.wg.Go(func() {
			probe, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			done(c.probe(probe))
		})
	}
	return time.Hour
}

// schedule sets when a target is due next; the zero time is before all others.
func (s *shard) schedule(t *target, due time.Time) {
	if t.probing || t.gone {
		return
	}
	t.due = due
	if t.index < 0 {
		heap.Push(&s.queue, t)
	} else {
		heap.Fix(&s.queue, int(t.index))
	}
	if s.queue[0] == t {
		notify(s.wake)
	}
}

func (s *shard) unschedule(t *target) {
	if t.index >= 0 {
		heap.Remove(&s.queue, int(t.index))
	}
}

// start notes that a probe begins, and gives what is to be called when it is over.
func (s *shard) start(ctx context.Context, t *target, now time.Time) (done func(outcome)) {
	t.probing, t.vetoed = true, false
	s.running++
	b, p := t.backend, t.plan
	return func(o outcome) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.running--; s.running == s.limit-1 {
			notify(s.wake)
		}
		t.probing = false
		if ctx.Err() != nil || t.gone {
			return
		}
		if t.plan != p || !sameServer(t.backend, b) { // other settings by now: what was found says nothing
			s.begin(t)
			return
		}
		if o.unasked { // nothing speaks for the backend or against it
			s.schedule(t, time.Now().Add(t.plan.fast()))
			return
		}
		s.record(t, o, t.passive && !t.vetoed && !now.Before(t.holdUntil))
	}
}

// record takes in the outcome of a probe. lifts: if it passed, a veto by live traffic ends.
func (s *shard) record(t *target, o outcome, lifts bool) {
	now := time.Now()
	was := t.counters.status
	t.counters = t.counters.after(o, t.plan.policy)
	first := was == "" || was == StatusUnknown
	if o.ok && lifts {
		t.passive = false
	}
	s.publish(t, o)
	s.tell(t, o.reason)

	switch pause := t.counters.pause(t.plan.policy); {
	case t.passive && t.holdUntil.After(now):
		s.schedule(t, t.holdUntil)
	case t.passive && o.ok: // the probe began before the veto
		s.schedule(t, time.Time{})
	case first && !t.counters.inDoubt():
		// Backends that were added together must not be probed together for ever.
		s.schedule(t, now.Add(scale(pause, 0.1+0.9*s.h.cfg.Jitter())))
	default:
		s.schedule(t, now.Add(scale(pause, 0.9+0.2*s.h.cfg.Jitter())))
	}
}

func scale(d time.Duration, f float64) time.Duration { return time.Duration(float64(d) * f) }

// publish puts the target's status into the table.
func (s *shard) publish(t *target, o outcome) {
	s.h.table.update(t.backend.ID, func(obs *Observation) (weight, bool) {
		w := soft
		if obs.Status != t.counters.status || obs.Gen != t.backend.Gen {
			w, obs.Since = hard, time.Now()
		}
		obs.Gen, obs.Status = t.backend.Gen, t.counters.status
		obs.LatencyMS = float64(o.latency.Microseconds()) / 1000
		obs.LastError = o.reason
		return w, true
	})
}

// tell gives the overlay this node's veto, if it changed.
func (s *shard) tell(t *target, lastError string) {
	down, why := t.verdict(lastError)
	if t.trouble == nil && down {
		t.trouble = &trouble{}
	}
	if t.trouble == nil || why == t.told {
		return
	}
	t.told = why
	s.h.cfg.Overlay.SetLocal(t.backend.ID, down, why)
}

// lift ends a veto by live traffic whose time is up.
func (s *shard) lift(t *target) {
	t.passive = false
	s.tell(t, "")
}

// turn is when to probe one that has waited for it since now: at once, or, if there are many, shortly after the one before.
func (s *shard) turn() time.Time {
	s.rush = s.rush.Add(rushGap * time.Duration(len(s.h.shards)))
	if now := time.Now(); s.rush.Before(now) {
		s.rush = now
	}
	return s.rush
}

// begin probes a target at once, or, where there is no check, sees to the end of its veto.
func (s *shard) begin(t *target) {
	switch {
	case t.plan.probes:
		s.schedule(t, s.turn())
	case t.passive:
		s.schedule(t, t.holdUntil)
	}
}

func sameServer(a, b *state.Backend) bool { return a.Gen == b.Gen && a.Address == b.Address }

// ensure makes the target of a backend what the view wants. One that is not probed gets none.
func (s *shard) ensure(b *state.Backend, p *plan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !p.probes {
		s.abstain(b, p)
	}
	t := s.targets[b.ID]
	switch {
	case t == nil && !p.probes:
		return
	case t == nil:
		t = s.add(b, p)
	case t.plan == p && sameServer(t.backend, b):
		t.backend = b
		return
	case t.backend.Gen != b.Gen: // another server: nothing that was known holds
		s.clear(t)
	}
	t.backend, t.plan = b, p
	s.unschedule(t)
	if !p.probes {
		t.counters = counters{}
		s.tell(t, "")
	}
	s.begin(t)
}

func (s *shard) add(b *state.Backend, p *plan) *target {
	t := &target{backend: b, plan: p, index: -1}
	s.targets[b.ID] = t
	return t
}

// abstain takes back what probes have found of a backend that is probed no more: a voter says up, others have no vote. Where
// nothing was said, only the first release needs to hear that.
func (s *shard) abstain(b *state.Backend, p *plan) {
	status := StatusUnknown
	if p.voter {
		status = StatusUp
	}
	s.h.table.update(b.ID, func(o *Observation) (weight, bool) {
		if o.Seq == 0 && !(p.voter && p.legacy) || o.Gen == b.Gen && o.Status == status {
			return soft, false
		}
		o.Gen, o.Status, o.Since, o.LatencyMS, o.LastError = b.Gen, status, time.Now(), 0, ""
		return hard, true
	})
}

// clear takes back everything that was said about a target.
func (s *shard) clear(t *target) {
	t.counters, t.passive = counters{}, false
	s.tell(t, "")
	t.trouble = nil
}

// remove forgets a backend.
func (s *shard) remove(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.targets[id]; t != nil {
		s.unschedule(t)
		s.clear(t)
		t.gone = true
		delete(s.targets, id)
	}
	s.h.table.forget(id)
}

// troubled returns the target of a backend that live traffic reports on, nil for an unknown one. Update stores its view and plans
// before it comes to the shards, so it corrects a target that was made from older ones.
func (s *shard) troubled(id string) *target {
	t := s.targets[id]
	if v := s.h.view.Load(); t == nil && v != nil {
		if b, ok := v.Backend(id); ok {
			if p := s.h.plan(b.Pool); p != nil && !p.probes {
				t = s.add(b, p)
			}
		}
	}
	if t != nil && t.trouble == nil {
		t.trouble = &trouble{}
	}
	return t
}

// passive takes in a failure of live traffic; see Health.Passive.
func (s *shard) passive(id string, connectFailed bool, status int, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.troubled(id)
	if t == nil {
		return
	}
	now := time.Now()
	switch {
	case connectFailed:
	case status >= 500:
		if t.errorRun++; s.h.cfg.ErrorRun == 0 || t.errorRun < s.h.cfg.ErrorRun {
			return
		}
		if why == "" {
			why = "server errors in a row"
		}
	case status > 0:
		t.errorRun = 0
		return
	default:
		// A connection broke later on. That is no veto, but a reason to look soon.
		if t.plan.probes && now.Sub(t.asked) >= askEvery {
			t.asked = now
			s.schedule(t, now)
		}
		return
	}
	t.errorRun = 0
	if t.passive { // known; every failing request would only put the next probe off
		return
	}
	t.veto(why, now)
	if t.plan.probes && t.counters.status == StatusUp {
		t.counters = step(t.counters, false, t.plan.policy)
		if t.counters.status == StatusDown {
			s.publish(t, outcome{reason: t.passiveWhy})
		}
	}
	s.tell(t, t.passiveWhy)
	if t.holdUntil.After(now) {
		s.schedule(t, t.holdUntil)
	} else {
		s.schedule(t, time.Time{})
	}
}
