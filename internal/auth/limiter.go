package auth

import (
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
)

// LimiterConfig sets the allowed rate of failures, per client and in total. Each limit allows an initial burst and then
// one failure per interval.
type LimiterConfig struct {
	Now         func() time.Time
	ClientBurst int
	ClientEvery time.Duration
	TotalBurst  int
	TotalEvery  time.Duration
	Clients     int // maximum number of tracked clients; others are subject only to the total limit
}

// DefaultLimiter returns a config that allows each client 10 failures and then one every 6 seconds, and all clients
// together 200 failures and then 20 per second.
func DefaultLimiter() LimiterConfig {
	return LimiterConfig{Now: time.Now, ClientBurst: 10, ClientEvery: 6 * time.Second, TotalBurst: 200, TotalEvery: 50 * time.Millisecond, Clients: 4096}
}

// Limiter rate-limits authentication failures. It is safe for concurrent use, and its memory use is bounded.
type Limiter struct {
	cfg LimiterConfig

	mu      sync.Mutex
	total   time.Time                 // the GCRA theoretical arrival time for all clients together
	clients map[clientid.ID]time.Time // the GCRA theoretical arrival time of each client
}

// NewLimiter returns a new Limiter.
func NewLimiter(cfg LimiterConfig) *Limiter {
	return &Limiter{cfg: cfg, clients: map[clientid.ID]time.Time{}}
}

// Fail records a failure by a client and returns 0. If the client is over its limit, Fail instead returns how long the
// client must wait.
func (l *Limiter) Fail(from netip.Addr) time.Duration {
	client := clientid.Of(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.cfg.Now()
	total, wait := next(l.total, now, l.cfg.TotalBurst, l.cfg.TotalEvery)
	own, ownWait := next(l.clients[client], now, l.cfg.ClientBurst, l.cfg.ClientEvery)
	if wait = max(wait, ownWait); wait > 0 {
		return wait
	}
	l.total = total
	if _, known := l.clients[client]; known || l.makeRoom(now) {
		l.clients[client] = own
	}
	return 0
}

// next returns the theoretical arrival time after one more event, and how long that event must wait.
func next(tat, now time.Time, burst int, every time.Duration) (time.Time, time.Duration) {
	if tat.Before(now) {
		tat = now
	}
	tat = tat.Add(every)
	return tat, max(0, tat.Sub(now)-time.Duration(burst)*every)
}

// makeRoom reports whether another client can be tracked. If the map is full, it first removes expired entries.
func (l *Limiter) makeRoom(now time.Time) bool {
	if len(l.clients) < l.cfg.Clients {
		return true
	}
	for c, tat := range l.clients {
		if tat.Before(now) {
			delete(l.clients, c)
		}
	}
	return len(l.clients) < l.cfg.Clients
}
