package status

import (
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
)

// TrafficScopes lists the types of objects whose traffic a [Report] contains.
func TrafficScopes() []stats.Scope {
	return []stats.Scope{stats.Route, stats.Stream, timeline.Pool, stats.Backend}
}

// Report is what one node contributes to the findings. Nodes exchange it as JSON.
type Report struct {
	Conditions  []Condition      `json:"conditions,omitempty"`
	KeyFailures []KeyFailure     `json:"key_failures,omitempty"`
	Backup      api.BackupStatus `json:"backup"`
	// Overloads holds the pools that are overloaded, by ID.
	Overloads map[string]Overload `json:"overloads,omitempty"`
	// CookieChecks holds the time for which each active cookie check has lasted, by pool ID.
	CookieChecks map[string]time.Duration `json:"cookie_checks,omitempty"`
	// Demands holds the demand of the pools that are in trouble, by ID.
	Demands map[string]Demand `json:"demands,omitempty"`
	// Settings holds the node's settings that must agree between the nodes, by name.
	Settings map[string]string `json:"settings,omitempty"`
	// Releases holds the recent releases of the directories that the node can serve, by root.
	Releases map[string]Releases `json:"releases,omitempty"`
	// Traffic holds the samples of timeline.Report.Minute, by scope and ID.
	Traffic map[stats.Scope]map[string]timeline.Packed `json:"traffic,omitempty"`
	// Courses has an entry for each object in Traffic that has had failures.
	Courses map[stats.Scope]map[string]Course `json:"courses,omitempty"`
}

// Reports holds the reports of all nodes.
type Reports struct {
	ByNode    map[string]Report
	Missing   []string          // the nodes whose traffic is unknown, sorted
	Unchecked []api.MissingNode // the nodes whose other reports are unknown, sorted
	Late      []string          // the nodes that answer heartbeats, but too slowly to deliver their reports; sorted
}

// AddTraffic adds a node's own traffic to r. recorder must read from requests.
func (r *Report) AddTraffic(recorder *timeline.Recorder, requests *stats.Registry) {
	for _, scope := range TrafficScopes() {
		r.SetTraffic(scope, recorder.Report(timeline.Query{Scope: scope}).Minute)
		courses := r.Courses[scope]
		for id := range courses {
			steps := recorder.Report(timeline.Query{Scope: scope, ID: id, Chart: true}).Steps
			if c, ok := courseOf(steps); ok {
				courses[id] = c
			} else {
				delete(courses, id)
			}
		}
		if len(courses) > 0 && scope == stats.Route {
			r.addSuspects(requests)
		}
	}
	r.addDemands(recorder)
}

// SetTraffic sets the samples of one scope. The failures in them count as ongoing, which is all that is known about a node
// that runs 0.4.0 or older.
func (r *Report) SetTraffic(scope stats.Scope, samples map[string]timeline.Packed) {
	if r.Traffic == nil {
		r.Traffic = map[stats.Scope]map[string]timeline.Packed{}
		r.Courses = map[stats.Scope]map[string]Course{}
	}
	r.Traffic[scope] = samples
	r.Courses[scope] = map[string]Course{}
	for id, p := range samples {
		var s timeline.Sample
		s.Add(p)
		if s[timeline.Failed]+s[timeline.Unanswered]+s[timeline.Overdue]+s[timeline.EarlierFailed]+s[timeline.EarlierUnanswered] > 0 {
			r.Courses[scope][id] = Course{Fresh: s[timeline.Failed] + s[timeline.Unanswered] + s[timeline.Overdue]}
		}
	}
}

// addSuspects sets [Course.Suspect] for the routes on which one client has had all the failures that count.
func (r *Report) addSuspects(requests *stats.Registry) {
	courses := r.Courses[stats.Route]
	for id, h := range requests.Handles(stats.Route) {
		c, troubled := courses[id]
		if !troubled {
			continue
		}
		var s timeline.Sample
		s.Add(r.Traffic[stats.Route][id])
		counted := TrafficOf(&s).FiveMinutes
		if client, failures := h.Streak(); failures+counted.Excused >= counted.Failed {
			c.Suspect = client
			courses[id] = c
		}
	}
}

// traffic returns the traffic of one object on all nodes, and reports whether it had any.
func (r Reports) traffic(scope stats.Scope, id string) (Traffic, bool) {
	var sum timeline.Sample
	var courses []Course
	var nodes int
	for _, report := range r.ByNode {
		p, ok := report.Traffic[scope][id]
		if !ok {
			continue
		}
		sum.Add(p)
		nodes++
		if c, ok := report.Courses[scope][id]; ok {
			courses = append(courses, c)
		}
	}
	if nodes == 0 {
		return Traffic{}, false
	}
	t := TrafficOf(&sum)
	t.setPhase(courses)
	if len(courses) == nodes { // the latest requests of a node without failures are unknown
		t.latest = latestOf(courses)
	}
	t.OneClient = oneClient(courses)
	return t, true
}

// AddReports adds the nodes' reports to f, which must already have its pools. It omits the traffic of objects that v lacks.
func (f *Facts) AddReports(v *state.View, r Reports) {
	f.Missing = r.Missing
	f.Unchecked = r.Unchecked
	f.Late = r.Late
	f.Conditions = map[string][]Condition{}
	f.KeyFailures = map[string][]KeyFailure{}
	f.Backups = map[string]api.BackupStatus{}
	f.Settings = map[string]map[string]string{}
	f.Releases = map[string]map[string]Releases{}
	for node, report := range r.ByNode {
		f.Conditions[node] = report.Conditions
		f.KeyFailures[node] = report.KeyFailures
		f.Backups[node] = report.Backup
		f.Settings[node] = report.Settings
		f.Releases[node] = report.Releases
	}
	f.directories = servedDirectories(v)
	f.routesByHost = indexRoutes(v, f.Conditions)
	add := func(to map[string]Traffic, scope stats.Scope, id string) {
		if t, ok := r.traffic(scope, id); ok {
			to[id] = t
		}
	}
	f.Routes = map[string]Traffic{}
	for _, route := range slices.AppendSeq(v.BuiltInRoutes(), v.Routes()) {
		add(f.Routes, stats.Route, route.ID)
	}
	f.StreamTraffic = map[string]Traffic{}
	for s := range v.Streams() {
		add(f.StreamTraffic, stats.Stream, s.ID)
	}
	for i := range f.Pools {
		p := &f.Pools[i]
		p.Overload = r.Overload(p.ID)
		if stored, ok := v.Pool(p.ID); ok {
			p.Protection = stored.OverloadProtection
		}
		p.ChecksCookies = r.checksCookies(p.ID)
		p.Demand = r.demand(p)
		if p.Overload != nil || p.ChecksCookies || p.Demand.hasRisen() {
			p.Host = firstHost(v, p.Routes)
		}
		t, ok := r.traffic(timeline.Pool, p.ID)
		if !ok {
			continue
		}
		p.Traffic = t
		p.BackendTraffic = map[string]Traffic{}
		for _, id := range p.UsableIDs {
			if own, ok := r.traffic(stats.Backend, id); ok {
				p.BackendTraffic[id] = own.within(t)
			}
		}
	}
}

// TrafficOf converts a sample of timeline.Report.Minute. Nodes that run 0.2.0 report only the last minute.
func TrafficOf(s *timeline.Sample) Traffic {
	minute := countOf(s)
	return Traffic{
		Minute: minute,
		FiveMinutes: Count{
			Requests: minute.Requests + s[timeline.EarlierRequests], Failed: minute.Failed + s[timeline.EarlierFailed],
			Excused: minute.Excused + s[timeline.EarlierExcused], Unanswered: minute.Unanswered + s[timeline.EarlierUnanswered],
		},
		Overdue: s[timeline.Overdue], Doubtful: less(s[timeline.Doubtful], s[timeline.DoubtfulExcused]), Fast: s.Quantile(0.1), Slow: s.Quantile(0.9),
	}
}

func countOf(s *timeline.Sample) Count {
	return Count{
		Requests: less(s.Requests(), s[timeline.Empty]), Failed: s[timeline.Failed], Excused: s[timeline.FailedExcused],
		Unanswered: less(s[timeline.Unanswered], s[timeline.UnansweredExcused]), Doubtful: s[timeline.Doubtful],
	}
}

// less returns a minus b, or 0 if b is greater.
func less(a, b uint64) uint64 { return a - min(a, b) }
