package acme

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

const (
	maxOrders    = 8                // at a time
	orderTimeout = 10 * time.Minute // with one issuer
	storeTimeout = 10 * time.Second
	storePause   = time.Second    // after the cluster did not take a change
	windowPause  = 6 * time.Hour  // between two looks at the window of an authority that does not say how often
	atLeast      = 24 * time.Hour // something is looked at once a day
)

// errChanged says that an operator, or another leader, has changed the certificate.
var errChanged = errors.New("the certificate was changed meanwhile")

// Store is the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config is what [New] needs. Everything is required.
type Config struct {
	NodeID string
	Store  Store
	Box    func() *seal.Keyring // the cluster's keys
	// Ready returns once all live nodes have a state in force, or when ctx ends with those that do not.
	Ready func(ctx context.Context, index uint64) (missing []string)
	Log   *slog.Logger
}

// Leader orders certificates while its node leads.
type Leader struct {
	cfg Config
	orders
}

// New returns a leader that does nothing before [Leader.Lead].
func New(cfg Config) *Leader { return &Leader{cfg: cfg} }

// job is work on one certificate.
type job struct {
	modified uint64 // of the certificate when it began
	cancel   context.CancelFunc
}

// visit is what is remembered of the last job on a certificate, as long as the node leads.
type visit struct {
	id     string
	pause  time.Time // no order before
	window time.Time // when to ask for the authority's window
}

// Lead works until ctx ends, which is when the node leads no longer.
func (l *Leader) Lead(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { l.followHosts(ctx) })
	views, done := l.cfg.Store.Watch(ctx), make(chan visit)
	running, visits := map[string]job{}, map[string]visit{}
	timer := time.NewTimer(0)
	defer timer.Stop()
	var seen *state.View
	for {
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
			v := l.cfg.Store.View()
			if seen != nil && len(v.Changed(seen, state.KindCertificate))+len(v.Changed(seen, state.KindIssuer)) == 0 {
				seen = v
				continue
			}
		case last := <-done:
			running[last.id].cancel()
			delete(running, last.id)
			visits[last.id] = last
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		seen = l.cfg.Store.View()
		for id, j := range running {
			if c, ok := seen.Certificate(id); !ok || c.ModifyIndex != j.modified {
				j.cancel()
			}
		}
		now := time.Now()
		wake := now.Add(atLeast)
		for c := range seen.Certificates() {
			if _, busy := running[c.ID]; busy || c.Issuance == nil || len(running) == maxOrders {
				continue
			}
			leaf := leafOf(c)
			at, last := dueAt(seen, c, leaf, now), visits[c.ID]
			order := !at.After(now)
			switch {
			case order:
				at = latest(at, last.pause)
			case c.Issuance.Due.IsZero(): // nobody has made a plan for this one yet
				at = last.pause
			case leaf != nil && last.window.Before(at):
				at = last.window
			}
			if at.After(now) {
				if at.Before(wake) {
					wake = at
				}
				continue
			}
			work.Go(l.start(ctx, running, done, c, leaf, order))
		}
		timer.Reset(time.Until(wake))
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// start notes a job and returns what does it.
func (l *Leader) start(ctx context.Context, running map[string]job, done chan<- visit, c *state.Certificate, leaf *x509.Certificate, order bool) func() {
	term := ctx
	ctx, cancel := context.WithCancel(ctx)
	running[c.ID] = job{c.ModifyIndex, cancel}
	return func() {
		defer cancel()
		v := visit{id: c.ID, pause: time.Now().Add(storePause)}
		if order {
			v.window = l.order(ctx, c)
		} else {
			v.window = l.window(ctx, c, leaf)
		}
		select {
		case done <- v:
		case <-term.Done():
		}
	}
}

// leafOf is the certificate in force; nil if there is none.
func leafOf(c *state.Certificate) *x509.Certificate {
	if c.CertificateSpec.Certificate == "" {
		return nil
	}
	leaf, err := tlsstore.Leaf([]byte(c.CertificateSpec.Certificate))
	if err != nil {
		return nil
	}
	return leaf
}

// window asks the authority when it wants to renew a certificate (RFC 9773), and moves the renewal if it was to be at another time. It says when to
// ask again.
func (l *Leader) window(ctx context.Context, c *state.Certificate, leaf *x509.Certificate) time.Time {
	f := l.follow(c)
	id := c.Issuance.Issuer
	if id == "" { // as after a restore
		id = c.Issuers[0]
	}
	issuer, ok := l.cfg.Store.View().Issuer(id)
	next := time.Now().Add(windowPause)
	if !ok || leaf == nil {
		if leaf != nil && f.state.Due.IsZero() {
			f.state.Due = renewAt(leaf, rand.Float64())
			_ = f.commit(ctx, nil) // or the next look does
		}
		return next
	}
	s, err := l.connect(issuer)
	if err != nil {
		return next
	}
	defer s.close()
	info, err := s.GetRenewalInfo(ctx, leaf)
	due := f.state.Due
	switch {
	case err == nil:
		if info.RetryAfter != nil && info.RetryAfter.After(time.Now()) {
			next = *info.RetryAfter
		}
		if w := info.SuggestedWindow; due.Before(w.Start) || due.After(w.End) {
			due = info.SelectedTime
		}
	case due.IsZero():
		due = renewAt(leaf, rand.Float64())
	}
	if !due.Equal(f.state.Due) && ctx.Err() == nil {
		f.state.Due = due
		if err := f.commit(ctx, nil); err != nil {
			return time.Now().Add(storePause)
		}
		l.cfg.Log.Info("the renewal of a certificate was moved", "certificate", c.ID, "next_renewal", due, "reason", info.ExplanationURL)
	}
	return next
}
