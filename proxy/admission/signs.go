package admission

import "math"

// This file recognizes the signs of overload in the counts of a pool.

const (
	// A pool is congested if its responses take minSlow and slowFactor times as long as normal, and its backends hold
	// minBacklog of work.
	minSlow    = 0.4 // seconds
	slowFactor = 3
	minBacklog = 1.5 // seconds
	// orderSlack is the multiple of the response time within which all requests of a backlog end.
	orderSlack = 1.5
	// hopeless is the seconds of work behind which a request to an auth service times out by default.
	hopeless = 10

	// A count has grown if it exceeds another by the factor growth. Arrivals must exceed the normal ones by riseFactor
	// and riseDeviations standard deviations, because a page and its images arrive together.
	growth         = 1.2
	riseFactor     = 1.5
	riseDeviations = 5
	// A count is steady if it exceeds an earlier one by at most this number of standard deviations.
	steadyDeviations = 0.5

	// These are shares of the requests that fail. A share below manyLost may be probes with a short timeout.
	manyLost      = 0.2
	nearlyAllLost = 0.9
)

// traffic holds the sum of all nodes' counts for a pool.
type traffic struct {
	history
	normal    Counts // the average tick in normal times; zero if unknown
	reluctant bool   // see Gate.SetReluctant
}

// backlog returns the seconds of work that the backends hold.
func (t *traffic) backlog() float64 {
	return t.history[0].Held / max(t.sample(second).answerRate(), 1)
}

// risen reports whether clearly more requests arrive than normal. That is always so for a new gate under load.
func (t *traffic) risen() bool {
	exceeds := func(c Counts) bool {
		normal := t.normal.Arrived * c.Ticks
		return c.Arrived > riseFactor*normal+riseDeviations*math.Sqrt(normal)+minSamples
	}
	return exceeds(t.last(recently)) || exceeds(t.last(historyLength))
}

// fallsBehind reports whether a backlog keeps growing while the backends work at a steady rate. A burst adds to it only
// once, and backends that are slow for another reason catch up as their responses arrive.
func (t *traffic) fallsBehind() bool {
	took := t.sample(latest).responseTime()
	congested := took > max(minSlow, slowFactor*t.normal.responseTime()) && t.backlog() > minBacklog
	// The backlog must grow for longer than a response takes, or the responses may just not have arrived yet.
	half := min(max(ticksOf(took/2), latest), historyLength/2)
	early := t.sum(half, 2*half)
	late := t.last(half)
	both := t.last(2 * half)
	grows := both.Answered >= minSamples && both.Arrived > growth*(both.ended()+1)
	steady := late.ended() <= early.ended()+1+steadyDeviations*math.Sqrt(early.ended())
	slowsDown := late.responseTime() > growth*early.responseTime()
	// In a backlog, the requests that were held for longer than a response takes have ended by now.
	age := max(ticksOf(orderSlack*took), second)
	inOrder := t.history[min(age, historyLength-1)].Held <= t.last(age).ended()*max(float64(age)/historyLength, 1)
	known := t.normal.Answered > 0 || late.answerRate() > minSamples*second // a slow site's first few responses slow down too
	return !t.reluctant && known && congested && inOrder && steady && slowsDown && grows
}

// loses reports whether more than the given share of the requests fail, while the backends hold others.
func (t *traffic) loses(share float64) bool {
	fails := func(c Counts) bool { return c.Lost+c.Excess > share*(c.ended()+c.Excess+1) }
	c := t.last(recently)
	return c.Lost+c.Excess >= minSamples && c.meanHeld() > 1 && fails(t.last(second)) && fails(t.sum(second, recently))
}

// collapses reports whether nearly all requests fail after a long wait. Errors that take the normal time are an outage.
func (t *traffic) collapses() bool {
	return t.loses(nearlyAllLost) && t.last(recently).responseTime() > max(minSlow, slowFactor*t.normal.responseTime())
}

// suffers reports whether many requests are turned away. For an auth service, timeouts count too, also imminent ones.
func (t *traffic) suffers() bool {
	c := t.last(recently)
	if t.reluctant {
		willTimeOut := t.backlog() > hopeless && c.Answered >= minSamples
		return t.loses(manyLost) || willTimeOut
	}
	return t.loses(manyLost) && c.Excess > c.Lost
}
