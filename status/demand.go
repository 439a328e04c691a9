package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
)

const (
	// A rise multiplies the request rate by riseFactor, and reaches minRisenRate requests per second.
	riseFactor   = 3
	minRisenRate = 2
	// minCalmSteps is the number of consecutive steps without failures from which a usual rate is taken.
	minCalmSteps = 4
)

// Demand compares the requests to a pool with those before its trouble began. The zero value means that it is unknown.
type Demand struct {
	// Before and Now are requests per second.
	Before float64 `json:"before"`
	Now    float64 `json:"now"`
	// Accepted is the number of the latest requests that did not fail. A full backend serves some requests or lets them
	// wait, while a broken one fails all of them, however often its clients retry.
	Accepted uint64 `json:"accepted"`
}

func (d Demand) hasRisen() bool { return d.Now >= max(riseFactor*d.Before, minRisenRate) }

// explainsFailures reports whether the backends seem full rather than broken.
func (d Demand) explainsFailures() bool { return d.hasRisen() && d.Accepted >= minFailures }

// riseText describes a demand that has risen.
func (d Demand) riseText() string {
	if d.Before < 1 {
		return fmt.Sprintf("requests rose from under 1 to %.0f per second", d.Now)
	}
	return fmt.Sprintf("requests rose from %.0f to %.0f per second", d.Before, d.Now)
}

// addDemands sets the demand of the pools that fail requests or check cookies.
func (r *Report) addDemands(recorder *timeline.Recorder) {
	r.Demands = map[string]Demand{}
	for id := range r.Traffic[timeline.Pool] {
		course, hasFailed := r.Courses[timeline.Pool][id]
		checkAge, checks := r.CookieChecks[id]
		fails := hasFailed && course.Quiet < freshSteps
		if !fails && !checks {
			continue
		}
		troubleAge := max(checkAge, time.Duration(course.Quiet)*timeline.Step)
		if d, ok := demandOf(recorder, id, troubleAge); ok {
			r.Demands[id] = d
		}
	}
}

// demandOf returns the demand of a pool that was in trouble at the given age. It reports false if the last hour has no
// calm period before that.
func demandOf(recorder *timeline.Recorder, pool string, troubleAge time.Duration) (Demand, bool) {
	q := timeline.Query{Scope: timeline.Pool, ID: pool, Chart: true}
	steps := recorder.Report(q).Steps
	before, ok := calmRate(steps, timeline.Step, troubleAge)
	if !ok {
		q.Hour = true
		before, ok = calmRate(recorder.Report(q).Steps, timeline.LongStep, troubleAge)
	}
	if !ok || len(steps) <= latestSteps {
		return Demand{}, false
	}
	// Requests are counted when they end, so a growing backlog must be added.
	newest := sumOf(steps[0])
	ended := countOf(sumOf(steps[:latestSteps]...))
	arrived := less(ended.Requests+newest[timeline.Running], sumOf(steps[latestSteps])[timeline.Running])
	return Demand{
		Before:   before,
		Now:      float64(arrived) / (float64(latestSteps) * timeline.Step.Seconds()),
		Accepted: less(newest.Requests(), newest[timeline.Failed]) + newest[timeline.Overdue],
	}, true
}

// calmRate returns the requests per second in the last period before minAge in which clients were served. The steps have
// the given length, and are ordered from the newest. It uses the median, because a flood begins before its failures do.
func calmRate(steps []timeline.Packed, length, minAge time.Duration) (float64, bool) {
	var calm []uint64
	var served uint64
	for _, p := range steps[min(int(minAge/length), len(steps)):] {
		s := sumOf(p)
		n := countOf(s)
		isCalm := n.wrong(s[timeline.Overdue]) == 0
		if len(calm) == patternSteps || !isCalm && len(calm) >= minCalmSteps {
			break
		}
		if !isCalm {
			calm = nil
			served = 0
			continue
		}
		calm = append(calm, n.Requests)
		served += n.Requests
	}
	for len(calm) > 0 && calm[len(calm)-1] == 0 { // the pool may be younger than the chart
		calm = calm[:len(calm)-1]
	}
	if len(calm) < minCalmSteps || served < minFailures {
		return 0, false
	}
	slices.Sort(calm)
	return float64(calm[(len(calm)-1)/2]) / length.Seconds(), true
}

func sumOf(steps ...timeline.Packed) *timeline.Sample {
	var sum timeline.Sample
	for _, p := range steps {
		sum.Add(p)
	}
	return &sum
}

// demand returns the sum of the nodes' reports on a pool.
func (r Reports) demand(p *Pool) (sum Demand) {
	for _, report := range r.ByNode {
		d, ok := report.Demands[p.ID]
		if !ok {
			continue
		}
		if _, checks := report.CookieChecks[p.ID]; checks { // only the routes count the requests that the check stops
			d.Now = report.routeRate(p.Routes)
		}
		sum.Before += d.Before
		sum.Now += d.Now
		sum.Accepted += d.Accepted
	}
	return sum
}

// routeRate returns the latest requests per second to the given routes.
func (r *Report) routeRate(routes []string) float64 {
	var sum timeline.Sample
	for _, id := range routes {
		sum.Add(r.Traffic[stats.Route][id])
	}
	return float64(sum[timeline.MilliRate]) / 1000
}
