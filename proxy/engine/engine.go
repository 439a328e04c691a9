package engine

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/internal/graceful"
	"github.com/lbnode/lbnode/internal/handshake"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/quic"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// Shutdown stages of a loop.
const (
	stageServe = iota
	stageQuiet // listeners and idle connections are closed; the loop exits when its last client closes
	stageEnd
)

// Errors returned by an Engine.
var (
	// ErrStarted is returned if Start is called twice or after Shutdown.
	ErrStarted = errors.New("engine: already started or shut down")
	// ErrCutOff is returned if Shutdown had to abort requests.
	ErrCutOff = errors.New("engine: requests were cut off")
)

// Engine serves a Proxy on event loops. It implements proxy.Engine.
type Engine struct {
	cfg            Config
	responseLimits http1.Limits // size limits for response heads
	maxIdle        int
	files          fdlimit.Limit
	fds            descriptors
	memory         memoryBudget
	connect        func(ctx context.Context, network, address string) (net.Conn, error)
	newRing        func() (*ring, error)
	idleTimeout    time.Duration
	growth         *http2.Growth
	handlers       *handlerServer
	h3             *quic.Server
	h3Ports        atomic.Pointer[h3Ports] // nil until the first HTTP/3 port is opened
	h3Stopped      atomic.Bool
	nextH3Loop     atomic.Uint32 // round-robin counter that assigns HTTP/3 connections to event loops
	loops          []*loop
	connLimit      *connlimit.Limiter // limits the number of client connections
	handshakes     *handshake.Limiter
	opening        atomic.Int32  // accepted clients that have yet to reach an event loop; see open
	waitingClients atomic.Int32  // accepted clients that are waiting for an idle client to be evicted
	nextEvictor    atomic.Uint32 // round-robin counter that selects which event loop is asked first to evict a client
	draining       atomic.Bool
	lastAcceptLog  atomic.Int64 // Unix time at which an accept error was last logged
	total          *stats.Handle
	habits         habits
	recorder       proxy.Recorder
	sampler        *proxy.Sampler // nil if tracing is off
	ctx            context.Context
	cancel         context.CancelFunc
	wg             sync.WaitGroup // goroutines that accept, dial and run TLS handshakes
	stopOnce       sync.Once
	result         error

	mu       sync.Mutex // guards the fields below
	started  bool
	stopping bool // the engine has stopped accepting connections
	bindings []*binding
	replaced []*binding // closing; see phaseOut
}

var _ proxy.Engine = (*Engine)(nil)

// New returns an Engine. It does not listen until Start is called.
func New(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Loops == 0 {
		cfg.Loops = max(runtime.GOMAXPROCS(0)-1, 1)
	}
	cfg.Portable = cfg.Portable || !hasEpoll
	if cfg.TLS == nil {
		cfg.TLS = &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"},
			GetCertificate: cfg.Certificate, DynamicRecordSizingDisabled: true,
		}
	}
	up := cfg.Proxy.Upstream()
	e := &Engine{
		cfg: cfg, connLimit: connlimit.New(cfg.Limits.Conns, cfg.Limits.ClientConns), handlers: newHandlerServer(cfg),
		responseLimits: http1.ResponseLimits(min(int(up.MaxHeaderBytes), readSize/2)),
		total:          cfg.Proxy.Stats().Total(), recorder: cfg.Proxy.Recorder(), sampler: cfg.Proxy.Sampler(),
		maxIdle: max(up.MaxIdlePerBackend/cfg.Loops, 1), idleTimeout: up.IdleTimeout, files: up.Files,
		growth: cfg.Proxy.Set().Growth(), handshakes: handshake.NewLimiter(),
	}
	e.fds.budget, e.connect = descriptorBudget(up.Files, cfg), up.Names.Dialer(&net.Dialer{ControlContext: e.checkDial()})
	e.newRing = func() (*ring, error) { return newRing(sendRecv) }
	if cfg.PlainCalls {
		e.newRing = func() (*ring, error) { return nil, errPlainCalls }
	}
	e.memory.queues.measure = cgroupQueues
	e.h3 = e.newH3Server()
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e, nil
}

// Start implements proxy.Engine.
func (e *Engine) Start() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.started {
		return ErrStarted
	}
	if err := e.bind(); err != nil {
		return err
	}
	e.started = true
	e.announcePorts()
	e.logSocketBackEnd()
	for _, l := range e.loops {
		go l.run() // shutdown waits for this goroutine through l.done
	}
	for _, b := range e.bindings {
		e.startAccepting(b)
	}
	return nil
}

// errPlainCalls is the reason logged when Config.PlainCalls disables io_uring.
var errPlainCalls = errors.New("disabled by configuration")

// logSocketBackEnd logs which socket back end is in use and whether io_uring is available.
func (e *Engine) logSocketBackEnd() {
	if e.cfg.Portable {
		e.cfg.Logger.Info("the proxy uses portable sockets", "loops", len(e.loops))
		return
	}
	rings, reason := 0, error(nil)
	for _, l := range e.loops {
		if l.calls.noRing == nil {
			rings++
		} else {
			reason = l.calls.noRing
		}
	}
	if reason == nil {
		e.cfg.Logger.Info("the proxy uses epoll with io_uring", "loops", len(e.loops))
		return
	}
	e.cfg.Logger.Info("the proxy uses epoll without io_uring, so small requests cost more CPU", "loops", len(e.loops), "with_io_uring", rings, "reason", reason)
}

// bind creates the loops and listeners. On error, it closes everything that it has created.
func (e *Engine) bind() (err error) {
	defer func() {
		if err == nil {
			return
		}
		for _, l := range e.loops {
			l.closeListeners()
			l.cleanup()
		}
		for _, ln := range e.listeners() {
			ln.Close()
		}
		e.loops, e.bindings = nil, nil
	}()
	for i := range e.cfg.Loops {
		l, err := newLoop(e, i)
		if err != nil {
			return fmt.Errorf("engine: create event loop: %w", err)
		}
		e.loops = append(e.loops, l)
	}
	if err := e.bindPlain(); err != nil {
		return err
	}
	return e.listenAll(e.cfg.TLSAddrs, ports.HTTPS)
}

// bindPlain creates the plaintext listeners.
func (e *Engine) bindPlain() error {
	if e.cfg.Portable {
		return e.listenAll(e.cfg.Addrs, ports.HTTP)
	}
	for _, addr := range e.cfg.Addrs {
		if err := e.listen(addr); err != nil {
			return err
		}
	}
	return nil
}

// Addrs implements proxy.Engine.
func (e *Engine) Addrs() []net.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.addrsOf(ports.HTTP)
}

// TLSAddrs implements proxy.Engine.
func (e *Engine) TLSAddrs() []net.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.addrsOf(ports.HTTPS)
}

// CutOff implements proxy.Engine.
func (e *Engine) CutOff(backendID string) {
	e.eachLoop(func(l *loop) { l.cutOff(backendID) })
}

// cutOff aborts the exchanges that use the given backend.
func (l *loop) cutOff(backendID string) {
	var all []*exchange
	add := func(e *exchange) {
		if e != nil && !e.servedLocally() && e.attempt.Upstream.ID() == backendID {
			all = append(all, e)
		}
	}
	for bc := range l.backends.conns {
		add(bc.ex)
		if bc.h2 != nil {
			for s := range bc.h2.streams.all {
				add(s.back.backend.ex)
			}
		}
	}
	for _, p := range l.backends.groups {
		for s := p.waiting.first; s != nil; s = s.nextQueued {
			add(s.back.backend.ex)
		}
	}
	for c := range l.clients {
		for _, p := range c.pins.All() {
			if p.Upstream.ID() == backendID {
				for _, e := range p.Conn.waiting {
					add(e)
				}
				if p.Conn.idle != nil {
					p.Conn.idle.close()
				}
			}
		}
	}
	for _, e := range all { // safe: aborting one exchange never ends another exchange in the slice
		if e.tunnel.active && e.relay == nil {
			e.tunnel.close(upstream.OK)
		} else {
			e.fail(upstream.DrainClosed, upstream.ErrDrained)
		}
	}
}

// Shutdown implements proxy.Engine. Idle connections stay open for Limits.QuietTime, or longer while TLS handshakes
// are queued. Repeated calls return the result of the first.
func (e *Engine) Shutdown(ctx context.Context) error {
	e.stopOnce.Do(func() { e.result = e.stop(ctx) })
	return e.result
}

func (e *Engine) stop(ctx context.Context) error {
	e.h3Stopped.Store(true) // before Drain sends GOAWAY, so that an HTTP/3 client does not reconnect to the closing port
	e.Drain()
	e.mu.Lock()
	running := e.started
	e.started, e.stopping = true, true
	loops, listeners := e.loops, e.listeners()
	e.mu.Unlock()
	if !running {
		e.cancel()
		return nil
	}
	for _, ln := range listeners {
		graceful.StopAccepting(ln)
	}
	e.eachLoop((*loop).stopAccepting)
	h3Done := make(chan error, 1)
	go func() { h3Done <- e.StopHTTP3(ctx) }()
	handshaking := e.waitQuietTime(ctx)
	for _, ln := range listeners {
		ln.Close()
	}
	for handshaking { // ends with the queue of handshakes, because no new connections arrive
		handshaking = e.waitQuietTime(ctx)
	}
	e.eachLoop((*loop).beginShutdown)
	var cut error
	for _, l := range loops {
		select {
		case <-l.done:
		case <-ctx.Done():
			cut = ctx.Err()
			l.post(func() { l.stage = stageEnd })
			<-l.done
		}
	}
	e.cancel()
	if err := <-h3Done; err != nil {
		cut = err
	}
	for _, l := range loops {
		if err := l.net.Wait(ctx); err != nil {
			cut = err
		}
	}
	e.handlers.wait()
	e.wg.Wait()
	if cut != nil {
		return fmt.Errorf("%w: %w", ErrCutOff, cut)
	}
	return nil
}

// waitQuietTime waits for Limits.QuietTime, and reports whether TLS handshakes used the CPU during that time. Their
// clients have yet to send a request. It returns false as soon as ctx is done.
func (e *Engine) waitQuietTime(ctx context.Context) (handshaking bool) {
	active := e.handshakes.Watch()
	select {
	case <-time.After(e.cfg.Limits.QuietTime):
		return active()
	case <-ctx.Done():
		return false
	}
}

// beginShutdown closes the listeners and idle connections. The loop ends when its last client is closed.
func (l *loop) beginShutdown() {
	l.closeListeners()
	l.stage = stageQuiet
	for c := range l.clients {
		if c.h2 != nil {
			if c.h2.goAway == goAwayNone { // no request has arrived yet, but one may be in transit
				c.h2.sendFirstGoAway()
			} else {
				c.h2.sendFinalGoAway()
			}
			continue
		}
		if c.state == stateIdle || c.state == stateLinger || c.state == stateHead && len(c.in) == 0 {
			c.close()
		}
	}
	for bc := range l.backends.conns {
		if bc.ex == nil && (bc.h2 == nil || bc.h2.streams.n == 0 && bc.h2.group.waiting.n == 0) {
			bc.close()
		}
	}
	l.endIfQuiet()
}

// logAcceptError logs a failed accept, at most once per second.
func (e *Engine) logAcceptError(err error) {
	now := time.Now().Unix()
	if last := e.lastAcceptLog.Load(); now == last || !e.lastAcceptLog.CompareAndSwap(last, now) {
		return
	}
	e.wg.Go(func() { e.cfg.Logger.Error("accept failed", "error", err, "retry_in", acceptRetry) })
}
