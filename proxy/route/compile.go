package route

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/proxy/oidc"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

const (
	// rankGap is the distance between the ranks of adjacent rules after a full build. It leaves room for forty
	// insertions between any two rules, in any order.
	rankGap = 1 << 40
	// manyRoutes sets the threshold for rebuilding the routing table from scratch, which happens when more than about
	// 1/manyRoutes of the routes have changed.
	manyRoutes = 16
	// spareBalancers is the number of unused balancers that incremental updates may accumulate before a full rebuild.
	spareBalancers = 256
)

// Compiler builds routing tables, and holds the state that successive tables share.
type Compiler struct {
	set *upstream.Set
	reg *stats.Registry

	env    action.Env
	newest atomic.Pointer[compiled] // see Match.Refresh

	mu    sync.Mutex // guards the fields below
	view  *state.View
	keys  uint64 // upstream.Set.StickyGen at the last compilation
	table *Table // the last table compiled, or nil
	// gen is the generation of the last compiled table. Radix tree nodes from an older generation are shared with
	// tables in use and must be copied before they are modified.
	gen   uint64
	pools map[string]*pool
	// fallbackOf maps the id of each pool that has a fallback to the id of that fallback pool.
	fallbackOf   map[string]string
	rules        map[string]*rule
	usesNetworks map[string]bool // ids of the rules that refer to named networks
	builtIns     []*state.Route
	services     map[string]bool         // ids of the pools that serve forward-auth requests
	sites        map[string]*action.Site // by frontend id; the key "" is for hosts without a frontend
	slots        map[groupKey]int        // index into Table.balancers, keyed by algorithm and pool id (stored in groupKey.tags)
	first        int                     // number of balancers after the last full build
	// placed counts the entries that Compile has inserted.
	placed int
}

// Extend calls change so that it can set fields of the action.Env with which route actions are compiled. It must be
// called before the first Compile.
func (c *Compiler) Extend(change func(*action.Env)) { change(&c.env) }

// Debits returns the rate limit usage that is exchanged with other nodes.
func (c *Compiler) Debits() *action.Debits { return c.env.Debits }

// NewCompiler returns a Compiler whose tables pick backends from set and record statistics in reg.
func NewCompiler(set *upstream.Set, reg *stats.Registry) *Compiler {
	c := &Compiler{
		set: set, reg: reg, env: action.Env{Clients: action.NewClients(), Debits: action.NewDebits(), Logins: action.NewLogins(), Keys: new(jwks.Store), OneReading: oneReading},
	}
	c.Reset()
	c.env.Providers = oidc.NewProviders(oidc.Config{})
	return c
}

// Reset discards what the Compiler has retained from earlier compilations, which a panic may have left inconsistent.
// The next table is built from scratch. Tables in use are not affected.
func (c *Compiler) Reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.view, c.table, c.builtIns, c.sites, c.slots = state.NewView(), nil, nil, nil, nil
	c.pools, c.fallbackOf, c.rules = map[string]*pool{}, map[string]string{}, map[string]*rule{}
	c.usesNetworks, c.services, c.env.Networks = map[string]bool{}, map[string]bool{}, map[string]action.Addresses{}
	c.env.LimitOwners = map[string]string{}
}

// Compile returns the routing table for a view. The upstream.Set must already have been prepared for this view or a
// newer one. Only what changed since the previous view is rebuilt; the rest is shared with the previous table.
func (c *Compiler) Compile(v *state.View) *Table {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := c.set.StickyGen() // read first, so that a concurrent change of the sticky cookie keys triggers a recompile
	renewed, changed := c.updatePools(v, keys)
	networks := c.updateNetworks(v) // must come before the routes and frontends that refer to networks
	routes := c.changedRoutes(v, renewed, networks)
	sites := c.updateSites(v, networks)
	c.gen++
	t := c.revise(v, routes, changed, sites)
	if t == nil {
		t = c.build(v)
	}
	if c.table != nil {
		t.identity = c.table.identity
	}
	t.identity = updateIdentity(t.identity, v, routes)
	t.newest = &c.newest
	c.newest.Store(&compiled{t, v})
	c.view, c.keys, c.table = v, keys, t
	return t
}

// Skip replaces the Compiler's view with v without compiling. v must have the same configuration as the last table.
// This lets the older view and its outdated backend objects be garbage collected.
func (c *Compiler) Skip(v *state.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.ClusterID == c.view.ClusterID { // otherwise keep the old view, so that the next Compile detects the changed cluster id
		c.view = v
	}
	if c.table != nil {
		c.newest.Store(&compiled{c.table, v})
	}
}

// build creates a table from scratch, reusing only the compiled rules and pools.
func (c *Compiler) build(v *state.View) *Table {
	t := &edit{Table: &Table{via: newVia(v.ClusterID), exact: map[string]*hostRoutes{}, suffix: map[string]*hostRoutes{}}, gen: c.gen, batch: new(btree.Batch), exact: true, suffix: true, fresh: true}
	t.addFrontends(v, c.sites)
	rules := c.sortedRules(v)
	old, oldSlots := c.table, c.slots
	c.slots = map[groupKey]int{}
	c.addServices(t, v)
	c.addLogins(t, v)
	c.addStreams(t, v)
	for i, r := range rules {
		c.enter(t, v, r, uint64(i+1)*rankGap)
	}
	c.first = len(t.balancers)
	if old != nil {
		for key, i := range c.slots {
			if k, ok := oldSlots[key]; ok && k < len(old.balancers) {
				t.balancers[i].warm(old.balancers[k])
			}
		}
	}
	return t.Table
}

// sortedRules returns all rules in order of precedence. It starts from the view's order by id, which is usually almost
// sorted already.
func (c *Compiler) sortedRules(v *state.View) []*rule {
	rules := make([]*rule, 0, len(c.rules))
	for r := range v.Routes() {
		first := c.rules[r.ID]
		rules = append(append(rules, first), first.further...)
	}
	for _, r := range c.builtIns {
		rules = append(rules, c.rules[r.ID])
	}
	slices.SortFunc(rules, compareRules)
	return slices.Compact(rules) // a built-in route may be listed twice
}

// revise builds a routing table incrementally from the previous table. It updates the given routes and pools and, if
// sites is true, the frontends' actions. It returns nil if a full build is needed instead.
func (c *Compiler) revise(v *state.View, routes []routeChange, pools map[string]bool, sites bool) *Table {
	if c.table == nil || len(routes) > 16+c.table.Len()/manyRoutes || len(c.table.balancers) > spareBalancers+2*c.first {
		return nil
	}
	next := *c.table
	if v.ClusterID != c.view.ClusterID {
		next.via = newVia(v.ClusterID)
	}
	t := &edit{Table: &next, gen: c.gen, batch: new(btree.Batch)}
	t.balancers = slices.Clone(t.balancers)
	if sites || len(v.Changed(c.view, state.KindFrontend)) > 0 {
		before := t.tags
		t.addFrontends(v, c.sites)
		if !slices.Equal(before, t.tags) {
			for i, b := range t.balancers {
				t.balancers[i] = newBalancer(b.pool, b.alg, t.tags)
			}
		}
	}
	for id := range pools {
		for _, alg := range append(state.Algorithms(), "") { // "" is the algorithm of routes whose pool did not exist when they were compiled
			if i, ok := c.slots[groupKey{alg, id}]; ok {
				b := newBalancer(c.poolOrEmpty(id), alg, t.tags)
				b.warm(t.balancers[i])
				t.balancers[i] = b
			}
		}
	}
	if len(routes) > 0 && !c.place(t, v, routes) {
		return nil
	}
	c.addServices(t, v)
	c.addLogins(t, v)
	c.reviseStreams(t, v)
	return t.Table
}

// place updates the entries of the changed routes. It returns false if no free rank is left for one of them.
func (c *Compiler) place(t *edit, v *state.View, routes []routeChange) bool {
	for _, r := range routes {
		had := map[string]uint64{} // the route's previous rank in the matching order, by host
		for _, rule := range r.old.perHost() {
			old, _ := t.entries.Last(func(e *entry) bool { return compareRules(e.rule, rule) <= 0 })
			had[rule.host] = old.rank
			t.drop(old)
		}
		for _, rule := range r.new.perHost() {
			rank, ok := t.rankFor(rule, had[rule.host])
			if !ok {
				return false
			}
			c.enter(t, v, rule, rank)
		}
	}
	return true
}

// enter creates the entry for a rule and inserts it into the index.
func (c *Compiler) enter(t *edit, v *state.View, r *rule, rank uint64) {
	e := &entry{rank: rank, rule: r, bare: r.isBare()}
	c.initTarget(&e.target, t, v, r)
	t.add(e)
	c.placed++
}

// rankFor returns an unused rank that puts r at its position in the precedence order. If possible, it reuses the rule's
// previous rank, which is passed in the had parameter. ok is false if no rank is free at that position.
func (t *Table) rankFor(r *rule, had uint64) (rank uint64, ok bool) {
	var lo uint64
	if e, ok := t.entries.Last(func(e *entry) bool { return compareRules(e.rule, r) < 0 }); ok {
		lo = e.rank
	}
	hi := lo + 2*rankGap
	for next := range t.entries.Ascend(lo + 1) {
		hi = next
		break
	}
	if lo < had && had < hi {
		return had, true
	}
	rank = lo + (hi-lo)/2
	return rank, rank > lo
}

// routeChange holds a route's rule before and after a change, with nil for a route that was created or deleted. old and
// new are equal if only the route's pool changed.
type routeChange struct{ old, new *rule }

// changedRoutes updates the rules from a view. It returns the routes that changed, including those whose pools or
// networks changed.
func (c *Compiler) changedRoutes(v *state.View, pools, networks map[string]bool) []routeChange {
	changed := c.updateLimitOwners(v, v.Changed(c.view, state.KindRoute))
	out, done := make([]routeChange, 0, len(changed)), make(map[string]bool, len(changed))
	for _, id := range changed {
		done[id] = true
		old := c.rules[id]
		delete(c.usesNetworks, id)
		r, ok := v.Route(id)
		if !ok {
			delete(c.rules, id)
			out = append(out, routeChange{old: old})
			continue
		}
		out = append(out, c.recompileRule(old, r))
	}
	for _, r := range c.updateBuiltIns(v) {
		if r.new != nil {
			done[r.new.route.ID] = true
		} else {
			done[r.old.route.ID] = true
		}
		out = append(out, r)
	}
	if len(networks) > 0 {
		for _, id := range slices.Sorted(maps.Keys(c.usesNetworks)) {
			if r := c.rules[id]; !done[id] && slices.ContainsFunc(r.route.Networks(), func(id string) bool { return networks[id] }) {
				done[id] = true
				out = append(out, c.recompileRule(r, r.route))
			}
		}
	}
	if len(pools) == 0 || c.table == nil || c.table.Len() == 0 { // no pool changed, or the routing table has no routes to update
		return out
	}
	affected := slices.Clone(c.builtIns)
	for id := range pools {
		affected = slices.AppendSeq(affected, v.PoolRoutes(id))
	}
	for _, r := range affected {
		if !done[r.ID] && usesAny(r, pools) {
			done[r.ID] = true
			out = append(out, routeChange{c.rules[r.ID], c.rules[r.ID]})
		}
	}
	return out
}

// updateNetworks updates the named networks from a view and returns the ids that changed.
func (c *Compiler) updateNetworks(v *state.View) map[string]bool {
	changed := map[string]bool{}
	for _, id := range v.Changed(c.view, state.KindNetwork) {
		changed[id] = true
		if n, ok := v.Network(id); ok {
			c.env.Networks[id] = action.CompileAddresses(n.Addresses)
		} else {
			delete(c.env.Networks, id)
		}
	}
	return changed
}

// updateSites recompiles the actions of the frontends that a view changes. It reports whether anything may have changed.
func (c *Compiler) updateSites(v *state.View, networks map[string]bool) bool {
	settings := v.Settings()
	names := func(ids []string) bool { return slices.ContainsFunc(ids, func(id string) bool { return networks[id] }) }
	all := c.table == nil || !reflect.DeepEqual(settings.Maintenance, c.view.Settings().Maintenance) || names(settings.Networks())
	if all {
		c.sites = map[string]*action.Site{"": action.CompileSite(nil, &settings.SettingsSpec, &c.env)}
	}
	ids := v.Changed(c.view, state.KindFrontend)
	if all || len(networks) > 0 {
		for f := range v.Frontends() {
			if all || names(f.Networks()) {
				ids = append(ids, f.ID)
			}
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		delete(c.sites, id)
		if f, ok := v.Frontend(id); ok {
			c.addAuthPool(&f.Auth)
			c.sites[id] = action.CompileSite(&f.FrontendSpec, &settings.SettingsSpec, c.envFor(f.Owner, &f.Auth))
		}
	}
	return all || len(ids) > 0
}

// envFor returns the environment for the actions of a route or frontend. The key set of a source's object is fetched
// without redirects, because a redirect could lead to an address outside the source's limits.
func (c *Compiler) envFor(owner *state.Ownership, auth *state.Auth) *action.Env {
	if owner == nil || auth.JWT == nil {
		return &c.env
	}
	env := c.env
	env.NoKeyRedirects = true
	return &env
}

// recompileRule compiles the rule of a new or changed route.
func (c *Compiler) recompileRule(old *rule, r *state.Route) routeChange {
	next := newRule(r)
	c.addAuthPool(&r.Auth)
	next.plan = action.Compile(&r.RouteSpec, old.planOrNil(), c.envFor(r.Owner, &r.Auth))
	if len(r.Match.Clients) > 0 {
		next.client = c.env.AddressMatcher(r.Match.Clients)
	}
	next.addFurtherHosts()
	c.rules[r.ID] = next
	if len(r.Networks()) > 0 {
		c.usesNetworks[r.ID] = true
	}
	return routeChange{old, next}
}

// updateBuiltIns updates the rules of the built-in routes from a view and returns the changes.
func (c *Compiler) updateBuiltIns(v *state.View) (out []routeChange) {
	if len(v.Changed(c.view, state.KindPool))+len(v.Changed(c.view, state.KindFrontend)) == 0 {
		return nil
	}
	wanted, had := map[string]bool{}, c.builtIns
	c.builtIns = v.BuiltInRoutes()
	for _, r := range c.builtIns {
		wanted[r.ID] = true
		if old := c.rules[r.ID]; old == nil || old.route.BackendPool != r.BackendPool {
			out = append(out, c.recompileRule(old, r))
		}
	}
	for _, r := range had {
		if old := c.rules[r.ID]; old != nil && !wanted[r.ID] {
			delete(c.rules, r.ID)
			out = append(out, routeChange{old: old})
		}
	}
	return out
}

func usesAny(r *state.Route, pools map[string]bool) bool {
	return pools[r.BackendPool] || pools[r.Mirror.Pool] ||
		slices.ContainsFunc(r.Split, func(s state.Share) bool { return pools[s.Pool] })
}

// addFrontends builds the maps from host name to frontend, and assigns an index to each distinct set of required tags.
// Index 0 is the empty set.
func (t *Table) addFrontends(v *state.View, sites map[string]*action.Site) {
	t.noFrontend = frontend{site: sites[""]}
	t.frontends, t.wildcards = make(map[string]frontend, len(t.frontends)), map[string]frontend{}
	tags, numbers := []string{""}, map[string]int{"": 0}
	for f := range v.Frontends() {
		key := strings.Join(f.RequiredTags, "\x00")
		n, ok := numbers[key]
		if !ok {
			n = len(tags)
			tags = append(tags, key)
			numbers[key] = n
		}
		for _, h := range f.Hosts {
			if suffix, wild := strings.CutPrefix(h, "*."); wild {
				t.wildcards["."+normalHost(suffix)] = frontend{f.ID, n, sites[f.ID]}
			} else {
				t.frontends[normalHost(h)] = frontend{f.ID, n, sites[f.ID]}
			}
		}
	}
	t.tags = tags
}

// initTarget sets out to a rule's target, including the targets of its split and mirror. It works in place, because a
// temporary target has the size of an entry, and would leave a gap in the heap next to each one.
func (c *Compiler) initTarget(out *Target, t *edit, v *state.View, r *rule) {
	to := func(pool string) *Target { return c.withFallbacks(t, v, r.route, pool) }
	c.setPool(out, t, v, r.route, r.route.BackendPool)
	c.addFallbacks(out, t, v, r.route)
	c.addRouteActions(out, r, to)
}

// withFallbacks creates the target for a pool, linked to the targets of its fallback pools.
func (c *Compiler) withFallbacks(t *edit, v *state.View, r *state.Route, pool string) *Target {
	first := c.target(t, v, r, pool)
	c.addFallbacks(first, t, v, r)
	return first
}

func (c *Compiler) addFallbacks(first *Target, t *edit, v *state.View, r *state.Route) {
	last := first
	for _, id := range fallbacks(v, first.Pool) {
		last.fallback = c.target(t, v, r, id)
		last = last.fallback
	}
}

func (c *Compiler) target(table *edit, v *state.View, r *state.Route, poolID string) *Target {
	t := new(Target)
	c.setPool(t, table, v, r, poolID)
	return t
}

// setPool makes t the target of a route for one pool.
func (c *Compiler) setPool(t *Target, table *edit, v *state.View, r *state.Route, poolID string) {
	*t = Target{
		RouteID: r.ID, Pool: poolID, Algorithm: r.Algorithm, Hash: r.Hash, Retries: r.Retries, OmitVia: r.OmitVia,
		Connect:   time.Duration(r.Timeouts.Connect),
		FirstByte: time.Duration(r.Timeouts.FirstByte),
		Total:     time.Duration(r.Timeouts.Total),
		Idle:      time.Duration(r.Timeouts.Idle),
		Upgraded:  time.Duration(r.Timeouts.UpgradedIdle),
		Runtime:   c.set.Pool(poolID),
		slot:      c.reg.Slot(stats.Total, ""),
	}
	if r.ID != "" { // forward-auth targets have no route id, so they count toward the node's totals
		t.slot = c.reg.Slot(stats.Route, r.ID)
	}
	if c := (ClientTimeouts{time.Duration(r.Timeouts.Body), time.Duration(r.Timeouts.Write)}); c != (ClientTimeouts{}) {
		t.client = &c
	}
	if p, ok := v.Pool(poolID); ok {
		if t.Algorithm == "" {
			t.Algorithm = p.Algorithm
		}
		if t.Hash.Source == "" {
			t.Hash = p.Hash
		}
		t.Kind = cmp.Or(string(p.Type), string(p.Health.Type))
		t.Retry, t.Sticky = newRetry(p.Retry), newSticky(p.Sticky, c.set)
		authDefault := r.ID == "" && p.OverloadProtection != state.OverloadProtectionOff
		t.Guarded = p.OverloadProtection == state.OverloadProtectionOn || authDefault
		t.Checked = p.OverloadProtection.ChecksCookies()
	}
	key := groupKey{t.Algorithm, poolID}
	slot, ok := c.slots[key]
	if !ok {
		slot = len(table.balancers)
		c.slots[key] = slot
		table.balancers = append(table.balancers, newBalancer(c.poolOrEmpty(poolID), t.Algorithm, table.tags))
	}
	t.balancer = slot
}

func newBalancer(p *pool, alg state.Algorithm, tags []string) *balancer {
	return &balancer{pool: p, alg: alg, tags: tags, groups: make([]atomic.Pointer[Group], len(tags))}
}

// warm prebuilds each backend group that was in use in the old balancer, so that no request has to wait for a
// group to be built.
func (b *balancer) warm(old *balancer) {
	for n := range old.groups {
		if old.groups[n].Load() == nil {
			continue
		}
		if at := slices.Index(b.tags, old.tags[n]); at >= 0 {
			b.group(at)
		}
	}
}
