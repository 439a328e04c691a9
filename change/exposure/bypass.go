package exposure

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// A bypass is a URL that leads to the same target as a protected URL, but admits more clients.

// Bypass holds the details of a [Finding] about a second URL of a protected file or backend path.
type Bypass struct {
	Route *state.Route // the route of the protected URL
	URL   string       // the protected URL
	File  string       // empty for a backend's path, and for a target that has moved
	// Leak is set if anyone gets the files of a route that admits only some clients. It is not set if the open route
	// serves only a part of them, because it was probably added to publish that part.
	Leak bool
	// CanBePublic is set if auth.none on the open route would mark a leak as intended, and clear Leak. On a path of the
	// protected site, that setting only lifts the site's login.
	CanBePublic bool

	rewritten bool // the open URL's path differs from the target
	moved     bool // the protected URL no longer leads to the target
}

// Bypasses returns the bypasses in a configuration. limit, ctx and complete are as for [Compare].
func Bypasses(ctx context.Context, v *state.View, limit int) (findings []*Finding, complete bool) {
	if !hasGuards(v) {
		return nil, true
	}
	c := newComparison(state.NewView(), v)
	c.done = ctx.Done()
	c.limit = limit
	c.uses = featuresOf(v)
	if c.uses.files {
		c.checkFiles(everything())
	}
	if c.uses.rewrites {
		c.checkBackends(map[string]*area{"": everything()})
	}
	return c.findings, !c.stopped
}

// NewBypasses is like [Compare], but returns only bypasses.
func NewBypasses(ctx context.Context, before, after *state.View, limit int) (findings []*Finding, complete bool) {
	c := newComparison(before, after)
	c.done = ctx.Done()
	c.limit = limit
	c.checkBypasses(after.Changed(before, state.KindNetwork))
	return c.findings, !c.stopped
}

func hasGuards(v *state.View) bool { return v.HasGuardedRoutes() || v.HasGuardedFrontends() }

// features tells which checks a configuration needs.
type features struct {
	files    bool
	rewrites bool // of the paths that backends get
	schemes  bool // some route matches only HTTP or only HTTPS
}

func featuresOf(v *state.View) (f features) {
	for r := range v.Routes() {
		f.files = f.files || r.ServesFiles()
		rewritesForBackends := r.RewritesPath() && !r.ServesFiles()
		f.rewrites = f.rewrites || rewritesForBackends
		f.schemes = f.schemes || r.Match.Scheme != ""
	}
	return f
}

// checkTarget reports the new bypasses among the URLs of one target.
func (c *comparison) checkTarget(t target, requests []witness) {
	all := c.entriesOf(t, requests)
	if len(all) < 2 {
		return
	}
	slices.SortStableFunc(all, func(a, b *entry) int { return cmp.Compare(a.guardCount(), b.guardCount()) })
	byPool := map[string][]*entry{}
	for _, e := range all {
		for _, pool := range e.route.Destinations() {
			byPool[pool] = append(byPool[pool], e)
		}
	}
	for _, e := range all {
		if !e.changed {
			continue
		}
		others := slices.Values(all)
		if !t.isFile {
			others = c.onSameServer(e, byPool)
		}
		// One example in each direction is enough. All pairs would be too many if each tenant has its own login.
		for other := range others {
			if e.guardCount() == 0 || !c.proceed() || c.checkPair(t, e, other) {
				break
			}
		}
		for other := range others {
			if !c.proceed() || c.checkPair(t, other, e) {
				break
			}
		}
	}
}

// onSameServer yields the entries that can reach the same application as e. Routes with different pools do if those
// have an address in common, unless the routes send it different host names.
func (c *comparison) onSameServer(e *entry, byPool map[string][]*entry) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, pool := range c.poolsSharing(e.route) {
			for _, other := range byPool[pool] {
				sameApplication := e.route.Rewrite.Host == other.route.Rewrite.Host || sharePool(e.route, other.route)
				if sameApplication && !yield(other) {
					return
				}
			}
		}
	}
}

// poolsSharing returns the pools of a route, and the pools that have one of their addresses.
func (c *comparison) poolsSharing(r *state.Route) (out []string) {
	for _, pool := range r.Destinations() {
		if c.sharing[pool] == nil {
			found := map[string]bool{pool: true}
			for b := range c.after.view.PoolBackends(pool) {
				for _, twin := range c.after.view.FindBackends(b.Address) {
					found[twin.Pool] = true
				}
			}
			c.sharing[pool] = slices.Sorted(maps.Keys(found))
		}
		out = append(out, c.sharing[pool]...)
	}
	return out
}

// checkPair records the guards of one entry that the other one newly bypasses, and reports whether there are any.
func (c *comparison) checkPair(t target, guarded, open *entry) (found bool) {
	// A guard on a path with a fallback page is meant for other files. Routes for the same URL are compared elsewhere.
	if guarded.isFallback || guarded.url() == open.url() {
		return false
	}
	// Neither URL is the weaker one, as with a login on the outside host and an allow list on the inside host.
	if t.isFile && open.hasOtherGuard(guarded) {
		return false
	}
	for i, want := range guarded.guards {
		if !want.keepsStrangersOut() {
			continue
		}
		if !c.admitsMore(open.guards[i], want) || c.isKnown(i, guarded, open) || open.guards[accessGuard].rejectsAll() {
			continue
		}
		owner := c.origin(guarded)
		by := c.origin(open)
		coversHost := owner.Match.PathType == state.PathPrefix && owner.Match.Path == "/" && guarded.place() == open.place()
		if coversHost && by.Match.PathType == state.PathExact {
			continue // the operator has chosen this one exception
		}
		found = true
		f := &Finding{Guard: want.kind, Owner: want.owner, By: by, New: true, names: c.names(), why: missing}
		if want.owner.Kind() == state.KindRoute {
			f.Owner = owner
		}
		if open.guards[i].owner != nil {
			f.why = admitsOthers
		}
		f.Bypass = &Bypass{Route: owner, URL: guarded.String(), rewritten: open.Path != t.path}
		if t.isFile {
			admitsFew := want.kind != Access || len(want.access.Allow) > 0
			publishesPart := owner.Match.PathType == state.PathPrefix && c.depth(open, by) < c.depth(guarded, owner)
			f.Bypass.File = strings.ReplaceAll(t.path, unused, "*")
			f.Bypass.CanBePublic = guarded.place() != open.place() || by.Match.Path == "/"
			isMarkedPublic := f.Bypass.CanBePublic && by.Auth.None
			isIntended := publishesPart || isMarkedPublic
			f.Bypass.Leak = open.admitsStrangers() && admitsFew && !isIntended
		}
		if c.record(f) == f {
			f.addRequest(open.witness)
		}
	}
	return found
}

// isKnown reports whether the bypass of the guard with the given index existed before, and has not become wider.
func (c *comparison) isKnown(i int, guarded, open *entry) bool {
	if guarded.old == nil || open.old == nil || !c.admitsMore(open.old.guards[i], guarded.old.guards[i]) {
		return false
	}
	if c.admitsMore(guarded.old.guards[accessGuard], guarded.guards[accessGuard]) {
		return false
	}
	if c.admitsMore(open.guards[accessGuard], open.old.guards[accessGuard]) {
		return false
	}
	for k := range guarded.guards {
		stricter := c.weakness(guarded.guards[k].guard, guarded.old.guards[k].guard) != notWeaker
		weaker := c.weakness(open.old.guards[k].guard, open.guards[k].guard) != notWeaker
		if stricter || weaker {
			return false
		}
	}
	return true
}

// origin returns the outermost route from which an entry's route has its targets and its guards.
func (c *comparison) origin(e *entry) *state.Route {
	r := e.route
	for {
		parent, ok := c.after.view.Route(r.Parent)
		if !ok || !mapsLike(r, parent) || !slices.Equal(r.Destinations(), parent.Destinations()) {
			return r
		}
		if c.guardsOf(c.after, outcome{parent, e.frontend}).ids() != e.guards.ids() {
			return r
		}
		r = parent
	}
}

// depth returns the number of segments by which an entry's path is longer than that of a route.
func (c *comparison) depth(e *entry, r *state.Route) int {
	return strings.Count(e.Path, "/") - strings.Count(c.rules.stem(r), "/")
}
