//go:build linux

package main

import (
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// deploy rolls out a new version, and applies rule 4 to the outcome.
func (l *lane) deploy(s plan.Step) bool {
	v := s.Variant()
	if plan.IsStream(s.Path) && v.Behavior != "" && v.Behavior != plan.Down {
		return false
	}
	before := l.site
	old := before.Paths[s.Path].Regular()
	addresses := before.NewAddresses(s.Path, 2)
	during := before.Clone()
	during.Made += len(addresses)
	p := during.Paths[s.Path]
	for _, address := range addresses {
		p.Backends = append(p.Backends, plan.Backend{Address: address, Added: plan.IsStream(s.Path), Tagged: s.With == "tag"})
		l.lab.backends.start(address, v.Behavior)
	}
	if s.Op == "canary" {
		defer l.newVisitors(s.Path)()
	}
	id := l.lab.newID(l.name)
	o := l.operator(s, "%new%", strings.Join(addresses, " "), "%id%", id)
	began := time.Now()
	l.outage.reset()
	l.begin(during)
	switched := during.Clone()
	switched.Paths[s.Path].EndRollout(addresses, true)
	l.begin(switched)
	endClosing := l.closeAtDeadline(v.Args, before.Paths[s.Path].Addresses(plan.Serving, plan.Draining)...)
	defer endClosing()
	r := o.lines(v.Lines()...)
	rollout := l.endRollout(o, id)
	if rollout.ID == "" {
		l.lab.rejected(o, r, began)
	}

	promoted := rollout.State == "promoted"
	after := during.Clone()
	after.Paths[s.Path].EndRollout(addresses, promoted)
	if promoted {
		after.Paths[s.Path].Replaced = slices.Concat(p.Replaced, before.Paths[s.Path].Listed())
	}
	if promoted && strings.Contains(r.text, "can be shut down") {
		after.Paths[s.Path].Retire(old)
		l.takeAtItsWord(began, old...)
	}
	l.judgeRollout(s, rollout, began, addresses)
	if promoted && !r.accepted() && !l.lab.troubles.any(since(began), nodeFault|nodeStopping|nodeReloading|electing) && s.Op == "deploy" {
		l.violate(violation{Rule: truthful, Kind: "promotion-reported-as-failure", since: began}, "%s: exit code %d: %s", s, r.code, r.text)
	}
	l.finish(after)
	l.undo = nil
	if promoted && v.Behavior.IsGood() {
		l.undo = &undo{rollout.ModifyIndex, before}
	}
	if !promoted {
		l.retire(addresses)
	}
	l.checkChange(s, r.warnings)
	return true
}

// endRollout returns a rollout, after aborting it if it has not finished.
func (l *lane) endRollout(o *operator, id string) (rollout api.Rollout) {
	read := func() {
		rollout, _ = decodeReply[api.Rollout](o.ask("GET", "/rollouts/"+id+"?consistency=linearizable", ""))
		l.lab.logf(l.name, "rollout %s is %s: %s", id, rollout.State, rollout.Reason)
	}
	read()
	if rollout.ID == "" || rollout.State == "promoted" || rollout.State == "aborted" {
		return rollout
	}
	unfinished := rollout.State
	o.write("rollout", "abort", id, "--force")
	read()
	if rollout.State == "aborted" {
		rollout.State = unfinished
	}
	return rollout
}

func (l *lane) judgeRollout(s plan.Step, rollout api.Rollout, began time.Time, addresses []string) {
	good := s.Variant().Behavior.IsGood()
	if l.hadTrouble(span{began.Add(-afterFault), time.Now()}, addresses...) {
		return
	}
	// A version that is down or fails its check must be noticed without traffic. Others need some failed requests.
	evident := s.Op == "deploy" || l.outage.count(since(began)) >= 10
	switch {
	case good && rollout.State == "aborted" && s.With != "abort":
		l.violate(violation{Rule: truthful, Kind: "good-version-rolled-back", since: began}, "%s: %s", s, rollout.Reason)
	case !good && rollout.State == "promoted" && evident:
		l.violate(violation{Rule: truthful, Kind: "bad-version-promoted", since: began}, "%s: %d requests failed, but: %s", s, l.outage.count(since(began)), rollout.Reason)
	}
}

// deployUnused deploys to a path that redirects or serves files. No client will get the new version, so the operator
// must be told (rule 4).
func (l *lane) deployUnused(s plan.Step) bool {
	after := l.site.Clone()
	addresses := after.NewAddresses(s.Path, 1)
	after.Made++
	p := after.Paths[s.Path]
	p.Backends = append(p.Backends, plan.Backend{Address: addresses[0]})
	p.EndRollout(addresses, true)
	id := l.lab.newID(l.name)
	o := l.operator(s, "%new%", addresses[0], "%id%", id)
	l.begin(after)
	r := o.line(s.Variant().Args)
	if l.endRollout(o, id).State != "promoted" {
		l.lost.Store(true)
	} else if len(r.warnings) == 0 {
		l.violate(violation{Rule: truthful, Kind: "deployment-without-effect"}, "%s: no client gets the new version, but: %s", s, r.text)
	}
	l.finish(after)
	l.undo = nil
	return true
}

// abortToNothing aborts a canary while the old version is down. That stops the site, so it needs a warning (rule 2).
func (l *lane) abortToNothing(s plan.Step) bool {
	p := l.site.Paths[s.Path]
	old := p.Addresses(plan.Serving)
	if p.Fields.Has("fallback") || len(old) != len(p.Regular()) || l.hadOwnTrouble(last(0)) {
		return false
	}
	after := l.site.Clone()
	addresses := after.NewAddresses(s.Path, 1)
	after.Made++
	after.Paths[s.Path].Backends = append(after.Paths[s.Path].Backends, plan.Backend{Address: addresses[0]})
	id := l.lab.newID(l.name)
	o := l.operator(s, "%new%", addresses[0], "%id%", id)
	began := time.Now()
	lines := s.Variant().Lines()
	l.begin(after)
	started := o.line(lines[0]).accepted()
	l.awaitHealthy(addresses[0])
	repair := l.disturb(broken, plan.Down, old)
	for _, address := range old {
		l.awaitVerdictOn(address, "down")
	}
	r := o.line(lines[1])
	if started && r.accepted() && len(r.warnings) == 0 && !l.hadTrouble(since(began), old...) {
		l.violate(violation{Rule: warned, Kind: "abort-stops-silently", since: began}, "%s: all requests now fail, but: %s", s, r.text)
	}
	repair()
	promoted := l.endRollout(o, id).State == "promoted"
	after.Paths[s.Path].EndRollout(addresses, promoted)
	l.finish(after)
	l.undo = nil
	return true
}
