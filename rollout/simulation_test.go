package rollout

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// scenario describes the traffic during a simulated rollout whose steps last two minutes each.
type scenario struct {
	steps     []int // nil means 5, 25 and 50 percent
	rps       float64
	doubtful  [2]float64 // share of 4xx responses by version
	failing   [2]float64 // failure rate by version
	outage    bool       // both versions fail another 30% of their requests for 100 seconds
	bursts    bool       // about once per minute, one client fails 30 times on one version
	broken    bool       // one client, which is pinned to the new version, fails five times per second
	slowShare [2]float64 // share of responses that take one second instead of 20 ms, by version
	// quietRoutes is the number of further routes with 2 requests per second each, and quietFailing is the first one's failure rate.
	quietRoutes  int
	quietFailing [2]float64
}

func poisson(rng *rand.Rand, mean float64) (n uint64) {
	if mean > 40 {
		return uint64(max(0, math.Round(mean+rng.NormFloat64()*math.Sqrt(mean))))
	}
	for p, limit := rng.Float64(), math.Exp(-mean); p > limit; p *= rng.Float64() {
		n++
	}
	return n
}

// sample returns the traffic of one second.
func (s scenario) sample(rng *rand.Rand, second int, share float64) upstream.Sample {
	out := upstream.Sample{Clients: map[upstream.Client][2]uint64{}}
	fail := func(version int, c upstream.Client, times uint64) {
		n := out.Clients[c]
		n[version] += times
		out.Clients[c] = n
		out.Requests[version] += times
		out.Failures[version] += times
	}
	for v, rps := range [2]float64{oldVersion: s.rps * (1 - share), newVersion: s.rps * share} {
		rate := s.failing[v]
		if s.outage && second > 100 && second <= 200 {
			rate = min(1, rate+0.3)
		}
		for range poisson(rng, rps*rate) {
			fail(v, upstream.NewClient(rng.Uint64(), false), 1)
		}
		fast, slow := poisson(rng, rps*(1-rate)*(1-s.slowShare[v])), poisson(rng, rps*(1-rate)*s.slowShare[v])
		out.Requests[v] += fast + slow
		for i := uint64(0); s.doubtful[v] > 0 && i < fast; i++ {
			if rng.Float64() < s.doubtful[v] {
				out.Doubts[v]++
			}
		}
		out.Latency[v][upstream.LatencyBucket(20*time.Millisecond)] = fast
		out.Latency[v][upstream.LatencyBucket(time.Second)] = slow
	}
	if s.bursts && rng.IntN(60) == 0 {
		version := oldVersion
		if rng.Float64() < share {
			version = newVersion
		}
		fail(version, upstream.NewClient(rng.Uint64(), false), 30)
	}
	if s.broken {
		fail(newVersion, upstream.NewClient(42, true), 5)
	}
	if s.quietRoutes > 0 {
		out.Routes = map[string]upstream.RouteSample{"busy": {Requests: out.Requests, Failures: out.Failures, Clients: maps.Clone(out.Clients)}}
	}
	for i := range s.quietRoutes {
		quiet := scenario{rps: 2, failing: [2]float64{0.05, 0.05}}
		if i == 0 {
			quiet.failing = s.quietFailing
		}
		q := quiet.sample(rng, second, share)
		out.Routes[fmt.Sprint("quiet", i)] = upstream.RouteSample{Requests: q.Requests, Failures: q.Failures, Clients: q.Clients}
		maps.Copy(out.Clients, q.Clients)
		for v := range q.Requests {
			out.Requests[v] += q.Requests[v]
			out.Failures[v] += q.Failures[v]
		}
	}
	return out
}

// run passes simulated traffic to a Judge until it promotes, pauses or aborts the rollout.
func (s scenario) run(rng *rand.Rand) (last *state.RolloutUpdate, seconds int) {
	return simulate(s.steps, 0, func(second, share int) upstream.Sample {
		all := s.sample(rng, second, float64(share)/100)
		return upstream.Sample{Cohorts: map[upstream.Cohort]*upstream.CohortSample{upstream.Newcomers: {
			Requests: all.Requests, Latency: all.Latency, Routes: all.Routes,
			Failures: upstream.Events{Count: all.Failures, Clients: all.Clients}, Doubts: upstream.Events{Count: all.Doubts},
		}}}
	})
}

// simulate passes a sample for each second to a Judge until it promotes, pauses or aborts the rollout.
func simulate(steps []int, warmUp time.Duration, sample func(second, share int) upstream.Sample) (last *state.RolloutUpdate, seconds int) {
	r := state.NewSpec(state.KindRollout).(*state.RolloutSpec)
	r.Normalize()
	r.Steps, r.State, r.CurrentStep = []int{5, 25, 50}, state.RolloutRunning, 1
	r.WarmUp = state.Duration(warmUp)
	if steps != nil {
		r.Steps = steps
	}
	j := NewJudge()
	for second := 1; ; second++ {
		u := j.Observe(r, Interval{Duration: time.Second, Health: [2]Health{{Backends: 1}, {Backends: 1}}, Samples: []upstream.Sample{sample(second, r.Share())}})
		if u != nil && u.State != state.RolloutRunning {
			return u, second
		} else if u != nil {
			r.CurrentStep++
		}
	}
}

// The Judge rarely aborts a good version, and quickly aborts a bad version. Run with -v to print the figures.
func TestJudge_simulation(t *testing.T) {
	t.Parallel()
	runs := 500
	if testing.Short() {
		runs = 100
	}
	for _, c := range []struct {
		name string
		scenario
		// within is the limit for the median time until the abort, in simulated seconds. It is 0 for a good version.
		within int
		reason string
	}{
		{"good, both fail 0.1%", scenario{rps: 200, failing: [2]float64{0.001, 0.001}}, 0, ""},
		{"good, low traffic, both fail 1%", scenario{rps: 2, failing: [2]float64{0.01, 0.01}}, 0, ""},
		{"good, both fail 2%", scenario{rps: 200, failing: [2]float64{0.02, 0.02}}, 0, ""},
		{"good, shared outage", scenario{rps: 200, failing: [2]float64{0.001, 0.001}, outage: true}, 0, ""},
		{"good, clients fail in bursts", scenario{rps: 20, failing: [2]float64{0.001, 0.001}, bursts: true}, 0, ""},
		{"good, one broken sticky client", scenario{rps: 20, failing: [2]float64{0.001, 0.001}, broken: true}, 0, ""},
		{"good, both have a slow tail", scenario{rps: 200, slowShare: [2]float64{0.03, 0.03}}, 0, ""},
		{"good, five routes", scenario{rps: 20, failing: [2]float64{0.15, 0.15}, quietRoutes: 4}, 0, ""},
		{"bad, breaks a quiet route", scenario{rps: 200, failing: [2]float64{0.15, 0.15}, quietRoutes: 1, quietFailing: [2]float64{0, 1}}, 45, "in the traffic of quiet0, the new version failed"},
		{"bad, always fails", scenario{rps: 200, failing: [2]float64{0.001, 1}}, 2, "the new version failed"},
		{"bad, fails 5%", scenario{rps: 200, failing: [2]float64{0.001, 0.05}}, 10, "the new version failed"},
		{"bad, fails 0.7% instead of 0.05%", scenario{rps: 200, failing: [2]float64{0.0005, 0.007}}, 85, "the new version failed"},
		{"bad, low traffic, fails 20%", scenario{rps: 2, failing: [2]float64{0.001, 0.2}}, 260, "the new version failed"},
		{"bad, 30% of responses are slow", scenario{rps: 200, slowShare: [2]float64{0.001, 0.3}}, 15, "the new version is slower"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
			var aborts []int
			paused := 0
			for range runs {
				switch u, seconds := c.run(rng); {
				case u.State == state.RolloutPaused:
					paused++
				case u.State != state.RolloutAborted:
				case !strings.Contains(u.Reason, c.reason):
					t.Fatalf("reason = %q, want %q", u.Reason, c.reason)
				default:
					aborts = append(aborts, seconds)
				}
			}
			median := 0
			if slices.Sort(aborts); len(aborts) > 0 {
				median = aborts[len(aborts)/2]
			}
			t.Logf("%d of %d runs aborted, after a median of %d s; %d paused", len(aborts), runs, median, paused)
			if c.within == 0 && len(aborts) > runs/100 {
				t.Error("more than 1% of the runs aborted a good version")
			}
			if c.within == 0 && !c.broken && paused > runs/100 {
				t.Error("more than 1% of the runs paused a good version")
			}
			if c.within > 0 && (len(aborts) < runs*99/100 || median > c.within) {
				t.Errorf("want 99%% of the runs aborted, after a median of at most %d s", c.within)
			}
		})
	}
}

// On a quiet site the Judge may pause for lack of evidence, but it neither promotes a bad version nor aborts a good one.
func TestJudge_quietSites(t *testing.T) {
	t.Parallel()
	runs := 300
	if testing.Short() {
		runs = 100
	}
	for _, steps := range [][]int{{5, 25, 50}, {10, 50}, {50}} {
		for _, rps := range []float64{0.2, 0.5, 1, 2} {
			t.Run(fmt.Sprint(steps, rps), func(t *testing.T) {
				t.Parallel()
				for name, s := range map[string]scenario{
					"good": {failing: [2]float64{0.01, 0.01}}, "good, 20% 4xx": {doubtful: [2]float64{0.2, 0.2}},
					"fails 20%": {failing: [2]float64{0, 0.2}}, "fails 30%": {failing: [2]float64{0.01, 0.3}}, "fails always": {failing: [2]float64{0, 1}},
					"always 4xx": {doubtful: [2]float64{0.1, 1}},
				} {
					rng := rand.New(rand.NewPCG(testenv.Seed(t, 3), 4))
					s.rps, s.steps = rps, steps
					wrong, percent := state.RolloutPromoted, 2 // 20 requests can all succeed by chance
					if strings.HasPrefix(name, "good") {
						wrong, percent = state.RolloutAborted, 1
					}
					ends := map[state.RolloutState]int{}
					total := 0
					tooMany := func() bool { return 100*ends[wrong] > percent*total }
					// A small sample can exceed the limit by chance, so it grows before the test fails.
					for ; total < runs || tooMany() && total < 3000; total++ {
						u, _ := s.run(rng)
						ends[u.State]++
					}
					t.Log(name, ends)
					if tooMany() {
						t.Errorf("%s: %v, want at most %d%% %s", name, ends, percent, wrong)
					}
				}
			})
		}
	}
}
