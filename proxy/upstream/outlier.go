package upstream

import (
	"cmp"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// ejections records a backend's recent ejections.
type ejections struct {
	count int
	until time.Duration // end of the last ejection, from Set.clock
}

// next returns the updated record and the ejection duration for a backend that has reached its failure threshold. size
// is the number of backends in the pool, and out is how many of them are already ejected. The duration is 0 if no more
// may be ejected. The nth recent ejection lasts n times the base duration, and n drops by one for each base duration
// that passes without an ejection.
func (e ejections) next(o state.Outlier, now time.Duration, out, size int) (ejections, time.Duration) {
	if out >= max(size*o.MaxPercent/100, 1) || out+1 >= size {
		return e, 0 // respect max_percent, and never eject the last backend
	}
	n := e.recentCount(o, now) + 1
	d := min(time.Duration(o.BaseEjection)*time.Duration(n), time.Duration(o.MaxEjection))
	return ejections{count: n, until: now + d}, d
}

func (e ejections) recentCount(o state.Outlier, now time.Duration) int {
	if now <= e.until {
		return e.count
	}
	return max(e.count-int((now-e.until)/time.Duration(o.BaseEjection)), 0)
}

// detectOutlier counts consecutive failures and ejects the backend when they reach the pool's threshold. An error of the
// application, such as status 500, counts only if the pool asks for that. A failure that a request can provoke does not
// count if it is peculiar to one client.
func (u *Upstream) detectOutlier(o *Outcome, excused bool) {
	p := u.currentPool.Load()
	if p == nil {
		return
	}
	conf, status := &p.conf.Load().Outlier, cmp.Or(o.GRPC, o.Status)
	ignored := o.Kind == OK && !conf.Include500 && (status < 502 || status > 504)
	switch {
	case o.Class != stats.BackendFailed || ignored:
		if o.Kind == OK && u.errors.Load() != 0 {
			u.errors.Store(0)
		}
	case excused && !o.Kind.NothingSent():
	case conf.ConsecutiveErrors > 0 && int(u.errors.Add(1)) >= conf.ConsecutiveErrors:
		u.errors.Store(0)
		if o.Kind.NothingSent() || !p.failsEverywhere(clientid.Of(o.From).Hash()) {
			p.eject(u)
		}
	}
}

// failsEverywhere reports whether the latest failure of every usable backend is recent and concerns the given client.
func (p *Pool) failsEverywhere(client uint64) bool {
	members := p.members.Load()
	return client != 0 && members != nil && !slices.ContainsFunc(*members, func(m *HotState) bool {
		return m.Allowed(New) && !m.Backup() && (m.failures.Load()&recent == 0 || m.failedFor.Load() != client)
	})
}

// eject takes a backend out of service temporarily, unless too many of the pool's backends are already ejected.
func (p *Pool) eject(u *Upstream) {
	s := p.set
	s.ejectMu.Lock()
	defer s.ejectMu.Unlock()
	if u.flags.Load()&bitEjected != 0 || s.closed {
		return
	}
	now := s.clock()
	next, d := u.ejections.next(p.conf.Load().Outlier.WithDefaults(), now, int(p.ejected.Load()), int(p.size.Load()))
	if d == 0 {
		return
	}
	u.ejections, u.ejectedFrom, u.ejectedAt = next, p, time.Now()
	u.ejectedEnd = u.ejectedAt.Add(d)
	p.ejected.Add(1)
	u.ejectedTimes++
	u.flags.Or(bitEjected)
	u.Stats().Count(stats.Ejected)
	s.cfg.Stats.Total().Count(stats.Ejected)
	u.readmission = time.AfterFunc(d, func() { u.readmit(next.until) })
	s.logs.Go(func() { // log in a goroutine, because the caller may be an event loop
		s.cfg.Logger.Warn("ejected backend after consecutive failures", "backend", u.id, "pool", p.id, "for", d, "ejections_lately", next.count)
		s.mu.RLock()
		defer s.mu.RUnlock()
		s.wakeStranded()
	})
}

// readmit returns an ejected backend to service. If until is nonzero, the backend is readmitted only if its current
// ejection ends at that time.
func (u *Upstream) readmit(until time.Duration) {
	s := u.set
	s.ejectMu.Lock()
	if u.flags.Load()&bitEjected == 0 || until != 0 && until != u.ejections.until {
		s.ejectMu.Unlock()
		return
	}
	p := u.ejectedFrom
	u.readmission.Stop()
	u.ejectedFrom, u.readmission = nil, nil
	p.ejected.Add(-1)
	u.errors.Store(0)
	u.forget()
	if allowed(u.flags.Load()&^bitEjected, New) {
		u.slowStart(time.Duration(p.conf.Load().SlowStart)) // must precede clearing bitEjected, so that no picker sees the full weight
	}
	u.flags.And(^bitEjected)
	s.ejectMu.Unlock()
	p.dispatch(u)
}
