package site

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// Before protocol 7, only the IDs recorded which objects belong to a site. Such a site is adopted by the first command
// that changes its hosts or routes once all members support the relation. An upgrade alone therefore stores nothing that
// would rule out a downgrade, and a restored backup needs no separate step.

// RelationProtocol is the first command protocol in which routes refer to their sites.
const RelationProtocol = 7

func isUnadopted(v *state.View, f *state.Frontend) bool { return naming.IsUnadopted(v, f) }

// mainHostOf returns the main host that a site has, or gets when it is adopted. A renamed site's route starts with the new
// host.
func mainHostOf(v *state.View, f *state.Frontend) string {
	if r, ok := v.Route(f.ID); ok && f.MainHost == "" && slices.Contains(f.Hosts, r.Match.Host) {
		return r.Match.Host
	}
	return PrimaryHost(f)
}

// Adoptions returns the value of state.Command.Adopt for a transaction. The caller must check that all members support
// [RelationProtocol].
func Adoptions(v *state.View, ops []state.Op) []state.Adoption {
	sites := Changed(v, ops)
	for _, op := range ops {
		if op.Kind == state.KindFrontend && op.Verb == state.VerbDelete {
			delete(sites, op.ID)
		}
	}
	return adoptionsOf(v, slices.Sorted(maps.Keys(sites)))
}

// Adopted returns a view in which the sites with the given IDs are adopted. It ignores all other IDs.
func Adopted(v *state.View, ids ...string) *state.View { return v.Adopted(adoptionsOf(v, ids)) }

// GuardedAdopted returns a view in which all sites are adopted that have a route with an access list or a login.
func GuardedAdopted(v *state.View) *state.View {
	sites := map[string]bool{}
	for r := range v.Routes() {
		if r.Site == "" && r.Guarded() {
			sites[Of(v, r)] = true
		}
	}
	return Adopted(v, slices.Sorted(maps.Keys(sites))...)
}

func adoptionsOf(v *state.View, ids []string) (out []state.Adoption) {
	for _, id := range ids {
		if f, ok := v.Frontend(id); ok && f.Owner == nil && isUnadopted(v, f) {
			out = append(out, state.Adoption{Site: id, MainHost: mainHostOf(v, f), Routes: append(pathsOf(v, id), id)})
		}
	}
	return out
}

// Changed returns the IDs of the frontends whose hosts or routes ops may change, or to which they bind a token.
func Changed(v *state.View, ops []state.Op) map[string]bool {
	sites := map[string]bool{}
	for _, op := range ops {
		if op.Kind == state.KindFrontend && (op.Verb != state.VerbPatch || jsontree.Parse(op.Value).Only("hosts", "main_host").Len() > 0) {
			sites[op.ID] = true
		}
		if op.Kind != state.KindRoute && op.Kind != state.KindToken {
			continue
		}
		if old, ok := v.Get(op.Kind, op.ID).(*state.Route); ok {
			sites[Of(v, old)] = true
		}
		var fields struct{ Site string }
		_ = json.Unmarshal(op.Value, &fields) // a deletion has no value, and state.Apply rejects an invalid one
		sites[fields.Site] = true
	}
	delete(sites, "")
	return sites
}

// HasDerivedID reports whether r belongs to a site and has the ID that a file gives its path.
func HasDerivedID(r *state.Route) bool { return r.Site != "" && r.ID == pathID(r.Site, r.Match.Path) }

// Of returns the ID of the site that a route belongs to, or "".
func Of(v *state.View, r *state.Route) string { return naming.SiteOf(v, r) }

// OnlyAdopts reports whether a route of the file differs from the stored one only in the guards that it inherits, while
// the site is not yet adopted. Its paths then hold copies either way, so the route need not be written unless the site is.
func (f *File) OnlyAdopts(spec *state.RouteSpec) bool {
	return f.unadopted[spec.Site] && onlyOwnersDiffer(f.v, spec)
}

// onlyOwnersDiffer reports whether spec equals the path with its ID in v, apart from which guards it inherits.
func onlyOwnersDiffer(v *state.View, spec *state.RouteSpec) bool {
	stored, ok := v.Route(spec.ID)
	if !ok || stored.Parent == "" {
		return false
	}
	parent, _ := v.Route(stored.Parent)
	own := spec.Resolve(stored.Match.AllHosts(), &parent.RouteSpec)
	guards := state.Guards()
	sameOthers := slices.Equal(without(own.Overrides, guards), without(stored.Overrides, guards))
	own.Overrides = stored.Overrides
	return sameOthers && reflect.DeepEqual(own, stored.RouteSpec)
}

// noteUnadopted records a site that v holds without the relation, if the file lists all of its paths.
func (f *File) noteUnadopted(v *state.View, e *Plan) {
	if old, ok := v.Frontend(e.ID); !ok || !isUnadopted(v, old) {
		return
	}
	listed := map[string]bool{}
	for _, p := range e.entry.Paths {
		listed[pathID(e.ID, p.Prefix)] = true
	}
	f.unadopted[e.ID] = !slices.ContainsFunc(pathsOf(v, e.ID), func(id string) bool { return !listed[id] })
}
