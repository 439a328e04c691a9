package site

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// noteUnreached names the paths that do not get a setting of the edit. routes holds the edited route in next, and those
// that inherit from it. Package change names the paths that an access list or a login does not reach.
func (p *Plan) noteUnreached(next *state.View, routes []*state.Route) {
	const maxNamed = 50 // a note is sent as a header
	path := p.entry.Paths[0]
	route := path.Route.Without(keys().targets...).Without(state.SettingAccess, state.SettingAuth, "overrides")
	edited := jsontree.Of(&routes[0].RouteSpec)
	editedPool := jsontree.Of(next.Get(state.KindPool, p.Pool()))
	var missed []string
	for _, r := range routes[1:] {
		names := differing(route, edited, jsontree.Of(&r.RouteSpec))
		if !r.Overridden(state.SettingTarget) && r.Subpath != "" { // its replace_prefix continues that of its parent
			names = without(names, []string{"rewrite"})
		}
		if p.entry.Frontend.Has("error_pages") && len(r.ErrorPages.Pages) > 0 {
			names = append(names, "error_pages")
		}
		for _, id := range r.Destinations() {
			names = append(names, without(differing(path.Pool, editedPool, jsontree.Of(next.Get(state.KindPool, id))), names)...)
		}
		if len(names) > 0 {
			missed = append(missed, fmt.Sprintf("%s (%s)", Ref{p.entry.Hosts[0], r.Match.Path}, strings.Join(names, ", ")))
		}
	}
	if more := len(missed) - maxNamed; more > 0 {
		missed = append(missed[:maxNamed], fmt.Sprintf("%d more", more))
	}
	if len(missed) > 0 {
		p.Notes = append(p.Notes, "this does not change the paths with their own backends or settings: "+strings.Join(missed, ", ")+"; repeat it for each path that needs it")
	}
}

// noteKeptTarget adds a note if the edit lists backends, but the edited route r still sends requests elsewhere.
func (p *Plan) noteKeptTarget(r *state.Route) {
	path := p.entry.Paths[0]
	splitsAway := slices.ContainsFunc(r.Split, func(t state.Share) bool { return t.Weight > 0 && t.Pool != p.Pool() })
	usesOnlyPool := !splitsAway && slices.Contains(r.Destinations(), p.Pool())
	if usesOnlyPool || !path.Backends.Given() || path.namesTarget() {
		return
	}
	p.Notes = append(p.Notes, fmt.Sprintf("%s keeps its %s, so requests still go elsewhere; to use only the listed backends, run `lbctl set site %[1]s --set backend_pool=%[3]s`",
		Ref{p.entry.Hosts[0], path.Prefix}, strings.Join(targetsOf(r), " and "), p.Pool()))
}

// noteReusedPool names the settings that a new site or path gets from an existing pool. r is its route in next.
// A deletion or a rollback leaves a pool behind if it still has backends.
func (p *Plan) noteReusedPool(next *state.View, r *state.Route) {
	id := p.Pool()
	path := p.entry.Paths[0]
	isNew := p.View.Get(state.KindRoute, r.ID) == nil
	if !isNew || !path.ownPool || p.View.Get(state.KindPool, id) == nil {
		return
	}
	given := path.poolFields(id)
	fields := jsontree.Of(p.newPool(id, given)).Merge(given)
	reset := state.Op{Verb: state.VerbPut, Kind: state.KindPool, ID: id, Value: fields.JSON()}
	fresh, res := change.Try(next, state.Command{Type: state.TypeTxn, Ops: []state.Op{reset}})
	if res.Refusal != nil { // the request is valid only with the stored settings, so it relies on them
		return
	}
	got, _ := next.Pool(id)
	want, _ := fresh.Pool(id)
	if names := jsontree.Difference(jsontree.Of(&want.PoolSpec), jsontree.Of(&got.PoolSpec)).Names(); len(names) > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("%s reuses an existing pool and keeps its settings (%s); check them with `lbctl show pool %s`",
			Ref{p.entry.Hosts[0], path.Prefix}, strings.Join(names, ", "), id))
	}
}

// differing returns the members of a patch that name a value in which two objects differ.
func differing(patch, a, b value) []string {
	return slices.DeleteFunc(patch.Names(), func(name string) bool {
		if member := patch.Get(name); member.IsObject() {
			return len(differing(member, a.Get(name), b.Get(name))) == 0
		}
		return a.Get(name).Equal(b.Get(name))
	})
}
