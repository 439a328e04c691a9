package portable

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/graceful"
	"github.com/lbnode/lbnode/internal/handshake"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/internal/h2wrap"
	"github.com/lbnode/lbnode/stats"
)

const (
	// h2Idle and h2Ping find HTTP/2 clients that vanished without a word.
	h2Idle = 30 * time.Second
	h2Ping = 15 * time.Second
	// cutOff is how long Shutdown waits for handlers after it has cut their connections.
	cutOff = 5 * time.Second
)

// Errors of an Engine.
var (
	// ErrStarted says that Start was called twice, or after Shutdown.
	ErrStarted = errors.New("portable: engine was started or shut down before")
	// ErrCutOff says that Shutdown had to break off requests.
	ErrCutOff = errors.New("portable: requests were cut off")
)

// Engine serves a Proxy by net/http. It implements proxy.Engine.
type Engine struct {
	*Handler
	cfg      Config
	total    *stats.Handle
	server   *http.Server
	cancel   context.CancelFunc // of the base context of all requests
	draining atomic.Bool
	hurry    atomic.Bool        // connections are cut off
	handed   *handed            // connections that another engine accepted
	door     *connlimit.Limiter // of client connections
	limiter  *handshake.Limiter
	open     openConns
	growth   *http2.Growth
	opensH2  bool           // net/http calls openH2
	active   atomic.Int64   // requests and tunnels
	wake     chan struct{}  // cap 1; written when active falls to 0 while draining
	serving  sync.WaitGroup // the Serve loops

	stopOnce sync.Once
	result   error // of Shutdown

	mu      sync.Mutex // guards the rest
	started bool
	bound   []*listen.Listener // what plain and secure stand on
	plain   []net.Listener
	secure  []net.Listener
}

var _ proxy.Engine = (*Engine)(nil)

// New makes an engine. It listens only once it is started.
func New(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	base, cancel := context.WithCancel(context.Background())
	e := &Engine{Handler: NewHandler(cfg.Proxy), cfg: cfg, total: cfg.Proxy.Stats().Total(), cancel: cancel, wake: make(chan struct{}, 1), door: cfg.Door}
	e.limiter = handshake.NewLimiter()
	e.growth = cfg.Proxy.Set().Growth()
	if e.door == nil {
		e.door = connlimit.New(cfg.Limits.Conns, cfg.Limits.ClientConns)
	}
	e.handed = newHanded(e)
	e.open.start, e.open.all = time.Now(), map[*countedConn]struct{}{}
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	e.server = &http.Server{
		Handler:           http.HandlerFunc(e.serve),
		ReadHeaderTimeout: cfg.Limits.HeadTimeout,
		IdleTimeout:       cfg.Limits.IdleTimeout,
		MaxHeaderBytes:    cfg.Limits.Head.Head,
		Protocols:         &protocols,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams:          cfg.Limits.Streams,
			MaxReadFrameSize:              maxFrame,
			MaxReceiveBufferPerConnection: windowMost + windowSpare,
			MaxReceiveBufferPerStream:     windowMost,
			SendPingTimeout:               h2Idle,
			PingTimeout:                   h2Ping,
			CountError:                    e.countH2,
		},
		ErrorLog:    log.New(&errorLog{cfg.Logger}, "", 0),
		BaseContext: func(net.Listener) context.Context { return base },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			ctx = context.WithValue(ctx, connKey{}, c)
			if g, ok := c.(Guarded); ok {
				ctx = WithGuarded(ctx, g)
			}
			if counted := countedOf(c); counted != nil {
				ctx = context.WithValue(WithPins(ctx, &counted.pins), countedKey{}, counted)
			}
			if h, ok := c.(interface{ randomNumber() uint64 }); ok {
				ctx = WithRandom(ctx, h.randomNumber())
			}
			return ctx
		},
		ConnState:                    e.open.changed,
		DisableGeneralOptionsHandler: true,
	}
	e.opensH2 = h2wrap.Server(e.server, e.openH2)
	return e, nil
}

// Start binds all listeners and serves them.
func (e *Engine) Start() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.started {
		return ErrStarted
	}
	var bound []*listen.Listener
	lc := listen.Config{Virtual: e.cfg.Virtual, Given: e.cfg.Given, Logger: e.cfg.Logger}
	bind := func(addrs []string) ([]net.Listener, error) {
		var out []net.Listener
		for _, a := range addrs {
			ls, err := lc.Listen(a)
			if err != nil {
				return nil, fmt.Errorf("portable: listen on %s: %w", a, err)
			}
			for _, l := range ls {
				bound, out = append(bound, l), append(out, l)
			}
		}
		return out, nil
	}
	if len(e.cfg.Addrs)+len(e.cfg.TLSAddrs) > 0 { // else another engine hands connections over
		e.cfg.Logger.Info("the portable engine serves HTTP, by net/http")
	}
	plain, err := bind(e.cfg.Addrs)
	var secure []net.Listener
	if err == nil {
		secure, err = bind(e.cfg.TLSAddrs)
	}
	if err != nil {
		for _, l := range bound {
			l.Close()
		}
		return err
	}
	e.started, e.bound = true, bound
	for i, l := range plain {
		plain[i] = &plainListener{l, e}
		if len(e.cfg.ProxyFrom) > 0 {
			plain[i] = newReadyListener(l, e, nil) // net/http wants to know the client before it reads
		}
	}
	for i, l := range secure {
		secure[i] = newReadyListener(l, e, e.tlsConfig())
	}
	e.plain, e.secure = plain, secure
	for _, l := range append(append(plain[:len(plain):len(plain)], secure...), e.handed) {
		e.serving.Go(func() {
			if err := e.server.Serve(l); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
				e.cfg.Logger.Error("listener stopped", "addr", l.Addr().String(), "error", err)
			}
		})
	}
	return nil
}

// Addrs implements proxy.Engine.
func (e *Engine) Addrs() []net.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	return addrs(e.plain)
}

// TLSAddrs implements proxy.Engine.
func (e *Engine) TLSAddrs() []net.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	return addrs(e.secure)
}

func addrs(list []net.Listener) []net.Addr {
	out := make([]net.Addr, len(list))
	for i, l := range list {
		out[i] = l.Addr()
	}
	// An event loop engine had several sockets for one address.
	return slices.CompactFunc(out, func(a, b net.Addr) bool { return a.String() == b.String() })
}

// Sockets implements proxy.Engine.
func (e *Engine) Sockets() ([]*os.File, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return listen.Files(e.bound)
}

// HandOver implements proxy.Engine.
func (e *Engine) HandOver(ctx context.Context) error {
	e.mu.Lock()
	for _, l := range e.bound {
		l.Share()
	}
	e.mu.Unlock()
	return e.Shutdown(ctx)
}

// ServeHTTP serves one request, which may become a tunnel. Another engine may call it for a request that it has
// read from a connection of its own.
func (e *Engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.active.Add(1)
	defer e.leave()
	if e.draining.Load() {
		// HTTP/1.1 closes after this answer; for HTTP/2 net/http makes a GOAWAY of it.
		w.Header().Set("Connection", "close")
	}
	e.Handler.ServeHTTP(w, r)
}

// leave counts a request out. Draining is set before anybody waits, so no wake-up is lost.
func (e *Engine) leave() {
	if e.active.Add(-1) == 0 && e.draining.Load() {
		select {
		case e.wake <- struct{}{}:
		default:
		}
	}
}

// wait waits until no request and no tunnel is left.
func (e *Engine) wait(ctx context.Context) error {
	for e.active.Load() > 0 {
		select {
		case <-e.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Drain implements proxy.Engine: every answer from now on closes its connection (HTTP/2: after the requests
// that are open). Connections are still accepted.
func (e *Engine) Drain() { e.draining.Store(true) }

// Undrain implements proxy.Engine.
func (e *Engine) Undrain() { e.draining.Store(false) }

// CutOff implements proxy.Engine.
func (e *Engine) CutOff(backendID string) { e.cfg.Proxy.Set().CutOff(backendID) }

// Shutdown implements proxy.Engine. Connections that are idle stay open for Limits.QuietTime more. Repeated
// calls return the result of the first.
func (e *Engine) Shutdown(ctx context.Context) error {
	e.stopOnce.Do(func() { e.result = e.stop(ctx) })
	return e.result
}

func (e *Engine) stop(ctx context.Context) error {
	e.Drain()
	e.mu.Lock()
	e.started = true
	bound, listeners := e.bound, append(append(e.plain[:len(e.plain):len(e.plain)], e.secure...), e.handed)
	e.mu.Unlock()
	for _, l := range bound {
		graceful.StopAccepting(l)
	}
	if len(bound) > 0 {
		quiet := time.NewTimer(e.cfg.Limits.QuietTime)
		defer quiet.Stop()
		select {
		case <-quiet.C:
		case <-ctx.Done():
		}
	}
	for _, l := range listeners {
		_ = l.Close() // only fails if it is closed already
	}
	e.serving.Wait()
	err := e.server.Shutdown(ctx)
	if err == nil {
		err = e.wait(ctx) // net/http does not wait for connections that it has handed over
	}
	e.cancel()
	if err == nil {
		return nil
	}
	e.hurry.Store(true)
	_ = e.server.Close() // the listeners, which it would complain about, are closed
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), cutOff)
	defer cancel()
	if e.wait(end) != nil {
		e.cfg.Logger.Error("requests did not end after their connections were cut")
	}
	return fmt.Errorf("%w: %w", ErrCutOff, err)
}

// countH2 counts the connections that net/http closes because their clients make work without use. It gives the code of
// each error of HTTP/2 within a name of its own.
func (e *Engine) countH2(name string) {
	if strings.HasPrefix(name, "conn_ENHANCE_YOUR_CALM") {
		e.total.Count(stats.HTTP2Flood)
	}
}

// errorLog gives net/http's messages to the logger. Nearly all are about what clients do and are of no use
// to an operator.
type errorLog struct{ logger *slog.Logger }

func (l *errorLog) Write(p []byte) (int, error) {
	msg := strings.TrimSpace(string(p))
	level := slog.LevelDebug
	if strings.Contains(msg, "Accept error") || strings.Contains(msg, "panic serving") {
		level = slog.LevelError
	}
	l.logger.Log(context.Background(), level, "http server", "message", msg)
	return len(p), nil
}
