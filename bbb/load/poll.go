package load

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// rescanInterval is how often the poller checks for new servers.
const rescanInterval = time.Second

// versionEvery is how often a healthy server's version is refreshed.
const versionEvery = 5 * time.Minute

// Call calls a server's API and returns the raw response. Its errors contain no URLs or secrets.
type Call func(ctx context.Context, b *state.BackendSpec, call string, p sign.Params) (doc []byte, err error)

// Poll is the result of polling one server.
type Poll struct {
	Backend string
	Index   uint64 // log index when the poll began; meetings created later may be missing from Running
	Running []Running
	Err     error
}

// Config configures a Poller.
type Config struct {
	Table   *Table
	View    func() *state.View
	Call    Call
	Root    func(ctx context.Context, b *state.BackendSpec) (doc []byte, err error) // requests a server's API root
	Timeout time.Duration                                                           // timeout for each call to a server
	Logger  *slog.Logger
	Now     func() time.Time
	Jitter  func() float64 // returns a random number in [0, 1)
	// Polled, if not nil, is called with each poll's result on the polling goroutine.
	Polled func(context.Context, Poll)
}

// Validate returns an error for the first missing or invalid field.
func (c Config) Validate() error {
	for _, f := range []struct {
		name    string
		missing bool
	}{
		{"Table", c.Table == nil},
		{"View", c.View == nil},
		{"Call", c.Call == nil},
		{"Root", c.Root == nil},
		{"Logger", c.Logger == nil},
		{"Now", c.Now == nil},
		{"Jitter", c.Jitter == nil},
	} {
		if f.missing {
			return fmt.Errorf("bbb/load: config: %s is nil", f.name)
		}
	}
	if c.Timeout <= 0 {
		return errors.New("bbb/load: config: Timeout must be positive")
	}
	return nil
}

// Poller periodically fetches the meeting list of each server. Servers are polled independently, so a slow server does
// not delay the others.
type Poller struct {
	cfg   Config
	polls sync.WaitGroup

	mu   sync.Mutex // guards the fields below
	next map[string]time.Time
	busy map[string]bool
	down map[string]bool // servers whose last poll failed, to log each outage once
	// version holds the time of each server's next version request. A failed poll deletes the entry, because the server
	// may come back upgraded.
	version map[string]time.Time
}

// NewPoller returns a Poller with the given configuration.
func NewPoller(cfg Config) (*Poller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Poller{cfg: cfg, next: map[string]time.Time{}, busy: map[string]bool{}, down: map[string]bool{}, version: map[string]time.Time{}}, nil
}

// Run polls the servers until ctx is canceled.
func (p *Poller) Run(ctx context.Context) {
	defer p.polls.Wait()
	for {
		select {
		case <-time.After(p.start(ctx)):
		case <-ctx.Done():
			return
		}
	}
}

// taskPoll names the task in reports of panics.
const taskPoll = "BigBlueButton poll"

// start begins a poll of every server that is due and not already being polled. It returns the time until it should be
// called again.
func (p *Poller) start(ctx context.Context) time.Duration {
	v, now := p.cfg.View(), p.cfg.Now()
	there := map[string]bool{}
	p.mu.Lock()
	defer p.mu.Unlock()
	for b, pool := range place.Backends(v, "") {
		if b.AdminState == state.AdminInit || b.BBB.Secret() == "" {
			continue
		}
		there[b.ID] = true
		if p.busy[b.ID] || now.Before(p.next[b.ID]) {
			continue
		}
		every := time.Duration(pool.BBB.WithDefaults().Poll)
		p.busy[b.ID] = true
		p.next[b.ID] = now.Add(every - every/10 + time.Duration(float64(every)*p.cfg.Jitter()/5))
		p.polls.Go(func() { contain.Run(p.cfg.Logger, taskPoll, func() { p.poll(ctx, v.Index, b) }) })
	}
	for id := range p.next {
		if !there[id] {
			delete(p.next, id)
			delete(p.down, id)
			delete(p.version, id)
		}
	}
	p.cfg.Table.Keep(func(id string) bool { _, ok := v.Backend(id); return ok })
	wait := rescanInterval
	for _, at := range p.next {
		if at.After(now) { // ignore poll times in the past, because those polls are already in progress
			wait = min(wait, at.Sub(now))
		}
	}
	return wait
}

func (p *Poller) poll(ctx context.Context, index uint64, b *state.Backend) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.busy, b.ID)
	}()
	out := Poll{Backend: b.ID, Index: index}
	out.Running, out.Err = p.ask(ctx, b)
	if ctx.Err() != nil {
		return
	}
	p.mu.Lock()
	first := p.down[b.ID] != (out.Err != nil)
	p.down[b.ID] = out.Err != nil
	now := p.cfg.Now()
	askVersion := out.Err == nil && !now.Before(p.version[b.ID])
	if askVersion {
		p.version[b.ID] = now.Add(versionEvery)
	} else if out.Err != nil {
		delete(p.version, b.ID)
	}
	p.mu.Unlock()
	if askVersion {
		p.polls.Go(func() { contain.Run(p.cfg.Logger, taskPoll, func() { p.askVersion(ctx, b) }) }) // fetch the version in the background, so that the next poll is not delayed
	}
	if out.Err != nil {
		p.cfg.Table.Failed(b.ID, out.Err)
		if first {
			p.cfg.Logger.Warn("cannot list the meetings on a BigBlueButton server", "backend", b.ID, "error", out.Err)
		}
	} else {
		p.cfg.Table.AskedAt(b.ID, index)
		if first {
			p.cfg.Logger.Info("can list the meetings on a BigBlueButton server again", "backend", b.ID, "meetings", len(out.Running))
		}
	}
	if p.cfg.Polled != nil {
		p.cfg.Polled(ctx, out)
	}
}

func (p *Poller) ask(ctx context.Context, b *state.Backend) ([]Running, error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	begin := p.cfg.Now()
	doc, err := p.cfg.Call(ctx, &b.BackendSpec, "getMeetings", nil)
	if err != nil {
		return nil, err
	}
	running, err := Parse(doc)
	if err != nil {
		return nil, err
	}
	p.cfg.Table.Polled(b.ID, running, p.cfg.Now().Sub(begin))
	return running, nil
}

// askVersion fetches and records a server's version. A failure is logged only at debug level, because proxies and old
// servers may not report a version.
func (p *Poller) askVersion(ctx context.Context, b *state.Backend) {
	asked, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	var version Version
	doc, err := p.cfg.Root(asked, &b.BackendSpec)
	if err == nil {
		version, err = ParseVersion(doc)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		p.cfg.Logger.Debug("cannot get the version of a BigBlueButton server", "backend", b.ID, "error", err)
	}
	p.cfg.Table.Versioned(b.ID, version)
}
