package admission

import "time"

// Tick is the interval at which the owner of a [Gate] must call [Gate.Tick].
const Tick = time.Second / second

// Ages and windows are counted in ticks.
const (
	second        = 4
	latest        = second / 2 // the shortest window
	recently      = 2 * second // the window over which the current state is judged
	historyLength = 6 * second // the ticks that a gate remembers
)

// Counts describes the requests of one tick, or the sum of several ticks or nodes.
type Counts struct {
	Ticks   float64 `json:"-"`
	Arrived float64 `json:"arrived,omitzero"`
	// Answered and Lost are the requests that were sent to a backend, and ended with or without a response. Took is their
	// total time in seconds.
	Answered float64 `json:"answered,omitzero"`
	Lost     float64 `json:"lost,omitzero"`
	Took     float64 `json:"took,omitzero"`
	// Probes and ProbesTook are the parts of Answered and Took that were admitted under the low limit of a trial or a probe.
	Probes     float64 `json:"probes,omitzero"`
	ProbesTook float64 `json:"probes_took,omitzero"`
	// Left and Refused are the requests that ended in the queue, by the choice of the client or of the gate.
	Left    float64 `json:"left,omitzero"`
	Refused float64 `json:"refused,omitzero"`
	// Excess is the number of requests that a backend or max_connections has turned away at once.
	Excess float64 `json:"excess,omitzero"`
	// Held and Waiting are the requests at the backends and in the queue at the end of the tick.
	Held    float64 `json:"held,omitzero"`
	Waiting float64 `json:"waiting,omitzero"`
}

// add adds the counts of other, multiplied by weight.
func (c *Counts) add(other *Counts, weight float64) {
	c.Arrived += weight * other.Arrived
	c.Answered += weight * other.Answered
	c.Lost += weight * other.Lost
	c.Took += weight * other.Took
	c.Probes += weight * other.Probes
	c.ProbesTook += weight * other.ProbesTook
	c.Left += weight * other.Left
	c.Refused += weight * other.Refused
	c.Excess += weight * other.Excess
	c.Held += weight * other.Held
	c.Waiting += weight * other.Waiting
}

// ratio returns a divided by b, or 0 if b is 0.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

func (c Counts) ended() float64        { return c.Answered + c.Lost }
func (c Counts) arrivalRate() float64  { return ratio(c.Arrived*second, c.Ticks) }
func (c Counts) answerRate() float64   { return ratio(c.Answered*second, c.Ticks) }
func (c Counts) lostShare() float64    { return ratio(c.Lost+c.Excess, c.ended()+c.Excess) }
func (c Counts) responseTime() float64 { return ratio(c.Took, c.ended()) }

// history holds the counts of consecutive ticks, the latest first.
type history [historyLength]Counts

// sum returns the total of the ticks from the age from up to, but not including, the age to.
func (h *history) sum(from, to int) (c Counts) {
	for age := from; age < min(to, len(h)); age++ {
		c.add(&h[age], 1)
		c.Ticks++
	}
	return c
}

// last returns the total of the latest ticks.
func (h *history) last(ticks int) Counts { return h.sum(0, ticks) }

// sample returns the total of at least the given number of latest ticks, and of more until it covers minSamples requests.
func (h *history) sample(ticks int) Counts {
	for ended := h.last(ticks).ended(); ended < minSamples && ticks < historyLength; ticks++ {
		ended += h[ticks].ended()
	}
	return h.last(ticks)
}
