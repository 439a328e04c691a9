package admission

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// floodedSite returns a small site with patient crawlers on its costly pages, as operators describe them.
func floodedSite(r *rand.Rand) scenario {
	s := scenario{
		workers: int(between(r, 2, 33)), work: scale(time.Second, between(r, 0.05, 0.5)), load: between(r, 0.05, 0.3),
		patience: 10 * time.Second, duration: 6 * time.Minute, settle: 2 * time.Minute, maxWait: 511,
	}
	s.flood = flood{
		load: between(r, 1.5, 10), cost: min(between(r, 1, 50), 3/s.work.Seconds()), patience: scale(time.Second, between(r, 10, 60)),
		browser: true,
	}
	if kind := r.IntN(4); kind < 2 {
		s.shared = true
		s.aborts = kind == 1
		s.workers = min(s.workers, 8)
	}
	if r.IntN(3) > 0 {
		s.files = 1 + r.IntN(8)
		s.flood.files = r.Float64() / 5
	}
	return s
}

// switchLate turns the protection on during the flood, and counts from a minute after the backend's longest backlog.
func switchLate(w *world) {
	w.late = time.Minute
	backlog := min(float64(w.maxWait)*w.flood.cost/w.capacity(), w.flood.load*w.late.Seconds())
	w.settle = w.late + scale(time.Second, backlog/(1-w.load)) + time.Minute
	w.duration = w.settle + time.Minute
}

func TestCheck_floodedSitesStayUp(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*world){
		"default":        func(*world) {},
		"late switch":    switchLate,
		"named crawlers": func(w *world) { w.flood.names = 3 },
		"named crawlers and a late switch": func(w *world) {
			w.flood.names = 3
			switchLate(w)
		},
		"short queue": func(w *world) { w.maxWait = 8 + w.workers },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := testenv.Seed(t, *firstSite)
			enough := func(count uint64) bool {
				var up uint64
				for seed := first; seed < first+count; seed++ {
					r := rand.New(rand.NewPCG(seed, 5))
					w := newWorld(floodedSite(r), 1+2*r.IntN(2), seed)
					w.checkOnly = true
					prepare(w)
					if w.run().percent() >= 90 {
						up++
					} else {
						t.Logf("seed %d: %.0f %%; %d nodes, %d workers, shared %t, work %s, flood %.1f, cost %.0f", seed, w.percent(), len(w.entrances), w.workers, w.shared, w.work, w.flood.load, w.flood.cost)
					}
				}
				t.Logf("%s: %d of %d sites served 90 %% of their pages", name, up, count)
				return 10*up >= 9*count
			}
			if !enough(*sites) && (*sites >= 50 || !enough(largeSample)) {
				t.Error("want nine sites in ten")
			}
		})
	}
}

// Search engines never come back with a cookie, so a site that is only slow must make room for them again.
func TestCheck_slowSiteServesCrawlers(t *testing.T) {
	t.Parallel()
	s := scenario{load: 1e-9, duration: 10 * time.Minute, trouble: databaseDelay(4, 6), flood: flood{load: 0.1, browser: true, patience: time.Minute}}
	w := newWorld(s, 1, testenv.Seed(t, 1))
	w.checkOnly = true
	if o := w.run(); o.checks == 0 || o.checks > o.answered/5 {
		t.Errorf("%d page loads were refused, and %d served", o.checks, o.answered)
	}
}

func TestCheck_ignoresABrokenBackend(t *testing.T) {
	t.Parallel()
	for _, r := range []Result{Failed, Unknown} {
		var c Check
		for now := time.Duration(0); now < time.Minute; now += 10 * time.Millisecond {
			place := c.Enter(0, now)
			place.Release(r, now)
		}
		if status := c.Status(time.Minute); status.Refused > 0 {
			t.Errorf("result %d: %+v", r, status)
		}
	}
}

func TestCheck_ignoresBrokenPagesThatOverlap(t *testing.T) {
	t.Parallel()
	const took = 100 * time.Millisecond
	var c Check
	for now := time.Duration(0); now < time.Minute; now += 2 * took {
		first := c.Enter(0, now)
		second := c.Enter(0, now)
		first.Release(Failed, now+took)
		second.Release(Failed, now+took)
	}
	if status := c.Status(time.Minute); status.Refused > 0 {
		t.Errorf("Status = %+v, want no refusal", status)
	}
}

func TestCheck_normalPageLoadNeedsNoLockOrAllocation(t *testing.T) {
	var c Check
	c.mu.Lock()
	defer c.mu.Unlock()
	load := func() {
		place := c.Enter(0, 0)
		place.Release(Answered, 0)
	}
	if n := testing.AllocsPerRun(100, load); n > 0 {
		t.Errorf("a page load allocates %v times", n)
	}
}

// A backend that fails when it is full gives no warning by slowing down.
func TestCheck_backendWithoutQueue(t *testing.T) {
	t.Parallel()
	s := scenario{workers: 16, maxWait: 1, load: 0.05, duration: 5 * time.Minute, flood: flood{load: 2.5, cost: 10, browser: true, patience: time.Minute}}
	w := newWorld(s, 3, testenv.Seed(t, 1))
	w.checkOnly = true
	if got := w.run().percent(); got < 94 {
		t.Errorf("%.0f %% of the pages were served", got)
	}
}

// Each node must find the bot before its backlog makes the site look slow without load.
func TestCheck_namedCrawlerOnThreeNodes(t *testing.T) {
	t.Parallel()
	s := scenario{
		load: 0.05, patience: 10 * time.Second, duration: 3 * time.Minute,
		flood: flood{load: 3, cost: 10, browser: true, names: 1, patience: 30 * time.Second},
	}
	var all []outcome
	for _, w := range worldsOf(t, s, 3, 30) {
		w.checkOnly = true
		all = append(all, w.run())
	}
	if mean, worst := served(all); mean < 90 || worst < 70 {
		t.Errorf("%.0f %% of the pages were served, and %.0f %% at worst", mean, worst)
	}
}
