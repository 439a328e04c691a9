package httpapi

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/proxy/recent"
	"github.com/lbnode/lbnode/state"
)

// A token that is bound to a site is kept from other hosts in three ways. Only the endpoints in admitSites accept it.
// Their handlers look up objects in call.readable, and derive warnings from call.surroundings. state.Apply checks every
// change.

// admitSites opens endpoints to tokens that are bound to a site. Before you add one, make sure that neither its response
// nor its errors depend on an object outside the site.
func admitSites(table map[string]access) {
	for _, e := range []string{
		"GET /whoami", "GET /openapi.json", "GET /names",
		"GET /sites", "GET /sites/{site}", "POST /sites/{site}", "PATCH /sites/{site}", "DELETE /sites/{site}",
		"GET /apply", "POST /apply", "POST /expose", "GET /expose/{host}", "DELETE /expose/{host}",
		"GET /frontends", "GET /frontends/{id}", "PATCH /frontends/{id}",
		"GET /routes", "POST /routes", "GET /routes/{id}", "PUT /routes/{id}", "PATCH /routes/{id}", "DELETE /routes/{id}",
		"GET /pools", "GET /pools/{id}", "PATCH /pools/{id}",
		"GET /backends", "POST /backends", "GET /backends/{id}", "PUT /backends/{id}", "PATCH /backends/{id}", "DELETE /backends/{id}",
		"POST /backends/{id}/enable", "POST /backends/{id}/disable", "GET /backends/{id}/wait",
		"GET /rollouts", "POST /rollouts", "GET /rollouts/{id}",
		"POST /rollouts/{id}/pause", "POST /rollouts/{id}/resume", "POST /rollouts/{id}/promote", "POST /rollouts/{id}/abort",
		"GET /requests", "GET /requests/tail", "GET /traffic", "GET /top",
	} {
		a := table[e]
		a.sites = true
		table[e] = a
	}
}

// sitePrincipal returns the caller that has a site's token, or the reason why the token no longer works.
func sitePrincipal(v *state.View, t *state.Token) (principal, denial) {
	f, ok := v.TokenSite(t)
	if !ok {
		return principal{}, denial{deniedUnknown, fmt.Sprintf("its site was deleted; an admin can bind it again with `lbctl token set %s --site HOST`", t.ID)}
	}
	return principal{actor: "token/" + t.ID, role: t.Role, site: f.ID, siteToken: t.ID}, denial{}
}

// outsideSite returns the error for a request that a site's token may not make.
func (s *Server) outsideSite(p principal, what string) error {
	s.countDenial(deniedPool)
	name := naming.Names{s.cfg.Store.View()}.Of(state.KindFrontend, p.site)
	return forbidden(fmt.Sprintf("%s is for the site %s, and cannot %s; use a token without a site", p.actor, name, what))
}

// readable returns the part of v that the caller may read.
func (c *call) readable(v *state.View) *state.View {
	if c.caller.site == "" {
		return v
	}
	return v.Subset(v.SiteObjects(c.caller.site))
}

// surroundings is like readable, but includes what the site's requests pass through: the ports, the certificates, the
// networks, and the pools that an operator has made it use.
func (c *call) surroundings(v *state.View) *state.View {
	if c.caller.site == "" {
		return v
	}
	objects := v.SiteObjects(c.caller.site)
	var pools []string
	for _, o := range objects {
		for _, pool := range state.PoolsOf(state.EffectiveSpec(o)) {
			if !slices.Contains(pools, pool) {
				chain, _ := v.Fallbacks(pool)
				pools = append(pools, chain...)
			}
		}
	}
	for _, pool := range pools {
		objects = append(objects, v.Get(state.KindPool, pool))
		for b := range v.PoolBackends(pool) {
			objects = append(objects, b)
		}
	}
	for _, k := range []state.Kind{state.KindSettings, state.KindNetwork, state.KindListener, state.KindIssuer} {
		objects = slices.AppendSeq(objects, v.All(k))
	}
	if f, ok := v.Frontend(c.caller.site); ok {
		for _, name := range site.CertificateNames(f.Hosts) {
			if certificate := site.CertificateFor(v, name, c.now()); certificate != nil {
				objects = append(objects, certificate)
			}
		}
	}
	return v.Subset(objects)
}

// checkSiteScope rejects a change outside the caller's site before the rules run, whose errors can name other objects.
func (c *call) checkSiteScope(ch *change.Change) error {
	if c.caller.site == "" {
		return nil
	}
	after, res := ch.Trial()
	if res.Refusal != nil && res.Refusal.Code == state.CodeForbidden {
		c.s.countDenial(deniedPool)
		return res.Refusal
	}
	if res.Refusal != nil {
		return nil
	}
	if what := beyondSite(ch, ch.TrialBase(), after, c.caller.site); what != "" {
		return c.s.outsideSite(c.caller, what)
	}
	return nil
}

// authorizeEdit rejects a request by a site's token whose planning would look at other hosts.
func (c *call) authorizeEdit(v *state.View, e site.Edit) error {
	if c.caller.site == "" {
		return nil
	}
	host := e.Ref.Host
	if e.Verb == site.Expose {
		host = c.caller.site
	}
	switch f, err := site.Find(c.readable(v), host); {
	case e.Verb == site.Delete && !e.Ref.IsPath():
		return c.s.outsideSite(c.caller, "delete a site")
	case e.Verb == site.Delete:
		return err
	case err != nil:
		return c.s.outsideSite(c.caller, "add or change another site")
	case !e.KeepsEntrance(v, f):
		return c.s.outsideSite(c.caller, otherHosts)
	}
	return nil
}

const otherHosts = "change its hosts or its certificate, or list other hosts than exactly those of the site"

// withoutOtherSites removes the requests that routes outside the caller's site have served. A site's frontend also covers
// the hosts below its wildcards, which can have routes of their own.
func (c *call) withoutOtherSites(results []recent.Result) {
	if c.caller.site == "" {
		return
	}
	v := c.s.cfg.Store.View()
	for i := range results {
		results[i].Requests = slices.DeleteFunc(results[i].Requests, func(r api.Request) bool {
			route, ok := v.Route(r.Route)
			inSite := ok && route.Site == c.caller.site
			servedElsewhere := r.Route != "" && !inSite
			return r.Frontend != c.caller.site || servedElsewhere
		})
		results[i].Gap.Count = 0 // it counts the requests of all sites
	}
}

// checkSiteParams rejects the parameters that need the history, which a site's token cannot read.
func (c *call) checkSiteParams() error {
	undo, _ := c.params.flag(paramUndoOnFailure) // an invalid value is rejected elsewhere
	if c.caller.site != "" && undo && c.r.Method != http.MethodGet {
		return c.s.outsideSite(c.caller, "wait for the verdict on a change")
	}
	if c.caller.site != "" && c.params.get(paramConfirmWithin) != "" {
		return c.s.outsideSite(c.caller, "confirm a change")
	}
	return nil
}
