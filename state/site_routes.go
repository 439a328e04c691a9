package state

import (
	"cmp"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
)

// MaxInherited limits the number of bytes that paths inherit, because each path is compiled and shown with its
// effective values. It applies to each site, and to all sites of a document together.
const MaxInherited = 64 << 20

// SiteRoutes yields the routes whose Site is the given frontend, in id order.
func (v *View) SiteRoutes(site string) iter.Seq[*Route] {
	return indexed[*Route](v, KindRoute, routesBySite+site+"\x00")
}

// RoutesWithPrefix yields the routes whose id starts with prefix, in id order.
func (v *View) RoutesWithPrefix(prefix string) iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		for id, o := range v.trees[KindRoute].Ascend(prefix) {
			if !strings.HasPrefix(id, prefix) || !yield(o.(*Route)) {
				return
			}
		}
	}
}

// SiteHosts returns the frontend's hosts, starting with its main host.
func (s *FrontendSpec) SiteHosts() []string {
	i := slices.Index(s.Hosts, s.MainHost)
	if i <= 0 {
		return s.Hosts
	}
	return slices.Concat(s.Hosts[i:i+1], s.Hosts[:i], s.Hosts[i+1:])
}

// unresolved records what a command has changed since the routes of sites were last resolved. They are resolved after
// the operations, so the order of a site's frontend and routes in a transaction does not matter.
type unresolved struct {
	op     int                   // index of the current operation
	sites  map[string]int        // the last operation that changed each site
	writes map[string]routeWrite // by route id
	// exact is set if all routes are stored as they once were together, as in a restore. No route then needs to keep
	// its present values.
	exact bool
}

// routeWrite describes the operations that have written a route of a site.
type routeWrite struct {
	op int // index of the last operation
	// stated selects the settings whose values were given in the effective form. The route overrides them unless it
	// inherits the same values. It is nil for the short form.
	stated func(name string) bool
	hosts  bool // hosts were given; the route leaves the site unless they are the site's hosts
}

// touchSite notes that the site of an object, which may be nil, must be resolved.
func (a *applier) touchSite(o Object) {
	switch o := o.(type) {
	case *Route:
		a.unresolved.add(o.Site)
	case *Frontend:
		if a.t.index.has(routesBySite + o.ID + "\x00") {
			a.unresolved.add(o.ID)
		}
	}
}

func (u *unresolved) add(site string) {
	if site == "" {
		return
	}
	if u.sites == nil {
		u.sites = map[string]int{}
	}
	u.sites[site] = u.op
}

// noteRouteWrite records an operation whose result is s, a route of a site, and adjusts s. old may be nil.
func (a *applier) noteRouteWrite(op Op, s *RouteSpec, old Object) {
	was, _ := old.(*Route)
	w := routeWrite{op: a.unresolved.op}
	joins := was == nil || was.Site != s.Site
	patches := op.Verb == VerbPatch && !joins && !was.isShort()
	switch {
	case s.isShort() && patches: // the patch has removed the hosts
		*s = *s.detached()
		return
	case s.isShort():
	case joins || was.isShort():
		w.stated = allSettings
		w.hosts = true
	default:
		w.stated = s.statedSettings(op.Verb, &was.RouteSpec, a.unresolved.writes[s.ID].stated)
		w.hosts = !patches || a.unresolved.writes[s.ID].hosts || !sameHosts(s.Match.AllHosts(), was.Match.AllHosts())
	}
	if a.unresolved.writes == nil {
		a.unresolved.writes = map[string]routeWrite{}
	}
	a.unresolved.writes[s.ID] = w
	a.unresolved.add(s.Site)
}

// statedSettings returns the value of routeWrite.stated for a write that turns was into s, both in the effective form.
// earlier is the value for a previous operation, or nil. A setting that the write resets is removed from s.Overrides.
func (s *RouteSpec) statedSettings(verb Verb, was *RouteSpec, earlier func(string) bool) func(string) bool {
	changed := differences(was, s)
	set := differences(s, defaultRoute())
	s.Overrides = setOrNil(slices.DeleteFunc(slices.Clone(s.Overrides), func(name string) bool {
		return contains(changed, name) && !contains(set, name)
	}))
	given := *s
	// A new path or target changes what the route inherits, but must not change the settings that the patch omits.
	moves := s.Match.Path != was.Match.Path || s.Match.PathType != was.Match.PathType || contains(changed, SettingTarget)
	return func(name string) bool {
		switch {
		case contains(changed, name), verb != VerbPatch:
			return true
		case was.Overridden(name) && !given.Overridden(name):
			return false
		}
		return moves && contains(set, name) || earlier != nil && earlier(name)
	}
}

// resolveSites brings the routes of all changed sites into the effective form. If a route cannot be resolved, it returns
// the first refusal, and leaves that route with the values that it had before the command.
func (a *applier) resolveSites() (refusal *Refusal) {
	if len(a.unresolved.sites) == 0 {
		return nil
	}
	for _, site := range sortedKeys(a.unresolved.sites) {
		refusal = cmp.Or(refusal, a.resolveSite(site))
	}
	a.unresolved.sites = nil
	a.unresolved.writes = nil
	return refusal
}

func (a *applier) resolveSite(site string) (first *Refusal) {
	var hosts []string
	if f, ok := a.t.get(KindFrontend, site).(*Frontend); ok && f.Owner == nil {
		hosts = f.SiteHosts()
	}
	var routes []*Route
	for id := range a.t.index.ids(routesBySite + site + "\x00") {
		routes = append(routes, a.t.get(KindRoute, id).(*Route))
	}
	lastOp := a.unresolved.sites[site]
	parents := Parents{}
	var inherited inheritedSize
	for _, r := range parentsFirst(routes) {
		w, written := a.unresolved.writes[r.ID]
		parent := parents.Of(&r.RouteSpec)
		if refusal := a.resolveRoute(r, hosts, parent); refusal != nil {
			refusal.Op = lastOp
			if written {
				refusal.Op = w.op
			}
			refusal.Refs = []string{"route/" + r.ID}
			first = cmp.Or(first, refusal)
			a.putBack(r)
		}
		if next, ok := a.t.get(KindRoute, r.ID).(*Route); ok && next.Site == site {
			parents.Add(&next.RouteSpec)
		}
		if len(a.unresolved.writes) > 0 {
			inherited.add(parent)
		}
	}
	if first == nil && inherited.total > MaxInherited {
		return &Refusal{Code: CodeInvalid, Op: lastOp, Message: fmt.Sprintf(
			"the paths of site %q would inherit more than %d MiB; move large settings, such as error pages, to its frontend", site, MaxInherited>>20)}
	}
	return first
}

// inheritedSize adds up the sizes of the parents of a site's routes.
type inheritedSize struct {
	total int
	sizes map[*RouteSpec]int
}

func (n *inheritedSize) add(parent *RouteSpec) {
	if parent == nil {
		return
	}
	if n.sizes == nil {
		n.sizes = map[*RouteSpec]int{}
	}
	if n.sizes[parent] == 0 {
		n.sizes[parent] = len(encodeSpec(parent))
	}
	n.total += n.sizes[parent]
}

// resolveRoute stores the effective form of r. hosts is empty if the site no longer exists, and parent may be nil.
func (a *applier) resolveRoute(r *Route, hosts []string, parent *RouteSpec) *Refusal {
	w, written := a.unresolved.writes[r.ID]
	leaves := len(hosts) == 0 || w.hosts && !sameHosts(r.Match.AllHosts(), hosts)
	mayLeave := !r.isShort() && !a.unresolved.exact
	switch {
	case r.Owner != nil:
		return invalidSite(r, "must be omitted for a route of a source")
	case leaves && mayLeave:
		a.store(r.detached(), r)
		return nil
	case leaves:
		return invalidSite(r, fmt.Sprintf("must be the ID of a frontend that has hosts and belongs to no source, got %q", r.Site))
	}
	own := r.RouteSpec
	if w.stated != nil {
		a.followEndedMaintenance(&own, parent)
		own.keep(parent, w.stated)
	}
	if a.losesParent(r, parent) {
		own.keep(parent, allSettings)
	}
	next := own.Resolve(hosts, parent)
	old := a.t.v.Get(KindRoute, r.ID)
	if len(a.scope) > 0 && (old == nil || !Describes(&next, old)) {
		refusal := a.outOfScope(Op{Kind: KindRoute, ID: r.ID}, old, &next)
		if refusal != nil && r.isShort() {
			return refusal
		}
		if refusal != nil { // the change of a parent must not reach a route that the token may not change
			own.keep(parent, allSettings)
			next = own.Resolve(hosts, parent)
		}
	}
	out := &Route{RouteSpec: next, Stamp: r.Stamp, Settled: r.Settled}
	if parent != nil {
		out.Parent = parent.ID
	}
	if reflect.DeepEqual(out, r) && !written {
		return nil
	}
	if refusal := a.checkResolved(&next, r); refusal != nil {
		return refusal
	}
	if !reflect.DeepEqual(out, r) {
		a.journal.touch(a.t, KindRoute, r.ID)
		a.config = true
		a.t.put(out)
	}
	return nil
}

// followEndedMaintenance lets a path without maintenance inherit one that has ended, which means the same. The
// difference would otherwise become an override, and keep the path online during its parent's next maintenance.
func (a *applier) followEndedMaintenance(own, parent *RouteSpec) {
	hasEnded := parent != nil && parent.Maintenance.Over(a.at)
	hasNone := own.Maintenance == nil && !own.Overridden(SettingMaintenance)
	if a.protocol >= 8 && hasEnded && hasNone {
		own.Maintenance = parent.Maintenance
	}
}

func invalidSite(r *Route, message string) *Refusal {
	return (&checks{errs: []FieldError{{"/site", message}}}).refusal(&r.RouteSpec)
}

// losesParent reports whether r must keep the values that it has inherited so far, because no route encloses it any
// more, or its parent has moved away. If the parent was deleted, r follows the next enclosing route instead.
func (a *applier) losesParent(r *Route, parent *RouteSpec) bool {
	if r.Parent == "" || r.isShort() || a.unresolved.exact {
		return false
	}
	if parent == nil {
		return true
	}
	former, exists := a.t.get(KindRoute, r.Parent).(*Route)
	if !exists || former.ID == parent.ID {
		return false
	}
	was, existed := a.t.v.Route(former.ID)
	moved := existed && former.Match.Path != was.Match.Path
	return moved || former.Site != r.Site || !former.canBeParent()
}

// checkResolved rejects the effective form of a route if it is invalid. r is the route as the operations left it.
func (a *applier) checkResolved(next *RouteSpec, r *Route) *Refusal {
	errs := next.Validate()
	mayLackUser := r.isShort() || r.Auth.Asks()
	if len(errs) == 0 && mayLackUser && !a.unresolved.exact {
		if refusal := next.checkUser(a); refusal != nil {
			errs = refusal.Errors
		}
	}
	if len(errs) == 0 {
		return nil
	}
	if _, written := a.unresolved.writes[r.ID]; written {
		return (&checks{errs: errs}).refusal(next)
	}
	return &Refusal{Code: CodeInvalid, Message: inheritedError(next, errs[0])}
}

// putBack replaces a route that cannot be resolved with the values that it had before the command. Only a revert, which
// cannot be rejected, commits the result.
func (a *applier) putBack(r *Route) {
	if old, ok := a.t.v.Route(r.ID); ok {
		a.store(old.detached(), r)
	} else {
		a.remove(KindRoute, r.ID)
	}
}

// Parents finds the parents of a site's routes. It holds the routes that can be parents, by path.
type Parents map[string]*RouteSpec

// Add adds a route, unless it cannot be a parent or another route has its path.
func (p Parents) Add(s *RouteSpec) {
	if s.canBeParent() && p[s.Match.Path] == nil {
		p[s.Match.Path] = s
	}
}

// Of returns the route that would get the requests of s if s did not exist, or nil.
func (p Parents) Of(s *RouteSpec) *RouteSpec {
	if s.isRoot() {
		return nil
	}
	if s.Match.PathType == PathRegex {
		return p["/"]
	}
	path := s.Match.Path
	if s.canBeParent() {
		path = enclosingPath(path)
	}
	for p[path] == nil && path != "/" {
		path = enclosingPath(path)
	}
	return p[path]
}

func enclosingPath(path string) string {
	return cmp.Or(path[:max(strings.LastIndexByte(path, '/'), 0)], "/")
}

// canBeParent reports whether the route matches all requests below a prefix. The route for / always counts, so that a
// condition on it does not cut off the site's paths.
func (s *RouteSpec) canBeParent() bool {
	return s.isRoot() || s.Match.PathType == PathPrefix && s.Match.conditions() == 0
}

// conditions returns the number of conditions other than the host and the path.
func (m *Match) conditions() int {
	return min(len(m.Method), 1) + min(len(m.Scheme), 1) + len(m.Headers) + len(m.Query) + len(m.Clients)
}

// parentsFirst sorts routes so that each one follows all routes that can be its parent.
func parentsFirst(routes []*Route) []*Route {
	depth := func(r *Route) int {
		if r.canBeParent() {
			return len(r.Match.Path)
		}
		return maxPattern + 1
	}
	slices.SortFunc(routes, func(a, b *Route) int {
		return cmp.Or(depth(a)-depth(b), a.Match.conditions()-b.Match.conditions(), strings.Compare(a.ID, b.ID))
	})
	return routes
}

// resolveLoaded resolves the routes that were read from a snapshot.
func (t *txn) resolveLoaded() error {
	a := applier{t: t, unresolved: unresolved{exact: true}}
	for o := range t.all(KindRoute) {
		a.touchSite(o)
	}
	if refusal := a.resolveSites(); refusal != nil {
		return refusal
	}
	return nil
}
