package site

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/hostname"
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

// expand derives the site's objects. The site's ID must be known.
func (e *entry) expand() {
	var defaults frontendObject
	if e.https {
		defaults.HTTPS = []byte(redirectToHTTPS)
	}
	frontend := frontendObject{Hosts: e.in.Hosts, Entrance: e.given.Entrance, Guards: e.given.Guards}
	if e.opt.Related {
		frontend.MainHost = e.in.Hosts[0]
	}
	e.add(state.KindFrontend, e.ID, merged(encode(defaults), encode(frontend)), e.pointer)
	for _, p := range e.paths {
		e.addRoute(p)
	}
}

// add adds an object. Null members of value count as omitted.
func (e *entry) add(k state.Kind, id string, value []byte, pointer string) {
	e.objects = append(e.objects, Object{k, id, merged(encode(members{"id": encode(id)}), value), pointer})
}

// addRoute adds the route of a path, and its pool and backends if it has any.
func (e *entry) addRoute(p *listedPath) {
	id := pathID(e.ID, p.prefix)
	route := routeObject{Site: e.ID, Match: matchObject{Path: p.prefix}, Target: p.Target, Guards: p.Guards}
	if p.parent != nil {
		route.Overrides = p.overrides()
		route.Overrides = append(route.Overrides, e.keptSettings(p, route.Overrides)...)
		p.Compress = mergedInto(p.parent.Compress, p.Compress)
		p.CORS = mergedInto(p.parent.CORS, p.CORS)
	} else if p.OmitVia == nil && e.omitsVia() {
		p.OmitVia = encode(true)
	}
	route.Settings = p.own(route.Overrides)
	poolFields := slices.Sorted(maps.Keys(membersOf(encode(p.PoolSettings))))
	response, _ := decode[state.Respond](p.Respond)
	files, _ := decode[state.Files](p.Files)
	onlyResponds := response.Status != 0 && !p.Split.given() && !p.BackendPool.given()
	switch {
	case onlyResponds && p.Backends.given():
		e.bad(p.pointer+"/backends", "cannot be combined with respond; remove one of them")
		return
	case files.Root != "" && p.Backends.given():
		e.bad(p.pointer+"/backends", "cannot be combined with files; remove one of them, or list the backends under a path such as /api")
		return
	case p.hasPool():
		e.addPool(id, p)
		if !p.Split.given() && !p.BackendPool.given() { // validation rejects backends with a fixed response
			route.BackendPool = encode(id)
		}
	case len(poolFields) > 0:
		e.bad(p.pointer+"/"+poolFields[0], "applies to backends, so it needs the field backends")
		return
	}
	if e.opt.Related {
		e.add(state.KindRoute, id, encode(route), p.pointer)
	} else {
		e.add(state.KindRoute, id, e.copyOf(p, route), p.pointer)
	}
}

// mergedInto returns a path's value for a setting that a route overrides as a whole, but a file merges.
func mergedInto[T any](inherited, own Value[T]) Value[T] { return merged(inherited, own) }

// own returns the settings that the path's route stores. overrides is nil for /, whose route stores all of them.
func (p *listedPath) own(overrides []string) Settings {
	s := p.Settings
	if p.parent == nil {
		return s
	}
	if !slices.Contains(overrides, "compress") {
		s.Compress = nil
	}
	if !slices.Contains(overrides, "cors") {
		s.CORS = nil
	}
	s, _ = decode[Settings](withoutNulls(encode(s)))
	return s
}

// overrides returns the settings that the path states, including those that it resets.
func (p *listedPath) overrides() []string {
	return statedSettings("", encode(routeObject{Guards: p.Guards, Settings: p.Settings}))
}

// statedSettings returns the names of the settings in a route's JSON, or in the member of it that name specifies.
func statedSettings(name string, value []byte) (names []string) {
	isSingle := name != "" && !state.IsSettingGroup(name)
	if isSingle || isNull(value) || isEmptyList(value) {
		switch {
		case state.IsSetting(name):
			return []string{name}
		case strings.HasPrefix(name, "rewrite."):
			return []string{state.SettingRewritePath}
		}
		return nil // validation reports the unknown field
	}
	all := membersOf(value)
	for _, member := range slices.Sorted(maps.Keys(all)) {
		names = append(names, statedSettings(strings.TrimPrefix(name+"."+member, "."), all[member])...)
	}
	return names
}

// copyOf returns a route with copies of the site's hosts and of the inherited settings, for a cluster whose members do not
// all support the relation.
func (e *entry) copyOf(p *listedPath, route routeObject) []byte {
	spec, _ := state.NewSpec(state.KindRoute).(*state.RouteSpec)
	_, err := strictjson.Decode(merged([]byte("{}"), encode(route)), spec, strictjson.Options{})
	spec.Normalize()
	var parent *state.RouteSpec
	if p.parent != nil {
		parent = p.parent.effective
	}
	p.effective = new(spec.Resolve(e.in.Hosts, parent))

	route.Site = ""
	route.Overrides = nil
	route.Match = matchHosts(e.in.Hosts)
	route.Match.Path = p.prefix
	if parent == nil || err != nil { // validation reports the error
		return encode(route)
	}
	effective := *p.effective
	effective.Site = ""
	effective.Overrides = nil
	out := membersOf(encode(effective))
	delete(out, "id")
	maps.Copy(out, membersOf(encode(p.Guards))) // as written, because normalizing drops the end of a maintenance
	return encode(out)
}

// addPool adds the pool of a path, and its backends.
func (e *entry) addPool(id string, p *listedPath) {
	settings := p.PoolSettings
	settings.Sticky = stickyOf(settings.Sticky, id)
	defaults := e.poolDefaults(encode(settings))
	namesSite := Value[string](membersOf(settings.Health)["site"]).given()
	if old, ok := e.View.Pool(id); ok && old.Health.Site == "" && !namesSite {
		defaults.Health = nil // as with expose, an older pool keeps its check
	}
	if old, ok := e.View.Pool(id); ok {
		defaults.OverloadProtection = old.OverloadProtection
	}
	e.add(state.KindPool, id, merged(encode(defaults), encode(settings)), p.pointer)

	list, isList := decode[[]json.RawMessage](p.Backends)
	if !isList && p.Backends.given() {
		list = []json.RawMessage{json.RawMessage(p.Backends)}
	}
	if len(list) > 0 {
		e.filled = append(e.filled, id)
	}
	for i, item := range list {
		e.addBackend(id, item, fmt.Sprintf("%s/backends/%d", p.pointer, i))
	}
}

// addBackend adds a backend that is given as an address or an object.
func (e *entry) addBackend(pool string, item json.RawMessage, pointer string) {
	given := membersOf(item)
	if given == nil {
		given = members{"address": item}
	}
	text, ok := decode[string](given["address"])
	a, err := state.ParseAddress(hostname.ToASCII(strings.TrimSpace(text)))
	switch {
	case !ok:
		e.bad(pointer, "must be an address such as 10.0.1.15:8080, or an object with an address")
	case err != nil:
		e.bad(pointer, "%v", err)
	case Value[string](given["id"]).given() || Value[string](given["pool"]).given():
		e.bad(pointer, "must not have an id or a pool, because both are derived from the site")
	default:
		id := siteBackendID(pool, a)
		given["id"] = encode(id)
		given["pool"] = encode(pool)
		e.objects = append(e.objects, Object{state.KindBackend, id, encode(given), pointer})
	}
}

// poolDefaults returns the fields in which the pool of a new site differs from other pools. given holds the user's fields.
func (e *entry) poolDefaults(given json.RawMessage) poolObject {
	e.in.Pool = given
	return e.newPool(e.https)
}
