package site

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// entry is one site of a file.
type entry struct {
	Plan
	pointer string
	given   Entry
	givenID string
	paths   []*listedPath // starts with /, and lists each path after its parent
	https   bool

	adopted  *state.View // see storedPath
	warnings []string

	objects []Object
	filled  []string // the pools whose backends the entry lists
	errs    strictjson.Errors
}

// listedPath is the site itself or one of its paths.
type listedPath struct {
	Path
	prefix  string
	pointer string
	parent  *listedPath // nil for /
	size    int         // an upper limit on the bytes that an enclosed path inherits

	effective *state.RouteSpec // set only if the routes are copies; see Options.Related
}

func (e *entry) bad(pointer, format string, args ...any) {
	e.errs = append(e.errs, strictjson.Error{Pointer: pointer, Message: fmt.Sprintf(format, args...)})
}

// report records an error from decoding or planning the value at pointer.
func (e *entry) report(pointer string, err error) {
	list, ok := errors.AsType[strictjson.Errors](err)
	if refusal, refused := errors.AsType[*state.Refusal](err); refused {
		e.bad(pointer, "%s", refusal.Message)
	} else if !ok && err != nil {
		e.bad(pointer, "%v", err)
	}
	for _, found := range list {
		var i int
		if found.Pointer == "/agree_tos" { // consent is given for the whole document
			e.errs = append(e.errs, found)
			continue
		}
		if _, err := fmt.Sscanf(found.Pointer, "/hosts/%d", &i); err == nil && i > 0 {
			found.Pointer = fmt.Sprintf("/aliases/%d", i-1)
		} else if strings.HasPrefix(found.Pointer, "/hosts") {
			found.Pointer = ""
		}
		e.bad(pointer+found.Pointer, "%s", found.Message)
	}
}

// readEntry reads a site. It leaves the validation of the objects' fields to the objects.
func readEntry(v *state.View, host string, raw json.RawMessage, opt Options) *entry {
	e := &entry{Plan: Plan{View: v, opt: opt}, pointer: "/sites/" + strictjson.Escape(host)}
	e.read(raw, e.pointer, &e.given, &e.given.Path)
	if alias, ok := decode[string](e.given.Aliases); ok {
		e.given.Aliases = encode([]string{alias})
	}
	var own struct {
		ID      string                     `json:"id"`
		Aliases []string                   `json:"aliases"`
		Issuer  string                     `json:"issuer"`
		Paths   map[string]json.RawMessage `json:"paths"`
	}
	ownFields := Entry{ID: e.given.ID, Aliases: e.given.Aliases, Issuer: e.given.Issuer, Paths: e.given.Paths}
	_, err := strictjson.Decode(encode(ownFields), &own, strictjson.Options{Null: true})
	e.report(e.pointer, err)
	if own.ID != "" && (state.CheckID(own.ID) != "" || len(own.ID) > maxSiteID) {
		e.bad(e.pointer+"/id", "must be an ID of at most %d characters, such as shop, got %q", maxSiteID, own.ID)
	} else {
		e.givenID = own.ID
	}
	e.readHTTPS()
	e.in = api.ExposeInput{Hosts: append([]string{host}, own.Aliases...), Issuer: own.Issuer, HTTPS: &e.https}
	e.report(e.pointer, e.checkInput())
	e.readPaths(own.Paths)
	return e
}

// read decodes a site or a path into all, which contains p. An address or a list stands for the field backends.
func (e *entry) read(raw json.RawMessage, pointer string, all any, p *Path) {
	given := membersOf(raw)
	if given == nil {
		p.Backends = Value[[]api.BackendInput](raw)
		return
	}
	names := members{}
	for name := range given {
		if !strings.HasPrefix(name, "x-") { // such keys hold YAML anchors
			names[name] = []byte(null)
		}
	}
	_, err := strictjson.Decode(encode(names), all, strictjson.Options{Null: true}) // reports the unknown fields
	e.report(pointer, err)
	e.report(pointer, json.Unmarshal(raw, all))
	if access := membersOf(p.Access); len(access) == 1 && access["allow"] != nil {
		if isNull(access["allow"]) || isEmptyList(access["allow"]) {
			e.bad(pointer+"/access/allow", "is empty; list the allowed clients, or remove the field to allow all")
		}
	}
	e.expandShortForms(p, pointer)
}

// readHTTPS sets e.https, and leaves only an object in the field https.
func (e *entry) readHTTPS() {
	given := e.given.HTTPS
	on, isToggle := toggle(given)
	e.https = on || !isToggle
	if membersOf(given) != nil {
		return
	}
	e.given.HTTPS = nil
	if given.given() && !isToggle {
		e.bad(e.pointer+"/https", "must be true, false or an object, got %.100s", strings.Trim(string(given), `"`))
	}
}

// readPaths reads the site's paths, and finds their parents.
func (e *entry) readPaths(paths map[string]json.RawMessage) {
	root := &listedPath{Path: e.given.Path, prefix: "/", pointer: e.pointer}
	root.Guards = Guards{}
	if e.given.isPublic() { // only a route can say so
		root.Auth = e.given.Auth
		e.given.Auth = nil
	}
	root.size = len(encode(e.in.Hosts)) + len(encode(routeObject{Target: root.Target, Settings: root.Settings}))
	e.paths = []*listedPath{root}
	byPrefix := map[string]*listedPath{"/": root}
	parents := state.Parents{}
	parents.Add(prefixRoute("/"))
	for _, key := range slices.Sorted(maps.Keys(paths)) {
		route := prefixRoute(key)
		p := &listedPath{prefix: route.Match.Path, pointer: e.pointer + "/paths/" + strictjson.Escape(key)}
		if p.prefix == "/" || !strings.HasPrefix(key, "/") || strings.Contains(key, "*") {
			e.bad(p.pointer, "must be a prefix such as /api, without wildcards; the site's own fields apply to /")
			continue
		}
		e.read(paths[key], p.pointer, &p.Path, &p.Path)
		p.parent = byPrefix[parents.Of(route).Match.Path]
		p.size = p.parent.size + len(encode(routeObject{Target: p.Target, Guards: p.Guards, Settings: p.Settings}))
		parents.Add(route)
		byPrefix[p.prefix] = p
		e.paths = append(e.paths, p)
	}
}

// prefixRoute returns a route with nothing but a normalized prefix.
func prefixRoute(prefix string) *state.RouteSpec {
	route := &state.RouteSpec{Match: state.Match{Path: prefix}}
	route.Normalize()
	return route
}

// inherited returns an upper limit on the bytes that the site's paths inherit.
func (e *entry) inherited() (size int) {
	for _, p := range e.paths[1:] {
		size += p.parent.size
	}
	return size
}

// forwards reports whether the site sends the requests for / to backends.
func (e *entry) forwards() bool {
	responds := e.given.Redirect.given() || e.given.Respond.given() || e.given.Files.given()
	return !responds || e.given.Backends.given() || e.given.Split.given() || e.given.BackendPool.given()
}
