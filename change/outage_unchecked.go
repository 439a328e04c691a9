package change

import (
	"fmt"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// adviseUnchecked warns if a change leaves clients with only backends that await their first health check. FailOn
// ignores the warning, because the first successful check ends the outage.
func (a *adviser) adviseUnchecked() {
	type move struct{ from, to string }
	seen := map[move]bool{}
	check := func(from, to string) {
		if seen[move{from, to}] {
			return
		}
		seen[move{from, to}] = true
		if a.lost[to] || !awaitsFirstCheck(a.after, to) || !a.wasServing(from) || !hasClients(a.after, to) {
			return
		}
		a.pendingNotes = append(a.pendingNotes, fmt.Sprintf("pool %q serves no clients until one of its backends has passed its first health check; "+
			"to avoid that, add new backends in an earlier change, or give the pool initial: up", a.names.Pool(to)))
	}
	for _, r := range a.refs {
		switch old := a.before.Get(r.Kind, r.ID).(type) {
		case *state.Backend:
			check(old.Pool, old.Pool)
		case *state.Pool:
			check(old.ID, old.ID)
		case *state.Stream:
			if now, ok := a.after.Stream(r.ID); ok {
				check(old.BackendPool, now.BackendPool)
			}
		case *state.Route:
			now, ok := a.after.Route(r.ID)
			if !ok {
				continue
			}
			for _, from := range old.Destinations() {
				for _, to := range now.Destinations() {
					if !slices.Contains(old.Destinations(), to) {
						check(from, to)
					}
				}
			}
		}
	}
}

// hasClients reports whether a stream or a route depends on a pool. A mirror does not.
func hasClients(v *state.View, pool string) bool {
	for range v.PoolStreams(pool) {
		return true
	}
	return anyOf(v.PoolRoutes(pool), func(r *state.Route) bool { return r.Mirror.Pool != pool })
}

// wasServing reports whether a backend of a pool or of its fallbacks accepted new requests before the change.
func (a *adviser) wasServing(pool string) bool {
	for _, p := range chain(a.before, pool) {
		for _, b := range candidates(a.before, p, nil) {
			if state.IneligibilityOf(b, p, false).None() || a.lostVerdict(b) {
				return true
			}
		}
	}
	return false
}

// lostVerdict reports whether the earlier version of a backend was rebuilt from the history, which has no verdicts.
func (a *adviser) lostVerdict(old *state.Backend) bool {
	now, ok := a.after.Backend(old.ID)
	return a.committedAt != 0 && (!ok || now.Address != old.Address)
}

// awaitsFirstCheck reports whether a pool and its fallbacks have enabled backends, all of which need a verdict first.
func awaitsFirstCheck(v *state.View, pool string) (awaits bool) {
	for _, p := range chain(v, pool) {
		for b := range v.PoolBackends(p.ID) {
			h := state.IneligibilityOf(b, p, false)
			if h.None() || h.Failing() {
				return false
			}
			awaits = awaits || h.Wanted()
		}
	}
	return awaits
}
