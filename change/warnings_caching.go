package change

import (
	"fmt"
	"slices"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
)

// advisePublicCaching warns if routes that allow shared caches get a guard, because the caches would bypass it.
func (a *adviser) advisePublicCaching() {
	var public []*state.Route
	for _, r := range a.routesWithChangedGuards() {
		was, existed := a.before.Route(r.ID)
		if !existed || !staysPublic(was) || !staysPublic(r) {
			continue
		}
		gainsGuard := func(m state.Match) bool { return guardsAt(a.after, r, m.Host).exceed(guardsAt(a.before, was, m.Host)) }
		if slices.ContainsFunc(r.Match.PerHost(), gainsGuard) {
			public = append(public, r)
		}
	}
	if len(public) > 0 {
		a.addFirst(fmt.Sprintf("a CDN or another shared cache can pass responses to anyone despite the new guard, because these routes set Cache-Control to public or s-maxage: %s; "+
			"remove those directives and empty the cache, unless anyone may see that content", a.pathList(public)))
	}
}

// routesWithChangedGuards returns the routes whose guards the change may concern.
func (a *adviser) routesWithChangedGuards() (routes []*state.Route) {
	if len(a.after.Changed(a.before, state.KindFrontend)) > 0 {
		return slices.Collect(a.after.Routes())
	}
	for _, id := range a.after.Changed(a.before, state.KindRoute) {
		if r, exists := a.after.Route(id); exists {
			routes = append(routes, r)
		}
	}
	return routes
}

// staysPublic reports whether a route allows shared caches even behind its guards.
func staysPublic(r *state.Route) bool {
	c := action.CachingOf(&r.RouteSpec)
	return c.Public && !c.Inherited
}

// guardKinds holds the kinds of guards that a request must pass.
type guardKinds struct{ login, allowList, certificate bool }

// guardsAt returns the guards of a route at one of its hosts.
func guardsAt(v *state.View, r *state.Route, host string) guardKinds {
	g := guardKinds{login: r.Auth.Asks(), allowList: len(r.Access.Allow) > 0}
	f, ok := v.FrontendForHost(host)
	if !ok {
		return g
	}
	if !r.Auth.Asks() && !r.Auth.None {
		g.login = f.Auth.Asks()
	}
	if !r.Access.Restricts() {
		g.allowList = len(f.Access.Allow) > 0
	}
	g.certificate = f.ClientAuth.Required()
	return g
}

// exceed reports whether g has a kind of guard that old lacks.
func (g guardKinds) exceed(old guardKinds) bool {
	addsLogin := g.login && !old.login
	addsAllowList := g.allowList && !old.allowList
	addsCertificate := g.certificate && !old.certificate
	return addsLogin || addsAllowList || addsCertificate
}
