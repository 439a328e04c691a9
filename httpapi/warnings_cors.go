package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// checkPreflightMatch warns if a route has a CORS policy but does not match the preflight requests that browsers send.
func (a *adviser) checkPreflightMatch(r *state.Route) {
	if m := r.Match.Method; len(r.CORS.Origins) > 0 && m != "" && !slices.Contains(strings.Split(m, ","), http.MethodOptions) {
		a.add("route %q has a CORS policy but does not match OPTIONS, so it gets no preflight requests; add OPTIONS to match.method", r.ID)
	}
}
