package httpapi

import (
	"cmp"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

var (
	copyAccess      = responseFrom[api.Access, state.Access]()
	copyMaintenance = responseFrom[api.Maintenance, *state.Maintenance]()
)

// maintenanceResponse converts m to its API form, showing it as off if it has expired at time now. If now is zero, as
// it is for the history and exports, expiry is ignored.
func maintenanceResponse(m *state.Maintenance, now time.Time) api.Maintenance {
	if m.Over(now) {
		m = nil
	}
	return copyMaintenance(&m)
}

// actionsResponse converts the descriptions of a route's actions to their API form. It omits the maintenance action if
// it has expired.
func actionsResponse(actions []state.RouteAction, m *state.Maintenance, now time.Time) []api.RouteAction {
	out := []api.RouteAction{}
	for _, a := range actions {
		if a.Name != "maintenance" || !m.Over(now) {
			out = append(out, api.RouteAction(a))
		}
	}
	return out
}

// fillAuthDefaults adds the defaults that are not stored to the response for a.
func fillAuthDefaults(out *api.Auth, a state.Auth) {
	if a.Keys != nil {
		out.Keys.Header = a.Keys.Field()
	}
	if a.JWT != nil {
		out.JWT.Header = a.JWT.Field()
		out.JWT.UserClaim = cmp.Or(a.JWT.UserClaim, "sub")
	}
}
