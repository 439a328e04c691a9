package events

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/status"
)

const (
	// endAfter is how long a finding must be absent before its end is reported. Surveys are five seconds apart.
	endAfter = 9 * time.Second
	// blindAfter applies to the end of a finding about traffic while a node's traffic is unknown. Such a finding covers
	// at most five minutes.
	blindAfter = 5 * time.Minute
	// maxHold limits how long a minority of failing requests keeps the event of an absent finding open. Those failures
	// then get their own event. Otherwise a site with lasting errors would never report its next outage.
	maxHold = 5 * time.Minute
	// aftermath is how long the failures of an outage can be part of a symptom.
	aftermath = 5 * time.Minute
	// abandonedFor is how long the failures of a pool that has lost its routes can seem recent.
	abandonedFor = 30 * time.Second
)

// maxOpen limits the number of open findings about objects, so that one large outage does not fill the log.
const maxOpen = 500

// Survey is a node's view of the cluster at one time.
type Survey struct {
	status.Diagnosis
	Now    time.Time
	Leads  bool     // the node is the leader; otherwise it has no leader
	Silent []string // the members whose reports are missing or may be incomplete
	// Ask returns the findings of another node. It reports false if they are unknown, and returns no findings for a node
	// that is down.
	Ask func(node string) ([]api.Finding, bool)
}

// Watcher reports the differences between a node's findings and the open findings in a log. It is not safe for
// concurrent use.
//
// An outage shows as several findings in turn, but must start once and end once. So the event of a finding that is no
// longer shown is held open while another finding explains it or its clients still fail, and a held event stands for
// those failures.
type Watcher struct {
	Node string
	Log  *Log

	pending   map[key]change
	heldSince map[key]time.Time // see maxHold
}

// change is a difference that has not been reported yet.
type change struct {
	ends  bool
	since time.Time
}

// Settled reports whether the last survey agreed with the log.
func (w *Watcher) Settled() bool { return len(w.pending) == 0 }

// Reset forgets the unreported differences. Call it when the node stops making surveys.
func (w *Watcher) Reset() {
	w.pending = nil
	w.heldSince = nil
}

// round is the comparison of one survey with the log.
type round struct {
	Survey
	w      *Watcher
	before Watcher // w after the previous round
	all    []Record
	latest map[key]Record
	shown  map[key]bool // the findings that are not hidden
	seen   map[key]bool
	room   int // for further open findings about objects; negative if some were omitted
	// announced holds the worst level of the events that stand for the failures of each route and stream.
	announced map[status.Object]string
	alarmed   map[status.Object]string // see recentAlarm; nil until it is needed
	inOutage  map[status.Object]bool   // see noteOutage
	out       []Record
}

// Observe adds the changes that have lasted long enough to the log, and returns them.
func (w *Watcher) Observe(s Survey) []Record {
	open := w.Log.Open()
	r := round{Survey: s, w: w, before: *w, all: w.Log.All(), seen: map[key]bool{}, room: max(maxOpen-len(open), 0), announced: map[status.Object]string{}}
	r.latest = latestOf(r.all)
	w.pending = map[key]change{}
	w.heldSince = map[key]time.Time{}

	r.shown = map[key]bool{}
	hidden := map[key]bool{}
	for _, f := range s.Findings {
		k := key{f.Code, f.Kind, f.ID}
		r.shown[k] = r.shown[k] || !f.Hidden
		hidden[k] = hidden[k] || f.Hidden
		if status.CodeNamed(f.Code).Role == status.Cause { // it names the fix, so its symptoms add nothing
			r.announce(recordOf(f))
		}
	}
	var absent []Record
	r.inOutage = map[status.Object]bool{}
	for _, e := range open {
		r.noteOutage(e)
		switch {
		case r.shown[keyOf(e)]:
		case hidden[keyOf(e)] || r.holds(e):
			r.announce(e)
		default:
			absent = append(absent, e)
		}
	}
	for _, f := range s.Findings {
		r.start(f)
	}
	if r.room < 0 {
		r.start(status.MoreFindings.Finding("", "", fmt.Sprintf("%d more findings are not reported separately", -r.room), "run `lbctl status`"))
	}
	for _, e := range absent {
		r.end(e)
	}
	return w.Log.Add(r.out...)
}

// holds reports whether the event of an absent finding stays open.
func (r *round) holds(e Record) bool {
	code := status.CodeNamed(e.Code)
	if r.Explained(code, e.object()) {
		return true
	}
	level := FailureLevel(r.Diagnosis, e)
	if level == "" || level == api.LevelCritical {
		return level != ""
	}
	since := cmp.Or(r.before.heldSince[keyOf(e)], r.Now)
	r.w.heldSince[keyOf(e)] = since
	return r.Now.Sub(since) < maxHold
}

// FailureLevel returns how badly the clients fail that an event concerns, or "" if they are served. Stale failures count
// only for a symptom, so that the repair of a pool without traffic is reported soon.
func FailureLevel(d status.Diagnosis, e Record) (level string) {
	role := status.CodeNamed(e.Code).Role
	if role == 0 {
		return ""
	}
	for _, f := range d.Failures(e.entrances(d)) {
		if !f.Stale || role == status.Symptom {
			level = worse(level, f.Level)
		}
	}
	return level
}

// worse returns the more severe of two levels. The first may be empty.
func worse(a, b string) string {
	if a == "" || status.Rank(b) < status.Rank(a) {
		return b
	}
	return a
}

// reportsFailures reports whether an event says that clients fail.
func reportsFailures(e Record) bool {
	role := status.CodeNamed(e.Code).Role
	return role == status.Outage || role == status.Symptom || role == status.Cause
}

// announce lets an event stand for the present failures of its clients, if it has reported that they fail.
func (r *round) announce(e Record) {
	if !reportsFailures(e) {
		return
	}
	level := r.worstLevel(e)
	for _, f := range r.Failures(e.entrances(r.Diagnosis)) {
		r.announced[f.Entrance] = worse(r.announced[f.Entrance], level)
	}
}

// isNews reports whether a symptom says more than the open events do.
func (r *round) isNews(f status.Finding, last Record) bool {
	exceeds := func(level string) bool { return level == "" || status.Rank(f.Level) < status.Rank(level) }
	isReported := last.Type == api.EventStarted && !exceeds(last.Level)
	if f.Stale || f.Undone || isReported {
		return false
	}
	if f.Sparse && !exceeds(r.recentAlarm(f)) { // a stray failure must not bring back the counts of the last outage
		return false
	}
	entrances := r.Entrances(f.Object(), f.Pool)
	if len(entrances) == 0 && (f.Sparse || r.followsRepair()) { // the failures are from the time when the pool was used
		return false
	}
	failures := r.Failures(entrances)
	return len(failures) == 0 || slices.ContainsFunc(failures, func(o status.Failure) bool { return exceeds(r.announced[o.Entrance]) })
}

// followsRepair reports whether a failing change has just been repaired.
func (r *round) followsRepair() bool {
	for k, e := range r.latest {
		if status.CodeNamed(e.Code).Role != status.Cause || r.shown[k] {
			continue
		}
		if e.Type == api.EventStarted || r.Now.Sub(e.Time) < abandonedFor {
			return true
		}
	}
	return false
}

// recentAlarm returns the worst level at which the clients that f concerns were reported as failing, or "". It considers
// the open events of those clients' routes and streams and of the changes that made them fail, and the outages that are
// waiting for their end or have ended lately.
func (r *round) recentAlarm(f status.Finding) (level string) {
	if r.alarmed == nil {
		r.alarmed = map[status.Object]string{}
		for k, e := range r.latest {
			isOpen := e.Type == api.EventStarted
			isEntrance := e.Kind == "route" || e.Kind == "stream"
			isCause := status.CodeNamed(e.Code).Role == status.Cause
			isRecent := r.Now.Sub(e.Time) < aftermath
			if isOpen {
				isRecent = isEntrance || isCause || !r.shown[k]
			}
			if !isRecent || !reportsFailures(e) {
				continue
			}
			for _, entrance := range e.entrances(r.Diagnosis) {
				r.alarmed[entrance] = worse(r.alarmed[entrance], e.Level)
			}
		}
	}
	for _, entrance := range r.Entrances(f.Object(), f.Pool) {
		if other := r.alarmed[entrance]; other != "" {
			level = worse(level, other)
		}
	}
	return level
}

// start reports a finding that is new or has changed its level, once that has lasted.
func (r *round) start(f status.Finding) {
	k := key{f.Code, f.Kind, f.ID}
	if f.Hidden || r.seen[k] {
		return
	}
	r.seen[k] = true
	code := status.CodeNamed(f.Code)
	last := r.latest[k]
	isOpen := last.Type == api.EventStarted
	switch {
	case isOpen && (last.Level == f.Level || !r.mayJudge(last)):
		return
	case code.Role == status.Symptom && !r.isNews(f, last):
		return
	case !isOpen && f.Kind != "" && f.Kind != "node" && f.Kind != "vip":
		r.room--
		if r.room < 0 {
			return
		}
	}
	if !r.lasted(k, change{}, r.startDelay(f)) {
		return
	}
	if f.Fix == "" && f.Requests != "" {
		f.Fix = "run `lbctl show requests` to see why they fail"
	}
	if code == status.NoLeader { // the other nodes may have one
		f.Text = "as seen from " + r.w.Node + ", " + f.Text
	}
	r.report(recordOf(f))
}

// noteOutage marks the routes and streams of an open event about failures, if it is still shown or its clients are served
// again. Otherwise the event is being held, or is about to be replaced.
func (r *round) noteOutage(e Record) {
	if !reportsFailures(e) {
		return
	}
	if r.shown[keyOf(e)] || FailureLevel(r.Diagnosis, e) == "" {
		for _, entrance := range e.entrances(r.Diagnosis) {
			r.inOutage[entrance] = true
		}
	}
}

// startDelay returns how long a finding must last. Backends show the end of an outage at different times, so a warning
// about one of them also waits for as long as that end takes to be reported.
func (r *round) startDelay(f status.Finding) time.Duration {
	code := status.CodeNamed(f.Code)
	if code.Role != status.Symptom || f.Kind != "backend" || f.Level != api.LevelWarning {
		return code.Delay
	}
	if slices.ContainsFunc(r.Entrances(f.Object(), f.Pool), func(o status.Object) bool { return r.inOutage[o] }) {
		return code.Delay + endAfter
	}
	return code.Delay
}

// end reports the end of an absent finding, once that has lasted.
func (r *round) end(e Record) {
	if r.seen[keyOf(e)] || !r.mayJudge(e) || r.restsOnSilentNode(e) {
		return
	}
	if !r.lasted(keyOf(e), change{ends: true}, r.endDelay(e)) {
		return
	}
	if e.Node != r.w.Node && !r.observerAgrees(e) {
		return
	}
	e.Level = r.worstLevel(e)
	e.Type = api.EventEnded
	e.Fix = ""
	r.report(e)
}

// mayJudge reports whether this node may change an open event. A node without a leader may be cut off, so it cannot judge
// what other nodes have observed.
func (r *round) mayJudge(e Record) bool { return r.Leads || e.Node == r.w.Node }

// lasted records a difference, and reports whether it has lasted for the given time.
func (r *round) lasted(k key, c change, wait time.Duration) bool {
	c.since = r.Now
	if earlier, ok := r.before.pending[k]; ok && earlier.ends == c.ends {
		c.since = earlier.since
	}
	r.w.pending[k] = c
	return r.Now.Sub(c.since) >= wait
}

func (r *round) report(e Record) {
	e.Time = r.Now.UTC()
	e.Node = r.w.Node
	if last := r.latest[keyOf(e)].Time; !e.Time.After(last) { // the last observer's clock is ahead
		e.Time = last.Add(time.Millisecond)
	}
	delete(r.w.pending, keyOf(e))
	r.out = append(r.out, e)
}

// worstLevel returns the highest level that an open finding has had, so that its end reaches everyone who was told of it.
func (r *round) worstLevel(open Record) string {
	worst := open.Level
	for _, e := range slices.Backward(r.all) {
		switch {
		case keyOf(e) != keyOf(open):
		case e.Type == api.EventEnded:
			return worst
		default:
			worst = worse(worst, e.Level)
		}
	}
	return worst
}

// restsOnSilentNode reports whether a finding may be absent only because a node has not reported.
func (s Survey) restsOnSilentNode(e Record) bool {
	code := status.CodeNamed(e.Code)
	if code == status.VotersDown || code == status.NodeDown {
		return false
	}
	if e.Kind == "node" {
		return slices.Contains(s.Silent, e.ID)
	}
	return slices.ContainsFunc(e.Nodes, func(node string) bool { return slices.Contains(s.Silent, node) })
}

func (s Survey) endDelay(e Record) time.Duration {
	code := status.CodeNamed(e.Code)
	nodesUnknown := code.FromNodes && len(e.Nodes) == 0
	if len(s.Silent) > 0 && (code.Role == status.Symptom || nodesUnknown) {
		return blindAfter
	}
	return endAfter
}

// observerAgrees reports whether the node that observed the start of a finding no longer sees the finding.
func (s Survey) observerAgrees(e Record) bool {
	findings, known := s.Ask(e.Node)
	return known && !slices.ContainsFunc(findings, func(f api.Finding) bool { return key{f.Code, f.Kind, f.ID} == keyOf(e) })
}
