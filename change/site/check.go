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
	check := &healthObject{Site: p.checkedSite(old.Site, https)}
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
func (p *Plan) checkedSite(old string, https bool) string {
	_, host, _ := strings.Cut(old, "://")
	isOwn := hostname.Matches(p.in.Hosts, host)
	isRemoved := hostname.Matches(p.Removed, host) && !isOwn
	switchesScheme := p.Frontend != nil && UsesHTTPS(p.View, p.Frontend) != https
	switch {
	case host == "", isRemoved, host == checkedHost(p.formerMain):
		host = checkedHost(p.in.Hosts[0])
	case !isOwn && !switchesScheme:
		return old
	}
	if https {
		return "https://" + host
	}
	return "http://" + host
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
		if site := p.checkedSite(pool.Health.Site, https); site != pool.Health.Site {
			p.push(api.OpPatch, state.KindPool, id, encode(poolObject{Health: &healthObject{Site: site}}), "/hosts")
		}
	}
}
