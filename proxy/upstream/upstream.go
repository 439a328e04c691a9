package upstream

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Mode selects the rules that decide whether a backend accepts a request.
type Mode uint8

// The modes of an attempt.
const (
	// New is for a request that is not tied to a backend. The backend must be enabled, have a nonzero weight, and be
	// considered healthy by both the cluster and this node.
	New Mode = iota
	// Sticky is for a request whose sticky session is on the backend. It is like New, but also allows backends with
	// weight 0, and stopped backends unless their drain settings move sessions elsewhere.
	Sticky
	// Panic is like New, but ignores the backend's health. It is for pools in which all backends are unhealthy.
	Panic
)

// Upstream is the runtime state of one backend. It is safe for concurrent use.
type Upstream struct {
	id    string
	stats atomic.Pointer[stats.Handle] // the backend's counters, cached from slot.Handle on first use
	set   *Set
	*HotState
	servedAt atomic.Int64 // when the last served response began, from Set.clock and to within a second; 0 if none
	outage   outage

	endpoint    atomic.Pointer[Endpoint]
	currentPool atomic.Pointer[Pool] // nil until Update has seen the backend
	number      int                  // small integer that identifies the backend; see Endpoint.Number
	slowAt      atomic.Int64         // time at which slow start began, from Set.clock
	slowFor     atomic.Int64
	tokens      atomic.Pointer[tokens] // nil until Tokens is first called
	tags        atomic.Pointer[[]string]

	lastError atomic.Pointer[lastError] // nil if no request has failed

	// The ejection fields are guarded by Set.ejectMu.
	ejections    ejections
	ejectedFrom  *Pool // nil unless the backend is ejected
	ejectedAt    time.Time
	ejectedEnd   time.Time
	ejectedTimes uint64
	readmission  *time.Timer

	// The eligibility bits in HotState.flags are computed from these fields, which are guarded by Set.mu.
	backend *state.Backend // nil if the backend has been removed
	pool    *state.Pool
	veto    veto
	expired bool // the backend's drain deadline has passed; see Set.Expire

	predecessors []*Upstream // guarded by Set.mu; see Set.Predecessors

	slot *stats.Slot
}

// veto records that this node considers a backend down, regardless of the cluster's verdict.
type veto struct {
	down   bool
	reason string
	since  time.Time
}

// Endpoint holds a backend's address and connection settings. It is immutable except for the learned protocol and idle
// times. A configuration change creates a new Endpoint, and in-flight requests keep the old one.
type Endpoint struct {
	// Number is a small integer that identifies the backend, for use as a slice index. It may be reused once the
	// backend has been removed and has no in-flight requests.
	Number    int
	KeepAlive *KeepAlive // shared by the backends of the pool
	Protocol  state.Protocol
	// Proxy is the PROXY protocol version to send on each connection, or "" for none. A connection with a PROXY header
	// serves only one client.
	Proxy state.ProxyProtocol
	state.Address
	HostPort  string     // the address to dial
	IP        netip.Addr // Host as an IP address; invalid if Host is a name
	TLS       state.BackendTLS
	Transport http.RoundTripper // shared by all backends with the same protocol, TLS settings and PROXY protocol
	transferKey
	shared     *transport   // Transport, as its concrete type
	http1      atomic.Bool  // the backend chose HTTP/1.1 when it was last offered HTTP/2
	downgraded atomic.Bool  // see Downgraded
	h2c        atomic.Int64 // h2cSupported, or the Unix time before which gRPC calls use HTTP/1.1
	reuse      reuse
}

// Multiplexed reports whether the pool requires HTTP/2 for this backend.
func (e *Endpoint) Multiplexed() bool {
	return e.Proxy == "" && (e.Protocol == state.ProtocolH2 || e.Protocol == state.ProtocolH2C)
}

// OnlyHTTP1 reports whether the backend chose HTTP/1.1 the last time that it was offered HTTP/2.
func (e *Endpoint) OnlyHTTP1() bool { return e.http1.Load() }

// RecordProtocol records which protocol the backend chose when it was offered both HTTP/2 and HTTP/1.1.
func (e *Endpoint) RecordProtocol(h2 bool) { e.http1.Store(!h2) }

// ID returns the backend's id.
func (u *Upstream) ID() string { return u.id }

// InFlight returns the number of this node's in-flight requests to the backend, including upgraded connections.
func (u *HotState) InFlight() int64 { return u.inflight.Load() }

// Load returns the number of in-flight requests that compete with a new request. tried may be nil.
//
// Lasting requests mostly wait, so they must not decide where brief requests go: a new backend has none of them, and would
// get all the work. They do count for a request that will last too, so that those are spread evenly.
func (u *HotState) Load(tried *Tried) int64 {
	n := u.inflight.Load()
	if tried == nil || !tried.Lasting {
		n -= int64(u.lasting.Load())
	}
	return max(n, 0)
}

// AddLasting counts the attempt as lasting if n is 1, and undoes that if n is -1. See HotState.Load.
func (a Attempt) AddLasting(n int32) { a.Upstream.lasting.Add(n) }

// Tagged reports whether the backend has all the required tags, which must be sorted.
func (u *Upstream) Tagged(required []string) bool {
	tags := u.tags.Load()
	return len(required) == 0 || tags != nil && state.HasTags(*tags, required)
}

// In reports whether the backend belongs to the given pool.
func (u *Upstream) In(pool string) bool {
	home := u.currentPool.Load()
	return home != nil && home.id == pool
}

// Number returns the backend's number. See Endpoint.Number.
func (u *Upstream) Number() int { return u.number }

// Stats returns the backend's counters.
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

// Endpoint returns the endpoint for new requests, or nil if the backend has none.
func (u *Upstream) Endpoint() *Endpoint { return u.endpoint.Load() }

// Latency returns the peak-sensitive moving average of the time to the response header, decayed by the time since the
// last response. It is 0 before the first response.
func (u *Upstream) Latency() time.Duration { return u.latency.at(u.set.clock()) }

// Clock returns the current time for LatencyAt, so that a picker can read the clock once for many backends.
func (u *Upstream) Clock() time.Duration { return u.set.clock() }

// LatencyAt is like Latency, for a time returned by Clock.
func (u *HotState) LatencyAt(now time.Duration) time.Duration { return u.latency.at(now) }

// Begin starts an attempt if the backend accepts requests in mode m and is below its connection limit. If it returns
// true, the caller must call End or Abandon exactly once.
func (u *Upstream) Begin(m Mode) (Attempt, bool) {
	a, ok, counted := u.begin(m)
	if counted && !ok {
		u.release()
	}
	return a, ok
}

// begin is like Begin, but does not undo its increment of the in-flight count on failure. If ok is false and counted is
// true, the caller must decrement the count.
func (u *Upstream) begin(m Mode) (a Attempt, ok, counted bool) {
	// Increment the in-flight count before checking the flags, so that no request can begin on a backend that is
	// considered drained. See the package comment.
	if limit := u.flags.Load() >> limitShift; limit == 0 {
		u.inflight.Add(1)
	} else if !u.take(int64(limit)) {
		return Attempt{}, false, false
	}
	a, ok = u.start(m)
	return a, ok, true
}

// start begins an attempt that is already counted as in flight. It returns false if the backend does not accept it.
func (u *Upstream) start(m Mode) (Attempt, bool) {
	now := u.set.clock()
	if !allowed(u.flags.Load(), m) || u.set.leaseExpired(now) {
		return Attempt{}, false
	}
	ep := u.endpoint.Load()
	prefetch.Line(unsafe.Pointer(ep))
	counters := u.Stats()
	prefetch.Line(unsafe.Pointer(counters))
	if m != Sticky {
		u.beginTrial(now)
	}
	return Attempt{Upstream: u, Endpoint: ep, stats: counters, start: now, sticky: m == Sticky}, true
}

// Attempt is one request to one backend. Its owner must call End or Abandon exactly once.
type Attempt struct {
	Upstream *Upstream
	Endpoint *Endpoint
	stats    *stats.Handle
	start    time.Duration
	// sticky is set if a cookie chose the backend. Such attempts differ between backends because their clients do, so
	// balancing ignores their doubtful outcomes.
	sticky bool
}

// Elapsed returns the time since Begin.
func (a Attempt) Elapsed() time.Duration { return a.Upstream.set.clock() - a.start }

// ElapsedAt is like Elapsed, for a caller that has already read the clock.
func (a Attempt) ElapsedAt(now time.Time) time.Duration {
	return now.Sub(a.Upstream.set.start) - a.start
}

// Prefetch loads the counters that End will update into the CPU cache. Call it when the response starts to arrive.
// shard must equal Outcome.Shard.
func (a Attempt) Prefetch(shard int, now time.Time) {
	prefetch.Line(unsafe.Pointer(a.Upstream))
	a.stats.Prefetch(shard, now)
}

// End finishes the attempt. It records latency and counters, notifies the observer of a failure, and decrements the
// in-flight count.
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
	o.classify()
	if !o.Class.Failed() && o.FirstByte > 0 {
		u.latency.record(now, o.FirstByte)
	} else if wait := cmp.Or(o.FirstByte, o.Duration); o.Class.Failed() && wait >= LateAfter && wait > u.latency.at(now) {
		u.latency.record(now, wait) // a failure can show that the backend is slow, but never that it is fast
	}
	if o.Class == stats.Served && o.FirstByte > 0 {
		u.noteServed(a.start + o.FirstByte)
	}
	excused := a.stats.Add(stats.Outcome{
		Status: o.Status, Kind: o.Kind.Stats(), Class: o.Class, Client: o.From, Sticky: a.sticky,
		Duration: o.Duration, BytesIn: o.BytesIn, BytesOut: o.BytesOut, End: o.At, Shard: o.Shard,
	})
	if !o.Judged || o.Class != stats.Doubtful {
		a.remember(&o, excused, now)
	}
	a.trackOutage(&o, now)
	if observe := u.set.cfg.Observe; observe != nil && o.transportFailed() {
		observe(u.id, o)
	}
	flags := u.flags.Load()
	if flags&bitWatched != 0 {
		u.detectOutlier(&o, excused)
	}
	if flags&bitSampled != 0 {
		a.sample(&o)
	}
	if o.Kind == NoSocket {
		a.reportShortage(o.Err)
	}
	if o.Err != nil && (o.Kind == OK || o.Class == stats.BackendFailed || o.Class == stats.Unanswered) {
		u.recordError(o, now)
	}
	// Decrement the in-flight count last, so that a count of 0 implies that all outcomes have been recorded.
	if !o.Hold {
		u.release()
	}
}

// lastError is a backend's most recent request error, for display to operators.
type lastError struct {
	repaired bool // the error is a tolerated protocol violation in a successful response
	kind     Kind
	err      error
	at       time.Duration // from Set.clock
}

func (e *lastError) String() string {
	switch {
	case e.repaired:
		return stats.RepairedAnswer.String() + ": " + e.err.Error()
	case e.kind == OK:
		return e.err.Error()
	}
	return e.kind.String() + ": " + e.err.Error()
}

// recordError stores the backend's last error, at most once per second for the same kind. A tolerated protocol
// violation in a successful response does not overwrite a real failure from the past hour.
func (u *Upstream) recordError(o Outcome, now time.Duration) {
	_, described := errors.AsType[Failure](o.Err)
	repaired := o.Kind == OK && !described
	if described && !o.Class.Failed() {
		return
	}
	if repaired {
		u.Stats().Count(stats.RepairedAnswer)
		u.set.cfg.Stats.Total().Count(stats.RepairedAnswer)
	}
	last := u.lastError.Load()
	if last != nil && now-last.at < time.Hour && (repaired && !last.repaired || o.Kind == last.kind && now-last.at < time.Second) {
		return
	}
	u.lastError.Store(&lastError{repaired, o.Kind, o.Err, now})
}

// Tried is the set of backends that a request has tried, and what else a picker needs to know about the request. The zero
// value is empty. It is not safe for concurrent use.
type Tried struct {
	// Lasting is set for a request that is likely to stay open for long, such as a WebSocket. See HotState.Load.
	Lasting bool

	n    int
	list [state.MaxRetries + 1]*Upstream
}

// Add adds a backend to the set. It does nothing if the set is full, which happens at the maximum number of attempts.
func (t *Tried) Add(u *Upstream) {
	if t.n < len(t.list) {
		t.list[t.n] = u
		t.n++
	}
}

// Has reports whether u is in the set. t may be nil.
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

// Len returns the number of backends in the set. t may be nil.
func (t *Tried) Len() int {
	if t == nil {
		return 0
	}
	return t.n
}
