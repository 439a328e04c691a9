package diagnose

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lbnode/lbnode/api"
)

// The thresholds of [Traffic.Errors].
const (
	minFailures     = 5
	warningPercent  = 2
	criticalPercent = 50

	// busyRequests is the request rate, per minute, at which both thresholds coincide: minFailures failures are exactly
	// warningPercent percent of the requests.
	busyRequests = minFailures * 100 / warningPercent
)

// Count is a number of completed requests, and how many of them failed.
type Count struct {
	Requests, Failed uint64
}

func (c Count) exceeds(percent uint64) bool {
	return c.Failed >= minFailures && c.Failed*100 >= c.Requests*percent
}

// Traffic is the recent traffic of a route, pool or backend, summed over all nodes.
type Traffic struct {
	Minute, FiveMinutes Count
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
// failures from clients.
func (t Traffic) Errors(kind string) (ErrorRate, bool) {
	e := ErrorRate{Count: t.Minute, Level: api.LevelWarning, Period: "the last minute"}
	if !e.exceeds(warningPercent) && t.Minute.Requests < busyRequests {
		e.Count, e.Period = t.FiveMinutes, "the last 5 minutes"
	}
	if e.exceeds(criticalPercent) && kind != "backend" {
		e.Level = api.LevelCritical
	}
	return e, e.exceeds(warningPercent)
}

// errors returns a finding for each route, pool and backend with too many failed requests.
func (f Facts) errors() (out []api.Finding) {
	add := func(kind, id string, t Traffic, fix string) {
		if e, ok := t.Errors(kind); ok {
			name := id
			if kind == "backend" {
				name = f.label(id)
			}
			out = append(out, api.Finding{
				Level: e.Level, Code: "errors", Kind: kind, ID: id, Fix: fix,
				Text: fmt.Sprintf("%.0f %% of the requests to %s %s failed in %s (%d of %d)", e.Percent(), kind, name, e.Period, e.Failed, e.Requests),
			})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(f.Routes)) {
		add("route", id, f.Routes[id], "run `lbctl show stats` to see the errors by kind, route and backend")
	}
	for _, p := range f.Pools {
		add("pool", p.ID, p.Traffic, "run `lbctl top` to see which backends are failing")
		for _, id := range p.backendsToName() {
			add("backend", id, p.BackendTraffic[id], "run `lbctl show backend "+id+"` to see its last error")
		}
	}
	return out
}

// backendsToName returns the backends whose high error rates should be reported individually. It returns nil if all of
// the pool's backends are failing and the pool itself is reported.
func (p Pool) backendsToName() (ids []string) {
	for id, t := range p.BackendTraffic {
		if _, failing := t.Errors("backend"); failing {
			ids = append(ids, id)
		}
	}
	if _, covered := p.Traffic.Errors("pool"); covered && len(ids) == len(p.BackendTraffic) {
		return nil
	}
	slices.Sort(ids)
	return ids
}
