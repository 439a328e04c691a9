package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/textfile"
)

const (
	callTimeout = 20 * time.Second // time limit for one API call, including retries
	settle      = 200 * time.Millisecond
	idlePause   = time.Second
)

// ErrNotIdle means that the server did not become idle before the drain timeout.
var ErrNotIdle = errors.New("the server is not idle")

// Agent registers one server with the cluster, reports its load and drains it.
type Agent struct {
	cfg      Config
	balancer Balancer
	source   Source
	log      *slog.Logger
	changed  chan struct{} // signaled when the server's load changes; capacity 1
	shutdown func(context.Context) bool
	close    func() // closes idle connections

	id   string // ID of this server's backend in the cluster
	lost bool   // whether the last load report to the cluster failed

	unknown bool // the last attempt to read the load failed
}

// New reads the server's properties and returns an Agent. It does not connect to anything.
func New(cfg Config, version string, log *slog.Logger) (*Agent, error) {
	a := &Agent{cfg: cfg, log: log, changed: make(chan struct{}, 1), shutdown: systemStops}
	for _, file := range []string{cfg.TokenFile, cfg.JWTSecret} {
		if file != "" && textfile.Exposed(file) {
			log.Warn("a secret file is readable by every user on this host; run chmod 600 on it", "file", file)
		}
	}
	bbb, err := readServer(cfg)
	if err != nil {
		return nil, err
	}
	a.source = newSource(cfg, bbb, log)
	a.balancer, a.close, err = newBalancer(cfg, bbb, version)
	return a, err
}

// readServer reads the BigBlueButton settings. It returns nil if this is not a BigBlueButton server.
func readServer(cfg Config) (*Server, error) {
	if cfg.BBB == Off {
		return nil, nil
	}
	p, err := ReadProperties(cfg.Properties)
	if errors.Is(err, fs.ErrNotExist) && cfg.BBB == Auto {
		if cfg.Backend == "" {
			return nil, errors.New("--backend is required, because no BigBlueButton properties were found (--properties); set it to this server's backend id or address")
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("--properties: %w", err)
	}
	s, err := p.Server()
	if err != nil {
		return nil, fmt.Errorf("--properties: %w", err)
	}
	if cfg.Redis != "" {
		s.Redis = cfg.Redis
	}
	return &s, nil
}

func newSource(cfg Config, bbb *Server, log *slog.Logger) Source {
	web := &http.Client{Timeout: pollTimeout, Transport: http.DefaultTransport.(*http.Transport).Clone()}
	switch {
	case cfg.LoadURL != "":
		return urlSource{url: cfg.LoadURL, http: web}
	case cfg.LoadAverage:
		return averageSource{file: "/proc/loadavg", cpus: runtime.NumCPU()}
	case bbb != nil:
		return &bbbSource{server: *bbb, every: cfg.Poll, http: web, log: log, now: time.Now}
	}
	return presenceSource{}
}

func newBalancer(cfg Config, bbb *Server, version string) (_ Balancer, closer func(), _ error) {
	token := cfg.Token
	if cfg.JWTSecret != "" {
		secret, err := textfile.Secret(cfg.JWTSecret)
		if err != nil {
			return nil, nil, fmt.Errorf("--jwt-secret-file: %w", err)
		}
		if token, err = mintJWT([]byte(secret), cfg.Ref, time.Now()); err != nil {
			return nil, nil, err
		}
	}
	c, err := newClient(cfg, token, version)
	if err != nil {
		return nil, nil, err
	}
	switch {
	case !isJWT(token):
		return &native{c: c, cfg: cfg, bbb: bbb}, c.Close, nil
	case bbb == nil:
		return nil, nil, errors.New("a b3scale JWT works only for BigBlueButton servers, but no properties were found (--properties)")
	}
	return &b3scale{c: c, cfg: cfg, bbb: *bbb}, c.Close, nil
}

// Run reports the server's load until ctx is canceled, and then drains the server if configured to. If the drain does
// not finish, the error wraps [ErrNotIdle].
func (a *Agent) Run(ctx context.Context) error {
	defer a.close()
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	var loops sync.WaitGroup
	defer loops.Wait()
	defer stop()
	if err := a.register(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	if err := a.undoDrain(ctx); err != nil {
		return err
	}
	loops.Go(func() { a.source.Run(work, a.loadChanged) })
	if err := a.report(ctx); err != nil {
		return err
	}
	return a.end(work)
}

// loadChanged wakes the reporting loop after the load has changed.
func (a *Agent) loadChanged() {
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// isTemporary reports whether an API call that failed with err may succeed if it is retried.
func isTemporary(err error) bool {
	return errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrNoLeader) || errors.Is(err, client.ErrOutcomeUnknown)
}

// register finds or creates the backend, retrying for as long as the cluster is unreachable.
func (a *Agent) register(ctx context.Context) error {
	for attempt := 0; ; attempt++ {
		b, err := a.balancer.Find(ctx)
		switch {
		case err == nil:
			a.id = b.ID
			a.log.Info("registered with the cluster", "backend", b.ID, "admin_state", b.AdminState)
			return nil
		case ctx.Err() != nil:
			return nil
		case !isTemporary(err):
			return err
		}
		a.log.Warn("cannot reach the cluster; retrying", "error", err)
		if !sleep(ctx, backoff(attempt, rand.Float64())) {
			return nil
		}
	}
}

// report sends the load to the cluster periodically until ctx is canceled.
func (a *Agent) report(ctx context.Context) error {
	failures := 0
	for {
		err := a.reportOnce(ctx)
		pause := time.Duration(float64(a.cfg.Interval) * (0.9 + 0.2*rand.Float64()))
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, client.ErrNotFound): // the backend was deleted, so register it again
			if err := a.register(ctx); err != nil {
				return err
			}
		case err != nil:
			pause = max(pause, backoff(failures, rand.Float64()))
			failures++
		default:
			failures = 0
		}
		if !a.pause(ctx, pause, failures == 0) {
			return nil
		}
	}
}

// pause waits for the duration d. If early is set, a load change ends the wait after only a brief delay, which combines
// a burst of changes into one report. pause returns false if ctx is canceled.
func (a *Agent) pause(ctx context.Context, d time.Duration, early bool) bool {
	var changed chan struct{}
	if early {
		changed = a.changed
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	case <-changed:
		return sleep(ctx, settle)
	}
}

func (a *Agent) reportOnce(ctx context.Context) error {
	r, err := a.source.Load(ctx)
	known := err == nil
	unknown := err != nil && !errors.Is(err, errNoLoad) && ctx.Err() == nil
	switch {
	case unknown && !a.unknown:
		a.log.Warn("cannot read the server's load; sending reports without it", "error", err)
	case !unknown && a.unknown && known:
		a.log.Info("the load is available again")
	}
	a.unknown = unknown
	err = a.balancer.Report(ctx, a.id, r, known)
	switch {
	case err != nil && !a.lost && ctx.Err() == nil:
		a.log.Warn("failed to report the load; retrying", "backend", a.id, "error", err)
	case err == nil && a.lost:
		a.log.Info("load reports succeed again", "backend", a.id)
	}
	a.lost = err != nil
	return err
}

// end runs when the agent stops, and drains the server if --on-stop requires it. The caller must not cancel the work
// context before end returns.
func (a *Agent) end(work context.Context) error {
	if a.cfg.OnStop == StopLeave || a.cfg.OnStop == StopShutdown && !a.shutdown(work) {
		a.log.Info("stopping; the server stays in service", "backend", a.id)
		return nil
	}
	ctx, cancel := context.WithTimeout(work, a.cfg.DrainTimeout)
	defer cancel()
	b, err := a.retry(ctx, func() (Backend, error) { return a.balancer.Get(ctx, a.id) })
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	if err == nil && b.AdminState == stateReady {
		if err = a.mark(); err == nil {
			a.log.Info("draining", "backend", a.id, "timeout", a.cfg.DrainTimeout)
			_, err = a.retry(ctx, func() (Backend, error) { return b, a.balancer.Admin(ctx, a.id, stateStopped) })
		}
	}
	if err != nil {
		return fmt.Errorf("%w: disabling it failed: %w", ErrNotIdle, err)
	}
	return a.waitIdle(ctx)
}

// retry retries f while it fails with a temporary error.
func (a *Agent) retry(ctx context.Context, f func() (Backend, error)) (Backend, error) {
	for attempt := 0; ; attempt++ {
		b, err := f()
		if err == nil || !isTemporary(err) || !sleep(ctx, backoff(attempt, rand.Float64())) {
			return b, err
		}
	}
}

// waitIdle waits until the server is idle, and continues to report its load meanwhile.
func (a *Agent) waitIdle(ctx context.Context) error {
	for {
		b, err := a.balancer.Get(ctx, a.id)
		if errors.Is(err, client.ErrNotFound) {
			return nil
		}
		idle := err == nil && b.Idle
		if r, lerr := a.source.Load(ctx); lerr == nil && r.BBB { // a BigBlueButton server is idle only if it also reports no meetings itself
			idle = idle && r.Meetings == 0
		}
		if idle {
			a.log.Info("the server is idle", "backend", a.id)
			return nil
		}
		_ = a.reportOnce(ctx) // reportOnce logs its own errors
		if !a.pause(ctx, idlePause, true) {
			return fmt.Errorf("%w after %s", ErrNotIdle, a.cfg.DrainTimeout)
		}
	}
}

// markerFile returns the path of the file that records that the agent disabled the server.
func (a *Agent) markerFile() string { return filepath.Join(a.cfg.StateDir, "drained") }

func (a *Agent) mark() error {
	if a.cfg.StateDir == "" {
		return nil
	}
	if err := os.WriteFile(a.markerFile(), []byte(a.id+"\n"), 0o600); err != nil {
		return fmt.Errorf("--state-dir: %w", err)
	}
	return nil
}

// undoDrain enables the server if the agent disabled it when it last stopped.
func (a *Agent) undoDrain(ctx context.Context) error {
	if a.cfg.StateDir == "" {
		return nil
	}
	b, err := os.ReadFile(a.markerFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("--state-dir: %w", err)
	}
	if strings.TrimSpace(string(b)) == a.id {
		_, err := a.retry(ctx, func() (Backend, error) { return Backend{}, a.balancer.Admin(ctx, a.id, stateReady) })
		if err != nil {
			return fmt.Errorf("enable after the drain: %w", err)
		}
		a.log.Info("re-enabled the backend after the drain", "backend", a.id)
	}
	return os.Remove(a.markerFile())
}
