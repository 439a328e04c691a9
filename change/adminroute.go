package change

import (
	"net/netip"

	"github.com/lbnode/lbnode/state"
)

// LeadsToAPI reports whether a route publishes the dashboard: all backends of its pool have the port of the admin API,
// and one of them is the node whose API has the given address.
func LeadsToAPI(v *state.View, r *state.Route, apiAddr string) (found bool) {
	own, err := state.ParseAddress(apiAddr)
	if err != nil || len(r.Split) > 0 {
		return false
	}
	for b := range v.PoolBackends(r.BackendPool) {
		at, err := state.ParseAddress(b.Address)
		if err != nil || at.Port != own.Port {
			return false
		}
		ip, _ := netip.ParseAddr(at.Host) // a name is not a loopback address
		found = found || at.Host == own.Host || at.Host == "localhost" || ip.IsLoopback()
	}
	return found
}

// checkLockout warns if the maintenance mode of a route or frontend covers the published dashboard.
func (a *adviser) checkLockout(o state.Object) {
	for _, m := range a.members() {
		if !m.Self {
			continue
		}
		for r := range a.after.Routes() {
			covered := o == state.Object(r)
			for _, host := range r.Match.AllHosts() {
				f, ok := a.after.FrontendForHost(host)
				covered = covered || ok && o == state.Object(f)
			}
			if covered && LeadsToAPI(a.after, r, m.API) {
				a.add("%s %q serves the dashboard, so you cannot end its maintenance from there; set an end time, allow your address, or use lbctl on a node", o.Kind(), a.names.Object(o))
				return
			}
		}
	}
}
