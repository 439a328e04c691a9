package balance

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/lbnode/lbnode/proxy/upstream"
)

const (
	// buckets is the number of first-level buckets. It is fixed, because changing it would remap nearly every key.
	buckets = 128
	// rehashes is how many times a key is rehashed to find a usable member before all members are compared.
	rehashes = 16
	// boundFloor is the number of in-flight requests up to which a member never counts as overloaded.
	boundFloor = 4
	// floorFrom is the minimum number of candidates for which the winner function uses a shortcut: it computes the
	// lowest hash that could still win, and skips the candidates with a lower hash.
	floorFrom = 48
)

// hrw implements two-level weighted rendezvous (highest random weight) hashing. Each member belongs to one of 128
// buckets by the hash of its id. A key first picks the best-scoring non-empty bucket, then the best member in it. That
// takes about 200 scores for 10,000 members and needs no lookup table. Results are cached in a memo.
//
// Adding, removing or reweighting a member changes only its own score and its bucket's, so few keys move, and they move
// the same way on every node.
//
// If a key's member is unusable, the key is rehashed. A failed member's load therefore spreads over all others by
// weight, and returns when it recovers. All arithmetic is integer, because floating point may round differently between
// machines.
type hrw struct {
	*group
	bounded   bool
	nodes     []node   // indexed like members
	buckets   []bucket // without the leaving members
	heads     []node   // the hash and weight of each bucket, stored contiguously for fast scanning
	maxWeight uint64   // weight of the heaviest bucket
	memo      memo
}

// node is a candidate in rendezvous hashing: either a bucket or a member.
type node struct {
	seed   uint64
	weight uint64
}

type bucket struct {
	node
	members   []node
	at        []int32 // indexes into group.members
	maxWeight uint64  // weight of the heaviest member
}

func newHRW(g *group) *hrw {
	p := &hrw{group: g, memo: newMemo(len(g.members))}
	var all [buckets]bucket
	for i, m := range g.members {
		seed := xxhash.Sum64String(m.Upstream.ID())
		p.nodes = append(p.nodes, node{seed, uint64(m.Weight)})
		if m.Leaving {
			continue
		}
		s := &all[seed%buckets]
		s.seed = mix(seed % buckets)
		s.weight += uint64(m.Weight)
		s.members = append(s.members, p.nodes[i])
		s.at = append(s.at, int32(i))
		s.maxWeight = max(s.maxWeight, uint64(m.Weight))
	}
	for _, s := range all {
		if s.weight > 0 {
			p.buckets, p.heads = append(p.buckets, s), append(p.heads, s.node)
			p.maxWeight = max(p.maxWeight, s.weight)
		}
	}
	return p
}

func (p *hrw) Pick(key uint64, m upstream.Mode, tried *upstream.Tried) *upstream.Upstream {
	k := mix(key)
	if len(p.buckets) == 0 {
		return p.pickFlat(k, m, tried)
	}
	var full *upstream.Upstream // the first member found that is usable but overloaded
	for range rehashes {
		i := p.home(k)
		p.prefetch(i)
		if p.usable(i, m, tried) && p.admitsKey(k, i) {
			if !p.bounded || !p.overloaded(i, m, tried) {
				return p.members[i].Upstream
			}
			if full == nil {
				full = p.members[i].Upstream
			}
		}
		k = mix(k + 0x9E3779B97F4A7C15)
	}
	if full != nil {
		return full // all usable candidates were overloaded, so use the first of them
	}
	return p.pickFlat(k, m, tried)
}

// admitsKey reports whether a member accepts a key. During slow start it accepts only a stable, growing subset of its
// keys.
func (g *group) admitsKey(key uint64, member int) bool {
	s := g.share(member)
	return s == upstream.FullShare || mix(key+uint64(member))%upstream.FullShare < s
}

// home returns the index of the member that a key maps to.
func (p *hrw) home(key uint64) int {
	if i := p.memo.get(key); i >= 0 {
		return i
	}
	i := p.computeHome(key)
	p.memo.put(key, i)
	return i
}

// computeHome returns the index of the member that a key maps to, without using the cache.
func (p *hrw) computeHome(key uint64) int {
	s := &p.buckets[winner(key, p.heads, p.maxWeight)]
	return int(s.at[winner(key, s.members, s.maxWeight)])
}

// winner returns the index of the node with the best rendezvous hashing score, or the first such node on a tie. limit
// is the largest weight among the nodes.
//
// With many nodes, most can be ruled out by their hash alone, without computing a logarithm, because they could not win
// even with the largest weight.
func winner(key uint64, nodes []node, limit uint64) int {
	at := 0
	if len(nodes) == 1 {
		return at
	}
	best := score(key, nodes[0])
	if len(nodes) < floorFrom {
		for i := 1; i < len(nodes); i++ {
			if c := score(key, nodes[i]); c.beats(best) {
				best, at = c, i
			}
		}
		return at
	}
	floor := best.floor(limit)
	for i := 1; i < len(nodes); i++ {
		n := nodes[i]
		x := mix(key ^ n.seed)
		if x < floor {
			continue
		}
		if c := (scored{negLog2(x), n.weight}); c.beats(best) {
			best, at = c, i
			floor = c.floor(limit)
		}
	}
	return at
}

// floor returns a hash value below which no node with a weight of at most limit can beat a, or 0 if no useful bound
// exists.
//
// To win, a node's -log2(x/2^64) must be below e = a.exp·limit/a.weight. Since 2^-e > 1 - e·ln 2, x must be above (1 -
// e·ln 2)·2^64. The constants are rounded conservatively, by more than the error of negLog2.
func (a scored) floor(limit uint64) uint64 {
	const one, slack, ln2 = 1 << 26, 1 << 10, 46516320 // 26-bit fixed point; ln2 is ln 2 · 2^26 = 46516319.6, rounded up
	hi, lo := bits.Mul64(a.exp, limit)
	if hi >= a.weight {
		return 0
	}
	e, _ := bits.Div64(hi, lo, a.weight)
	if e >= one {
		return 0
	}
	drop := ((e+slack)*ln2)>>26 + 1 // e·ln 2, rounded up, in 26-bit fixed point
	if drop >= one {
		return 0
	}
	return (one - drop) << 38
}

// pickFlat scores all usable members directly, without buckets. It is the fallback when few members are usable.
// It includes the leaving members, because a rollback enables them before the picker is replaced.
func (p *hrw) pickFlat(key uint64, m upstream.Mode, tried *upstream.Tried) *upstream.Upstream {
	var found *upstream.Upstream
	var b scored
	for i, n := range p.nodes {
		if !p.usable(i, m, tried) {
			continue
		}
		if c := score(key, n); found == nil || c.beats(b) {
			b = c
			found = p.members[i].Upstream
		}
	}
	return found
}

// overloaded reports whether a member would have more than 1.25 times its weighted share of the in-flight requests of
// all available members. Large groups are sampled.
func (p *hrw) overloaded(i int, m upstream.Mode, tried *upstream.Tried) bool {
	mine := p.hot[i].Load(tried) + 1
	if mine <= boundFloor {
		return false
	}
	var sum, weight int64
	step := max(len(p.members)/64, 1)
	for j := i % step; j < len(p.members); j += step { // sample the members at even intervals, always including member i
		if v := p.hot[j]; v.Available(m) {
			sum += v.Load(tried)
			weight += p.effectiveWeight(j)
		}
	}
	return mine*weight*4 > (sum+1)*p.effectiveWeight(i)*5
}

// scored is a score expressed as a fraction: an exponentially distributed value divided by the weight. The lowest score
// wins, with a probability proportional to the weight.
type scored struct{ exp, weight uint64 }

func (a scored) beats(b scored) bool { return a.exp*b.weight < b.exp*a.weight }

func score(key uint64, n node) scored { return scored{negLog2(mix(key ^ n.seed)), n.weight} }

// negLog2 returns -log2(x/2^64) in fixed point with 26 fractional bits. The result is below 2^33, so its product with
// any sum of weights fits in 64 bits. The interpolation error is below 2^-18.
func negLog2(x uint64) uint64 {
	x |= 1 // avoid the logarithm of 0
	lead := uint64(bits.LeadingZeros64(x))
	frac := x << lead << 1 // the bits after the leading one
	i := frac >> 56
	rest := frac >> 30 & (1<<26 - 1)
	lo, hi := log2Table[i], log2Table[i+1]
	return (lead+1)<<26 - (lo + (hi-lo)*rest>>26)
}
