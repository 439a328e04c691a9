package upstream

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// Metrics exports the health of backends and pools as this node sees it, and their queues and limits.
type Metrics struct {
	View func() *state.View
	Set  *Set
}

// WriteMetrics implements [telemetry.Source].
func (m Metrics) WriteMetrics(w *telemetry.Writer) {
	m.writeQueues(w)
	m.writeOverloads(w)
	m.writeLimits(w)
	m.writeBackends(w)
	m.writePools(w)
}

func (m Metrics) writeQueues(w *telemetry.Writer) {
	if w.Single("lb_proxy_pinned_connections", "Backend connections reserved for one client because the client authenticated on them.", telemetry.Gauge) {
		w.Count(uint64(m.Set.Pinned()))
	}
	pools := m.Set.Pools()
	slices.SortFunc(pools, func(a, b PoolRuntime) int { return cmp.Compare(a.ID, b.ID) })
	for _, f := range []struct {
		name, help string
		t          telemetry.Type
		value      func(PoolRuntime) uint64
	}{
		{"queue_waiting_requests", "Requests waiting because every backend is at max_connections.", telemetry.Gauge, func(p PoolRuntime) uint64 { return uint64(p.Waiting) }},
		{"queue_entered_total", "Requests that were queued because every backend was at max_connections.", telemetry.Counter, func(p PoolRuntime) uint64 { return p.Queued }},
		{"queue_refused_total", "Requests rejected because the queue was full or the pool has no queue.", telemetry.Counter, func(p PoolRuntime) uint64 { return p.Refused }},
		{"queue_timeouts_total", "Requests that waited for longer than queue.timeout.", telemetry.Counter, func(p PoolRuntime) uint64 { return p.TimedOut }},
		{"ejected_backends", "Backends that this node has ejected after consecutive failures.", telemetry.Gauge, func(p PoolRuntime) uint64 { return uint64(p.Ejected) }},
	} {
		if !w.Family("lb_pool_"+f.name, f.help, f.t) {
			continue
		}
		for _, p := range pools {
			if !w.Of("pool", p.ID) {
				return
			}
			w.Count(f.value(p))
		}
	}
}

// writeOverloads writes samples for the pools whose overload protection has seen a request.
func (m Metrics) writeOverloads(w *telemetry.Writer) {
	pools := m.Set.Overloads()
	ids := slices.Sorted(maps.Keys(pools))
	for _, f := range []struct {
		name, help string
		t          telemetry.Type
		write      func(Overload)
	}{
		{"overloaded", "1 if the pool has a limit because its backends are overloaded.", telemetry.Gauge, func(o Overload) { w.Bool(o.Lasts()) }},
		{"overload_limit_requests", "The limit of concurrent requests from all nodes together, or 0 if there is none.", telemetry.Gauge, func(o Overload) { w.Set(math.Round(o.Limit)) }},
		{"overload_waiting_requests", "Requests waiting because of the overload limit.", telemetry.Gauge, func(o Overload) { w.Set(float64(o.Waiting)) }},
		{"overload_refused_total", "Requests that overload protection has refused.", telemetry.Counter, func(o Overload) { w.Count(o.Refused + o.Check.Refused) }},
	} {
		if !w.Family("lb_pool_"+f.name, f.help, f.t) {
			continue
		}
		for _, id := range ids {
			if !w.Of("pool", id) {
				return
			}
			f.write(pools[id])
		}
	}
}

// backendLimits is a copy of the ejection, connection limit and slow start state of one backend.
type backendLimits struct {
	id        string
	ejected   bool
	ejections uint64
	limit     int64
	share     float64
}

// writeLimits writes the connection limit, ejection and slow start metrics, but only for the backends that use those
// features. With thousands of backends, a series for each would be expensive and almost always constant.
func (m Metrics) writeLimits(w *telemetry.Writer) {
	var all []backendLimits // copied first, because the set is locked during the iteration
	for id, r := range m.Set.Protected() {
		all = append(all, backendLimits{id, r.Ejected, r.EjectionsTotal, r.Limit, r.Share})
	}
	slices.SortFunc(all, func(a, b backendLimits) int { return cmp.Compare(a.id, b.id) })
	for _, f := range []struct {
		name, help string
		t          telemetry.Type
		write      func(backendLimits)
	}{
		{"ejected", "1 if this node has currently ejected the backend.", telemetry.Gauge, func(g backendLimits) { w.Bool(g.ejected) }},
		{"ejections_total", "How often this node has ejected the backend.", telemetry.Counter, func(g backendLimits) { w.Count(g.ejections) }},
		{"max_requests", "This node's limit of concurrent requests to the backend, or 0 if there is no limit.", telemetry.Gauge, func(g backendLimits) { w.Set(float64(g.limit)) }},
		{"share_ratio", "Fraction of the backend's weight that is in effect. It is below 1 during slow start.", telemetry.Gauge, func(g backendLimits) { w.Set(g.share) }},
	} {
		if !w.Family("lb_backend_"+f.name, f.help, f.t) {
			continue
		}
		for _, g := range all {
			if !w.Of("backend", g.id) {
				return
			}
			f.write(g)
		}
	}
}

func (m Metrics) writeBackends(w *telemetry.Writer) {
	v := m.View()
	if w.Family("lb_backend_up", "1 if this node considers the backend healthy, regardless of its admin state.", telemetry.Gauge) {
		for b := range v.Backends() {
			if !b.Source.Missing.IsZero() { // skip a backend that is no longer in DNS; its address may have been reassigned
				continue
			}
			pool, _ := v.Pool(b.Pool)
			if !w.Of("backend", b.ID, "pool", b.Pool) {
				return
			}
			w.Bool(m.ineligibility(b, pool).Healthy())
		}
	}
	if w.Family("lb_backend_state", "Always 1. The labels hold the backend's current state and its admin state.", telemetry.Gauge) {
		for b := range v.Backends() {
			if !w.Of("admin_state", string(b.AdminState), "backend", b.ID, "pool", b.Pool, "state", string(b.NodeState())) {
				return
			}
			w.Count(1)
		}
	}
}

func (m Metrics) writePools(w *telemetry.Writer) {
	v := m.View()
	count := func(name, help string, counts func(*state.Backend, *state.Pool) bool) {
		if !w.Family("lb_pool_"+name, help, telemetry.Gauge) {
			return
		}
		for p := range v.Pools() {
			n := uint64(0)
			for b := range v.PoolBackends(p.ID) {
				if counts(b, p) {
					n++
				}
			}
			if !w.Of("pool", p.ID) {
				return
			}
			w.Count(n)
		}
	}
	count("backends", "Backends in the pool.", func(*state.Backend, *state.Pool) bool { return true })
	usable := func(b *state.Backend, p *state.Pool) bool { return m.ineligibility(b, p).None() }
	count("usable_backends", "Backends that are enabled and that this node considers healthy.", usable)
	m.writeBackups(w, usable)
	if w.Family("lb_pool_expected_up_backends", "Backends that should be usable, for pools that set expected_up.", telemetry.Gauge) {
		for p := range v.Pools() {
			if p.ExpectedUp > 0 && w.Of("pool", p.ID) {
				w.Count(uint64(p.ExpectedUp))
			}
		}
	}
}

// writeBackups writes a sample for each pool that has backup backends.
func (m Metrics) writeBackups(w *telemetry.Writer, usable func(*state.Backend, *state.Pool) bool) {
	if !w.Family("lb_pool_usable_backup_backends", "Usable backends that are backups.", telemetry.Gauge) {
		return
	}
	v := m.View()
	for p := range v.Pools() {
		n, has := uint64(0), false
		for b := range v.PoolBackends(p.ID) {
			has = has || b.Backup
			if b.Backup && usable(b, p) {
				n++
			}
		}
		switch {
		case !has:
		case !w.Of("pool", p.ID):
			return
		default:
			w.Count(n)
		}
	}
}

// ineligibility returns the reasons why this node sends no requests to b.
func (m Metrics) ineligibility(b *state.Backend, p *state.Pool) state.Ineligibility {
	r, _ := m.Set.Runtime(b.ID)
	return state.IneligibilityOf(b, p, r.Vetoed || r.Ejected)
}
