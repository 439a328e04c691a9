//go:build linux

package engine

import (
	"context"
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
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/portable"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// Stages of a loop's life.
const (
	stageServe = iota
	stageQuiet // accepts nothing new, closes what is idle, ends when nothing is left
	stageEnd
)

// Errors of an Engine.
var (
	// ErrStarted says that Start was called twice, or after Shutdown.
	ErrStarted = errors.New("engine: engine was started or shut down before")
	// ErrCutOff says that Shutdown had to break off requests.
	ErrCutOff = errors.New("engine: requests were cut off")
)

// Engine serves a Proxy by event loops. It implements proxy.Engine.
type Engine struct {
	cfg         Config
	answer      http1.Limits // of response heads
	plain       bool         // backends are dialled by the system, so loops may
	maxIdle     int
	files       fdlimit.Limit
	connect     func(ctx context.Context, network, address string) (net.Conn, error)
	newRing     func() (*ring, error)
	idleTimeout time.Duration
	growth      *http2.Growth
	portable    *portable.Engine
	loops       []*loop
	door        *connlimit.Limiter // counts client connections, those of portable too
	handshakes  *handshake.Limiter
	seekers     atomic.Int32  // new clients that wait for a place
	asked       atomic.Uint32 // which loop was asked for one first
	draining    atomic.Bool
	lastWord    atomic.Int64 // second of the last complaint
	total       *stats.Handle
	log         proxy.AccessLog // nil = none
	ctx         context.Context
	cancel      context.CancelFunc
	wg          sync.WaitGroup // TLS listeners, handshakes, hand-overs
	stopOnce    sync.Once
	result      error

	mu      sync.Mutex // guards the rest
	started bool
	plains  []net.Addr
	secures []*listen.Listener
}

var _ proxy.Engine = (*Engine)(nil)

// New makes an engine. It listens only once it is started.
func New(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Loops == 0 {
		cfg.Loops = max(runtime.GOMAXPROCS(0)-1, 1)
	}
	d := connlimit.New(cfg.Limits.Conns, cfg.Limits.ClientConns)
	p, err := portable.New(portable.Config{
		Door: d, Proxy: cfg.Proxy, Certificate: cfg.Certificate, TLS: cfg.TLS, ProxyFrom: cfg.ProxyFrom, Limits: cfg.Limits.Limits, Logger: cfg.Logger,
	})
	if err != nil {
		return nil, err
	}
	up := cfg.Proxy.Upstream()
	e := &Engine{
		cfg: cfg, portable: p, door: d, answer: http1.AnswerLimits(min(int(up.MaxHeaderBytes), readSize/2)), plain: up.Dial == nil,
		total: cfg.Proxy.Stats().Total(), log: cfg.Proxy.AccessLog(), maxIdle: max(up.MaxIdlePerBackend/cfg.Loops, 1), idleTimeout: up.IdleTimeout, files: up.Files,
		connect: up.Names.Dialer(&net.Dialer{}), growth: cfg.Proxy.Set().Growth(), handshakes: handshake.NewLimiter(),
	}
	e.newRing = func() (*ring, error) { return newRing(sendRecv) }
	if cfg.PlainCalls {
		e.newRing = func() (*ring, error) { return nil, errPlainCalls }
	}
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
	e.introduce()
	for _, l := range e.loops {
		go l.run() // waited for by stop
	}
	for _, ln := range e.secures {
		e.wg.Go(func() { e.acceptTLS(ln) })
	}
	return nil
}

// errPlainCalls is why there is no io_uring if nobody wants it.
var errPlainCalls = errors.New("not wanted")

// introduce says what the engine uses of the kernel.
func (e *Engine) introduce() {
	rings, reason := 0, error(nil)
	for _, l := range e.loops {
		if l.noRing == nil {
			rings++
		} else {
			reason = l.noRing
		}
	}
	if reason == nil {
		e.cfg.Logger.Info("event loops serve HTTP, with io_uring", "loops", len(e.loops))
		return
	}
	e.cfg.Logger.Info("event loops serve HTTP; without io_uring, small messages cost more CPU", "loops", len(e.loops), "with_io_uring", rings, "reason", reason)
}

// bind makes loops and listeners, or nothing.
func (e *Engine) bind() (err error) {
	var undo []func()
	defer func() {
		if err != nil {
			for _, f := range undo {
				f()
			}
			e.loops, e.plains, e.secures = nil, nil, nil
		}
	}()
	for i := range e.cfg.Loops {
		l, err := newLoop(e, i)
		if err != nil {
			return fmt.Errorf("engine: make event loop: %w", err)
		}
		e.loops = append(e.loops, l)
		undo = append(undo, l.closeListeners, l.cleanup)
	}
	for _, a := range e.cfg.Addrs {
		bound, err := e.listen(a)
		if err != nil {
			return err
		}
		e.plains = append(e.plains, bound)
	}
	lc := e.listenConfig()
	for _, a := range e.cfg.TLSAddrs {
		sockets, err := lc.Listen(a)
		if err != nil {
			return fmt.Errorf("engine: listen on %s: %w", a, err)
		}
		for _, ln := range sockets {
			e.secures = append(e.secures, ln)
			undo = append(undo, func() { ln.Close() })
		}
	}
	return e.portable.Start()
}

// Addrs implements proxy.Engine.
func (e *Engine) Addrs() []net.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	return append([]net.Addr(nil), e.plains...)
}

// TLSAddrs implements proxy.Engine.
func (e *Engine) TLSAddrs() []net.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	var out []net.Addr
	for _, ln := range e.secures {
		if len(out) == 0 || out[len(out)-1].String() != ln.Addr().String() { // several sockets may have one address
			out = append(out, ln.Addr())
		}
	}
	return out
}

// Drain implements proxy.Engine: every answer from now on closes its connection.
func (e *Engine) Drain() {
	e.draining.Store(true)
	e.portable.Drain()
	e.mu.Lock()
	loops := e.loops
	e.mu.Unlock()
	for _, l := range loops {
		l.post(l.drainH2)
	}
}

// Undrain implements proxy.Engine.
func (e *Engine) Undrain() {
	e.draining.Store(false)
	e.portable.Undrain()
}

// CutOff implements proxy.Engine.
func (e *Engine) CutOff(backendID string) {
	e.mu.Lock()
	loops := e.loops
	e.mu.Unlock()
	for _, l := range loops {
		l.post(func() { l.cutOff(backendID) })
	}
	e.portable.CutOff(backendID)
}

// cutOff ends the exchanges that are with a backend.
func (l *loop) cutOff(backendID string) {
	var all []*exchange
	add := func(e *exchange) {
		if e != nil && e.at.Upstream.ID() == backendID {
			all = append(all, e)
		}
	}
	for u := range l.servers {
		add(u.e)
		if u.h2 != nil {
			for _, us := range u.h2.tab {
				for ; us != nil; us = us.next {
					add(us.u.e)
				}
			}
		}
	}
	for _, p := range l.ups {
		for us := p.first; us != nil; us = us.after {
			add(us.u.e)
		}
	}
	for c := range l.clients {
		for _, p := range c.pins.All() {
			if p.Upstream.ID() == backendID {
				for _, e := range p.Conn.waiting {
					add(e)
				}
				if p.Conn.idle != nil {
					l.closeServer(p.Conn.idle)
				}
			}
		}
	}
	for _, e := range all { // ending one touches no other
		if e.tunnel {
			l.endTunnel(e, upstream.OK)
		} else {
			l.fail(e, upstream.DrainClosed, upstream.ErrDrained)
		}
	}
}

// Shutdown implements proxy.Engine. Connections that are idle stay open for Limits.QuietTime more. Repeated
// calls return the result of the first.
func (e *Engine) Shutdown(ctx context.Context) error {
	e.stopOnce.Do(func() { e.result = e.stop(ctx) })
	return e.result
}

func (e *Engine) stop(ctx context.Context) error {
	e.Drain()
	e.mu.Lock()
	running := e.started
	e.started = true
	loops, secures := e.loops, e.secures
	e.mu.Unlock()
	if !running {
		e.cancel()
		return e.portable.Shutdown(ctx)
	}
	for _, ln := range secures {
		graceful.StopAccepting(ln)
	}
	each := func(f func(*loop)) {
		for _, l := range loops {
			l.post(func() { f(l) })
		}
	}
	each((*loop).lastCall)
	quiet := time.NewTimer(e.cfg.Limits.QuietTime)
	defer quiet.Stop()
	select {
	case <-quiet.C:
	case <-ctx.Done():
	}
	for _, ln := range secures {
		ln.Close()
	}
	each((*loop).quieten)
	cut := 0
	for _, l := range loops {
		select {
		case <-l.done:
		case <-ctx.Done():
			cut++
			l.post(func() { l.stage = stageEnd })
			<-l.done
		}
	}
	e.cancel()
	err := e.portable.Shutdown(ctx)
	e.wg.Wait()
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrCutOff, err)
	case cut > 0:
		return fmt.Errorf("%w: %w", ErrCutOff, ctx.Err())
	}
	return nil
}

// quieten closes listeners and what is idle; the loop ends when nothing is left.
func (l *loop) quieten() {
	l.closeListeners()
	l.stage = stageQuiet
	for c := range l.clients {
		if c.h2 != nil {
			if c.h2.away == awayNo { // has had no request, but one may be on its way
				l.warnAway(c)
			} else {
				l.finalAway(c)
			}
			continue
		}
		if c.state == stIdle || c.state == stLinger || c.state == stHead && len(c.in) == 0 {
			l.closeClient(c)
		}
	}
	for u := range l.servers {
		if u.e == nil && (u.h2 == nil || u.h2.n == 0 && u.h2.pool.first == nil) {
			l.closeServer(u)
		}
	}
	if len(l.clients) == 0 {
		l.idle()
	}
}

// idle ends a loop that is shut down and has no clients any more.
func (l *loop) idle() { l.stage = stageEnd }

// complain logs a failed accept, at most once a second.
func (e *Engine) complain(err error) {
	now := time.Now().Unix()
	if last := e.lastWord.Load(); now == last || !e.lastWord.CompareAndSwap(last, now) {
		return
	}
	e.wg.Go(func() { e.cfg.Logger.Error("accept failed", "error", err, "retry_in", acceptRetry) })
}
