package admission

import "math"

// This file recognizes the signs of overload in the counts of a pool.

const (
	// Responses are slow if they take minSlow, and slowFactor times as long as normal.
	minSlow    = 0.4 // seconds
	slowFactor = 3

	busyRate   = 32  // responses per second from which a backlog can be recognized without normal counts
	slowdown   = 1.4 // the factor by which a growing backlog lengthens the responses within half a response time
	orderSlack = 1.5 // response times within which all requests of a backlog end
	hopeless   = 10  // seconds of backlog that exceed the default timeout of an auth service

	// A count has grown if it exceeds another by the factor growth. Arrivals must exceed the normal ones by riseFactor
	// and riseDeviations standard deviations, because a page and its images arrive together.
	growth           = 1.2
	riseFactor       = 1.5
	riseDeviations   = 5
	steadyDeviations = 0.5 // standard deviations by which a steady count may grow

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

// ticksOf converts seconds to ticks, rounding up.
func ticksOf(seconds float64) int { return int(math.Ceil(seconds * second)) }

// isSlow reports whether a response time, in seconds, is far above the normal one.
func (t *traffic) isSlow(took float64) bool {
	return took > max(minSlow, slowFactor*t.normal.responseTime())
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
	// The backlog must grow for longer than a response takes, or the responses may just not have arrived yet.
	half := min(max(ticksOf(took/2), latest), historyLength/2)
	early := t.sum(half, 2*half)
	late := t.last(half)
	both := t.last(2 * half)
	grows := both.Answered >= minSamples && both.Arrived > growth*(both.ended()+1)
	steady := late.ended() <= early.ended()+1+steadyDeviations*math.Sqrt(early.ended())
	slowsDown := late.responseTime() > slowdown*early.responseTime()
	// In a backlog, the requests that were held for longer than a response takes have ended by now.
	age := max(ticksOf(orderSlack*took), second)
	inOrder := t.history[min(age, historyLength-1)].Held <= t.last(age).ended()
	known := t.normal.Answered > 0 || late.answerRate() > busyRate // a slow site's first few responses slow down too
	return !t.reluctant && known && t.isSlow(took) && inOrder && steady && slowsDown && grows
}

// loses reports whether more than the given share of the requests fail, while the backends hold others.
func (t *traffic) loses(share float64) bool {
	fails := func(c Counts) bool { return c.Lost+c.Excess > share*(c.ended()+c.Excess+1) }
	return t.last(recently).Held/recently > 1 && fails(t.last(second)) && fails(t.sum(second, recently))
}

// collapses reports whether nearly all requests fail after a long wait. Errors that take the normal time are an outage.
func (t *traffic) collapses() bool {
	return t.loses(nearlyAllLost) && t.isSlow(t.last(recently).responseTime())
}

// suffers reports whether many requests are turned away. For an auth service, actual and imminent timeouts count too.
func (t *traffic) suffers() bool {
	c := t.last(recently)
	if t.reluctant {
		willTimeOut := t.history[0].Held > hopeless*t.sample(second).answerRate() && c.Answered >= minSamples
		return t.loses(manyLost) || willTimeOut
	}
	return t.loses(manyLost) && c.Excess > c.Lost
}
