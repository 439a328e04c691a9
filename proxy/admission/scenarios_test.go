package admission

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

var (
	seeds = flag.Uint64("admission.seeds", 3, "number of seeds for each simulated scenario")
	trace = flag.Bool("admission.trace", false, "print one node's counts and decision at each tick")
)

var swarm = flood{load: 3}

// runner runs a scenario with several seeds.
type runner func(protected bool) []outcome

// simulate runs a scenario through three nodes and through one. A few runs can miss a target by chance, so if check
// returns an error, larger samples decide.
func simulate(t *testing.T, s scenario, check func(*testing.T, runner) error) {
	for _, entrances := range []int{3, 1} {
		t.Run(fmt.Sprintf("%s/%d", s.name, entrances), func(t *testing.T) {
			t.Parallel()
			var err error
			for _, count := range []uint64{*seeds, max(*seeds, 15), max(*seeds, largeSample)} {
				err = check(t, func(protected bool) (all []outcome) {
					for _, w := range worldsOf(t, s, entrances, count) {
						w.protected = protected
						all = append(all, w.run())
					}
					return all
				})
				if err == nil {
					return
				}
			}
			t.Error(err)
		})
	}
}

// nearlyAlways returns the errors of the runs, if more than one in 50 has one.
func nearlyAlways(all []outcome, check func(outcome) error) error {
	var errs []error
	for i, o := range all {
		if err := check(o); err != nil {
			errs = append(errs, fmt.Errorf("run %d of %d: %w", i, len(all), err))
		}
	}
	if len(errs) <= len(all)/50 {
		return nil
	}
	return errors.Join(errs...)
}

// worldsOf returns count worlds with consecutive seeds.
func worldsOf(t *testing.T, s scenario, entrances int, count uint64) (worlds []*world) {
	first := testenv.Seed(t, 0)
	for i := range count {
		worlds = append(worlds, newWorld(s, entrances, first+i))
	}
	return worlds
}

// served returns the mean and the lowest percentage of the visitors' requests that succeeded.
func served(all []outcome) (mean, worst float64) {
	worst = 100
	for _, o := range all {
		mean += o.percent() / float64(len(all))
		worst = min(worst, o.percent())
	}
	return mean, worst
}

// smallSite returns a site with three pages per second, of which one goes to a new visitor.
func smallSite(name string, f flood) scenario {
	return scenario{name: name, work: 200 * time.Millisecond, load: 0.1, newcomers: 0.05, patience: 10 * time.Second, flood: f}
}

// overloads holds scenarios with the percentage of the visitors' requests that must succeed.
var overloads = []struct {
	want float64
	scenario
}{
	{60, scenario{name: "crowd", crowd: 1.5}},
	{95, scenario{name: "scraper", flood: flood{load: 3, addresses: 1}}},
	{90, scenario{name: "scraper that was there before", load: 0.2, flood: flood{before: 0.6, load: 2.25, addresses: 1}}},
	{95, scenario{name: "swarm", flood: swarm}},
	{90, scenario{name: "swarm and pages", flood: swarm, pages: true}},
	{60, scenario{name: "crowd behind a NAT", crowd: 1.5, nat: 0.25}},
	{55, scenario{name: "crowd and mixed traffic", crowd: 1.5, mixed: true, workers: 12}},
	{55, scenario{name: "crowd and pages", crowd: 1.5, pages: true}},
	{70, scenario{name: "patient crowd", crowd: 1.5, patience: 30 * time.Second}},
	{85, scenario{name: "scraper with fixed connections", flood: flood{connections: 200, addresses: 1, patience: time.Minute}}},
	{50, scenario{name: "scrapers on costly pages", flood: flood{load: 3, addresses: 50, cost: 10}, workers: 12}},
	{80, scenario{name: "tenfold swarm", flood: flood{load: 10}}},
	{85, scenario{name: "patient swarm", flood: flood{load: 3, patience: time.Minute}}},
	{80, scenario{name: "impatient swarm", flood: flood{load: 3, patience: time.Second}}},
	{85, scenario{name: "swarm that shares a pass", flood: flood{load: 3, sharesPass: true}}},
	{80, scenario{name: "swarm that keeps cookies", flood: flood{load: 3, cookies: true}}},
	{90, scenario{name: "swarm and a NAT", flood: swarm, nat: 0.5}},
	{90, scenario{name: "swarm and programs", flood: swarm, programs: true}},
	{85, scenario{name: "swarm and mixed traffic", flood: swarm, mixed: true, workers: 12}},
	{80, scenario{name: "swarm and long polls", flood: swarm, polls: 10}},
	{85, scenario{name: "swarm and visitors with long polls", flood: swarm, load: 0.25, work: 250 * time.Millisecond, patience: 5 * time.Second, pollers: 15}},
	{85, scenario{name: "swarm and a backend that calls itself", flood: swarm, selfCall: true}},
	{90, scenario{name: "swarm on a large site", flood: swarm, workers: 20}},
	{45, scenario{name: "swarm on a small site", flood: swarm, work: time.Second, patience: 10 * time.Second}},
	{80, scenario{name: "swarm on a quiet site with slow pages", flood: swarm, load: 0.25, work: 500 * time.Millisecond, patience: 10 * time.Second}},
	{85, scenario{name: "scraper and a reload", flood: flood{load: 3, addresses: 1}, load: 0.25, work: 250 * time.Millisecond, patience: 5 * time.Second, trouble: func(w *world) {
		w.after(25*time.Second, w.reload)
	}}},
	{80, scenario{name: "swarm on a slow site", flood: swarm, workers: 16, work: 500 * time.Millisecond, patience: 10 * time.Second}},
	{93, scenario{name: "swarm and a tight ceiling", flood: swarm, ceiling: 4}},
	{90, scenario{name: "swarm and a loose ceiling", flood: swarm, ceiling: 20}},
	{90, scenario{name: "swarm and a very loose ceiling", flood: swarm, ceiling: 100}},
	{90, scenario{name: "scraper and a ceiling", flood: flood{load: 3, addresses: 1}, ceiling: 4}},
	{60, scenario{name: "crowd and a ceiling", crowd: 1.5, ceiling: 4}},
	{70, scenario{name: "swarm on nodes that are cut off", flood: swarm, trouble: func(w *world) { w.cutOff = true }}},
	{85, scenario{name: "swarm and a failover", flood: swarm, trouble: func(w *world) { w.after(20*time.Second, w.failOver) }}},
	{45, scenario{name: "half of the workers lost", load: 0.8, workers: 8, trouble: func(w *world) {
		w.workers = 4
		w.after(w.duration, func() { w.workers = 8 })
	}}},
	{85, smallSite("patient programs", flood{programs: true, load: 2.25, cost: 2.5, patience: 30 * time.Second})},
	{75, smallSite("patient scraper", flood{load: 2.5, cost: 5, addresses: 1, patience: 30 * time.Second})},
	{80, smallSite("mild scraper", flood{load: 1.25, cost: 2.5, addresses: 1, patience: 30 * time.Second})},
	{70, smallSite("scraper with many threads", flood{connections: 120, cost: 2.5, addresses: 1, patience: 25 * time.Second})},
	{92, scenario{name: "swarm and a database that slows down", flood: swarm, duration: 2 * time.Minute, trouble: func(w *world) {
		w.after(20*time.Second, func() { databaseDelay(0.2, 0.4)(w) })
	}}},
	{90, scenario{name: "swarm that pauses", load: 0.1, duration: 80 * time.Second, trouble: func(w *world) {
		send := func() { w.send(w.newRequest(&client{addr: w.newAddress()}), w.patience) }
		w.every(3*w.capacity(), onset, onset+20*time.Second, send)
		w.every(3*w.capacity(), onset+45*time.Second, onset+w.duration, send)
	}}},
	{90, scenario{name: "swarm of browsers", flood: flood{load: 3, browser: true}}},
	{85, scenario{name: "late switch", flood: flood{load: 2, patience: 30 * time.Second}, patience: 10 * time.Second, maxWait: 511, late: 20 * time.Second, settle: 45 * time.Second}},
	{85, scenario{name: "late switch and an endless queue", flood: flood{load: 2, patience: 30 * time.Second}, patience: 10 * time.Second, late: 20 * time.Second, settle: 100 * time.Second, duration: 130 * time.Second}},
	{55, scenario{name: "late switch in a crowd", crowd: 1.5, late: 20 * time.Second, settle: 45 * time.Second}},
}

func TestOverload_visitorsAreServed(t *testing.T) {
	t.Parallel()
	for _, tt := range overloads {
		simulate(t, tt.scenario, func(t *testing.T, run runner) error {
			all := run(true)
			mean, worst := served(all)
			t.Logf("%.0f %% served in %d runs, at worst %.0f %%", mean, len(all), worst)
			if mean < tt.want {
				return fmt.Errorf("%.1f %% of the visitors' requests succeeded, want %.0f %%", mean, tt.want)
			}
			return nil
		})
	}
}

// failOver crashes the first node that gets requests, and moves its clients to another one.
func (w *world) failOver() {
	crashed := w.entrances[0]
	w.entrances = w.entrances[1:]
	if len(w.entrances) == 0 {
		w.entrances = w.nodes[:1]
	}
	crashed.senders = nil
}

// reload replaces the nodes' processes, one per second. An old process finishes the requests that wait in it.
func (w *world) reload() {
	for i, n := range w.nodes {
		w.after(time.Duration(i)*time.Second, func() {
			old := n.gate
			n.gate = NewGate(old.node)
			n.gate.Impose(old.Status().Decision, w.now)
			n.senders = NewSenders()
			for tick := range 10 * second {
				w.after(time.Duration(tick)*Tick, func() { old.Tick(w.now) })
			}
		})
	}
}

// slowDatabase makes all requests slower, however many there are.
func slowDatabase(factor float64) func(*world) {
	return func(w *world) {
		w.workers = 1 << 20
		w.slowdown = factor
	}
}

// databaseDelay adds a wait between the given numbers of seconds to each request.
func databaseDelay(least, most float64) func(*world) {
	return func(w *world) {
		w.delay = func(luck float64) float64 { return least + (most-least)*luck }
	}
}

// bursts sends requests from new visitors every 20 s, spread over the given time.
func bursts(requests float64, spread time.Duration) func(*world) {
	return func(w *world) {
		for at := onset; at < onset+w.duration; at += 20 * time.Second {
			w.every(requests/spread.Seconds(), at, at+spread, func() {
				q := w.newRequest(&client{addr: w.newAddress(), cookies: !w.programs, visitor: true})
				q.page = !w.programs
				w.send(q, w.patience)
			})
		}
	}
}

func TestOverload_doesNoHarm(t *testing.T) {
	t.Parallel()
	elastic := func(w *world) { w.workers = 1 << 20 }
	for _, s := range []scenario{
		{name: "busy", load: 0.7, workers: 12},
		{name: "mixed", load: 0.6, mixed: true, workers: 12},
		{name: "NAT", nat: 1},
		{name: "bursts", trouble: bursts(80, 10*time.Millisecond)},
		{name: "long bursts", trouble: bursts(120, 1500*time.Millisecond), patience: 5 * time.Second},
		{name: "bursts and a ceiling", trouble: bursts(80, 10*time.Millisecond), ceiling: 8},
		{name: "slow database and a ceiling", trouble: slowDatabase(20), patience: 10 * time.Second, ceiling: 8},
		{name: "long polls", polls: 30},
		{name: "backend that calls itself", selfCall: true},
		{name: "slow database", trouble: slowDatabase(20), patience: 10 * time.Second},
		{name: "slow database on a large site", trouble: slowDatabase(20), workers: 40, patience: 10 * time.Second},
		{name: "slow database and impatient visitors", trouble: databaseDelay(1.4, 2.2), pages: true},
		{name: "deployment with a pause", trouble: func(w *world) { w.pausedUntil = w.now + 2500*time.Millisecond }},
		{name: "deployment with a hang", trouble: func(w *world) { w.pausedUntil = w.now + 10*time.Second }},
		{name: "deployment with cold caches", trouble: func(w *world) {
			w.slowdown = 4
			w.after(3*time.Second, func() { w.slowdown = 1 })
		}},
		{name: "failover", trouble: (*world).failOver},
		{name: "failover of a slow site", trouble: (*world).failOver, workers: 200, work: 2 * time.Second, patience: 10 * time.Second},
		{name: "tenfold rise", crowd: 4, trouble: elastic},
		{name: "tenfold rise on a slow site", crowd: 4, workers: 40, work: time.Second, trouble: elastic},
		{name: "batch job", flood: flood{connections: 100, addresses: 1, patience: 30 * time.Second}, patience: 10 * time.Second},
	} {
		simulate(t, s, func(t *testing.T, run runner) error {
			all := run(true)
			var limited time.Duration
			for _, o := range all {
				limited = max(limited, o.limited)
			}
			with, _ := served(all)
			without, _ := served(run(false))
			t.Logf("%.1f %% served, and %.1f %% without protection; limited for at most %s", with, without, limited)
			if with < without-3 { // a trial that overlaps the end of a hang costs a little
				return fmt.Errorf("%.1f %% of the requests succeeded, but %.1f %% without protection", with, without)
			}
			return nearlyAlways(all, func(o outcome) error {
				if o.refused+o.passes > 0 {
					return fmt.Errorf("%d requests were refused and %d got a pass", o.refused, o.passes)
				}
				return nil
			})
		})
	}
}

func TestOverload_failingSiteLosesLittle(t *testing.T) {
	t.Parallel()
	for _, s := range []scenario{
		{name: "20 times as slow", trouble: slowDatabase(20)},
		{name: "45 times as slow", trouble: slowDatabase(45)},
		{name: "80 times as slow", trouble: slowDatabase(80)},
		{name: "delay of up to 40 s", trouble: databaseDelay(0, 40), load: 1e-9, crowd: 0.33, patience: 11 * time.Second, duration: 3 * time.Minute},
		{name: "pages with a delay", trouble: databaseDelay(1, 3.4), pages: true},
	} {
		simulate(t, s, func(t *testing.T, run runner) error {
			with, _ := served(run(true))
			without, _ := served(run(false))
			t.Logf("%.0f %% served, and %.0f %% without protection", with, without)
			if with < without-10 {
				return fmt.Errorf("%.0f %% of the requests succeeded, but %.0f %% without protection", with, without)
			}
			return nil
		})
	}
}

// The overload begins before the nodes have seen any normal traffic, as it may for an auth service.
func TestOverload_withoutNormalTimes(t *testing.T) {
	t.Parallel()
	for _, load := range []float64{2, 5} {
		s := scenario{name: fmt.Sprint(load), work: 40 * time.Millisecond, load: 1e-9, flood: flood{load: load, addresses: 1}}
		simulate(t, s, func(t *testing.T, run runner) error {
			return nearlyAlways(run(true), func(o outcome) error {
				const capacity = 100 * 60
				t.Logf("%d %% of the capacity", 100*o.answered/capacity)
				if o.answered < capacity*8/10 {
					return fmt.Errorf("%d requests succeeded, want 80 %% of %d", o.answered, capacity)
				}
				return nil
			})
		})
	}
}

func TestOverload_noReportsInNormalTimes(t *testing.T) {
	t.Parallel()
	simulate(t, scenario{name: "normal", workers: 12}, func(_ *testing.T, run runner) error {
		return nearlyAlways(run(true), func(o outcome) error {
			if o.reports > 0 || o.limited > 0 {
				return fmt.Errorf("the nodes sent %d reports, and had a limit for %s", o.reports, o.limited)
			}
			return nil
		})
	})
}

func TestOverload_limitEnds(t *testing.T) {
	t.Parallel()
	s := scenario{name: "swarm", flood: swarm, duration: 20 * time.Second, aftermath: time.Minute}
	simulate(t, s, func(_ *testing.T, run runner) error {
		return nearlyAlways(run(true), func(o outcome) error {
			if late := o.lastLimited - onset - s.duration; late < 25*time.Second || late > 40*time.Second {
				return fmt.Errorf("the limit ended %s after the swarm", late)
			}
			return nil
		})
	})
}

// The balancer must be free to recognize long polls, or it would send all requests to a new backend.
func TestGate_backlogged(t *testing.T) {
	t.Parallel()
	for want, s := range map[bool]scenario{
		false: {workers: 2, work: 450 * time.Millisecond, load: 1e-9, crowd: 0.4, trouble: connectPolls},
		true:  {flood: flood{connections: 200, addresses: 1, patience: time.Minute}},
	} {
		w := newWorld(s, 1, testenv.Seed(t, 1))
		w.after(onset+5*time.Second, func() {
			if got := w.entrances[0].gate.Backlogged(); got != want {
				t.Errorf("Backlogged = %t, want %t", got, want)
			}
		})
		w.run()
	}
}
