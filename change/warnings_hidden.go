package change

import (
	"fmt"
	"net/http"

	"github.com/lbnode/lbnode/state"
)

// hidesPath reports whether a route refuses all of its requests with a fixed client error, such as 403 or 404.
func hidesPath(r *state.Route) bool {
	isClientError := r.Respond.Status >= http.StatusBadRequest && r.Respond.Status < http.StatusInternalServerError
	return isClientError && len(r.Destinations()) == 0
}

// adviseHiddenPaths warns if the requests that a fixed error has refused now reach existing backends. A path that gets
// new backends gets no warning, because the error has hidden nothing of theirs.
func (a *adviser) adviseHiddenPaths() {
	for _, id := range a.after.Changed(a.before, state.KindRoute) {
		was, existed := a.before.Route(id)
		if !existed || !hidesPath(was) {
			continue
		}
		if was.Parent != "" && !was.Overridden(state.SettingTarget) {
			continue // the parent gets the warning
		}
		for _, host := range was.Match.AllHosts() {
			now := routeAt(a.after, host, was.Match)
			if now == nil || len(addressesOf(a.before, now)) == 0 {
				continue
			}
			a.addFirst(fmt.Sprintf("requests for %s%s no longer get the fixed status %d, and now reach the backends of route %q. If that is not intended, restore the response",
				host, was.Match.Path, was.Respond.Status, a.names.Route(now.ID)))
			break
		}
	}
}
