//go:build linux

package main

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// This file applies rule 5: status and the notifications agree with the clients.

// An outage counts the visits of a lane that have failed because of its own backends or directories.
type outage struct {
	mu       sync.Mutex
	failures []failure
	ends     []time.Time // of all visits
}

type failure struct {
	at   time.Time
	host string
}

func (o *outage) failed(v *visit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failures = append(o.failures, failure{v.end, v.Host})
}

func (o *outage) ended(v *visit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ends = append(o.ends, v.end)
}

// percent returns the share of the last minute's visits that have failed.
func (o *outage) percent() int {
	minute := last(time.Minute)
	failures := o.count(minute)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ends = slices.DeleteFunc(o.ends, minute.from.After)
	return 100 * failures / max(len(o.ends), 1)
}

func (o *outage) reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failures = nil
}

// count returns the failures during a span. If there are hosts, it counts only theirs.
func (o *outage) count(s span, hosts ...string) (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, f := range o.failures {
		if f.at.After(s.from) && !f.at.After(s.to) && (len(hosts) == 0 || slices.Contains(hosts, f.host)) {
			n++
		}
	}
	return n
}

// An eventLog holds the findings that notifications have started and not ended.
type eventLog struct {
	mu   sync.Mutex
	open map[string]api.Event // by code and object
}

func eventKey(e api.Event) string { return e.Code + " " + e.Kind + " " + e.ID }

func (log *eventLog) add(e api.Event) {
	log.mu.Lock()
	defer log.mu.Unlock()
	if log.open == nil {
		log.open = map[string]api.Event{}
	}
	switch e.Type {
	case "finding_started":
		log.open[eventKey(e)] = e
	case "finding_ended":
		delete(log.open, eventKey(e))
	}
}

// matching returns the open events that are more than a note.
func (log *eventLog) matching(wanted func(api.Event) bool) (events []api.Event) {
	log.mu.Lock()
	defer log.mu.Unlock()
	for _, e := range log.open {
		if e.Level != "note" && wanted(e) {
			events = append(events, e)
		}
	}
	return events
}

func (l *lab) notified(e api.Event) {
	l.logf("", "NOTIFIED %s %s %s %s %s: %s", e.Type, e.Level, e.Code, e.Kind, e.ID, e.Text)
	l.events.add(e)
	if e.Type == "finding_started" && e.Level != "note" {
		l.checkFinding(api.Finding{Level: e.Level, Code: e.Code, Kind: e.Kind, ID: e.ID, Text: e.Text})
		l.checkAlarm(e)
	}
}

// laneName matches the names of a lane's hosts, pools and directories, and the addresses of its backends.
var laneName = regexp.MustCompile(`\b(?:s|10\.1\.)([1-9])(?:[./-]|$)`)

// lanesNamed returns the lanes whose objects a text names.
func (l *lab) lanesNamed(text string) (lanes []*lane) {
	for _, match := range laneName.FindAllStringSubmatch(text, -1) {
		i := slices.IndexFunc(l.lanes, func(lane *lane) bool { return string(lane.name) == "s"+match[1] })
		if i >= 0 && !slices.Contains(lanes, l.lanes[i]) {
			lanes = append(lanes, l.lanes[i])
		}
	}
	return lanes
}

// watchStatus checks the findings that last for as long as those that become notifications.
func (l *lab) watchStatus(ctx context.Context) {
	const every = 5 * time.Second
	var before []api.Finding
	for ctx.Err() == nil {
		pause(ctx, every)
		now := l.findings()
		if l.troubles.any(last(0), nodeReloading|electing) { // two brief elections would look like one that lasts
			now = slices.DeleteFunc(now, func(f api.Finding) bool { return f.Code == "no_leader" })
		}
		for _, f := range now {
			if slices.ContainsFunc(before, func(earlier api.Finding) bool { return earlier.Code == f.Code && earlier.ID == f.ID }) {
				l.checkFinding(f)
			}
		}
		before = now
	}
}

// findings returns those of `lbctl status` that are more than a note.
func (l *lab) findings() []api.Finding {
	status, _ := get[api.ServiceHealth](l.calmNode(0), "/health")
	return slices.DeleteFunc(status.Findings, func(f api.Finding) bool { return f.Level == "note" })
}

// checkFinding checks that the test has given a reason for a finding (docs/reference/finding-codes.md).
func (l *lab) checkFinding(f api.Finding) {
	v := violation{Rule: reported, Kind: "false-alarm-" + f.Code, since: last(time.Minute).from}
	if strings.Contains(f.Text, "in the last 5 minutes") {
		v.since = last(5 * time.Minute).from
	}
	lanes := l.lanesNamed(f.ID + " " + f.Text)
	had := func(kinds troubleKind) bool { return l.troubles.any(ever(), kinds) }
	var reason bool
	switch f.Code {
	case "panic":
		return // see checkLeaks
	case "state_differs", "compile_failed", "crash_loop", "log_damaged", "node_cloned":
		v.Rule = recovered
		v.Kind = f.Code
	case "cpu_saturated", "link_slow", "handshakes_refused": // all plans share this machine
		reason = true
	case "path_unguarded":
		reason = l.plan.Upgrade
	case "reload_failed", "settings_not_applied":
		reason = had(badSettings | nodeFault)
	case "vip_cannot_fail_over":
		reason = len(l.nodes) == 1 || had(nodeFault|nodeStopping|nodeDrained|badSettings)
	case "port_failed":
		reason = had(nodeFault | nodeStopping)
	case "backends_failing", "pool_fallen_back", "pool_on_backups": // also for a pool that no route uses
		reason = had(nodeFault|gone) || l.troubles.any(ever(), broken, plan.SpareAddress) || slices.ContainsFunc(lanes, (*lane).mayBeReported)
	case "files_differ":
		reason = had(outdated) || slices.ContainsFunc(lanes, (*lane).mayBeReported)
	case "rollout_paused", "guard_bypassed": // rule 2 judges the second
		reason = true
	case "login_failing":
		reason = l.troubles.any(ever(), broken, providerService) || had(nodeFault|lockedOut)
	case "jwks_failing", "notifier_failing":
		reason = l.troubles.any(ever(), broken, providerService, hookService) || had(nodeFault)
	case "change_failing", "change_undone":
		reason = had(nodeFault) || slices.ContainsFunc(lanes, func(lane *lane) bool { return lane.changedForWorse.Load() || lane.hadOwnTrouble(ever()) })
	default:
		own := !slices.ContainsFunc(lanes, func(lane *lane) bool { return !lane.mayBeReported() })
		if len(lanes) == 0 {
			own = had(nodeStopping) || l.troubles.any(ever(), broken, plan.SpareAddress)
		}
		loginsFailed := f.Code == "errors" && l.troubles.any(ever(), broken, providerService)
		streamFailed := isAboutStream(f.Text) && slices.ContainsFunc(lanes, func(lane *lane) bool { return lane.failedEarly.Load() })
		reason = own || loginsFailed || streamFailed || had(nodeFault)
	}
	if len(lanes) > 0 {
		v.Lane = lanes[0].name
	}
	if !reason {
		l.violate(v, "no client has had that trouble, but the %s says: %s", f.Level, f.Text)
	}
}

func isAboutStream(text string) bool {
	return strings.Contains(text, "-"+plan.TCP) || strings.Contains(text, "-"+plan.UDP)
}

// mayBeReported reports whether one of the lane's backends or directories has had a fault while it was in use.
func (l *lane) mayBeReported() bool {
	wasGone := slices.ContainsFunc(l.lab.troubles.during(ever(), gone), func(t trouble) bool { return !t.until.IsZero() && l.poolOf(t.subject) != "" })
	wasCrowded := l.lab.troubles.any(ever(), crowded, string(l.name))
	return l.lost.Load() || wasCrowded || l.hadOwnTrouble(ever()) || wasGone
}

// noteEarlyFailure records a connection that has failed while the lane's newest version promises it. No rule objects
// to that while an older version is valid too, but status may report it.
func (l *lane) noteEarlyFailure(v *visit) {
	arrived := v.err != nil && !errors.Is(v.err, syscall.ECONNREFUSED)
	if v.kind == connection && arrived && l.timeline.newest().Expect(v.Request)[0].Result == plan.Forwarded {
		l.lab.logf(l.name, "%s", v)
		l.failedEarly.Store(true)
	}
}

// watchOutage waits for the time of a fault. If the lane's clients keep failing, status and a notification must name the
// site, and no notification may call the outage resolved.
func (l *lane) watchOutage(s plan.Step, cause string) {
	const (
		// The finding needs five failures, and its event 4 s more (docs/reference/findings.md). The leader then sends
		// the event "usually within 30 s" (docs/guides/notifications.md).
		foundWithin = 22 * time.Second
		sentWithin  = 38 * time.Second
		evidence    = 8
	)
	began := time.Now()
	l.outage.reset()
	names := func(text string) bool { return slices.Contains(l.lab.lanesNamed(text), l) }
	var announced, listed bool
	var diluted time.Time
	for time.Since(began) < s.Variant().Lasts && l.lab.ctx.Err() == nil {
		l.lab.sleep(min(2*time.Second, s.Variant().Lasts-time.Since(began)))
		failing := l.outage.count(last(12*time.Second)) >= evidence && l.outage.count(span{began, time.Now().Add(-foundWithin / 2)}) >= evidence
		// Requests that hang count only from a share of 20 %, so a rush before the outage delays their finding.
		if s.Variant().Behavior == plan.Hangs && l.outage.percent() < 25 {
			diluted = time.Now()
		}
		if !failing || l.lab.troubles.any(span{began.Add(-afterFault), time.Now()}, nodeFault|nodeStopping|nodeReloading) || l.lab.troubles.any(ever(), broken, hookService) {
			continue
		}
		v := violation{Rule: reported, since: began}
		failures := l.outage.count(since(began))
		open := len(l.lab.events.matching(func(e api.Event) bool { return names(e.ID + " " + e.Text) })) > 0
		switch {
		case time.Since(diluted) < 3*time.Second:
		case time.Since(began) > foundWithin && !slices.ContainsFunc(l.lab.findings(), func(f api.Finding) bool { return names(f.ID + " " + f.Text) }):
			v.Kind = "unreported-" + cause
			l.violate(v, "%s: %d requests have failed in %s, but status does not name the site", s, failures, time.Since(began).Round(time.Second))
			announced = false
			l.lab.sleep(s.Variant().Lasts - time.Since(began))
		case time.Since(began) > foundWithin && !listed:
			listed = true
			l.checkListings(s, began)
		case announced && !open:
			v.Kind = "resolved-too-early"
			l.violate(v, "%s: the notifications call the outage resolved, but requests still fail", s)
		case time.Since(began) > sentWithin && time.Since(diluted) > sentWithin-foundWithin && !open:
			v.Kind = "unnotified-" + cause
			l.violate(v, "%s: %d requests have failed in %s, but no notification names the site", s, failures, time.Since(began).Round(time.Second))
		}
		announced = announced || open
	}
}

// checkListings checks that the lists of sites and of failed requests show an outage too.
func (l *lane) checkListings(s plan.Step, began time.Time) {
	n := l.lab.calmNode(0)
	v := violation{Rule: reported, since: began}
	sites, _ := get[[]api.Site](n, "/sites")
	i := slices.IndexFunc(sites, func(site api.Site) bool { return slices.Contains(site.Hosts, l.site.Name("/")) })
	isWhole := len(l.site.Prefixes()) == 1 && s.With != "emptied" && !plan.IsStream(s.Path) && l.outage.count(since(began), l.site.Hosts...) > 0
	if i >= 0 && isWhole && sites[i].State == "ready" {
		v.Kind = "listed-as-ready"
		l.violate(v, "%s: requests fail, but the list of sites calls the site ready", s)
	}
	failed, ok := get[api.Requests](n, "/requests?outcome=failed&since=20s&host="+l.site.Name("/"))
	if ok && len(failed.Requests) == 0 && s.Op == "outage" && l.outage.count(last(18*time.Second), l.site.Name("/")) >= 5 {
		v.Kind = "failures-not-listed"
		l.violate(v, "%s: requests fail, but the list of failed requests has none", s)
	}
}

// checkAlarm checks that a new notification about failing requests has recent failures behind it.
func (l *lab) checkAlarm(e api.Event) {
	lately := last(45 * time.Second)
	lanes := l.lanesNamed(e.ID + " " + e.Text)
	aboutFailures := e.Code == "errors" || e.Code == "unanswered"
	if !aboutFailures || len(lanes) != 1 || l.troubles.any(ever(), nodeFault|nodeStopping|nodeReloading|electing) || l.troubles.any(ever(), broken, hookService) {
		return
	}
	if lane := lanes[0]; !lane.lost.Load() && !isAboutStream(e.Text) && !lane.hadOwnTrouble(last(25*time.Second)) && !l.troubles.any(lately, broken|gone, providerService, plan.SpareAddress) {
		lane.violate(violation{Rule: reported, Kind: "stale-alarm", since: lately.from}, "the site works, but a new notification says: %s", e.Text)
	}
}

// lastingCodes lists the findings that outlast their cause by minutes (docs/reference/finding-codes.md).
var lastingCodes = []string{
	"change_undone", "panic", "login_failing", "jwks_failing", "reload_failed", "old_process_ended", "path_unguarded", "guard_bypassed",
	"vip_cannot_fail_over", "notifier_failing", "cpu_saturated", "link_slow", "handshakes_refused",
}

// checkEventsEnded checks that every notification about a fault is followed by one about its end.
func (l *lab) checkEventsEnded() {
	stillBad := slices.ContainsFunc(l.lanes, func(lane *lane) bool { return lane.lost.Load() || lane.hadOwnTrouble(last(0)) })
	// A crash can lose the end of an event that the leader had yet to pass on, and so can a webhook that is down.
	if stillBad || l.troubles.any(ever(), broken, hookService) {
		return
	}
	began := time.Now()
	var open []api.Event
	poll(l.ctx, 100*time.Second, func() bool {
		open = l.events.matching(func(e api.Event) bool {
			// Only requests that are served end an outage (docs/reference/findings.md, "Outages").
			refuses := slices.ContainsFunc(l.lanesNamed(e.Text), func(lane *lane) bool { return lane.changedForWorse.Load() })
			isIdleFallback := e.Code == "errors" && (e.ID == "spare" || strings.Contains(e.Text, plan.SpareAddress))
			lasts := slices.Contains(lastingCodes, e.Code) || refuses || isIdleFallback
			return !lasts && !strings.Contains(e.Text, "flapping")
		})
		return len(open) == 0
	})
	for _, e := range open {
		l.violate(violation{Rule: reported, Kind: "never-resolved-" + e.Code, since: began}, "all faults are over, but no notification has ended %q", e.Text)
	}
}
