package exposure

import (
	"cmp"
	"maps"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// This file chooses the targets to examine. If two routes share targets, one of them reaches a part of what the other
// reaches, so a sample of each route's targets is enough.

// maxPatterns limits the file names from regular expressions that are tried in every directory.
const maxPatterns = 3

// area holds the targets that a change may concern.
type area struct {
	stems   map[string]bool
	above   map[string]bool // the stems that enclose one of the stems
	samples []string
}

func newArea() *area { return &area{stems: map[string]bool{}, above: map[string]bool{}} }

func everything() *area {
	a := newArea()
	a.add("")
	return a
}

func (a *area) add(stems ...string) {
	for _, stem := range stems {
		a.stems[stem] = true
		for outer := range enclosing(stem) {
			a.above[outer] = true
		}
	}
}

func (a *area) contains(p string) bool {
	for stem := range enclosing(p) {
		if a.stems[stem] {
			return true
		}
	}
	return false
}

// checkBypasses reports the bypasses that the change adds. networks holds the IDs of the changed networks.
func (c *comparison) checkBypasses(networks []string) {
	if !hasGuards(c.after.view) {
		return
	}
	changed := c.changedMatches(networks)
	if len(changed) == 0 {
		return
	}
	c.uses = featuresOf(c.after.view)
	if !c.uses.files && !c.uses.rewrites {
		return
	}
	files, backends := c.areasOf(changed)
	c.addRefusedFiles(files)
	c.checkFiles(files)
	c.checkBackends(backends)
}

// areasOf returns the files that the requests of some matches get, and their backend paths by host pattern.
func (c *comparison) areasOf(changed []*state.Route) (files *area, backends map[string]*area) {
	files = newArea()
	backends = map[string]*area{}
	for _, match := range changed {
		for r := range c.after.overlapping(match.Match) {
			if !c.proceed() {
				return newArea(), nil
			}
			pattern, ok := narrowerHost(match.Match.Host, r.Match.Host)
			switch {
			case !ok || !hasTargets(r):
			case r.ServesFiles():
				c.extend(files, match, r)
			case c.uses.rewrites:
				if backends[pattern] == nil {
					backends[pattern] = newArea()
				}
				c.extend(backends[pattern], match, r)
			}
		}
	}
	return files, backends
}

// changedMatches returns routes that match all requests whose target or guards may have changed.
func (c *comparison) changedMatches(networks []string) (matches []*state.Route) {
	for _, host := range c.changedHosts(networks) {
		matches = append(matches, wholeHost(host))
	}
	for _, id := range c.changedRoutes(networks) {
		was, existed := c.before.view.Route(id)
		is, exists := c.after.view.Route(id)
		if existed && exists && len(networks) == 0 && reflect.DeepEqual(exposedPart(was), exposedPart(is)) {
			continue
		}
		matches = append(matches, c.after.routes(id)...)
		if !existed || !exists || !reflect.DeepEqual(was.Match, is.Match) {
			matches = append(matches, c.before.routes(id)...)
		}
	}
	return matches
}

// exposedPart returns the settings of a route that decide who gets which target.
func exposedPart(r *state.Route) *state.RouteSpec {
	return &state.RouteSpec{
		Match: r.Match, Priority: r.Priority, Listeners: r.Listeners, Access: r.Access, Auth: r.Auth, Rewrite: r.Rewrite,
		BackendPool: r.BackendPool, Split: r.Split, Files: r.Files, Redirect: r.Redirect, Respond: r.Respond,
	}
}

// extend adds the targets that r gives to the requests of match.
func (c *comparison) extend(a *area, match, r *state.Route) {
	m := c.after.mapping(r)
	stem := max(c.rules.stem(match), c.rules.stem(r)) // one is a prefix of the other
	a.add(m.reach(stem)...)
	paths := c.rules.samplePaths(match, r)
	if was, ok := c.before.view.Route(r.ID); ok && hasTargets(was) && was.Rewrite != r.Rewrite {
		paths = slices.Concat(paths, c.rules.sampleMatch(c.before.mapping(was)))
	}
	for _, p := range paths {
		targets := m.targets(p)
		a.samples = append(a.samples, targets...)
		a.add(targets...)
	}
}

// checkFiles reports the bypasses of the files in an area, across all hosts.
func (c *comparison) checkFiles(a *area) {
	if len(a.stems) == 0 {
		return
	}
	s := c.fileSpace(a)
	for _, file := range s.targets {
		if c.canceled() {
			return
		}
		c.checkTarget(target{path: file, isFile: true}, c.requestsFor(s, file, http.MethodGet))
	}
}

// fileSpace returns the space of the routes that may serve files in an area.
func (c *comparison) fileSpace(a *area) *space {
	var routes []*state.Route
	for r := range c.after.view.Routes() {
		root := strings.TrimSuffix(r.Files.Root, "/")
		if r.ServesFiles() && (a.above[root] || a.contains(root)) {
			routes = append(routes, r)
		}
	}
	s := c.newSpace(routes, []*area{a})
	// A name without an extension is probably a directory, and makes a poor example.
	isDirectory := func(p string) int {
		if strings.ContainsAny(path.Base(p), "."+unused) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(s.targets, func(a, b string) int { return cmp.Compare(isDirectory(a), isDirectory(b)) })
	return s
}

// checkBackends reports the bypasses of backend paths, given by host pattern. It examines each host by itself, because a
// backend may serve different content for each.
func (c *comparison) checkBackends(byPattern map[string]*area) {
	byHost := c.areasByHost(byPattern)
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		if c.canceled() {
			return
		}
		c.checkHost(host, byHost[host])
	}
}

func (c *comparison) areasByHost(byPattern map[string]*area) map[string][]*area {
	byHost := map[string][]*area{}
	for _, pattern := range slices.Sorted(maps.Keys(byPattern)) {
		for _, host := range c.routedHosts(pattern) {
			byHost[host] = append(byHost[host], byPattern[pattern])
		}
	}
	return byHost
}

// routedHosts is like hostsWithin, but includes the hosts of routes.
func (c *comparison) routedHosts(pattern string) []string {
	hosts := c.hostsWithin(pattern)
	if pattern != "" && !strings.HasPrefix(pattern, "*") {
		return hosts
	}
	for r := range c.after.overlapping(wholeHost(pattern).Match) {
		if narrower, ok := narrowerHost(pattern, r.Match.Host); ok {
			hosts = append(hosts, sampleHost(narrower))
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

func (c *comparison) checkHost(host string, areas []*area) {
	var routes []*state.Route
	methods := []string{http.MethodGet}
	frontend := c.after.frontend(host)
	guarded := frontend != nil && frontend.AsRoute().Guarded()
	rewrites := false
	var others []*state.Route
	for r := range c.after.overlapping(wholeHost(host).Match) {
		if _, ok := narrowerHost(host, r.Match.Host); !ok || !c.proceed() {
			continue
		}
		if r.Match.Method != "" {
			methods = append(methods, otherMethod)
			methods = append(methods, strings.Split(r.Match.Method, ",")...)
		}
		if hasTargets(r) && !r.ServesFiles() {
			routes = append(routes, r)
			guarded = guarded || r.Guarded()
			rewrites = rewrites || r.RewritesPath()
		} else {
			others = append(others, r)
		}
	}
	if !guarded || !rewrites {
		return
	}
	slices.Sort(methods)
	methods = slices.Compact(methods)
	hidden := &area{} // the backends' paths that only a rewrite can reach
	for _, r := range others {
		hidden.samples = append(hidden.samples, c.rules.samplePaths(r, r)...)
	}
	s := c.newSpace(routes, append(areas, hidden))
	s.host = host
	for _, p := range s.targets {
		for _, method := range methods {
			if c.canceled() {
				return
			}
			c.checkTarget(target{path: p}, c.requestsFor(s, p, method))
		}
	}
}

// space holds routes whose targets can be compared.
type space struct {
	host     string                // empty for files, which all hosts share
	mappings map[string][]*mapping // by the stems that they reach
	targets  []string              // sorted samples
}

// newSpace indexes routes, and chooses samples of their targets in the areas.
func (c *comparison) newSpace(routes []*state.Route, areas []*area) *space {
	s := &space{mappings: map[string][]*mapping{}}
	var samples []string
	indexed := map[*mapping]bool{}
	for _, r := range routes {
		if !c.proceed() {
			return s
		}
		if c.after.repeatsParent(r) {
			continue
		}
		m := c.after.mapping(r)
		for _, p := range c.rules.samplePaths(r, r) {
			samples = append(samples, m.targets(p)...)
		}
		samples = append(samples, c.unrefusedTargets(r)...)
		if indexed[m] {
			continue
		}
		indexed[m] = true
		samples = append(samples, c.rules.sampleTargets(m)...)
		for _, stem := range m.reach(m.stem) {
			s.mappings[stem] = append(s.mappings[stem], m)
		}
	}
	for _, a := range areas {
		samples = append(samples, a.samples...)
	}
	for _, p := range withPatterns(samples) {
		if slices.ContainsFunc(areas, func(a *area) bool { return a.contains(p) }) {
			s.targets = append(s.targets, p)
		}
	}
	slices.Sort(s.targets)
	s.targets = slices.Compact(s.targets)
	return s
}

// repeatsParent reports whether the same clients would get the same targets without r.
func (c *config) repeatsParent(r *state.Route) bool {
	parent, ok := c.view.Route(r.Parent)
	overrides := slices.ContainsFunc([]string{state.SettingAccess, state.SettingAuth, state.SettingTarget, "priority"}, r.Overridden)
	return ok && !overrides && mapsLike(r, parent)
}

// sampleTargets returns targets that a mapping may give only to some of its route's requests.
func (all rules) sampleTargets(m *mapping) (targets []string) {
	for _, stem := range m.reach(m.stem) {
		if m.route.ServesFiles() && stem == m.fallback() {
			targets = append(targets, stem)
		} else {
			targets = append(targets, stem+"/"+unused)
		}
	}
	for _, p := range all.sampleMatch(m) {
		targets = append(targets, m.targets(p)...)
	}
	return targets
}

// sampleMatch returns at most one URL path that the regular expression of a mapping rewrites.
func (all rules) sampleMatch(m *mapping) []string {
	if m.inverse == nil {
		return nil
	}
	for _, shape := range []string{"/.*" + unused + ".*", "/.*"} {
		if p, ok := sampleText(all.pathExpr(m.route), m.inverse.matching, shape); ok {
			return []string{p}
		}
	}
	return nil
}

// withPatterns adds the names that regular expressions have produced, such as *.pdf, to each directory of the samples.
func withPatterns(samples []string) []string {
	var patterns []string
	for _, p := range samples {
		base := path.Base(p)
		isPattern := base != unused && strings.Contains(base, unused)
		if isPattern && len(patterns) < maxPatterns && !slices.Contains(patterns, base) {
			patterns = append(patterns, base)
		}
	}
	for _, p := range samples {
		if path.Base(p) != unused {
			continue
		}
		for _, base := range patterns {
			samples = append(samples, parentOf(p)+"/"+base)
		}
	}
	return samples
}

// source is a URL that a mapping turns into some target.
type source struct {
	*mapping
	host, path string
}

// requestsFor returns the requests that may get a target, or nil if they all have the same URL.
func (c *comparison) requestsFor(s *space, target, method string) []witness {
	sources := c.sourcesOf(s, target)
	differs := func(from source) bool { return from.host != sources[0].host || from.path != sources[0].path }
	if !slices.ContainsFunc(sources, differs) {
		return nil
	}
	return c.requestsTo(sources, method)
}

func (c *comparison) sourcesOf(s *space, target string) (sources []source) {
	for stem := range enclosing(target) {
		for _, m := range s.mappings[stem] {
			if !c.proceed() {
				return nil
			}
			for _, p := range c.rules.urlPaths(m, target) {
				for _, host := range c.hostsOf(s, m.route) {
					sources = append(sources, source{m, host, p})
				}
			}
		}
	}
	return sources
}

func (c *comparison) requestsTo(sources []source, method string) (requests []witness) {
	for _, from := range sources {
		for _, w := range c.conditions(from.route) {
			w.Host = from.host
			w.Path = from.path
			w.Method = method
			requests = append(requests, w)
		}
	}
	return requests
}

// hostsOf returns the sample hosts of a route in a space.
func (c *comparison) hostsOf(s *space, r *state.Route) (hosts []string) {
	if s.host != "" {
		return []string{s.host}
	}
	for _, one := range c.rules.perHost(r) {
		hosts = append(hosts, c.hostsWithin(one.Match.Host)...)
	}
	return hosts
}

// conditions returns sample requests that meet a route's conditions, without a host, a path and a method.
func (c *comparison) conditions(r *state.Route) []witness {
	if known, ok := c.conditioned[r]; ok {
		return known
	}
	var out []witness
	for _, w := range c.witnesses(r, r) {
		w.Path = ""
		w.Method = ""
		if (w.HTTPS || c.uses.schemes) && !slices.Contains(out, w) {
			out = append(out, w)
		}
	}
	c.conditioned[r] = out
	return out
}
