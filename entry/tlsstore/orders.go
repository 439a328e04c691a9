package tlsstore

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// Limits for handshakes that wait for a certificate to be issued.
const (
	maxWaiting = 64              // maximum number of waiting handshakes
	maxWait    = 8 * time.Second // leaves time to finish the handshake with the default certificate
)

// order is the ACME order for a certificate.
type order struct {
	id      string
	running bool // the order is in progress or about to start
	tries   int  // number of failed attempts
}

func orderKey(name, id string) string { return name + " " + id }

// replaceOrders replaces one version of a certificate with the next. Either may be nil.
func (t *table) replaceOrders(batch *btree.Batch, before, c *state.Certificate) {
	if before != nil {
		for _, name := range before.Names {
			t.ordered.Delete(batch, orderKey(name, before.ID))
		}
	}
	if c != nil && c.Issuance != nil {
		for _, name := range c.Names {
			t.ordered.Set(batch, orderKey(name, c.ID), c)
		}
	}
}

// order returns the order for a name, or for the wildcard that matches it.
func (t *table) order(name string) (order, bool) {
	for _, name := range []string{name, hostname.Wildcard(name)} {
		for key, c := range t.ordered.Ascend(orderKey(name, "")) {
			if key != orderKey(name, c.ID) {
				break
			}
			return order{c.ID, c.Issuance.Order != nil || c.Issuance.Tries == 0, c.Issuance.Tries}, true
		}
	}
	return order{}, false
}

// wakeWaiters wakes the handshakes that wait for a certificate. Call it after the table is updated.
func (s *Store) wakeWaiters() {
	s.updatedMu.Lock()
	defer s.updatedMu.Unlock()
	if s.updated != nil {
		close(s.updated)
		s.updated = nil
	}
}

// nextUpdate returns a channel that is closed by the next Update.
func (s *Store) nextUpdate() <-chan struct{} {
	s.updatedMu.Lock()
	defer s.updatedMu.Unlock()
	if s.updated == nil {
		s.updated = make(chan struct{})
	}
	return s.updated
}

// hasOrder reports whether the certificate for name is managed through ACME.
func (s *Store) hasOrder(name string) bool {
	_, ok := s.table.Load().order(name)
	return ok && s.cfg.Order != nil
}

// awaitCertificate blocks until a certificate for name is issued, the order fails, or ctx is done. If the last attempt
// failed, it retries the order immediately, because a client requesting the name suggests that DNS now points here.
func (s *Store) awaitCertificate(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	o, _ := s.table.Load().order(name)
	select {
	case s.waiting <- struct{}{}:
		defer func() { <-s.waiting }()
	default:
		return
	}
	if !o.running && !s.cfg.Order(ctx, o.id) {
		return
	}
	for {
		news := s.nextUpdate()
		now, ok := s.table.Load().order(name)
		if !ok || now.tries > o.tries || len(s.table.Load().named(name)) > 0 {
			return
		}
		select {
		case <-news:
		case <-ctx.Done():
			return
		}
	}
}
