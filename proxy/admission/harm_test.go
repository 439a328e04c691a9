package admission

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// This file draws sites and troubles at random in which a limit cannot help, and judges every single run.

var (
	sites     = flag.Uint64("admission.sites", 20, "number of random sites for each kind of harmless trouble")
	firstSite = flag.Uint64("admission.first", 0, "seed of the first random site")
	duration  = flag.Duration("admission.duration", time.Minute, "duration of the trouble on the random sites")
)

// maxLoss is the number of points by which the protection may lower the share of requests that succeed.
const maxLoss = 10

// between returns a number whose logarithm is evenly distributed.
func between(r *rand.Rand, least, most float64) float64 {
	return least * math.Pow(most/least, r.Float64())
}

// randomSite returns a site whose backend is at most 40 % busy.
func randomSite(r *rand.Rand) scenario {
	rate := between(r, 1, 500)
	workers := max(4, int(rate/4))
	return scenario{
		name:     fmt.Sprintf("%.0f/s", rate),
		workers:  workers,
		load:     rate / float64(10*workers),
		patience: scale(time.Second, between(r, 3, 60)).Round(time.Second),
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
	"cold start": func(s *scenario, _ *rand.Rand) {
		s.trouble = func(w *world) {
			w.pausedUntil = w.now + time.Second
			w.slowdown = 4
			w.after(4*time.Second, func() { w.slowdown = 1 })
		}
	},
	"bursts": func(s *scenario, _ *rand.Rand) { s.trouble = bursts(float64(15*s.workers), time.Second) },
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

func TestOverload_randomSitesAreNotHarmed(t *testing.T) {
	t.Parallel()
	for name, trouble := range harmlessTroubles {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var worst, sum float64
			var limited int
			first := testenv.Seed(t, *firstSite)
			for seed := first; seed < first+*sites; seed++ {
				t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
					r := rand.New(rand.NewPCG(seed, 2))
					s := randomSite(r)
					trouble(&s, r)
					s.duration = *duration
					entrances := 1 + 2*r.IntN(2)
					with := newWorld(s, entrances, seed).run()
					if with.limited == 0 {
						return
					}
					w := newWorld(s, entrances, seed)
					w.protected = false
					without := w.run()
					loss := without.percent() - with.percent()
					limited++
					sum += loss
					worst = max(worst, loss)
					if loss > maxLoss || with.refused+with.passes > 0 {
						t.Errorf("%s, patience %s, pages %t, %d nodes: %.0f %% served instead of %.0f %%, %d refused, %d passes, limited for %s",
							s.name, s.patience, s.pages, entrances, with.percent(), without.percent(), with.refused, with.passes, with.limited)
					}
				})
			}
			t.Logf("%s: %d sites had a limit, and lost %.1f points on average and %.1f at worst", name, limited, ratio(sum, float64(limited)), worst)
		})
	}
}
