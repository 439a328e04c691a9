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
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

const (
	// rankGap is between the ranks of neighbours in a table that was made from nothing: forty rules fit in between
	// however they come.
	rankGap = 1 << 40
	// manyRoutes is how many routes may change before all are placed again, as a part of all (one in so many).
	manyRoutes = 16
	// spareBalancers is how many balancers may be left behind by routes that changed.
	spareBalancers = 256
)

// Compiler makes tables and keeps what successive tables share.
type Compiler struct {
	set *upstream.Set
	reg *stats.Registry

	env action.Env

	mu    sync.Mutex // guards the rest
	view  *state.View
	keys  uint64 // upstream.Set.StickyGen
	table *Table // the last one; nil = none
	// gen is the number of the last table. What is marked with an older one is shared with tables that are in use.
	gen   uint64
	pools map[string]*pool
	// leads are the pools that have one to fall back on, with that.
	leads    map[string]string
	rules    map[string]*rule
	guarded  map[string]bool // those of them that name networks
	builtIns []*state.Route
	services map[string]bool         // pools that are asked about requests
	sites    map[string]*action.Site // of frontends that do something to requests, by id; "" = of hosts without one
	slots    map[groupKey]int        // of pools and algorithms in the table's balancers; the key's tags are pool ids
	first    int                     // balancers in the last table made from nothing
	// placed counts the entries that Compile has put in their places.
	placed int
}

// Extend gives actions what they do not have of themselves, before the first table; see action.Env.
func (c *Compiler) Extend(change func(*action.Env)) { change(&c.env) }

// Debits are what nodes tell each other of rate limits.
func (c *Compiler) Debits() *action.Debits { return c.env.Debits }

// NewCompiler makes a compiler whose tables pick from set and count in reg.
func NewCompiler(set *upstream.Set, reg *stats.Registry) *Compiler {
	return &Compiler{
		set: set, reg: reg, env: action.Env{Clients: action.NewClients(), Debits: action.NewDebits(), Logins: action.NewLogins(), Keys: new(jwks.Store), OneReading: oneReading, Networks: map[string]action.Addresses{}}, view: state.NewView(),
		pools: map[string]*pool{}, leads: map[string]string{}, rules: map[string]*rule{}, guarded: map[string]bool{}, services: map[string]bool{},
	}
}

// Compile makes the table of a view. The set must have been updated with this view or a newer one before. It makes
// again what differs from the view compiled before, and shares the rest with its table.
func (c *Compiler) Compile(v *state.View) *Table {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := c.set.StickyGen() // before any token is asked for
	renewed, changed := c.updatePools(v, keys)
	networks := c.updateNetworks(v) // first, for what names them
	routes := c.changedRoutes(v, renewed, networks)
	sites := c.updateSites(v, networks)
	c.gen++
	t := c.revise(v, routes, changed, sites)
	if t == nil {
		t = c.build(v)
	}
	c.view, c.keys, c.table = v, keys, t
	return t
}

// Skip hears of a view with the configuration of the last table, and lets go of the older one: verdicts may have replaced every backend.
func (c *Compiler) Skip(v *state.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.ClusterID == c.view.ClusterID { // else the next table has to see that it differs
		c.view = v
	}
}

// build makes a table from nothing but rules and pools.
func (c *Compiler) build(v *state.View) *Table {
	t := &edit{Table: &Table{via: newVia(v.ClusterID), exact: map[string]*hostRoutes{}, suffix: map[string]*hostRoutes{}}, gen: c.gen, batch: new(btree.Batch), exact: true, suffix: true, fresh: true}
	t.addFrontends(v, c.sites)
	rules := c.sortedRules(v)
	old, oldSlots := c.table, c.slots
	c.slots = map[groupKey]int{}
	c.addServices(t, v)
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

// sortedRules are all rules in their order. The view has them by id, which decides between most, so that they hardly need sorting.
func (c *Compiler) sortedRules(v *state.View) []*rule {
	rules := make([]*rule, 0, len(c.rules))
	for r := range v.Routes() {
		rules = append(rules, c.rules[r.ID])
	}
	for _, r := range c.builtIns {
		rules = append(rules, c.rules[r.ID])
	}
	slices.SortFunc(rules, before)
	return slices.Compact(rules) // a built-in route may be listed twice
}

// revise makes a table out of the last one, in which only the given routes and pools have changed, and what frontends do if sites says so;
// nil: it is better made from nothing.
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
		for _, alg := range append(state.Algorithms(), "") { // none, if a route's pool was missing
			if i, ok := c.slots[groupKey{alg, id}]; ok {
				b := newBalancer(c.poolOr(id), alg, t.tags)
				b.warm(t.balancers[i])
				t.balancers[i] = b
			}
		}
	}
	if len(routes) > 0 && !c.place(t, v, routes) {
		return nil
	}
	c.addServices(t, v)
	return t.Table
}

// place puts changed routes in their places; false: there is no room for one.
func (c *Compiler) place(t *edit, v *state.View, routes []routeChange) bool {
	for _, r := range routes {
		var had uint64
		if r.old != nil {
			old, _ := t.entries.Last(func(e *entry) bool { return before(e.rule, r.old) <= 0 })
			had = old.rank
			t.drop(old)
		}
		if r.new == nil {
			continue
		}
		rank, ok := t.rankFor(r.new, had)
		if !ok {
			return false
		}
		c.enter(t, v, r.new, rank)
	}
	return true
}

// enter makes the entry of a rule and puts it in its place in the index.
func (c *Compiler) enter(t *edit, v *state.View, r *rule, rank uint64) {
	e := &entry{rank: rank, rule: r, bare: r.isBare(), target: *c.newTarget(t, v, r)}
	t.add(e)
	c.placed++
}

// rankFor is a rank between those of a rule's neighbours, the one that it had if that is; false: they leave no room.
func (t *Table) rankFor(r *rule, had uint64) (rank uint64, ok bool) {
	var lo uint64
	if e, ok := t.entries.Last(func(e *entry) bool { return before(e.rule, r) < 0 }); ok {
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

// routeChange is a route's rule before and after a change; nil = none. Both may be the same, with a pool that changed.
type routeChange struct{ old, new *rule }

// changedRoutes brings the rules in line with a view and returns what changed: routes, and those of changed pools.
func (c *Compiler) changedRoutes(v *state.View, pools, networks map[string]bool) []routeChange {
	changed := v.Changed(c.view, state.KindRoute)
	out, done := make([]routeChange, 0, len(changed)), make(map[string]bool, len(changed))
	for _, id := range changed {
		done[id] = true
		old := c.rules[id]
		delete(c.guarded, id)
		r, ok := v.Route(id)
		if !ok {
			delete(c.rules, id)
			out = append(out, routeChange{old: old})
			continue
		}
		out = append(out, c.renew(old, r))
	}
	for _, r := range c.builtIn(v) {
		if r.new != nil {
			done[r.new.route.ID] = true
		} else {
			done[r.old.route.ID] = true
		}
		out = append(out, r)
	}
	if len(networks) > 0 {
		for _, id := range slices.Sorted(maps.Keys(c.guarded)) {
			if r := c.rules[id]; !done[id] && slices.ContainsFunc(r.route.Networks(), func(id string) bool { return networks[id] }) {
				done[id] = true
				out = append(out, c.renew(r, r.route))
			}
		}
	}
	if len(pools) == 0 || c.table == nil || c.table.Len() == 0 { // no route has an entry yet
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

// updateNetworks brings the named lists of addresses in line with a view, and returns those that have changed.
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

// updateSites brings what frontends do to requests in line with a view. It says whether anything may have changed.
func (c *Compiler) updateSites(v *state.View, networks map[string]bool) bool {
	settings := v.Settings()
	names := func(ids []string) bool { return slices.ContainsFunc(ids, func(id string) bool { return networks[id] }) }
	changed := c.table == nil || len(v.Changed(c.view, state.KindFrontend)) > 0 || !reflect.DeepEqual(settings.Maintenance, c.view.Settings().Maintenance) || names(settings.Networks())
	if !changed && len(networks) > 0 {
		for f := range v.Frontends() {
			changed = changed || names(f.Networks())
		}
	}
	if !changed {
		return false
	}
	c.sites = map[string]*action.Site{}
	if s := action.CompileSite(nil, &settings.SettingsSpec, &c.env); s != nil {
		c.sites[""] = s
	}
	for f := range v.Frontends() {
		c.asks(&f.Auth)
		if s := action.CompileSite(&f.FrontendSpec, &settings.SettingsSpec, &c.env); s != nil {
			c.sites[f.ID] = s
		}
	}
	return true
}

// renew makes the rule of a route that has changed, or is new.
func (c *Compiler) renew(old *rule, r *state.Route) routeChange {
	next := newRule(r)
	c.asks(&r.Auth)
	next.shape = action.Compile(&r.RouteSpec, old.shaped(), &c.env)
	c.rules[r.ID] = next
	if len(r.Networks()) > 0 {
		c.guarded[r.ID] = true
	}
	return routeChange{old, next}
}

// builtIn brings the rules of the routes that nobody has made in line with a view, and returns what changed.
func (c *Compiler) builtIn(v *state.View) (out []routeChange) {
	if len(v.Changed(c.view, state.KindPool))+len(v.Changed(c.view, state.KindFrontend)) == 0 {
		return nil
	}
	wanted, had := map[string]bool{}, c.builtIns
	c.builtIns = v.BuiltInRoutes()
	for _, r := range c.builtIns {
		wanted[r.ID] = true
		if old := c.rules[r.ID]; old == nil || old.route.BackendPool != r.BackendPool {
			out = append(out, c.renew(old, r))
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

// addFrontends fills the host maps and the distinct tag sets; number 0 is the empty one.
func (t *Table) addFrontends(v *state.View, sites map[string]*action.Site) {
	t.elsewhere = frontend{site: sites[""]}
	t.frontends, t.wildcards = map[string]frontend{}, map[string]frontend{}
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

// newTarget makes a rule's target and those of its split and mirror.
func (c *Compiler) newTarget(t *edit, v *state.View, r *rule) *Target {
	to := func(pool string) *Target { return c.withFallbacks(t, v, r.route, pool) }
	out := to(r.route.BackendPool)
	c.shaping(out, r, to)
	return out
}

// withFallbacks makes the target of a pool and those of the pools that it falls back on.
func (c *Compiler) withFallbacks(t *edit, v *state.View, r *state.Route, pool string) *Target {
	first := c.target(t, v, r, pool)
	last := first
	for _, id := range fallbacks(v, pool) {
		last.fallback = c.target(t, v, r, id)
		last = last.fallback
	}
	return first
}

func (c *Compiler) target(table *edit, v *state.View, r *state.Route, poolID string) *Target {
	t := &Target{
		RouteID: r.ID, Pool: poolID, Algorithm: r.Algorithm, Hash: r.Hash, Retries: r.Retries,
		Connect:   time.Duration(r.Timeouts.Connect),
		FirstByte: time.Duration(r.Timeouts.FirstByte),
		Total:     time.Duration(r.Timeouts.Total),
		Idle:      time.Duration(r.Timeouts.Idle),
		Upgraded:  time.Duration(r.Timeouts.UpgradedIdle),
		Runtime:   c.set.Pool(poolID),
		slot:      c.reg.Slot(stats.Total, ""),
	}
	if r.ID != "" { // else it is no route's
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
		t.Retry, t.Sticky = newRetry(p.Retry), newSticky(p.Sticky)
	}
	key := groupKey{t.Algorithm, poolID}
	slot, ok := c.slots[key]
	if !ok {
		slot = len(table.balancers)
		c.slots[key] = slot
		table.balancers = append(table.balancers, newBalancer(c.poolOr(poolID), t.Algorithm, table.tags))
	}
	t.balancer = slot
	return t
}

func newBalancer(p *pool, alg state.Algorithm, tags []string) *balancer {
	return &balancer{pool: p, alg: alg, tags: tags, groups: make([]atomic.Pointer[Group], len(tags))}
}

// warm makes the groups that were in use in another balancer, so that no request has to.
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
