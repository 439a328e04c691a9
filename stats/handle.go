package stats

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
)

const (
	// rateWindow is how many whole seconds a rate looks back.
	rateWindow = 10
	// ringSlots is the number of per-second slots: the window, the running second, and room for a writer
	// that is late by some seconds. A power of two.
	ringSlots = 16
	classes   = 6
)

// Outcome is how one request, or one attempt on a backend, ended.
type Outcome struct {
	Status   int           // status sent on; 0 = none; above 599 = 5xx
	Kind     Kind          // OK, or what went wrong
	Duration time.Duration // from the complete head to the last byte; negative = keep out of the histogram (tunnels)
	BytesIn  uint64        // of the request's body
	BytesOut uint64        // of the response's body
	End      time.Time     // when it ended, by the registry's clock; zero = ask that clock
	Shard    int           // 1 + index of the event loop that calls; 0 = choose one by the goroutine
}

// shard is one copy of the counters that every request writes. Each copy has cache lines of its own.
type shard struct {
	active   atomic.Int64 // may be below 0 in one copy: begin and end need not meet in the same one
	bytesIn  atomic.Uint64
	bytesOut atomic.Uint64
	classes  [classes]atomic.Uint64 // see class
	_        [cacheLine - (classes+3)*8]byte
	ring     ring // of requests
}

// ring counts by the second: second + 1 in the upper 32 bits of a slot, the count in the lower.
type ring [ringSlots]atomic.Uint64

// class counts the requests with a status of n hundred and more; 0 = none. 1xx comes last, as it does not fit into the first line.
func (s *shard) class(n int) *atomic.Uint64 { return &s.classes[(n+classes-2)%classes] }

// Handle is the set of counters of one route, of one backend or of the node. Every method may be called
// concurrently, blocks on nothing and allocates nothing (but for its first errors, and what Hist.Record says).
type Handle struct {
	shards   []shard // length is a power of two
	hists    []Hist  // one, or as many as shards
	reg      *Registry
	active   atomic.Pointer[atomic.Int64] // see CountedBy
	errs     [kindCount]atomic.Uint64
	failed   atomic.Pointer[ring]         // nil until a request fails, which for most handles is never
	statuses atomic.Pointer[statusCounts] // likewise, until a 4xx or 5xx
	_        [cacheLine]byte
	conns    atomic.Int64
	opened   atomic.Uint64
}

// newHandle makes a handle with a histogram for each copy of the counters.
func newHandle(r *Registry) *Handle {
	return &Handle{reg: r, shards: make([]shard, r.shards), hists: make([]Hist, r.shards)}
}

// newSmallHandle makes a handle with one histogram, for one of many routes or backends.
func newSmallHandle(r *Registry) *Handle {
	var h *Handle
	switch r.shards {
	case 1:
		h = newBlock(func(s *[1]shard) []shard { return s[:] })
	case 2:
		h = newBlock(func(s *[2]shard) []shard { return s[:] })
	case 4:
		h = newBlock(func(s *[4]shard) []shard { return s[:] })
	default:
		h = &Handle{shards: make([]shard, r.shards), hists: make([]Hist, 1)}
	}
	h.reg = r
	return h
}

// block is a handle with what it points to. With thousands of them the processor has to look up each time in which page something is, and
// in one block that is mostly the same.
type block[S any] struct {
	_      [7]uint64 // with the allocator's word in front a cache line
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

// pick chooses a copy of the counters. Goroutines that run at the same time have different stacks, so the
// address of a variable on the stack spreads them without asking the scheduler.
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

// Begin says that a request is in flight now. Exactly one Record must follow. shard is that of the Outcome to come.
func (h *Handle) Begin(shard int) { h.shards[h.pick(shard)].active.Add(1) }

// CountedBy says where the requests in flight are counted already, for whoever calls Add and not Begin and Record.
func (h *Handle) CountedBy(active *atomic.Int64) { h.active.Store(active) }

// Prefetch has the processor fetch what Begin, Record and Add are about to write. shard is that of the Outcome, now the time by the registry's clock.
func (h *Handle) Prefetch(shard int, now time.Time) {
	i := h.pick(shard)
	s, hist := &h.shards[i], &h.hists[i&(len(h.hists)-1)]
	prefetch.Line(unsafe.Pointer(s))
	prefetch.Line(unsafe.Pointer(&s.ring[second(h.reg.start, now)&(ringSlots-1)]))
	prefetch.Line(unsafe.Pointer(hist))
}

// Record counts a request that Begin announced, and takes it out of flight.
func (h *Handle) Record(o Outcome) {
	h.shards[h.pick(o.Shard)].active.Add(-1)
	h.Add(o)
}

// Add counts a request that has ended and that Begin did not announce.
func (h *Handle) Add(o Outcome) {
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
	case class >= classes: // RFC 9110 §15: as if it were 5xx
		class = classes - 1
	}
	s.class(class).Add(1)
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
	sec := second(h.reg.start, o.End)
	s.ring.tick(sec)
	if class >= 1 && class <= 3 {
		return
	}
	h.countStatus(o.Status)
	if class == classes-1 || class == 0 && o.Kind != ClientGone { // a 5xx, or no answer although the client waited
		loadOrNew(&h.failed).tick(sec)
	}
}

// loadOrNew makes counters at their first use.
func loadOrNew[T any](p *atomic.Pointer[T]) *T {
	if p.Load() == nil {
		p.CompareAndSwap(nil, new(T))
	}
	return p.Load()
}

// Count counts an event of kind k that is no end of a request, such as a retry.
func (h *Handle) Count(k Kind) {
	if k < kindCount {
		h.errs[k].Add(1)
	}
}

// ConnOpened counts a client's connection. Only the node's total knows of any.
func (h *Handle) ConnOpened() {
	h.conns.Add(1)
	h.opened.Add(1)
}

// ConnClosed ends what ConnOpened began.
func (h *Handle) ConnClosed() { h.conns.Add(-1) }

// Active is the number of requests in flight now.
func (h *Handle) Active() int64 {
	if elsewhere := h.active.Load(); elsewhere != nil {
		return max(elsewhere.Load(), 0)
	}
	var n int64
	for i := range h.shards {
		n += h.shards[i].active.Load()
	}
	return max(n, 0)
}

// Conns is the number of connections open now.
func (h *Handle) Conns() int64 { return max(h.conns.Load(), 0) }

// Responses counts the requests that ended, by hundreds of their status; 0 = none.
func (h *Handle) Responses() (n [classes]uint64) {
	for i := range h.shards {
		for c := range n {
			n[c] += h.shards[i].class(c).Load()
		}
	}
	return n
}

// Bytes counts what was received from clients and sent to them.
func (h *Handle) Bytes() (in, out uint64) {
	for i := range h.shards {
		in += h.shards[i].bytesIn.Load()
		out += h.shards[i].bytesOut.Load()
	}
	return in, out
}

// Errors counts how often k has happened.
func (h *Handle) Errors(k Kind) uint64 { return h.errs[k].Load() }

// Latency copies the histogram. It takes the memory of reuse, which is not valid any more then.
func (h *Handle) Latency(reuse HistSnapshot) HistSnapshot {
	s := HistSnapshot{Buckets: reuse.Buckets[:0]}
	for i := range h.hists {
		h.hists[i].addTo(&s)
	}
	return s
}

// Snapshot copies the counters. The rate is that of the last 10 seconds, the running one included.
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
	sec := second(h.reg.start, now)
	var recent uint64
	for i := range h.shards {
		recent += h.shards[i].ring.recent(sec)
	}
	s.RateMilli = rateMilli(recent, now.Sub(h.reg.start))
	if failed := h.failed.Load(); failed != nil {
		s.FailedMilli = rateMilli(failed.recent(sec), now.Sub(h.reg.start))
	}
	return s
}

// tick counts one. A slot holds its second beside its count, so that one atomic add
// does for all but the first writer of a second, and nobody has to clear old slots.
func (r *ring) tick(sec uint64) {
	slot := &r[sec&(ringSlots-1)]
	for {
		v := slot.Load()
		switch {
		case v>>32 == sec+1:
			// The slot can only be taken over 16 seconds from now; a count that then lands in the wrong
			// second is not worth a compare-and-swap for every request.
			slot.Add(1)
			return
		case v>>32 > sec+1:
			return // a writer that was 16 seconds late
		case slot.CompareAndSwap(v, (sec+1)<<32|1):
			return
		}
	}
}

// recent sums the running second and the rateWindow seconds before it.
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

// second numbers the seconds since the registry began. Both times carry a monotonic reading, so a step
// of the wall clock moves nothing.
func second(start, t time.Time) uint64 {
	return uint64(max(t.Sub(start), 0) / time.Second)
}

// rateMilli divides a count by the time it covers: the whole seconds of the window and the part of the
// running one, less for a process that is younger. The first second counts as whole, else a single
// request right after the start would look like a thousand a second.
func rateMilli(n uint64, up time.Duration) uint64 {
	covered := up
	if up >= rateWindow*time.Second {
		covered = rateWindow*time.Second + up%time.Second
	}
	covered = max(covered, time.Second)
	return uint64(float64(n) * 1000 / covered.Seconds())
}
