package rollout

import (
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

func TestJudge_decisions(t *testing.T) {
	t.Parallel()
	busy := []upstream.Sample{{Requests: [2]uint64{95, 5}}}
	failing := []upstream.Sample{{Requests: [2]uint64{95, 5}, Failures: [2]uint64{0, 5}}}
	outage := []upstream.Sample{{Requests: [2]uint64{100, 0}, Failures: [2]uint64{60, 0}}}
	ejected := [2]Health{newVersion: {Backends: 1, Problems: []string{"node n1 ejected the backend"}}}
	down := Health{Backends: 1, Problems: []string{"the backend is down"}}
	waiting := state.RolloutProgress{State: state.RolloutWaiting}
	running := state.RolloutProgress{State: state.RolloutRunning, CurrentStep: 1}
	for name, c := range map[string]struct {
		from    state.RolloutProgress
		in      Interval
		seconds int
		want    state.RolloutState
		reason  string
	}{
		"healthy backends start":      {waiting, Interval{}, 1, state.RolloutRunning, "are healthy"},
		"unhealthy backends time out": {waiting, Interval{Health: ejected}, 20, state.RolloutAborted, "did not become healthy within 20s"},
		"one node cannot connect":     {waiting, Interval{Unready: "fails on n2"}, 20, state.RolloutAborted, "fails on n2"},
		"the last step promotes":      {running, Interval{Samples: busy}, 10, state.RolloutPromoted, "could have gone unnoticed"},
		"no traffic is not success":   {running, Interval{}, 30, state.RolloutPaused, "served 0 of the 20 requests"},
		"an ejection aborts":          {running, Interval{Samples: busy, Health: ejected}, 3, state.RolloutAborted, "ejected"},
		"a shared outage only pauses": {running, Interval{Samples: outage, Health: ejected}, 30, state.RolloutPaused, "ejected"},
		"no rollback to dead servers": {running, Interval{Samples: failing, Health: [2]Health{oldVersion: down}}, 1, state.RolloutPaused, "no healthy old backend"},
		"an earlier outage is shared": {running, Interval{Health: [2]Health{down, down}}, 30, state.RolloutPaused, "is down"},
		"a paused rollout can abort":  {state.RolloutProgress{State: state.RolloutPaused, CurrentStep: 1}, Interval{Samples: failing}, 1, state.RolloutAborted, "failed 5 of 5"},
	} {
		r := &state.RolloutSpec{Steps: []int{5}, Step: state.Duration(10 * time.Second), Timeout: state.Duration(20 * time.Second), MinRequests: 20, RolloutProgress: c.from}
		c.in.Duration, c.in.Health[oldVersion].Backends = time.Second, 1
		var u *state.RolloutUpdate
		seconds := 0
		for j := NewJudge(); u == nil && seconds < 100; seconds++ {
			u = j.Observe(r, c.in)
		}
		if u == nil || u.State != c.want || !strings.Contains(u.Reason, c.reason) || seconds != c.seconds {
			t.Errorf("%s: got %+v after %d s, want %s with %q after %d s", name, u, seconds, c.want, c.reason, c.seconds)
		}
	}
}

// A backend loses its health verdict when its address changes. That is not an outage, but a verdict of down is.
func TestJudge_backendWithoutVerdict(t *testing.T) {
	t.Parallel()
	for verdict, want := range map[state.Verdict]state.RolloutState{state.VerdictUnknown: state.RolloutPaused, state.VerdictDown: state.RolloutAborted} {
		pool := &state.Pool{}
		pool.Health.Type = state.CheckHTTP
		canary := &state.Backend{}
		canary.Address, canary.Verdict = "10.0.0.2:80", verdict
		in := Interval{Duration: time.Second, Health: [2]Health{oldVersion: {Backends: 1}, newVersion: healthOf(pool, []*state.Backend{canary}, nil)}}
		r := &state.RolloutSpec{Steps: []int{5}, Step: state.Duration(10 * time.Second), Timeout: state.Duration(20 * time.Second)}
		r.State, r.CurrentStep = state.RolloutRunning, 1
		var u *state.RolloutUpdate
		for j, seconds := NewJudge(), 0; u == nil && seconds < 100; seconds++ {
			u = j.Observe(r, in)
		}
		if u == nil || u.State != want {
			t.Errorf("verdict %s: got %+v, want %s", verdict, u, want)
		}
	}
}
