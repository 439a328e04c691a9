package health

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Status is one node's opinion of a backend's health.
type Status string

// Values of Status.
const (
	StatusUnknown Status = "unknown" // not enough probes have finished yet
	StatusUp      Status = "up"
	StatusDown    Status = "down"
	StatusDrain   Status = "drain" // healthy, but asking not to be sent new requests
)

// minInterval is the shortest time between two regular probes of a backend.
const minInterval = 100 * time.Millisecond

// policy holds the thresholds and timing of a pool's health check.
type policy struct {
	rise, fall        int16
	interval, timeout time.Duration
}

func policyOf(h state.HealthCheck) policy {
	return policy{
		rise: int16(min(max(h.Rise, 1), math.MaxInt16)), fall: int16(min(max(h.Fall, 1), math.MaxInt16)),
		interval: max(time.Duration(h.Interval), minInterval),
		timeout:  max(time.Duration(h.Timeout), time.Millisecond),
	}
}

// counters tracks a backend's status and its consecutive probe results. The zero value has no status.
type counters struct {
	status Status
	passes int16 // consecutive passed probes that disagree with the current status
	fails  int16 // consecutive failed probes that disagree with the current status
	drains int16 // consecutive probe responses that ask for a drain
}

// after returns the counters updated with one more probe result. A backend with a known status must request a drain
// in p.rise consecutive probes, so that a single stray response has no effect.
func (c counters) after(o outcome, p policy) counters {
	if !o.drain {
		c.drains = 0
		return step(c, o.ok, p)
	}
	c.passes, c.fails = 0, 0
	if c.drains++; c.status == "" || c.status == StatusUnknown || c.drains >= p.rise {
		c.status = StatusDrain
	}
	if c.status == StatusDrain {
		c.drains = 0
	}
	return c
}

// step updates the status for one probe result, using the rise and fall thresholds (consecutive passes and failures).
// If the status is unknown, one pass is enough, so that a new backend gets traffic immediately. Marking it down still
// requires the full fall threshold, because the backend may just be starting.
func step(c counters, ok bool, p policy) counters {
	if c.status == "" {
		c.status = StatusUnknown
	}
	if ok {
		c.fails = 0
		c.passes++
		if c.status == StatusUnknown || c.passes >= p.rise {
			c.status = StatusUp
		}
		if c.status == StatusUp {
			c.passes = 0
		}
		return c
	}
	c.passes = 0
	c.fails++
	if c.fails >= p.fall {
		c.status = StatusDown
	}
	if c.status == StatusDown {
		c.fails = 0
	}
	return c
}

// inDoubt reports whether the status is unknown or the latest probes contradict it.
func (c counters) inDoubt() bool {
	return c.status == "" || c.status == StatusUnknown || c.passes > 0 || c.fails > 0 || c.drains > 0
}

// pause returns the time until the next probe, before jitter. It is a quarter of the interval while the status is
// unknown or the latest probes contradict it.
func (c counters) pause(p policy) time.Duration {
	if c.inDoubt() {
		return p.fast()
	}
	return p.interval
}

func (p policy) fast() time.Duration { return min(max(p.interval/4, minInterval), p.interval) }

func defaultJitter() float64 { return rand.Float64() }
