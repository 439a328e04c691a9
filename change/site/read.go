package site

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// reader converts the keys of a site, as a file writes them, to an [Entry].
type reader struct {
	problems
	isPatch bool // null is meant to reset a value
}

// readSite returns the plan for a site of a file, without any objects yet.
func readSite(v *state.View, host string, given value, opt Options) *Plan {
	var r reader
	e := r.entry(given, "/sites/"+strictjson.Escape(host))
	e.Hosts = append([]string{host}, e.Hosts...)
	if e.HTTPS == nil {
		e.HTTPS = new(true)
	}
	r.report(e.pointer, e.checkEntrance())
	r.paths(&e, given.Get("paths"))
	return &Plan{View: v, entry: e, opt: opt, whole: true, https: *e.HTTPS, problems: r.problems}
}

// entry reads a site without its paths. The hosts of the result are the aliases.
func (r *reader) entry(given value, pointer string) Entry {
	given = r.longForm(given, keys().site, pointer)
	if alias, ok := jsontree.As[string](given.Get("aliases")); ok {
		given = given.With("aliases", jsontree.Of([]string{alias}))
	}
	var own siteKeys
	_, err := strictjson.Decode(given.Only("id", "aliases", "issuer").JSON(), &own, strictjson.Options{Null: true})
	r.report(pointer, err)
	if own.ID != "" && (state.CheckID(own.ID) != "" || len(own.ID) > maxSiteID) {
		r.bad(pointer+"/id", "must be an ID of at most %d characters, such as shop, got %q", maxSiteID, own.ID)
		own.ID = ""
	}
	root := pathOf(given.Without(keys().guards...), "/", pointer)
	e := Entry{ID: own.ID, Hosts: own.Aliases, Issuer: own.Issuer, Frontend: given.Only(keys().frontend...), Paths: []*Path{root}, pointer: pointer}
	if auth := given.Get("auth"); isPublic(auth) { // only a route can say so
		root.Route = root.Route.With("auth", auth)
		e.Frontend = e.Frontend.Without("auth")
	}
	https := given.Get("https")
	if on, ok := toggle(https); ok {
		e.HTTPS = &on
	} else if https.Given() && !https.IsObject() {
		r.bad(pointer+"/https", "must be true, false or an object, got %.100s", strings.Trim(string(https.JSON()), `"`))
	}
	if !https.IsObject() {
		e.Frontend = e.Frontend.Without("https")
	}
	return e
}

func (r *reader) path(given value, prefix, pointer string) *Path {
	return pathOf(r.longForm(given, keys().path, pointer), prefix, pointer)
}

func pathOf(given value, prefix, pointer string) *Path {
	return &Path{Prefix: prefix, Backends: given.Get("backends"), Route: given.Only(keys().route...), Pool: given.Only(keys().pool...), pointer: pointer}
}

// longForm checks that the struct type known has all keys of a site or a path, and expands their short forms. An address or
// a list stands for the key backends.
func (r *reader) longForm(given value, known reflect.Type, pointer string) value {
	if !given.IsObject() {
		return jsontree.Object().With("backends", given)
	}
	names := map[string]value{}
	for _, name := range given.Names() {
		if !strings.HasPrefix(name, "x-") { // such keys hold YAML anchors
			names[name] = jsontree.Null()
		}
	}
	_, err := strictjson.Decode(jsontree.Of(names).JSON(), reflect.New(known).Interface(), strictjson.Options{Null: true})
	unknown, _ := errors.AsType[strictjson.Errors](err) // an object of nulls has no other errors
	for _, found := range unknown {
		r.bad(pointer+found.Pointer, "%s", found.Message)
	}
	allow := given.Get("access", "allow")
	if given.Get("access").Len() == 1 && (allow.IsNull() && !r.isPatch || allow.IsEmptyList()) {
		r.bad(pointer+"/access/allow", "is empty; list the allowed clients, or remove the field to allow all")
	}
	return r.expandShortForms(given, pointer)
}

// paths adds the paths of a site to e, and finds their parents.
func (r *reader) paths(e *Entry, paths value) {
	if paths.Given() && !paths.IsObject() {
		r.bad(e.pointer+"/paths", "must be an object whose keys are prefixes, such as /api")
	}
	byPrefix := map[string]*Path{"/": e.Paths[0]}
	parents := state.Parents{}
	parents.Add(prefixRoute("/"))
	for _, key := range paths.Names() {
		route := prefixRoute(key)
		pointer := e.pointer + "/paths/" + strictjson.Escape(key)
		if route.Match.Path == "/" || !strings.HasPrefix(key, "/") || strings.Contains(key, "*") {
			r.bad(pointer, "must be a prefix such as /api, without wildcards; the site's own fields apply to /")
			continue
		}
		p := r.path(paths.Get(key), route.Match.Path, pointer)
		p.parent = byPrefix[parents.Of(route).Match.Path]
		parents.Add(route)
		byPrefix[p.Prefix] = p
		e.Paths = append(e.Paths, p)
	}
}

// prefixRoute returns a route with nothing but a normalized prefix.
func prefixRoute(prefix string) *state.RouteSpec {
	route := &state.RouteSpec{Match: state.Match{Path: prefix}}
	route.Normalize()
	return route
}

// report records an error from decoding or planning the value at pointer.
func (p *problems) report(pointer string, err error) {
	list, ok := errors.AsType[strictjson.Errors](err)
	if refusal, refused := errors.AsType[*state.Refusal](err); refused {
		p.bad(pointer, "%s", refusal.Message)
	} else if !ok && err != nil {
		p.bad(pointer, "%v", err)
	}
	for _, found := range list {
		var i int
		if found.Pointer == "/agree_tos" { // consent is given for the whole document
			p.errs = append(p.errs, found)
			continue
		}
		if _, err := fmt.Sscanf(found.Pointer, "/hosts/%d", &i); err == nil && i > 0 {
			found.Pointer = fmt.Sprintf("/aliases/%d", i-1)
		} else if strings.HasPrefix(found.Pointer, "/hosts") {
			found.Pointer = ""
		}
		p.bad(pointer+found.Pointer, "%s", found.Message)
	}
}
