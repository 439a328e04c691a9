package change

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// adviseSecondRoots warns if a site gets another route for /, and that route lacks settings of the first one. Unlike a
// path, it has no parent to inherit them from. The guards of the site's frontend still cover it.
func (a *adviser) adviseSecondRoots() {
	for _, id := range a.after.Changed(a.before, state.KindRoute) {
		if !isSecondRoot(a.after, id) || isSecondRoot(a.before, id) {
			continue
		}
		r, _ := a.after.Route(id)
		root, ok := a.after.Route(r.Site)
		if !ok {
			continue
		}
		if missing := uninherited(r.RouteSpec, &root.RouteSpec); len(missing) > 0 {
			a.add("route %q has the path /, so it does not inherit these settings of %s: %s; repeat them with `lbctl set route %s` if it needs them",
				a.names.Route(id), root.Match.Host, strings.Join(missing, ", "), a.names.RouteArg(id))
		}
	}
}

// isSecondRoot reports whether a route matches all paths of its site, and is not the site's own route.
func isSecondRoot(v *state.View, id string) bool {
	r, ok := v.Route(id)
	return ok && r.Site != "" && r.Site != id && r.Match.Path == "/" && r.Match.PathType == state.PathPrefix
}

// uninherited returns the settings that r would get from root if r were a path. It omits omit_via, which every new site has.
func uninherited(r state.RouteSpec, root *state.RouteSpec) []string {
	var defaults state.RouteSpec
	defaults.Normalize()
	r.Overrides = r.Differences(&defaults)
	slices.Sort(r.Overrides)
	asPath := r.Resolve(r.Match.AllHosts(), root)
	return slices.DeleteFunc(asPath.Differences(&r), func(name string) bool { return name == "omit_via" })
}
