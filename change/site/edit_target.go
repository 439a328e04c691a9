package site

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

func (e Edit) redirects() bool { return e.redirect != nil && *e.redirect != "" }

// redirectHost returns the host of a redirect's URL without its port, or "" if the URL has only a path.
func redirectHost(url string) string {
	host := redirectTo(url).Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return NormalizeHost(host)
}

// chooseRootTarget decides where the requests for / go, and whether the plan writes the site's pool.
func (e Edit) chooseRootTarget(p *Plan, keepsEntrance bool) error {
	root := p.entry.Paths[0]
	old, exists := p.View.Route(p.ID)
	if !exists {
		old = &state.Route{}
	}
	keepsTarget := e.Verb == Expose && !old.ServesFiles() && !root.Route.Has("files")
	if !keepsTarget {
		if err := e.retarget(p, old); err != nil {
			return err
		}
	}
	switch {
	case keepsTarget || root.Backends.Given() || root.Pool.Present():
		root.ownPool = true
	case e.Verb == Expose: // the site serves files
	case p.Frontend == nil:
		root.ownPool = !root.namesTarget()
	default: // the health check follows the hosts and the scheme
		root.ownPool = !keepsEntrance && p.View.Get(state.KindPool, p.ID) != nil
	}
	if !exists {
		root.Route = root.Route.WithDefault(jsontree.Of(p.ID), "backend_pool")
	}
	return nil
}

// retarget completes the patch for the edited route, so that a new target replaces the previous one. old is empty for a
// new route. No pool or backend is deleted.
func (e Edit) retarget(p *Plan, old *state.Route) error {
	path := p.entry.Paths[0]
	patch := path.Route
	if e.redirects() {
		if strings.ContainsAny(*e.redirect, "?#") || strings.Trim(*e.redirect, "0123456789") == "" {
			return invalidAt("/redirect", "must be a URL without a query or fragment, such as https://shop.example.com, got %q", *e.redirect)
		}
		patch = patch.With("redirect", jsontree.Difference(jsontree.Of(old.Redirect), jsontree.Of(redirectTo(*e.redirect))))
	}
	hasPool := p.View.Get(state.KindPool, p.Pool()) != nil
	usesPool := slices.Contains(old.Destinations(), p.Pool())
	hasNoPool := !usesPool && (!hasPool || len(old.Destinations()) > 0)
	hasBackends := path.Backends.Given()
	namesRoot := patch.Get("files", "root").Text() != ""
	had := targetsOf(old)
	adds := func(target string) bool { return patch.Has(target) && !slices.Contains(had, target) }
	addsFiles := namesRoot && adds("files")
	responds := e.redirects() || adds("redirect") || adds("respond") || addsFiles
	forwards := patch.Has("split", "backend_pool")
	endsRedirect := e.redirect != nil && !e.redirects() && old.Redirect.Status != 0
	ends := endsRedirect || len(had) == 1 && e.keys.Get(had[0]).IsNull()
	name := Ref{p.entry.Hosts[0], path.Prefix}
	switch {
	case path.Pool.Present() && !hasBackends && hasNoPool:
		return invalidAt("/pool", "applies to backends, and %s has none of its own; list them too, or change the pool that it uses", name)
	case namesRoot && hasBackends:
		return invalidAt("/backends", "must be omitted with files; add a path such as /api for the backends")
	case responds && hasBackends && !patch.Has("split"):
		return invalidAt("/backends", "must be omitted with a redirect or a fixed response")
	case responds || forwards:
		patch = withoutOtherTargets(patch, old)
	case endsRedirect && len(old.Destinations()) > 0 && !hasBackends:
		patch = patch.With("redirect", jsontree.Null())
	case hasBackends && !usesPool, ends && (hasPool || hasBackends):
		patch = withoutOtherTargets(patch.With("backend_pool", jsontree.Of(p.Pool())), old)
	case ends && old.Parent != "" && old.Overridden(state.SettingTarget):
		overrides := append([]string{}, without(old.Overrides, []string{state.SettingTarget})...)
		patch = patch.Without(had...).With("overrides", jsontree.Of(overrides))
	case ends:
		return invalidAt("/backends", "must list at least one address, because %s has no backends to return to", name)
	}
	path.Route = patch
	return nil
}

// targetsOf returns the keys of the targets that a route has.
func targetsOf(r *state.Route) []string {
	has := map[string]bool{
		"backend_pool": r.BackendPool != "",
		"split":        len(r.Split) > 0,
		"redirect":     r.Redirect.Status != 0,
		"respond":      r.Respond.Status != 0,
		"files":        r.ServesFiles(),
	}
	return slices.DeleteFunc(slices.Clone(keys().targets), func(name string) bool { return !has[name] })
}

// withoutOtherTargets extends a patch so that it removes the targets of old that it does not mention.
func withoutOtherTargets(patch value, old *state.Route) value {
	if old.SplitBy != "" && !patch.Has("split") {
		patch = patch.WithDefault(jsontree.Null(), "split_by")
	}
	for _, name := range append(targetsOf(old), "backend_pool") {
		patch = patch.WithDefault(jsontree.Null(), name)
	}
	return patch
}

// checkRedirect rejects a redirect to itself, and warns about the paths that it does not reach. all holds the site's
// routes after the edit, and routes the edited one and those that inherit from it.
func (e Edit) checkRedirect(p *Plan, all, routes []*state.Route) error {
	host := p.entry.Hosts[0]
	for _, r := range routes[1:] {
		if r.Redirect.Status == 0 && r.Overridden(state.SettingTarget) {
			p.warn("%s is not redirected, because it has its own backends or response; redirect or delete that path too", Ref{host, r.Match.Path})
		}
	}
	redirect := routes[0].Redirect
	to := strings.ReplaceAll(cmp.Or(redirect.Path, "{path}"), "{path}", strings.TrimSuffix(e.Ref.Path, "/"))
	parents := state.Parents{}
	for _, r := range all {
		parents.Add(&r.RouteSpec)
	}
	target := parents.Of(&state.RouteSpec{Match: state.Match{Path: cmp.Or(to, "/"), PathType: state.PathExact}})
	staysInSite := redirect.Host == "" || slices.Contains(p.entry.Hosts, redirectHost(*e.redirect))
	if staysInSite && target != nil && target.Redirect == redirect {
		return invalidAt("/redirect", "would redirect %s to itself; name another host or path", Ref{host, e.Ref.Path})
	}
	return nil
}
