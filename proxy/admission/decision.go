package admission

import "math"

// Phase is the state of a pool's protection. Nodes exchange it as a number.
type Phase uint8

// The phases, in the order in which an overload passes through them.
const (
	Off      Phase = iota // there is no limit
	Trial                 // a low limit tests whether load causes the slowness
	Limiting              // requests above the limit wait, but none is refused or gets a pass
	Shedding              // requests that have waited too long are refused, and visitors get passes
)

const (
	// minTarget is the lowest response time to aim for, in seconds. A shorter one would gain nothing that clients notice.
	minTarget = 0.2
	// minSamples is the number of responses from which a time or a rate is computed.
	minSamples = 8
	// maxTrial limits a trial. It lasts that long only if hardly any request was served without it.
	maxTrial = 60 * second
	// firstTrial limits the first trial on a site that still answers most requests.
	firstTrial = 7 * second
	// minRest and maxRest limit the pause after a failed trial.
	minRest = 15 * second
	maxRest = 600 * second
	// maxBacklog is the number of seconds of work from which requests are refused, even if their clients keep waiting.
	maxBacklog = 5
	// reboundTime is the time for which clients may be making up for a hang.
	reboundTime = 15 * second
	// limitingEnds and sheddingEnds are the times for which a limit must be unnecessary before it ends.
	limitingEnds = 3 * second
	sheddingEnds = 30 * second
	// probeEvery is the shortest time between two probes.
	probeEvery = 10 * second

	// Under a limit, the backends must keep keptRate of their rate without it. The limit ends when the missing responses
	// amount to the requests of maxDebt seconds.
	keptRate = 0.6
	maxDebt  = 2
)

// Decision is the state of the controller that finds a pool's limit. One node advances it, and the others copy it, so
// that any of them can continue.
type Decision struct {
	Phase Phase `json:"phase"`
	Age   int   `json:"age"` // ticks since the phase began
	// Limit is the number of requests that the backends may hold, from all nodes together.
	Limit float64 `json:"limit,omitzero"`
	// Target is the response time to aim for, in seconds. It is twice the time without a backlog, which keeps the
	// backends busy.
	Target float64 `json:"target,omitzero"`
	Quiet  int     `json:"quiet,omitzero"` // ticks for which the limit has been unnecessary
	Risen  bool    `json:"risen,omitzero"` // more requests than normal arrived when the trial began

	Debt  debt  `json:"debt,omitzero"`
	Trial trial `json:"trial,omitzero"`
	Probe probe `json:"probe,omitzero"`
	Rest  rest  `json:"rest,omitzero"`
}

// debt is the cost of a limit. Overloaded backends answer as many requests with a limit as without. Backends that are slow
// for another reason answer fewer, and the limit must then end, whatever their response times suggest.
type debt struct {
	Rate    float64 `json:"rate"`    // responses per second without a limit
	Demand  float64 `json:"demand"`  // requests per second
	Missing float64 `json:"missing"` // responses that the limit has cost
}

// add accounts for a tick.
func (d *debt) add(c Counts) {
	if c.Waiting+c.Refused > 0 {
		d.Missing += keptRate * d.Rate / second
	}
	d.Missing = max(d.Missing-c.Answered, 0)
}

func (d *debt) tooHigh() bool { return d.Missing > maxDebt*d.Demand }

// trial holds the baseline with which a trial is compared.
type trial struct {
	Held    float64 `json:"held"`    // the largest backlog
	Backlog float64 `json:"backlog"` // the seconds of work that the backends held without a limit
	Length  int     `json:"length"`  // the limit on its ticks while most requests are answered
	Slowest float64 `json:"slowest"` // the worst response time without a limit
	Served  float64 `json:"served"`  // the share of the requests that were answered without a limit
	Before  float64 `json:"before"`  // the response time when the trial began
	Tested  int     `json:"tested"`  // ticks since the first response to a request that was admitted under the limit
}

// probe lowers the limit for a moment, to measure the response time without a backlog. Otherwise, the target could only
// follow the times that the limit itself causes, and would drift.
type probe struct {
	Limit float64 `json:"limit,omitzero"` // 0 between probes
	Age   int     `json:"age"`            // ticks since the last probe began or ended
}

// rest is the pause after a failed trial.
type rest struct {
	Ticks  int     `json:"ticks"`
	Least  int     `json:"least"`  // the ticks for which the requests that the trial delayed may still fail
	Held   float64 `json:"held"`   // the backlog for which the trial failed
	Served float64 `json:"served"` // the share of the requests that were answered then
}

// limit returns the limit in effect, and whether it is the low limit of a trial or a probe.
func (d *Decision) limit() (limit float64, low bool) {
	if d.Probe.Limit > 0 {
		return d.Probe.Limit, true
	}
	return d.Limit, d.Phase == Trial
}

// step advances the decision by one tick.
func (d *Decision) step(t *traffic) {
	d.Age++
	d.Debt.add(t.history[0])
	switch {
	case d.Phase == Off:
		d.watch(t)
	case d.Debt.tooHigh():
		d.giveUp()
	case d.Phase == Trial:
		d.judgeTrial(t)
	default:
		d.maintain(t)
	}
}

// watch starts a limit if the pool may be overloaded.
func (d *Decision) watch(t *traffic) {
	held := t.history[0].Held
	if d.Age > maxRest {
		d.Rest = rest{}
	}
	collapsed := d.Rest.Served > 0.5 && t.last(3*second).lostShare() > 0.95
	farWorse := d.Age > d.Rest.Least && (collapsed || held > 2*d.Rest.Held)
	rests := d.Age < d.Rest.Ticks && !farWorse
	switch {
	case rests:
	case t.mayBeOverloaded():
		d.startTrial(t)
	case t.staysAtCeiling():
		d.shedAtCeiling(t)
	}
}

// shedAtCeiling takes over the refusals from max_connections, which treats all clients alike. That costs no responses, so it
// needs no trial.
func (d *Decision) shedAtCeiling(t *traffic) {
	c := t.sample(2 * second)
	*d = Decision{
		Phase:  Shedding,
		Limit:  max(c.meanHeld(), 2),
		Target: max(1.25*c.responseTime(), minTarget),
		Debt:   debt{Rate: c.answerRate(), Demand: c.arrivalRate()},
		Trial:  trial{Held: c.meanHeld(), Served: ratio(c.Answered, c.Arrived)},
		Probe:  probe{Age: probeEvery / 2},
		Risen:  true,
		Rest:   d.Rest,
	}
}

// startTrial sets a limit that would leave the backends without a backlog.
func (d *Decision) startTrial(t *traffic) {
	held := t.history[0].Held
	recent := t.last(second)
	rate := max(recent.answerRate(), t.last(second/2).answerRate())
	normalTime := min(t.normal.responseTime(), recent.responseTime()/slowFactor)
	normalHeld := min(t.normal.meanHeld(), held/slowFactor)
	length := max(firstTrial, ticksOf(2*slowFactor*normalTime))
	if t.reluctant { // the trial begins late, and the backends must first finish their backlog
		length += ticksOf(min(t.backlog(), 2*hopeless))
	}
	if d.Rest.Ticks > 0 { // the rest has paid for a longer trial
		length += d.Age / 10
	}
	*d = Decision{
		Phase: Trial,
		Limit: max(rate*max(normalTime, minTarget/2), 1.5*normalHeld, 2),
		Debt:  debt{Rate: recent.answerRate(), Demand: t.last(2 * second).arrivalRate()},
		Trial: trial{
			Held: held, Backlog: t.backlog(), Length: length, Slowest: recent.responseTime(), Served: 1 - recent.lostShare(),
			Before: t.sample(second).responseTime(),
		},
		Risen: t.risen(),
		Rest:  d.Rest,
	}
}

// judgeTrial keeps the limit if the requests under it are fast, and ends it if they are not.
func (d *Decision) judgeTrial(t *traffic) {
	tr := &d.Trial
	if t.catchesUp() {
		*d = Decision{}
		return
	}
	if tr.Tested > 0 || t.history[0].Probes > 0 {
		tr.Tested++
	}
	draining := t.history[0].Held > 2*(d.Limit+t.nodes)
	if draining && tr.Tested == 0 {
		tr.Slowest = max(tr.Slowest, t.last(second).responseTime())
	}
	tr.Held = max(tr.Held, t.history[0].Held+t.history[0].Waiting)
	c := t.last(2)
	for ticks := 3; c.Probes < minSamples && ticks <= min(d.Age, historyLength); ticks++ {
		c = t.last(ticks)
	}
	took := ratio(c.ProbesTook, c.Probes)
	rate := c.Probes * second / c.Ticks
	measured := c.Probes >= minSamples
	// Slow requests are missing from took until they end, but they hold slots.
	fast := took < tr.Slowest/2.5 && c.meanHeld() < rate*tr.Backlog/2.5
	recent := t.last(4 * second)
	stillServed := recent.Answered > recent.Lost // otherwise, the backends may be finishing abandoned requests
	hadItsChance := stillServed && (draining || tr.Tested > 4*second)
	coped := tr.Served > 0.9 && tr.Slowest < 1.1*tr.Before // nothing was failing or getting worse, so no work is hidden
	tooLong := d.Age > tr.Length && (hadItsChance || coped)
	flows := rate > keptRate*d.Debt.Rate // the first responses are the fastest ones, so the rate must confirm their time
	switch {
	case measured && fast && flows:
		target := 2 * took
		if normal := t.normal.responseTime(); normal > 0 { // took may include the end of the backlog
			target = min(target, max(2*normal, took))
		}
		*d = Decision{
			Phase: Limiting, Target: max(target, minTarget), Limit: d.Limit, Risen: d.Risen,
			Debt:  debt{Rate: max(d.Debt.Rate, keptRate*rate), Demand: d.Debt.Demand},
			Probe: probe{Age: probeEvery / 2},
		}
	case tooLong, tr.Tested > historyLength+ticksOf(tr.Slowest/2), d.Age > d.longestTrial():
		d.giveUp()
	case measured && fast: // the limit leaves workers idle
		d.Limit *= 1.25
	case measured && flows && !draining: // the limit may still leave a backlog
		d.Limit = max(d.Limit*0.85, 2)
	}
}

// longestTrial returns the ticks after which a trial ends even if it costs nothing. Without a rise in requests, the
// abandoned work cannot be much more than the clients were willing to wait for.
func (d *Decision) longestTrial() int {
	if d.Risen {
		return maxTrial
	}
	return min(2*firstTrial+ticksOf(2*d.Trial.Slowest), maxTrial)
}

// giveUp ends a limit that does not help. The rest is long enough that trials cost less than a tenth of the responses.
func (d *Decision) giveUp() {
	cost := int(float64(d.Age) * d.Trial.Served)
	ticks := min(max(minRest, 2*d.Rest.Ticks, 12*cost), maxRest)
	least := minRest/3 + ticksOf(d.Trial.Slowest)
	*d = Decision{Rest: rest{Ticks: ticks, Least: least, Held: d.Trial.Held, Served: d.Trial.Served}}
}

// maintain adjusts a limit that has passed its trial, and ends it when the overload is over.
func (d *Decision) maintain(t *traffic) {
	now := t.history[0]
	d.Quiet++
	queues := now.Waiting > 0 && d.Phase == Limiting
	if queues || now.Refused > 0 || now.Waiting > d.Limit {
		d.Quiet = 0
	}
	// The demand falls slowly, because a node that has just been reloaded has no counts of the earlier requests.
	d.Debt.Demand = max(t.last(historyLength).arrivalRate(), d.Debt.Demand*(1-1.0/historyLength))
	absorbed := d.Quiet > limitingEnds || t.catchesUp()
	switch {
	case d.Phase == Limiting && absorbed, d.Quiet > sheddingEnds:
		*d = Decision{}
	case d.isFutile(t):
		d.giveUp()
	case d.Probe.Limit > 0:
		d.judgeProbe(t)
	default:
		d.Probe.Age++
		d.adjust(t)
	}
}

// isFutile reports whether a limit that has refused nothing yet leaves most admitted requests without a response, and the
// others slow. Its trial has then passed by chance.
func (d *Decision) isFutile(t *traffic) bool {
	c := t.last(historyLength)
	fails := c.Lost >= minSamples && c.Lost > 2*c.Answered && c.responseTime() > 2*d.Target
	return d.Phase == Limiting && d.Age > historyLength && fails
}

// adjust moves the limit toward the target time, once per response time.
func (d *Decision) adjust(t *traffic) {
	period := max(ticksOf(d.Target), 2)
	c := t.sample(period)
	if d.Probe.Age%period != 0 || c.Answered == 0 {
		return
	}
	took := c.responseTime()
	if d.Phase == Limiting && d.cannotCope(t) {
		d.Phase = Shedding
		d.Age = 0
	}
	// Only the slots that produce responses count. Others, such as those of long polls, are a constant part of the limit.
	change := c.answerRate() * (d.Target - took)
	farOff := took > 2*d.Target && d.Probe.Age > 2*period
	due := farOff || d.Probe.Age > max(probeEvery, 16*period)
	switch {
	case due && c.Waiting > 0:
		idle := min(t.idleSlots(), d.Limit)
		d.Probe = probe{Limit: max(idle+(d.Limit-idle)/4*min(d.Target/took, 1), 1)}
	case change < 0:
		d.Limit = max(d.Limit+change/2, d.Limit*0.75, 1)
	case c.Waiting == 0:
	case d.Phase == Shedding: // the requests that more slots admit may be costlier than the others
		d.Limit += min(change/2, d.Limit/5+0.5)
	default:
		d.Limit += min(change*0.7, d.Limit/2+1)
	}
}

// cannotCope reports whether waiting is no longer enough, because clients give up or the queue keeps growing although the
// backends are fully used.
func (d *Decision) cannotCope(t *traffic) bool {
	c := t.last(min(d.Age, 3*second))
	saturated := c.Ticks > 2*second && c.Waiting > 0 && c.responseTime() > 0.75*d.Target
	rebounds := !d.Risen && d.Age < reboundTime
	if !saturated || rebounds || c.Arrived <= c.Answered || d.Debt.Missing > 0 {
		return false
	}
	gaveUp := c.Left + c.Lost
	clientsLeave := gaveUp >= minSamples && gaveUp > c.Arrived*(0.03+t.normal.lostShare())
	backlog := t.history[0].Waiting / c.answerRate()
	grows := backlog > maxBacklog && c.Arrived > 1.1*c.Answered+2*math.Sqrt(c.Answered)
	return clientsLeave || grows || backlog > 4*maxBacklog
}

// judgeProbe ends a probe that has enough responses, and derives the target from their time.
func (d *Decision) judgeProbe(t *traffic) {
	d.Probe.Age++
	c := t.last(d.Probe.Age)
	complete := c.Probes >= 2*minSamples && d.Probe.Age >= 2+ticksOf(2*d.Target)
	if !complete && d.Probe.Age < max(3*second, ticksOf(4*d.Target)) {
		return
	}
	d.Probe = probe{}
	// A time between these bounds may include a backlog that others cause, such as a node that is cut off.
	took := ratio(c.ProbesTook, c.Probes)
	if c.Probes >= 2 && (took < d.Target/2 || took > d.Target) {
		d.Target = max(2*took, minTarget)
	}
}
