package upstream

import (
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Mode says under which rules a request may go to a backend.
type Mode uint8

// The modes.
const (
	// New is any request without a tie to a backend: the operator wants the backend used, its weight is not
	// 0, its verdict is good and this node has no veto.
	New Mode = iota
	// Sticky is a request of a session that lives on the backend: as New, but stopped backends serve it too,
	// unless their drain releases sessions, and so do those of weight 0.
	Sticky
	// Panic is New without regard to verdict and veto, for pools that failing health has emptied.
	Panic
)

// Upstream is the runtime of one backend. All methods may be called by any number of goroutines.
type Upstream struct {
	id    string
	stats atomic.Pointer[stats.Handle] // what slot has, once it was needed
	set   *Set
	*HotState

	endpoint atomic.Pointer[Endpoint]
	home     atomic.Pointer[Pool] // nil before the first Update that knows the backend
	number   int                  // see Endpoint
	slowAt   atomic.Int64         // when the slow start began, by Set.clock
	slowFor  atomic.Int64
	tokens   atomic.Pointer[tokens] // nil = nobody has asked
	tags     atomic.Pointer[[]string]

	lastError atomic.Pointer[lastError] // nil = none yet

	// Guarded by Set.ejectMu.
	ejections    ejections
	ejectedFrom  *Pool // nil = not ejected
	ejectedAt    time.Time
	ejectedEnd   time.Time
	ejectedTimes uint64
	readmission  *time.Timer

	// What the flag word is computed from; guarded by Set.mu.
	backend *state.Backend // nil = not in the view
	pool    *state.Pool
	veto    veto
	expired bool // see Set.Expire

	slot *stats.Slot
}

// veto is this node's own opinion that a backend is dead.
type veto struct {
	down   bool
	reason string
	since  time.Time
}

// Endpoint is where a backend's connections go. It is immutable but for what is learnt of the backend; a change of address, protocol or TLS
// settings makes a new one, and running requests stay with theirs.
type Endpoint struct {
	// Number is the backend's, from 0 on, for whoever keeps something for each backend. It may be given to another one when this one is
	// gone and has no requests.
	Number    int
	KeepAlive *KeepAlive // shared with the backends of the pool that it was made for
	Protocol  state.Protocol
	// Proxy is the PROXY protocol in which each connection says who it is made for; "" = none. Such a connection
	// is good for one client.
	Proxy state.ProxyProtocol
	state.Address
	HostPort  string     // what to dial
	IP        netip.Addr // Host, if it is an address and no name; else invalid
	TLS       state.BackendTLS
	Transport http.RoundTripper // shared by all backends with the same protocol, TLS settings and PROXY protocol
	transferKey
	made  *transport  // what Transport stands for
	http1 atomic.Bool // see OnlyHTTP1
	reuse reuse
}

// Multiplexed says that requests go on streams of HTTP/2 in any case.
func (e *Endpoint) Multiplexed() bool {
	return e.Proxy == "" && (e.Protocol == state.ProtocolH2 || e.Protocol == state.ProtocolH2C)
}

// OnlyHTTP1 says that the backend has chosen HTTP/1.1 when it was last offered HTTP/2 too.
func (e *Endpoint) OnlyHTTP1() bool { return e.http1.Load() }

// Speaks notes what a backend has chosen when it could.
func (e *Endpoint) Speaks(h2 bool) { e.http1.Store(!h2) }

// ID is the backend's id.
func (u *Upstream) ID() string { return u.id }

// InFlight is the number of requests on the backend from this node, upgraded connections included.
func (u *HotState) InFlight() int64 { return u.inflight.Load() }

// Tagged says whether the backend has all of some sorted tags.
func (u *Upstream) Tagged(required []string) bool {
	tags := u.tags.Load()
	return len(required) == 0 || tags != nil && state.HasTags(*tags, required)
}

// In says whether the backend is in a pool.
func (u *Upstream) In(pool string) bool {
	home := u.home.Load()
	return home != nil && home.id == pool
}

// Number is that of its endpoints, see [Endpoint].
func (u *Upstream) Number() int { return u.number }

// Stats is the handle under which the backend is counted.
func (u *Upstream) Stats() *stats.Handle {
	if h := u.stats.Load(); h != nil {
		return h
	}
	return u.firstStats()
}

//go:noinline
func (u *Upstream) firstStats() *stats.Handle {
	h := u.slot.Handle()
	h.CountedBy(&u.inflight)
	u.stats.Store(h)
	return h
}

// Endpoint is where a request that starts now goes; nil before the first Update that knows the backend.
func (u *Upstream) Endpoint() *Endpoint { return u.endpoint.Load() }

// Latency is the peak-sensitive moving average of the time to the response head, decayed for the time
// since the last answer; 0 = none yet.
func (u *Upstream) Latency() time.Duration { return u.latency.at(u.set.clock()) }

// Clock is the time that LatencyAt wants, so that a picker reads it once for many backends.
func (u *Upstream) Clock() time.Duration { return u.set.clock() }

// LatencyAt is Latency at a time that Clock gave.
func (u *HotState) LatencyAt(now time.Duration) time.Duration { return u.latency.at(now) }

// Begin starts an attempt if the backend takes requests in the mode and has room. Exactly one End must follow a
// true.
func (u *Upstream) Begin(m Mode) (Attempt, bool) {
	a, ok, counted := u.begin(m)
	if counted && !ok {
		u.release()
	}
	return a, ok
}

// begin is Begin, but leaves a request that was counted in vain to the caller, who counts it out.
func (u *Upstream) begin(m Mode) (a Attempt, ok, counted bool) {
	// Count first, look second: see the package comment.
	if limit := u.flags.Load() >> limitShift; limit == 0 {
		u.inflight.Add(1)
	} else if !u.take(int64(limit)) {
		return Attempt{}, false, false
	}
	a, ok = u.start(m)
	return a, ok, true
}

// start starts an attempt that is counted as in flight already; false: the backend does not take it.
func (u *Upstream) start(m Mode) (Attempt, bool) {
	now := u.set.clock()
	if !allowed(u.flags.Load(), m) || u.set.lapsed(now) {
		return Attempt{}, false
	}
	ep := u.endpoint.Load()
	prefetch.Line(unsafe.Pointer(ep))
	counters := u.Stats()
	prefetch.Line(unsafe.Pointer(counters))
	return Attempt{Upstream: u, Endpoint: ep, stats: counters, start: now}, true
}

// Attempt is one request on one backend. It is a value; its owner calls End once.
type Attempt struct {
	Upstream *Upstream
	Endpoint *Endpoint
	stats    *stats.Handle
	start    time.Duration
}

// Elapsed is the time since Begin.
func (a Attempt) Elapsed() time.Duration { return a.Upstream.set.clock() - a.start }

// ElapsedAt is Elapsed for whoever has looked at the clock already.
func (a Attempt) ElapsedAt(now time.Time) time.Duration {
	return now.Sub(a.Upstream.set.start) - a.start
}

// Prefetch has the processor fetch what End will write; for when the answer has begun to come. shard is that of the Outcome.
func (a Attempt) Prefetch(shard int, now time.Time) {
	prefetch.Line(unsafe.Pointer(a.Upstream))
	a.stats.Prefetch(shard, now)
}

// End ends the attempt: in-flight falls, latency and counters are recorded, and the observer hears of a
// failure, or of the first success after one.
func (a Attempt) End(o Outcome) {
	u := a.Upstream
	var now time.Duration
	if o.At.IsZero() {
		now = u.set.clock()
	} else {
		now = o.At.Sub(u.set.start)
	}
	if o.Duration == 0 {
		o.Duration = now - a.start
	}
	if o.FirstByte > 0 {
		u.latency.record(now, o.FirstByte)
	} else if o.Kind == FirstByteTimeout {
		// A backend that never answers must not look fast.
		u.latency.record(now, now-a.start)
	}
	a.stats.Add(stats.Outcome{
		Status: o.Status, Kind: o.Kind.Stats(), Duration: o.Duration, BytesIn: o.BytesIn, BytesOut: o.BytesOut, End: o.At, Shard: o.Shard,
	})
	if observe := u.set.cfg.Observe; observe != nil {
		failed := o.Failed()
		neutral := !failed && o.Kind != OK
		if failed || !neutral && u.failed.Load() {
			u.failed.Store(failed)
			observe(u.id, o)
		}
	}
	if u.flags.Load()&bitWatched != 0 {
		u.watch(o)
	}
	if o.Kind == NoSocket {
		u.set.complain(o.Err)
	}
	if o.Err != nil && (o.Kind == OK || o.Failed()) {
		u.remember(o, now)
	}
	// Last: whoever reads 0 may rely on everything above being done.
	u.release()
}

// lastError is how a request failed on a backend, for people.
type lastError struct {
	kind Kind
	err  error
	at   time.Duration // by Set.clock
}

func (e *lastError) String() string {
	name := e.kind.String()
	if e.kind == OK {
		name = stats.RepairedAnswer.String()
	}
	return name + ": " + e.err.Error()
}

// remember keeps an error, of one kind once a second at most. What was wrong with an answer that was taken all the same says less than
// why a request has failed.
func (u *Upstream) remember(o Outcome, now time.Duration) {
	if o.Kind == OK {
		u.Stats().Count(stats.RepairedAnswer)
		u.set.cfg.Stats.Total().Count(stats.RepairedAnswer)
	}
	last := u.lastError.Load()
	if last != nil && now-last.at < time.Hour && (o.Kind == OK && last.kind != OK || o.Kind == last.kind && now-last.at < time.Second) {
		return
	}
	u.lastError.Store(&lastError{o.Kind, o.Err, now})
}

// Tried is the set of backends that a request has been to. The zero value is empty. It belongs to one
// request and is not safe for concurrent use.
type Tried struct {
	n    int
	list [state.MaxRetries + 1]*Upstream
}

// Add notes a backend. Beyond the most attempts that a route can allow it does nothing.
func (t *Tried) Add(u *Upstream) {
	if t.n < len(t.list) {
		t.list[t.n] = u
		t.n++
	}
}

// Has says whether the backend was noted. A nil set has none.
func (t *Tried) Has(u *Upstream) bool {
	if t == nil {
		return false
	}
	for _, x := range t.list[:t.n] {
		if x == u {
			return true
		}
	}
	return false
}

// Len is the number of backends noted. A nil set has none.
func (t *Tried) Len() int {
	if t == nil {
		return 0
	}
	return t.n
}
