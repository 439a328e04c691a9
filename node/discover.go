package node

import (
	"maps"
	"slices"

	"github.com/lbnode/lbnode/discover"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// resolvConf has the name servers of this host.
const resolvConf = "/etc/resolv.conf"

// buildDiscovery makes what finds the backends of pools while this node leads.
func (n *Node) buildDiscovery() {
	n.discovery = discover.New(discover.Config{NodeID: n.ID(), Store: n.store, Look: discover.Resolver{Config: resolvConf}.Look, Log: n.log})
}

// discoveryMetrics exports how the looking up of pools goes.
type discoveryMetrics struct {
	view   func() *state.View
	leader *discover.Leader
}

// WriteMetrics implements [telemetry.Source].
func (m discoveryMetrics) WriteMetrics(w *telemetry.Writer) {
	if w.Family("lb_discovery_failing", "1 while the name of the pool brings no backends, and those of before stay.", telemetry.Gauge) {
		for p := range m.view().Pools() {
			if p.Discovery == nil {
				continue
			}
			if !w.Of("pool", p.ID) {
				return
			}
			w.Set(boolGauge(p.Discovery.Failing))
		}
	}
	pools := m.leader.Pools()
	ids := slices.Sorted(maps.Keys(pools))
	for _, f := range []struct {
		name, help string
		t          telemetry.Type
		value      func(discover.Counts) (uint64, bool)
	}{
		{"last_answer_timestamp_seconds", "When the name of the pool brought backends the last time. Only the leader has it.", telemetry.Gauge, func(c discover.Counts) (uint64, bool) { return uint64(c.Answered.Unix()), !c.Answered.IsZero() }},
		{"found_servers", "Servers in that answer. Only the leader has it.", telemetry.Gauge, func(c discover.Counts) (uint64, bool) { return uint64(c.Found), !c.Answered.IsZero() }},
		{"failures_total", "Look-ups that brought nothing since this node leads. Only the leader has it.", telemetry.Counter, func(c discover.Counts) (uint64, bool) { return c.Failures, true }},
	} {
		if !w.Family("lb_discovery_"+f.name, f.help, f.t) {
			continue
		}
		for _, id := range ids {
			value, known := f.value(pools[id])
			if !known {
				continue
			}
			if !w.Of("pool", id) {
				return
			}
			w.Count(value)
		}
	}
}
