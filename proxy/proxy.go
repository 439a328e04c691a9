package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/files"
	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/proxy/oidc"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/top"
	"github.com/lbnode/lbnode/stats/visits"
)

// HeaderNode is the header that identifies the node that generated a response.
const HeaderNode = reply.HeaderNode

// Observer is notified of each attempt that fails because of the backend. It is called concurrently on the request
// path and must not block.
type Observer interface {
	Outcome(backendID string, o upstream.Outcome)
}

// Engine accepts client connections and serves their requests using a Proxy.
type Engine interface {
	// Start binds all listeners and begins serving in the background. If it returns an error, no listener remains
	// bound.
	Start() error
	// Addrs and TLSAddrs return the bound addresses, in the configured order.
	Addrs() []net.Addr
	TLSAddrs() []net.Addr
	// Drain asks clients to close their connections after the current request. Requests are still served.
	Drain()
	// Undrain reverses Drain. It must not be called during or after Shutdown.
	Undrain()
	// CutOff aborts the in-flight requests and upgraded connections on a backend. It may miss requests that start
	// concurrently.
	CutOff(backendID string)
	// CutOffBlocked aborts the open requests and connections of blocked clients and of ended sessions.
	CutOffBlocked()
	// Sockets returns duplicates of the listening sockets, to be passed to another process.
	Sockets() ([]*os.File, error)
	// HandOver is like Shutdown, but leaves pending connections to another process that accepts from the same sockets.
	HandOver(ctx context.Context) error
	// Shutdown stops accepting connections and waits for in-flight requests. If ctx ends first, it aborts the remaining
	// requests and returns an error.
	Shutdown(ctx context.Context) error
}

// Config configures a Proxy.
type Config struct {
	NodeID string // appears in the responses that lbnode generates
	Logger *slog.Logger
	Stats  *stats.Registry
	// Upstream configures the connections to backends. New sets its NodeID, Logger, Stats and Observe fields.
	Upstream upstream.Config
	Observer Observer // may be nil
	// TrustedProxies lists the networks whose X-Forwarded-* and Forwarded headers are trusted, in addition to those in
	// the cluster's settings.
	TrustedProxies []netip.Prefix
	// BodyTimeout is the longest time to wait for the next part of a request body. Zero means no timeout.
	BodyTimeout time.Duration
	// BodyRate is the minimum average upload rate in bytes per second, enforced after the first 10 seconds of waiting
	// for the client. Zero means no minimum.
	BodyRate  int
	AccessLog AccessLog  // may be nil
	Requests  RequestLog // may be nil
	// RawLogPaths exempts AccessLog from the redaction of paths; see [LoggedPath].
	RawLogPaths bool
	// Sampler selects the requests whose spans are passed to Spans. Both are nil if tracing is off.
	Sampler *Sampler
	Spans   SpanLog
	// RedirectPlain redirects plaintext requests on an HTTPS port to HTTPS instead of rejecting them.
	RedirectPlain bool
	// IssuerKeysDir is the directory that keeps the keys of JWT issuers across restarts. If it is empty, they are not saved.
	IssuerKeysDir string
	// Keyring returns the cluster keys, which decrypt the secrets of providers. If it is nil, all logins at providers fail.
	Keyring func() *seal.Keyring
	// FilesDirs lists the directories below which routes may serve files. PrivatePaths are never served.
	FilesDirs, PrivatePaths []string
	// Actions, if not nil, returns extra actions for a route, in addition to those of package action.
	Actions func(*state.RouteSpec) []action.Step
	// LeadsToAPI, if not nil, reports whether a route publishes the admin API. It must not block.
	LeadsToAPI func(routeID string) bool
}

// DefaultConfig returns the default configuration. The caller must set NodeID, Logger and Stats.
func DefaultConfig() Config {
	return Config{Upstream: upstream.DefaultConfig(), BodyTimeout: time.Minute}
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.NodeID == "":
		return errors.New("proxy: config: NodeID is empty")
	case c.Logger == nil:
		return errors.New("proxy: config: Logger is nil")
	case c.Stats == nil:
		return errors.New("proxy: config: Stats is nil")
	case c.BodyTimeout < 0:
		return errors.New("proxy: config: BodyTimeout is negative")
	case (c.Sampler == nil) != (c.Spans == nil):
		return errors.New("proxy: config: Sampler and Spans must be set together")
	case c.BodyRate < 0:
		return errors.New("proxy: config: BodyRate is negative")
	}
	for _, p := range c.TrustedProxies {
		if !p.IsValid() {
			return fmt.Errorf("proxy: config: TrustedProxies contains an invalid network %q", p)
		}
	}
	return nil
}

// Proxy routes and forwards requests. It is safe for concurrent use.
type Proxy struct {
	cfg          Config
	set          *upstream.Set
	table        atomic.Pointer[route.Table] // nil before the first Update
	mounted      atomic.Pointer[map[string]http.Handler]
	visits       *visits.Log
	top          *top.Log
	start        time.Time // origin of the monotonic clock for rate limits
	mirrors      mirrors
	files        *files.Server
	workers      *workers // workers for CPU-bound tasks
	ioWorkers    *workers // workers for tasks that wait for an external service
	issuerKeys   *jwks.Store
	providers    *oidc.Providers
	headerErrors proxyHeaderErrors
	applied      appliedIndex
	buffered     atomic.Int64                     // bytes of memory reserved for buffering bodies; see ReserveBody
	blocks       atomic.Pointer[blocklist]        // nil if nothing is blocked
	trusted      atomic.Pointer[action.Addresses] // the cluster's trusted proxies, or nil
	tokens       atomic.Pointer[challenges]
	ports        atomic.Pointer[ports]      // nil before SetListeners
	inEffect     atomic.Pointer[state.View] // the newest view that compiled, or nil

	mu         sync.Mutex // guards the fields below
	compiler   *route.Compiler
	compiled   uint64      // configuration version (View.ConfigGen) of the last compilation
	failure    error       // the panic of the last compilation, or nil
	tokensView *state.View // the view from which the ACME challenge tokens and the blocks were loaded
	sticky     uint64      // version of the sticky cookie keys (Set.StickyGen) in the last compilation

	reloads reloads
}

// New returns a Proxy. It responds with 503 until the first call to Update.
func New(cfg Config) (*Proxy, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	up := cfg.Upstream
	up.NodeID = cfg.NodeID
	up.Logger, up.Stats = cfg.Logger, cfg.Stats
	if cfg.Observer != nil {
		up.Observe = cfg.Observer.Outcome
	}
	set, err := upstream.NewSet(up)
	if err != nil {
		return nil, err
	}
	p := &Proxy{cfg: cfg, set: set, compiler: route.NewCompiler(set, cfg.Stats), start: time.Now()}
	p.visits = visits.New(p.start)
	p.top = top.New(p.start)
	p.files = files.New(files.Config{Dirs: cfg.FilesDirs, Private: cfg.PrivatePaths, Logger: cfg.Logger})
	p.issuerKeys = &jwks.Store{Logger: cfg.Logger, Dir: cfg.IssuerKeysDir}
	p.providers = oidc.NewProviders(oidc.Config{Keyring: cfg.Keyring, Keys: p.issuerKeys, Log: cfg.Logger})
	p.compiler.Extend(func(env *action.Env) {
		env.More, env.Ask, env.Background, env.Keys = cfg.Actions, p.askAuthService, p.runInBackground, p.issuerKeys
		env.LeadsToAPI = cfg.LeadsToAPI
		env.Providers = p.providers
	})
	fail := func(reason any, stack []byte) {
		cfg.Logger.Error("route action panicked", "panic", reason, "stack", string(stack))
	}
	p.workers, p.ioWorkers = newWorkers(computeWorkers(), fail), newWorkers(maxWaitingTasks, fail)
	p.mounted.Store(&map[string]http.Handler{})
	return p, nil
}

// SetStickyKeys replaces the keys for sticky cookies. The first key is used for new cookies immediately, but incoming
// cookies are checked against the new keys only after the next Update. Keep the old keys in the list until then.
func (p *Proxy) SetStickyKeys(keys [][]byte) { p.set.SetStickyKeys(keys) }

// Handle registers h to serve, in place of a backend, the requests for all pools of the given kind (the pool's health
// check type). A nil h removes the handler.
//
// h receives only requests that the route has admitted, with the forwarding headers of untrusted peers removed.
// X-Forwarded-Proto is always set and can be trusted. Responses are counted in the route's statistics.
func (p *Proxy) Handle(kind string, h http.Handler) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := maps.Clone(*p.mounted.Load())
	next[kind] = h
	if h == nil {
		delete(next, kind)
	}
	p.mounted.Store(&next)
}

// Handler returns the handler that was registered with Handle for a kind of pool, or nil.
func (p *Proxy) Handler(kind string) http.Handler { return (*p.mounted.Load())[kind] }

// TakeDebits returns and clears the usage of cluster-wide rate limits that has not been sent to the other nodes yet.
func (p *Proxy) TakeDebits() []action.Debit { return p.compiler.Debits().Take() }

// DebitsDue returns a channel that is signaled when there is rate limit usage to send to the other nodes. See
// TakeDebits.
func (p *Proxy) DebitsDue() <-chan struct{} { return p.compiler.Debits().News() }

// Charge deducts the requests that another node has admitted from the local rate limits.
func (p *Proxy) Charge(list []action.Debit) { p.compiler.Debits().Charge(list, time.Since(p.start)) }

// Lockouts returns the rate limits in v that all clients share, and that have rejected many of them in the last minute.
func (p *Proxy) Lockouts(v *state.View) []action.Lockout {
	return p.compiler.Debits().Lockouts(v, time.Since(p.start))
}

// Set returns the runtime state of the backends.
func (p *Proxy) Set() *upstream.Set { return p.set }

// Table returns the current routing table, or nil before the first Update.
func (p *Proxy) Table() *route.Table { return p.table.Load() }

// Stats returns the registry in which requests are counted.
func (p *Proxy) Stats() *stats.Registry { return p.cfg.Stats }

// Close cancels background work, such as mirrored requests, and closes idle backend connections. Call it after all
// requests have finished.
func (p *Proxy) Close() {
	p.workers.close()
	p.ioWorkers.close()
	p.mirrors.close()
	p.set.Close()
	p.headerErrors.logs.Wait()
}
