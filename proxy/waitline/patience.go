package waitline

import (
	"math/bits"
	"slices"
	"time"
)

const (
	// minPatience is the shortest wait after which a client that leaves is taken to have given up.
	minPatience = 100 * time.Millisecond
	// minGaveUp is how many of a queue's last 16 events must be clients that gave up, for the queue to count as overloaded.
	minGaveUp = 4
)

// patience estimates how long the clients of an overloaded queue wait before they give up.
type patience struct {
	events uint16           // 1 for a client that gave up and 0 for a request that got a backend, the latest in the lowest bit
	waits  [5]time.Duration // of the last clients that gave up
	usual  time.Duration    // the median of waits
	until  time.Duration    // the end of the overload
}

func (p *patience) noteDispatched() { p.events <<= 1 }

func (p *patience) noteGaveUp(waited, now time.Duration) {
	if waited < minPatience {
		return
	}
	p.events = p.events<<1 | 1
	copy(p.waits[1:], p.waits[:])
	p.waits[0] = waited
	if now < p.until || bits.OnesCount16(p.events) >= minGaveUp {
		sorted := p.waits
		slices.Sort(sorted[:])
		p.usual = sorted[len(sorted)/2]
		p.until = now + max(2*p.usual, time.Second)
	}
}

// runsOut reports whether a client that has waited for the given time will probably give up before it gets a response. A
// client that has clearly outlasted the others is more patient, so impatient clients can delay it but never starve it.
func (p *patience) runsOut(waited, now time.Duration) bool {
	return now < p.until && waited > p.usual/2 && waited < p.usual*3/2
}
