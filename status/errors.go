package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/timeline"
)

// The thresholds of [Traffic.Errors].
const (
	minFailures     = 5
	warningPercent  = 2
	criticalPercent = 50
	// The thresholds for the last seconds are higher, because their few requests vary more.
	minDeepFailures = 20
	deepPercent     = 75
	// unansweredPercent is higher than warningPercent, because some clients always leave early.
	unansweredPercent = 20

	// busyRequests is the request rate, per minute, at which both thresholds coincide: minFailures failures are exactly
	// warningPercent percent of the requests.
	busyRequests = minFailures * 100 / warningPercent
)

// Count is a number of completed requests, and how many of them failed.
type Count struct {
	Requests, Failed uint64
	Excused          uint64 // failures that a drain or a single broken client caused
	Unanswered       uint64 // requests of stats.Unanswered, without those of a single broken client
	// Doubtful is the number of requests of stats.Doubtful, such as a scanner's or long polls that their clients left. They
	// do not show that other clients get responses.
	Doubtful uint64
}

// conclusive returns the number of requests that show whether clients get responses.
func (c Count) conclusive() uint64 { return c.Requests - min(c.Requests, c.Doubtful) }

func (c Count) exceeds(percent uint64) bool {
	return c.Failed >= minFailures+c.Excused && c.Failed*100 >= c.Requests*percent
}

func (c Count) oftenUnanswered() bool {
	return c.Unanswered >= minFailures && c.Unanswered*100 >= c.conclusive()*unansweredPercent
}

// Traffic is the recent traffic of a route, stream, pool or backend, summed over all nodes.
type Traffic struct {
	Minute, FiveMinutes Count
	Overdue             uint64        // open requests that have waited several seconds for a response
	Doubtful            uint64        // requests of stats.Doubtful in the last minute, without those of a single broken client
	Fast, Slow          time.Duration // the 10th and 90th percentiles of the last minute's durations
	Phase               Phase
	OneClient           bool // all failures were error responses to one client, such as a scanner, and others were served before

	quiet       int    // see Course.Quiet
	servedSince uint64 // see Course.Served
	sparse      bool   // see Finding.Sparse
	stray       bool   // see Finding.Stray
	latest      Count  // see Course.Latest
	deepened    bool   // see Traffic.present
}

// ErrorRate describes traffic with too many failures.
type ErrorRate struct {
	Count
	Level  string // api.LevelWarning or api.LevelCritical
	Period string // such as "the last minute"
}

// Percent returns the share of failed requests.
func (e ErrorRate) Percent() float64 { return min(100*float64(e.Failed)/float64(e.Requests), 100) }

// Errors reports whether too many recent requests to an object of the given kind failed. lbctl and the dashboard both
// use this rule, so they always agree.
//
// It checks the last minute, so a finding appears and clears quickly. With little traffic, one minute may contain too
// few failures, so it then also checks the last five minutes. A backend is never critical, because retries can hide its
// failures from clients. Neither are the failures of one client.
func (t Traffic) Errors(kind string) (ErrorRate, bool) {
	e := ErrorRate{Count: t.Minute, Level: api.LevelWarning, Period: "the last minute"}
	if !e.exceeds(warningPercent) && t.Minute.Requests < busyRequests {
		e.Count, e.Period = t.FiveMinutes, "the last 5 minutes"
	}
	if t.deepened && !e.exceeds(criticalPercent) {
		e.Count = t.latest
		e.Period = "the last 10 s"
	}
	if e.exceeds(criticalPercent) && kind != "backend" && !t.OneClient {
		e.Level = api.LevelCritical
	}
	return e, e.exceeds(warningPercent)
}

// symptom is a finding about the traffic of one object.
type symptom struct {
	Finding
	requests  uint64 // how many requests went wrong
	oneClient bool   // see Traffic.OneClient
}

// Finding reports whether the clients of an object are not served.
func (t Traffic) Finding(kind, id, name string) (api.Finding, bool) {
	s, found := t.symptom(kind, id, name)
	return s.Finding.Finding, found
}

// symptom reports whether the clients of an object are not served. name is the name to show.
func (t Traffic) symptom(kind, id, name string) (symptom, bool) {
	s := symptom{Finding: Unanswered.Finding(kind, id, "", "")}
	noun := "requests"
	switch kind {
	case "backend":
		s.Fix = "check `lbctl show backend " + id + "` and the backend's log, or take it out with `lbctl disable backend " + id + "`"
	case "pool":
		s.Fix = "run `lbctl top` to see which backends are failing"
	case "stream":
		noun = "connections"
	}
	c, period := t.Minute, "the last minute"
	if !c.oftenUnanswered() && c.Requests < busyRequests {
		c, period = t.FiveMinutes, "the last 5 minutes"
	}
	switch e, failed := t.Errors(kind); {
	case failed:
		s.Level, s.Code, s.requests = e.Level, Errors.Name, e.Failed
		s.Text = fmt.Sprintf("%.0f %% of the %s to %s %s failed in %s (%d of %d)", e.Percent(), noun, kind, name, e.Period, e.Failed, e.Requests)
	case c.oftenUnanswered():
		s.requests = c.Unanswered
		s.Text = fmt.Sprintf("%d of %d %s to %s %s ended without a complete response in %s", c.Unanswered, c.conclusive(), noun, kind, name, period)
		if c.Unanswered*100 >= c.conclusive()*criticalPercent && kind != "backend" {
			s.Level = api.LevelCritical
		}
	case t.Overdue >= minFailures && t.Overdue > t.Minute.conclusive():
		s.requests = t.Overdue
		s.Text = fmt.Sprintf("%d %s to %s %s have waited more than 5 s for a response, and %d ended in the last minute", t.Overdue, noun, kind, name, t.Minute.Requests)
	default:
		return s, false
	}
	s.Stale = t.Phase == Dormant
	s.Sparse = t.sparse
	s.Stray = t.stray
	s.Quiet = time.Duration(t.quiet) * timeline.Step
	s.oneClient = t.OneClient
	return s, true
}

// errors returns the findings about traffic. It reports each problem once, for the object that is closest to the cause: a
// backend if only some backends of a pool have it, a pool if several routes and streams share it, and otherwise the route or
// stream. That finding gets the level of the findings that it hides.
func (f Facts) errors() (out []Finding) {
	entrances := map[Object]symptom{}
	for kind, all := range map[string]map[string]Traffic{"route": f.Routes, "stream": f.StreamTraffic} {
		for id, t := range all {
			s, ok := t.symptom(kind, id, f.Names.Of(state.Kind(kind), id))
			if !ok {
				continue
			}
			if kind == "route" && s.Code == Unanswered.Name {
				s.Fix = "check the backends; if the route uses long polling, say so with `lbctl set route " + f.Names.RouteArg(id) + " --timeout-first-byte 10m`"
			}
			entrances[Object{kind, id}] = s
		}
	}
	for _, p := range f.Pools {
		var affected []symptom
		for _, e := range p.entrances() {
			if s, ok := entrances[e]; ok && !s.Hidden {
				affected = append(affected, s)
			}
		}
		causes := f.backendSymptoms(p)
		unusable := p.Usable == 0 && p.Fallback == "" && p.Used() // pools reports that
		whole, poolFails := p.Traffic.symptom("pool", p.ID, f.Names.Pool(p.ID))
		if len(affected) > 0 && !slices.ContainsFunc(affected, func(s symptom) bool { return !s.oneClient }) {
			whole.Level = api.LevelWarning
		}
		if poolFails && whole.Code == Errors.Name {
			whole = f.withClientsSpared(p, whole)
		}
		switch shared := len(causes) == len(p.BackendTraffic); {
		case unusable, shared && len(affected) == 1:
			causes = nil
		case shared && poolFails && (len(causes) > 0 || len(p.Failing) == 0):
			causes = []symptom{whole}
		case len(causes) == 0 && poolFails && len(affected) != 1 && len(p.Failing) == 0:
			causes = []symptom{whole}
		}
		if p.Overload != nil { // its finding explains the clients that gave up
			causes = slices.DeleteFunc(causes, func(s symptom) bool { return s.Code == Unanswered.Name })
		}
		var explained uint64
		for _, c := range causes {
			explained += c.requests
		}
		for _, s := range affected {
			s.Finding = p.withOverloadAdvice(s.Finding, f.Names)
			entrances[s.Object()] = s
			overloaded := p.Overload != nil && s.Code == Unanswered.Name
			if unusable || overloaded || 2*explained >= s.requests {
				s.Hidden = true
				entrances[s.Object()] = s
				if len(causes) > 0 && s.Level == api.LevelCritical {
					causes[0].Level = s.Level
				}
			}
		}
		for _, c := range causes {
			out = append(out, p.withOverloadAdvice(c.Finding, f.Names))
		}
	}
	var rest []Finding
	for s := range maps.Values(entrances) {
		rest = append(rest, s.Finding)
	}
	slices.SortFunc(rest, func(a, b Finding) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID)) })
	return append(rest, out...)
}

// withClientsSpared lowers a pool's errors to a warning if most failed attempts did not reach a client, as when requests have
// waited for a restart.
func (f Facts) withClientsSpared(p Pool, s symptom) symptom {
	var failed uint64
	for _, id := range p.Routes {
		failed += f.Routes[id].mostFailed()
	}
	for _, id := range p.Streams {
		failed += f.StreamTraffic[id].mostFailed()
	}
	if !p.Used() || 2*failed >= s.requests {
		return s
	}
	s.Level = api.LevelWarning
	if failed == 0 {
		s.Text += ", but its own routes served every client"
	}
	return s
}

// mostFailed returns the number of failures in the longest period.
func (t Traffic) mostFailed() uint64 { return max(t.Minute.Failed, t.FiveMinutes.Failed) }

// backendSymptoms returns the symptoms of a pool's usable backends. A backend that is far slower than another, or has far
// more doubtful outcomes, has one too.
func (f Facts) backendSymptoms(p Pool) (out []symptom) {
	const slowFactor, minSlow = 5, time.Second
	fastest, anyCertain := time.Duration(0), false
	for _, t := range p.BackendTraffic {
		if n := t.Minute.Requests; n >= 2*minFailures && t.Minute.Failed*2 < n {
			fastest, anyCertain = min(cmp.Or(fastest, t.Slow), t.Slow), anyCertain || t.Doubtful*5 <= n
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.BackendTraffic)) {
		t := p.BackendTraffic[id]
		s, ok := t.symptom("backend", id, f.label(id))
		switch n := t.Minute.Requests; {
		case ok:
		case n >= minFailures && fastest > 0 && t.Fast >= max(minSlow, slowFactor*fastest):
			s.Code = BackendSlow.Name
			s.Fix = "check the backend's load, or take it out with `lbctl disable backend " + id + "`"
			s.Text = fmt.Sprintf("backend %s is very slow: 90 %% of its requests in the last minute took at least %s, compared with at most %s on another backend of pool %s",
				f.label(id), t.Fast.Round(100*time.Millisecond), max(fastest.Round(time.Millisecond), time.Millisecond), f.Names.Pool(p.ID))
		case anyCertain && t.Doubtful >= minFailures && t.Doubtful*10 >= n*9:
			s.Code = BackendDiffers.Name
			s.Fix = "compare its version and settings with the others', or take it out with `lbctl disable backend " + id + "`"
			s.Text = fmt.Sprintf("backend %s gave a 4xx status or no response to %d of %d requests in the last minute, unlike others in pool %s", f.label(id), t.Doubtful, n, f.Names.Pool(p.ID))
		default:
			continue
		}
		s.Pool = p.ID
		out = append(out, s)
	}
	return out
}
