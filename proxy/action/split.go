package action

import (
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"

	"github.com/lbnode/lbnode/state"
)

// Split picks one of a route's pools according to their weights.
type Split struct {
	By   state.HashKey // an empty Source means a random split
	ends []uint64      // cumulative weights
	salt string
}

// NewSplit returns the Split of a route, or nil if the route has none.
func NewSplit(r *state.RouteSpec) *Split {
	if len(r.Split) == 0 {
		return nil
	}
	d := &Split{salt: r.ID, ends: make([]uint64, len(r.Split))}
	d.By, _ = state.KeyOf(r.SplitBy) // an empty SplitBy gives the zero key
	sum := uint64(0)
	for i, s := range r.Split {
		sum += uint64(max(s.Weight, 0))
		d.ends[i] = sum
	}
	return d
}

// RandomNumber returns a random number to pass to [Split.ByNumber].
func RandomNumber() uint64 { return rand.Uint64() }

// ByNumber returns the index of the pool that a random number selects.
func (d *Split) ByNumber(random uint64) int { return d.at(random) }

// ByKey returns the index of the pool that a hash key selects. Every node selects the same pool for the same key.
func (d *Split) ByKey(key string) int {
	var h xxhash.Digest
	h.Reset()
	_, _ = h.WriteString(d.salt)
	_, _ = h.WriteString("\x00")
	_, _ = h.WriteString(key)
	return d.at(h.Sum64())
}

// at maps a uniformly distributed uint64 to the index of a pool in the split.
func (d *Split) at(x uint64) int {
	sum := d.ends[len(d.ends)-1]
	if sum == 0 {
		return 0
	}
	x = (x >> 32) * sum >> 32
	for i, end := range d.ends {
		if x < end {
			return i
		}
	}
	return len(d.ends) - 1
}

// Chance returns true with the given probability in percent.
func Chance(percent float64) bool { return percent >= 100 || rand.Float64()*100 < percent }
