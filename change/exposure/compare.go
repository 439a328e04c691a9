package exposure

import (
	"context"
	"iter"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// Compare returns the requests that lose protection when the configuration changes from before to after, as at most
// limit findings. It stops early when it reaches the limit or when ctx ends, and then reports that the list is
// incomplete.
func Compare(ctx context.Context, before, after *state.View, limit int) (findings []*Finding, complete bool) {
	if !hasGuards(before) && !hasGuards(after) {
		return nil, true
	}
	c := newComparison(before, after)
	c.done = ctx.Done()
	c.limit = limit
	// Check changes to a named network only where an allow list uses it. Removing an address from a denied network is a
	// routine unblocking and needs no warning.
	networks := after.Changed(before, state.KindNetwork)
	for _, host := range c.changedHosts(networks) {
		c.compareHost(host)
	}
	for _, id := range c.changedRoutes(networks) {
		c.compareRoutes(c.before.routes(id), c.after.routes(id))
	}
	c.checkBypasses(networks)
	c.checkMoves(networks)
	return c.findings, !c.stopped
}

// comparison is the state of one call of Compare, or of one Survey.
type comparison struct {
	before, after *config
	rules         rules
	verdicts      map[guardPair]weakness
	sharing       map[string][]string // by pool; see poolsSharing
	// hostsWeakened is set if a frontend's protection was removed or weakened for some host. Changes to routes with no
	// protection of their own must then be checked too.
	hostsWeakened bool

	// The search for bypasses uses these fields.
	uses         features                   // of the configuration after the change
	conditioned  map[*state.Route][]witness // results of conditions
	guardNumbers map[guard]int              // see numberedGuard
	valueNumbers map[guardValue]int
	wider        map[[2]int]bool // results of admitsMore, by the numbers of the guards

	findings []*Finding
	found    map[findingKey]*Finding
	limit    int
	done     <-chan struct{}
	steps    int
	stopped  bool
}

func newComparison(before, after *state.View) *comparison {
	rules := newRules()
	return &comparison{
		before: newConfig(before, rules), after: newConfig(after, rules), rules: rules,
		verdicts: map[guardPair]weakness{}, found: map[findingKey]*Finding{}, sharing: map[string][]string{},
		conditioned: map[*state.Route][]witness{}, guardNumbers: map[guard]int{}, valueNumbers: map[guardValue]int{}, wider: map[[2]int]bool{},
	}
}

// proceed counts one step of work and reports whether the comparison may continue.
func (c *comparison) proceed() bool {
	const stepsPerCheck = 512 // steps between cancellation checks; shorter comparisons always finish
	if c.steps++; c.steps%stepsPerCheck == 0 {
		return !c.canceled()
	}
	return !c.stopped
}

// canceled reports whether the comparison must stop. Unlike proceed, it checks every time, which suits expensive steps.
func (c *comparison) canceled() bool {
	select {
	case <-c.done:
		c.stopped = true
	default:
	}
	return c.stopped
}

// changedHosts returns the host patterns of the frontends that have changed or whose allow list refers to one of the
// given networks.
func (c *comparison) changedHosts(networks []string) []string {
	before, after := c.before.view, c.after.view
	ids := after.Changed(before, state.KindFrontend)
	if len(networks) > 0 {
		for f := range after.Frontends() {
			if slices.ContainsFunc(f.AsRoute().AllowedNetworks(), func(id string) bool { return slices.Contains(networks, id) }) {
				ids = append(ids, f.ID)
			}
		}
	}
	var hosts []string
	for _, id := range ids {
		for _, v := range []*state.View{before, after} {
			if f, ok := v.Frontend(id); ok {
				hosts = append(hosts, f.Hosts...)
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// changedRoutes returns the IDs of the routes that have changed or whose allow list refers to one of the given
// networks.
func (c *comparison) changedRoutes(networks []string) []string {
	ids := c.after.view.Changed(c.before.view, state.KindRoute)
	for _, network := range networks {
		for r := range c.after.view.RoutesAllowing(network) {
			ids = append(ids, r.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// wholeHost returns a route that matches every request for a host pattern.
func wholeHost(host string) *state.Route {
	return &state.Route{RouteSpec: state.RouteSpec{Match: state.Match{Host: host, Path: "/", PathType: state.PathPrefix}}}
}

// compareHost looks for lost protection on a host pattern whose frontend has changed.
func (c *comparison) compareHost(pattern string) {
	host, site := sampleHost(pattern), wholeHost(pattern)
	was, is := c.before.frontend(host), c.after.frontend(host)
	if redirectsToHTTPS(was) && !redirectsToHTTPS(is) {
		for r := range c.after.guardedOverlapping(site.Match) {
			if r.Match.Scheme == "https" && c.proceed() {
				c.checkPlainHTTP(r)
			}
		}
	}
	for _, g := range guards() {
		old, now := c.before.guard(g, nil, was), c.after.guard(g, nil, is)
		if c.weakness(old, now) != notWeaker {
			c.hostsWeakened = true
			for r := range c.after.overlapping(site.Match) {
				// One finding about this host is enough for the warning, so stop at the first. Changed routes are
				// examined separately.
				if !c.proceed() || slices.ContainsFunc(c.probe(site, r), func(f *Finding) bool { return f.concernsHost(g, was) }) {
					break
				}
			}
		}
		if g != ClientAuth && c.weakness(now, old) != notWeaker {
			c.checkNewFrontendGuard(site, now)
		}
	}
}

// compareRoutes looks for lost protection between the old and new versions of a route. Each version is given as one
// copy per host.
func (c *comparison) compareRoutes(before, after []*state.Route) {
	onHost := func(routes []*state.Route, host string) *state.Route {
		if i := slices.IndexFunc(routes, func(r *state.Route) bool { return r.Match.Host == host }); i >= 0 {
			return routes[i]
		}
		return nil
	}
	for _, is := range after {
		was := onHost(before, is.Match.Host)
		if was == nil && len(before) > 0 {
			was = before[0] // compare a newly added host with the first host of the old route
		}
		c.compareRoute(was, is)
	}
	for _, was := range before {
		if onHost(after, was.Match.Host) == nil {
			c.compareRoute(was, nil)
		}
	}
}

// compareRoute checks whether adding, changing or deleting a route exposes any requests. Either route may be nil.
func (c *comparison) compareRoute(was, is *state.Route) {
	existed := was != nil && (was.Guarded() || !alwaysRedirects(was))
	exists := is != nil && !alwaysRedirects(is)
	moved := !existed || !exists || was.Priority != is.Priority || !reflect.DeepEqual(was.Match, is.Match) || !slices.Equal(was.Listeners, is.Listeners) ||
		was.Redirect != is.Redirect || is.Redirect.Status != 0 && was.Guarded() != is.Guarded()
	if exists && c.proceed() {
		if moved && is.Guarded() && c.before.view.HasGuardedFrontends() || !moved && c.mayBeWeaker(was, is) {
			c.probe(is, is)
		}
		for _, g := range []Guard{Access, Auth} {
			old, now := c.before.guard(g, was, nil), c.after.guard(g, is, nil)
			if now.owner != nil && (moved || c.weakness(now, old) != notWeaker) {
				c.checkNewRouteGuard(is, now)
			}
		}
	}
	if moved && exists {
		c.probeRivals(is, c.rivals(is, c.before, is.Guarded() && c.before.view.HasGuardedFrontends()), c.after)
	}
	if moved && existed && (was.Guarded() || c.before.view.HasGuardedFrontends()) {
		c.probeRivals(was, c.rivals(was, c.after, was.Guarded()), c.before)
	}
	if exists && is.Match.Scheme == "https" && is.Guarded() && (moved || !was.Guarded()) {
		c.checkPlainHTTP(is)
	}
	if existed && exists && was.Match.Host != is.Match.Host {
		c.checkNewHost(was, is)
	}
}

// checkPlainHTTP looks for another route that exposes r's pool over plain HTTP, where r is a protected HTTPS-only
// route. Another route that redirects to HTTPS does not count as protection, because it could be deleted later
// without a warning.
func (c *comparison) checkPlainHTTP(r *state.Route) {
	for _, w := range c.witnesses(r, r) {
		w.Host, w.HTTPS = sampleHost(r.Match.Host), false
		now := c.after.protector(w)
		if now.route == nil || !sharePool(r, now.route) {
			continue
		}
		if _, redirected := redirect(now.route, w); redirected || redirectsToHTTPS(now.frontend) {
			continue
		}
		for _, g := range []Guard{Access, Auth} {
			if c.found[findingKey{guard: g, owner: name(r), by: name(now.route)}] != nil {
				continue // this pair of routes has already been reported
			}
			if f := c.judge(c.after.guard(g, r, nil), now); f != nil && len(f.Requests) == 0 {
				f.why = httpsOnly
				f.addRequest(w)
			}
		}
	}
}

// checkNewHost reports the frontend protection that a route loses because its host changed.
func (c *comparison) checkNewHost(was, is *state.Route) {
	left := c.after.frontend(sampleHost(was.Match.Host))
	for _, g := range guards() {
		if want := c.after.guard(g, is, left); want.owner != nil && want.owner.Kind() == state.KindFrontend {
			c.expect(want, sampleHost(is.Match.Host), c.witnesses(is, is), is)
		}
	}
}

// alwaysRedirects reports whether a route only redirects between HTTP and HTTPS, and so exposes nothing.
func alwaysRedirects(r *state.Route) bool {
	return r.Match.Scheme != "" && r.Redirect.Scheme != "" && r.Redirect.Scheme != r.Match.Scheme
}

// mayBeWeaker reports whether a route edit that leaves the match and priority unchanged could weaken the route's access
// list or authentication.
func (c *comparison) mayBeWeaker(was, is *state.Route) bool {
	return slices.ContainsFunc([]Guard{Access, Auth}, func(g Guard) bool {
		old, now := c.before.guard(g, was, nil), c.after.guard(g, is, nil)
		replacesFrontend := old.owner == nil && now.owner != nil || is.Auth.None && !was.Auth.None
		return replacesFrontend && c.before.view.HasGuardedFrontends() || c.weakness(old, now) != notWeaker
	})
}

// rivals yields the routes in other that may match the same requests as r. It skips unprotected routes, unless
// includeOpen is set or a frontend's protection was weakened.
func (c *comparison) rivals(r *state.Route, other *config, includeOpen bool) iter.Seq[*state.Route] {
	if includeOpen || c.hostsWeakened {
		return other.overlapping(r.Match)
	}
	return other.guardedOverlapping(r.Match)
}

// probeRivals examines the requests that match both r and one of the overlapping routes in rivals. own is the
// configuration that contains r.
func (c *comparison) probeRivals(r *state.Route, rivals iter.Seq[*state.Route], own *config) {
	for rival := range rivals {
		if !c.proceed() {
			return
		}
		// Skip an overlapping route that is unchanged and takes precedence over r, because it serves the shared
		// requests both before and after the change.
		if !slices.Contains(own.routes(rival.ID), rival) || !c.rules.of(rival).Precedes(c.rules.of(r)) {
			c.probe(r, rival)
		}
	}
}

// probe compares the old and new protection of sample requests that match both a and b. It returns the findings to
// which it added one of those requests.
func (c *comparison) probe(a, b *state.Route) (found []*Finding) {
	pattern, ok := narrowerHost(a.Match.Host, b.Match.Host)
	if !ok {
		return nil
	}
	witnesses := c.witnesses(a, b)
	if len(witnesses) == 0 {
		return nil
	}
	for _, host := range c.hostsWithin(pattern) {
		if !c.proceed() {
			break
		}
		var named []*Finding // each finding gets at most one example per host
		for _, w := range witnesses {
			w.Host = host
			w, now, ok := c.after.serve(w)
			if !ok {
				continue
			}
			was := c.before.protector(w)
			for _, g := range guards() {
				if f := c.judge(c.before.guard(g, was.route, was.frontend), now); f != nil && !slices.Contains(named, f) {
					named = append(named, f)
					f.addRequest(w)
				}
			}
		}
		found = append(found, named...)
	}
	return found
}

// hostsWithin returns sample host names that match pattern: a general one, plus one for each narrower frontend host
// pattern.
func (c *comparison) hostsWithin(pattern string) []string {
	hosts := []string{sampleHost(pattern)}
	if c.before.view.HasGuardedFrontends() || c.after.view.HasGuardedFrontends() {
		hosts = slices.Concat(hosts, c.before.frontendHostsWithin(pattern), c.after.frontendHostsWithin(pattern))
		slices.Sort(hosts[1:])
	}
	return slices.Compact(hosts)
}

// checkNewFrontendGuard reports the routes whose own protection settings override a frontend's new, stricter settings.
func (c *comparison) checkNewFrontendGuard(site *state.Route, want guard) {
	for r := range c.after.guardedOverlapping(site.Match) {
		if !c.proceed() {
			return
		}
		pattern, ok := narrowerHost(site.Match.Host, r.Match.Host)
		if host := sampleHost(pattern); ok && c.after.frontend(host) == want.owner {
			c.expect(want, host, c.witnesses(site, r), r)
		}
	}
}

// checkNewRouteGuard reports the routes that take precedence over r and so bypass its new protection. It ignores routes
// that cover only some of r's paths or methods, which are deliberate exceptions, and routes that send other hosts to
// other pools.
func (c *comparison) checkNewRouteGuard(r *state.Route, want guard) {
	var witnesses []witness
	for rival := range c.after.overlapping(r.Match) {
		if !c.proceed() {
			return
		}
		pattern, ok := narrowerHost(r.Match.Host, rival.Match.Host)
		if !ok || rival.ID == r.ID || !c.rules.of(rival).Precedes(c.rules.of(r)) || pattern != r.Match.Host && !sharePool(r, rival) {
			continue
		}
		if witnesses == nil {
			witnesses = c.witnesses(r, r)
		}
		if host := sampleHost(pattern); c.after.coversAll(rival, host, witnesses) {
			c.expect(want, host, witnesses, rival)
		}
	}
}

// sharePool reports whether two routes have a pool or files in common.
func sharePool(a, b *state.Route) bool {
	return a.SharesFiles(&b.RouteSpec) || slices.ContainsFunc(a.Destinations(), func(pool string) bool { return slices.Contains(b.Destinations(), pool) })
}

// expect records a finding if the given route serves one of the sample requests with weaker protection than want.
func (c *comparison) expect(want guard, host string, witnesses []witness, by *state.Route) {
	for _, w := range witnesses {
		w.Host = host
		if served, now, ok := c.after.serve(w); ok && now.route == by && served.Request == w.Request {
			if f := c.judge(want, now); f != nil {
				f.addRequest(w)
				return
			}
		}
	}
}

// opensOnePath reports whether r is a deliberate exception to a frontend's login: it has auth.none, a host, and a path
// other than the whole site.
func opensOnePath(r *state.Route) bool {
	if r == nil || !r.Auth.None || r.Match.Host == "" {
		return false
	}
	return r.Match.PathType != state.PathPrefix || r.Match.Path != "/"
}

// judge compares the protection that a request should have (want) with that of the route and frontend that it now
// matches. It returns a finding if the protection is weaker, and nil otherwise.
func (c *comparison) judge(want guard, now outcome) *Finding {
	got := c.after.guard(want.kind, now.route, now.frontend)
	why := c.weakness(want, got)
	if why == notWeaker || want.kind == Auth && want.owner.Kind() == state.KindFrontend && opensOnePath(now.route) {
		return nil
	}
	f := c.newFinding(want, got, now, why)
	f.New, f.deleted = want.config == c.after, c.after.view.Get(f.Owner.Kind(), f.Owner.ObjectID()) == nil
	return c.record(f)
}

// record adds a finding and returns it. It returns an earlier finding about the same objects instead, or nil if the limit
// is reached.
func (c *comparison) record(f *Finding) *Finding {
	if known := c.found[f.key()]; known != nil {
		return known
	}
	if len(c.findings) == c.limit {
		c.stopped = true
		return nil
	}
	c.found[f.key()], c.findings = f, append(c.findings, f)
	return f
}
