package httpapi

import (
	"strings"

	"github.com/lbnode/lbnode/state"
)

// checkLostConditions warns if a route has lost its list of hosts or clients. Clients older than version 0.3.0 drop
// these fields when they read a route and write it back.
func (a *adviser) checkLostConditions(r *state.Route) {
	old, ok := a.before.Route(r.ID)
	if !ok {
		return
	}
	if hosts := old.Match.Hosts; len(hosts) > 0 && len(r.Match.Hosts) == 0 && r.Match.Host == hosts[0] {
		a.add("route %q no longer matches %s; if you did not intend that, run `lbctl set route %s --host '%s'`", r.ID, strings.Join(hosts[1:], ", "), r.ID, strings.Join(hosts, ","))
	}
	if clients := old.Match.Clients; len(clients) > 0 && len(r.Match.Clients) == 0 {
		a.add("route %q matched only some clients and now matches all clients; if you did not intend that, run `lbctl set route %s --client %s`", r.ID, r.ID, strings.Join(clients, ","))
	}
}
