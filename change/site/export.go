package site

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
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

// exportOrder is the order of the keys in version 0.5.0, which keeps exports comparable. Later keys follow.
const exportOrder = `id aliases issuer https client_auth backends algorithm hash protocol health sticky tls initial on_empty slow_start
	max_connections queue retry outlier keep_alive proxy_protocol fallback discover overload_protection redirect respond files split
	backend_pool access auth rate_limit error_pages maintenance login timeouts retries request_headers response_headers compress
	max_body cors omit_via rewrite split_by mirror paths`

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
	certificates := indexCertificates(v, opt.Now)
	for f := range v.Frontends() {
		if !Is(v, f) || cmp.Or(opt.Site, f.ID) != f.ID || len(out.Sites) == maxExported {
			continue
		}
		x := exporter{stored: v, render: render, covered: out.Objects}
		x.Plan = Plan{View: Adopted(v, f.ID), ID: f.ID, opt: opt, certificates: certificates}
		x.Frontend, _ = x.View.Frontend(f.ID)
		x.https = UsesHTTPS(v, f)
		x.entry.HTTPS = &x.https
		root, ok := x.View.Route(f.ID)
		if !ok || root.Site != f.ID {
			continue
		}
		x.entry.Hosts = root.Match.AllHosts()
		if siteID(x.entry.Hosts[0]) != f.ID {
			x.given = x.given.With("id", jsontree.Of(f.ID))
		}
		if x.given.Has("id") && !mayStateID {
			continue
		}
		if raw := x.site(root); raw != nil {
			out.Sites[x.entry.Hosts[0]] = raw
		}
		if x.err != nil {
			return out, x.err
		}
	}
	return out, nil
}

// exporter writes one site. Its view has the site in the adopted form.
type exporter struct {
	Plan
	given   value // the entry so far, without its paths
	stored  *state.View
	render  func(state.Object) (json.RawMessage, error)
	covered map[string]bool
	err     error // the first error from render
}

// fieldsOf returns the exported fields of an object without its ID, or an absent value if it is not exported.
func (x *exporter) fieldsOf(k state.Kind, id string) value {
	o := x.View.Get(k, id)
	if o == nil {
		return value{}
	}
	return x.rendered(o)
}

func (x *exporter) rendered(o state.Object) value {
	raw, err := x.render(o)
	x.err = cmp.Or(x.err, err)
	if raw == nil {
		return value{}
	}
	return jsontree.Parse(raw).Without("id")
}

// fits reports whether an object is exported, and the export's readers know all of its fields as keys.
func (x *exporter) fits(fields value, keys []string, derived ...string) bool {
	if !x.opt.AllFields {
		keys = without(keys, laterFields())
	}
	return fields.Present() && fields.Without(keys...).Without(derived...).Len() == 0
}

// site returns the site's entry, or nil if its objects do not fit the short form.
func (x *exporter) site(root *state.Route) json.RawMessage {
	frontend := x.fieldsOf(state.KindFrontend, x.ID)
	path, ok := x.path(root)
	guards := path.Only(keys().guards...)
	statesPublic := isPublic(guards.Get("auth")) && !frontend.Has("auth")
	if statesPublic && x.opt.AllFields { // version 0.5.0 rejects auth.none on a site
		guards = guards.Without("auth")
	}
	if !ok || guards.Len() > 0 || !x.fits(frontend, keys().frontend, "hosts", "main_host") {
		return nil
	}
	x.given = x.given.Overlay(path).Overlay(frontend.Only(keys().frontend...).Without("https"))
	https := jsontree.Difference(redirectToHTTPS(), frontend.Get("https").WithDefault(jsontree.Of(false), "redirect"))
	if !x.https {
		x.given = x.given.With("https", jsontree.Of(false))
	} else if https.Len() > 0 {
		x.given = x.given.With("https", https)
	}
	if len(x.entry.Hosts) > 1 {
		x.given = x.given.With("aliases", jsontree.Of(x.entry.Hosts[1:]))
	}
	ownCertificate, covered := x.certificate()
	objects := x.verify(nil)
	if !covered || objects == nil {
		return nil
	}
	if paths := x.paths(); len(paths) > 0 {
		objects = x.verify(paths)
		x.given = x.given.With("paths", jsontree.Of(paths))
	}
	for _, o := range objects {
		x.covered[string(o.Kind)+"/"+o.ID] = true
	}
	if ownCertificate {
		x.covered["certificate/"+x.ID] = true
	}
	return shortest(x.given).JSON()
}

// paths returns the paths that fit the short form, by prefix.
func (x *exporter) paths() map[string]value {
	var routes []*state.Route
	for r := range x.View.SiteRoutes(x.ID) {
		if r.ID != x.ID && r.ID == pathID(x.ID, r.Match.Path) {
			routes = append(routes, r)
		}
	}
	slices.SortFunc(routes, func(a, b *state.Route) int { return strings.Compare(a.Match.Path, b.Match.Path) })
	paths := map[string]value{}
	for _, r := range routes {
		path, ok := x.path(r)
		related, complete := x.enclosing(r, paths)
		related[r.Match.Path] = shortest(path)
		if ok && complete && len(paths) < maxExported && x.verify(related) != nil {
			paths[r.Match.Path] = related[r.Match.Path]
		}
	}
	return paths
}

// enclosing returns the entries of paths that r inherits from. It reports whether r would have the same parents in a new
// cluster, which is not the case if the export lists one of them without the relation.
func (x *exporter) enclosing(r *state.Route, paths map[string]value) (_ map[string]value, complete bool) {
	out := map[string]value{}
	for r = x.parentOf(r); r != nil && r.ID != x.ID; r = x.parentOf(r) {
		if paths[r.Match.Path].Present() {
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

// path returns the keys for a route, and for the pool and the backends with its ID. It reports whether they fit the
// short form.
func (x *exporter) path(r *state.Route) (value, bool) {
	route := x.withResets(r)
	ok := x.fits(route, keys().route, "site", "match", "overrides")
	p := route.Only(keys().route...).Without("omit_via")
	if stored, _ := x.stored.Route(r.ID); stored.Site == "" { // until a site is adopted, its export shows the stored copies
		guards := x.rendered(stored).Only(keys().guards...)
		p = p.Without(guards.Names()...).Overlay(guards)
	}
	if r.BackendPool == r.ID {
		p = p.Without("backend_pool")
	}
	if r.ID == x.ID && r.OmitVia != x.opt.HealthSite || r.Overridden("omit_via") {
		p = p.With("omit_via", jsontree.Of(r.OmitVia))
	}
	for _, name := range mergedKeys() {
		if parent := x.parentOf(r); parent != nil && p.Has(name) {
			p = p.With(name, jsontree.Difference(x.effectiveField(parent, name), p.Get(name)))
		}
	}
	pool := x.fieldsOf(state.KindPool, r.ID)
	if !pool.Present() {
		return p, ok
	}
	if backends := x.backends(r.ID); len(backends) > 0 || r.ID != x.ID {
		p = p.With("backends", jsontree.Of(backends))
	}
	return p.Overlay(x.poolFields(r.ID, pool)), ok && x.fits(pool, keys().pool)
}

// withResets returns the exported fields of a route, with null for each setting that it overrides with the default value.
func (x *exporter) withResets(r *state.Route) value {
	fields := x.fieldsOf(state.KindRoute, r.ID)
	if !fields.Present() {
		return fields
	}
	own, _ := r.Spec().(*state.RouteSpec)
	for _, name := range own.Resets() {
		path := strings.SplitN(name, ".", 3)
		if name == state.SettingRewritePath {
			path = []string{"rewrite", "strip_prefix"}
		}
		fields = fields.WithDefault(jsontree.Null(), path...)
	}
	return fields
}

// effectiveField returns the exported value of a setting that r has or inherits.
func (x *exporter) effectiveField(r *state.Route, name string) value {
	for r.Parent != "" && !r.Overridden(name) {
		r = x.parentOf(r)
	}
	return x.fieldsOf(state.KindRoute, r.ID).Get(name)
}

// poolFields returns the fields that the short form needs for an exported pool. An export omits an object's defaults,
// which the short form must state where a site's defaults differ.
func (x *exporter) poolFields(id string, exported value) value {
	stored, _ := x.View.Pool(id)
	defaults := x.newPool(id, exported)
	if stored.OverloadProtection == "" { // an older site keeps its export, and a file without the key leaves the pool as it is
		defaults.OverloadProtection = ""
	}
	stated := poolObject{Algorithm: stored.Algorithm, Initial: stored.Initial}
	if defaults.Health != nil {
		stated.Health = &healthObject{}
		if defaults.Health.Statuses != nil {
			stated.Health.Statuses = new("")
		}
	}
	return jsontree.Difference(jsontree.Of(defaults), jsontree.Of(stated).Merge(exported))
}

// backends returns the backends of a pool that the site stands for, each as an address or an object.
func (x *exporter) backends(pool string) []value {
	out := []value{}
	for b := range x.View.PoolBackends(pool) {
		a, _ := state.ParseAddress(b.Address) // a stored address is valid
		backend := x.fieldsOf(state.KindBackend, b.ID).Without("pool")
		switch {
		case backend.Len() == 0 || b.ID != siteBackendID(pool, a):
		case backend.Len() == 1:
			out = append(out, jsontree.Of(b.Address))
		default:
			out = append(out, backend)
		}
	}
	return out
}

// certificate reports whether the site's entry can stand for its certificate, and whether the site has the certificates
// that applying the entry would otherwise add. It names the issuer unless Read would choose the same one.
func (x *exporter) certificate() (own, covered bool) {
	names := CertificateNames(x.entry.Hosts)
	c, ok := x.View.Certificate(x.ID)
	if !ok {
		return false, !x.https || x.certified(x.View, names)
	}
	x.delete(state.KindCertificate, x.ID, "")
	others, res := x.try() // a certificate that other objects refer to must exist before the sites are settled
	fits := x.fits(x.fieldsOf(state.KindCertificate, x.ID), nil, "names", "issuers")
	if !fits || res.Refusal != nil || len(c.Issuers) != 1 || len(c.Names) != len(names) || len(without(names, c.Names)) > 0 {
		return false, true
	}
	if issuer, ok := x.View.Issuer(c.Issuers[0]); !ok || cannotIssue(&issuer.IssuerSpec, x.entry.Hosts) != "" {
		return false, true
	}
	if usual, _ := defaultIssuer(x.View, x.entry.Hosts); usual != c.Issuers[0] || x.certified(others, names[:1]) {
		x.given = x.given.With("issuer", jsontree.Of(c.Issuers[0]))
	}
	return true, true
}

// verify returns the objects that the entry stands for with the given paths, or nil unless all of them equal the stored
// objects.
func (x *exporter) verify(paths map[string]value) []Object {
	e := readSite(x.View, x.entry.Hosts[0], x.given.With("paths", jsontree.Of(paths)), x.opt)
	e.ID = x.ID
	e.errs = append(e.errs, e.ineffective()...) // version 0.5.0 accepts such a setting only in the lists
	if len(e.errs) == 0 {
		e.expandWhole()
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

// shortest returns a site or a path with the short form of its login. One that has nothing but backends becomes its list of
// backends, or its only address.
func shortest(given value) value {
	auth := given.Get("auth")
	backends := given.Get("backends").Items()
	switch login := auth.Get("login"); {
	case login.IsObject() && auth.Len() == 1:
		given = given.With("login", login).Without("auth")
	case login.IsObject():
		given = given.With("login", login).With("auth", auth.Without("login"))
	case given.Len() > 1 || len(backends) == 0:
	case len(backends) == 1 && !backends[0].IsObject():
		return backends[0]
	default:
		return given.Get("backends")
	}
	return given.InOrder(strings.Fields(exportOrder)...)
}
