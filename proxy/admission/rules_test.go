package admission

import (
	"testing"
	"time"
)

// This file has the situations that are too rare on random sites to show that a rule is needed.

// Each of these sites looks overloaded, and is harmed without the rules in its comment.
func TestOverload_hardSitesAreNotHarmed(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		trouble string
		seed    uint64
	}{
		{"waves", 55},                          // a new limit refuses nothing, and an unused one ends
		{"webhooks", 38},                       // no refusals in debt, and no probes before refusals
		{"impatient webhooks", 34},             // a small limit raises its target
		{"hang of a slow site", 29},            // room for the normal requests, and no refusals while the queue shrinks
		{"hang of a slow site", 50018},         // no refusals while the backends have room
		{"more visitors on slow pages", 50008}, // a trial needs enough responses
		{"more visitors on slow pages", 50196}, // only a draining backlog raises the baseline
		{"more visitors on slow pages", 72},    // the debt, and the rate that confirms a trial
		{"more visitors on slow pages", 84},    // the end of a limit is announced
		{"more visitors on slow pages", 122},   // unfinished requests count, and the limit grows
		{"more visitors on slow pages", 162},   // a slow trial ends early
	} {
		loss, refused := newHarmlessSite(tt.seed, 40, harmlessTroubles[tt.trouble]).compare(0, func(*world) {})
		if loss > 5 || refused > 0 {
			t.Errorf("%s, seed %d: %.1f points lost, and %d requests refused", tt.trouble, tt.seed, loss, refused)
		}
	}
}

func TestCheck_brokenPathCostsBotsNothing(t *testing.T) {
	t.Parallel()
	s := newHarmlessSite(9, 40, harmlessTroubles["broken path on a slow site"])
	if loss, _ := s.compare(0, func(w *world) { w.checkOnly = true }); loss > 1 {
		t.Errorf("%.1f points lost", loss)
	}
}

func TestGate_needlessLimitIsShort(t *testing.T) {
	t.Parallel()
	outage := func(w *world) { w.failsUntil = w.now + w.duration }
	for name, tt := range map[string]struct {
		longest time.Duration
		scenario
	}{
		"instant errors and retries": {0, scenario{work: time.Millisecond, load: 0.001, crowd: 0.005, trouble: outage}},
		"errors of a slow site":      {0, scenario{workers: 100, work: 1500 * time.Millisecond, load: 0.2, patience: 10 * time.Second, trouble: outage}},
		"slow recovery from a hang": {25 * time.Second, scenario{workers: 1000, load: 0.0015, trouble: func(w *world) {
			w.pausedUntil = w.now + 10*time.Second
			databaseDelay(1.5, 2)(w)
		}}},
	} {
		if o := newWorld(tt.scenario, 1, 1).run(); o.limited > tt.longest {
			t.Errorf("%s: the limit lasted %s, want at most %s", name, o.limited, tt.longest)
		}
	}
}

// A new visitor's static files overtake a backlog, so its slots expire and the gate sees no slow response. If the gate
// took that time for normal, its trial would admit enough requests to keep the backlog.
func TestGate_trialIsLowDespiteStaticFiles(t *testing.T) {
	t.Parallel()
	s := scenario{
		load: 0.05, files: 20, cached: true, maxWait: 115, patience: 10 * time.Second,
		flood: flood{load: 3, cost: 10, browser: true, cookies: true, patience: 30 * time.Second},
	}
	var trials, high int
	for _, w := range worldsOf(t, s, 3, 100) {
		var watch func()
		watch = func() {
			status := w.nodes[0].gate.Status()
			if status.Phase == Off {
				w.after(Tick, watch)
				return
			}
			trials++
			if status.Limit > float64(2*w.workers) {
				high++
			}
		}
		w.after(onset, watch)
		w.run()
	}
	t.Logf("%d of %d trials began with more than two requests per worker", high, trials)
	if high >= trials/8 {
		t.Error("want fewer than one in eight")
	}
}

func TestGate_trialEndsWithoutRequests(t *testing.T) {
	t.Parallel()
	g := NewGate("n1")
	g.Impose(Decision{Phase: Trial, Limit: minLimit}, 0)
	for now := Tick; now < 2*time.Minute; now += Tick {
		g.Tick(now)
	}
	if g.Phase() != Off {
		t.Errorf("the gate is in phase %d", g.Phase())
	}
}

// A monitor with a short timeout gives up during any burst. The senders of the burst are still willing to wait.
func TestGate_fewImpatientClientsCauseNoRefusals(t *testing.T) {
	t.Parallel()
	for workers, impatient := range map[int]float64{2: 0.06, 100: 0.01} {
		s := scenario{workers: workers, work: time.Second / 2, load: 0.1, duration: 15 * time.Second, patience: 30 * time.Second, trouble: webhooks(1, 14)}
		s.flood = flood{load: impatient, patience: 150 * time.Millisecond}
		if o := newWorld(s, 1, 1).run(); o.limited == 0 || o.refused > 0 {
			t.Errorf("%d workers: %d requests were refused, and the limit lasted %s", workers, o.refused, o.limited)
		}
	}
}

func TestDecision_oneClientCausesNoRefusals(t *testing.T) {
	t.Parallel()
	d := Decision{Phase: Limiting, Age: historyLength, Limit: 2, Target: 1}
	d.step(&traffic{history: history{{Arrived: 20, Answered: 10, Took: 10, Left: 1, Waiting: 9}}})
	if d.Phase != Limiting {
		t.Errorf("one client on a small site has led to phase %d", d.Phase)
	}
}

func TestGate_burstAtOneNode(t *testing.T) {
	t.Parallel()
	var all []outcome
	for seed := range uint64(10) {
		w := newWorld(scenario{load: 0.05, patience: 10 * time.Second, duration: 10 * time.Second, trouble: webhooks(3, 5)}, 3, seed)
		for range 30 {
			w.entrances = append(w.entrances, w.nodes[0])
		}
		all = append(all, w.run())
	}
	if mean, _ := served(all); mean < 95 {
		t.Errorf("%.1f %% of the requests succeeded", mean)
	}
}

// The backend needs 15 s for this burst, and the last sender leaves after 16 s. Idle workers therefore cost requests.
func TestGate_burstThatBarelyFits(t *testing.T) {
	t.Parallel()
	s := scenario{load: 0.05, patience: 10 * time.Second, duration: 7 * time.Second, trouble: func(w *world) {
		sender := &client{addr: w.newAddress(), program: true, visitor: true}
		for range 200 {
			w.after(scale(6*time.Second, w.rand.Float64()), func() {
				q := w.newRequest(sender)
				q.work = scale(300*time.Millisecond, 0.7+0.6*q.luck)
				w.send(q, w.patience)
			})
		}
	}}
	var all []outcome
	for _, w := range worldsOf(t, s, 1, 100) {
		all = append(all, w.run())
	}
	mean, _ := served(all)
	t.Logf("%.1f %% of the requests succeeded", mean)
	if mean < 96 {
		t.Error("want 96 %")
	}
}

func TestGate_longestWait(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		waiter Waiter
		waits  bool
	}{
		"stranger":              {Waiter{Rank: Stranger}, false},
		"browser with a cookie": {Waiter{Rank: Ticketed}, true},
		"webhook":               {Waiter{Rank: Repeated, Stays: true}, true},
		"scraper":               {Waiter{Rank: Heavy, Stays: true}, false},
	} {
		g := NewGate("n1")
		g.Impose(Decision{Phase: Shedding, Limit: 1, Target: minTarget}, 0)
		slot := g.Wait(&Waiter{}, 0)
		slot.Release(Abandoned, 0) // the backend is still working
		tt.waiter.Ready = func(Slot) {}
		g.Wait(&tt.waiter, 0)
		g.Tick(1500 * time.Millisecond)
		if waits := g.Waiting() == 1; waits != tt.waits {
			t.Errorf("%s: waits after 1.5 s = %t", name, waits)
		}
	}
}

func TestCheck_ignoresARareSlowPath(t *testing.T) {
	t.Parallel()
	var c Check
	for now := time.Duration(0); now < 20*time.Second; now += 10 * time.Millisecond {
		if place := c.Enter(0, now); now%time.Second != 0 {
			place.Release(Answered, now)
		}
	}
	if c.Active() {
		t.Error("one slow page load in 100 has started the check")
	}
}

// Each attempt to fill a backend without a queue fails visitors too.
func TestCheck_addsNoPlaceSoonAfterAFailure(t *testing.T) {
	t.Parallel()
	const later = 5 * time.Second
	for result, want := range map[Result]int{Failed: 1, Abandoned: 2} {
		var c Check
		c.Resume(0)
		place := c.Enter(0, 0)
		place.Release(result, 0)
		for range minRound {
			place = c.Enter(0, later)
			place.Release(Answered, later)
		}
		if c.places != want {
			t.Errorf("result %d: %d places, want %d", result, c.places, want)
		}
	}
}

func TestCheck_forgivesABot(t *testing.T) {
	t.Parallel()
	var c Check
	c.Resume(0)
	c.Enter(0, 0) // takes the only place
	for range 2 * maxStrikes {
		place := c.Enter(1, 0)
		place.Release(Failed, 0)
	}
	if place := c.Enter(1, 20*time.Second); !place.Held() {
		t.Error("the bot is still refused 20 s after its failures")
	}
}

// A link checker poses as a browser, keeps no cookies, and loads 12 slow pages at a time.
func TestCheck_makesRoomForALinkChecker(t *testing.T) {
	t.Parallel()
	w := newWorld(scenario{load: 1e-9, settle: 15 * time.Second, duration: 2 * time.Minute}, 1, 1)
	w.checkOnly = true
	var load func()
	load = func() {
		q := w.newRequest(&client{visitor: true})
		q.page = true
		q.free = true
		q.work = scale(4*time.Second, 0.7+0.6*q.luck)
		q.then = func(bool) { w.after(time.Second/2, load) }
		w.send(q, time.Minute)
	}
	for range 12 {
		w.after(onset, load)
	}
	if got := w.run().percent(); got < 90 {
		t.Errorf("%.0f %% of its attempts succeeded after the first 15 s", got)
	}
}
