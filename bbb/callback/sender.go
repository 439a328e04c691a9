package callback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// Watcher is a [Store] that can report changes.
type Watcher interface {
	Store
	// Watch immediately sends the current view, followed by later views. It closes the channel when ctx is canceled.
	Watch(ctx context.Context) <-chan *state.View
}

// Config configures a Sender. All fields are required.
type Config struct {
	Store     Watcher
	Transport http.RoundTripper // used to send callbacks; see NewTransport
	Log       *slog.Logger
	// GiveUpAfter is the age at which an undelivered callback is marked as failed.
	GiveUpAfter time.Duration
	Workers     int // maximum number of concurrent attempts
	PerTenant   int // maximum concurrent attempts per tenant, so that a slow tenant cannot block the others
}

// DefaultConfig returns the default configuration. The caller must set Store, Transport and Log.
func DefaultConfig() Config {
	return Config{GiveUpAfter: 24 * time.Hour, Workers: 16, PerTenant: 4}
}

// Validate returns an error that lists every missing or invalid field.
func (c Config) Validate() error {
	var errs []error
	need := func(ok bool, text string) {
		if !ok {
			errs = append(errs, errors.New("callback config: "+text))
		}
	}
	need(c.Store != nil, "Store must be set")
	need(c.Transport != nil, "Transport must be set")
	need(c.Log != nil, "Log must be set")
	need(c.GiveUpAfter > 0, "GiveUpAfter must be positive")
	need(c.Workers > 0 && c.PerTenant > 0, "Workers and PerTenant must be positive")
	return errors.Join(errs...)
}

// Progress is the leader's retry state for a queued callback.
type Progress struct {
	Tries int       `json:"tries"`
	Next  time.Time `json:"next"` // time of the next attempt; zero means immediately
	Error string    `json:"error,omitempty"`
}

// Sender delivers queued callbacks while its node is the leader.
type Sender struct {
	cfg  Config
	http *http.Client

	mu       sync.Mutex
	progress map[string]Progress // retry state by callback ID
}

// NewSender returns a Sender. It starts no goroutines.
func NewSender(cfg Config) (*Sender, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Sender{cfg: cfg, http: newClient(cfg.Transport), progress: map[string]Progress{}}, nil
}

// Progress returns a copy of the retry state by callback ID. It is empty on followers.
func (s *Sender) Progress() map[string]Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[string]Progress, len(s.progress))
	for id, p := range s.progress {
		out[id] = p
	}
	return out
}

// outcome is the result of sending one callback.
type outcome struct {
	c       *state.Callback
	verdict Verdict
	err     error
}

// Lead delivers callbacks until ctx is canceled. Only the leader calls it. If two leaders briefly overlap, some
// callbacks are sent twice.
func (s *Sender) Lead(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	defer s.forget()
	views := s.cfg.Store.Watch(ctx)
	results := make(chan outcome, s.cfg.Workers)
	busy := map[string]*state.Callback{}
	timer := time.NewTimer(0)
	defer timer.Stop()
	var last *state.View // the state snapshot from which the callback queue was last read
	for {
		select {
		case <-ctx.Done():
			return
		case _, ok := <-views:
			if !ok {
				return
			}
			if v := s.cfg.Store.View(); last != nil && v.SameCallbacks(last) {
				last = v
				continue
			}
		case <-timer.C:
		case o := <-results:
			s.settle(ctx, append([]outcome{o}, drain(results)...), busy)
		}
		v := s.cfg.Store.View() // read the latest state, which includes the delivery results that were just committed
		last = v
		timer.Reset(s.startDue(v, busy, func(c *state.Callback) {
			busy[c.ID] = c
			workers.Go(func() {
				var o outcome
				if err := contain.Err(s.cfg.Log, "BigBlueButton callback", func() error { o = s.send(ctx, v, c); return nil }); err != nil {
					o = outcome{c: c, verdict: Decide(0), err: err} // retry, as if there had been no response
				}
				results <- o
			})
		}))
	}
}

// drain returns the buffered results without blocking.
func drain(results chan outcome) []outcome {
	var out []outcome
	for {
		select {
		case o := <-results:
			out = append(out, o)
		default:
			return out
		}
	}
}

func (s *Sender) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.progress)
}

const longPause = time.Minute

// startDue starts the callbacks that are due, oldest first, and returns the time until the next one is due.
func (s *Sender) startDue(v *state.View, busy map[string]*state.Callback, start func(*state.Callback)) time.Duration {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	perTenant := map[string]int{}
	for _, c := range busy {
		perTenant[c.Frontend]++
	}
	var ready []*state.Callback
	next := longPause
	waiting := make(map[string]Progress, len(s.progress))
	for c := range v.Callbacks() {
		if p, ok := s.progress[c.ID]; ok && !c.Failed {
			waiting[c.ID] = p
		}
		switch wait := s.progress[c.ID].Next.Sub(now); {
		case c.Failed || busy[c.ID] != nil:
		case wait > 0:
			next = min(next, wait)
		default:
			ready = append(ready, c)
		}
	}
	s.progress = waiting // drop the retry state of callbacks that have left the queue
	slices.SortStableFunc(ready, func(a, b *state.Callback) int { return cmp.Compare(a.Index, b.Index) })
	for _, c := range ready {
		if len(busy) >= s.cfg.Workers {
			break // all workers are busy; startDue runs again when one finishes
		}
		if perTenant[c.Frontend] < s.cfg.PerTenant {
			perTenant[c.Frontend]++
			start(c)
		}
	}
	return next
}

// send delivers a callback, signing it with each of the tenant's secrets in turn until the receiver accepts the
// signature.
func (s *Sender) send(ctx context.Context, v *state.View, c *state.Callback) outcome {
	secrets := []string{""}
	if f, ok := v.Frontend(c.Frontend); ok && c.Auth != state.AuthNone {
		secrets = f.AllSecrets()
	}
	o := outcome{c: c, err: errors.New("the tenant has no secret to sign with")}
	for _, secret := range secrets {
		var status int
		status, o.err = attempt(ctx, s.http, c, secret, time.Now())
		if o.verdict = Decide(status); o.verdict != Wrong {
			return o
		}
	}
	return o
}

// settle processes the outcomes of delivery attempts. Final outcomes are committed to the replicated log, and retries
// are scheduled in memory.
func (s *Sender) settle(ctx context.Context, outcomes []outcome, busy map[string]*state.Callback) {
	var done []string
	var failed []state.BBBOp
	for _, o := range outcomes {
		delete(busy, o.c.ID)
		switch {
		case o.verdict == Delivered || o.verdict == Gone:
			if o.verdict == Gone {
				s.cfg.Log.Info("callback receiver returned 410 Gone", "callback", o.c.ID, "frontend", o.c.Frontend, "kind", string(o.c.Kind))
			}
			done = append(done, o.c.ID)
		case ctx.Err() != nil: // the attempt was canceled, so it does not count as a failure
		default:
			p := s.scheduleRetry(o)
			if o.verdict == Wrong || time.Since(o.c.At) > s.cfg.GiveUpAfter {
				s.cfg.Log.Warn("gave up delivering a callback", "callback", o.c.ID, "frontend", o.c.Frontend, "kind", string(o.c.Kind), "tries", p.Tries, "error", o.err)
				failed = append(failed, state.BBBOp{Finish: &state.FinishCallbacks{IDs: []string{o.c.ID}, Outcome: state.CallbackFailed, Tries: p.Tries, Error: p.Error}})
			}
		}
	}
	ops := failed
	if len(done) > 0 {
		ops = append(ops, state.BBBOp{Finish: &state.FinishCallbacks{IDs: done, Outcome: state.CallbackDone}})
	}
	if len(ops) == 0 {
		return
	}
	cmd := state.BBB(ops...)
	cmd.Actor = "callback"
	if _, err := s.cfg.Store.Do(ctx, cmd); err != nil { // the callbacks stay queued and will be delivered again
		s.cfg.Log.Warn("cannot record callback outcomes", "error", err)
		for _, o := range outcomes {
			s.scheduleRetry(outcome{c: o.c, err: fmt.Errorf("cannot record the outcome: %w", err)})
		}
	}
}

// scheduleRetry records a failed attempt and computes the time of the next one.
func (s *Sender) scheduleRetry(o outcome) Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.progress[o.c.ID]
	p.Tries++
	p.Next = time.Now().Add(Pause(p.Tries, rand.Float64()))
	p.Error = o.err.Error()
	s.progress[o.c.ID] = p
	return p
}
