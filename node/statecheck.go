package node

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/fsm"
)

// compareMethod is how the leader compares the states of the members. Nodes of the first release do not know it.
const compareMethod = "compare_states"

func (n *Node) buildComparison() {
	cfg := fsm.DefaultComparisonConfig()
	cfg.FSM, cfg.NodeID, cfg.Logger = n.fsm, n.ID(), n.log
	cfg.Version, cfg.Quarantine = n.opts.Version, n.cluster.Quarantine
	if n.opts.CompareEvery > 0 {
		cfg.Every = n.opts.CompareEvery
	}
	n.comparison = fsm.NewComparison(cfg)
	n.cluster.Handle(compareMethod, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.comparison.Serve(ctx, req)
	})
}

// comparedMembers are those whose states are compared.
type comparedMembers struct{ n *Node }

var _ fsm.Members = comparedMembers{}

// Others implements [fsm.Members].
func (m comparedMembers) Others() (ids []string) {
	for _, o := range m.n.cluster.Members() {
		if !o.Self {
			ids = append(ids, o.ID)
		}
	}
	return ids
}

// Voters implements [fsm.Members].
func (m comparedMembers) Voters() []string { return m.n.cluster.Voters() }

// Compare implements [fsm.Members].
func (m comparedMembers) Compare(ctx context.Context, id string, req []byte) ([]byte, error) {
	return m.n.cluster.Call(ctx, id, compareMethod, req)
}

// StateCheck implements httpapi.Nodes.
func (a apiNodes) StateCheck() *api.StateCheck { return a.n.stateCheck() }

// stateCheck combines the last comparison with the quarantines, which are known from the start of a node. It leaves out
// nodes that are no longer members, and returns nil if there is nothing to report.
func (n *Node) stateCheck() *api.StateCheck {
	c, quarantined := n.comparison.Last(), n.cluster.Quarantined()
	if c.Index == 0 && len(quarantined) == 0 {
		return nil
	}
	out := &api.StateCheck{Index: c.Index, At: c.At, Same: []string{}, Different: []api.StateDifference{}, Unknown: []string{}}
	for _, id := range n.cluster.MemberIDs() {
		switch index := max(c.Different[id], quarantined[id]); {
		case index > 0:
			out.Different = append(out.Different, api.StateDifference{Node: id, Index: index, Quarantined: quarantined[id] > 0})
		case slices.Contains(c.Same, id):
			out.Same = append(out.Same, id)
		default:
			out.Unknown = append(out.Unknown, id)
		}
	}
	out.Majority = fsm.IsMajority(out.Same, n.cluster.Voters())
	return out
}

// checkQuarantine returns an error if this node's state differs from the majority's.
func (n *Node) checkQuarantine() error {
	if n.cluster.Quarantined()[n.ID()] > 0 {
		return errors.New("this node is quarantined because its state differs from the majority's; run `lbctl status` for the command that repairs it")
	}
	return nil
}

// stateMetrics exports what came of the last comparison.
type stateMetrics struct {
	last             func() *api.StateCheck
	different, index *prometheus.Desc
}

func newStateMetrics(last func() *api.StateCheck) stateMetrics {
	return stateMetrics{
		last:      last,
		different: prometheus.NewDesc("lb_cluster_state_different", "1 for a node whose state is not that of the other members, 0 for one whose state is.", []string{"node"}, nil),
		index:     prometheus.NewDesc("lb_cluster_state_compared_index", "Index of the log at which the states of the members were compared last.", nil, nil),
	}
}

// Describe implements [prometheus.Collector].
func (s stateMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- s.different; ch <- s.index }

// Collect implements [prometheus.Collector].
func (s stateMetrics) Collect(ch chan<- prometheus.Metric) {
	c := cmp.Or(s.last(), &api.StateCheck{})
	ch <- prometheus.MustNewConstMetric(s.index, prometheus.GaugeValue, float64(c.Index))
	for _, id := range c.Same {
		ch <- prometheus.MustNewConstMetric(s.different, prometheus.GaugeValue, 0, id)
	}
	for _, d := range c.Different {
		ch <- prometheus.MustNewConstMetric(s.different, prometheus.GaugeValue, 1, d.Node)
	}
}
