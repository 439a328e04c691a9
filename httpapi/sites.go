package httpapi

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gorilla/mux"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
)

func siteEndpoints() []endpoint {
	const one = "/sites/{site}"
	return []endpoint{
		{method: http.MethodGet, path: one, handle: getSite},
		{method: http.MethodPost, path: one, params: []string{paramDryRun, paramForce, paramConfirmWithin}, handle: editSite(site.Add)},
		{method: http.MethodPatch, path: one, params: []string{paramDryRun, paramForce, paramConfirmWithin}, handle: editSite(site.Set)},
		{method: http.MethodDelete, path: one, params: []string{paramDryRun, paramConfirmWithin}, handle: editSite(site.Delete)},
		{method: http.MethodGet, path: "/names", handle: listNames},
	}
}

// siteRef returns the site or path that the request's path names.
func (c *call) siteRef() site.Ref {
	vars := mux.Vars(c.r)
	text := cmp.Or(vars["site"], vars["host"])
	if unescaped, err := url.PathUnescape(text); err == nil { // the router has already rejected malformed escapes
		text = unescaped
	}
	return site.ParseRef(text)
}

// targetSite returns the frontend of the site that the request's path names by one of its hosts or by its ID.
func (c *call) targetSite(v *state.View) (*state.Frontend, error) {
	return site.Find(c.readable(v), c.siteRef().Host)
}

// getSite handles GET /sites/{site}.
func getSite(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	f, err := c.targetSite(v)
	if err != nil {
		return response{}, err
	}
	ref := site.Ref{Host: site.PrimaryHost(f), Path: c.siteRef().Path}
	routes := site.Routes(v, f)
	if ref.IsPath() {
		if routes, err = site.FindPath(v, f, ref.Path); err != nil {
			return response{}, err
		}
	}
	out := api.SiteDetail{
		ID: f.ID, Name: ref.String(), URL: c.siteURL(v, f, ref.Path), Frontend: frontendResponse(f, c.now()),
		Hosts: append([]string{ref.Host}, slices.DeleteFunc(slices.Clone(f.Hosts), func(h string) bool { return h == ref.Host })...),
		Paths: []api.SiteRoute{}, Backends: []api.Backend{}, Certificates: []api.SiteCheck{},
	}
	var pools []string
	for _, r := range routes {
		path := api.SiteRoute{Name: site.Ref{Host: ref.Host, Path: r.Match.Path}.String(), Pool: site.PoolOf(v, r), Route: routeResponse(r, c.now())}
		out.Paths = append(out.Paths, path)
		pools = append(append(pools, path.Pool), r.Destinations()...)
	}
	slices.Sort(pools)
	conv := c.s.converter(v)
	readable := c.readable(v)
	for _, pool := range slices.Compact(pools) {
		for b := range readable.PoolBackends(pool) {
			out.Backends = append(out.Backends, conv.backend(b))
		}
	}
	for _, r := range site.OtherRoutes(readable, f) {
		if !ref.IsPath() || strings.HasPrefix(r.Match.Path+"/", ref.Path+"/") {
			out.OtherRoutes = append(out.OtherRoutes, routeResponse(r, c.now()))
		}
	}
	out.File = change.HasFile(v, f.ID)
	if site.UsesHTTPS(v, f) {
		out.Certificates = certificateChecks(v, f, c.now())
	}
	return response{body: out, view: v, header: http.Header{"Etag": {api.ETag(site.Version(v, f))}}}, nil
}

// siteURL returns the URL of a site or one of its paths.
func (c *call) siteURL(v *state.View, f *state.Frontend, path string) string {
	return site.URL(v, f, c.ownPorts()) + cmp.Or(path, "/")[1:]
}
