package exposure

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// target is a file, or a path on a backend.
type target struct {
	path   string
	isFile bool
}

// entry is a request that gets a target if it passes the guards.
type entry struct {
	witness
	outcome
	guards     guardSet
	isFallback bool   // the target replaces a missing file
	old        *entry // the same request before the change, or nil if it did not get the target
	changed    bool   // the entry is new, or admits other clients than before
}

// place returns the entry's host, or its site, whose hosts are all alike.
func (e *entry) place() string { return cmp.Or(e.route.Site, e.Host) }

func (e *entry) url() string { return e.place() + e.Path }

func (e *entry) guardCount() (n int) {
	for _, g := range e.guards {
		if g.owner != nil {
			n++
		}
	}
	return n
}

// admitsStrangers reports whether anyone gets the entry's target, apart from some denied addresses.
func (e *entry) admitsStrangers() bool {
	return !slices.ContainsFunc(e.guards[:], numberedGuard.keepsStrangersOut)
}

// hasOtherGuard reports whether e has a kind of protection that other lacks.
func (e *entry) hasOtherGuard(other *entry) bool {
	for i, g := range e.guards {
		if g.keepsStrangersOut() && !other.guards[i].keepsStrangersOut() {
			return true
		}
	}
	return false
}

// entriesOf returns the requests that get a target, or nil if they all have the same guards.
func (c *comparison) entriesOf(t target, requests []witness) (entries []*entry) {
	for _, w := range requests {
		if !c.proceed() {
			return nil
		}
		if e := c.entry(c.after, t, w); e != nil {
			entries = append(entries, e)
			entries = append(entries, c.formerLogin(t, e)...)
		}
	}
	if !slices.ContainsFunc(entries, func(e *entry) bool { return e.guards.ids() != entries[0].guards.ids() }) {
		return nil
	}
	for _, e := range entries {
		if !c.proceed() {
			return nil
		}
		old := c.entry(c.before, t, e.witness)
		if old != nil && old.isFallback == e.isFallback && slices.Equal(old.route.Destinations(), e.route.Destinations()) {
			e.old = old
		}
		e.changed = e.old == nil || !c.admitSame(e.guards, old.guards)
	}
	return representatives(entries)
}

// formerLogin returns the entry whose login made the proxy refuse e, if the change sends that entry to another pool.
func (c *comparison) formerLogin(t target, e *entry) []*entry {
	if t.isFile || !e.route.Auth.None {
		return nil
	}
	direct := e.witness
	direct.Path = t.path
	if now := c.after.at(direct, direct.Path).route; now != nil && sharePool(e.route, now) {
		return nil
	}
	former := c.entry(c.before, t, direct)
	if former == nil || !c.before.refusesRewrite(e.route, e.witness) {
		return nil
	}
	return []*entry{former}
}

// representatives reduces the entries that are treated alike to two with different URLs.
func representatives(entries []*entry) (kept []*entry) {
	type class struct {
		guards, oldGuards   guardIDs
		pools, host         string
		isFallback, existed bool
		pathType            state.PathType
	}
	urls := map[class][]string{}
	for _, e := range entries {
		key := class{
			guards: e.guards.ids(), pools: strings.Join(e.route.Destinations(), " "), host: e.route.Rewrite.Host,
			isFallback: e.isFallback, existed: e.old != nil, pathType: e.route.Match.PathType,
		}
		if e.old != nil {
			key.oldGuards = e.old.guards.ids()
		}
		if len(urls[key]) < 2 && !slices.Contains(urls[key], e.url()) {
			urls[key] = append(urls[key], e.url())
			kept = append(kept, e)
		}
	}
	return kept
}

// entry returns nil unless a request gets the target in the given configuration.
func (c *comparison) entry(in *config, t target, w witness) *entry {
	w.HTTPS = w.HTTPS || redirectsToHTTPS(in.frontend(w.Host))
	out := in.at(w, w.Path)
	r := out.route
	if !hasTargets(r) || r.ServesFiles() != t.isFile || location(r, w) != nil || in.refusesRewrite(r, w) {
		return nil
	}
	m := in.mapping(r)
	isFallback := !slices.Contains(m.targets(w.Path), t.path)
	switch {
	case isFallback && (t.path != m.fallback() || in.guardsFallback(r, w)):
		return nil
	case !isFallback && t.isFile && in.hasProperName(r, w, t.path):
		return nil
	}
	return &entry{witness: w, outcome: out, guards: c.guardsOf(in, out), isFallback: isFallback}
}

// at returns the route and the frontend of a request that is like w, but has the given path.
func (c *config) at(w witness, urlPath string) outcome {
	w.Path = urlPath
	return c.resolve(w, func(*state.Route) bool { return true })
}

// The proxy closes some bypasses by itself. The next three methods follow package route.

// refusesRewrite reports whether r has auth.none and rewrites w to a path that needs a login.
func (c *config) refusesRewrite(r *state.Route, w witness) bool {
	if !r.Auth.None || r.Match.PathType == state.PathExact {
		return false
	}
	to, ok := c.mapping(r).rewritten(w.Path)
	if !ok || to == w.Path {
		return false
	}
	return slices.ContainsFunc(c.mapping(r).withExtension(to), func(to string) bool {
		direct := c.at(w, to)
		return direct.route != nil && c.guard(Auth, direct.route, direct.frontend).owner != nil && sharePool(r, direct.route)
	})
}

// hasProperName reports whether w is a directory's URL, or has or lacks an extension, while another spelling of the URL
// decides who gets the file.
func (c *config) hasProperName(r *state.Route, w witness, file string) bool {
	gets := func(r *state.Route, urlPath string) bool {
		return r.ServesFiles() && slices.Contains(c.mapping(r).targets(urlPath), file)
	}
	decides := func(other *state.Route, urlPath string) bool {
		return other != nil && other != r && c.rules.of(other).Precedes(c.rules.of(r)) && (other.Guarded() || gets(other, urlPath))
	}
	if strings.HasSuffix(w.Path, "/") {
		index := w.Path + path.Base(file)
		other := c.at(w, index).route
		if other == r {
			w.Path = index
			return gets(r, index) && !c.refusesRewrite(r, w)
		}
		return decides(other, index)
	}
	if long := w.Path + "." + r.Files.Extension; r.Files.Extension != "" && decides(c.at(w, long).route, long) {
		return true
	}
	suffix := path.Ext(w.Path)
	if len(suffix) < len(".x") {
		return false
	}
	short := strings.TrimSuffix(w.Path, suffix)
	other := c.at(w, short).route
	return decides(other, short) && sharePool(r, other) && (r.Files.Extension == suffix[1:] || other.Files.Extension == suffix[1:])
}

// guardsFallback reports whether r's fallback page gets the guards of its own URL.
func (c *config) guardsFallback(r *state.Route, w witness) bool {
	for _, dir := range []string{c.mapping(r).prefix, c.rules.of(r).Path()} {
		other := c.at(w, path.Join("/", dir, r.Files.Fallback)).route
		if other == nil || other == r {
			continue
		}
		guardsPage := other.Guarded() && c.rules.of(other).Precedes(c.rules.of(r))
		if guardsPage || other.Files.Root == r.Files.Root {
			return true
		}
	}
	return false
}

// numberedGuard is a guard with a number that it shares with the equal guards of its configuration. Thousands of routes
// can have equal guards, and the numbers let them share one comparison. A missing guard has the number 0.
type numberedGuard struct {
	guard
	id int
}

// guardSet holds the guards of a request, in the order of guards().
type guardSet [3]numberedGuard

// accessGuard is the index of the access list in a guardSet.
const accessGuard = 0

type guardIDs [len(guardSet{})]int

func (s guardSet) ids() (ids guardIDs) {
	for i, g := range s {
		ids[i] = g.id
	}
	return ids
}

// guardValue identifies a guard regardless of its owner.
type guardValue struct {
	config *config
	text   string
}

func (c *comparison) guardsOf(in *config, out outcome) (set guardSet) {
	for i, kind := range guards() {
		g := in.guard(kind, out.route, out.frontend)
		set[i] = numberedGuard{g, c.number(g)}
	}
	return set
}

func (c *comparison) number(g guard) int {
	if g.owner == nil {
		return 0
	}
	if id, ok := c.guardNumbers[g]; ok {
		return id
	}
	text, _ := json.Marshal(struct { // cannot fail, because the settings are stored as JSON
		Access *state.Access
		Auth   *state.Auth
		CA     string
	}{g.access, g.auth, g.ca})
	value := guardValue{g.config, string(text)}
	if c.valueNumbers[value] == 0 {
		next := len(c.valueNumbers) + 1
		c.valueNumbers[value] = next
	}
	c.guardNumbers[g] = c.valueNumbers[value]
	return c.valueNumbers[value]
}

// admitsMore reports whether g admits a client that other rejects.
func (c *comparison) admitsMore(g, other numberedGuard) bool {
	if other.owner == nil || g.id == other.id {
		return false
	}
	pair := [2]int{g.id, other.id}
	more, ok := c.wider[pair]
	if !ok {
		more = g.guard.admitsMore(other.guard)
		c.wider[pair] = more
	}
	return more
}

func (c *comparison) admitSame(a, b guardSet) bool {
	for i := range a {
		if c.admitsMore(a[i], b[i]) || c.admitsMore(b[i], a[i]) {
			return false
		}
	}
	return true
}

// admitsMore reports whether g admits a client that other rejects. other must have an owner.
func (g guard) admitsMore(other guard) bool {
	switch {
	case g.kind == Access:
		return g.filter().admitsMore(other.filter())
	case g.owner == nil:
		return true
	case g.kind == ClientAuth:
		return g.ca != other.ca
	}
	passesPreflight := g.auth.Preflight && !other.auth.Preflight
	return passesPreflight || g.trusted().admitsMore(other.trusted()) || !includesAuth(other.auth, g.auth)
}
