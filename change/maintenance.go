package change

import (
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// inMaintenance reports whether r is in maintenance. A maintenance that has ended as planned stays stored.
func inMaintenance(r *state.Route, now time.Time) bool {
	return r.Maintenance != nil && !r.Maintenance.Over(now)
}

// claimEndedMaintenance adds a claim for each path whose ended maintenance would keep it out of one that the command
// starts on an enclosing path. It reports whether there is such a path. With an older member, the path gets a warning.
func (c *Change) claimEndedMaintenance() (found bool) {
	now := c.Command.At
	started := map[string]bool{}
	var sites []string
	for _, id := range c.next.Changed(c.from, state.KindRoute) {
		r, exists := c.next.Route(id)
		was, existed := c.from.Route(id)
		continues := existed && inMaintenance(was, now)
		if exists && r.Site != "" && inMaintenance(r, now) && !continues {
			started[id] = true
			sites = append(sites, r.Site)
		}
	}
	if len(sites) == 0 || !c.Supports(GuardsProtocol) {
		return false
	}
	slices.Sort(sites)
	for _, site := range slices.Compact(sites) {
		for r := range c.next.SiteRoutes(site) {
			if r.HasEndedMaintenance(now) && isBelow(c.next, r, started) {
				c.Command.Claims = append(c.Command.Claims, state.GuardClaim{Route: r.ID, DropEndedMaintenance: true})
				found = true
			}
		}
	}
	return found
}

// isBelow reports whether one of the routes that enclose r is in a set of IDs.
func isBelow(v *state.View, r *state.Route, ids map[string]bool) bool {
	for above, ok := v.Route(r.Parent); ok; above, ok = v.Route(above.Parent) {
		if ids[above.ID] {
			return true
		}
	}
	return false
}
