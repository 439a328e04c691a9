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

// This file draws sites and troubles at random in which a limit cannot help.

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
func randomSite(r *rand.Rand, maxRate float64) scenario {
	rate := between(r, 1, maxRate)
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

// webhooks sends requests of the given relative cost from one program, at 250 % of the capacity.
func webhooks(cost, seconds float64) func(*world) {
	return func(w *world) {
		sender := &client{addr: w.newAddress(), program: true, visitor: true}
		w.every(2.5*w.capacity()/cost, onset, onset+scale(time.Second, seconds), func() {
			q := w.newRequest(sender)
			q.work = scale(q.work, cost)
			w.send(q, w.patience)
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
		s.trouble = webhooks(cost, between(r, 5, 15))
	},
	"impatient webhooks": func(s *scenario, r *rand.Rand) {
		*s = scenario{load: 0.05, patience: 10 * time.Second, trouble: webhooks(between(r, 1, 5), between(r, 3, 6))}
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

// samples is the number of runs, with different traffic, that decide whether a site was harmed by chance.
const samples = 20

// testHarm checks that the sites lose at most a quarter of maxLoss points of their visitors' requests on average.
//
// A site is harmed if the limit refuses a request, or if it loses more than maxLoss on average over several runs. Chance
// dominates a single run. One site in 50 may be harmed, because a reload fails if pages take nearly as long as visitors wait.
func testHarm(t *testing.T, maxLoss float64, protect func(*world)) {
	for name, trouble := range harmlessTroubles {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := testenv.Seed(t, *firstSite)
			oneIn := uint64(50)
			if name == "more visitors on slow pages" { // with widely spread times, they look like a backlog
				oneIn = 16
			}
			isRare := func(count uint64) bool {
				var total float64
				var harmed uint64
				for seed := first; seed < first+count; seed++ {
					s := newHarmlessSite(seed, *maxRate, trouble)
					loss, refused := s.compare(0, protect)
					total += loss
					if loss > maxLoss {
						mean := s.meanLoss(protect)
						t.Logf("%s, seed %d (%s): %.1f points lost, and %.1f on average", name, seed, s.name, loss, mean)
						loss = mean
					}
					if loss > maxLoss || refused > 0 {
						harmed++
					}
				}
				t.Logf("%s: %d of %d sites harmed, and %.2f points lost on average", name, harmed, count, total/float64(count))
				return total/float64(count) <= maxLoss/4 && harmed <= count/oneIn
			}
			if !isRare(*sites) && (*sites >= largeSample || !isRare(largeSample)) {
				t.Error("too many sites were harmed")
			}
		})
	}
}

// harmlessSite is a random site with its trouble.
type harmlessSite struct {
	scenario
	entrances int
	seed      uint64
}

func newHarmlessSite(seed uint64, maxRate float64, trouble func(*scenario, *rand.Rand)) harmlessSite {
	r := rand.New(rand.NewPCG(seed, 2))
	s := randomSite(r, maxRate)
	trouble(&s, r)
	s.duration = *duration
	return harmlessSite{s, 1 + 2*r.IntN(2), seed}
}

func (s harmlessSite) meanLoss(protect func(*world)) (mean float64) {
	for sample := range uint64(samples) {
		loss, _ := s.compare(sample, protect)
		mean += loss / samples
	}
	return mean
}

// compare runs one sample of the site's traffic with and without protection. The loss is in points.
func (s harmlessSite) compare(sample uint64, protect func(*world)) (loss float64, refused int) {
	seed := s.seed + sample<<32
	w := newWorld(s.scenario, s.entrances, seed)
	protect(w)
	with := w.run()
	if with.limited == 0 && with.checks == 0 {
		return 0, 0
	}
	w = newWorld(s.scenario, s.entrances, seed)
	w.protected = false
	return w.run().percent() - with.percent(), with.refused
}
