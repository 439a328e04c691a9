package site

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// siteCheck returns the derived fields of a site's health check, which is currently old. A site's own health path must
// not return 400 or 404, which mean that the request did not reach its handler.
func (p *Plan) siteCheck(old state.HealthCheck, https bool) *healthObject {
	const pathStatuses = "200-399,401-403,405-499"
	check := &healthObject{Site: p.checkedSite(p.ID, old.Site, https)}
	var given struct{ Health struct{ Path string } }
	_ = json.Unmarshal(p.in.Pool, &given) // the patch may be absent, and validation reports a malformed one
	if path := given.Health.Path; path == "/" && old.Statuses == pathStatuses {
		check.Statuses = new("")
	} else if path != "" && path != "/" && path != old.Path && old.Statuses == "" {
		check.Statuses = new(pathStatuses)
	}
	return check
}

// checkedSite returns the health.site of one of the site's pools, which is currently old. It follows the site's scheme
// and its main host, and leaves a host that is removed. For a host outside the site, only a new scheme changes it.
// A host to which the requests are rewritten stays.
func (p *Plan) checkedSite(pool, old string, https bool) string {
	_, host, _ := strings.Cut(old, "://")
	isOwn := hostname.Matches(p.in.Hosts, host)
	isRemoved := hostname.Matches(p.Removed, host) && !isOwn
	switchesScheme := p.Frontend != nil && UsesHTTPS(p.View, p.Frontend) != https
	hasMoved := isRemoved || host == checkedHost(p.formerMain)
	switch {
	case host == "", hasMoved && p.rewrittenHost(pool) != host:
		host = checkedHost(p.in.Hosts[0])
	case !isOwn && !switchesScheme:
		return old
	}
	if https {
		return "https://" + host
	}
	return "http://" + host
}

// rewrittenHost returns the rewrite.host that the route of one of the site's pools has after the plan.
func (p *Plan) rewrittenHost(pool string) string {
	patch, _ := decode[Settings](p.in.Route)
	given := membersOf(patch.Rewrite)["host"]
	if pool == p.ID && (given != nil || isNull(patch.Rewrite)) {
		host, _ := decode[string](given)
		return host
	}
	if r, ok := p.View.Route(pool); ok {
		return r.Rewrite.Host
	}
	return ""
}

// checkedHost returns the name that health checks send for a host, which may be a wildcard.
func checkedHost(host string) string { return strings.Replace(host, "*", "www", 1) }

// moveChecks makes the health checks of the site's other pools follow a change of its hosts or its scheme.
func (p *Plan) moveChecks(https bool) {
	for _, id := range slices.Concat([]string{p.ID}, pathsOf(p.View, p.ID)) {
		pool, ok := p.View.Pool(id)
		if !ok || pool.Health.Site == "" || pool.Owner != nil || p.handles(state.KindPool, id) {
			continue
		}
		if site := p.checkedSite(id, pool.Health.Site, https); site != pool.Health.Site {
			p.push(api.OpPatch, state.KindPool, id, encode(poolObject{Health: &healthObject{Site: site}}), "/hosts")
		}
	}
}
