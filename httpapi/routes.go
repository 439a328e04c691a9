package httpapi

import (
	"cmp"
	"iter"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/state"
)

func routes() resource {
	return resource{
		Resource: document.ResourceOf(state.KindRoute), read: viewer(), write: scopedOperator(),
		filter: filterRoutes, filters: []string{paramPool},
		object: func(c *converter, o state.Object) any { return routeResponse(o.(*state.Route), c.s.cfg.Now()) },
		fromSpec: func(s state.Spec) any {
			return routeResponse(&state.Route{RouteSpec: *s.(*state.RouteSpec)}, time.Time{})
		},
	}
}

func filterRoutes(v *state.View, p params) (iter.Seq[state.Object], error) {
	pool := p.get(paramPool)
	if pool == "" {
		return v.All(state.KindRoute), nil
	}
	return func(yield func(state.Object) bool) {
		v.PoolRoutes(pool)(func(r *state.Route) bool { return yield(r) })
	}, nil
}

var copyRoute = responseFrom[api.Route, state.RouteSpec]()

// routeResponse converts r to its API form. Actions that r does not use get their default values.
func routeResponse(r *state.Route, now time.Time) api.Route {
	out := copyRoute(&r.RouteSpec)
	out.Rewrite.Host = cmp.Or(r.Rewrite.Host, state.HostPreserve)
	out.SplitBy = cmp.Or(r.SplitBy, state.SplitRandom)
	if r.Mirror == (state.Mirror{}) {
		out.Mirror.Percent = 100
	}
	if r.RateLimit == (state.RateLimit{}) {
		out.RateLimit.Per = state.PerRoute
		out.RateLimit.Status = http.StatusTooManyRequests
	}
	if !r.ServesFiles() {
		out.Files = nil
	}
	fillAuthDefaults(&out.Auth, r.Auth)
	out.Maintenance = maintenanceResponse(r.Maintenance, now)
	out.Actions = actionsResponse(r.Actions(), r.Maintenance, now)
	out.Parent = r.Parent
	out.Owner = r.OwnedBy()
	out.CreateIndex = r.CreateIndex
	out.ModifyIndex = r.ModifyIndex
	return out
}
