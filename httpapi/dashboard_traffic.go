package httpapi

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
	"github.com/lbnode/lbnode/status"
)

// rowTraffic is an object's traffic in the last minute.
type rowTraffic struct {
	Requests uint64  `json:"requests,omitempty"`
	Failed   uint64  `json:"failed,omitempty"`
	RPS      float64 `json:"rps,omitempty"` // requests per second over the last 10 seconds
	P95      float64 `json:"p95,omitempty"` // in milliseconds
	Running  uint64  `json:"running,omitempty"`
}

func rowTrafficOf(s *timeline.Sample) rowTraffic {
	return rowTraffic{s.Requests(), s[timeline.Failed], float64(s[timeline.MilliRate]) / 1000, hundredths(ms(s.Quantile(0.95))), s[timeline.Running]}
}

func (t rowTraffic) failedShare() float64 { return float64(t.Failed) / float64(max(t.Requests, 1)) }

func hundredths(f float64) float64 { return math.Round(f*100) / 100 }

// timelineScope returns the stats scope that counts a kind's traffic, or "" if the kind has no traffic.
func timelineScope(kind string) stats.Scope {
	return map[string]stats.Scope{"node": stats.Total, "pool": timeline.Pool, "route": stats.Route, "stream": stats.Stream, "backend": stats.Backend}[kind]
}

// addTraffic adds the traffic of all nodes to rows. It returns the nodes that did not respond.
func (c *call) addTraffic(kind string, rows []*row) (missing []string) {
	scope := timelineScope(kind)
	if scope == "" {
		return nil
	}
	traffic := c.s.recentTraffic(c.r.Context(), scope)
	traffic.addTo(kind, rows)
	return traffic.missing
}

// addTo adds the traffic figures to rows of one kind, and flags the rows that have too many errors or are outliers
// among similar rows.
func (t recentTraffic) addTo(kind string, rows []*row) {
	scope, peers := timelineScope(kind), map[string][]*row{}
	for _, r := range rows {
		if sum, ok := t.sample(r.ID); ok {
			r.rowTraffic = rowTrafficOf(&sum)
			r.markErrors(kind, status.TrafficOf(&sum))
			peers[r.Pool] = append(peers[r.Pool], r)
		}
	}
	if scope == stats.Total || scope == stats.Backend { // compare only nodes and backends; pools and routes serve different workloads
		for _, group := range peers {
			markOutliers(group, scope)
		}
	}
}

// markErrors sets a row's state to "errors" or "unanswered" if GET /health would report that. An existing state that is
// at least as severe is kept, because it usually explains the errors.
func (r *row) markErrors(kind string, t status.Traffic) {
	f, found := t.Finding(kind, r.ID, cmp.Or(r.Name, r.ID))
	if !found || kind == "node" {
		return
	}
	tone := toneWarn
	if f.Level == api.LevelCritical {
		tone = toneBad
	}
	if r.Tone == toneOK || r.Tone == toneIdle && kind == "pool" || r.Tone == toneWarn && tone == toneBad {
		r.setState(tone, f.Code)
		r.Why = f.Text
		if e, failing := t.Errors(kind); failing {
			r.Why = fmt.Sprintf("%.0f %% errors in %s (%d of %d)", e.Percent(), e.Period, e.Failed, e.Requests)
		}
	}
}

// markOutliers marks the nodes and backends that are much slower than the median of their peers, and the nodes that fail
// much more often.
func markOutliers(peers []*row, scope stats.Scope) {
	const (
		minRequests = 20
		factor      = 3
		minShare    = 0.02
		minMillis   = 20
	)
	peers = slices.DeleteFunc(slices.Clone(peers), func(r *row) bool { return r.Requests < minRequests })
	if len(peers) < 2 {
		return
	}
	var shares, times []float64
	for _, r := range peers {
		shares, times = append(shares, r.failedShare()), append(times, r.P95)
	}
	slices.Sort(shares)
	slices.Sort(times)
	share, p95 := shares[(len(peers)-1)/2], times[(len(peers)-1)/2]
	for _, r := range peers {
		switch {
		case r.State == "errors":
		case scope == stats.Total && r.failedShare() >= max(minShare, factor*share):
			r.Outlier = fmt.Sprintf("%.0f %% errors (peers: %.0f %%)", 100*r.failedShare(), 100*share)
		case p95 > 0 && r.P95 >= max(factor*p95, p95+minMillis):
			r.Outlier = fmt.Sprintf("%.0f× slower than its peers", r.P95/p95)
		}
	}
}

// chart is the traffic history of one object. Each series in Lines starts with the newest sample.
type chart struct {
	End      time.Time             `json:"end"`
	Step     float64               `json:"step"` // in seconds
	Lines    map[string][]float64  `json:"lines"`
	Statuses []uint64              `json:"statuses"` // response counts by status class; index 0 counts requests without a response
	Codes    map[string]uint64     `json:"codes"`    // response counts by status line, such as "404 Not Found"
	Errors   map[string]uint64     `json:"errors"`   // error counts by kind
	Nodes    map[string]rowTraffic `json:"nodes"`    // traffic by node ID
	Missing  []string              `json:"missing"`
}

// dashboardChart handles GET /dashboard/chart. A request with kind=node and no ID returns the chart for the whole
// cluster.
func dashboardChart(c *call) (response, error) {
	hour, err := c.params.flag("hour")
	if err != nil {
		return response{}, err
	}
	days, _, err := c.params.number("days", 0, 7)
	if err != nil {
		return response{}, err
	}
	q := timeline.Query{Scope: timelineScope(c.params.get(paramKind)), Chart: true, ID: c.params.get(paramID), Hour: hour}
	only, step := "", timeline.Step
	switch {
	case c.params.get(paramKind) == "site":
		s, err := indexSites(c.s.cfg.Store.View(), nil).findSite(q.ID)
		if err != nil {
			return response{}, err
		}
		q.Scope, q.ID = stats.Route, ""
		for i, r := range s.routes {
			if i == 0 {
				q.ID = r.ID
			} else {
				q.Also = append(q.Also, r.ID)
			}
		}
	case q.Scope == "":
		return response{}, badParam(paramKind, "must be one of node, site, pool, route, stream, backend")
	case q.Scope == stats.Total:
		only, q.ID = q.ID, ""
	}
	if hour {
		step = timeline.LongStep
	}
	now := c.now()
	newest := step // the time that the newest step covers
	if length := time.Duration(days) * 24 * time.Hour; length > 0 {
		step = timeline.StepAt(now.Add(-length), now)
		end := now.Truncate(step).Add(step)
		q.Span, newest = &timeline.Span{From: end.Add(-length), To: end, Step: step}, max(now.Sub(now.Truncate(step)), timeline.Step)
	}
	reports, missing := c.s.cfg.Dashboard.Timelines(c.r.Context(), q)
	if only != "" {
		reports = map[string]timeline.Report{only: reports[only]}
		missing = slices.DeleteFunc(missing, func(id string) bool { return id != only })
	}
	out := chartOf(reports, step, newest)
	out.End, out.Missing = now.Truncate(step), orEmptyList(missing)
	return response{body: out}, nil
}

func chartOf(reports map[string]timeline.Report, step, newest time.Duration) chart {
	out := chart{Step: step.Seconds(), Lines: map[string][]float64{}, Errors: map[string]uint64{}, Nodes: map[string]rowTraffic{}}
	var steps []timeline.Sample
	var all timeline.Sample
	for node, report := range reports {
		steps = append(steps, make([]timeline.Sample, max(len(report.Steps)-len(steps), 0))...)
		var own timeline.Sample
		for i, p := range report.Steps {
			steps[i].Add(p)
			own.Add(p)
			all.Add(p)
		}
		out.Nodes[node] = rowTrafficOf(&own)
		for kind, n := range report.Errors {
			out.Errors[kind] += n
		}
	}
	out.Statuses, out.Codes = all[:timeline.Failed], map[string]uint64{}
	for status, n := range all.Statuses() {
		out.Codes[fmt.Sprint(status, " ", http.StatusText(status))] = n
	}
	for i := range steps {
		s, length := &steps[i], step
		if i == 0 {
			length = newest
		}
		rate := func(n uint64) float64 { return float64(n) / length.Seconds() }
		mean := func(n uint64) float64 { return float64(n) / float64(length/timeline.Step) }
		for name, value := range map[string]float64{
			"requests": rate(s.Requests()), "failed": rate(s[timeline.Failed]), "4xx": rate(s[4]), "in": rate(s[timeline.BytesIn]), "out": rate(s[timeline.BytesOut]),
			"p50": ms(s.Quantile(0.5)), "p95": ms(s.Quantile(0.95)), "p99": ms(s.Quantile(0.99)),
			"running": mean(s[timeline.Running]), "connections": mean(s[timeline.Connections]), "queued": mean(s[timeline.Queued]),
		} {
			out.Lines[name] = append(out.Lines[name], math.Round(value*1e4)/1e4) // one failure per hour must not become 0
		}
	}
	return out
}
