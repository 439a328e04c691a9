package node

import (
	"cmp"
	"slices"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// poolMetrics exports what pools and backends are at on this node, beside the counters of package stats. It looks
// when it is asked.
type poolMetrics struct{ set *upstream.Set }

// WriteMetrics implements [telemetry.Source].
func (m poolMetrics) WriteMetrics(w *telemetry.Writer) {
	if w.Family("lb_proxy_pinned_connections", "Connections to backends that belong to one client each, as it logs in on them.", telemetry.Gauge) && w.Of() {
		w.Count(uint64(m.set.Pinned()))
	}
	pools := m.set.Pools()
	slices.SortFunc(pools, func(a, b upstream.PoolRuntime) int { return cmp.Compare(a.ID, b.ID) })
	for _, f := range []struct {
		name, help string
		t          telemetry.Type
		value      func(upstream.PoolRuntime) uint64
	}{
		{"queue_waiting_requests", "Requests that wait for a backend below max_connections.", telemetry.Gauge, func(p upstream.PoolRuntime) uint64 { return uint64(p.Waiting) }},
		{"queue_entered_total", "Requests that had to wait for a backend below max_connections.", telemetry.Counter, func(p upstream.PoolRuntime) uint64 { return p.Queued }},
		{"queue_refused_total", "Requests that were refused because the queue was full, or there was none.", telemetry.Counter, func(p upstream.PoolRuntime) uint64 { return p.Refused }},
		{"queue_timeouts_total", "Requests that waited for longer than queue.timeout.", telemetry.Counter, func(p upstream.PoolRuntime) uint64 { return p.TimedOut }},
		{"ejected_backends", "Backends that this node has ejected after failures in a row.", telemetry.Gauge, func(p upstream.PoolRuntime) uint64 { return uint64(p.Ejected) }},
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
	m.protected(w)
}

// guarded is what there is to tell of a backend that is protected from too many requests, or others from it.
type guarded struct {
	id        string
	ejected   bool
	ejections uint64
	limit     int64
	share     float64
}

// protected writes of those backends only: a series for each of thousands is only worth it where there is something to tell.
func (m poolMetrics) protected(w *telemetry.Writer) {
	var all []guarded // a copy, as the set is locked meanwhile
	for id, r := range m.set.Protected() {
		all = append(all, guarded{id, r.Ejected, r.EjectionsTotal, r.Limit, r.Share})
	}
	slices.SortFunc(all, func(a, b guarded) int { return cmp.Compare(a.id, b.id) })
	for _, f := range []struct {
		name, help string
		t          telemetry.Type
		value      func(guarded) float64
	}{
		{"ejected", "1 while this node has the backend ejected.", telemetry.Gauge, func(g guarded) float64 { return boolGauge(g.ejected) }},
		{"ejections_total", "How often this node has ejected the backend.", telemetry.Counter, func(g guarded) float64 { return float64(g.ejections) }},
		{"max_requests", "Requests that this node may have on the backend at a time; 0 = no bound.", telemetry.Gauge, func(g guarded) float64 { return float64(g.limit) }},
		{"share_ratio", "Part of its weight that the backend gets; below 1 in slow start.", telemetry.Gauge, func(g guarded) float64 { return g.share }},
	} {
		if !w.Family("lb_backend_"+f.name, f.help, f.t) {
			continue
		}
		for _, g := range all {
			if !w.Of("backend", g.id) {
				return
			}
			w.Set(f.value(g))
		}
	}
}

// boolGauge is 1 for true.
func boolGauge(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
