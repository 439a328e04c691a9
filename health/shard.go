package health

import (
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// firstProbeGap is the time between the initial probes of new backends. Without it, probing thousands of new backends
// at once, for example after a restart, would starve requests of CPU time for 300 ms.
const firstProbeGap = time.Millisecond

// shard probes a subset of the backends. One goroutine takes due targets from a priority queue, up to a concurrency
// limit. It starts one goroutine for each group of plain probes and one for each other probe. There is no per-backend
// goroutine or timer.
type shard struct {
	h     *Health
	wake  chan struct{} // signals that the first target in the queue changed or a probe slot is free
	limit int           // maximum number of concurrent probes

	mu             sync.Mutex // acquired before the table's mu
	targets        map[string]*target
	queue          queue
	running        int
	lastFirstProbe time.Time // due time of the most recently scheduled first probe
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

// run starts probes as they become due, until ctx is done.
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

// launch starts the probes that are due, and returns how long to wait for the next one.
func (s *shard) launch(ctx context.Context) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	begun := 0
	var together []*plainProbe
	defer func() {
		for group := range slices.Chunk(together, maxGroup) {
			s.h.wg.Go(func() { probeAll(ctx, group) })
		}
	}()
	for len(s.queue) > 0 {
		t := s.queue[0]
		if wait := t.due.Sub(now); wait > t.earlyBy(begun) {
			return wait
		}
		if t.plan.probes && s.running >= s.limit {
			return time.Hour // the next probe to finish wakes the shard
		}
		heap.Pop(&s.queue)
		if !t.plan.probes {
			s.liftVeto(t)
			continue
		}
		done := s.start(ctx, t, now)
		begun++
		c, timeout := s.h.buildCheck(t), t.plan.timeout
		if p := newPlainProbe(c); p != nil {
			p.done = done
			together = append(together, p)
			continue
		}
		s.h.wg.Go(func() {
			probe, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			o := outcome{inconclusive: true, reason: "the check panicked"} // a bug is not the backend's fault
			contain.Run(s.h.log, "health check", func() { o = c.probe(probe) })
			done(o)
		})
	}
	return time.Hour
}

// schedule sets the time of a target's next probe. The zero time puts it at the front of the queue.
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

// start marks t as being probed, and returns the function to call with the probe's outcome.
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
		if t.plan != p || !sameServer(t.backend, b) { // the settings changed during the probe, so discard the result
			s.begin(t)
			return
		}
		if o.noPort && s.h.cfg.NoPort != nil {
			s.h.cfg.NoPort(b.ID, b.Address)
		}
		if o.inconclusive {
			s.schedule(t, time.Now().Add(t.plan.fast()))
			return
		}
		s.record(t, o, t.passive && !t.vetoed && !now.Before(t.holdUntil))
	}
}

// record applies the outcome of a probe and schedules the next one. If lifts is true, a passing probe re-enables a
// backend that this node stopped using after failed requests.
func (s *shard) record(t *target, o outcome, lifts bool) {
	now := time.Now()
	was := t.counters.status
	t.counters, t.httpStatus = t.counters.after(o, t.plan.policy), int16(o.status)
	t.downgraded = o.downgraded
	first := was == "" || was == StatusUnknown
	if o.ok && lifts {
		t.passive = false
	}
	s.publish(t, o)
	s.updateOverlay(t, o.reason)

	switch pause := t.counters.pause(t.plan.policy); {
	case t.passive && t.holdUntil.After(now):
		s.schedule(t, t.holdUntil)
	case t.passive && o.ok: // the probe predates the failed request, so probe again now
		s.schedule(t, time.Time{})
	case t.mayBeRestarting(now):
		s.schedule(t, now.Add(t.plan.fast()))
	case first && !t.counters.inDoubt():
		// Add a random delay, or backends that were added at the same time would always be probed at the same time.
		s.schedule(t, now.Add(scale(pause, 0.1+0.9*s.h.cfg.Jitter())))
	default:
		s.schedule(t, now.Add(scale(pause, 0.9+0.2*s.h.cfg.Jitter())))
	}
}

// httpStatus returns the status of the response to a backend's last probe, or 0.
func (s *shard) httpStatus(id string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.targets[id]; t != nil {
		return int(t.httpStatus)
	}
	return 0
}

func scale(d time.Duration, f float64) time.Duration { return time.Duration(float64(d) * f) }

// publish writes this node's status for the target's backend to the observation table.
func (s *shard) publish(t *target, o outcome) {
	s.h.table.update(t.backend.ID, func(obs *Observation) (urgency, bool) {
		w := lazy
		if obs.Status != t.counters.status || obs.Gen != t.backend.Gen {
			w, obs.Since = urgent, time.Now()
		}
		obs.Gen, obs.Status = t.backend.Gen, t.counters.status
		obs.LatencyMS = float64(o.latency.Microseconds()) / 1000
		obs.LastError = o.reason
		return w, true
	})
}

// updateOverlay tells the proxy, through the Overlay, whether this node should stop using t's backend. It does nothing
// if that has not changed.
func (s *shard) updateOverlay(t *target, lastError string) {
	down, why := t.verdict(lastError)
	if t.failureState == nil && down {
		t.failureState = &failureState{}
	}
	if t.failureState == nil || why == t.sentVeto {
		return
	}
	t.sentVeto = why
	s.h.cfg.Overlay.SetLocal(t.backend.ID, down, why)
}

// liftVeto lets this node use a backend again once the exclusion caused by failed requests has expired.
func (s *shard) liftVeto(t *target) {
	t.passive = false
	s.updateOverlay(t, "")
}

// nextFirstProbe returns the due time for a backend's first probe. That is now or, if many backends are new, shortly
// after the most recently scheduled first probe.
func (s *shard) nextFirstProbe() time.Time {
	s.lastFirstProbe = s.lastFirstProbe.Add(firstProbeGap * time.Duration(len(s.h.shards)))
	if now := time.Now(); s.lastFirstProbe.Before(now) {
		s.lastFirstProbe = now
	}
	return s.lastFirstProbe
}

// begin schedules a backend's first probe. If this node does not probe the backend, begin instead schedules the end of
// its exclusion after failed requests.
func (s *shard) begin(t *target) {
	switch {
	case t.plan.probes:
		s.schedule(t, s.nextFirstProbe())
	case t.passive:
		s.schedule(t, t.holdUntil)
	}
}

func sameServer(a, b *state.Backend) bool { return a.Gen == b.Gen && a.Address == b.Address }

// ensure creates or updates the probe state for backend b. It creates no state for a backend that this node does not
// probe.
func (s *shard) ensure(b *state.Backend, p *plan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !p.probes {
		s.withdrawResults(b, p)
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
	case t.backend.Gen != b.Gen: // the backend is now a different server, so reset its state
		s.clear(t)
	}
	t.backend, t.plan, t.httpStatus = b, p, 0
	t.downgraded = false
	s.unschedule(t)
	if !p.probes {
		t.counters = counters{}
		s.updateOverlay(t, "")
	}
	s.begin(t)
}

func (s *shard) add(b *state.Backend, p *plan) *target {
	t := &target{backend: b, plan: p, index: -1}
	s.targets[b.ID] = t
	return t
}

// withdrawResults replaces the probe results for a backend that is no longer probed: a voter reports it as up, and
// other nodes as unknown. If there is no observation yet, a voter creates one only if the cluster has a 0.1.0 member,
// which needs the vote.
func (s *shard) withdrawResults(b *state.Backend, p *plan) {
	status := StatusUnknown
	if p.voter {
		status = StatusUp
	}
	s.h.table.update(b.ID, func(o *Observation) (urgency, bool) {
		if o.Seq == 0 && !(p.voter && p.legacy) || o.Gen == b.Gen && o.Status == status {
			return lazy, false
		}
		o.Gen, o.Status, o.Since, o.LatencyMS, o.LastError = b.Gen, status, time.Now(), 0, ""
		return urgent, true
	})
}

// clear resets a backend's probe counters and lets this node use the backend again.
func (s *shard) clear(t *target) {
	t.counters, t.passive = counters{}, false
	s.updateOverlay(t, "")
	t.failureState = nil
}

// remove stops probing a backend and deletes this node's observation of it.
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

// passiveTarget returns the target in which to record the result of a proxied request, or nil if the backend is
// unknown. It may create the target from an outdated view. Health.Update then corrects the target, because it stores
// the new view and plans before it updates the shards.
func (s *shard) passiveTarget(id string) *target {
	t := s.targets[id]
	if v := s.h.view.Load(); t == nil && v != nil {
		if b, ok := v.Backend(id); ok {
			if p := s.h.plan(b.Pool); p != nil && !p.probes {
				t = s.add(b, p)
			}
		}
	}
	if t != nil && t.failureState == nil {
		t.failureState = &failureState{}
	}
	return t
}

// passive implements [Health.Passive].
func (s *shard) passive(id string, connectFailed bool, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.passiveTarget(id)
	if t == nil {
		return
	}
	now := time.Now()
	if !connectFailed {
		// An established connection broke. That is no reason to stop using the backend, but it justifies an early
		// probe.
		if t.plan.probes && now.Sub(t.asked) >= minReprobeInterval {
			t.asked = now
			s.schedule(t, now)
		}
		return
	}
	if t.passive { // the backend is already excluded; extending that would keep postponing the next probe
		return
	}
	t.veto(why, now)
	if t.plan.probes && t.counters.status == StatusUp {
		t.counters = step(t.counters, false, t.plan.policy)
		if t.counters.status == StatusDown {
			s.publish(t, outcome{reason: t.passiveWhy})
		}
	}
	s.updateOverlay(t, t.passiveWhy)
	if t.holdUntil.After(now) {
		s.schedule(t, t.holdUntil)
	} else {
		s.schedule(t, time.Time{})
	}
}
