package change

import "github.com/lbnode/lbnode/state"

// checkDeployToUnusedPool warns if a rollout starts in the pool of a site or a path that now has another target.
func (a *adviser) checkDeployToUnusedPool(r *state.Rollout) {
	route, ok := a.after.Route(r.Pool)
	if !ok || a.before.Get(state.KindRollout, r.ID) != nil {
		return
	}
	const effect = "so its clients will not reach the new backends"
	// A route that redirects to HTTPS may still have the pool, for the requests that have come back.
	unused := !anyOf(a.after.PoolRoutes(r.Pool), func(*state.Route) bool { return true })
	switch {
	case route.ServesFiles():
		a.add("route %q serves the files in %s, %s; replace the files on each node, or switch to backends with `lbctl expose HOST BACKEND`", a.names.Route(route.ID), route.Files.Root, effect)
	case unused && route.Redirect.Status != 0:
		a.add("route %q redirects, %s; end the redirect with `lbctl set site HOST --redirect \"\"`", a.names.Route(route.ID), effect)
	case unused && route.Site != "":
		a.add("route %q does not use its own pool, %s; switch to backends with `lbctl expose HOST BACKEND`", a.names.Route(route.ID), effect)
	}
}
