package node

import (
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// alertMetrics exports what somebody may have to be called for: backends and pools as this node has them, by the rule
// that its traffic follows, and how near the cluster is to taking no more changes.
type alertMetrics struct {
	view   func() *state.View
	set    *upstream.Set
	status func() cluster.Status
}

// WriteMetrics implements [telemetry.Source].
func (m alertMetrics) WriteMetrics(w *telemetry.Writer) {
	m.backends(w)
	m.pools(w)
	s := m.status()
	for _, g := range []struct {
		name, help string
		value      float64
	}{
		{"has_leader", "1 while this node knows a leader.", boolGauge(s.LeaderID != "")},
		{"voters", "Members that vote.", float64(s.Voters)},
		{"live_voters", "Members that vote and answer this node, itself included.", float64(s.LiveVoters)},
		{"failure_tolerance", "How many more voters may fail before the cluster takes no more changes.", float64(s.FailureTolerance)},
	} {
		if w.Family("lb_cluster_"+g.name, g.help, telemetry.Gauge) && w.Of() {
			w.Set(g.value)
		}
	}
}

func (m alertMetrics) backends(w *telemetry.Writer) {
	v := m.view()
	if w.Family("lb_backend_up", "1 while health lets the backend have requests from this node, whatever the operator wants.", telemetry.Gauge) {
		for b := range v.Backends() {
			if !b.Source.Missing.IsZero() { // whose address may be somebody else's by now
				continue
			}
			pool, _ := v.Pool(b.Pool)
			if !w.Of("backend", b.ID, "pool", b.Pool) {
				return
			}
			w.Set(boolGauge(m.ineligibility(b, pool).Healthy()))
		}
	}
	if w.Family("lb_backend_state", "1, labelled with the state in which the cluster has the backend and the one that the operator wants.", telemetry.Gauge) {
		for b := range v.Backends() {
			if !w.Of("admin_state", string(b.AdminState), "backend", b.ID, "pool", b.Pool, "state", string(b.NodeState())) {
				return
			}
			w.Count(1)
		}
	}
}

func (m alertMetrics) pools(w *telemetry.Writer) {
	v := m.view()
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
	count("backends", "Backends of the pool.", func(*state.Backend, *state.Pool) bool { return true })
	usable := func(b *state.Backend, p *state.Pool) bool { return m.ineligibility(b, p).None() }
	count("usable_backends", "Backends that are healthy and in use, as this node has them.", usable)
	m.backups(w, usable)
}

// backups writes of pools that have backup backends only.
func (m alertMetrics) backups(w *telemetry.Writer, usable func(*state.Backend, *state.Pool) bool) {
	if !w.Family("lb_pool_usable_backup_backends", "Those of the usable backends that are backups.", telemetry.Gauge) {
		return
	}
	v := m.view()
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

// ineligibility is what keeps requests of this node from a backend.
func (m alertMetrics) ineligibility(b *state.Backend, p *state.Pool) state.Ineligibility {
	r, _ := m.set.Runtime(b.ID)
	return state.IneligibilityOf(b, p, r.Vetoed || r.Ejected)
}
