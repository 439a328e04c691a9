package rollout

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

var affinityRuns = flag.Int("affinity.runs", 10, "number of simulated rollouts for each case of TestJudge_affinity")

// result is what a simulated request gets.
type result int

const (
	served result = iota
	failed
	notFound
	redirected
	looped
	slow
)

// visitor is a simulated client.
type visitor struct {
	hash     uint64
	regular  bool // it was there before the rollout
	crawler  bool // it keeps no cookie
	odd      bool // it sends 100 requests per second
	requests int  // sent so far
	version  int  // with a cookie
	session  upstream.Client
}

// site simulates the visitors of a site. About every second, one new visitor arrives and sends a request per second for
// 12 seconds, and one crawler sends a single request. There are also 20 regular visitors.
type site struct {
	hashed bool // the pool uses a hash of the client instead of a sticky cookie
	hasOdd bool // one of the regular visitors is odd
	warmUp time.Duration
	// respond returns the result of a request in the given second. chance is a random number from 0 to 1.
	respond func(v *visitor, isNew bool, second int, chance float64) result
}

func (s site) run(rng *rand.Rand) (*state.RolloutUpdate, int) {
	const regulars, visit = 20, 12
	var visitors []*visitor
	for i := range regulars {
		v := &visitor{hash: rng.Uint64(), regular: true, odd: s.hasOdd && i == 0}
		v.session = upstream.NewClient(v.hash, true).AsRegular()
		visitors = append(visitors, v)
	}
	return simulate(nil, s.warmUp, func(second, share int) upstream.Sample {
		for range poisson(rng, 2) {
			visitors = append(visitors, &visitor{hash: rng.Uint64(), crawler: rng.IntN(2) == 0})
		}
		out := upstream.Sample{Cohorts: map[upstream.Cohort]*upstream.CohortSample{}}
		for _, v := range visitors {
			times := 1
			if v.odd {
				times = 100
			}
			for range times {
				client, version := s.route(rng, v, share)
				if out.Cohorts[client.Cohort()] == nil {
					out.Cohorts[client.Cohort()] = &upstream.CohortSample{}
				}
				v.requests++
				count(out.Cohorts[client.Cohort()], client, version, s.respond(v, version == newVersion, second, rng.Float64()))
			}
		}
		visitors = slices.DeleteFunc(visitors, func(v *visitor) bool { return v.crawler || !v.regular && v.requests == visit })
		return out
	})
}

// route chooses the version for a request, as the proxy does.
func (s site) route(rng *rand.Rand, v *visitor, share int) (upstream.Client, int) {
	choose := func(number uint64) int {
		if number%100 < uint64(share) {
			return newVersion
		}
		return oldVersion
	}
	switch {
	case s.hashed:
		return upstream.NewClient(v.hash, true), choose(v.hash)
	case v.session != 0:
		return v.session, v.version
	}
	v.version = choose(rng.Uint64())
	v.session = upstream.NewSession(rng.Uint64(), 1, share)
	return upstream.NewClient(v.hash, false), v.version
}

func count(s *upstream.CohortSample, c upstream.Client, version int, r result) {
	const fastBucket, slowBucket = 30, 54 // about 20 ms and 1 s
	s.Requests[version]++
	switch r {
	case failed:
		s.Failures.Add(version, c)
		return
	case slow:
		s.Latency[version][slowBucket]++
		if s.Slowest == nil {
			s.Slowest = map[upstream.Client][2]int{}
		}
		if c.Pinned() {
			var buckets [2]int
			buckets[version] = slowBucket
			s.Slowest[c] = buckets
		}
		return
	case notFound:
		s.Doubts.Add(version, c)
	case looped:
		s.Loops.Add(version, c)
		s.Redirects.Add(version, c)
	case redirected:
		s.Redirects.Add(version, c)
	case served:
	}
	s.Latency[version][fastBucket]++
}

// when returns r if the condition holds, and served otherwise.
func when(condition bool, r result) result {
	if condition {
		return r
	}
	return served
}

// With sticky cookies or hashing, the Judge rarely aborts an identical version, and never promotes a broken one. Run with
// -v to print the figures.
func TestJudge_affinity(t *testing.T) {
	t.Parallel()
	runs := *affinityRuns
	if testing.Short() {
		runs = 2
	}
	youngGet := func(r result) site {
		return site{respond: func(v *visitor, _ bool, _ int, _ float64) result { return when(!v.regular && v.requests <= 6, r) }}
	}
	oddGets := func(r result) site {
		return site{hasOdd: true, respond: func(v *visitor, _ bool, _ int, _ float64) result { return when(v.odd, r) }}
	}
	newGives := func(r result, share float64) site { // the first request of a visit is always served
		return site{respond: func(v *visitor, isNew bool, _ int, chance float64) result {
			return when(isNew && v.requests > 1 && chance < share, r)
		}}
	}
	startsWith := func(r result, share float64, seconds int) site {
		return site{warmUp: time.Minute, respond: func(_ *visitor, isNew bool, second int, chance float64) result {
			return when(isNew && second <= seconds && chance < share, r)
		}}
	}
	for _, c := range []struct {
		name string
		site
		reason   string // of the abort; "" for a good version
		mayPause bool
	}{
		{name: "good, crawlers follow a broken link", site: site{respond: func(v *visitor, _ bool, _ int, chance float64) result {
			return when(v.crawler && chance < 0.2, failed)
		}}},
		{name: "good, the same beside a busy client", site: site{hasOdd: true, respond: func(v *visitor, _ bool, _ int, chance float64) result {
			return when(v.crawler && chance < 0.2, failed)
		}}},
		{name: "good, new visitors get 4xx", site: youngGet(notFound)},
		{name: "good, new visitors fail", site: youngGet(failed)},
		{name: "good, new visitors are redirected", site: youngGet(redirected)},
		{name: "good, new visitors get slow pages", site: youngGet(slow)},
		{name: "good, one scanner", site: oddGets(notFound)},
		{name: "good, one client loops", site: oddGets(looped)},
		{name: "good, one client fails", site: oddGets(failed), mayPause: true},
		{name: "good, one client gets slow pages", site: oddGets(slow), mayPause: true},
		{name: "good, a few pages have moved", site: newGives(redirected, 0.1)},
		{name: "good, slow during the warm-up", site: startsWith(slow, 1, 40)},
		{name: "good, some failures during the warm-up", site: startsWith(failed, 0.2, 40)},
		{name: "bad, 4xx behind the first page", site: newGives(notFound, 1), reason: "gave a 4xx status"},
		{name: "bad, fails 20% behind the first page", site: newGives(failed, 0.2), reason: "failed"},
		{name: "bad, slow behind the first page", site: newGives(slow, 1), reason: "is slower"},
		{name: "bad, one page loops", site: newGives(looped, 0.1), reason: "redirect loop"},
		{name: "bad, redirects every second request", site: newGives(redirected, 0.5), reason: "redirected"},
		{name: "bad, still slow after the warm-up", site: startsWith(slow, 1, 1000), reason: "is slower"},
		{name: "bad, 4xx although all visitors miss an icon", reason: "gave a 4xx status", site: site{respond: func(v *visitor, isNew bool, _ int, _ float64) result {
			return when(v.requests == 2 || isNew && v.requests > 2, notFound)
		}}},
	} {
		for affinity, hashed := range map[string]bool{"cookie": false, "hash": true} {
			t.Run(affinity+"/"+c.name, func(t *testing.T) {
				t.Parallel()
				s := c.site
				s.hashed = hashed
				rng := rand.New(rand.NewPCG(testenv.Seed(t, 5), 6))
				ends := map[state.RolloutState]int{}
				var times []int
				runUpTo := func(total int) (problem string) {
					for len(times) < total {
						u, seconds := s.run(rng)
						ends[u.State]++
						times = append(times, seconds)
						if u.State == state.RolloutAborted && !strings.Contains(u.Reason, c.reason) {
							t.Fatalf("reason = %q, want %q", u.Reason, c.reason)
						}
					}
					slices.Sort(times)
					t.Logf("%v after a median of %d s", ends, times[total/2])
					tolerated := total / 100
					switch {
					case c.reason != "":
						if ends[state.RolloutPromoted] > 0 || ends[state.RolloutPaused] > total/10 {
							return "want no promotion, and 90% of the runs aborted"
						}
					case ends[state.RolloutAborted] > tolerated:
						return "more than 1% of the runs aborted a good version"
					case !c.mayPause && ends[state.RolloutPaused] > 2*tolerated:
						return "more than 2% of the runs paused a good version"
					}
					return ""
				}
				if runUpTo(runs) == "" {
					return
				}
				if problem := runUpTo(max(runs, 500)); problem != "" { // a few runs can exceed a rate by chance
					t.Error(problem)
				}
			})
		}
	}
}

// The warm-up delays the first step, but does not protect a version that fails outright.
func TestJudge_warmUp(t *testing.T) {
	t.Parallel()
	for failures, want := range map[uint64]struct {
		state   state.RolloutState
		seconds int
	}{0: {state.RolloutPromoted, 180}, 2: {state.RolloutAborted, 61}, 5: {state.RolloutAborted, 4}} {
		u, seconds := simulate([]int{5}, time.Minute, func(int, int) upstream.Sample {
			return upstream.Sample{Requests: [2]uint64{95, 5}, Failures: [2]uint64{0, failures}}
		})
		if u.State != want.state || seconds < want.seconds || seconds > want.seconds+1 {
			t.Errorf("%d of 5 requests fail: %+v after %d s, want %+v", failures, u, seconds, want)
		}
	}
}
