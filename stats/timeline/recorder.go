package timeline

import (
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/stats"
)

// The last five minutes are kept in short steps, the last hour in long ones.
const (
	Step     = 5 * time.Second
	LongStep = 30 * time.Second

	perLong     = int64(LongStep / Step)
	minuteSteps = int(time.Minute / Step)
	shortSteps  = int(5 * time.Minute / Step)
	longSteps   = int(time.Hour / LongStep)
)

// MaxCharted bounds the objects of each scope that have an hour. Further ones have the last minute, until one of those has been
// idle for an hour.
const MaxCharted = 2000

// Pool is the scope of what the backends of a pool count together.
const Pool stats.Scope = "pool"

// Source is what a Recorder reads. Only Record calls the functions.
type Source struct {
	Stats  *stats.Registry
	PoolOf func(backend string) string // "" = none
	Queued func() map[string]uint64    // requests that wait, by pool
}

// Recorder keeps the past of one node. Report may be called concurrently, Record by one goroutine.
type Recorder struct {
	src   Source
	kinds []stats.Kind

	mu          sync.Mutex // guards the rest
	began, step int64
	series      map[stats.Key]*series
	charted     map[stats.Scope]int
	hist        stats.HistSnapshot // reused
	packed      Packed             // reused
}

type series struct {
	handle      *stats.Handle // another one for the same id begins at 0
	counters    Packed        // as last read
	requests    uint64        // among them
	seen        int64         // the last step in which the object was there
	short, long track
	charted     bool
}

// New makes a recorder that begins after a step, as [Recorder.Record] numbers them.
func New(src Source, step int64) *Recorder {
	return &Recorder{src: src, kinds: stats.Kinds(), began: step, step: step, series: map[stats.Key]*series{}, charted: map[stats.Scope]int{}}
}

// Record ends a step. Their numbers rise by one for each Step of time.
func (r *Recorder) Record(step int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if step <= r.step {
		return
	}
	if r.step%perLong != 0 && step > (r.step/perLong+1)*perLong { // the end of a long step was missed
		r.step = (r.step/perLong + 1) * perLong
		r.age()
	}
	r.step = step
	pools := map[string]Packed{} // several in a row are their sum
	for id, n := range r.src.Queued() {
		pools[id] = (&Sample{Queued: n}).pack(nil)
	}
	for _, scope := range []stats.Scope{stats.Total, stats.Route, stats.Backend} {
		for id, h := range r.src.Stats.Handles(scope) {
			if p := r.read(stats.Key{Scope: scope, ID: id}, h); len(p) > 0 && scope == stats.Backend {
				pool := r.src.PoolOf(id)
				pools[pool] = append(pools[pool], p...)
			}
		}
	}
	for id, p := range pools {
		if id != "" && len(p) > 0 {
			var sum Sample
			sum.Add(p)
			s := r.of(stats.Key{Scope: Pool, ID: id})
			s.short = s.short.push(step, sum.pack(r.packed[:0]))
		}
	}
	r.age()
}

func (r *Recorder) of(k stats.Key) *series {
	s := r.series[k]
	if s == nil {
		s = &series{}
		r.series[k] = s
	}
	s.seen = r.step
	return s
}

// read keeps what a handle has counted since the last step. What it returns is valid until the next call.
func (r *Recorder) read(k stats.Key, h *stats.Handle) Packed {
	classes, requests := h.Responses(), uint64(0)
	for _, n := range classes {
		requests += n
	}
	quiet := k.Scope != stats.Total && h.Active() == 0
	if quiet && requests == 0 {
		return nil
	}
	s := r.of(k)
	if s.handle != h {
		s.handle, s.counters, s.requests = h, nil, 0
	}
	if quiet && requests == s.requests {
		return nil
	}
	var now, before Sample
	copy(now[:], classes[:])
	statuses := h.Statuses()
	copy(now[firstStatus:], statuses[:])
	now[BytesIn], now[BytesOut] = h.Bytes()
	for _, kind := range r.kinds {
		now[firstKind+int(kind)] = h.Errors(kind)
	}
	r.hist = h.Latency(r.hist)
	for _, b := range r.hist.Buckets {
		now[firstBucket+b.Index/bucketWidth] += b.Count
	}
	before.Add(s.counters)
	s.counters, s.requests = now.pack(s.counters[:0]), requests
	for i := range now {
		now[i] -= min(before[i], now[i])
	}
	now[Failed] = now[5] + now[Unanswered] - min(now[Unanswered], now[firstKind+int(stats.ClientGone)])
	now[Failed] -= min(now[Failed], now[firstKind+int(stats.Maintenance)])
	now[Running], now[Connections] = uint64(h.Active()), uint64(h.Conns())
	if r.packed = now.pack(r.packed[:0]); len(r.packed) > 0 {
		s.short = s.short.push(r.step, r.packed)
	}
	return r.packed
}

// age makes long steps of short ones, and forgets what is too old.
func (r *Recorder) age() {
	for k, s := range r.series {
		if !s.charted && len(s.short) > 0 && r.charted[k.Scope] < MaxCharted {
			s.charted = true
			r.charted[k.Scope]++
		}
		keep := minuteSteps
		if s.charted {
			keep = shortSteps
		}
		s.short, s.long = s.short.last(r.step, keep), s.long.last(r.step/perLong, longSteps)
		if s.charted && r.step%perLong == 0 {
			if part := s.short.last(r.step, int(perLong)); len(part) > 0 {
				sum := part.sum()
				s.long = s.long.push(r.step/perLong, sum.pack(r.packed[:0]))
			}
		}
		if len(s.short)+len(s.long) > 0 {
			continue
		}
		if s.charted {
			s.charted = false
			r.charted[k.Scope]--
		}
		if s.seen < r.step-perLong {
			delete(r.series, k)
		}
	}
}

// Query asks a node for the chart of one object, or for the last minute of all objects of a scope.
type Query struct {
	Scope stats.Scope `json:"scope"`
	Chart bool        `json:"chart"`
	ID    string      `json:"id"`   // of a chart
	Hour  bool        `json:"hour"` // of a chart; else five minutes
}

// Report answers a Query. It counts steps back from the node's own last one, so the clocks of nodes need not agree.
type Report struct {
	Minute map[string]Packed `json:"minute,omitempty"` // by id; only objects with traffic in the last five minutes
	Steps  []Packed          `json:"steps,omitempty"`  // the newest first, as far back as the node knows
	Errors map[string]uint64 `json:"errors,omitempty"` // in those steps, by kind
}

// Report answers a query. The answer shares no memory with the recorder.
func (r *Recorder) Report(q Query) Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q.Chart {
		return r.chart(q)
	}
	out := Report{Minute: map[string]Packed{}}
	for k, s := range r.series {
		if k.Scope != q.Scope {
			continue
		}
		if len(s.short) > 0 {
			minute, steps := s.short.last(r.step, minuteSteps), min(2, r.step-r.began)
			sum, newest := minute.sum(), minute.last(r.step, int(steps)).sum()
			earlier := s.short[:len(s.short)-len(minute)].sum()
			sum[EarlierRequests], sum[EarlierFailed] = earlier.Requests(), earlier[Failed]
			sum[MilliRate] = newest.Requests() * 1000 / uint64(steps*int64(Step/time.Second))
			sum[Running] = minute.last(r.step, 1).sum()[Running]
			out.Minute[k.ID] = sum.pack(nil)
		}
	}
	return out
}

func (r *Recorder) chart(q Query) Report {
	s := r.series[stats.Key{Scope: q.Scope, ID: q.ID}]
	if s == nil {
		s = &series{}
	}
	t, now, known := s.short, r.step, min(int(r.step-r.began), shortSteps)
	if q.Hour {
		t, now = s.long, r.step/perLong
		known = min(int(now-r.began/perLong), longSteps)
	}
	if !s.charted && r.charted[q.Scope] == MaxCharted {
		if known = min(known, minuteSteps); q.Hour {
			known = 0
		}
	}
	t = t.last(now, known)
	out, sum := Report{Steps: make([]Packed, known), Errors: map[string]uint64{}}, t.sum()
	for len(t) > 0 {
		age, p, rest := t.first(now)
		out.Steps[age], t = slices.Clone(p), rest
	}
	for _, kind := range r.kinds {
		if n := sum[firstKind+int(kind)]; n > 0 {
			out.Errors[kind.String()] = n
		}
	}
	return out
}
