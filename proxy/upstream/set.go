package upstream

import (
	"crypto/tls"
	"errors"
	"iter"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/internal/resolve"
	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Config configures the connections to backends and the reporting of outcomes.
type Config struct {
	NodeID string // identifies this node's reports; see Set.RunGuards
	Logger *slog.Logger
	Stats  *stats.Registry // counts attempts by backend id
	// Observe, if not nil, is called for each attempt whose connection failed or whose response was invalid or late. It is
	// called concurrently on the request path and must not block.
	Observe func(backendID string, o Outcome)
	// Names caches the addresses of backend host names. If it is nil, every connection does its own lookup.
	Names *resolve.Resolver
	// IdleTimeout is the initial time for which an idle backend connection is kept. It should be shorter than the
	// backends' own idle timeout, or a request may be sent just as the backend closes the connection. KeepAlive adapts
	// it at run time.
	IdleTimeout time.Duration
	// MaxIdlePerBackend and MaxIdle limit the number of idle connections per backend and in total.
	MaxIdlePerBackend, MaxIdle int
	// Files limits the file descriptors that backend connections may use.
	Files fdlimit.Limit
	// ClientCertificate, if not nil, returns the certificate with the given id for backends that request one. It is
	// called concurrently, for each handshake.
	ClientCertificate func(id string) (*tls.Certificate, error)
	// MaxHeaderBytes limits the size of a response header.
	MaxHeaderBytes int64
	// StickyKeys are the initial keys for sticky cookie tokens. If there are none, tokens are computed without a
	// secret. See Upstream.Tokens and Set.SetStickyKeys.
	StickyKeys [][]byte
}

// DefaultConfig returns the default configuration. The caller must set Logger and Stats.
func DefaultConfig() Config {
	return Config{IdleTimeout: 4 * time.Second, MaxIdlePerBackend: 256, MaxIdle: 8192, MaxHeaderBytes: 64 << 10}
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Logger == nil:
		return errors.New("upstream: config: Logger is nil")
	case c.Stats == nil:
		return errors.New("upstream: config: Stats is nil")
	case c.IdleTimeout <= 0:
		return errors.New("upstream: config: IdleTimeout must be greater than 0")
	case c.MaxIdlePerBackend < 1 || c.MaxIdle < 1:
		return errors.New("upstream: config: MaxIdlePerBackend and MaxIdle must be at least 1")
	case c.MaxHeaderBytes < 1024:
		return errors.New("upstream: config: MaxHeaderBytes must be at least 1024")
	}
	return nil
}

// Set holds the runtime state of all backends by id. It is safe for concurrent use. The request path uses the lock-free
// methods of Upstream instead.
type Set struct {
	cfg       Config
	hotStates []HotState // preallocated for future backends; guarded by mu
	start     time.Time
	applied   atomic.Uint64
	lease     atomic.Int64 // deadline relative to start; see SetLease
	pinned    atomic.Int64 // number of backend connections dedicated to one client; see Pin
	waiting   atomic.Int64 // number of queued requests in all pools
	growth    http2.Growth
	guards    guards

	lastNoSocketLog atomic.Int64 // when logNoSocket last logged, in whole seconds; see oncePerSecond
	lastNoPortLog   atomic.Int64 // the same for ReportNoPort
	portShortage    atomic.Pointer[portShortage]
	lastFreed       atomic.Int64 // when freeDescriptors last ran, in whole seconds; see oncePerSecond
	sticky          atomic.Pointer[stickyKeys]
	stickyGen       atomic.Uint64
	byToken         sync.Map // a *Upstream for each result of Upstream.Tokens

	mu            sync.RWMutex // guards the fields below and some fields of Upstream
	byID          map[string]*Upstream
	transports    map[transportKey]*transport
	pendingVetoes map[string]veto // this node's "down" marks for backends that are not in the configuration yet
	pools         map[string]*Pool
	view          *state.View          // the last view applied; the next view is compared with it
	leaving       map[*Upstream]bool   // removed backends that still have in-flight requests; see InFlight
	resized       map[*Pool]bool       // pools that have gained or lost a backend during the current update
	numbers       int                  // how many values of Endpoint.Number have been allocated
	unused        []int                // Endpoint.Number values of removed backends, available for reuse
	users         map[transportKey]int // number of upstreams that use each transport
	warm          bool                 // the initial backends have been loaded; backends added later get a slow start

	ejectMu sync.Mutex // acquired after mu; guards closed and the ejection fields of Upstream
	closed  bool
	logs    sync.WaitGroup
}

// NewSet returns an empty Set.
func NewSet(cfg Config) (*Set, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Set{
		cfg: cfg, start: time.Now(), pools: map[string]*Pool{}, view: state.NewView(),
		leaving: map[*Upstream]bool{}, resized: map[*Pool]bool{}, users: map[transportKey]int{},
		byID: map[string]*Upstream{}, transports: map[transportKey]*transport{}, pendingVetoes: map[string]veto{},
	}
	s.guards.senders = sync.OnceValue(admission.NewSenders)
	s.guards.wake = make(chan struct{}, 1)
	s.SetStickyKeys(cfg.StickyKeys)
	s.SetLease(time.Time{})
	return s, nil
}

// Growth returns the node-wide budget for the growth of HTTP/2 flow-control windows.
func (s *Set) Growth() *http2.Growth { return &s.growth }

// clock returns the monotonic time since the Set was created.
func (s *Set) clock() time.Duration { return time.Since(s.start) }

// applyFlags recomputes a backend's flags from configuration and health. If slowly is true, a backend that becomes
// usable begins its slow start.
func (s *Set) applyFlags(u *Upstream, slowly bool) {
	if u.expired {
		return
	}
	w := flagsOf(u.backend, u.pool, u.veto.down)
	if slowly && u.pool != nil && !u.Allowed(New) && allowed(w|u.flags.Load()&ownBits, New) {
		u.slowStart(time.Duration(u.pool.SlowStart)) // begin slow start first, so that no picker sees the backend at full weight
	}
	u.noteVerdict(u.backend.Verdict)
	if w&bitFailing != 0 {
		u.beginOutage(s.clock())
	}
	if u.configure(w) {
		u.forget() // the failures may be why the backend was out of service
	}
}

// updateEndpoint gives an upstream a new endpoint if its address or connection settings have changed.
func (s *Set) updateEndpoint(u *Upstream, b *state.Backend, pool *state.Pool) {
	old := u.endpoint.Load()
	key := transportKey{protocol: state.ProtocolAuto}
	if pool != nil {
		key = transportKey{protocol: pool.Protocol, tls: pool.TLS, proxy: pool.ProxyProtocol, transferKey: transferOf(pool)}
	}
	addr, err := state.ParseAddress(b.Address)
	if err != nil { // unexpected, because addresses are validated before they are stored
		s.cfg.Logger.Error("invalid backend address", "backend", b.ID, "error", err)
		s.setEndpoint(u, nil)
		return
	}
	if old != nil && old.Address == addr && old.key() == key {
		return
	}
	if old != nil && old.Address != addr {
		u.latency.reset() // the address changed, so the measurements belong to a different server
		u.forget()
		u.outage.since.Store(0)
	}
	ip, _ := netip.ParseAddr(addr.Host)
	t := s.transport(key)
	s.setEndpoint(u, &Endpoint{
		Number: u.number, Address: addr, HostPort: addr.HostPort(), IP: ip.Unmap(), Protocol: key.protocol, TLS: key.tls, Transport: t, Proxy: key.proxy, shared: t,
		transferKey: key.transferKey, KeepAlive: &s.pool(b.Pool).keepAlive,
	})
}

// flagsOf returns the bits of the flag word that come from configuration and health.
func flagsOf(b *state.Backend, pool *state.Pool, vetoed bool) uint64 {
	f := uint64(b.MaxConnections)
	if f == 0 && pool != nil {
		f = uint64(pool.MaxConnections)
	}
	f = f<<limitShift | flagsFor(state.IneligibilityOf(b, pool, vetoed))
	if pool != nil && pool.Outlier.ConsecutiveErrors > 0 {
		f |= bitWatched
	}
	if b.Verdict == state.VerdictUnknown && pool != nil && !b.PassesChecks(pool) {
		f |= bitUnchecked
	}
	if b.Backup {
		f |= bitBackup
	}
	if b.Canary.Rollout != "" {
		f |= bitCanary
	}
	return f
}

// Applied returns the log index of the last view applied.
func (s *Set) Applied() uint64 { return s.applied.Load() }

// Get returns the runtime state of a backend, or nil if it is unknown. A removed backend remains available until its
// last request has ended.
func (s *Set) Get(id string) *Upstream {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byID[id]
}

// SetLocal sets or clears this node's veto, which marks a backend as down on this node regardless of the cluster's
// health verdict. It may be called before the backend appears in a view. The veto is dropped when the backend is
// removed.
func (s *Set) SetLocal(id string, down bool, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := veto{}
	if down {
		next = veto{down: true, reason: reason, since: time.Now()}
	}
	u := s.byID[id]
	if u == nil || u.backend == nil {
		if down {
			s.pendingVetoes[id] = next
		} else {
			delete(s.pendingVetoes, id)
		}
		return
	}
	if down && u.veto.down {
		next.since = u.veto.since
	}
	u.veto = next
	s.applyFlags(u, s.warm)
	if p := u.currentPool.Load(); p != nil {
		p.dispatch(u)
	}
	s.wakeStranded()
}

// Runtime is a snapshot of a backend's state on this node, for the admin API.
type Runtime struct {
	InFlight   int64
	Routable   bool // the backend accepts new requests
	Vetoed     bool
	VetoReason string
	VetoSince  time.Time
	Latency    time.Duration // see Upstream.Latency

	Limit        int64 // maximum in-flight requests; 0 means unlimited
	Full         bool  // InFlight has reached Limit
	PassedOver   bool  // see Upstream.PassedOver
	Ejected      bool  // the backend is ejected as an outlier
	EjectedAt    time.Time
	EjectedUntil time.Time
	Ejections    int // recent ejections, which lengthen the next ejection
	// EjectionsTotal counts all ejections since this node learned of the backend.
	EjectionsTotal uint64
	Share          float64 // fraction of its weight that the backend gets; below 1 during slow start

	LastError         string // the last request error within the past hour, if any
	LastErrorAt       time.Time
	OldAddresses      string // why the resolved addresses may be stale; empty if they are current
	OldAddressesSince time.Time
}

// Runtime returns a snapshot of a backend's state, or false if the backend is unknown.
func (s *Set) Runtime(id string) (Runtime, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	u := s.byID[id]
	if u == nil {
		return Runtime{}, false
	}
	return s.runtime(u), true
}

// Protected yields a snapshot of each backend that has a connection limit or outlier detection, or is in slow start.
func (s *Set) Protected() iter.Seq2[string, Runtime] {
	return func(yield func(string, Runtime) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for id, u := range s.byID {
			w := u.flags.Load()
			if w>>limitShift == 0 && w&(bitWatched|bitEjected|bitSlow) == 0 {
				continue
			}
			if !yield(id, s.runtime(u)) {
				return
			}
		}
	}
}

func (s *Set) runtime(u *Upstream) Runtime {
	r := Runtime{
		InFlight: u.InFlight(), Routable: u.Available(New), Vetoed: u.veto.down,
		VetoReason: u.veto.reason, VetoSince: u.veto.since, Latency: u.Latency(),
		Limit: int64(u.flags.Load() >> limitShift), Full: u.Full(), PassedOver: u.PassedOver(), Share: float64(u.Share()) / FullShare,
	}
	if e := u.lastError.Load(); e != nil && s.clock()-e.at < time.Hour {
		r.LastError, r.LastErrorAt = e.String(), s.wallTime(e.at)
	}
	if ep := u.endpoint.Load(); ep != nil {
		r.OldAddresses, r.OldAddressesSince = s.cfg.Names.Old(ep.Host)
	}
	s.ejectMu.Lock()
	defer s.ejectMu.Unlock()
	r.Ejections, r.EjectionsTotal = u.ejections.count, u.ejectedTimes
	if r.Ejected = u.ejectedFrom != nil; r.Ejected {
		r.EjectedAt, r.EjectedUntil = u.ejectedAt, u.ejectedEnd
	}
	return r
}

// oncePerSecond returns true at most once per second. last records when it last returned true, as the number of whole
// seconds since the Set was created, plus one.
func (s *Set) oncePerSecond(last *atomic.Int64) bool {
	now := int64(s.clock()/time.Second) + 1
	before := last.Load()
	return now != before && last.CompareAndSwap(before, now)
}

// freeDescriptors closes all idle connections when file descriptors run low, at most once per second.
func (s *Set) freeDescriptors() {
	if s.oncePerSecond(&s.lastFreed) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		s.closeIdle()
	}
}

func (s *Set) closeIdle() {
	for _, t := range s.transports {
		t.CloseIdleConnections()
	}
}

// logNoSocket logs that this node cannot open connections, at most once per second.
func (s *Set) logNoSocket(err error) {
	if s.oncePerSecond(&s.lastNoSocketLog) {
		s.logError("cannot connect to backends: this node is out of file descriptors, ports or memory", "error", err, "open_files", int(s.cfg.Files))
	}
}

// logError logs in a goroutine, because the caller may be an event loop.
func (s *Set) logError(message string, args ...any) {
	s.ejectMu.Lock()
	defer s.ejectMu.Unlock()
	if s.closed {
		return
	}
	s.logs.Go(func() { s.cfg.Logger.Error(message, args...) })
}

// Close closes the idle connections. In-flight requests continue, but the caller must not begin new ones.
func (s *Set) Close() {
	s.ejectMu.Lock()
	s.closed = true
	s.ejectMu.Unlock()
	s.logs.Wait()
	s.mu.RLock()
	defer s.mu.RUnlock()
	s.closeIdle()
	for _, u := range s.byID {
		u.readmit(0) // stops the ejection timer
	}
}
