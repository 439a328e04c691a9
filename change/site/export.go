package site

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// maxExported is the number of keys that lbctl reads in one mapping. Further sites and paths stay in the long form.
const maxExported = 1000

// AllFieldsProtocol is the command protocol of the first version whose files of sites accept laterFields.
const AllFieldsProtocol = 8

// laterFields returns the fields that version 0.5.0 accepts only in the lists of a file.
func laterFields() []string {
	return []string{"required_tags", "listeners", "priority", "answers", "request_buffer", "close_on_down", "expected_up"}
}

// Exported is the sites section of an export.
type Exported struct {
	Sites   map[string]json.RawMessage
	Objects map[string]bool // the objects that the sites stand for, as kind/id
}

// Export returns the sites in the form that [Read] accepts. It leaves out every object that would not be recreated
// exactly. render returns an object as the lists of an export have it, or nil if they omit it.
func Export(v *state.View, render func(state.Object) (json.RawMessage, error), opt Options) (Exported, error) {
	out := Exported{Sites: map[string]json.RawMessage{}, Objects: map[string]bool{}}
	mayStateID := opt.Related // an older member would reject the field
	opt.Related = true
	for f := range v.Frontends() {
		if !Is(v, f) || len(out.Sites) == maxExported {
			continue
		}
		x := exporter{stored: v, render: render, covered: out.Objects}
		x.Plan = Plan{View: Adopted(v, f.ID), ID: f.ID, opt: opt}
		x.Frontend, _ = x.View.Frontend(f.ID)
		x.https = UsesHTTPS(v, f)
		root, ok := x.View.Route(f.ID)
		if !ok || root.Site != f.ID {
			continue
		}
		x.in.Hosts = root.Match.AllHosts()
		if siteID(x.in.Hosts[0]) != f.ID {
			x.given.ID = encode(f.ID)
		}
		if x.given.ID != nil && !mayStateID {
			continue
		}
		if raw := x.site(root); raw != nil {
			out.Sites[x.in.Hosts[0]] = raw
		}
		if x.err != nil {
			return out, x.err
		}
	}
	return out, nil
}

// exporter writes one site. Its view has the site in the adopted form.
type exporter struct {
	entry
	stored  *state.View
	render  func(state.Object) (json.RawMessage, error)
	covered map[string]bool
	err     error // the first error from render
}

// fieldsOf returns the exported fields of an object without its ID, or nil if it is not exported.
func (x *exporter) fieldsOf(k state.Kind, id string) members {
	o := x.View.Get(k, id)
	if o == nil {
		return nil
	}
	raw, err := x.render(o)
	x.err = cmp.Or(x.err, err)
	all := membersOf(raw)
	delete(all, "id")
	return all
}

// fit decodes the fields of an exported object, and reports whether T has all of them for the export's readers.
func fit[T any](all members, opt Options) (out T, ok bool) {
	names := members{}
	for name := range all {
		if !opt.AllFields && slices.Contains(laterFields(), name) {
			return out, false
		}
		names[name] = []byte(null)
	}
	if _, err := strictjson.Decode(encode(names), &out, strictjson.Options{Null: true}); err != nil {
		return out, false
	}
	return decode[T](encode(all))
}

// site returns the site's entry, or nil if its objects do not fit the short form.
func (x *exporter) site(root *state.Route) json.RawMessage {
	frontend, fits := fit[frontendObject](x.fieldsOf(state.KindFrontend, x.ID), x.opt)
	path, ok := x.path(root)
	if path.isPublic() && !frontend.Auth.given() {
		frontend.Auth = path.Auth
		path.Auth = nil
	}
	if !fits || !ok || string(encode(path.Guards)) != "{}" {
		return nil
	}
	x.given.Path = path
	x.given.Guards = frontend.Guards
	x.given.shortenLogin()
	x.given.Entrance = frontend.Entrance
	x.given.HTTPS = encode(false)
	if x.https {
		x.given.HTTPS = difference([]byte(redirectToHTTPS), withDefault(frontend.HTTPS, []string{"redirect"}, encode(false)))
	}
	if string(x.given.HTTPS) == "{}" {
		x.given.HTTPS = nil
	}
	if len(x.in.Hosts) > 1 {
		x.given.Aliases = encode(x.in.Hosts[1:])
	}
	ownCertificate, covered := x.certificate()
	if !covered || x.verify(nil) == nil {
		return nil
	}
	paths := x.paths()
	for _, o := range x.verify(paths) {
		x.covered[string(o.Kind)+"/"+o.ID] = true
	}
	if ownCertificate {
		x.covered["certificate/"+x.ID] = true
	}
	if len(paths) > 0 {
		x.given.Paths = encode(paths)
	}
	return shortest(encode(x.given))
}

// paths returns the paths that fit the short form, by prefix.
func (x *exporter) paths() members {
	var routes []*state.Route
	for r := range x.View.SiteRoutes(x.ID) {
		if r.ID != x.ID && r.ID == pathID(x.ID, r.Match.Path) {
			routes = append(routes, r)
		}
	}
	slices.SortFunc(routes, func(a, b *state.Route) int { return strings.Compare(a.Match.Path, b.Match.Path) })
	paths := members{}
	for _, r := range routes {
		path, ok := x.path(r)
		path.shortenLogin()
		related, complete := x.enclosing(r, paths)
		related[r.Match.Path] = shortest(encode(path))
		if ok && complete && len(paths) < maxExported && x.verify(related) != nil {
			paths[r.Match.Path] = related[r.Match.Path]
		}
	}
	return paths
}

// enclosing returns the entries of paths that r inherits from. It reports whether r would have the same parents in a new
// cluster, which is not the case if the export lists one of them without the relation.
func (x *exporter) enclosing(r *state.Route, paths members) (_ members, complete bool) {
	out := members{}
	for r = x.parentOf(r); r != nil && r.ID != x.ID; r = x.parentOf(r) {
		if paths[r.Match.Path] != nil {
			out[r.Match.Path] = paths[r.Match.Path]
		} else if stored, _ := x.stored.Route(r.ID); stored.Site == "" {
			return out, false
		}
	}
	return out, true
}

func (x *exporter) parentOf(r *state.Route) *state.Route {
	parent, _ := x.View.Route(r.Parent)
	return parent
}

// path returns the fields of a route, and of the pool and the backends with its ID. It reports whether they fit the
// short form.
func (x *exporter) path(r *state.Route) (Path, bool) {
	route, ok := fit[routeObject](x.withResets(r), x.opt)
	p := Path{Target: route.Target, Guards: route.Guards, Settings: route.Settings}
	if stored, _ := x.stored.Route(r.ID); stored.Site == "" { // until a site is adopted, its export shows the stored copies
		raw, err := x.render(stored)
		x.err = cmp.Or(x.err, err)
		x.err = cmp.Or(x.err, json.Unmarshal(encode(raw), &p.Guards)) // keeps the null of a guard that the path resets
	}
	if r.BackendPool == r.ID {
		p.BackendPool = nil
	}
	p.OmitVia = nil
	if r.ID == x.ID && r.OmitVia != x.opt.HealthSite || r.Overridden("omit_via") {
		p.OmitVia = encode(r.OmitVia)
	}
	if parent := x.parentOf(r); parent != nil && (p.Compress.given() || p.CORS.given()) {
		p.Compress = difference(x.effectiveField(parent, "compress"), p.Compress)
		p.CORS = difference(x.effectiveField(parent, "cors"), p.CORS)
	}
	pool := x.fieldsOf(state.KindPool, r.ID)
	if pool == nil {
		return p, ok
	}
	var fits bool
	p.PoolSettings, fits = fit[PoolSettings](x.poolFields(r.ID, encode(pool)), x.opt)
	if backends := x.backends(r.ID); len(backends) > 0 || r.ID != x.ID {
		p.Backends = encode(backends)
	}
	return p, ok && fits
}

// withResets returns the exported fields of a route, with null for each setting that it overrides with the default value.
func (x *exporter) withResets(r *state.Route) members {
	all := x.fieldsOf(state.KindRoute, r.ID)
	if all == nil {
		return nil
	}
	text := encode(all)
	own, _ := r.Spec().(*state.RouteSpec)
	for _, name := range own.Resets() {
		path := strings.SplitN(name, ".", 3)
		if name == state.SettingRewritePath {
			path = []string{"rewrite", "strip_prefix"}
		}
		text = withDefault(text, path, []byte(null))
	}
	return membersOf(text)
}

// effectiveField returns the exported value of a setting that r has or inherits.
func (x *exporter) effectiveField(r *state.Route, name string) []byte {
	for r.Parent != "" && !r.Overridden(name) {
		r = x.parentOf(r)
	}
	return x.fieldsOf(state.KindRoute, r.ID)[name]
}

// poolFields returns the fields that the short form needs for an exported pool. An export omits an object's defaults,
// which the short form must state where a site's defaults differ.
func (x *exporter) poolFields(id string, exported []byte) members {
	stored, _ := x.View.Pool(id)
	defaults := x.poolDefaults(exported)
	stated := poolObject{Algorithm: stored.Algorithm, Initial: stored.Initial}
	if defaults.Health != nil {
		stated.Health = &healthObject{}
		if defaults.Health.Statuses != nil {
			stated.Health.Statuses = new("")
		}
	}
	return membersOf(difference(encode(defaults), merged(encode(stated), exported)))
}

// backends returns the backends of a pool that the site stands for, each as an address or an object.
func (x *exporter) backends(pool string) []json.RawMessage {
	out := []json.RawMessage{}
	for b := range x.View.PoolBackends(pool) {
		a, _ := state.ParseAddress(b.Address) // a stored address is valid
		backend := x.fieldsOf(state.KindBackend, b.ID)
		delete(backend, "pool")
		switch {
		case backend == nil || b.ID != siteBackendID(pool, a):
		case len(backend) == 1:
			out = append(out, encode(b.Address))
		default:
			out = append(out, encode(backend))
		}
	}
	return out
}

// certificate reports whether the site's entry can stand for its certificate, and whether the site has the certificates
// that applying the entry would otherwise add. It names the issuer unless Read would choose the same one.
func (x *exporter) certificate() (own, covered bool) {
	names := CertificateNames(x.in.Hosts)
	c, ok := x.View.Certificate(x.ID)
	if !ok {
		return false, !x.https || !slices.ContainsFunc(names, func(n string) bool { return CertificateFor(x.View, n, x.opt.Now) == nil })
	}
	x.push(api.OpDelete, state.KindCertificate, x.ID, nil, "")
	others, res := x.try() // a certificate that other objects refer to must exist before the sites are settled
	_, fits := fit[certificateObject](x.fieldsOf(state.KindCertificate, x.ID), x.opt)
	if !fits || res.Refusal != nil || len(c.Issuers) != 1 || len(c.Names) != len(names) || len(without(names, c.Names)) > 0 {
		return false, true
	}
	if issuer, ok := x.View.Issuer(c.Issuers[0]); !ok || cannotIssue(&issuer.IssuerSpec, x.in.Hosts) != "" {
		return false, true
	}
	if usual, _ := defaultIssuer(x.View, x.in.Hosts); usual != c.Issuers[0] || CertificateFor(others, names[0], x.opt.Now) != nil {
		x.given.Issuer = encode(c.Issuers[0])
	}
	return true, true
}

// verify returns the objects that the entry stands for with the given paths, or nil unless all of them equal the stored
// objects.
func (x *exporter) verify(paths members) []Object {
	given := x.given
	given.Paths = encode(paths)
	e := readEntry(x.View, x.in.Hosts[0], encode(given), x.opt)
	e.ID = x.ID
	e.errs = append(e.errs, e.ineffective()...) // version 0.5.0 accepts such a setting only in the lists
	if len(e.errs) == 0 {
		e.expand()
	}
	differs := func(o Object) bool {
		old := x.View.Get(o.Kind, o.ID)
		spec, errs := state.DecodeSpec(o.Kind, o.Value, old)
		if old == nil || len(errs) > 0 {
			return true
		}
		if r, ok := spec.(*state.RouteSpec); ok && x.isCopy(r.ID) && onlyOwnersDiffer(x.View, r) {
			return false
		}
		return !state.Describes(spec, old)
	}
	if len(e.errs) > 0 || slices.ContainsFunc(e.objects, differs) {
		return nil
	}
	return e.objects
}

// isCopy reports whether a route is stored without the relation to its site.
func (x *exporter) isCopy(id string) bool {
	stored, _ := x.stored.Route(id)
	return stored.Site == ""
}

// shortest replaces a site or a path that has nothing but backends with its list of backends, or its only address.
func shortest(text []byte) []byte {
	all := membersOf(text)
	backends, _ := decode[[]json.RawMessage](all["backends"])
	if len(all) > 1 || len(backends) == 0 {
		return text
	}
	if _, isAddress := decode[string](backends[0]); isAddress && len(backends) == 1 {
		return backends[0]
	}
	return all["backends"]
}
