package rollout

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// baseline holds the old version's best results so far, so that one bad response of the old version does not admit the new
// version.
type baseline struct {
	status int
	detour detour
}

// findWorse describes the new backends that respond worse to the pool's HTTP check than the old version does. The check
// accepts a 4xx status by default, which shows that a server is alive, but not that it serves the site.
func (c *Controller) findWorse(ctx context.Context, v *state.View, r *state.Rollout) []string {
	stored, _ := v.Pool(r.Pool)
	if stored.Health.Type != state.CheckHTTP || v.StreamChecks()[r.Pool] != "" {
		return nil
	}
	pool := *stored
	pool.Health.Site = cmp.Or(pool.Health.Site, siteOf(v, r.Pool))
	old, next := v.Versions(r)
	versions := [2][]*state.Backend{oldVersion: old, newVersion: next}
	best := c.baselines[r.CreateIndex]
	if best == nil {
		best = &baseline{detour: unknownDetour}
		c.baselines[r.CreateIndex] = best
	}
	if problems := c.findWorseStatuses(ctx, &pool, best, versions); len(problems) > 0 {
		return problems
	}
	return c.findDetours(ctx, &pool, best, versions)
}

// findWorseStatuses describes the new backends whose status ranks below the old version's.
func (c *Controller) findWorseStatuses(ctx context.Context, pool *state.Pool, best *baseline, versions [2][]*state.Backend) (problems []string) {
	suspects := slices.DeleteFunc(c.probeAll(ctx, versions[newVersion], pool), func(p probe) bool {
		return severity(p.status) == 0 || p.err == nil && pool.Health.Statuses != "" // the operator expects this status
	})
	if len(suspects) == 0 {
		return nil
	}
	for _, p := range c.probeAll(ctx, c.working(ctx, versions[oldVersion], pool), pool) {
		if severity(p.status) < severity(best.status) {
			best.status = p.status
		}
	}
	for _, p := range suspects {
		saw := fmt.Sprint("status ", p.status)
		if p.status == 0 {
			saw = fmt.Sprintf("no response (%v)", p.err)
		}
		if severity(p.status) > severity(best.status) {
			problems = append(problems, fmt.Sprintf("%s gives %s for %s%s, where the old version gives %d; if that is intended, change the pool's --health-path or --health-statuses",
				p.address, saw, pool.Health.Site, pool.Health.Path, best.status))
		}
	}
	return problems
}

// working returns the healthy backends. If the cluster has voted none up, it runs the health check on each,
// because a verdict follows a recovery only after several checks.
func (c *Controller) working(ctx context.Context, backends []*state.Backend, pool *state.Pool) []*state.Backend {
	up := slices.DeleteFunc(slices.Clone(backends), func(b *state.Backend) bool { return !b.PassesChecks(pool) })
	if len(up) > 0 {
		return up
	}
	for i, p := range c.probeAll(ctx, backends, pool) {
		if p.err == nil {
			up = append(up, backends[i])
		}
	}
	return up
}

// severity ranks the status of a probe. Many applications have no page at /, so 404 or 401 is better than 400, with
// which servers reject the host or the protocol.
func severity(status int) int {
	switch {
	case status == 0 || status >= http.StatusInternalServerError:
		return 3
	case status == http.StatusBadRequest || status == http.StatusMisdirectedRequest:
		return 2
	case status > http.StatusBadRequest:
		return 1
	}
	return 0
}

// siteOf returns an origin under which clients reach a pool, or "" if none of its routes has an exact host.
func siteOf(v *state.View, pool string) string {
	for r := range v.Routes() {
		i := slices.IndexFunc(r.Match.AllHosts(), func(host string) bool { return !strings.Contains(host, "*") })
		if i < 0 || r.BackendPool != pool {
			continue
		}
		if f, ok := v.Frontend(r.ID); ok && f.HTTPS.Redirect {
			return "https://" + r.Match.AllHosts()[i]
		}
		return cmp.Or(r.Match.Scheme, "http") + "://" + r.Match.AllHosts()[i]
	}
	return ""
}
