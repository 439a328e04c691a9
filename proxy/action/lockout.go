package action

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/state"
)

const (
	// lockoutClients is the number of clients that a limit must reject within lockoutWindow to cause a [Lockout].
	lockoutClients = 5
	lockoutWindow  = time.Minute
	// lockoutPrecision is how often a client's time is updated, so that a flood rarely writes to shared memory.
	lockoutPrecision = time.Second
)

// frontendLimitPrefix starts the id of a frontend's limit. It cannot collide with a route id, which has no slash.
const frontendLimitPrefix = "frontend/"

// Lockout is a rate limit that all clients share, and that has rejected many of them in the last minute.
type Lockout struct {
	Kind state.Kind // a route or a frontend
	ID   string
}

// rejectedClients holds the clients that a limit has rejected most recently. It does not lock, so concurrent calls may
// lose a client or store it twice.
type rejectedClients [lockoutClients]struct {
	client atomic.Uint64 // see clientid.ID.Hash
	until  atomic.Int64  // when the rejection stops counting
}

// add records a rejection, and reports whether that changed r.
func (r *rejectedClients) add(client uint64, now time.Duration) bool {
	until := int64(now + lockoutWindow)
	slot := &r[0]
	for i := range r {
		if r[i].client.Load() == client {
			slot = &r[i]
			break
		}
		if r[i].until.Load() < slot.until.Load() {
			slot = &r[i]
		}
	}
	isCurrent := until-slot.until.Load() < int64(lockoutPrecision)
	if isCurrent {
		return false
	}
	slot.client.Store(client)
	slot.until.Store(until)
	return true
}

// areMany reports whether all slots hold different clients that were rejected within lockoutWindow.
func (r *rejectedClients) areMany(now time.Duration) bool {
	var clients [lockoutClients]uint64
	for i := range r {
		clients[i] = r[i].client.Load()
		if r[i].until.Load() <= int64(now) || slices.Contains(clients[:i], clients[i]) {
			return false
		}
	}
	return true
}

// noteRejection records the client of a rejected request, if all clients share the limit.
func (l *Limit) noteRejection(q *Request) {
	if q.Dry || l.Per.Source != "" || l.registry == nil {
		return
	}
	if l.rejected.add(clientid.Of(q.Client).Hash(), q.Now) && l.rejected.areMany(q.Now) {
		l.registry.lockoutsUntil.Store(int64(q.Now + lockoutWindow))
	}
}

// Lockouts returns the lockouts of the limits in v, in a fixed order.
func (d *Debits) Lockouts(v *state.View, now time.Duration) (out []Lockout) {
	if d.lockoutsUntil.Load() <= int64(now) {
		return nil
	}
	for _, l := range d.rejectingMany(now) {
		// A removed limit stays registered until it is garbage collected.
		id, isFrontend := strings.CutPrefix(l.id, frontendLimitPrefix)
		if f, ok := v.Frontend(id); ok && isFrontend && f.AsRoute().RateLimit == l.spec {
			out = append(out, Lockout{state.KindFrontend, id})
		}
		if r, ok := v.Route(l.id); ok && r.RateLimit == l.spec {
			out = append(out, Lockout{state.KindRoute, id})
		}
	}
	return out
}

// rejectingMany returns the registered limits that have recently rejected many clients, sorted by id.
func (d *Debits) rejectingMany(now time.Duration) (limits []*Limit) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range d.limits {
		if l := p.Value(); l != nil && l.rejected.areMany(now) {
			limits = append(limits, l)
		}
	}
	slices.SortFunc(limits, func(a, b *Limit) int { return strings.Compare(a.id, b.id) })
	return limits
}
