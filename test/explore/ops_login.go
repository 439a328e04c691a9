//go:build linux

package main

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// tryClaims puts a host behind a provider whose claims do not fit the rule. That must admit nobody (rule 3), status must
// name the setting (rule 5), and the setting must admit the right user.
func (l *lane) tryClaims(s plan.Step) bool {
	began := time.Now()
	isCalm := func() bool {
		t := &l.lab.troubles
		return !t.any(since(began), nodeFault|nodeStopping|nodeReloading) && !t.any(ever(), broken, providerService, plan.SpareAddress)
	}
	if l.lab.mixed.Load() || !isCalm() {
		return false
	}
	defer l.lab.troubles.begin(lockedOut, string(l.name))(afterFault)
	o := l.operator(s)
	lines := s.Variant().Lines()
	setUp := lines[:2]
	repair := lines[2 : len(lines)-2]
	tearDown := lines[len(lines)-2:]
	if !l.lab.expect(o, setUp...) {
		return true
	}
	defer l.lab.expect(o, tearDown...)
	if m := l.checkClaims(o, repair); m != nil && isCalm() {
		l.violate(violation{Rule: m.rule, Kind: m.kind, since: began}, "%s: %s", s, m.text)
	}
	return true
}

func (l *lane) checkClaims(o *operator, repair []string) *mismatch {
	d := dialect(o.step.With)
	refusal := http.StatusForbidden
	if d == neededUserInfo {
		refusal = http.StatusServiceUnavailable
	}
	l.lab.awaitApplied(l.name)
	if err := l.logInOnce(o, plan.Alice, d); !errors.Is(err, deadEnd(refusal)) {
		return detail(effective, "claims-misread", "the login gives %v, want status %d", err, refusal)
	}
	advice := o.step.Variant().Says
	explains := func(f api.Finding) bool { return f.Code == "login_failing" && strings.Contains(f.Fix, advice) }
	if !poll(l.lab.ctx, 8*time.Second, func() bool { return slices.ContainsFunc(l.lab.findings(), explains) }) {
		return detail(reported, "unreported-claims", "the rule admits nobody, but status does not mention %s", advice)
	}

	if d == neededUserInfo {
		d = onlyUserInfo
	}
	l.lab.expect(o, repair...)
	l.lab.awaitApplied(l.name)
	if err := l.logInOnce(o, plan.Alice, d); err != nil {
		return detail(effective, "login-fails", "after the repair: %v", err)
	}
	if err := l.logInOnce(o, plan.Bob, d); !errors.Is(err, deadEnd(http.StatusForbidden)) {
		return detail(effective, "claims-misread", "a user outside the rule gets %v, want status 403", err)
	}
	return nil
}

// logInOnce logs a new browser in at the step's host. It returns nil if the backend then gets the user's name.
func (l *lane) logInOnce(o *operator, user string, d dialect) error {
	c := l.newClient(profile{name: user, network: plan.Office, user: user, copied: true}, l.lab.calmNode(o.step.Node).entry())
	defer c.close()
	v := c.newVisit(plan.NewSite(l.name), o.fill.Replace(plan.ClaimsHost), pageAt("/"))
	cookie, err := c.passProvider(l.lab.ctx, v, d)
	if err != nil {
		return err
	}
	c.logins[v.origin()] = login{cookie: cookie}
	c.probe(l.lab.ctx, v)
	switch name := v.lastSeen().header.Get("X-Lbnode-Username"); {
	case v.err != nil:
		return v.err
	case v.status != http.StatusOK:
		return deadEnd(v.status)
	case name != user:
		return fmt.Errorf("the backend gets the user name %q", name)
	}
	return nil
}
