package acme

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

const (
	maxOrders        = 8                // maximum number of concurrent orders
	orderTimeout     = 10 * time.Minute // timeout for an order with one issuer
	storeTimeout     = 10 * time.Second
	storePause       = time.Second    // retry delay after a failed commit
	windowPause      = 6 * time.Hour  // how often to check the renewal window if the CA sends no Retry-After
	maxCheckInterval = 24 * time.Hour // all certificates are checked at least this often
)

// errChanged means that an operator or another leader changed the certificate during the order.
var errChanged = errors.New("the certificate was changed during the order")

// Store provides access to the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config configures [New]. All fields except Cloudflare are required.
type Config struct {
	NodeID string
	Store  Store
	Box    func() *seal.Keyring // returns the cluster's current keyring
	// Ready blocks until all live nodes have applied the state at index. If ctx is done first, it returns the nodes
	// that have not.
	Ready func(ctx context.Context, index uint64) (missing []string)
	Log   *slog.Logger

	Cloudflare string // host:port of the HTTP server that tests use instead of Cloudflare's API
}

// Leader orders and renews certificates while this node is the cluster leader.
type Leader struct {
	cfg Config
	orders
}

// New returns a Leader. It is inactive until [Leader.Lead] is called.
func New(cfg Config) *Leader { return &Leader{cfg: cfg} }

// job is a running order or renewal window check for one certificate.
type job struct {
	cert    *state.Certificate // the certificate as it was when the job started
	issuers []*state.Issuer
	order   bool
	cancel  context.CancelFunc
}

// outdated reports whether an operator has changed the job's certificate or the ACME directory URL of one of its
// issuers.
func (j job) outdated(v *state.View) bool {
	c, ok := v.Certificate(j.cert.ID)
	return !ok || c.ModifyIndex != j.cert.ModifyIndex || slices.ContainsFunc(j.issuers, func(i *state.Issuer) bool { return directoryChanged(v, i) })
}

// directoryChanged reports whether the issuer's ACME directory URL has changed in v.
func directoryChanged(v *state.View, issuer *state.Issuer) bool {
	current, ok := v.Issuer(issuer.ID)
	return ok && current.DirectoryURL() != issuer.DirectoryURL()
}

// sharesName reports whether a running ACME order includes one of c's domain names, as happens with a site's RSA and
// ECDSA certificates. Such orders must run sequentially, because Let's Encrypt would merge them and TLS-ALPN-01
// supports only one token per name.
func sharesName(running map[string]job, c *state.Certificate) bool {
	for _, j := range running {
		if j.order && slices.ContainsFunc(c.Names, func(n string) bool { return slices.Contains(j.cert.Names, n) }) {
			return true
		}
	}
	return false
}

// jobResult is the outcome of the last job for a certificate. It is kept in memory for the current leadership term.
type jobResult struct {
	id        string
	notBefore time.Time // earliest time for the next order
	window    time.Time // when to next check the CA's renewal window
}

// Lead orders and renews certificates until ctx is done. The caller must cancel ctx when this node loses leadership.
func (l *Leader) Lead(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // after a panic, the goroutines must end before Wait can return
	work.Go(func() { contain.Restart(ctx, l.cfg.Log, "automatic certificates", l.coverHostsLoop) })
	work.Go(func() { contain.Restart(ctx, l.cfg.Log, "local CA keys", l.createLocalKeys) })
	views, done := l.cfg.Store.Watch(ctx), make(chan jobResult)
	running, visits := map[string]job{}, map[string]jobResult{}
	timer := time.NewTimer(0)
	defer timer.Stop()
	seen := state.NewView()
	idle := map[*state.Certificate]time.Time{} // when the certificates that need nothing now are due; saves parsing them again
	for {
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
			v := l.cfg.Store.View()
			if len(v.Changed(seen, state.KindCertificate))+len(v.Changed(seen, state.KindIssuer)) == 0 {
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
		v := l.cfg.Store.View()
		if len(v.Changed(seen, state.KindIssuer)) > 0 || len(idle) > 2*v.Len(state.KindCertificate) {
			clear(idle)
		}
		seen = v
		for _, j := range running {
			if j.outdated(seen) {
				j.cancel()
			}
		}
		now := time.Now()
		wake := now.Add(maxCheckInterval)
		for c := range seen.Certificates() {
			if _, busy := running[c.ID]; busy || c.Issuance == nil || len(running) == maxOrders {
				continue
			}
			if at := idle[c]; at.After(now) {
				wake = earliest(wake, at)
				continue
			}
			leaf := leafOf(c)
			at, last := dueAt(seen, c, leaf, now), visits[c.ID]
			order := !at.After(now)
			switch {
			case order:
				at = latest(at, last.notBefore)
			case c.Issuance.Failing(), !tlsstore.Satisfies(leaf, c), seen.IssuerChanged(c): // dueAt has already scheduled a new order, so the CA's renewal window is irrelevant
			case c.Issuance.Due.IsZero(): // no renewal time has been scheduled yet
				at = last.notBefore
			case last.window.Before(at):
				at = last.window
			}
			if at.After(now) {
				idle[c], wake = at, earliest(wake, at)
				continue
			}
			if !order || !sharesName(running, c) {
				work.Go(l.start(ctx, running, done, c, leaf, order))
			}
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

// start registers a job in running and returns the function that performs it.
func (l *Leader) start(ctx context.Context, running map[string]job, done chan<- jobResult, c *state.Certificate, leaf *x509.Certificate, order bool) func() {
	term := ctx
	ctx, cancel := context.WithCancel(ctx)
	j := job{cert: c, order: order, cancel: cancel}
	for _, id := range c.Issuers {
		if issuer, ok := l.cfg.Store.View().Issuer(id); ok {
			j.issuers = append(j.issuers, issuer)
		}
	}
	running[c.ID] = j
	return func() {
		defer cancel()
		v := jobResult{id: c.ID, notBefore: time.Now().Add(storePause)}
		ok := contain.Run(l.cfg.Log, "certificate order", func() {
			if order {
				v.window = l.order(ctx, c)
			} else {
				v.window = l.checkRenewalWindow(ctx, c, leaf)
			}
		})
		if !ok { // a quick retry would use up the CA's rate limits
			v.notBefore = time.Now().Add(panicPause)
			v.window = v.notBefore
		}
		select {
		case done <- v:
		case <-term.Done():
		}
	}
}

// panicPause is how long a certificate is left alone after its job has panicked.
const panicPause = 15 * time.Minute

// leafOf returns the current leaf certificate of c, or nil if there is none.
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

// checkRenewalWindow fetches the CA's suggested renewal window (RFC 9773) and reschedules the renewal if it falls
// outside. It returns when to check again.
func (l *Leader) checkRenewalWindow(ctx context.Context, c *state.Certificate, leaf *x509.Certificate) time.Time {
	f := l.newRun(c)
	id := c.Issuance.Issuer
	if id == "" { // the issuer is unknown, for example after restoring a backup
		id = c.Issuers[0]
	}
	issuer, ok := l.cfg.Store.View().Issuer(id)
	next := time.Now().Add(windowPause)
	if !ok || leaf == nil || issuer.IsLocal() {
		if leaf != nil && f.state.Due.IsZero() {
			f.state.Due = renewAt(leaf, rand.Float64())
			_ = f.commit(ctx, nil) // on error, the next check retries
		}
		return next
	}
	s, err := l.newSession(issuer)
	if err != nil {
		return next
	}
	defer s.close()
	info, err := s.GetRenewalInfo(ctx, leaf)
	due := f.state.Due
	switch {
	case err == nil:
		next = nextWindowCheck(info.RetryAfter, time.Now())
		if w := info.SuggestedWindow; due.Before(w.Start) || due.After(w.End) {
			due = info.SelectedTime
		}
	case due.IsZero():
		due = renewAt(leaf, rand.Float64())
	}
	if due = earliest(due, lastRenewal(leaf)); !due.Equal(f.state.Due) && ctx.Err() == nil {
		f.state.Due = due
		if err := f.commit(ctx, nil); err != nil {
			return time.Now().Add(storePause)
		}
		l.cfg.Log.Info("rescheduled a certificate's renewal", "certificate", c.ID, "next_renewal", due, "reason", info.ExplanationURL)
	}
	return next
}
