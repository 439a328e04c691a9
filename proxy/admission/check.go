package admission

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The check begins when minSamples page loads are overdue, and at least one for every answeredPerOverdue that were
	// answered. A page load is overdue once it has waited for overdueAfter, and for as long after it has failed.
	overdueAfter       = 3 * time.Second
	answeredPerOverdue = 4
	// checkLasts is the time for which the check continues after it was last needed, and the length of its pause.
	checkLasts = 30 * time.Second
	// The check pauses if more than returnsToPause of returnSample clients come back.
	returnSample   = 16
	returnsToPause = 13

	minRound         = 4                      // responses after which the number of places changes, at least
	placesDivisor    = 2                      // after a failure or a slow round
	placesPerExtra   = 8                      // a fast round adds one place, and one more for this many places
	afterFailure     = 15 * time.Second       // no place is added for this time once the backends were full
	tolerableDelay   = 500 * time.Millisecond // the time that further places may add to the responses of a fast site
	tolerablePercent = 150                    // of the best response time, on a slow site
	maxStrikes       = 3                      // a bot with more strikes needs a place; they fade within checkLasts
	botRise          = 2                      // the multiple of the bots' usual page loads from which a slow one is a strike
)

// Bot identifies a client that names itself, such as a search engine or a monitor. It is 0 for what claims to be a browser.
type Bot uint16

// Check is the cookie check of one pool on one node. It sees only page loads without a cookie. While those wait long, it
// gives them a few places at the backends, and the others must come back with a cookie.
//
// The zero value is ready, and safe for concurrent use. While pages are served, it takes a lock only once per [Tick].
type Check struct {
	active   atomic.Bool
	reviewed atomic.Int64     // the time of the last review
	held     atomic.Int32     // page loads at the backends
	byTick   [64]atomic.Int32 // the same, by the tick in which they began
	answered atomic.Int64     // fades within overdueAfter
	botPages atomic.Int64     // that were answered while the check was not active

	mu          sync.Mutex      // guards the fields below
	failures    []time.Duration // when the recent ones happened, the oldest first
	created     time.Duration
	pausedUntil time.Duration
	refused     uint64
	episode
}

// episode is the state of an active check.
type episode struct {
	since, until time.Duration
	places       int
	frozenUntil  time.Duration // see afterFailure
	refusedAt    time.Duration
	backlogged   bool          // several page loads are overdue without having failed
	before       round         // the overdue page loads that began before the check
	fastest      time.Duration // the lowest mean response time of a round
	sent, back   int           // clients of the current sample
	round        round         // since the number of places was last decided
	botLoads     int
	strikes      map[Bot]float64 // a bot's page loads that were refused, lost or part of a backlog, minus its fast ones
}

// round holds the times of several responses.
type round struct {
	responses int
	took      time.Duration
}

func (r round) with(took time.Duration) round { return round{r.responses + 1, r.took + took} }
func (r round) mean() time.Duration           { return r.took / time.Duration(r.responses) }

// Place is the permission to send one page load without a cookie to the backends. The zero value is no place.
type Place struct {
	check   *Check
	bot     Bot
	limited bool // it was granted under the limit on places
	since   time.Duration
}

// Held reports whether p has been granted and not released.
func (p *Place) Held() bool { return p.check != nil }

// Active reports whether the places are limited.
func (c *Check) Active() bool { return c.active.Load() }

func (c *Check) begunAt(t time.Duration) *atomic.Int32 {
	return &c.byTick[uint(t/Tick)%uint(len(c.byTick))]
}

// Enter returns a place. If that is not held, the client must come back with a cookie.
func (c *Check) Enter(bot Bot, now time.Duration) Place {
	needsPlace := false
	if c.Active() || now-time.Duration(c.reviewed.Load()) >= Tick {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.review(now)
		if bot != 0 {
			c.botLoads++
		}
		if c.Active() && c.backlogged && c.botsHaveRisen(now) { // a fast response cancels the strike
			c.strikes[bot]++
		}
		needsPlace = c.Active() && (bot == 0 || c.strikes[bot] > maxStrikes)
		if needsPlace && int(c.held.Load())+len(c.failures) >= c.places {
			c.strikes[bot]++
			c.until = now + checkLasts
			c.refusedAt = now
			c.sent++
			c.refused++
			return Place{}
		}
	}
	c.begunAt(now).Add(1)
	c.held.Add(1)
	return Place{c, bot, needsPlace, now}
}

// CameBack counts a client that has loaded a page again after it got no place.
func (c *Check) CameBack() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.back++
}

// review begins, pauses or ends the check, at most once per tick.
func (c *Check) review(now time.Duration) {
	elapsed := now - time.Duration(c.reviewed.Load())
	if elapsed < Tick {
		return
	}
	c.reviewed.Store(int64(now))
	c.created = cmp.Or(c.created, now)
	for bot := range c.strikes {
		c.strikes[bot] *= max(1-elapsed.Seconds()/checkLasts.Seconds(), 0)
	}
	answered := c.answered.Add(-int64(float64(c.answered.Load())*min(elapsed.Seconds()/overdueAfter.Seconds(), 1) + 0.5))
	expired, _ := slices.BinarySearch(c.failures, now-overdueAfter)
	c.failures = c.failures[expired:]
	overdue := int(c.held.Load()) + len(c.failures)
	for age := time.Duration(0); age < min(overdueAfter, now+1); age += Tick {
		overdue -= int(c.begunAt(now - age).Load())
	}
	if c.sent >= returnSample {
		if c.back*returnSample > c.sent*returnsToPause { // they are visitors, so the check cannot help
			c.until = now
			c.pausedUntil = now + checkLasts
		}
		c.sent = 0
		c.back = 0
	}
	if overdue >= max(minSamples, int(answered/answeredPerOverdue)) && now >= c.pausedUntil {
		c.extend(now)
	}
	c.backlogged = overdue-len(c.failures) >= minRound
	c.active.Store(now < c.until)
}

// extend begins the check, or keeps it active.
func (c *Check) extend(now time.Duration) {
	if now >= c.until {
		c.episode = episode{since: now, places: 1, strikes: map[Bot]float64{}}
	}
	c.until = now + checkLasts
}

// Resume begins the check, because it was active in the process that this one replaces.
func (c *Check) Resume(now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.extend(now)
	c.active.Store(true)
}

// Release frees the place. It does nothing if p is not held.
func (p *Place) Release(r Result, now time.Duration) {
	c := p.check
	if c == nil {
		return
	}
	p.check = nil
	took := now - p.since
	others := c.held.Add(-1)
	c.begunAt(p.since).Add(-1)
	if r == Answered {
		c.answered.Add(1)
	}
	if r == Answered && p.bot != 0 && !c.Active() {
		c.botPages.Add(1)
	}
	broken := r == Failed && others < minRound && took < tolerableDelay // a full backend would hold several other page loads
	unremarkable := !c.Active() && (r == Answered || broken)
	if r == Unknown || unremarkable {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Active() && r != Answered {
		c.strikes[p.bot]++
	} else if c.Active() && took < overdueAfter {
		c.strikes[p.bot]--
	}
	switch {
	case r != Answered:
		c.failures = append(c.failures, now)
		c.places = max(c.places/placesDivisor, 1)
		c.round = round{}
		if r != Abandoned {
			c.frozenUntil = now + afterFailure
		}
	case p.limited && p.since >= c.since:
		c.measure(took, now)
	case p.since < c.since && took > overdueAfter:
		c.before = c.before.with(took)
	}
}

// botsHaveRisen reports whether bots load clearly more pages than before the check began.
func (c *Check) botsHaveRisen(now time.Duration) bool {
	usual := float64(c.botPages.Load()) * ratio(float64(now-c.since), float64(c.since-c.created))
	return float64(c.botLoads) > botRise*usual+minRound
}

// measure counts a response. After each round, it adds places unless they have made the responses slower.
func (c *Check) measure(took, now time.Duration) {
	if c.before.responses >= minRound && !slower(c.before.mean(), took) { // the site is as slow without load
		c.places = max(c.places, c.before.responses)
		c.fastest = c.before.mean()
	}
	c.before = round{}
	if took > overdueAfter { // a new check would begin with one place again
		c.until = now + checkLasts
	}
	c.round = c.round.with(took)
	if c.round.responses < max(c.places, minRound) {
		return
	}
	mean := c.round.mean()
	c.fastest = min(cmp.Or(c.fastest, mean), mean)
	if slower(mean, c.fastest) {
		c.places = max(c.places/placesDivisor, 1)
	} else if now >= c.frozenUntil {
		c.places += 1 + c.places/placesPerExtra
	}
	c.round = round{}
}

func slower(took, best time.Duration) bool {
	return took > max(best+tolerableDelay, best*tolerablePercent/100)
}

// CheckStatus describes a cookie check for operators.
type CheckStatus struct {
	Active  bool          // it has recently refused a page load
	Since   time.Duration // when it became active
	Refused uint64        // page loads that got no place, since the check was created
}

// Status returns the check's current state.
func (c *Check) Status(now time.Duration) CheckStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return CheckStatus{Active: now < min(c.until, c.refusedAt+checkLasts), Since: c.since, Refused: c.refused}
}
