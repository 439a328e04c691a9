package state

import (
	"encoding/json"
	"slices"
)

// A route's modify index rises when it inherits a change. A writer that has read the route before must not fail because of
// that, or a program could not write a site's routes one after another. Apply compares only the indexes, so the receiving
// node first rebases the operation.

// Rebased is an operation that was moved past the changes that its route has only inherited.
type Rebased struct {
	Op
	Kept     []string // the settings for which the operation repeated the old value, and now has the inherited one
	Replaced []string // the inherited settings that the operation replaces with a value of its own
	Actors   []string // the actors of the inherited changes
}

// ReplacesGuard reports whether the operation replaces an access list or a login that its sender has not seen.
func (r Rebased) ReplacesGuard() bool {
	return slices.Contains(r.Replaced, SettingAccess) || slices.Contains(r.Replaced, SettingAuth)
}

// Rebase returns op with the IfMatch that its route had just before the log index before. It reports false unless op.IfMatch is
// an earlier index of that route, and the history shows that the route has only inherited changes since.
func (v *View) Rebase(op Op, before uint64) (Rebased, bool) {
	if op.Kind != KindRoute || op.IfMatch == 0 || op.Verb == VerbCreate {
		return Rebased{}, false
	}
	followed := v.followedSince(op.ID, op.IfMatch, before)
	if len(followed) == 0 {
		return Rebased{}, false
	}
	out := Rebased{Op: op}
	out.IfMatch = followed[0].index
	for _, f := range followed {
		out.Actors = append(out.Actors, f.actor)
	}
	if op.Verb == VerbDelete {
		return out, true
	}
	seen, hasSeen := historicRoute(followed[len(followed)-1].Before)
	current, hasCurrent := historicRoute(followed[0].After)
	if !hasSeen || !hasCurrent {
		return Rebased{}, false
	}
	if stored, ok := v.Route(op.ID); ok {
		seen.Parent = stored.Parent
		current.Parent = stored.Parent
	}
	ok := out.merge(seen, current)
	return out, ok
}

// followedChange is a change that a route has inherited.
type followedChange struct {
	ObjectChange
	index uint64
	actor string
}

// followedSince returns the changes of a route between two log indexes, newest first. It returns nil unless all of them are
// inherited, and the route had the modify index since.
func (v *View) followedSince(id string, since, before uint64) (out []followedChange) {
	for c := range v.ChangesBefore(before) {
		at, found := slices.BinarySearchFunc(c.Objects, ref{KindRoute, id}, func(o ObjectChange, r ref) int {
			return ref{o.Kind, o.ID}.compare(r)
		})
		switch {
		case c.Index == since && found:
			return out
		case c.Index <= since:
			return nil
		case !found && len(c.Objects) >= maxTruncated && c.Truncated: // the list may be incomplete
			return nil
		case !found:
			continue
		case !c.Objects[at].Inherited:
			return nil
		}
		out = append(out, followedChange{c.Objects[at], c.Index, c.Actor})
		if c.Objects[at].formerIndex == since {
			return out
		}
	}
	return nil
}

// historicRoute decodes a route in the history, which omits the values of large changes.
func historicRoute(spec json.RawMessage) (*Route, bool) {
	decoded, errs := decodeSpec(KindRoute, "", spec, nil)
	if len(errs) > 0 {
		return nil, false
	}
	return &Route{RouteSpec: *decoded.(*RouteSpec)}, true
}

// merge keeps the operation from undoing the changes from seen to current, where it only repeats what its sender has seen.
// It reports false if the operation is invalid, or makes a setting the route's own that its sender has not seen.
func (r *Rebased) merge(seen, current *Route) bool {
	spec, refusal := specForOp(r.Op, seen)
	if refusal != nil {
		return false
	}
	meant := spec.(*RouteSpec)
	if meant.isShort() { // it states no inherited values
		return true
	}
	literal := meant
	if spec, refusal := specForOp(r.Op, current); refusal == nil {
		literal = spec.(*RouteSpec)
	}
	writesBack := r.Verb == VerbPut || listsHosts(r.Value) // any other patch means each value that it has
	merged := *meant
	for _, f := range settingsOf(&seen.RouteSpec, &current.RouteSpec) {
		switch {
		case f.equal(&seen.RouteSpec, &current.RouteSpec):
		case meant.Overridden(f.name) && !seen.Overridden(f.name):
			return false
		case f.equal(literal, &current.RouteSpec):
			f.copy(&merged, &current.RouteSpec)
		case writesBack && f.equal(meant, &seen.RouteSpec):
			f.copy(&merged, &current.RouteSpec)
			r.Kept = append(r.Kept, f.name)
		default:
			r.Replaced = append(r.Replaced, f.name)
		}
	}
	if writesBack && sameHosts(meant.Match.AllHosts(), seen.Match.AllHosts()) {
		merged.Match.Host = current.Match.Host
		merged.Match.Hosts = current.Match.Hosts
		if !sameHosts(literal.Match.AllHosts(), current.Match.AllHosts()) {
			r.Kept = append(r.Kept, "hosts")
		}
	}
	r.Kept = setOrNil(r.Kept)
	r.Replaced = setOrNil(r.Replaced)
	if len(r.Kept) == 0 {
		return true
	}
	if merged.Maintenance == nil && current.Maintenance != nil { // a put that omits the field would not end it
		merged.Maintenance = &Maintenance{}
	}
	r.Verb = VerbPut
	r.Value = encodeSpec(&merged)
	return true
}

// listsHosts reports whether a patch has the route's hosts, as one that was made from a response does.
func listsHosts(patch json.RawMessage) bool {
	var given struct {
		Match Match `json:"match"`
	}
	return json.Unmarshal(patch, &given) == nil && len(given.Match.AllHosts()) > 0
}
