package state

import (
	"slices"
	"strings"
)

// The names in RouteSpec.Overrides of the settings that decide who may use a route.
const (
	SettingAccess    = "access"
	SettingAuth      = "auth"
	SettingRateLimit = "rate_limit"
)

// Guards returns the settings whose owner is never inferred from equal values. The list is part of the log format.
func Guards() (names []string) {
	for _, f := range routeSettings().guards {
		names = append(names, f.name)
	}
	return names
}

// ActiveGuards returns the guards for which the route has other values than the defaults.
func (s *RouteSpec) ActiveGuards() (names []string) {
	for _, f := range routeSettings().guards {
		if !f.equal(s, defaultRoute()) {
			names = append(names, f.name)
		}
	}
	return names
}

// InheritsRateLimit reports whether the route has a rate limit from its parent.
func (r *Route) InheritsRateLimit() bool {
	return r.RateLimit.RequestsPerSecond > 0 && r.Parent != "" && !r.Overridden(SettingRateLimit)
}

// GuardClaim records what a command means for the guards of a path, where the values do not show it.
type GuardClaim struct {
	Route   string   `json:"route"`
	Own     []string `json:"own,omitempty"`     // the settings that the path overrides, although they equal its parent's
	Settled []string `json:"settled,omitempty"` // the guards to add to [Route.Settled]
	// DropEndedMaintenance makes the path inherit its parent's maintenance, if its own has ended.
	DropEndedMaintenance bool `json:"drop_ended_maintenance,omitempty"`
}

// Claimable returns those of the named settings that r inherits, and can override without changing an effective value.
func (r *Route) Claimable(names []string) (out []string) {
	for _, name := range names {
		name = strings.ToLower(name)
		followsParent := name == SettingTarget || name == SettingRewritePath && r.Subpath != ""
		fits := len(r.Overrides)+len(out) < maxOverrides
		if IsSetting(name) && !IsSettingGroup(name) && !r.Overridden(name) && !followsParent && fits {
			out = append(out, name)
		}
	}
	return out
}

// claim applies the claims to resolved routes. It skips the routes that are no longer paths. Only DropEndedMaintenance
// changes effective values, so the caller must then resolve the sites.
func (a *applier) claim(claims []GuardClaim, results []OpResult) {
	owners := map[string]bool{}
	for _, c := range claims {
		r, ok := a.t.get(KindRoute, c.Route).(*Route)
		if !ok || r.Site == "" || r.isRoot() {
			continue
		}
		next := *r
		next.Settled = setOrNil(slices.Concat(r.Settled, onlyGuards(c.Settled)))
		next.override(r.Claimable(c.Own)...)
		if c.DropEndedMaintenance && r.HasEndedMaintenance(a.at) {
			isMaintenance := func(name string) bool { return name == SettingMaintenance }
			next.Overrides = setOrNil(slices.DeleteFunc(slices.Clone(next.Overrides), isMaintenance))
			a.unresolved.add(r.Site)
		}
		if !slices.Equal(next.Overrides, r.Overrides) {
			a.journal.touch(a.t, KindRoute, r.ID)
			next.ModifyIndex = a.index
			owners[r.ID] = true
		}
		a.config = true
		a.t.put(&next)
	}
	for i, res := range results {
		if res.Kind == KindRoute && res.Effect == EffectUnchanged && owners[res.ID] {
			results[i].Effect = EffectUpdated
			results[i].ModifyIndex = a.index
		}
	}
}

func onlyGuards(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !contains(Guards(), name) })
}

// SettledGuards holds [Route.Settled] by route ID, for a backup.
type SettledGuards map[string][]string

// SettledProtocol is the command protocol that a restore needs if it has any [SettledGuards].
const SettledProtocol = 8

// SettledGuards returns the settled guards of all paths.
func (v *View) SettledGuards() SettledGuards {
	out := SettledGuards{}
	for r := range v.Routes() {
		if len(r.Settled) > 0 {
			out[r.ID] = r.Settled
		}
	}
	return out
}

// stillSettled returns the entries of r.Settled that remain true when s replaces r. A backup may be older than the
// decision, so a restore unsettles each guard that it changes.
func (r *Route) stillSettled(s *RouteSpec, restores bool) []string {
	if !restores || len(r.Settled) == 0 {
		return r.Settled
	}
	own := r.short()
	changed := differences(&own, s)
	return setOrNil(slices.DeleteFunc(slices.Clone(r.Settled), func(name string) bool {
		return contains(changed, name) || r.Overridden(name) != s.Overridden(name)
	}))
}

// CreatedInSite reports whether the history shows that r was related to a site from the start, and so was never adopted.
func (v *View) CreatedInSite(r *Route) bool {
	ch, ok := v.Change(r.CreateIndex)
	if !ok || strings.HasPrefix(ch.Note, RestoreNote) {
		return false
	}
	i, found := slices.BinarySearchFunc(ch.Objects, refOf(r), func(o ObjectChange, at ref) int { return ref{o.Kind, o.ID}.compare(at) })
	return found && relationOf(ch.Objects[i].After).Site != ""
}
