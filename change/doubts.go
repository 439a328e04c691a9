package change

import (
	"slices"

	"github.com/lbnode/lbnode/state"
)

// Version 0.4.0 did not pass a guard on to the paths below it, and 0.5.0 took a guard from a path if it equaled the
// parent's. Neither recorded what the operator meant, so such paths keep their behavior until the operator decides.

// Doubt is a reason why a path's guard may not be what its operator wants. The zero value means that there is none.
type Doubt uint8

// The doubts, from the least to the most serious.
const (
	CountsApart Doubt = iota + 1 // the path inherits a rate limit, but has its own counts
	MayHaveLost                  // the path inherits a guard that may once have been its own
	AdmitsMore                   // the path admits clients that its parent rejects
	LacksGuard                   // the path has no such guard at all, unlike its parent
)

// doubtfulGuards returns the guards about which there can be a doubt.
func doubtfulGuards() []string { return append(clientGuards(), state.SettingRateLimit) }

// DoubtfulPath is a path with the guards that share its most serious doubt. The others are listed once those are settled.
type DoubtfulPath struct {
	Route, Parent *state.Route
	Doubt         Doubt
	Guards        []string
}

// DoubtfulPaths returns the paths whose guards have not been settled. The sites in v must be adopted.
func DoubtfulPaths(v *state.View) (out []DoubtfulPath) {
	var c comparer
	for r := range v.Routes() {
		if path := c.doubtsOf(v, r); path.Doubt != 0 {
			out = append(out, path)
		}
	}
	return out
}

func (c *comparer) doubtsOf(v *state.View, r *state.Route) DoubtfulPath {
	path := DoubtfulPath{Route: r}
	path.Parent, _ = v.Route(r.Parent)
	for _, guard := range doubtfulGuards() {
		doubt := c.doubtOf(v, r, guard)
		switch {
		case doubt == 0 || slices.Contains(r.Settled, guard):
		case doubt >= AdmitsMore && v.CreatedInSite(r): // only 0.4.0 missed paths
		case doubt > path.Doubt:
			path.Doubt = doubt
			path.Guards = []string{guard}
		case doubt == path.Doubt:
			path.Guards = append(path.Guards, guard)
		}
	}
	return path
}

// doubtOf returns the doubt that the values of a route raise about one of its guards.
func (c *comparer) doubtOf(v *state.View, r *state.Route, guard string) Doubt {
	if guard == state.SettingRateLimit {
		if r.InheritsRateLimit() {
			return CountsApart
		}
		return 0
	}
	parent, ok := v.Route(r.Parent)
	isPublicOnPurpose := guard == state.SettingAuth && r.Auth.None
	if !ok || !hasGuard(parent, guard) || isPublicOnPurpose {
		return 0
	}
	if !r.Overridden(guard) {
		return MayHaveLost
	}
	own := pathAdmission(v, r, guard)
	switch {
	case !c.exceeds(own, pathAdmission(v, parent, guard)):
		return 0
	case own.admitsAll():
		return LacksGuard
	}
	return AdmitsMore
}
