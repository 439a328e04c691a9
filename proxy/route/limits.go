package route

import (
	"slices"

	"github.com/lbnode/lbnode/state"
)

// limitOwner returns the id of the route whose counts a route shares, or "" if it has its own.
func limitOwner(v *state.View, id string) (owner string) {
	r, ok := v.Route(id)
	for ok && sharesLimit(r) {
		owner = r.Parent
		r, ok = v.Route(owner)
	}
	return owner
}

// sharesLimit reports whether a route counts its requests with its parent's. A limit that version 0.5.0 stored as inherited
// may have been stated by the path, so it keeps its own counts until it is settled.
func sharesLimit(r *state.Route) bool {
	return r.InheritsRateLimit() && slices.Contains(r.Settled, state.SettingRateLimit)
}

// updateLimitOwners records whose rate limit each route inherits, given the ids of the changed routes. It returns those
// ids, and those of the other routes whose limit now has another owner.
func (c *Compiler) updateLimitOwners(v *state.View, changed []string) []string {
	if len(changed) == 0 {
		return nil
	}
	owners := c.env.LimitOwners
	for _, id := range changed {
		delete(owners, id)
	}
	var moved []string
	for id, owner := range owners {
		if limitOwner(v, id) != owner {
			moved = append(moved, id)
			delete(owners, id)
		}
	}
	slices.Sort(moved)
	changed = slices.Concat(changed, moved)
	for _, id := range changed {
		if owner := limitOwner(v, id); owner != "" {
			owners[id] = owner
		}
	}
	return changed
}
