package httpapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/idna"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
	"github.com/lbnode/lbnode/status"
)

// anyHost is the name of the site that holds the routes without a host.
const anyHost = "*"

// maxRowRoutes limits the route IDs in a site's row. The dashboard finds the requests of a larger site by host name.
const maxRowRoutes = 20

// siteGroup is a group of host names that the dashboard shows as one site. Each frontend with
// hosts forms a site, and so do the hosts of a route that belong to no other site.
type siteGroup struct {
	hosts    []string        // the first host names the site
	frontend *state.Frontend // the frontend that applies to the first host; may be nil
	routes   []*state.Route  // the routes that name one of the hosts, in matching order
	exposed  bool            // the hosts are those of a site in the sense of site.Is
}

// siteIndex holds the sites of one view.
type siteIndex struct {
	all    []*siteGroup
	byHost map[string]*siteGroup
	broad  []*state.Route // the routes with a wildcard host or without a host, in matching order
	order  map[string]int // each route's position in the matching order, by ID
}

// indexSites derives the sites from frontends and routes. order lists the route IDs in matching order.
func indexSites(v *state.View, order []string) *siteIndex {
	x := &siteIndex{byHost: map[string]*siteGroup{}, order: map[string]int{}}
	for i, id := range order {
		x.order[id] = i
	}
	for f := range v.Frontends() {
		x.add(f.Hosts, f)
		if site.Is(v, f) { // the site has the same name as in lbctl and in files
			s, primary := x.byHost[f.Hosts[0]], site.PrimaryHost(f)
			s.exposed = true
			s.hosts = append([]string{primary}, slices.DeleteFunc(s.hosts, func(h string) bool { return h == primary })...)
		}
	}
	routes := slices.AppendSeq(v.BuiltInRoutes(), v.Routes())
	x.sort(routes)
	for _, r := range routes {
		hosts := siteHostsOf(r)
		x.add(hosts, nil)
		if slices.ContainsFunc(hosts, isWildcard) {
			x.broad = append(x.broad, r)
		}
		for _, host := range hosts {
			if s := x.byHost[host]; len(s.routes) == 0 || s.routes[len(s.routes)-1] != r {
				s.routes = append(s.routes, r)
			}
		}
	}
	for _, s := range x.all {
		if s.frontend == nil {
			s.frontend, _ = v.FrontendForHost(s.hosts[0])
		}
	}
	slices.SortFunc(x.all, func(a, b *siteGroup) int { return compareHosts(a.hosts[0], b.hosts[0], strings.Compare) })
	return x
}

// add creates a site from the hosts that belong to no site yet, if there are any.
func (x *siteIndex) add(hosts []string, f *state.Frontend) {
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return x.byHost[host] != nil })
	if len(hosts) == 0 {
		return
	}
	slices.SortStableFunc(hosts, func(a, b string) int { return compareHosts(a, b, func(a, b string) int { return len(a) - len(b) }) })
	s := &siteGroup{hosts: hosts, frontend: f}
	x.all = append(x.all, s)
	for _, host := range hosts {
		x.byHost[host] = s
	}
}

// sort sorts routes into the order in which the proxy matches them. x.order records only one position per route, which
// can be wrong for a route with several hosts. To compensate, sort moves catch-all routes for an exact host after the
// other routes for exact hosts.
func (x *siteIndex) sort(routes []*state.Route) {
	rank := func(r *state.Route) int {
		switch {
		case !slices.ContainsFunc(siteHostsOf(r), func(host string) bool { return !isWildcard(host) }):
			return 2
		case matchesEveryRequest(r):
			return 1
		}
		return 0
	}
	slices.SortStableFunc(routes, func(a, b *state.Route) int {
		return cmp.Or(b.Priority-a.Priority, rank(a)-rank(b), x.order[a.ID]-x.order[b.ID])
	})
}

// serving returns the routes that can receive a site's requests, in matching order. The result includes the site's own
// routes and any applicable routes with a wildcard host or no host, unless an earlier catch-all route shadows them.
func (x *siteIndex) serving(s *siteGroup) []*state.Route {
	patterns, routes := patternsCovering(s.hosts[0]), slices.Clone(s.routes)
	last := slices.IndexFunc(s.routes, matchesEveryRequest)
	for _, r := range x.broad {
		if last >= 0 && x.order[r.ID] > x.order[s.routes[last].ID] {
			break
		}
		if slices.ContainsFunc(siteHostsOf(r), func(host string) bool { return slices.Contains(patterns, host) }) && !slices.Contains(s.routes, r) {
			if routes = append(routes, r); matchesEveryRequest(r) {
				break
			}
		}
	}
	x.sort(routes)
	return routes
}

// matchesEveryRequest reports whether a route has no condition other than its hosts.
func matchesEveryRequest(r *state.Route) bool {
	m := r.Match
	return m.Path == "/" && m.PathType == state.PathPrefix && m.Method == "" && m.Scheme == "" && len(m.Headers)+len(m.Query)+len(m.Clients)+len(r.Listeners) == 0
}

func siteHostsOf(r *state.Route) []string {
	if r.Match.Host == "" {
		return []string{anyHost}
	}
	return r.Match.AllHosts()
}

func isWildcard(host string) bool { return strings.HasPrefix(host, "*") }

// compareHosts orders exact hosts before wildcards, and otherwise uses compare.
func compareHosts(a, b string, compare func(a, b string) int) int {
	return cmp.Or(strings.Count(a, "*")-strings.Count(b, "*"), compare(a, b))
}

// patternsCovering returns host, the wildcards that match it from the most specific to the least, and anyHost.
func patternsCovering(host string) []string {
	out := []string{host}
	for i := range len(host) {
		if host[i] == '.' {
			out = append(out, "*"+host[i:])
		}
	}
	return slices.Compact(append(out, anyHost))
}

// siteMaker builds the rows and paths of sites for one response.
type siteMaker struct {
	*rowMaker
	*siteIndex
	traffic      map[stats.Scope]recentTraffic // fetched on first use
	rows         map[state.Object]*row
	certificates map[string]*state.Certificate          // by name; computed on first use
	ports        []clusterPort                          // computed on first use
	portsHealthy func() bool                            // caches the result of portsAreHealthy
	blamed       func() map[*siteGroup]status.Condition // caches the result of failingChanges
	reports      func() status.Reports                  // asks the nodes once
}

func newSiteMaker(m *rowMaker) *siteMaker {
	out := &siteMaker{rowMaker: m, siteIndex: indexSites(m.v, m.c.s.cfg.Dashboard.RouteOrder()), traffic: map[stats.Scope]recentTraffic{}, rows: map[state.Object]*row{}}
	out.portsHealthy = sync.OnceValue(out.portsAreHealthy)
	out.reports = sync.OnceValue(func() status.Reports { return m.c.s.cfg.Reports(m.c.r.Context()) })
	out.blamed = sync.OnceValue(out.failingChanges)
	return out
}

func (m *siteMaker) trafficIn(scope stats.Scope) recentTraffic {
	if _, ok := m.traffic[scope]; !ok {
		m.traffic[scope] = m.c.s.recentTraffic(m.c.r.Context(), scope)
		m.missing = m.traffic[scope].missing
	}
	return m.traffic[scope]
}

// rowOf returns an object's row with its traffic. The caller must not modify the row.
func (m *siteMaker) rowOf(o state.Object) *row {
	if m.rows[o] == nil {
		m.rows[o] = m.object(o)
		if kind := string(o.Kind()); timelineScope(kind) != "" {
			m.trafficIn(timelineScope(kind)).addTo(kind, []*row{m.rows[o]})
		}
		if p, ok := o.(*state.Pool); ok {
			m.markOverloaded(m.rows[o], p)
		}
		if r, ok := o.(*state.Route); ok && r.ServesFiles() {
			m.markMissingFiles(m.rows[o], r)
		}
	}
	return m.rows[o]
}

func (m *siteMaker) siteRows() (rows []*row) {
	for _, s := range m.siteIndex.all {
		rows = append(rows, m.site(s))
	}
	return rows
}

// site returns a site's dashboard row. The row shows the traffic of the site's own routes, and the worst state among
// the objects that its requests pass through.
func (m *siteMaker) site(s *siteGroup) *row {
	r := &row{ID: s.hosts[0], Text: strings.Join(s.hosts[1:], ", ")}
	if r.ID == anyHost {
		r.Name = "Any host"
	}
	r.setState(toneOK, "ready")
	routes := s.routes
	if len(routes) == 0 {
		routes = m.serving(s)
	}
	if len(routes) == 0 {
		r.setState(toneWarn, "no route")
		r.Why = "requests get 404"
	}
	outermostFirst := func(a, b *state.Route) int { return cmp.Compare(len(a.Match.Path), len(b.Match.Path)) }
	for _, route := range slices.SortedStableFunc(slices.Values(routes), outermostFirst) { // paths inherit the site's problems
		r.adopt(m.rowOf(route), "route")
		r.Pools = append(r.Pools, route.Destinations()...)
	}
	r.Pools = slices.Compact(slices.Sorted(slices.Values(r.Pools)))
	for _, id := range r.Pools {
		if p, ok := m.v.Pool(id); ok {
			pool := m.rowOf(p)
			if pool.State == stateOverloaded && r.State == status.Unanswered.Name { // the overload explains it
				r.setState(toneOK, "ready")
			}
			r.adopt(pool, "pool")
			r.Number, r.Usable, r.Failing = r.Number+pool.Number, r.Usable+pool.Usable, r.Failing+pool.Failing
		}
	}
	if s.frontend != nil {
		r.adopt(m.rowOf(s.frontend), "frontend")
	}
	for _, c := range m.certificatesOf(s) {
		r.adopt(m.rowOf(c), "certificate")
	}
	if !m.portsHealthy() {
		m.adoptPorts(r, s)
	}
	m.adoptFailingChange(r, s)
	m.maintenance(r, settingsResponse(m.v.Settings(), m.c.now()).Maintenance)
	var sum timeline.Sample
	for _, route := range s.routes {
		sum.Add(m.trafficIn(stats.Route).samples[route.ID])
		if len(s.routes) <= maxRowRoutes {
			r.Routes = append(r.Routes, route.ID)
		}
	}
	r.rowTraffic = rowTrafficOf(&sum)
	r.fillDetails = func() {
		r.URL, _ = m.entrance(s)
		r.Protection = m.protectionOf(s)
		r.Detail = cmp.Or(redirectOf(s), directoryOf(s))
	}
	return r
}

// redirectOf returns the host to which a site without backends redirects, or "".
func redirectOf(s *siteGroup) string {
	if len(s.routes) != 1 || len(s.routes[0].Destinations()) > 0 {
		return ""
	}
	return s.routes[0].Redirect.Host
}

// directoryOf returns the directory that a site serves at /, or "".
func directoryOf(s *siteGroup) string {
	for _, r := range s.routes {
		if r.ServesFiles() && r.Match.Path == "/" {
			return truncated(r.Files.Root)
		}
	}
	return ""
}

// adopt copies the state of one of a site's objects to the site's row, if that state is more severe.
func (r *row) adopt(part *row, kind string) {
	if part.severity() > r.severity() {
		r.setState(part.Tone, part.State)
		r.Why = fmt.Sprintf("%s %s: %s", kind, cmp.Or(part.Name, part.ID), cmp.Or(part.Why, part.State))
		if part.Name == r.ID && kind != "certificate" { // the object has the site's name
			r.Why = cmp.Or(part.Why, part.State)
		}
	}
}

// findSite returns the site that has the given host.
func (x *siteIndex) findSite(host string) (*siteGroup, error) {
	if ascii, err := idna.ToASCII(strings.ToLower(strings.TrimSuffix(host, "."))); err == nil && x.byHost[ascii] != nil {
		return x.byHost[ascii], nil
	}
	return nil, resource{Resource: document.Resource{Kind: "site"}}.notFound(host)
}

// listSites handles GET /sites. It lists the same sites as the dashboard.
func listSites(c *call) (response, error) {
	v := c.surroundings(c.s.cfg.Store.View())
	m, out := newSiteMaker(newRowMaker(c, v)), []api.Site{}
	for _, s := range m.siteIndex.all {
		r := m.site(s)
		r.complete()
		one := api.Site{Hosts: s.hosts, URL: r.URL, Pools: orEmptyList(r.Pools), Backends: r.Number, Usable: r.Usable, State: r.State, Why: r.Why}
		if s.exposed {
			one.ID = s.frontend.ID
			one.Version = site.Version(v, s.frontend)
		}
		out = append(out, one)
	}
	return response{body: out, view: v}, nil
}
