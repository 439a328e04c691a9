package site

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Object is one of the objects that a site in a file stands for, in the form that a file lists it.
type Object struct {
	Kind    state.Kind
	ID      string
	Value   json.RawMessage
	Pointer string // the JSON pointer of the site, path or backend in the document
}

// The fields that a plan derives.
type (
	frontendObject struct {
		Hosts    []string `json:"hosts"`
		MainHost string   `json:"main_host,omitempty"`
		HTTPS    value    `json:"https,omitzero"`
	}
	routeObject struct {
		Site      string      `json:"site,omitempty"`
		Match     matchObject `json:"match,omitzero"`
		Overrides []string    `json:"overrides,omitempty"`
		OmitVia   bool        `json:"omit_via,omitempty"`
	}
	matchObject struct {
		Host  value    `json:"host,omitzero"`
		Hosts []string `json:"hosts,omitempty"`
		Path  string   `json:"path,omitempty"`
	}
)

// expand derives the objects of the entry and of the given paths, for a file and for an edit alike.
func (p *Plan) expand(paths []*Path) {
	for _, path := range paths {
		if path.ownPool {
			p.expandPool(path)
		}
	}
	if p.Path == "" {
		p.expandFrontend()
	}
	for _, path := range paths {
		p.expandRoute(path)
	}
}

// write adds an object with the derived fields, to which the given ones are applied as a merge patch. A file replaces a
// stored object. An edit leaves the merging to state.Apply, so the object keeps its other fields and its secrets.
func (p *Plan) write(k state.Kind, id string, derived, given value, pointer string) {
	part := "/" + string(k)
	switch {
	case p.whole:
		fields := jsontree.Object().Merge(derived).Merge(given).With("id", jsontree.Of(id))
		p.objects = append(p.objects, Object{k, id, fields.JSON(), pointer})
	case p.View.Get(k, id) == nil:
		p.push(api.OpCreate, k, id, derived.Merge(given), part)
	case derived.Len() == 0 || given.Len() == 0:
		p.push(api.OpPatch, k, id, derived.Overlay(given), part)
	default:
		p.push(api.OpPatch, k, id, derived, part)
		p.Ops = append(p.Ops, Op{api.TxnOp{Op: api.OpPatch, Kind: string(k), ID: id, Value: given.JSON()}, part})
	}
}

// redirectToHTTPS returns the https field of a site with HTTPS.
func redirectToHTTPS() value { return jsontree.Object().With("redirect", jsontree.Of(true)) }

func (p *Plan) expandFrontend() {
	e := &p.entry
	derived := frontendObject{Hosts: e.Hosts}
	keepsName := !p.whole && p.Frontend != nil && !slices.Contains(p.Removed, p.Frontend.MainHost)
	if p.opt.Related && !keepsName {
		derived.MainHost = e.Hosts[0]
	}
	switch was := p.hadHTTPS(); {
	case p.https && (!was || e.HTTPS != nil):
		derived.HTTPS = redirectToHTTPS()
	case was && !p.https:
		derived.HTTPS = jsontree.Null()
	}
	p.write(state.KindFrontend, p.ID, jsontree.Of(derived), e.Frontend, e.pointer)
}

func (p *Plan) expandRoute(path *Path) {
	id := cmp.Or(path.routeID, pathID(p.ID, path.Prefix))
	old, exists := p.View.Route(id)
	given := path.Route
	if exists && !p.whole {
		derived := jsontree.Object()
		if old.Site == "" && len(p.added)+len(p.Removed) > 0 {
			derived = p.hostsPatch(old)
		}
		p.write(state.KindRoute, id, derived, given, path.pointer)
		return
	}
	route := routeObject{Site: p.ID, Match: matchObject{Path: path.Prefix}}
	switch {
	case !path.isRoot(): // a null becomes an override with the default value
		route.Overrides = append(change.StatedSettings(given), path.kept...)
		given = given.WithoutNulls()
		if p.whole { // a null within a guard or a target is likely a missing value, which validation reports
			given = given.Overlay(path.Route.Only(keys().guards...)).Overlay(path.Route.Only(keys().targets...))
		}
	case exists: // its backends may depend on the header
		route.OmitVia = old.OmitVia
	default: // nginx does not compress for requests with Via
		route.OmitVia = p.opt.HealthSite
	}
	fields := jsontree.Of(route).Merge(given)
	if !p.opt.Related && p.Path == "" {
		fields = p.copyOf(path, fields)
	}
	p.write(state.KindRoute, id, fields, value{}, path.pointer)
}

// copyOf returns a route with copies of the site's hosts and of the inherited settings, for a cluster whose members do not
// all support the relation.
func (p *Plan) copyOf(path *Path, route value) value {
	spec, _ := state.NewSpec(state.KindRoute).(*state.RouteSpec)
	_, err := strictjson.Decode(route.JSON(), spec, strictjson.Options{})
	spec.Normalize()
	var parent *state.RouteSpec
	if path.parent != nil {
		parent = path.parent.effective
	}
	path.effective = new(spec.Resolve(p.entry.Hosts, parent))
	if parent == nil || err != nil { // validation reports the error
		match := matchObject{Hosts: p.entry.Hosts, Path: path.Prefix}
		if len(match.Hosts) == 1 {
			match = matchObject{Host: jsontree.Of(match.Hosts[0]), Path: path.Prefix}
		}
		return route.Without("site", "overrides").With("match", jsontree.Of(match))
	}
	guards := path.Route.Only(keys().guards...) // as written, because normalizing drops the end of a maintenance
	return jsontree.Of(path.effective).Without("site", "overrides").Without(guards.Names()...).Merge(guards)
}

// hostsPatch returns the merge patch with which a route follows the site's hosts. It keeps the route's other hosts.
func (p *Plan) hostsPatch(r *state.Route) value {
	old := r.Match.AllHosts()
	hosts := append(without(old, p.Removed), without(p.entry.Hosts, old)...)
	return jsontree.Of(routeObject{Match: matchObject{Host: jsontree.Null(), Hosts: hosts}})
}
