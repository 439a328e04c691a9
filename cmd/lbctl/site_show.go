package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/state"
)

// siteDetail fetches a site or one of its paths.
func (a *app) siteDetail(ctx context.Context, ref site.Ref) (api.SiteDetail, error) {
	d, err := fetch[api.SiteDetail](ctx, a, client.Path("sites", ref.String()), nil)
	return d, withUpgradeHint(err)
}

// showSiteDetail prints a site or a path. summary is the site's entry in the list of sites.
func (a *app) showSiteDetail(ctx context.Context, d api.SiteDetail, summary api.Site) {
	facts := []fact{
		{"Name", d.Name},
		{"URL", d.URL},
		{"Hosts", strings.Join(d.Hosts, ", ")},
		{"State", strings.TrimSuffix(summary.State+": "+summary.Why, ": ")},
	}
	if d.File {
		facts = append(facts, fact{"Origin", "a file; applying it again undoes other changes"})
	}
	for _, action := range d.Frontend.Actions {
		facts = append(facts, actionFact(action.Name, action.Text))
	}
	if !slices.ContainsFunc(d.Frontend.Actions, func(x api.RouteAction) bool { return isGuard(x.Name) }) {
		facts = append(facts, fact{"Guards", "none for the whole site"})
	}
	for _, k := range d.Certificates {
		facts = append(facts, fact{"Certificate", strings.TrimPrefix(k.State+": "+k.Message, api.CheckOK+": ")})
	}
	if len(d.Certificates) == 0 {
		facts = append(facts, fact{"Certificate", "none; the site uses plain HTTP"})
	}
	printFacts(a.stdout, append(facts, fact{"Traffic", a.siteTrafficText(ctx, d.Hosts[0])}))
	fmt.Fprintln(a.stdout)
	for _, r := range d.OtherRoutes {
		d.Paths = append(d.Paths, api.SiteRoute{Route: r})
	}
	printTable(a.stdout, []column[api.SiteRoute]{
		{head: "PATH", cell: pathWithConditions},
		{head: "GOES TO", cell: func(p api.SiteRoute) string { return a.destination(p.Route) }},
		{head: "GUARDS", cell: guardsText},
		{head: "OWN SETTINGS", cell: func(p api.SiteRoute) string { return ownSettings(p.Route) }},
	}, d.Paths, false)
	if len(d.Backends) == 0 {
		return
	}
	fmt.Fprintln(a.stdout)
	printTable(a.stdout, []column[api.Backend]{
		{head: "ADDRESS", cell: func(b api.Backend) string { return b.Address }},
		{head: "POOL", cell: func(b api.Backend) string { return b.Pool }},
		{head: "ADMIN", cell: adminState},
		{head: "STATE", cell: nodeState},
		{head: "ROUTABLE", cell: routableText},
		{head: "VERDICT", cell: verdictText},
	}, d.Backends, false)
}

// isGuard reports whether an action can turn clients away.
func isGuard(action string) bool {
	return slices.Contains([]string{"access", "auth", "client_auth", "rate_limit", "maintenance"}, action)
}

// guardsText describes the guards that a path has or inherits from another path.
func guardsText(p api.SiteRoute) string {
	var out []string
	for _, action := range actionsOf(p.Route) {
		if isGuard(action.Name) {
			out = append(out, action.Name+": "+action.Text)
		}
	}
	return strings.Join(out, "; ")
}

// pathWithConditions returns a route's path, and its id if the route matches only some of the requests for that path.
func pathWithConditions(p api.SiteRoute) string {
	if p.Name == "" {
		return fmt.Sprintf("%s (route %s, outside the site)", pathText(p.Route), p.Route.ID)
	}
	m := p.Route.Match
	if m.Method+m.Scheme != "" || len(m.Headers)+len(m.Query)+len(m.Clients) > 0 {
		return fmt.Sprintf("%s (if route %s matches)", pathText(p.Route), p.Route.ID)
	}
	return pathText(p.Route)
}

// ownSettings lists the settings that a route does not inherit, apart from its target and guards.
func ownSettings(r api.Route) string {
	names := slices.Clone(r.Overrides)
	if r.Parent == "" {
		for _, action := range actionsOf(r) {
			names = append(names, action.Name)
		}
	}
	shown := func(name string) bool {
		return isGuard(name) || slices.Contains([]string{state.SettingTarget, "redirect", "respond", "files", "split"}, name)
	}
	return strings.Join(slices.DeleteFunc(names, shown), ", ")
}

// siteTrafficText summarizes the traffic of a whole site in the last day.
func (a *app) siteTrafficText(ctx context.Context, host string) string {
	all, err := fetch[api.Traffic](ctx, a, "/traffic", url.Values{})
	if err != nil {
		return "unknown: " + err.Error()
	}
	text := "no requests in the last day"
	if i := slices.IndexFunc(all.Sites, func(t api.SiteTraffic) bool { return t.Site == host }); i >= 0 {
		t := all.Sites[i]
		text = fmt.Sprintf("%s to the site in the last day, %d failed, p95 %s, %s sent", count(int(t.Requests), "request"), t.Failed, milli(t.P95), bytesText(t.BytesOut))
	}
	if len(all.Missing) > 0 {
		text += ", without " + strings.Join(all.Missing, ", ")
	}
	return text
}

// explainedURL returns the URL to explain for an argument. HOST/PATH of a site with HTTPS gets that site's scheme and port,
// because plain HTTP would only show the redirect.
func (a *app) explainedURL(ctx context.Context, arg string) string {
	host, rest, _ := strings.Cut(arg, "/")
	if host == "" || strings.ContainsAny(host, ":?") {
		return arg
	}
	d, err := a.siteDetail(ctx, site.ParseRef(host))
	if err != nil || !d.Frontend.HTTPS.Redirect { // any other host is explained as typed
		return arg
	}
	if u, err := url.Parse(d.URL); err == nil && u.Port() != "" {
		host += ":" + u.Port()
	}
	return "https://" + host + "/" + rest
}

// filterBySite restricts a filter to the requests of a site, or of a path and the paths that inherit from it.
func (a *app) filterBySite(ctx context.Context, f *client.RequestFilter, arg string) error {
	if f.Frontend != "" || f.Route != "" {
		return usagef("%s selects the routes, so omit --route and --frontend", arg)
	}
	ref := site.ParseRef(arg)
	d, err := a.siteDetail(ctx, ref)
	if err != nil {
		return err
	}
	f.Frontend = d.ID
	if ref.IsPath() {
		var ids []string
		for _, p := range d.Paths {
			ids = append(ids, p.Route.ID)
		}
		f.Route = strings.Join(ids, ",")
	}
	return nil
}
