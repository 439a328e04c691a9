package admission

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// This file draws sites and troubles at random in which a limit cannot help, and judges every single run.

var (
	sites     = flag.Uint64("admission.sites", 6, "number of random sites for each kind of harmless trouble")
	maxRate   = flag.Float64("admission.rate", 500, "requests per second of the largest random site")
	firstSite = flag.Uint64("admission.first", 0, "seed of the first random site")
	duration  = flag.Duration("admission.duration", time.Minute, "duration of the trouble on the random sites")
)

// between returns a number whose logarithm is evenly distributed.
func between(r *rand.Rand, least, most float64) float64 {
	return least * math.Pow(most/least, r.Float64())
}

// randomSite returns a site whose backend is at most 40 % busy.
func randomSite(r *rand.Rand) scenario {
	rate := between(r, 1, *maxRate)
	workers := max(4, int(rate/4))
	return scenario{
		name:     fmt.Sprintf("%.0f/s", rate),
		workers:  workers,
		load:     rate / float64(10*workers),
		patience: scale(time.Second, between(r, 3, 60)).Round(time.Second),
		bots:     true,
		pages:    r.IntN(2) == 0,
		stalls:   float64(r.IntN(2)) / 4,
	}
}

// spreads turn a request's luck into its multiple of the mean delay.
var spreads = []struct {
	name string
	of   func(luck float64) float64
}{
	{"constant", func(luck float64) float64 { return 0.95 + luck/10 }},
	{"even", func(luck float64) float64 { return 0.45 + 1.1*luck }},
	{"wide", func(luck float64) float64 { return 2 * luck }},
	{"exponential", func(luck float64) float64 { return -math.Log(1 - luck) }},
	{"bimodal", func(luck float64) float64 { return 2 * math.Round(luck) }},
}

// delayed adds a random delay to a site's requests. course returns its strength at a number of seconds after the onset.
func delayed(course func(seconds float64) float64) func(*scenario, *rand.Rand) {
	return func(s *scenario, r *rand.Rand) {
		mean := between(r, 0.3, 20)
		spread := spreads[r.IntN(len(spreads))]
		s.name += fmt.Sprintf(", %s delay of %.1f s", spread.name, mean)
		s.trouble = func(w *world) {
			w.delay = func(luck float64) float64 { return mean * spread.of(luck) * course((w.now - onset).Seconds()) }
		}
	}
}

// connectPolls opens long polls for six seconds, at three times the rate of the visitors' requests.
func connectPolls(w *world) {
	w.every(3*max(w.load, w.crowd)*w.capacity(), onset, onset+6*time.Second, func() {
		w.send(&request{client: &client{addr: w.newAddress()}, free: true, work: time.Minute}, 2*time.Minute)
	})
}

// slowPages gives a site slow pages and plenty of workers.
func slowPages(s *scenario, r *rand.Rand) {
	rate := s.load * float64(10*s.workers)
	s.workers = 1 << 20
	s.work = scale(time.Second, between(r, 0.3, 3))
	s.load = rate * s.work.Seconds() / float64(s.workers)
	s.patience = max(s.patience, 3*s.work)
}

// otherPath doubles the requests with crawlers, on a path that takes the given number of seconds and needs no worker.
func otherPath(seconds float64, fails bool) func(*world) {
	return func(w *world) {
		w.every(w.load*w.capacity(), onset, onset+w.duration, func() {
			q := &request{client: &client{addr: w.newAddress()}, page: true, free: true, fails: fails, work: scale(time.Second, seconds)}
			w.send(q, time.Minute)
		})
	}
}

func step(float64) float64 { return 1 }

var harmlessTroubles = map[string]func(*scenario, *rand.Rand){
	"step":     delayed(step),
	"ramp":     delayed(func(s float64) float64 { return min(s/30, 1) }),
	"recovery": delayed(func(s float64) float64 { return min(max(21-s, 0), 1) }),
	"waves":    delayed(func(s float64) float64 { return float64(1 - int(s/10)%2) }),
	"slow database": func(s *scenario, _ *rand.Rand) {
		*s = scenario{pages: true, patience: 3 * time.Second, stalls: s.stalls, trouble: databaseDelay(1.4, 2.2)}
	},
	"slower database": func(s *scenario, _ *rand.Rand) {
		*s = scenario{pages: true, patience: 3 * time.Second, stalls: s.stalls, trouble: databaseDelay(1, 3.4)}
	},
	"long polls connect": func(s *scenario, _ *rand.Rand) { s.trouble = connectPolls },
	"long polls connect to a small new site": func(s *scenario, _ *rand.Rand) {
		*s = scenario{workers: 2, work: 450 * time.Millisecond, load: 1e-9, crowd: 0.4, patience: 5 * time.Second, trouble: connectPolls}
	},
	"hang": func(s *scenario, _ *rand.Rand) {
		s.trouble = func(w *world) { w.pausedUntil = w.now + 10*time.Second }
	},
	"outage of a slow site": func(s *scenario, r *rand.Rand) {
		slowPages(s, r)
		length := scale(time.Second, between(r, 5, 20))
		s.trouble = func(w *world) { w.failsUntil = w.now + length }
	},
	"hang of a slow site": func(s *scenario, r *rand.Rand) {
		slowPages(s, r)
		s.trouble = func(w *world) { w.pausedUntil = w.now + 12*time.Second }
	},
	"slow path":   func(s *scenario, r *rand.Rand) { s.trouble = otherPath(between(r, 3, 15), false) },
	"broken path": func(s *scenario, r *rand.Rand) { s.trouble = otherPath(between(r, 0.05, 2), true) },
	"broken path on a slow site": func(s *scenario, r *rand.Rand) {
		slowPages(s, r)
		s.trouble = otherPath(between(r, 0.02, 0.5), true)
	},
	"new process on a slow site": func(s *scenario, r *rand.Rand) {
		slowPages(s, r)
		s.late = time.Second
	},
	"cold start": func(s *scenario, _ *rand.Rand) {
		s.trouble = func(w *world) {
			w.pausedUntil = w.now + time.Second
			w.slowdown = 4
			w.after(4*time.Second, func() { w.slowdown = 1 })
		}
	},
	"bursts": func(s *scenario, _ *rand.Rand) { s.trouble = bursts(float64(15*s.workers), time.Second) },
	"webhooks": func(s *scenario, r *rand.Rand) {
		cost := between(r, 1, 5) // of a webhook, relative to the other requests
		*s = scenario{work: scale(400*time.Millisecond, 1/cost), load: 0.1, programs: true, patience: 30 * time.Second}
		length := scale(time.Second, between(r, 5, 15))
		s.trouble = func(w *world) {
			sender := &client{addr: w.newAddress(), program: true, visitor: true}
			w.every(2.5*w.capacity()/cost, onset, onset+length, func() {
				q := w.newRequest(sender)
				q.work = scale(q.work, cost)
				w.send(q, w.patience)
			})
		}
	},
	"more visitors on slow pages": func(s *scenario, r *rand.Rand) {
		delayed(step)(s, r)
		s.crowd = s.load
		s.load /= 3
	},
	"first visitors": func(s *scenario, r *rand.Rand) {
		delayed(step)(s, r)
		s.crowd = s.load
		s.load = 1e-9
	},
}

func TestCheck_randomSitesAreNotHarmed(t *testing.T) {
	t.Parallel()
	testHarm(t, 1, func(w *world) { w.checkOnly = true })
}

func TestOverload_randomSitesAreNotHarmed(t *testing.T) {
	t.Parallel()
	testHarm(t, 5, func(*world) {})
}

// largeSample is the number of sites that decide if a few have missed a target by chance.
const largeSample = 200

// testHarm checks that a protection lowers the share of the visitors' requests that succeed by at most maxLoss points.
// One site in 12 may lose more: a few requests are a point on a tiny site, and a rise on slow pages can start a trial.
func testHarm(t *testing.T, maxLoss float64, protect func(*world)) {
	for name, trouble := range harmlessTroubles {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := testenv.Seed(t, *firstSite)
			harmed := func(count uint64) (n uint64) {
				var worst, bots, botsBefore float64
				for seed := first; seed < first+count; seed++ {
					s, with, without := compare(seed, trouble, protect)
					loss := without.percent() - with.percent()
					worst = max(worst, loss)
					bots += float64(with.botsServed)
					botsBefore += float64(without.botsServed)
					if loss > maxLoss || with.refused > 0 {
						n++
						t.Logf("seed %d, %s, patience %s: %.1f %% of %d served instead of %.1f %%, %d refused, limited for %s",
							seed, s.name, s.patience, with.percent(), with.requests, without.percent(), with.refused, with.limited)
					}
				}
				t.Logf("%s: %d of %d sites harmed, %.1f points at worst; bots kept %.0f %%", name, n, count, worst, 100*ratio(bots, botsBefore))
				return n
			}
			if harmed(*sites) > *sites/12 && (*sites >= 50 || harmed(largeSample) > largeSample/12) {
				t.Errorf("too many sites lost more than %g points", maxLoss)
			}
		})
	}
}

// compare runs a random site with and without protection.
func compare(seed uint64, trouble func(*scenario, *rand.Rand), protect func(*world)) (s scenario, with, without outcome) {
	r := rand.New(rand.NewPCG(seed, 2))
	s = randomSite(r)
	trouble(&s, r)
	s.duration = *duration
	entrances := 1 + 2*r.IntN(2)
	w := newWorld(s, entrances, seed)
	protect(w)
	with = w.run()
	if with.limited == 0 && with.checks == 0 {
		return s, with, with
	}
	w = newWorld(s, entrances, seed)
	w.protected = false
	return s, with, w.run()
}
