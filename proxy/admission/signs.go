package admission

import "math"

// This file recognizes the signs of overload in the counts of a pool.

const (
	// A pool is congested if its responses take minSlow seconds and slowFactor times as long as normal, and its backends
	// hold minHeld requests that amount to minBacklog seconds of work.
	minSlow    = 0.4
	slowFactor = 3
	minHeld    = 8
	minBacklog = 1.5

	// With fewer than minEvidence responses in the history, a backlog may be chance, so the responses must be painfully slow.
	minEvidence = 48
	painful     = 3 // seconds
	// A surge that leaves more than floodHeld requests at the backends is no chance, however few responses there are.
	floodHeld = 32

	// surgeFactor is the rise in requests that makes load the likely cause of congestion.
	surgeFactor = 1.5

	// hopeless is the number of seconds of work behind which a request to an auth service times out by default.
	hopeless = 10

	// ceilingTicks is the time for which max_connections must refuse requests in every second. A burst can touch two seconds.
	ceilingTicks = 3 * second
)

// traffic holds the sum of all nodes' counts for a pool.
type traffic struct {
	history
	normal    Counts // the average tick in normal times; zero if unknown
	nodes     float64
	reluctant bool // see Gate.SetReluctant
}

// backlog returns the seconds of work that the backends and the queues hold.
func (t *traffic) backlog() float64 {
	now := t.history[0]
	return (now.Held + now.Waiting) / max(t.last(second).answerRate(), 1)
}

// idleSlots returns how many slots are normally held by requests that outlast them, such as long polls.
func (t *traffic) idleSlots() float64 { return max(t.normal.meanHeld()-t.normal.Took*second, 0) }

func (t *traffic) congested() bool {
	least := minSlow
	flooded := t.history[0].Held > floodHeld && t.surges()
	if t.last(historyLength).Answered < minEvidence && !flooded {
		least = painful
	}
	c := t.sample(second / 2)
	slow := c.ended() >= minSamples && c.responseTime() > max(least, slowFactor*t.normal.responseTime())
	return slow && t.history[0].Held >= minHeld && t.backlog() > minBacklog && !t.overtakes()
}

// overtakes reports whether responses pass requests that the backends have held for longer, such as new long polls. In a
// backlog, the requests that were held two response times ago would have ended by now.
func (t *traffic) overtakes() bool {
	age := max(ticksOf(2*t.sample(second).responseTime()), second)
	return age < historyLength && t.history[age].Held > t.last(age).ended()
}

// surges reports whether far more requests arrive than normal, and the backends are working at least at their normal rate.
func (t *traffic) surges() bool {
	c := t.last(second)
	normal := t.normal.arrivalRate()
	return normal > 0 && c.Arrived > surgeFactor*normal+math.Sqrt(normal) && c.Answered > t.normal.answerRate()
}

// risen reports whether clearly more requests arrive than normal. The margin is wide, because a page and its
// images arrive together.
func (t *traffic) risen() bool {
	exceeds := func(c Counts) bool {
		normal := t.normal.Arrived * c.Ticks
		return c.Arrived > 1.25*normal+5*math.Sqrt(normal)+minHeld
	}
	return exceeds(t.last(2*second)) || exceeds(t.last(historyLength))
}

// fallsBehind reports whether requests have arrived faster than they ended, by the given factor, throughout the latest
// ticks, while the backends worked at a steady rate. A burst does that only once,
// and backends that are slow for another reason catch up as their responses arrive.
func (t *traffic) fallsBehind(ticks int, factor float64) bool {
	early := t.sum(ticks/2, ticks)
	late := t.last(ticks / 2)
	grows := func(c Counts) bool { return c.Arrived > factor*c.ended()+2 }
	steady := early.Answered > 0 && late.Answered <= 1.15*early.Answered+math.Sqrt(early.Answered)
	slowsDown := late.responseTime() > 1.15*early.responseTime()
	return steady && slowsDown && grows(early) && grows(late)
}

// wasSlow reports whether responses were already slow in the earlier half of the latest ticks. If not, the slowness may have
// come in one step, as when a database slows down.
func (t *traffic) wasSlow(ticks int) bool {
	early := t.sum(ticks/2, ticks)
	return early.Answered >= minSamples && early.responseTime() > max(minSlow, 2*t.normal.responseTime())
}

// catchesUp reports whether the backlog is clearly shrinking, and will soon be gone.
func (t *traffic) catchesUp() bool {
	c := t.last(second)
	var peak float64
	for _, tick := range t.history {
		peak = max(peak, tick.Held+tick.Waiting)
	}
	now := t.history[0].Held + t.history[0].Waiting
	return c.Answered > c.Arrived && now < 0.75*peak && t.backlog() < minBacklog
}

// staysAtCeiling reports whether a rise in requests keeps the backends at max_connections, which prevents a backlog.
func (t *traffic) staysAtCeiling() bool {
	for age := 0; age < ceilingTicks; age += second {
		c := t.sum(age, age+second)
		if !c.exceedsCeiling() || c.Answered == 0 {
			return false
		}
	}
	return t.risen()
}

// losesRequests reports whether more than a fifth of the requests get no response, or the next ones will time out. Fewer
// lost requests may be probes with a short timeout.
func (t *traffic) losesRequests() bool {
	recent := t.last(second)
	many := t.last(historyLength).Lost >= minSamples && recent.Lost > recent.Answered/4
	rate := max(t.last(2*second).answerRate(), t.last(historyLength).answerRate())
	return many || t.history[0].Held > hopeless*rate
}

// mayBeOverloaded reports whether clients suffer in a way that load could explain.
func (t *traffic) mayBeOverloaded() bool {
	recent := t.last(2 * second)
	collapsed := recent.Lost >= minHeld && recent.lostShare() > (9+t.normal.lostShare())/10
	switch {
	case t.catchesUp(), t.reluctant && !t.losesRequests():
		return false
	case collapsed:
		return recent.responseTime() > minSlow
	case !t.congested():
		return false
	case !t.risen(): // the backends have slowed down, and a trial would probably cost responses for nothing
		return false
	case t.reluctant: // the backlog has grown for so long that its growth is hard to see
		return true
	}
	// The backlog must grow for longer than a response takes, or the responses may just not have arrived yet.
	window := min(2*ticksOf(t.last(second).responseTime()/2), historyLength)
	if !t.surges() {
		short := max(window, second)
		long := max(window, 4*second)
		steep := t.last(second).Answered >= 2*minSamples && t.wasSlow(short) && t.fallsBehind(short, 2.5)
		stillSlowsDown := t.last(long/4).responseTime() > 1.1*t.sum(long/4, long/2).responseTime()
		gradual := stillSlowsDown && t.wasSlow(long) && t.fallsBehind(long, 1.2)
		return steep || gradual
	}
	// A scraper with a fixed number of connections leaves a backlog that does not grow.
	lasts := t.sum(2*second, 3*second).meanHeld() > minBacklog*recent.answerRate() && recent.responseTime() > painful
	normal := 4 * t.normal.answerRate()
	standing := lasts && t.last(4*second).Answered > surgeFactor*normal+2*math.Sqrt(normal)
	return standing || t.fallsBehind(max(window, second), 1.2)
}
