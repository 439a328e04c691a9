package verdict

import (
	"cmp"
	"math"
	"math/bits"
	"net/http"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/sequential"
	"github.com/lbnode/lbnode/stats/visits"
)

const (
	// minRise is the rise in the share of bad samples from which clients are much worse off.
	minRise = 0.2
	// minSamples is the number of samples that a comparison needs on each side.
	minSamples = 10
	// minTrouble is the time for which a change is observed before it can be blamed, so that a brief disturbance passes.
	minTrouble = 5 * time.Second
	// newest is a log index above those of all changes.
	newest = math.MaxUint64
)

// tally counts samples.
type tally struct{ good, bad int }

func (t *tally) add(tick visits.Tick, groups uint64) {
	t.good += bits.OnesCount64(tick.Good & groups)
	t.bad += bits.OnesCount64(tick.Bad & groups)
}

func (t tally) samples() int { return t.good + t.bad }

// share returns the share of bad samples.
func (t tally) share() float64 { return float64(t.bad) / float64(max(t.samples(), 1)) }

// history holds the ticks of one host from all nodes, oldest first.
type history []visits.Tick

// merge combines the nodes' reports by host. It keeps the numbers of served requests only as far back as all nodes know
// them, because the older ones would make the host look quieter than it was.
func merge(byNode map[string]Report) map[string]history {
	out := map[string]history{}
	horizons := map[string]time.Duration{}
	for _, report := range byNode {
		for host, ticks := range report {
			out[host] = append(out[host], ticks...)
			horizons[host] = min(cmp.Or(horizons[host], visits.Retention), visits.Horizon(ticks))
		}
	}
	for host, h := range out {
		slices.SortFunc(h, func(a, b visits.Tick) int { return cmp.Compare(b.Age, a.Age) })
		for i := 0; i < len(h) && h[i].Age > horizons[host]; i++ {
			h[i].Served = 0
		}
	}
	return out
}

// between returns the ticks whose requests were all routed after the change at index from, and before the change at to.
func (h history) between(from, to uint64) (out history) {
	for _, tick := range h {
		if tick.First >= from && tick.Last < to {
			out = append(out, tick)
		}
	}
	return out
}

func (h history) count(groups uint64) (t tally) {
	for _, tick := range h {
		t.add(tick, groups)
	}
	return t
}

// served returns the groups that have a good sample.
func (h history) served() (groups uint64) {
	for _, tick := range h {
		groups |= tick.Good
	}
	return groups
}

// recent counts the samples of the given period, which it extends until it has enough samples. A bad sample counts for
// the time at which it ended, because a timeout takes longer than a success.
func (h history) recent(groups uint64, period time.Duration, enough int) tally {
	for ; ; period += period / 2 {
		var t tally
		for _, tick := range h {
			if tick.Age > period {
				tick.Good = 0
			}
			if tick.BadAge > period {
				tick.Bad = 0
			}
			t.add(tick, groups)
		}
		if t.samples() >= enough || period > visits.Retention {
			return t
		}
	}
}

// endsInTrouble reports whether at least the given share of the last few samples is bad.
func (h history) endsInTrouble(groups uint64, share float64) bool {
	const few = 8
	var t tally
	for _, tick := range slices.Backward(h) {
		t.add(tick, groups)
		if t.bad >= 2 && t.share() >= share {
			return true
		}
		if t.samples() >= few {
			break
		}
	}
	return false
}

// withoutOutages omits each period of several seconds in which most samples were bad. An outage that has ended says
// nothing about what clients normally receive.
func (h history) withoutOutages(groups uint64) (out history) {
	const minTicks, minLength = 4, 3 * time.Second
	for len(h) > 0 {
		n := slices.IndexFunc(h, func(tick visits.Tick) bool {
			return bits.OnesCount64(tick.Good&groups) > bits.OnesCount64(tick.Bad&groups)
		})
		if n < 0 {
			n = len(h)
		}
		isOutage := n >= minTicks && h[0].Age-h[n-1].Age >= minLength
		end := min(n+1, len(h))
		if isOutage {
			out = append(out, h[n:end]...)
		} else {
			out = append(out, h[:end]...)
		}
		h = h[end:]
	}
	return out
}

// servedIn returns the number of served requests in the period that ended at the given age, and whether it is exact.
func (h history) servedIn(period, end time.Duration) (n float64, exact bool) {
	exact = true
	for _, tick := range h {
		if tick.Age >= end && tick.Age < end+period {
			n += float64(tick.Served)
			exact = exact && tick.Served < visits.MaxServed
		}
	}
	return n, exact
}

// symptom is what the clients of a bad sample received.
type symptom struct {
	status   int // 0 if there was no response
	unrouted bool
}

// symptom returns the most frequent symptom.
func (h history) symptom(groups uint64) (most symptom) {
	counts := map[symptom]int{}
	for _, tick := range h {
		s := symptom{tick.Status, tick.Unrouted}
		counts[s] += bits.OnesCount64(tick.Bad & groups)
		if counts[s] > counts[most] {
			most = s
		}
	}
	return most
}

// isRefusal reports whether the status is the purpose of some protection.
func (s symptom) isRefusal() bool {
	return slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusRequestEntityTooLarge, http.StatusTooManyRequests}, s.status)
}

// comparison compares what the clients of one host received before and after a change.
type comparison struct {
	host          string
	all           history
	before, after history
	usual         history // before, without outages
	// regulars has the groups that were served before the change. Other clients are ignored, because there is nothing to
	// compare them with: they may be scanners that are never served.
	regulars uint64
	was, is  tally
	elapsed  time.Duration // since the change
}

func compare(host string, h history, index uint64, elapsed time.Duration) *comparison {
	c := &comparison{host: host, all: h, before: h.between(0, index), after: h.between(index, newest), elapsed: elapsed}
	c.regulars = c.before.served()
	c.usual = c.before.withoutOutages(c.regulars)
	c.was = c.usual.count(c.regulars)
	c.is = c.after.count(c.regulars)
	return c
}

func (c *comparison) hasBaseline() bool { return c.was.good >= minSamples }

func (c *comparison) rise() float64 { return c.is.share() - c.was.share() }

// currentRise is like rise, for the last few seconds.
func (c *comparison) currentRise() float64 {
	return c.after.recent(c.regulars, 3*time.Second, minSamples/2).share() - c.was.share()
}

// unchanged reports whether clients are evidently served as before. Requests that hang have no outcome yet, and show
// only as fewer served requests.
func (c *comparison) unchanged() bool {
	return c.is.samples() >= minSamples && c.rise() < minRise/2 && c.currentRise() < minRise && !c.servesFewer()
}

// worse reports whether clients are much worse off, and still are. hosts is the number of hosts that are compared for
// the change, each of which could look worse by chance.
func (c *comparison) worse(hosts int) bool {
	if c.elapsed < minTrouble || c.rise() < minRise || c.currentRise() < minRise {
		return false
	}
	var test sequential.Test
	test.Add([2]float64{float64(c.was.samples()), float64(c.is.samples())}, [2]float64{float64(c.was.bad), float64(c.is.bad)})
	if test.Odds() < sequential.RequiredOdds*float64(hosts) {
		return false
	}
	_, countable := c.before.servedIn(visits.Retention, 0)
	return c.widespread() && (c.servesFewer() || !countable)
}

// inherited reports whether the trouble had begun before the change, which may then be an attempt to end it.
// Trouble that an undo has ended does not count, even if the change follows before any request could show the recovery.
func (c *comparison) inherited(undone []episode) bool {
	if c.rise() < minRise {
		return false
	}
	before := slices.DeleteFunc(slices.Clone(c.before), func(tick visits.Tick) bool {
		return slices.ContainsFunc(undone, func(e episode) bool { return e.covers(c.host, tick) })
	})
	return before.endsInTrouble(c.regulars, c.is.share()/2)
}

// episode is the time from a change that made a host fail to its undo, as log indexes.
type episode struct {
	host     string
	from, to uint64
	ended    time.Time
}

func (e episode) covers(host string, tick visits.Tick) bool {
	return host == e.host && tick.Last >= e.from && tick.First < e.to
}

// widespread reports whether the rise remains if every group of clients has one vote, and the worst has none. A single
// group counts only if it is nearly all of the host's traffic, as behind another proxy.
func (c *comparison) widespread() bool {
	var rises []float64
	var last uint64
	for i := range visits.Groups {
		group := uint64(1) << i & c.regulars
		if is := c.after.count(group); is.samples() > 0 {
			rises = append(rises, is.share()-c.usual.count(group).share())
			last = group
		}
	}
	if len(rises) < 2 {
		const nearlyAll = 0.8
		dominant := float64(c.usual.count(last).good) >= nearlyAll*float64(c.was.good)
		return dominant && c.after.served()&^last == 0
	}
	sum := -slices.Max(rises)
	for _, rise := range rises {
		sum += rise
	}
	return sum/float64(len(rises)-1) >= minRise
}

// servesFewer reports whether clearly fewer requests are served than before. That distinguishes a fault from additional
// requests that fail, such as those of a scanner with many addresses, or with the address of a regular client.
func (c *comparison) servesFewer() bool {
	const unfinished = time.Second // the newest ticks still lack their slower requests
	period := (c.elapsed - unfinished - visits.TickLength).Truncate(visits.TickLength)
	oldest := slices.IndexFunc(c.all, func(tick visits.Tick) bool { return tick.Served > 0 })
	if period <= 0 || oldest < 0 {
		return false
	}
	got, _ := c.all.servedIn(period, unfinished)
	known := c.all[oldest].Age + visits.TickLength - c.elapsed
	for _, baseline := range []time.Duration{known, min(known, 15*time.Second)} { // the traffic may have grown recently
		baseline = max(baseline, visits.TickLength)
		had, _ := c.all.servedIn(baseline, c.elapsed)
		scale := float64(period) / float64(baseline)
		expected := had * scale
		deviation := math.Sqrt(expected * (1 + scale))
		if expected-got > max(minRise*expected, 3*deviation) {
			return true
		}
	}
	return false
}
