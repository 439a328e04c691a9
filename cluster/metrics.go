package cluster

import (
	"slices"

	"github.com/lbnode/lbnode/stats/telemetry"
)

// Metrics exports the state of the quorum, the data directory's disk and the members' replicas.
type Metrics struct {
	Status func() Status                  // see [Node.Status]
	Disk   func() (free int64, full bool) // see [Node.Disk]
	// Compared returns the log index at which the members' replicated states were last compared, the members whose
	// state matched, and the members whose state differed.
	Compared func() (index uint64, same, different []string)
}

// WriteMetrics implements [telemetry.Source].
func (m Metrics) WriteMetrics(w *telemetry.Writer) {
	gauge := func(name, help string, value float64) {
		if w.Single(name, help, telemetry.Gauge) {
			w.Set(value)
		}
	}
	s := m.Status()
	if w.Single("lb_cluster_has_leader", "1 if this node knows of a leader.", telemetry.Gauge) {
		w.Bool(s.LeaderID != "")
	}
	gauge("lb_cluster_voters", "Voting members of the cluster.", float64(s.Voters))
	gauge("lb_cluster_live_voters", "Voting members that this node can reach, including itself.", float64(s.LiveVoters))
	gauge("lb_cluster_failure_tolerance", "How many more voters can fail before the cluster stops accepting changes.", float64(s.FailureTolerance))

	free, full := m.Disk()
	if free >= 0 { // negative if the operating system does not report it
		gauge("lb_data_dir_free_bytes", "Free space on the disk that holds the data directory.", float64(free))
	}
	if w.Single("lb_node_read_only", "1 if this node's disk is full, in which case it rejects configuration changes while it is the leader.", telemetry.Gauge) {
		w.Bool(full)
	}

	index, same, different := m.Compared()
	gauge("lb_cluster_state_compared_index", "Log index at which the members' states were last compared.", float64(index))
	if w.Family("lb_cluster_state_different", "1 if the node's state differs from that of the other members, 0 if it matches.", telemetry.Gauge) {
		for i, id := range slices.Concat(same, different) {
			if w.Of("node", id) {
				w.Bool(i >= len(same))
			}
		}
	}
}
