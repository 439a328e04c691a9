package site

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
)

// ExposeEdit converts the body of POST /expose.
func ExposeEdit(in api.ExposeInput) (Edit, error) {
	e, err := NewEdit(Expose, Ref{Path: "/"}, api.SiteInput{
		Backends: in.Backends, HTTPS: in.HTTPS, Issuer: in.Issuer, AgreeTOS: in.AgreeTOS, Email: in.Email,
		Frontend: in.Frontend, Route: in.Route, Pool: in.Pool,
	})
	e.Hosts = in.Hosts
	return e, err
}

// NewEdit converts the body of a request for a site or a path.
func NewEdit(verb Verb, ref Ref, in api.SiteInput) (Edit, error) {
	r := reader{isPatch: true}
	e := Edit{
		Verb: verb, Ref: ref, mainHost: in.MainHost, aliases: in.Aliases, removeAliases: in.RemoveAliases,
		redirect: in.Redirect, agreeTOS: in.AgreeTOS, email: in.Email,
	}
	e.Entry = Entry{HTTPS: in.HTTPS, Issuer: in.Issuer, Frontend: r.patch(in.Frontend, "/frontend", "id", "hosts")}
	path := &Path{Prefix: ref.Path, Route: r.patch(in.Route, "/route", "id", "match", "backend_pool", "site"), Pool: r.patch(in.Pool, "/pool", "id")}
	e.Paths = []*Path{path}
	if len(in.Backends) > 0 {
		path.Backends = jsontree.Of(in.Backends)
	}
	if ref.IsPath() {
		r.moveGuards(e.Frontend, path)
		e.Frontend = value{}
	}
	if e.keys = r.patch(in.Entry, "/entry"); e.keys.IsObject() {
		r.addKeys(&e)
	}
	if n := len(path.backendList()); n > maxSiteBackends {
		r.bad("/backends", "must have at most %d entries, got %d", maxSiteBackends, n)
	}
	return e, r.err()
}

// patch decodes a merge patch, which may be nil and must not have the derived fields.
func (r *reader) patch(raw json.RawMessage, pointer string, derived ...string) value {
	patch := jsontree.Parse(raw)
	if raw != nil && !patch.IsObject() {
		r.bad(pointer, "must be an object")
	}
	for _, name := range patch.Only(derived...).Names() {
		r.bad(pointer+"/"+name, "is derived from the site's hosts and must be omitted")
	}
	return patch
}

// moveGuards gives a path the guards in a patch for a frontend.
func (r *reader) moveGuards(frontend value, path *Path) {
	for _, name := range frontend.Names() {
		switch {
		case !slices.Contains(keys().guards, name):
			r.bad("/frontend/"+strictjson.Escape(name), "applies to the whole site, so it must be omitted for a path")
		case path.Route.Get(name).Present():
			r.bad("/frontend/"+name, "must be omitted, because route has it too")
		default:
			path.Route = path.Route.With(name, frontend.Get(name))
		}
	}
}

// addKeys adds the keys of a file to an edit.
func (r *reader) addKeys(e *Edit) {
	given := e.keys.Without("paths")
	if e.keys.Get("paths").Present() {
		r.bad("/entry/paths", "must be omitted; name each path in a request of its own, as in `lbctl add site HOST/PATH`")
	}
	path := e.Paths[0]
	for name, has := range map[string]bool{"backends": path.Backends.Given(), "redirect": e.redirect != nil, "issuer": e.Issuer != ""} {
		if has && given.Get(name).Present() {
			r.bad("/entry/"+name, "is given twice; omit one of them")
		}
	}
	if url := given.Get("redirect").Text(); url != "" { // it may concern only the named host
		e.redirect = &url
		given = given.Without("redirect")
	}
	if given.Get("login").IsNull() {
		given = given.Without("login").WithDefault(jsontree.Null(), "auth", "login")
	}
	var read *Path
	if e.Ref.IsPath() {
		forSite := given.Only(slices.Concat(without(keys().frontend, keys().guards), fieldsOf[siteKeys]().names())...).Names()
		for _, name := range forSite {
			r.bad("/entry/"+name, "applies to the whole site, so it must be omitted for a path")
		}
		read = r.path(given.Without(forSite...), path.Prefix, "/entry")
	} else {
		site := r.entry(given, "/entry")
		read = site.Paths[0]
		e.ID = site.ID
		e.Issuer += site.Issuer
		e.aliases = slices.Concat(e.aliases, site.Hosts)
		e.Frontend = r.combined(e.Frontend, site.Frontend, "/entry")
		if site.HTTPS != nil {
			e.HTTPS = site.HTTPS
		}
	}
	path.Route = r.combined(path.Route, read.Route, "/entry")
	path.Pool = r.combined(path.Pool, read.Pool, "/entry")
	if read.namesBackends() && !path.Backends.Given() {
		path.Backends = jsontree.Of(append([]value{}, read.backendList()...))
	}
}

// combined returns a patch with the members of both, which must not contradict each other.
func (r *reader) combined(patch, more value, pointer string) value {
	for _, name := range more.Names() {
		first, second := patch.Get(name), more.Get(name)
		if !first.Overlay(second).Equal(second.Overlay(first)) {
			r.bad(pointer+"/"+name, "is given twice; omit one of them")
		}
		patch = patch.With(name, first.Overlay(second))
	}
	return patch
}

// Locate returns the place of an error in the request. Planning points to the part for an object, such as /route, also
// if the field came from the request's entry.
func (e *Edit) Locate(pointer string) string {
	field := pointer
	for _, part := range []string{"/frontend/", "/route/", "/pool/"} {
		if rest, ok := strings.CutPrefix(pointer, part); ok {
			field = "/" + rest
		}
	}
	if e.keys.Has("login") && strings.HasPrefix(field, "/auth/login") {
		field = strings.TrimPrefix(field, "/auth")
	}
	if names := e.keys.Only(keys().pool...).Names(); field == "/pool" && len(names) > 0 {
		field = "/" + names[0]
	}
	if key, _, _ := strings.Cut(strings.TrimPrefix(field, "/"), "/"); e.keys.Get(key).Present() {
		return "/entry" + field
	}
	return pointer
}
