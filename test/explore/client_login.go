//go:build linux

package main

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

func (v *visit) origin() string { return strings.TrimSuffix(v.url(), v.Path) }

// login returns the client's session for the host of a visit. Clients forget theirs at a restore that may or may not
// end sessions.
func (c *client) login(v *visit) (login, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in, ok := c.logins[v.origin()]
	return in, ok && (in.restores == c.lane.restores.Load() || c.copied)
}

// logInIfAsked goes through the company login if the client's page has one. A client whose session was ended
// presents it once more.
func (c *client) logInIfAsked(ctx context.Context, v *visit) {
	began := time.Now()
	versions := c.lane.timeline.during(since(began))
	site := versions[0]
	if c.user == "" || c.copied || len(versions) > 1 || !slices.Contains(site.Hosts, v.Host) || !site.Effective(v.Path).Has("auth.login") {
		return
	}
	if in, ok := c.login(v); ok && (in.sessionsEnd == site.SessionsEnd || !in.tried.Swap(true)) {
		return
	}
	anonymous := v.Request
	anonymous.Client = plan.Client{Address: v.Address, Certificate: v.Certificate, Guest: v.Guest}
	anonymous.Method = http.MethodGet
	anonymous.BodySize = 0
	sentToProvider := func(o plan.Outcome) bool { return o.Status == http.StatusUnauthorized || o.Status == http.StatusFound }
	if slices.ContainsFunc(site.Expect(anonymous), func(o plan.Outcome) bool { return !sentToProvider(o) }) {
		return
	}
	restores := c.lane.restores.Load()
	l := c.lane.lab
	cookie, err := c.passProvider(ctx, v, l.ordinaryDialect())
	switch {
	case len(c.lane.timeline.during(since(began))) > 1, ctx.Err() != nil, errors.Is(err, errMisdirected):
	case v.flood && site.HasAnywhere("rate_limit") && errors.Is(err, deadEnd(http.StatusTooManyRequests)):
		// A survey can use up its client's burst (docs/reference/errors.md, rate_limited).
	case err == nil:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.logins[v.origin()] = login{cookie, site.SessionsEnd, restores, new(atomic.Bool)}
	case c.user == plan.Alice && !l.troubles.any(span{began.Add(-time.Minute), time.Now()}, nodeFault|nodeStopping|nodeReloading) &&
		!l.troubles.any(ever(), broken, providerService) && !site.Effective(v.Path).Has("auth.forward"):
		c.lane.violate(violation{Rule: effective, Kind: "login-fails", since: began}, "%s cannot log in at %s: %v", c.name, v.url(), err)
	}
}

// sessionHolders returns clients that have copied the sessions of the lane's surveys, and never log in themselves.
func (l *lane) sessionHolders() (thieves []*client) {
	for _, c := range l.probes {
		if c.name == aliceLogin.name && len(c.logins) > 0 {
			thief := l.newClient(profile{name: "a copy of a session", network: plan.Office, user: c.user, copied: true}, c.entry)
			thief.logins = maps.Clone(c.logins)
			thieves = append(thieves, thief)
		}
	}
	return thieves
}
