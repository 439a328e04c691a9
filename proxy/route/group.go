package route

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/lbnode/lbnode/proxy/balance"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// Group is the backends of a pool that a class of requests may use, with a picker.
type Group struct {
	Pool     string
	Required []string // tags, sorted
	members  []balance.Member
	picker   balance.Picker
	onEmpty  state.OnEmpty
	// backups are those of the same pool and class that are used when no other is usable; nil = none.
	backups *Group
	backup  bool // it is that
	reserve bool // there are backups, or a pool to fall back on: see Match.Spill

	pool *pool
}

// Pick picks a backend that is not in tried (which may be nil), and says in which mode to begin there; nil
// if there is none.
//
// If no backend of the group is available and at least one of them is failing, and the pool's on_empty is
// panic, every backend that the operator wants used is a candidate, whatever verdicts and vetoes say: that a
// whole group is dead is less likely than that its checks are wrong, and a wrong answer costs no more than
// none. A group that the operator emptied (by stopping, weight or init), or whose backends merely have no
// verdict yet, stays empty.
func (g *Group) Pick(key uint64, tried *upstream.Tried) (*upstream.Upstream, upstream.Mode) {
	if u := g.picker.Pick(key, upstream.New, tried); u != nil {
		return u, upstream.New
	}
	if !g.Panics() {
		return nil, upstream.New
	}
	return g.picker.Pick(key, upstream.Panic, tried), upstream.Panic
}

// Mode is in which a request without a tie to a backend begins: New, or Panic as Pick says.
func (g *Group) Mode() upstream.Mode {
	if g.Panics() {
		return upstream.Panic
	}
	return upstream.New
}

// Has says whether a backend is one of the group's.
func (g *Group) Has(u *upstream.Upstream) bool { return u.In(g.Pool) && u.Tagged(g.Required) }

// failed says that failing health has left no backend.
func (g *Group) failed() bool {
	failing := false
	for _, m := range g.members {
		if m.Upstream.Allowed(upstream.New) { // a full one is none the worse
			return false
		}
		failing = failing || m.Upstream.Failing()
	}
	return failing
}

// Len is the number of backends, usable or not.
func (g *Group) Len() int { return len(g.members) }

// pool is a pool's backends, kept from table to table while they stay the same.
type pool struct {
	spec    state.PoolSpec
	members []*tagged
	protection

	mu     sync.Mutex // guards groups
	groups map[groupKey]*Group
}

type tagged struct {
	balance.Member
	tags    []string // sorted
	backup  bool
	limited bool // it has max_connections of its own
}

type groupKey struct {
	alg  state.Algorithm
	tags string // sorted, joined by NUL
}

func (p *pool) same(spec *state.PoolSpec, members []*tagged) bool {
	return p.spec.ID == spec.ID && p.spec.OnEmpty == spec.OnEmpty && p.spec.Fallback == spec.Fallback && p.spec.Health.Type == spec.Health.Type && p.spec.Type == spec.Type &&
		slices.EqualFunc(p.members, members, func(a, b *tagged) bool {
			return a.Member == b.Member && a.backup == b.backup && a.limited == b.limited && slices.Equal(a.tags, b.tags)
		})
}

// group returns the group for an algorithm and a tag set, making it if need be.
func (p *pool) group(key groupKey) *Group {
	p.mu.Lock()
	defer p.mu.Unlock()
	if g := p.groups[key]; g != nil {
		return g
	}
	g := &Group{Pool: p.spec.ID, onEmpty: p.spec.OnEmpty, pool: p, reserve: p.spec.Fallback != ""}
	if key.tags != "" {
		g.Required = strings.Split(key.tags, "\x00")
	}
	backups := *g
	backups.backup = true
	for _, m := range p.members {
		switch {
		case !state.HasTags(m.tags, g.Required):
		case m.backup:
			backups.members = append(backups.members, m.Member)
		default:
			g.members = append(g.members, m.Member)
		}
	}
	g.picker = balance.New(key.alg, g.members)
	if len(backups.members) > 0 {
		backups.picker = balance.New(key.alg, backups.members)
		g.backups, g.reserve = &backups, true
	}
	if p.groups == nil {
		p.groups = map[groupKey]*Group{}
	}
	p.groups[key] = g
	return g
}

// balancer is a pool with an algorithm in one table. Groups are looked up by the table's number of the tag
// set, so that only a group's first request takes the pool's lock.
type balancer struct {
	pool   *pool
	alg    state.Algorithm
	tags   []string // by number
	groups []atomic.Pointer[Group]
}

func (b *balancer) group(tags int) *Group {
	if g := b.groups[tags].Load(); g != nil {
		return g
	}
	g := b.pool.group(groupKey{b.alg, b.tags[tags]})
	b.groups[tags].Store(g)
	return g
}
