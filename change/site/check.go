package site

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

type healthObject struct {
	Site     string  `json:"site"`
	Statuses *string `json:"statuses,omitempty"`
}

// siteCheck returns the derived fields of a site's health check, which is currently old. A site's own health path must
// not return 400 or 404, which mean that the request did not reach its handler.
func (p *Plan) siteCheck(pool string, old state.HealthCheck, given value) *healthObject {
	const pathStatuses = "200-399,401-403,405-499"
	check := &healthObject{Site: p.checkedSite(pool, old.Site)}
	if path := given.Get("health", "path").Text(); path == "/" && old.Statuses == pathStatuses {
		check.Statuses = new("")
	} else if path != "" && path != "/" && path != old.Path && old.Statuses == "" {
		check.Statuses = new(pathStatuses)
	}
	return check
}

// checkedSite returns the health.site of one of the site's pools, which is currently old. It follows the site's scheme
// and its main host, and leaves a host that is removed. For a host outside the site, only a new scheme changes it.
// A host to which the requests are rewritten stays.
func (p *Plan) checkedSite(pool, old string) string {
	_, host, _ := strings.Cut(old, "://")
	isOwn := hostname.Matches(p.entry.Hosts, host)
	isRemoved := hostname.Matches(p.Removed, host) && !isOwn
	switchesScheme := p.Frontend != nil && p.hadHTTPS() != p.https
	hasMoved := isRemoved || host == checkedHost(p.formerMain)
	switch {
	case host == "", hasMoved && p.rewrittenHost(pool) != host:
		host = checkedHost(p.entry.Hosts[0])
	case !isOwn && !switchesScheme:
		return old
	}
	if p.https && !p.staysPlain() {
		return "https://" + host
	}
	return "http://" + host
}

// staysPlain reports whether the site was switched to plain HTTP, and counts as HTTPS only because it has kept its
// certificate for another site.
func (p *Plan) staysPlain() bool {
	if p.entry.HTTPS != nil || p.entry.Issuer != "" || p.Frontend == nil || p.Frontend.HTTPS.Redirect {
		return false
	}
	uses := func(scheme string) bool {
		return slices.ContainsFunc(append(pathsOf(p.View, p.ID), p.ID), func(id string) bool {
			pool, ok := p.View.Pool(id)
			return ok && strings.HasPrefix(pool.Health.Site, scheme)
		})
	}
	c, ok := p.View.Certificate(p.ID)
	isKept := ok && p.coversOthers(c) && !uses("https://")
	return uses("http://") || isKept
}

// rewrittenHost returns the rewrite.host that the route of one of the site's pools has after the plan.
func (p *Plan) rewrittenHost(pool string) string {
	rewrite := p.entry.Paths[0].Route.Get("rewrite")
	if pool == p.ID && (rewrite.Get("host").Present() || rewrite.IsNull()) {
		return rewrite.Get("host").Text()
	}
	if r, ok := p.View.Route(pool); ok {
		return r.Rewrite.Host
	}
	return ""
}

// checkedHost returns the name that health checks send for a host, which may be a wildcard.
func checkedHost(host string) string { return strings.Replace(host, "*", "www", 1) }

// moveChecks makes the health checks of the site's other pools follow a change of its hosts or its scheme.
func (p *Plan) moveChecks() {
	startsRedirect := p.entry.HTTPS != nil && p.https && p.hadHTTPS() && !p.Frontend.HTTPS.Redirect
	if len(p.Removed) == 0 && p.formerMain == "" && p.https == p.hadHTTPS() && !startsRedirect {
		return
	}
	for _, id := range slices.Concat([]string{p.ID}, pathsOf(p.View, p.ID)) {
		pool, ok := p.View.Pool(id)
		if !ok || pool.Health.Site == "" || pool.Owner != nil || p.handles(state.KindPool, id) {
			continue
		}
		if site := p.checkedSite(id, pool.Health.Site); site != pool.Health.Site {
			p.push(api.OpPatch, state.KindPool, id, jsontree.Of(poolObject{Health: &healthObject{Site: site}}), "/hosts")
		}
	}
}
