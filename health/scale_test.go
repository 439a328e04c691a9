package health

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

func backendID(i int) string { return fmt.Sprintf("backend-%05d", i) }

// fill sets the default pool's health check and adds the given number of backends.
func (w *world) fill(backends int, check map[string]any) {
	ops := []state.Op{op(w.t, state.VerbPut, state.KindPool, "default", map[string]any{"id": "default", "health": check})}
	for i := range backends {
		ops = append(ops, backendOp(w.t, backendID(i)))
	}
	w.ops(ops...)
}

// grow adds non-voters until the cluster has the given number of members.
func (w *world) grow(members int) {
	for i := len(w.nodes); i < members; i++ {
		w.add(fmt.Sprintf("n%d", i+1), false, nil)
	}
	after(2 * voterPoll)
}

func (w *world) change(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

func (n *node) setInFlight(id string, count int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inFlight[id] = count
}

// within waits in fake time until done returns true, and fails the test after limit.
func (w *world) within(limit time.Duration, what string, done func() bool) {
	w.t.Helper()
	begin := time.Now()
	for ; !done(); after(50 * time.Millisecond) {
		if time.Since(begin) > limit {
			w.t.Fatalf("%s: not within %s", what, limit)
		}
	}
	w.t.Logf("%s: %s", what, time.Since(begin))
}

// longDrain checks that a deleted backend is kept until the node busy finishes its last request to it, even if that
// request outlasts the freshness limit of observations.
func (w *world) longDrain(id string, busy *node, limit time.Duration) {
	w.t.Helper()
	busy.setInFlight(id, 1)
	w.ops(op(w.t, state.VerbDelete, state.KindBackend, id, nil))
	after(10 * time.Second)
	if w.backend(id) == nil {
		w.t.Fatalf("%s is gone while %s has a request on it", id, busy.id)
	}
	busy.setInFlight(id, 0)
	w.within(limit, "deletion after the last request", func() bool { return w.backend(id) == nil })
}

func TestScale_hundredNodes(t *testing.T) {
	testenv.Long(t)
	hundredNodes(t, 5, 200)
}

func TestSoak_hundredNodes(t *testing.T) {
	if os.Getenv("SOAK_SECONDS") == "" {
		t.Skip("part of make soak")
	}
	hundredNodes(t, 7, 10_000)
}

// hundredNodes checks limits that must hold for any number of backends, with 5% packet loss.
func hundredNodes(t *testing.T, voters, backends int) {
	simulate(t, voters, func(t *testing.T, w *world) {
		defer w.lead(w.nodes[0])()
		w.change(func() { w.loss = 0.05 })
		w.grow(100)
		// Probe only 200 backends at the normal interval. Probes with an unchanged result send no messages, but would
		// dominate the test's run time.
		w.fill(200, nil)
		rest := []state.Op{op(t, state.VerbPut, state.KindPool, "rest", map[string]any{"health": map[string]any{"interval": "10m"}})}
		for i := 200; i < backends; i++ {
			rest = append(rest, op(t, state.VerbPut, state.KindBackend, backendID(i), map[string]any{"address": "127.0.0.1:9", "pool": "rest"}))
		}
		w.ops(rest...)
		voter, last := w.nodes[1], w.nodes[99]
		after(time.Duration(backends)*firstProbeGap + 10*time.Second)
		for i := range backends {
			if id := backendID(i); w.verdict(id) != state.VerdictUp || len(last.Observations(id)) != voters {
				t.Fatalf("%s is %s, and a non-voter shows %+v", id, w.verdict(id), last.Observations(id))
			}
		}
		rate := func(when string) (ofVoter, ofOther int64) {
			a, b := voter.sent.Load(), last.sent.Load()
			after(10 * time.Second)
			ofVoter, ofOther = (voter.sent.Load()-a)/10, (last.sent.Load()-b)/10
			t.Logf("%d backends, %s: a voter sends %d B/s, a non-voter %d B/s", backends, when, ofVoter, ofOther)
			return ofVoter, ofOther
		}
		if a, b := rate("at rest"); a > 32_000 || b > 2000 {
			t.Error("want at most 32,000 and 2,000 B/s")
		}
		if whole, _ := voter.Table().MarshalBinary(); len(whole) > 1 {
			t.Errorf("gossip exchanges %d bytes of state", len(whole))
		}
		w.set(func(_, b string) outcome {
			if b < backendID(100) {
				return refused("", b)
			}
			return outcome{ok: true}
		})
		if a, _ := rate("100 fail in 10 s"); a > 120_000 {
			t.Error("want at most 120,000 B/s")
		}
		for i := range 100 {
			if got := w.verdict(backendID(i)); got != state.VerdictDown {
				t.Fatalf("%s is %s, want down", backendID(i), got)
			}
		}
		w.longDrain(backendID(150), last, 4*time.Second)

		var stops []state.Op
		for i := range 100 {
			stops = append(stops, op(t, state.VerbPatch, state.KindBackend, backendID(i), map[string]any{"admin_state": "stopped"}))
		}
		w.ops(stops...)
		w.within(5*time.Second, "100 drains at once", func() bool {
			return !slices.ContainsFunc(stops, func(o state.Op) bool { return !w.backend(o.ID).Drained })
		})
		if left := locked(&last.table.mu, func() int { return len(last.table.nodes[last.id].obs) }); left > 0 {
			t.Errorf("a non-voter keeps %d observations of drains that are over", left)
		}
	})
}

// A 0.1.0 member gossips at any cluster size, and neither sends nor answers pulls.
func TestScale_withFirstRelease(t *testing.T) {
	simulate(t, 3, func(t *testing.T, w *world) {
		w.change(func() { w.legacy = []string{"n1", "n28", "n29", "n30"} })
		defer w.lead(w.nodes[0])()
		w.grow(30)
		w.fill(2, map[string]any{"type": "none"})
		after(time.Second)
		whole, _ := w.nodes[1].Table().MarshalBinary()
		old := newTable("old", 1)
		if err := old.Merge(whole); err != nil || counts(old, "n2") != 2 {
			t.Errorf("a whole state has %d votes of its sender on 2 backends without checks (%v)", counts(old, "n2"), err)
		}
		w.longDrain(backendID(0), w.nodes[29], 2*time.Second)
	})
}

func TestPull_replacesEveryPacket(t *testing.T) {
	simulate(t, 3, func(t *testing.T, w *world) {
		defer w.lead(w.nodes[0])()
		w.change(func() { w.loss = 1 })
		w.grow(4)
		w.ops(backendOp(t, "a"))
		w.within(4*time.Second, "verdict", func() bool { return w.verdict("a") == state.VerdictUp })
		w.longDrain("a", w.nodes[3], 4*time.Second)
	})
}

func TestPull_pagesAndIncarnations(t *testing.T) {
	t.Parallel()
	a, b := newTable("a", 50), newTable("b", 1)
	exchange(t, newTable("a", 100), b) // simulate an earlier process of node a whose clock was ahead
	for i := range maxPulled + 1 {
		say(a, backendID(i), StatusUp)
	}
	for _, want := range []int{0, maxPulled + 1} { // the node's observations do not count until the last page of them has been fetched
		inc, seq, _ := b.position("a")
		if err := b.Merge(a.encodeAbove(inc, seq, changesOnly)); err != nil || counts(b, "a") != want {
			t.Fatalf("%d observations count (%v), want %d", counts(b, "a"), err, want)
		}
	}
}

func TestObservations_withoutChecks(t *testing.T) {
	simulate(t, 3, func(t *testing.T, w *world) {
		defer w.lead(w.nodes[0])()
		id := backendID(0)
		w.set(refused)
		w.fill(1, nil)
		w.within(5*time.Second, "down", func() bool { return w.verdict(id) == state.VerdictDown })
		w.fill(2, map[string]any{"type": "none"})
		w.within(time.Second, "up", func() bool { return w.verdict(id) == state.VerdictUp && w.nodes[1].veto(id) == "" })
		id = backendID(1)
		for _, count := range []int64{7, 0} {
			w.nodes[2].setInFlight(id, count)
			after(5 * time.Second)
			if got := w.nodes[0].Observations(id); len(got) != 3 || got[2].Status != StatusUp || got[2].InFlight != count {
				t.Errorf("observations = %+v, want three, the last up with %d requests", got, count)
			}
		}
		w.partition("n3", true)
		w.change(func() { w.members = w.members[:2] })
		after(2 * voterPoll)
		if got := w.nodes[0].Observations(backendID(0)); len(got) != 2 {
			t.Errorf("observations after n3 was removed = %+v", got)
		}
	})
}

// This test is not parallel, because it measures the process's heap.
func TestScale_memoryAndWork(t *testing.T) {
	const backends = 5000
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for check, limit := range map[string]int{"none": 20, "http": 340} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0, nil)
			defer w.close()
			w.fill(backends, map[string]any{"type": check, "interval": "1h"})
			before := heap()
			n := w.add("n1", true, nil)
			after(2 * backends * firstProbeGap)
			n.mu.Lock()
			n.probes = map[string]int{}
			n.mu.Unlock()
			each := (heap() - before) / backends
			defer w.lead(n)()
			after(2 * time.Second)
			weight := 1
			allocs := testing.AllocsPerRun(10, func() {
				weight++
				w.ops(op(t, state.VerbPatch, state.KindBackend, backendID(7), map[string]any{"weight": weight}))
				after(100 * time.Millisecond)
			})
			t.Logf("check %s: %d bytes a backend, %.0f allocations a change", check, each, allocs)
			if each > limit || allocs > backends/2 {
				t.Errorf("want at most %d and %d", limit, backends/2)
			}
		})
	}
}
