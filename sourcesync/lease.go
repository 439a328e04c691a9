package sourcesync

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

const (
	firstPause     = 100 * time.Millisecond
	longestPause   = 2 * time.Second
	releaseTimeout = 2 * time.Second
)

// Run takes the lease and writes the groups until ctx is done. It waits while another process holds the lease, and
// retries after every error. Before it returns, it releases the lease; the groups stay.
func (s *Syncer) Run(ctx context.Context) {
	l := lease{s: s}
	defer l.release(ctx)
	lastError := ""
	for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, longestPause) {
		// Each attempt takes a new epoch, so that a write whose outcome is unknown cannot overtake later writes.
		began := time.Now()
		err := l.renew(ctx, 0)
		if err == nil {
			err = s.session(ctx, &l)
		}
		if hasCode(err, api.CodeLeaseHeld) || hasCode(err, api.CodeLeaseLost) || time.Now().After(l.expires) {
			l.setHeld(false)
		}
		if time.Since(began) > s.cfg.TTL {
			pause, lastError = firstPause, ""
		}
		if ctx.Err() == nil && err.Error() != lastError {
			if lastError = err.Error(); hasCode(err, api.CodeLeaseHeld) {
				s.cfg.Logger.Info("waiting for another process to release the lease", "source", s.cfg.Source, "writer", s.cfg.Writer)
			} else {
				s.cfg.Logger.Warn("cannot write to the cluster; retrying", "source", s.cfg.Source, "error", err)
			}
		}
		sleep(ctx, pause, nil)
	}
}

// session writes groups under one epoch, and returns the error that ended it.
func (s *Syncer) session(ctx context.Context, l *lease) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := writer{s: s, epoch: l.epoch, failing: map[string]int{}}
	s.mu.Lock()
	if l.epoch < s.served { // the cluster has been rebuilt with a new log
		s.served = 0
	}
	s.mu.Unlock()
	var wg sync.WaitGroup
	wg.Go(func() { cancel(l.keep(ctx)) })
	wg.Go(func() { cancel(w.run(ctx)) })
	wg.Go(func() { s.watch(ctx) })
	wg.Wait()
	return context.Cause(ctx)
}

// lease is this process's view of the writer's lease. Only one goroutine uses it at a time.
type lease struct {
	s       *Syncer
	epoch   uint64
	expires time.Time
	held    bool
}

// renew renews the lease with the given epoch, or takes the lease if epoch is 0.
func (l *lease) renew(ctx context.Context, epoch uint64) error {
	ttl, began := l.s.cfg.TTL, time.Now()
	ctx, cancel := context.WithTimeout(ctx, 2*ttl/3)
	defer cancel()
	w, err := l.send(ctx, epoch, ttl)
	if err != nil {
		return err
	}
	l.epoch, l.expires = w.Epoch, began.Add(ttl)
	l.setHeld(true)
	return nil
}

func (l *lease) send(ctx context.Context, epoch uint64, ttl time.Duration) (api.Writer, error) {
	s := l.s
	s.mu.Lock()
	in := api.Lease{Holder: s.cfg.Holder, Epoch: epoch, TTL: ttl.String(), Error: s.failure}
	s.mu.Unlock()
	return s.cfg.Client.Lease(ctx, s.cfg.Source, s.cfg.Writer, in)
}

// keep renews the lease until a renewal fails.
func (l *lease) keep(ctx context.Context) error {
	for sleep(ctx, l.s.cfg.TTL/3, l.s.wakeLease) {
		if err := l.renew(ctx, l.epoch); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (l *lease) release(ctx context.Context) {
	if !l.held {
		return
	}
	l.setHeld(false)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if _, err := l.send(ctx, l.epoch, 0); err != nil {
		l.s.cfg.Logger.Warn("cannot release the lease; it will expire instead", "source", l.s.cfg.Source, "error", err)
	}
}

func (l *lease) setHeld(held bool) {
	if l.held != held && l.s.cfg.OnLease != nil {
		l.s.cfg.OnLease(held)
	}
	l.held = held
}

// sleep waits for d or for a value from early, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration, early <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-early:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func hasCode(err error, code string) bool {
	var remote *client.Error
	return errors.As(err, &remote) && remote.Problem.Code == code
}
