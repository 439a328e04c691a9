package stats

import (
	"net/netip"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/internal/prefetch"
)

const (
	// rateWindow is the number of full seconds over which rates are averaged.
	rateWindow = 10
	// ringSlots is the number of per-second slots. It covers the window and the current second, leaves room for writers
	// that are a few seconds late, and must be a power of two.
	ringSlots = 16
	classes   = 6
)

// Outcome describes how a request, or one attempt on a backend, ended.
type Outcome struct {
	Status   int           // response status, or 0 if there was none; values above 599 count as 5xx
	Kind     Kind          // OK, or the kind of error
	Class    Class         // may be zero; see Class.Or
	Client   netip.Addr    // may be zero
	Sticky   bool          // a cookie chose the backend
	Duration time.Duration // from the end of the request headers to the last byte; negative for tunnels, which are not timed
	BytesIn  uint64        // size of the request body
	BytesOut uint64        // size of the response body
	End      time.Time     // end time by the registry's clock; zero means now
	Shard    int           // 1 + the caller's event loop index; if 0, the shard is derived from the goroutine
}

// shard is one copy of the counters that every request updates. Shards do not share cache lines.
type shard struct {
	active   atomic.Int64 // can be negative, because a request may start and end in different shards
	bytesIn  atomic.Uint64
	bytesOut atomic.Uint64
	classes  [classes]atomic.Uint64 // requests by HTTP status class; use shard.class to index
	_        [cacheLine - (classes+3)*8]byte
	ring     ring // requests per second
}

// ring holds per-second counts. In each slot, the upper 32 bits identify the second (its number plus 1), and the lower
// 32 bits hold the count.
type ring [ringSlots]atomic.Uint64

// class returns the counter for HTTP status class n, where 0 means no status. The array is rotated to start at 2xx, so
// that only the rare 1xx counter falls outside the first cache line.
func (s *shard) class(n int) *atomic.Uint64 { return &s.classes[(n+classes-2)%classes] }

// Handle holds the counters of one route, one backend or the whole node. It is safe for concurrent use and never
// blocks. Recording allocates only when error counters or histogram buckets are first needed; see [Hist.Record].
type Handle struct {
	shards   []shard // length is a power of two
	hists    []Hist  // one histogram, or one per shard
	reg      *Registry
	active   atomic.Pointer[atomic.Int64]             // external in-flight counter set by CountedBy, or nil
	errs     atomic.Pointer[[kindCount]atomic.Uint64] // nil until the first error or event
	trouble  atomic.Pointer[trouble]                  // nil until a request is not served
	statuses atomic.Pointer[statusCounts]             // nil until the first 4xx or 5xx response
	_        [cacheLine]byte
	conns    atomic.Int64
	opened   atomic.Uint64

	sampled, regular atomic.Uint64 // client keys; see noteRegular
	first            atomic.Uint64 // the key of an early client that was served
}

// newHandle returns a handle with one histogram per shard.
func newHandle(r *Registry) *Handle {
	return &Handle{reg: r, shards: make([]shard, r.shards), hists: make([]Hist, r.shards)}
}

// newSmallHandle returns a handle with a single histogram, which saves memory when there are many routes and backends.
func newSmallHandle(r *Registry) *Handle {
	var h *Handle
	switch shards := r.shards; {
	case r.large.Load():
		h = newCompactHandle()
	case shards == 1:
		h = newBlock(func(s *[1]shard) []shard { return s[:] })
	case shards == 2:
		h = newBlock(func(s *[2]shard) []shard { return s[:] })
	case shards == 4:
		h = newBlock(func(s *[4]shard) []shard { return s[:] })
	default:
		h = &Handle{shards: make([]shard, shards), hists: make([]Hist, 1)}
	}
	h.reg = r
	return h
}

// newCompactHandle returns the smallest handle, which has one shard and is not aligned to cache lines.
func newCompactHandle() *Handle {
	b := &struct {
		handle Handle
		hists  [1]Hist
		shards [1]shard
		group  group
	}{}
	b.handle.shards, b.handle.hists = b.shards[:], b.hists[:]
	b.hists[0].spare.Store(&b.group)
	return &b.handle
}

// block holds a handle and the data that it points to in one allocation. With thousands of handles, keeping each on a
// single memory page reduces TLB misses.
type block[S any] struct {
	_      [7]uint64 // with the allocator's one-word header, this padding fills a cache line
	handle Handle
	_      [(64 - unsafe.Sizeof(Handle{})%64) / 8]uint64
	hists  [1]Hist
	shards S
	group  group
}

func newBlock[S any](slice func(*S) []shard) *Handle {
	b := &block[S]{}
	b.handle.shards, b.handle.hists = slice(&b.shards), b.hists[:]
	b.hists[0].spare.Store(&b.group)
	return &b.handle
}

// pick returns a shard index: n-1 modulo the shard count if n is positive, and otherwise one derived from the calling
// goroutine. Goroutines have different stacks, so hashing the address of a stack variable spreads them over the shards.
func (h *Handle) pick(n int) int {
	if n == 0 {
		var x byte
		p := uint64(uintptr(unsafe.Pointer(&x))) >> 11 // the smallest stacks are 2 KiB apart
		n = int(p * 0x9E3779B97F4A7C15 >> 32)
	} else {
		n--
	}
	return n & (len(h.shards) - 1)
}

// Begin counts a request as in flight. It must be followed by exactly one call to Record. shard has the same meaning as
// [Outcome.Shard].
func (h *Handle) Begin(shard int) { h.shards[h.pick(shard)].active.Add(1) }

// Cancel undoes Begin, in place of Record.
func (h *Handle) Cancel(shard int) { h.shards[h.pick(shard)].active.Add(-1) }

// CountedBy makes the handle read its in-flight count from active. It is for callers that keep that count themselves
// and use Add instead of Begin and Record.
func (h *Handle) CountedBy(active *atomic.Int64) { h.active.Store(active) }

// Prefetch loads the counters that Begin, Record and Add will update into the CPU cache. shard has the same meaning as
// [Outcome.Shard], and now is the time by the registry's clock.
func (h *Handle) Prefetch(shard int, now time.Time) {
	i := h.pick(shard)
	s, hist := &h.shards[i], &h.hists[i&(len(h.hists)-1)]
	prefetch.Line(unsafe.Pointer(s))
	prefetch.Line(unsafe.Pointer(&s.ring[secondsSince(h.reg.start, now)&(ringSlots-1)]))
	prefetch.Line(unsafe.Pointer(hist))
}

// Record counts the end of a request that was started with Begin.
func (h *Handle) Record(o Outcome) {
	h.shards[h.pick(o.Shard)].active.Add(-1)
	h.Add(o)
}

// Add counts a finished request without changing the in-flight count. It reports whether the request is excused; see
// [Tally].
func (h *Handle) Add(o Outcome) (excused bool) {
	i := h.pick(o.Shard)
	s, hist := &h.shards[i], &h.hists[i&(len(h.hists)-1)]
	var bucket *atomic.Uint64
	if o.Duration >= 0 {
		bucket = hist.bucket(o.Duration)
	}
	class := o.Status / 100
	switch {
	case class < 0:
		class = 0
	case class >= classes: // RFC 9110 §15: treat an invalid status as 5xx
		class = classes - 1
	}
	nth := s.class(class).Add(1)
	if o.BytesIn > 0 {
		s.bytesIn.Add(o.BytesIn)
	}
	if o.BytesOut > 0 {
		s.bytesOut.Add(o.BytesOut)
	}
	if o.Kind != OK {
		h.Count(o.Kind)
	}
	if bucket != nil {
		hist.add(bucket, o.Duration)
	}
	if o.End.IsZero() {
		o.End = h.reg.now()
	}
	sec := secondsSince(h.reg.start, o.End)
	s.ring.tick(sec)
	if class > 3 {
		h.countStatus(o.Status)
	}
	if nth == 1 && class == 2 {
		h.first.CompareAndSwap(0, clientid.Of(o.Client).Hash())
	}
	if nth%regularEvery == 0 && class < 4 {
		h.noteRegular(clientid.Of(o.Client).Hash())
	}
	return h.addClass(&o, sec)
}

// AddBytes counts bytes of a connection that is still open. shard has the same meaning as [Outcome.Shard].
func (h *Handle) AddBytes(shard int, in, out uint64) {
	s := &h.shards[h.pick(shard)]
	if in > 0 {
		s.bytesIn.Add(in)
	}
	if out > 0 {
		s.bytesOut.Add(out)
	}
}

// loadOrNew returns the value of p, and allocates it on first use.
func loadOrNew[T any](p *atomic.Pointer[T]) *T {
	if p.Load() == nil {
		p.CompareAndSwap(nil, new(T))
	}
	return p.Load()
}

// Count counts an event that does not end a request, such as a retry.
func (h *Handle) Count(k Kind) {
	if k < kindCount {
		loadOrNew(&h.errs)[k].Add(1)
	}
}

// ConnOpened counts a new client connection. Connections are counted only on the node's total handle.
func (h *Handle) ConnOpened() {
	h.conns.Add(1)
	h.opened.Add(1)
}

// ConnClosed counts the end of a connection that was counted by ConnOpened.
func (h *Handle) ConnClosed() { h.conns.Add(-1) }

// Active returns the number of in-flight requests.
func (h *Handle) Active() int64 {
	if external := h.active.Load(); external != nil {
		return max(external.Load(), 0)
	}
	var n int64
	for i := range h.shards {
		n += h.shards[i].active.Load()
	}
	return max(n, 0)
}

// Conns returns the number of open client connections.
func (h *Handle) Conns() int64 { return max(h.conns.Load(), 0) }

// Responses returns the number of finished requests, indexed by status/100. Index 0 counts requests without a response.
func (h *Handle) Responses() (n [classes]uint64) {
	for i := range h.shards {
		for c := range n {
			n[c] += h.shards[i].class(c).Load()
		}
	}
	return n
}

// Bytes returns the number of bytes received from and sent to clients.
func (h *Handle) Bytes() (in, out uint64) {
	for i := range h.shards {
		in += h.shards[i].bytesIn.Load()
		out += h.shards[i].bytesOut.Load()
	}
	return in, out
}

// Errors returns the number of errors or events of kind k.
func (h *Handle) Errors(k Kind) uint64 {
	if errs := h.errs.Load(); errs != nil {
		return errs[k].Load()
	}
	return 0
}

// Latency returns a copy of the latency histogram. It overwrites the memory of reuse, which must not be used afterward.
func (h *Handle) Latency(reuse HistSnapshot) HistSnapshot {
	s := HistSnapshot{Buckets: reuse.Buckets[:0]}
	for i := range h.hists {
		h.hists[i].addTo(&s)
	}
	return s
}

// Snapshot returns a copy of the counters. Rates cover the last 10 seconds and the current second.
func (h *Handle) Snapshot() Series { return h.snapshotAt(h.reg.now()) }

func (h *Handle) snapshotAt(now time.Time) Series {
	s := Series{
		Active: h.Active(), Conns: h.Conns(), ConnsOpened: h.opened.Load(),
		Classes: h.Responses(), Errors: map[string]uint64{}, Latency: h.Latency(HistSnapshot{}),
	}
	s.BytesIn, s.BytesOut = h.Bytes()
	for k := OK + 1; k < kindCount; k++ {
		if n := h.Errors(k); n > 0 {
			s.Errors[k.String()] = n
		}
	}
	sec := secondsSince(h.reg.start, now)
	var recent uint64
	for i := range h.shards {
		recent += h.shards[i].ring.recent(sec)
	}
	s.RateMilli = rateMilli(recent, now.Sub(h.reg.start))
	if t := h.trouble.Load(); t != nil {
		s.FailedMilli = rateMilli(t.perSecond.recent(sec), now.Sub(h.reg.start))
	}
	return s
}

// tick increments the count for second sec. Each slot stores its second next to its count, so old slots never need
// clearing, and all but the first writer in a second need only one atomic add.
func (r *ring) tick(sec uint64) {
	slot := &r[sec&(ringSlots-1)]
	for {
		v := slot.Load()
		switch {
		case v>>32 == sec+1:
			// A plain add avoids a compare-and-swap on every request. The count goes to the wrong second only if this
			// goroutine has stalled for 16 seconds since it loaded the slot, which is acceptable.
			slot.Add(1)
			return
		case v>>32 > sec+1:
			return // the ring buffer slot has been reused for a later second, so drop this count
		case slot.CompareAndSwap(v, (sec+1)<<32|1):
			return
		}
	}
}

// recent returns the total for the current second and the rateWindow seconds before it.
func (r *ring) recent(sec uint64) uint64 {
	var n uint64
	for i := range r {
		v := r[i].Load()
		if at := v >> 32; at > 0 && at <= sec+1 && at+rateWindow >= sec+1 {
			n += v & (1<<32 - 1)
		}
	}
	return n
}

// secondsSince returns the whole seconds from start to t. Both times have monotonic readings, so changes to the wall
// clock have no effect.
func secondsSince(start, t time.Time) uint64 {
	return uint64(max(t.Sub(start), 0) / time.Second)
}

// rateMilli converts n, the count in the rate window, to thousandths of a request per second. up is the process's
// uptime, which shortens the window at first. The window is at least one second, so that a single request just after
// startup does not look like a thousand per second.
func rateMilli(n uint64, up time.Duration) uint64 {
	covered := up
	if up >= rateWindow*time.Second {
		covered = rateWindow*time.Second + up%time.Second
	}
	covered = max(covered, time.Second)
	return uint64(float64(n) * 1000 / covered.Seconds())
}
