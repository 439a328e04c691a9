package stats

import (
	"math/bits"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
)

// The histogram is log-linear over nanoseconds. Each power of two is a group of 64 equal buckets, so a bucket's
// midpoint differs from any value in it by at most 1/128 (0.78%). Group 0 covers [0, 512 ns) in steps of 8 ns. Groups 1
// to 33 cover [2^9, 2^42) ns. Durations above that (73 minutes) are counted in the last bucket.
const (
	subBits     = 6
	subBuckets  = 1 << subBits
	minExp      = 9
	maxExp      = 42
	groups      = 1 + maxExp - minExp
	buckets     = groups * subBuckets
	commonGroup = 16 - minExp + 1 // the group that starts at 2^16 ns, about 65 µs
	maxValue    = 1<<maxExp - 1
)

// cacheLine is the padding that prevents false sharing. It spans two 64-byte lines, because CPUs prefetch the adjacent
// line.
const cacheLine = 128

type group [subBuckets]atomic.Uint64

// Hist is a histogram of durations, with a relative error of at most 1% from 512 ns to 73 minutes. The zero value is
// ready to use. It is safe for concurrent use, and Record never blocks. It uses 512 bytes for each power of two that it
// has seen, and at most 17 KiB.
type Hist struct {
	sum atomic.Uint64
	// groups holds the buckets for each power of two. The array is rotated to start at commonGroup, so that sum and the
	// pointers for latencies up to 8 ms share one cache line.
	groups [groups]atomic.Pointer[group]
	spare  atomic.Pointer[group] // preallocated bucket group that is used for the first recorded value, or nil
	_      [4]uint64             // padding that keeps the elements of a []Hist aligned to cache lines
}

func (h *Hist) group(n int) *atomic.Pointer[group] {
	if n -= commonGroup; n < 0 {
		n += groups
	}
	return &h.groups[n]
}

// Record counts d. A negative d counts as 0. Record allocates only the first time that it sees each power of two.
func (h *Hist) Record(d time.Duration) { h.add(h.bucket(d), d) }

// bucket returns the counter for d and prefetches it.
func (h *Hist) bucket(d time.Duration) *atomic.Uint64 {
	i := bucketOf(uint64(max(d, 0)))
	g := h.group(i >> subBits).Load()
	if g == nil {
		g = h.grow(i >> subBits)
	}
	// Avoid &g[i], whose nil check would load g's first cache line and stall on memory that is otherwise not needed.
	b := unsafe.Add(unsafe.Pointer(g), i&(subBuckets-1)*int(unsafe.Sizeof(g[0])))
	prefetch.Line(b)
	return (*atomic.Uint64)(b)
}

func (h *Hist) add(bucket *atomic.Uint64, d time.Duration) {
	h.sum.Add(uint64(max(d, 0)))
	bucket.Add(1)
}

//go:noinline
func (h *Hist) grow(n int) *group {
	g := h.spare.Swap(nil)
	if g == nil {
		g = new(group)
	}
	h.group(n).CompareAndSwap(nil, g)
	return h.group(n).Load()
}

// Snapshot returns a copy of the histogram.
func (h *Hist) Snapshot() HistSnapshot {
	var s HistSnapshot
	h.addTo(&s)
	return s
}

// addTo merges the histogram into s. If s is empty, its existing memory is reused.
func (h *Hist) addTo(s *HistSnapshot) {
	own, empty := HistSnapshot{Sum: h.sum.Load()}, len(s.Buckets) == 0 && s.Sum == 0
	if empty {
		own.Buckets = s.Buckets
	}
	for n := range h.groups {
		g := h.group(n).Load()
		if g == nil {
			continue
		}
		for j := range g {
			if c := g[j].Load(); c > 0 {
				own.Buckets = append(own.Buckets, Bucket{Index: uint16(n<<subBits | j), Count: c})
			}
		}
	}
	if empty {
		*s = own
		return
	}
	*s = s.Merge(own)
}

// bucketOf returns the index of the bucket for a value in nanoseconds.
func bucketOf(v uint64) int {
	if v < 1<<minExp {
		return int(v >> (minExp - subBits))
	}
	v = min(v, maxValue)
	e := bits.Len64(v) - 1
	return (e-minExp+1)<<subBits | int(v>>(e-subBits))&(subBuckets-1)
}

// bounds returns the range [lo, hi) of bucket i in nanoseconds.
func bounds(i int) (lo, hi uint64) {
	n, sub := i>>subBits, uint64(i&(subBuckets-1))
	if n == 0 {
		return sub << (minExp - subBits), (sub + 1) << (minExp - subBits)
	}
	shift := n + minExp - 1 - subBits
	return (subBuckets + sub) << shift, (subBuckets + sub + 1) << shift
}
