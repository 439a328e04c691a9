package change

import "github.com/lbnode/lbnode/state"

// checkWebDAV warns about the routes that serve a part of the same WebDAV server as r, or the whole of it.
func (a *adviser) checkWebDAV(r *state.Route) {
	check := func(whole, part *state.Route) {
		if !whole.Rewrite.Destination || len(whole.Match.Path) >= len(part.Match.Path) {
			return
		}
		if !part.Rewrite.Destination {
			a.add("route %q lacks the rewrite.destination of route %q, so COPY and MOVE in %s may fail; run `lbctl set route %s --rewrite-destination`", a.names.Route(part.ID), a.names.Route(whole.ID), part.Match.Path, a.names.RouteArg(part.ID))
		}
		if part.Guarded() {
			a.add("clients of route %q can COPY and MOVE files into and out of %s, although route %q protects it; restrict that path in the WebDAV server", a.names.Route(whole.ID), part.Match.Path, a.names.Route(part.ID))
		}
	}
	if !a.servesWebDAV(r.BackendPool) {
		return
	}
	for other := range a.after.RoutesOverlapping(r.Match) {
		if other.BackendPool == r.BackendPool {
			check(r, other)
			check(other, r)
		}
	}
}

// servesWebDAV reports whether any route to a pool has rewrite.destination.
func (a *adviser) servesWebDAV(pool string) bool {
	if _, known := a.webDAV[pool]; !known {
		a.webDAV[pool] = anyOf(a.after.PoolRoutes(pool), func(r *state.Route) bool { return r.Rewrite.Destination })
	}
	return a.webDAV[pool]
}
