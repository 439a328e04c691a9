//go:build linux

package main

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// This file checks that limits limit (rule 3).

// checkRateLimit floods the hosts and paths that share a limit for each client, from one new client.
func (l *lane) checkRateLimit() {
	owners := slices.DeleteFunc(l.site.Prefixes(), func(prefix string) bool { return l.site.Paths[prefix].Fields["rate_limit.per"] != `"client_ip"` })
	nodes := l.lab.calmNodes(0)
	if len(owners) == 0 || len(nodes) == 0 {
		return
	}
	owner := pick(owners...)
	// A site's limit applies in addition to a path's (docs/guides/advanced.md, "Set defaults for a host").
	covered := slices.DeleteFunc(l.site.Prefixes(), func(prefix string) bool { return owner != "/" && l.site.Owner(prefix, "rate_limit") != owner })
	f := l.site.Paths[owner].Fields
	burst := f.Int("rate_limit.burst")
	rate := f.Int("rate_limit.requests_per_second")
	c := l.newClient(member("a flood", http2), pick(nodes...).entry())
	c.user = ""
	defer c.close()
	began := time.Now()
	sent := burst + 40
	var admitted, limited int
	for range sent {
		v := c.newVisit(l.site, pick(l.site.Hosts...), pageAt(pick(covered...)))
		v.flood = true
		v.size = 10
		c.do(l.lab.ctx, v)
		switch v.status {
		case http.StatusOK:
			admitted++
		case http.StatusTooManyRequests:
			limited++
		}
	}
	if admitted < burst && admitted+limited == sent {
		l.violate(violation{Rule: undisturbed, Kind: "limited-needlessly", since: began}, "the limit of %s has a burst of %d, but %d requests were served", l.site.Name(owner), burst, admitted)
	}
	allowed := burst + 2 + int(float64(rate)*time.Since(began).Seconds())
	// Counts reset when a node restarts (docs/reference/actions.md, "Rate limits").
	if admitted > allowed && !l.countsApart() && !l.lab.troubles.any(since(began), nodeFault|nodeStopping|nodeReloading) {
		l.violate(violation{Rule: effective, Kind: "rate-unlimited"}, "the limit of %s allows %d requests to %v, but %d were served", l.site.Name(owner), allowed, covered, admitted)
	}
}

// countsApart reports whether status says that one of the lane's paths has its own counts (docs/runbooks/upgrade.md,
// "Settle the guards of paths"). A path that this version has created, and nothing has brought back, has no such excuse.
func (l *lane) countsApart() bool {
	mayBeUnsettled := l.lab.plan.Upgrade || slices.ContainsFunc(l.lab.plan.Steps, func(s plan.Step) bool {
		isTakenBack := s.Lane == l.name && s.Safety != "" && s.Safety != plan.FailOnWarning
		return isTakenBack || s.Op == "restore" || s.Op == "rebuild-cluster"
	})
	status, _ := get[api.ServiceHealth](l.lab.calmNode(0), "/health")
	return mayBeUnsettled && slices.ContainsFunc(status.Findings, func(f api.Finding) bool {
		return strings.HasPrefix(f.Code, "path_") && slices.Contains(l.lab.lanesNamed(f.Text), l)
	})
}

// crowd sends many slow requests at once. All must be served, within the pool's limit if it has one.
func (l *lane) crowd(s plan.Step) bool {
	const visitors = 48
	switch s.With {
	case "lasting":
		return l.fillQueue(s)
	case "pausing":
		return l.pauseDownloads(s)
	}
	p := l.site.Paths[l.site.Target(s.Path)]
	for _, address := range p.Regular() {
		l.lab.backends.get(address).takePeak()
	}
	began := time.Now()
	c := l.newClient(member("a crowd", http2), l.lab.entry(s.Node))
	defer c.close()
	c.do(l.lab.ctx, c.newVisit(l.site, l.site.Hosts[0], pageAt(s.Path))) // logs in, and opens the connection
	var wg sync.WaitGroup
	for i := range visitors {
		v := c.newVisit(l.site, l.site.Hosts[0], pageAt(s.Path))
		v.wait = 700 * time.Millisecond
		if i%8 == 7 { // some leave before their turn
			v.patience = 600 * time.Millisecond
		}
		wg.Go(func() { c.do(l.lab.ctx, v) })
	}
	wg.Wait()
	// The connections of old processes do not count (docs/runbooks/upgrade.md, "Old processes").
	limit := p.Fields.Int("max_connections")
	if limit == 0 || l.lab.troubles.any(ever(), nodeReloading) || l.hadTrouble(ever()) {
		return true
	}
	for _, address := range p.Regular() {
		ownLimit := p.Backend(address).Added
		if peak := l.lab.backends.get(address).takePeak(); peak > limit+visitors/8 && !ownLimit { // the backend may notice late that a client has left
			l.violate(violation{Rule: effective, Kind: "connections-unlimited", since: began}, "%s had %d requests from one node, with a limit of %d", address, peak, limit)
		}
	}
	return true
}

// pauseDownloads lets several clients stop reading until their buffers are full. Each must then get its whole response.
func (l *lane) pauseDownloads(s plan.Step) bool {
	if l.lab.ranPrevious(time.Now()) { // that release lets them hang (CHANGELOG.md, "Fixed")
		return false
	}
	c := l.newClient(member("a pausing client", http1), l.lab.entry(s.Node))
	defer c.close()
	first := c.newVisit(l.site, l.site.Hosts[0], pageAt(s.Path))
	if !forwards(first, l.site) {
		return false
	}
	c.do(l.lab.ctx, first) // logs in
	var wg sync.WaitGroup
	for range 8 {
		v := c.newVisit(l.site, l.site.Hosts[0], pageAt(s.Path))
		v.kind = download
		v.size = 600_000
		v.rest = 1500 * time.Millisecond
		wg.Go(func() { c.do(l.lab.ctx, v) })
	}
	wg.Wait()
	return true
}

// fillQueue keeps a pool's queue filled for longer than its timeout. Each visitor's turn comes well within that time,
// although an impatient client keeps leaving.
func (l *lane) fillQueue(s plan.Step) bool {
	target := l.site.Target(s.Path)
	p := l.site.Paths[target]
	slots := p.Fields.Int("max_connections") * len(p.Regular())
	limited := l.site.HasAnywhere("rate_limit", "overload_protection")
	if slots == 0 || slots > 32 || limited || !slices.Contains(l.site.Pools(), target) || l.hadTrouble(last(longestVeto)) {
		return false
	}
	defer l.lab.troubles.begin(crowded, string(l.name))(afterFault)
	c := l.newClient(member("a crowd", http2), l.lab.entry(s.Node))
	defer c.close()
	c.do(l.lab.ctx, c.newVisit(l.site, l.site.Hosts[0], pageAt(s.Path))) // logs in, and opens the connection
	until := time.Now().Add(s.Variant().Lasts)
	visit := func(c *client, patience time.Duration) {
		for time.Now().Before(until) {
			v := c.newVisit(l.site, l.site.Hosts[0], pageAt(s.Path))
			v.wait = 700 * time.Millisecond
			v.patience = patience
			c.do(l.lab.ctx, v)
			if v.status != http.StatusOK {
				l.lab.sleep(100 * time.Millisecond)
			}
		}
	}
	var wg sync.WaitGroup
	for range slots * 5 / 2 {
		wg.Go(func() { visit(c, 0) })
	}
	impatient := l.newClient(member("an impatient client", http1), c.entry)
	defer impatient.close()
	visit(impatient, 300*time.Millisecond)
	wg.Wait()
	return true
}
