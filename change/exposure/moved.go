package exposure

import (
	"iter"
	"maps"
	"net/http"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// This file finds targets that one change moves from protected URLs to an open one. No URL loses its guard then, and
// neither configuration has a bypass.

// checkMoves reports the targets that move out of their guards. networks holds the IDs of the changed networks.
func (c *comparison) checkMoves(networks []string) {
	if !hasGuards(c.before.view) {
		return
	}
	changed := c.changedMatches(networks)
	if !slices.ContainsFunc(changed, c.overlapsFormerGuard) {
		return
	}
	back := newComparison(c.after.view, c.before.view) // its methods examine the configuration before the change
	back.done = c.done
	back.uses = featuresOf(c.before.view)
	c.uses = featuresOf(c.after.view)
	c.uses.rewrites = c.uses.rewrites || back.uses.rewrites
	if !c.uses.files && !c.uses.rewrites {
		return
	}
	files, backends := c.areasOf(changed)
	if len(files.stems) > 0 {
		c.checkMovesIn(c.fileSpace(files), back, back.fileSpace(files))
	}
	byHost := c.areasByHost(backends)
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		if c.canceled() {
			return
		}
		c.checkMovesIn(c.backendSpace(host, byHost[host]), back, back.backendSpace(host, byHost[host]))
	}
	c.stopped = c.stopped || back.stopped
}

// overlapsFormerGuard reports whether some requests of match may have had a guard before the change.
func (c *comparison) overlapsFormerGuard(match *state.Route) bool {
	for r := range c.before.overlapping(match.Match) {
		if !c.proceed() {
			return false
		}
		if r.Guarded() {
			return true
		}
	}
	return slices.ContainsFunc(c.hostsWithin(match.Match.Host), func(host string) bool {
		return c.guardsOf(c.before, outcome{frontend: c.before.frontend(host)}).ids() != guardIDs{}
	})
}

// backendSpace returns the space of the routes that forward a host's requests.
func (c *comparison) backendSpace(host string, areas []*area) *space {
	var routes []*state.Route
	for r := range c.after.overlapping(wholeHost(host).Match) {
		if _, ok := narrowerHost(host, r.Match.Host); ok && hasTargets(r) && !r.ServesFiles() {
			routes = append(routes, r)
		}
	}
	s := c.newSpace(routes, areas)
	s.host = host
	return s
}

// checkMovesIn examines the targets of the space is, and of was, which is its counterpart in back.
func (c *comparison) checkMovesIn(is *space, back *comparison, was *space) {
	seen := map[string]bool{}
	for _, p := range slices.Concat(was.targets, is.targets) {
		if seen[p] || c.canceled() {
			continue
		}
		seen[p] = true
		t := target{path: p, isFile: is.host == ""}
		opened := c.openedEntries(is, t)
		if len(opened) == 0 {
			continue
		}
		former := slices.Collect(back.entriesIn(was, t))
		for _, open := range representatives(opened) {
			c.checkMove(t, former, open)
		}
	}
}

// openedEntries returns the requests that give a target to anyone, or nil if one of them shows that a file was open before.
func (c *comparison) openedEntries(s *space, t target) (opened []*entry) {
	for e := range c.entriesIn(s, t) {
		if !e.admitsStrangers() {
			continue
		}
		if old := c.entry(c.before, t, e.witness); t.isFile && old != nil && old.admitsStrangers() {
			return nil // thousands of other sites may share the directory
		}
		opened = append(opened, e)
	}
	return opened
}

// entriesIn yields the GET requests that get a target.
func (c *comparison) entriesIn(s *space, t target) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, w := range c.requestsTo(c.sourcesOf(s, t.path), http.MethodGet) {
			if !c.proceed() {
				return
			}
			if e := c.entry(c.after, t, w); e != nil && !yield(e) {
				return
			}
		}
	}
}

// checkMove records a finding if all former URLs of an open target had a guard, and none of them still leads to it.
func (c *comparison) checkMove(t target, former []*entry, open *entry) {
	sameContent := func(e *entry) bool { return e != nil && (t.isFile || sharePool(e.route, open.route)) }
	var guarded *entry
	for _, e := range former {
		switch {
		case !sameContent(e):
		case e.admitsStrangers():
			return
		case e.isFallback: // the guard was meant for other files
		case sameContent(c.entry(c.after, t, e.witness)):
			return // that URL loses its guard or gets a bypass, which have their own findings
		case guarded == nil:
			guarded = e
		}
	}
	if guarded == nil {
		return
	}
	lost := guarded.guards[slices.IndexFunc(guarded.guards[:], numberedGuard.keepsStrangersOut)]
	f := &Finding{Guard: lost.kind, Owner: lost.owner, By: c.origin(open), names: c.names(), why: missing}
	f.Bypass = &Bypass{Route: guarded.route, URL: guarded.String(), moved: true}
	if c.record(f) == f {
		f.addRequest(open.witness)
	}
}
