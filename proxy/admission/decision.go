package admission

// Phase is the state of a pool's protection. Nodes exchange it as a number.
type Phase uint8

// The phases, in the order in which an overload passes through them.
const (
	Off      Phase = iota // there is no limit
	Trial                 // a low limit tests whether load causes the slowness
	Limiting              // requests above the limit wait, but none is refused or gets a pass
	Shedding              // requests that have waited too long are refused, and visitors get passes
)

// These are in ticks.
const (
	trialLasts   = 7 * second // after its first response
	maxTrial     = 60 * second
	minRest      = 3 * second  // after a failed trial
	limitingEnds = 3 * second  // after the queue was last needed
	sheddingEnds = 30 * second // after the last refusal
	probeEvery   = 10 * second
	probeLasts   = 1 * second // in addition to the time for its backlog to end
)

const (
	minSamples   = 8    // requests from which a time or a rate is computed
	minLimit     = 3    // requests, in a trial
	normalRoom   = 1.5  // a trial admits at least this multiple of the requests that the backends normally hold
	minTarget    = 0.2  // seconds; a shorter response time would gain nothing that clients notice
	acceptable   = 1    // seconds of response time with which a trial passes, if requests failed without it
	headroom     = 2    // the target, as a multiple of the response time without a backlog
	speedup      = 2.5  // the factor by which a trial must shorten the responses
	minSpeedup   = 1.5  // the factor below which a trial ends early
	gain         = 0.5  // the share of the distance from the target that one change corrects
	minGaveUp    = 4    // clients, before any request is refused
	smallLimit   = 4    // requests, which are too few to be a backlog
	maxStep      = 1.25 // the factor by which a limit changes at once
	probePeriods = 16   // response times between two probes, at least
	probeShare   = 0.25 // of the limit
	gaveUpShare  = 0.03 // of the clients, in addition to the normal share, from which requests are refused
	restFactor   = 20   // ticks of rest for each tick of responses that a failed trial may have cost

	// Under a limit, the backends must keep the share keptRate of their rate without it. The limit ends when the missing
	// responses amount to the requests of maxDebt seconds.
	keptRate = 0.6
	maxDebt  = 2
)

// Decision is the state of the controller that finds a pool's limit. One node advances it, and the others copy it, so
// that any of them can continue.
type Decision struct {
	Phase  Phase   `json:"phase"`
	Age    int     `json:"age"`                 // ticks since the phase began
	Limit  float64 `json:"limit,omitzero"`      // requests that the backends may hold, from all nodes together
	Target float64 `json:"target,omitzero"`     // the response time to aim for, in seconds
	Quiet  int     `json:"quiet,omitzero"`      // ticks for which the limit has been unnecessary
	Rest   int     `json:"rest_ticks,omitzero"` // the pause after a failed trial

	Debt  debt  `json:"debt,omitzero"`
	Trial trial `json:"trial,omitzero"`
	Probe probe `json:"probe,omitzero"`
}

// debt is the cost of a limit. Overloaded backends answer as many requests with a limit as without. Backends that are slow
// for another reason answer fewer, and the limit must then end, whatever their response times suggest.
type debt struct {
	Rate    float64 `json:"rate"`    // responses per second without a limit
	Demand  float64 `json:"demand"`  // requests per second
	Missing float64 `json:"missing"` // responses that the limit has cost
}

// trial holds the baseline with which a trial is compared.
type trial struct {
	Slowest float64 `json:"slowest"` // the worst response time without a limit
	Served  float64 `json:"served"`  // the share of the requests that were answered without a limit
	Tested  int     `json:"tested"`  // ticks since the first response to a request that was admitted under the limit
}

// probe lowers the limit for a moment, to measure the response time without a backlog.
type probe struct {
	Limit float64 `json:"limit,omitzero"` // 0 between probes
	Age   int     `json:"age"`            // ticks since the last probe began or ended
}

// step advances the decision by one tick.
func (d *Decision) step(t *traffic) {
	d.Age++
	now := t.history[0]
	if now.Waiting+now.Refused > 0 {
		d.Debt.Missing += keptRate * d.Debt.Rate / second
	}
	d.Debt.Missing = max(d.Debt.Missing-now.Answered, 0)
	switch {
	case d.Phase == Off:
		d.watch(t)
	case d.Debt.Missing > maxDebt*d.Debt.Demand:
		d.giveUp()
	case d.Phase == Trial:
		d.judgeTrial(t)
	default:
		d.maintain(t)
	}
}

// watch starts a trial if clients suffer in a way that load could explain. Its limit leaves the backends no backlog.
func (d *Decision) watch(t *traffic) {
	rested := d.Age >= d.Rest
	wasServing := d.Age > minRest && d.Trial.Served > keptRate
	collapsed := (rested || wasServing) && t.collapses()
	flooded := rested && t.risen() && (t.suffers() || t.fallsBehind())
	if !collapsed && !flooded {
		return
	}
	c := t.sample(second)
	normalTime := min(t.normal.responseTime(), c.responseTime()/slowFactor)
	*d = Decision{
		Phase: Trial,
		Limit: max(c.answerRate()*max(normalTime, minTarget/headroom), normalRoom*t.normal.Held, minLimit),
		Debt:  debt{Rate: c.answerRate(), Demand: t.last(recently).arrivalRate()},
		Trial: trial{Slowest: c.responseTime(), Served: 1 - c.lostShare()},
	}
	if t.suffers() {
		d.Trial.Slowest = max(d.Trial.Slowest, speedup*acceptable)
	}
}

// judgeTrial keeps the limit if the requests under it are fast, and ends it if they are not.
func (d *Decision) judgeTrial(t *traffic) {
	tr := &d.Trial
	if tr.Tested > 0 || t.history[1].Probes > 0 { // the first responses have waited for the end of the backlog
		tr.Tested++
	} else if d.Debt.Missing == 0 && t.history[0].Answered*second > keptRate*d.Debt.Rate { // a backlog drains at full speed
		tr.Slowest = max(tr.Slowest, t.last(second).responseTime())
	}
	var c Counts
	for ticks := 1; c.Probes < minSamples && ticks <= min(tr.Tested, historyLength); ticks++ {
		c = t.last(ticks)
	}
	took := ratio(max(c.ProbesTook, min(c.Held, d.Limit*c.Ticks)/second), c.Probes) // slow requests count before they end
	enough := c.Probes >= minSamples
	fast := c.Probes > 1 && took < tr.Slowest/speedup
	flows := c.Probes*second > keptRate*d.Debt.Rate*c.Ticks // the fast responses come first, so the rate must confirm their time
	staysSlow := enough && tr.Tested > recently && took > tr.Slowest/minSpeedup
	switch {
	case enough && fast && flows:
		d.Debt.Missing = 0 // the backends were finishing abandoned requests
		*d = Decision{Phase: Limiting, Target: max(headroom*took, minTarget), Limit: d.Limit, Debt: d.Debt, Trial: *tr}
	case staysSlow, tr.Tested > trialLasts, d.Age > maxTrial:
		d.giveUp()
	case fast && (enough || d.Limit < smallLimit): // the limit leaves workers idle
		d.Limit *= maxStep
	}
}

// giveUp ends a limit that does not help.
func (d *Decision) giveUp() {
	*d = Decision{Rest: max(minRest, int(restFactor*float64(min(d.Age, maxTrial))*d.Trial.Served)), Trial: d.Trial}
}

// maintain adjusts a limit that has passed its trial, and ends it when the overload is over.
func (d *Decision) maintain(t *traffic) {
	now := t.history[0]
	d.Quiet++
	d.Probe.Age++
	d.Debt.Demand = max(d.Debt.Demand, t.last(historyLength).arrivalRate())
	queues := now.Waiting > 0 && d.Phase == Limiting
	if queues || now.Refused > 0 {
		d.Quiet = 0
	}
	switch {
	case d.Phase == Limiting && d.Quiet > limitingEnds, d.Quiet > sheddingEnds:
		*d = Decision{}
	case d.Phase == Limiting && d.clientsGiveUp(t):
		d.Phase = Shedding
		d.Age = 0
	case d.Probe.Limit == 0:
		d.adjust(t)
	case d.Probe.Age >= probeLasts+ticksOf(headroom*d.Target):
		if c := t.last(d.Probe.Age); c.Probes > 0 {
			d.Target = max(headroom*c.ProbesTook/c.Probes, minTarget)
		}
		d.Probe = probe{}
	}
}

// clientsGiveUp reports whether waiting is no longer enough, although the backends are fully used.
func (d *Decision) clientsGiveUp(t *traffic) bool {
	c := t.last(d.Age)
	saturated := d.Age > recently && c.responseTime() > d.Target/maxStep && d.Debt.Missing == 0
	gaveUp := c.Left + c.Lost
	return saturated && c.Arrived > c.Answered && gaveUp >= minGaveUp && gaveUp > c.Arrived*(gaveUpShare+t.normal.lostShare())
}

// adjust moves the limit toward the target time, once per response time.
func (d *Decision) adjust(t *traffic) {
	period := max(ticksOf(d.Target), latest)
	c := t.sample(period)
	if d.Probe.Age%period != 0 || c.Answered == 0 {
		return
	}
	// Only the slots that produce responses count. Others, such as those of long polls, are a constant part of the limit.
	change := gain * c.answerRate() * (d.Target - c.responseTime())
	due := d.Phase == Shedding && d.Probe.Age > max(probeEvery, probePeriods*period)
	switch {
	case c.Waiting > 0 && due:
		d.Probe = probe{Limit: max(d.Limit*probeShare, 1)}
	case change < 0 && d.Phase == Shedding && d.Debt.Missing > 0: // the backlog has another source, such as a cut-off node
	case change < 0 && d.Phase == Shedding:
		d.Limit = max(d.Limit+change, d.Limit/maxStep, 1)
	case change < 0 && d.Limit < smallLimit: // the trial has measured cheaper requests
		d.Target = c.responseTime() * maxStep
	case c.Waiting > 0 && d.Phase == Shedding: // further slots may admit costlier requests
		d.Limit = min(d.Limit+change, d.Limit*maxStep)
	case c.Waiting > 0: // a burst needs all the capacity
		d.Limit += max(change, 0)
	}
}
