//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

func (l *lane) addBackend(s plan.Step) bool {
	after := l.site.Clone()
	address := after.NewAddresses(s.Path, 1)[0]
	p := after.Paths[s.Path]
	p.Backends = append(p.Backends, plan.Backend{Address: address, Added: true, Backup: s.With == "backup"})
	after.Made++
	if l.runVariant(l.operator(s, "%new%", address), after) {
		l.awaitHealthy(address)
	}
	return true
}

// awaitHealthy waits until a backend has passed its check, as an operator does before relying on it.
func (l *lane) awaitHealthy(address string) { l.awaitVerdictOn(address, "up") }

func (l *lane) awaitVerdictOn(address, verdict string) {
	poll(l.lab.ctx, 12*time.Second, func() bool {
		all, _ := get[[]api.Backend](l.lab.calmNode(0), "/backends?limit=1000")
		return slices.ContainsFunc(all, func(b api.Backend) bool { return b.Address == address && b.Verdict == verdict })
	})
	l.lab.awaitApplied(l.name)
}

// leaveSoon makes the clients of some backends end their sessions from time to time, until stop is called.
func (l *lane) leaveSoon(backends ...string) (stop func()) {
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(2 * time.Second):
				l.sessions.leave(backends...)
			}
		}
	}()
	return func() { close(done) }
}

// closeAtDeadline excuses the connections of some backends that a command closes, or makes their clients leave if the
// command waits for them.
func (l *lane) closeAtDeadline(args string, backends ...string) (end func()) {
	if !strings.Contains(args, "--on-deadline close") {
		if strings.Contains(args, "--deadline") || !strings.Contains(args, "--timeout") {
			return func() {}
		}
		return l.leaveSoon(backends...)
	}
	var ends []func(time.Duration)
	for _, address := range backends {
		ends = append(ends, l.lab.troubles.begin(closing, address))
	}
	return func() {
		for _, end := range ends {
			end(5 * time.Second)
		}
	}
}

func (l *lane) drain(s plan.Step) bool {
	regular := l.site.Paths[s.Path].Regular()
	if len(regular) < 2 || l.hadOwnTrouble(last(0)) {
		return false
	}
	address := regular[s.Node%len(regular)]
	args := s.Variant().Args
	deletes := strings.HasPrefix(args, "delete")
	waits := strings.Contains(args, "--wait ")
	after := l.site.Clone()
	b := after.Paths[s.Path].Backend(address)
	b.State = plan.Draining
	b.Weightless = s.With == "weight"
	if deletes {
		b.State = plan.Leaving
	}
	o := l.operator(s, "%backend%", address)
	defer l.closeAtDeadline(args, address)()
	began := time.Now()
	l.change(o, after, func() reply {
		r := o.line(args)
		if r.code == 0 && waits && !strings.Contains(r.text, "idle for now") {
			b.State++ // Idle or Retired
			l.takeAtItsWord(began, address)
		}
		return r
	})
	l.undo = nil
	return true
}

// takeAtItsWord applies rule 4 to backends that lbnode has just called idle: they have no requests, and can be shut down.
func (l *lane) takeAtItsWord(began time.Time, addresses ...string) {
	for _, address := range addresses {
		b := l.lab.backends.get(address)
		idle := poll(l.lab.ctx, time.Second, func() bool { return len(b.inFlight()) == 0 })
		// A wait skips unreachable nodes (docs/guides/drain.md), and a backend takes long to notice that a node has died.
		if !idle && !l.hadTrouble(ever()) {
			found := violation{Rule: truthful, Kind: "idle-backend-busy", since: began}
			if l.rebuiltByPrevious { // its processes lose track of the connections of replaced backends (CHANGELOG.md, "Fixed")
				found.origin = b.newestOpen()
			}
			l.violate(found, "lbnode has called %s idle, but it has %s", address, strings.Join(b.inFlight(), ", "))
		}
	}
	arrived := func() (requests int) {
		for _, address := range addresses {
			requests += l.lab.backends.get(address).requestCount()
		}
		return requests
	}
	before := arrived()
	l.lab.sleep(2 * time.Second)
	if n := arrived() - before; n > 0 && !l.hadTrouble(ever()) {
		l.violate(violation{Rule: truthful, Kind: "idle-backend-used", since: began}, "lbnode has called %v idle, but %d more requests have arrived", addresses, n)
	}
	// The others stay up, to see whether requests arrive later.
	for _, address := range addresses {
		b := l.lab.backends.get(address)
		isChosen := strings.HasSuffix(address, "1:8080") || l.name.Number()%2 == 0
		if isChosen && len(b.inFlight()) == 0 {
			b.shutDown()
		}
	}
}

func (l *lane) enable(s plan.Step) bool {
	stopped := l.site.Paths[s.Path].Addresses(plan.Draining, plan.Idle)
	if len(stopped) == 0 {
		return false
	}
	after := l.site.Clone()
	b := after.Paths[s.Path].Backend(stopped[0])
	b.State = plan.Serving
	b.Weightless = false
	if l.runVariant(l.operator(s, "%backend%", stopped[0]), after) {
		l.awaitHealthy(stopped[0])
	}
	l.undo = nil
	return true
}

// failBackends gives one backend of a pool, or for an outage all of them, a bad behavior for a while.
func (l *lane) failBackends(s plan.Step) bool {
	v := s.Variant()
	addresses := l.site.Paths[s.Path].Addresses(plan.Serving)
	if plan.IsStream(s.Path) && v.Behavior != plan.Down {
		return false
	}
	if s.Op != "outage" {
		addresses = addresses[s.Node%len(addresses):][:1]
	}
	kind := broken
	if s.With == "restart" {
		kind = restarting
	}
	repair := l.disturb(kind, v.Behavior, addresses)
	l.watchOutage(s, "backends-"+s.With)
	repair()
	if s.Op == "outage" && s.With != "restart" {
		l.failOnceMore(addresses[0])
	}
	return true
}

// disturb gives some backends a behavior until repair is called.
func (l *lane) disturb(kind troubleKind, behavior plan.Behavior, addresses []string) (repair func()) {
	var ends []func(time.Duration)
	for _, address := range addresses {
		ends = append(ends, l.lab.troubles.begin(kind, address))
		l.lab.backends.get(address).behave(behavior)
	}
	return func() {
		for i, address := range addresses {
			l.lab.backends.get(address).behave("")
			ends[i](afterFault)
		}
		l.lab.keepWatching(afterFault + 3*time.Second)
	}
}

// failOnceMore makes one request fail some time after an outage. That is no reason for a new alarm.
func (l *lane) failOnceMore(address string) {
	const after = 35 * time.Second
	l.lab.keepWatching(after + 15*time.Second)
	time.AfterFunc(after, func() { l.lab.backends.get(address).stray.Store(true) })
}

// misconfigure gives a pool a protocol that its backends do not speak. That needs a warning or a refusal (rule 2).
func (l *lane) misconfigure(s plan.Step) bool {
	p := l.site.Paths[s.Path]
	v := s.Variant()
	if p.Fields.Has("tls") != (v.Needs == "tls") || p.Fields.Has("tls.skip_verify", "tls.sni_from_host", "fallback") || l.hadTrouble(last(afterFault)) {
		return false
	}
	o := l.operator(s)
	began := time.Now()
	for _, address := range p.Addresses(plan.Serving, plan.Draining, plan.Leaving) {
		defer l.lab.troubles.begin(broken, address)(afterFault)
	}
	l.outage.reset()
	r := o.line(v.Args)
	made, changed := o.change()
	if !changed {
		return true
	}
	l.lab.sleep(3 * time.Second)
	if failures := l.outage.count(since(began)); failures >= 3 && len(r.warnings) == 0 && !l.lab.troubles.any(since(began), nodeFault) {
		l.violate(violation{Rule: warned, Kind: "protocol-stops-silently", since: began}, "%s: %d requests have failed, but: %s", s, failures, r.text)
	}
	if !o.write("rollback", fmt.Sprint(made.Index), "--force").accepted() {
		l.lost.Store(true)
	}
	l.lab.awaitApplied(l.name)
	l.undo = nil
	return true
}

// mistake replaces a site's backends with bad ones, and asks the cluster to undo that if clients suffer.
func (l *lane) mistake(s plan.Step) bool {
	p := l.site.Paths[s.Path]
	if slices.ContainsFunc(p.Backends, func(b plan.Backend) bool {
		return b.Added || b.Tagged || b.State == plan.Draining || b.State == plan.Idle
	}) {
		return false
	}
	before := l.site
	addresses := before.NewAddresses(s.Path, 2)
	after := before.Apply(plan.Edit{Path: s.Path, Backends: addresses})
	for _, address := range addresses {
		l.lab.backends.start(address, s.Variant().Behavior)
	}
	defer l.newVisitors(s.Path)()
	l.lab.sleep(4 * time.Second) // a verdict needs clients that were served before
	l.begin(after)
	l.begin(l.undone(before, after))
	calm := !l.hadTrouble(last(time.Minute), addresses...)
	if l.makeMistake(s, addresses, calm) && s.With == "twice" {
		l.makeMistake(s, addresses, calm)
	}
	l.finish(l.undone(before, after))
	l.retire(addresses)
	l.undo = nil
	return true
}

// makeMistake runs the step's command, and undoes it unless the cluster does. It reports whether the cluster did.
func (l *lane) makeMistake(s plan.Step, addresses []string, calm bool) bool {
	o := l.operator(s, "%new%", strings.Join(addresses, " "))
	began := time.Now()
	l.outage.reset()
	o.line(s.Variant().Args)
	made, changed := o.change()
	if !changed {
		return false
	}
	verdict := l.awaitVerdict(o, verdictTime)
	if verdict.State == api.VerdictUndone {
		return true
	}
	failures := l.outage.count(since(began))
	overlooked := verdict.State == api.VerdictUnjudged && failures > 0
	evident := failures >= 100 || overlooked
	if evident && calm && !l.lab.troubles.any(last(time.Minute), nodeFault|nodeStopping|nodeReloading|electing) {
		l.violate(violation{Rule: truthful, Kind: "bad-change-stays", since: began}, "%s: %d requests failed, but it is %s: %s", s, failures, verdict.State, verdict.Text)
	}
	if !o.write("rollback", fmt.Sprint(made.Index), "--force").accepted() {
		l.lost.Store(true)
	}
	return false
}

// retire ends the troubles of bad backends that are out of service.
func (l *lane) retire(addresses []string) {
	l.sessions.leave(addresses...)
	l.lab.troubles.end(broken, afterFault, addresses...)
}

// shutDownUnused stops the backends of a path that now redirects or serves files, for long enough to be reported.
func (l *lane) shutDownUnused(s plan.Step) bool {
	addresses := l.site.Paths[s.Path].Addresses(plan.Serving, plan.Draining, plan.Leaving)
	l.lab.sleep(3 * time.Second) // the last requests end
	l.sessions.leave(addresses...)
	for _, address := range addresses {
		l.lab.backends.get(address).shutDown()
	}
	l.lab.sleep(16 * time.Second)
	for _, address := range addresses {
		l.lab.backends.get(address).ensure()
	}
	return true
}
