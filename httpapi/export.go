package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/state"
)

// exportDocument handles GET /apply. It returns the configuration in the format of POST /apply, without default values.
func exportDocument(c *call) (response, error) {
	short, err := c.params.flag(paramSites)
	if err != nil {
		return response{}, err
	}
	lbctl, err := c.lbctlProtocol()
	if err != nil {
		return response{}, err
	}
	related := lbctl == 0 || lbctl >= site.RelationProtocol
	v := c.s.cfg.Store.View()
	if c.caller.site != "" {
		return c.exportOwnSite(v, short, lbctl)
	}
	if lbctl != 0 {
		c.adviseOlderExport(v, lbctl)
	}
	var sites map[string]json.RawMessage
	inSite := func(state.Object) bool { return false }
	if short {
		if sites, inSite, err = c.exportSites(v, lbctl); err != nil {
			return response{}, err
		}
	}
	return response{view: v, verbatim: true, body: objectOf(func(yield func(string, any) bool) {
		if short && !yield(paramSites, sites) {
			return
		}
		for _, k := range state.KindsByDependency() {
			res := resourceOf(k)
			objects := slices.DeleteFunc(document.ConfigResource(k).Exported(v), inSite)
			if short && related {
				shortenAddedRoutes(objects)
			}
			for i, o := range objects {
				objects[i] = forLbctl(o, lbctl)
			}
			if section := res.exportAll(objects); section != nil && !yield(res.Path[1:], section) {
				return
			}
		}
		if uploaded := c.uploadedCertificates(v); len(uploaded) > 0 {
			yield(sectionUploaded, uploaded)
		}
	})}, nil
}

// exportOwnSite returns the entry of the caller's site, which is all that its token may apply.
func (c *call) exportOwnSite(v *state.View, short bool, lbctl uint8) (response, error) {
	if !short {
		return response{}, c.s.outsideSite(c.caller, "export more than `lbctl export --sites` shows")
	}
	sites, inSite, err := c.exportSites(v, lbctl)
	for _, o := range v.SiteObjects(c.caller.site) {
		if r, ok := o.(*state.Route); ok && site.HasDerivedID(r) && !inSite(r) {
			return response{}, c.s.outsideSite(c.caller, fmt.Sprintf("export it, because its path %s does not fit the short form", r.Match.Path))
		}
	}
	return response{view: v, verbatim: true, body: api.ApplyInput{Sites: sites}}, err
}

// shortenAddedRoutes puts the routes that were added to a site into the short form, so that they follow an edit of the
// site's entry. The routes with derived IDs keep the effective form that exports have always had.
func shortenAddedRoutes(objects []state.Object) {
	for i, o := range objects {
		if r, ok := o.(*state.Route); ok && !site.HasDerivedID(r) {
			objects[i] = shortForm(r)
		}
	}
}

// shortForm returns a route of a site without its hosts and inherited values, and any other object unchanged.
func shortForm(o state.Object) state.Object {
	r, ok := o.(*state.Route)
	if !ok {
		return o
	}
	short := *r
	short.RouteSpec = *r.Spec().(*state.RouteSpec)
	return &short
}

// sectionUploaded is the top-level key under which an export lists the uploaded certificates.
const sectionUploaded = "uploaded_certificates"

// uploadedCertificates returns the export's list of uploaded certificates. The list is empty while the nodes run
// different versions, because the export may be applied through a node of version 0.2.0, which rejects the list.
func (c *call) uploadedCertificates(v *state.View) (out []api.UploadedCertificate) {
	members := c.s.cfg.Cluster.Members()
	if slices.ContainsFunc(members, func(m Member) bool { return m.Version != "" && m.Version != c.s.cfg.Version && !m.Self }) {
		return nil
	}
	for cert := range v.Certificates() {
		if len(cert.Issuers) == 0 && cert.Owner == nil {
			out = append(out, api.UploadedCertificate{ID: cert.ID, Hosts: cert.Hosts, HostsOnly: cert.HostsOnly, Listeners: cert.Listeners, Fallback: cert.Fallback})
		}
	}
	return out
}

// exportAll returns objects of this resource in export format, or nil if there are none.
func (res resource) exportAll(objects []state.Object) any {
	one := func(o state.Object) any {
		raw, err := res.export(o)
		if err != nil {
			return err
		}
		return []byte(raw)
	}
	switch {
	case len(objects) == 0:
		return nil
	case res.SingletonID != "":
		return one(objects[0])
	}
	return listOf(objects, one)
}

// dashboardExport returns the configuration as YAML, split into one part per object so that the node never buffers the
// whole document.
func dashboardExport(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	var objects []state.Object
	for _, k := range state.KindsByDependency() {
		objects = append(objects, document.ConfigResource(k).Exported(v)...)
	}
	var uploaded strings.Builder
	if list := c.uploadedCertificates(v); len(list) > 0 {
		if err := manifest.WriteYAML(&uploaded, document.MarshalOr(map[string]any{sectionUploaded: list}, nil)); err != nil {
			return response{}, err
		}
		objects = append(objects, nil) // nil stands for the list of uploaded certificates
	}
	var last state.Kind
	parts := listOf(objects, func(o state.Object) any {
		if o == nil {
			return uploaded.String()
		}
		text, err := resourceOf(o.Kind()).exportYAML(o)
		if err != nil {
			return err
		}
		if o.Kind() == last { // omit the top-level YAML key, which an earlier object of this kind wrote
			_, text, _ = strings.Cut(text, "\n")
		}
		last = o.Kind()
		return text
	})
	return response{view: v, body: objectOf(maps.All(map[string]any{"parts": parts}))}, nil
}

// export returns the shortest JSON that recreates o.
func (res resource) export(o state.Object) (json.RawMessage, error) {
	return document.ConfigResource(res.Kind).Export(o, res.fromSpec)
}

// exportYAML returns a YAML document that contains only o.
func (res resource) exportYAML(o state.Object) (string, error) {
	raw, err := res.export(o)
	if err != nil {
		return "", err
	}
	if res.SingletonID == "" {
		raw = fmt.Appendf(nil, "[%s]", raw)
	}
	var text strings.Builder
	err = manifest.WriteYAML(&text, fmt.Appendf(nil, "{%q:%s}", res.Path[1:], raw))
	return text.String(), err
}

// exportSites returns the sites of an export in their short form, and a function that reports whether an object is part
// of one of them. lbctl is the result of lbctlProtocol.
func (c *call) exportSites(v *state.View, lbctl uint8) (map[string]json.RawMessage, func(state.Object) bool, error) {
	key := func(o state.Object) string { return string(o.Kind()) + "/" + o.ObjectID() }
	exported := map[string]bool{}
	for _, k := range []state.Kind{state.KindFrontend, state.KindRoute, state.KindPool, state.KindBackend, state.KindCertificate} {
		for _, o := range document.ConfigResource(k).Exported(v) {
			exported[key(o)] = true
		}
	}
	render := func(o state.Object) (json.RawMessage, error) {
		if !exported[key(o)] {
			return nil, nil
		}
		if o.Kind() == state.KindPool {
			o = forLbctl(o, lbctl)
		}
		return resourceOf(o.Kind()).export(shortForm(o))
	}
	reads := func(protocol uint8) bool { return lbctl == 0 || lbctl >= protocol }
	out, err := site.Export(v, render, site.Options{
		Now:        c.now(),
		Site:       c.caller.site,
		HealthSite: c.supportsProtocol(6),
		Related:    reads(site.RelationProtocol) && c.supportsProtocol(site.RelationProtocol),
		AllFields:  reads(site.AllFieldsProtocol) && c.supportsProtocol(site.AllFieldsProtocol),

		CookieCheck: reads(site.CookieCheckProtocol) && c.supportsProtocol(site.CookieCheckProtocol),
	})
	if !reads(site.RelationProtocol) {
		listSitesWithGaps(v, out)
	}
	return out.Sites, func(o state.Object) bool { return out.Objects[key(o)] }, err
}
