//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// A lane runs the steps and the clients of one site.
type lane struct {
	lab      *lab
	name     plan.Lane
	timeline timeline
	sessions sessions
	outage   outage
	guest    *client

	openVerdicts openVerdicts

	addresses atomic.Int64              // the number of clients so far
	restores  atomic.Int64              // counts the starts and ends of the restores that may end sessions
	stepBegan atomic.Pointer[time.Time] // nil between the steps
	busy      atomic.Bool               // it has steps to run
	// changedForWorse is set once a change has refused a client that was served before.
	changedForWorse atomic.Bool
	// failedEarly is set once a connection has failed on a stream that was still being set up.
	failedEarly atomic.Bool
	// lost is set once the cluster's site differs from the operator's. The lane then stops.
	lost atomic.Bool
	// needsFile makes the operator apply the site's file before the next step, as after an upgrade (docs/runbooks/upgrade.md).
	needsFile atomic.Bool

	// Only the lane's steps use these.
	site    plan.Site
	settled time.Time // when site became the only valid version
	undo    *undo     // for the last change
	repeat  func() (*operator, reply)
	// rebuiltByPrevious is set once the site was rebuilt while a node ran the previous release.
	rebuiltByPrevious bool
	// statedInherited is set once a command has given a path a value that it already inherited.
	statedInherited bool
	filed           *plan.Site // the file that the step reapply applies
	lastDocument    string     // the contents of the lane's file
	fileReverted    bool       // the last reapply went back to an older version of the file
	probes          map[string]*client
	stolen          []*client // see sessionHolders
	probedAt        time.Time
	survey          survey
	surveyed        plan.Site // the version that the survey has seen
}

// An undo holds what a rollback needs.
type undo struct {
	index  uint64
	before plan.Site
}

func newLane(l *lab, name plan.Lane) *lane {
	lane := &lane{lab: l, name: name, probes: map[string]*client{}}
	lane.settle(plan.NewSite(name))
	lane.guest = lane.newClient(guest(), l.entry(name.Number()))
	return lane
}

// siteOps holds the operations of a lane that are not edits. Each reports whether its step has applied.
var siteOps = map[string]func(*lane, plan.Step) bool{
	"rollback":      (*lane).rollback,
	"repeat":        (*lane).repeatEdit,
	"reapply":       (*lane).reapply,
	"compare":       (*lane).compare,
	"omit":          (*lane).omitField,
	"reach":         (*lane).reachOtherSite,
	"claims":        (*lane).tryClaims,
	"skip-node":     (*lane).skipNode,
	"partners":      (*lane).partners,
	"maintenance":   (*lane).maintenance,
	"block":         (*lane).block,
	"release":       (*lane).release,
	"renew":         (*lane).renew,
	"shut-down":     (*lane).shutDownUnused,
	"deploy-unused": (*lane).deployUnused,
	"abort":         (*lane).abortToNothing,
	"misconfigure":  (*lane).misconfigure,
	"crowd":         (*lane).crowd,
	"add-backend":   (*lane).addBackend,
	"drain":         (*lane).drain,
	"enable":        (*lane).enable,
	"deploy":        (*lane).deploy,
	"canary":        (*lane).deploy,
	"mistake":       (*lane).mistake,
	"stream":        (*lane).addStream,
	"set-stream":    (*lane).setStream,
	"backend-fault": (*lane).failBackends,
	"outage":        (*lane).failBackends,
	"lose-files":    (*lane).loseFiles,
}

func (l *lane) run(s plan.Step) bool {
	op := plan.FindOp(s.Op)
	hasPath := op.Paths == nil || slices.Contains(op.Paths(l.site), s.Path)
	if l.lost.Load() || !hasPath {
		return false
	}
	l.stepBegan.Store(new(time.Now()))
	defer l.stepBegan.Store(nil)
	l.applyFileIfNeeded()
	l.checkProbes()
	if op.Edit != nil {
		return l.edit(s)
	}
	if s.Op != "repeat" {
		l.repeat = nil
	}
	return siteOps[s.Op](l, s)
}

func (l *lane) violate(v violation, format string, args ...any) {
	undoCouldExplain := v.Kind != "guard-open" && v.Kind != "bytes-altered"
	if undoCouldExplain && l.undoneByLaterTrouble() {
		l.lost.Store(true)
		l.lab.logf(l.name, "excused, because a later trouble had a change undone: %s", fmt.Sprintf(format, args...))
		return
	}
	v.Lane = l.name
	if began := l.stepBegan.Load(); began != nil && v.origin.IsZero() {
		v.origin = *began
	}
	l.lab.violate(v, format, args...)
}

// operator returns the operator of a step. The placeholders come in pairs.
func (l *lane) operator(s plan.Step, placeholders ...string) *operator {
	for _, name := range []string{"%lane%", "%name%", "%path%", "%office%", "%lab%", "%public%"} {
		placeholders = append(placeholders, name, l.site.Fill(name, s.Path))
	}
	placeholders = append(placeholders, "%id%", l.lab.newID(l.name), "%port%", fmt.Sprint(l.site.StreamPort()), "%guest%", l.guest.credentials.Address.String())
	return l.lab.operator(l.name, s, placeholders...)
}

func (l *lane) settle(s plan.Site) {
	l.site = s
	l.settled = time.Now()
	l.timeline.settle(s)
}

// begin announces that a version may take effect from now on, and starts its backends.
func (l *lane) begin(s plan.Site) {
	for _, p := range s.Paths {
		for _, address := range p.Addresses(plan.Serving, plan.Draining) {
			l.lab.backends.get(address).ensure()
		}
	}
	if refusesMore(l.site, s) {
		l.changedForWorse.Store(true)
	}
	l.timeline.begin(s)
}

// finish waits until a version has taken effect everywhere, and makes it the only valid one.
func (l *lane) finish(s plan.Site) {
	l.lab.awaitApplied(l.name)
	l.awaitNewEntries(s)
	l.settle(s)
}

// change runs the commands that turn the site into after, and checks the result. It reports whether they were accepted.
func (l *lane) change(o *operator, after plan.Site, send func() reply) bool {
	before := l.site
	began := time.Now()
	l.begin(after)
	r := send()
	made, changed := o.change()
	accepted := r.accepted() || changed
	if !accepted {
		l.lab.rejected(o, r, began)
		after = before
		after.Made = max(before.Made, l.timeline.newest().Made)
	}
	l.finish(after)
	l.undo = nil
	if changed {
		l.undo = &undo{made.Index, before}
	}
	l.checkChange(o.step, r.warnings)
	return accepted
}

// rejected counts a command that was not accepted. Unless nodes had troubles, the cluster must have known why.
func (l *lab) rejected(o *operator, r reply, began time.Time) {
	l.count(func(c *counts) { c.Rejected++ })
	l.logf(o.lane, "REJECTED %s: %s", o.step, strings.Join(strings.Fields(r.text), " "))
	if r.unsure() && !l.troubles.any(since(began), nodeFault|nodeStopping) {
		l.violate(violation{Rule: effective, Kind: "command-failed", Lane: o.lane, since: began}, "%s: %s", o.step, r.text)
	}
}

// awaitNewEntries waits until the hosts and streams that a version adds are served. Certificates, ports and the first
// health checks take a moment.
func (l *lane) awaitNewEntries(after plan.Site) {
	var visits []func(*client) *visit
	for _, host := range hostsOf(after) {
		if !slices.Contains(hostsOf(l.site), host) || after.HTTPS != l.site.HTTPS || after.Moved[host] != l.site.Moved[host] {
			visits = append(visits, func(c *client) *visit { return c.newVisit(after, host, pageAt("/")) })
		}
	}
	for _, path := range []string{plan.TCP, plan.UDP} {
		if p := after.Paths[path]; p != nil && (l.site.Paths[path] == nil || !slices.Equal(p.Regular(), l.site.Paths[path].Regular())) {
			visits = append(visits, func(c *client) *visit { return c.streamVisit(after, path) })
		}
	}
	for _, n := range l.lab.calmNodes(0) {
		for _, newVisit := range visits {
			poll(l.lab.ctx, 12*time.Second, func() bool {
				c := l.newClient(member("the operator", http1Once), n.entry())
				v := newVisit(c)
				c.probe(l.lab.ctx, v)
				l.noteEarlyFailure(v)
				return v.err == nil || !n.calm()
			})
		}
	}
}

// hostsOf returns all hosts that a version of the lane's sites serves.
func hostsOf(s plan.Site) []string {
	hosts := slices.Clone(s.Hosts)
	for host := range s.Moved {
		hosts = append(hosts, host)
	}
	if s.Second != "" {
		hosts = append(hosts, s.SecondHost())
	}
	return hosts
}

// hadTrouble reports whether a node, or one of the lane's backends or directories, had a fault during a span.
// It ignores the given backends.
func (l *lane) hadTrouble(s span, except ...string) bool {
	return l.lab.troubles.any(s, nodeFault) || l.hadOwnTrouble(s, except...)
}

// hadOwnTrouble is like hadTrouble, without the nodes.
func (l *lane) hadOwnTrouble(s span, except ...string) bool {
	return slices.ContainsFunc(l.lab.troubles.during(s, broken|restarting), func(t trouble) bool {
		own := strings.Contains(t.subject, fmt.Sprintf("10.1.%d.", l.name.Number())) || strings.Contains(t.subject, "/"+string(l.name)+"/")
		return own && !slices.Contains(except, t.subject)
	})
}
