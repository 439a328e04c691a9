package upstream

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
)

// This file keeps the limits of overloaded pools in effect while one process replaces another.

// inheritedLifetime is the age of a process from which the limits of its predecessor are out of date.
const inheritedLifetime = 30 * time.Second

// limits holds the decisions of the overloaded pools, by pool.
type limits map[string]limit

type limit struct {
	admission.Decision
	Checks bool `json:"checks,omitzero"` // the cookie check is active
}

// Limits describes the limits that are in effect, for [Set.InheritLimits].
func (s *Set) Limits() json.RawMessage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := limits{}
	for id, p := range s.pools {
		l := limit{Checks: p.checkStatus().Active}
		if g := p.guard.Load(); g != nil && g.Phase() != admission.Off {
			l.Decision = g.Status().Decision
		}
		if l != (limit{}) {
			all[id] = l
		}
	}
	text, err := json.Marshal(all)
	if err != nil {
		s.cfg.Logger.Error("cannot pass on the limits of the overloaded pools", "error", err)
	}
	return text
}

// InheritLimits continues the limits of the process that this one replaces. Call it before the first request.
func (s *Set) InheritLimits(text json.RawMessage) {
	if len(text) == 0 {
		return
	}
	var all limits
	if err := json.Unmarshal(text, &all); err != nil {
		s.cfg.Logger.Warn("cannot read the previous process's limits of overloaded pools", "error", err)
		return
	}
	s.guards.inherited.Store(&all)
}

// inheritedLimit returns the pool's limit in the previous process, or the zero value.
func (p *Pool) inheritedLimit() limit {
	all := p.set.guards.inherited.Load()
	if all == nil || p.set.clock() >= inheritedLifetime {
		return limit{}
	}
	return (*all)[p.id]
}

// finishLimits keeps ticking the guards that have a limit, and returns when no limit is left. It does not remove the
// limits, because a process that is being replaced still receives requests, which would overload the backends again.
func (s *Set) finishLimits() {
	ticker := time.NewTicker(admission.Tick)
	defer ticker.Stop()
	unlimited := func(g *Guard) bool { return g.Phase() == admission.Off }
	for {
		limited := slices.DeleteFunc(slices.Clone(s.guards.busy()), unlimited)
		if len(limited) == 0 {
			return
		}
		<-ticker.C
		for _, g := range limited {
			g.Tick(s.clock())
		}
	}
}
