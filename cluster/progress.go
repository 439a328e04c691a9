package cluster

import "time"

// leaderPatience is how long a leader may fail to work before a node counts it as lost. Elections take less.
const leaderPatience = 3 * time.Second

// Progress returns the index up to which this node has applied the log, and the last index of the leader's log as of
// the most recent poll. led is false unless an established leader responds. Progress does not block.
//
// If applied stays below last, either the leader cannot commit or this node cannot store or apply entries.
func (n *Node) Progress() (applied, last uint64, led bool) {
	r := n.raft.Load()
	if r == nil || n.halted() {
		return 0, 0, false
	}
	leader, _ := n.leader()
	if leader == n.ID() {
		return n.applied(), r.LastIndex(), n.lead.established()
	}
	p := n.peers.get(leader)
	return n.applied(), p.Last, p.up && p.Leads
}

// ProgressWatch decides whether a node has a working leader.
type ProgressWatch struct {
	Worked  time.Time // when the leader last worked
	applied uint64
}

// Observe records the results of [Node.Progress], and reports whether the leader has worked recently. A leader works if
// this node has applied its whole log or is advancing through it.
func (w *ProgressWatch) Observe(now time.Time, applied, last uint64, led bool) bool {
	if led && (applied >= last || applied > w.applied) {
		w.Worked = now
	}
	w.applied = applied
	return now.Sub(w.Worked) < leaderPatience
}
