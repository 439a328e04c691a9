package httpapi

import (
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
)

// maxOutlinePaths limits the paths on a site's page.
const maxOutlinePaths = 100

// siteOutline is the response of GET /dashboard/site.
type siteOutline struct {
	site.Outline
	URL  string `json:"url"`
	More int    `json:"more,omitempty"` // the number of omitted routes
	// Related reports whether all nodes support paths that refer to their site.
	Related bool `json:"related"`
}

// selectedSite returns the frontend of the site that the id parameter selects.
func (c *call) selectedSite(v *state.View) (*state.Frontend, error) {
	id := c.params.get(paramID)
	f, ok := v.Frontend(id)
	if !ok || !site.Is(v, f) {
		return nil, resource{Resource: document.Resource{Kind: "site"}}.notFound(id)
	}
	return f, nil
}

// dashboardSite returns the settings that a site's page shows. Its forms ask for all paths.
func dashboardSite(c *call) (response, error) {
	all, err := c.params.flag("all")
	if err != nil {
		return response{}, err
	}
	v := c.s.cfg.Store.View()
	f, err := c.selectedSite(v)
	if err != nil {
		return response{}, err
	}
	out := siteOutline{Outline: site.OutlineOf(v, f.ID), URL: site.URL(v, f, c.ownPorts()), Related: c.supportsProtocol(site.RelationProtocol)}
	if !all {
		out.Paths = out.truncate(out.Paths)
		out.OtherRoutes = out.truncate(out.OtherRoutes)
	}
	return response{body: out, view: v}, nil
}

// truncate returns the routes that fit on the page, and counts the rest.
func (o *siteOutline) truncate(routes []site.Section) []site.Section {
	shown := min(len(routes), maxOutlinePaths)
	o.More += len(routes) - shown
	return routes[:shown]
}
