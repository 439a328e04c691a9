package balance

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// Picker selects a backend for a request. It is safe for concurrent use, and Pick never blocks or allocates.
type Picker interface {
	// Pick returns a member that is available in mode m and not in tried, or nil if there is none. tried may be nil.
	// key is the request's hash, which only the hashing algorithms use.
	Pick(key uint64, m upstream.Mode, tried *upstream.Tried) *upstream.Upstream
	// Clone returns an independent copy of the picker in its current state.
	Clone() Picker
}

// Member is a backend with its weight.
type Member struct {
	Upstream *upstream.Upstream
	Weight   int // from 0 to state.MaxWeight; a member with weight 0 is never picked
	// Leaving marks a backend that is removed once it has drained. The hashing algorithms already map the keys as they
	// will afterward, so that its keys move only once.
	Leaving bool
}

// New returns a picker for an algorithm. The order of members does not matter. An unknown algorithm is treated as
// round_robin.
func New(alg state.Algorithm, members []Member) Picker {
	g := newGroup(members)
	switch alg {
	case state.LeastConnections:
		return &least{group: g, load: connections, idles: true}
	case state.Random:
		return newRandom(g)
	case state.LeastLatency:
		return &least{group: g, load: latency, timed: true}
	case state.LeastLoad:
		return &least{group: g, load: reported, counted: true}
	case state.IPHash:
		return newHRW(g)
	case state.ConsistentHash:
		h := newHRW(g)
		h.bounded = true
		return h
	}
	return &roundRobin{g}
}

// UsesKey reports whether an algorithm uses the request's hash key, so that callers can skip computing it.
func UsesKey(alg state.Algorithm) bool { return alg == state.IPHash || alg == state.ConsistentHash }

// group is the state common to all pickers: the members with a nonzero weight, sorted by id.
type group struct {
	members []Member
	hot     []*upstream.HotState // per-member state that Pick reads, indexed like members
	total   int                  // sum of weights
	order   classes
	retries classes // separate round-robin state for retries, so that they do not affect first attempts
	random  source
}

func newGroup(members []Member) *group {
	g := &group{}
	for _, m := range members {
		if m.Weight > 0 {
			g.members = append(g.members, m)
			g.total += m.Weight
		}
	}
	// Sort by id, so that every node has the same order.
	slices.SortFunc(g.members, func(a, b Member) int { return strings.Compare(a.Upstream.ID(), b.Upstream.ID()) })
	for _, m := range g.members {
		g.hot = append(g.hot, m.Upstream.HotState)
	}
	g.order = newClasses(g.members)
	g.retries = g.order.clone()
	return g
}

// admits reports whether member i may be picked now. During slow start, it returns true only for a random fraction of
// calls.
func (g *group) admits(i int, m upstream.Mode, tried *upstream.Tried) bool {
	if t := g.hot[i].Trouble(g.members[i].Upstream); t != 0 && g.standsOut(i, t, m, tried) {
		return false
	}
	return !g.hot[i].Slow() || g.random.next()%upstream.FullShare < g.members[i].Upstream.Share()
}

// maxPeers limits the members that standsOut compares.
const maxPeers = 16

// standsOut reports whether member i, which has the trouble t, fails far more than one of the usable members that follow
// it, or is backed up far more than a third of them. Trouble that all members share therefore changes nothing.
func (g *group) standsOut(i int, t upstream.Trouble, m upstream.Mode, tried *upstream.Tried) bool {
	peers, freer := 0, 0
	for k := 1; k < len(g.members) && k <= maxPeers; k++ {
		j := (i + k) % len(g.members)
		if !g.usable(j, m, tried) {
			continue
		}
		if g.hot[i].FailsMore(t, g.hot[j]) {
			return true
		}
		if peers++; g.hot[i].BackedUpMore(t, g.members[i].Weight, g.hot[j], g.members[j].Weight) {
			freer++
		}
	}
	return freer > 0 && 3*freer >= peers
}

// busy returns the number of member i's requests that compete with a new one, plus the penalty for its recent failures.
func (g *group) busy(i int, tried *upstream.Tried) int64 {
	return g.hot[i].Load(tried) + g.hot[i].Penalty(g.members[i].Upstream)
}

// mayReplace reports whether member i may take a request from the member whose turn it is. A member in slow start has
// little load, so it would exceed its share if it could take the turns of members that are further along.
func (g *group) mayReplace(i, turn int) bool { return !g.hot[i].Slow() || g.share(turn) <= g.share(i) }

// share returns the fraction of its weight that a member currently gets, in units of 1/upstream.FullShare.
func (g *group) share(i int) uint64 {
	if !g.hot[i].Slow() {
		return upstream.FullShare
	}
	return g.members[i].Upstream.Share()
}

// prefetch loads a member's state into the CPU cache, where it is unlikely to be if the group is large.
func (g *group) prefetch(i int) { g.hot[i].Prefetch(g.members[i].Upstream) }

func (g *group) usable(i int, m upstream.Mode, tried *upstream.Tried) bool {
	return g.hot[i].Available(m) && (tried.Len() == 0 || !tried.Has(g.members[i].Upstream))
}

// turn returns the index of the next usable member in weighted round-robin order, or -1. Unusable members are skipped,
// so the others keep their relative shares. After too many skips, turn falls back to a weighted random choice.
func (g *group) turn(m upstream.Mode, tried *upstream.Tried) int {
	order := &g.order
	if tried.Len() > 0 {
		order = &g.retries
	}
	for range min(2*len(g.members), 64) {
		i := order.next()
		g.prefetch(i)
		if g.usable(i, m, tried) && g.admits(i, m, tried) {
			return i
		}
	}
	return g.draw(m, tried)
}

// draw picks a usable member at random by weight, using reservoir sampling. It returns -1 if there is none.
func (g *group) draw(m upstream.Mode, tried *upstream.Tried) int {
	found, sum := -1, uint64(0)
	r := g.random.next()
	for i := range g.members {
		if !g.usable(i, m, tried) {
			continue
		}
		w := uint64(g.members[i].Weight)
		sum += w
		r = mix(r)
		if below(r, sum) < w {
			found = i
		}
	}
	return found
}

// roundRobin is smooth weighted round robin.
type roundRobin struct{ *group }

func (p *roundRobin) Pick(_ uint64, m upstream.Mode, tried *upstream.Tried) *upstream.Upstream {
	if i := p.turn(m, tried); i >= 0 {
		return p.members[i].Upstream
	}
	return nil
}

// source is a splitmix64 random number generator that is safe for concurrent use. It is not cryptographically secure.
type source struct{ n atomic.Uint64 }

func (s *source) next() uint64 { return mix(s.n.Add(0x9E3779B97F4A7C15)) }

// mix is splitmix64's finalizer: every bit of the result depends on every bit of x.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xBF58476D1CE4E5B9
	x ^= x >> 27
	x *= 0x94D049BB133111EB
	return x ^ x>>31
}
