package tlsstore

import (
	"context"
	"strings"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Bounds of the handshakes that wait for a certificate.
const (
	maxWaiting = 64              // at a time
	maxWait    = 8 * time.Second // then there is time left to show the default
)

// orders are the certificates that issuers are to give, by name.
type orders map[string]order

type order struct {
	id      string
	running bool // or about to
	tries   int  // that failed
}

func ordersOf(v *state.View) orders {
	out := orders{}
	for c := range v.Certificates() {
		if c.Issuance == nil {
			continue
		}
		for _, n := range c.Names {
			out[n] = order{c.ID, c.Issuance.Order != nil || c.Issuance.Tries == 0, c.Issuance.Tries}
		}
	}
	return out
}

// of finds the order for a name, or for its domain.
func (o orders) of(name string) (order, bool) {
	found, ok := o[name]
	if _, domain, more := strings.Cut(name, "."); more && !ok {
		found, ok = o["*."+domain]
	}
	return found, ok
}

// updateOrders notes what is ordered, and wakes who waits for it. It comes after the table.
func (s *Store) updateOrders(v *state.View) {
	next := ordersOf(v)
	s.orders.Store(&next)
	s.newsMu.Lock()
	defer s.newsMu.Unlock()
	if s.news != nil {
		close(s.news)
		s.news = nil
	}
}

// nextNews is closed with the next update.
func (s *Store) nextNews() <-chan struct{} {
	s.newsMu.Lock()
	defer s.newsMu.Unlock()
	if s.news == nil {
		s.news = make(chan struct{})
	}
	return s.news
}

// ordered says that issuers are to give a certificate for a name.
func (s *Store) ordered(name string) bool {
	_, ok := s.orders.Load().of(name)
	return ok && s.cfg.Order != nil
}

// await waits for the certificate of a name that one is ordered for, and has it ordered at once if the last try failed: who asks for the name has been led here by it.
// It returns when there is one, when there will be none, or when ctx ends.
func (s *Store) await(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	o, _ := s.orders.Load().of(name)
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
		news := s.nextNews()
		now, ok := s.orders.Load().of(name)
		if !ok || now.tries > o.tries || len(s.table.Load().list(name)) > 0 {
			return
		}
		select {
		case <-news:
		case <-ctx.Done():
			return
		}
	}
}
