package cluster

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// VoterSet returns the voters in the newest configuration that this node knows, and that configuration's index. An
// uncommitted configuration may be rolled back, so until it is committed, sets also contains the previous voters. A
// caller that needs mutual exclusion must get a majority in every set.
//
// VoterSet never waits for the disk or for Raft. sets is nil if the node has not joined a cluster, or if its log is
// damaged and neither identity.json nor a leader has supplied the configuration.
func (n *Node) VoterSet() (index uint64, sets [][]string) {
	m, committed := n.membership()
	if m == nil {
		return 0, nil
	}
	newest := votersIn(raft.Configuration{Servers: m.Servers})
	sets = [][]string{newest}
	if before := n.committedVoters.Load(); before != nil && !committed && !slices.Equal(*before, newest) {
		sets = append(sets, *before)
	}
	return m.Index, sets
}

// leaderMembership is a committed configuration that a paused node has received from a leader.
type leaderMembership struct {
	disk.Membership
	upTo uint64 // the leader's commit index; the log has no newer configuration up to this index
}

// membership returns the newest configuration that this node knows, or nil, and reports whether it is known to be
// committed.
func (n *Node) membership() (m *disk.Membership, committed bool) {
	m = n.store.Membership()
	if l := n.learned.Load(); l != nil && (m == nil || m.Index <= l.upTo) {
		return &l.Membership, true
	}
	r := n.raft.Load()
	return m, m != nil && (m.Index <= n.store.SnapshotConfIndex() || r != nil && r.CommitIndex() >= m.Index)
}

// committedMembership returns the configuration to send to a paused node. s is this node's status. It returns nil
// unless this node is the leader and its latest configuration is committed.
func (n *Node) committedMembership(s nodeStatus) *disk.Membership {
	if m := n.store.Membership(); s.Leads && m != nil && m.Index == s.ConfIndex {
		return m
	}
	return nil
}

// learnMembership records the configuration in a leader's status, so that a node that cannot store its log still
// follows membership changes.
func (n *Node) learnMembership(s nodeStatus) {
	if old := n.learned.Load(); s.Members != nil && (old == nil || s.Commit > old.upTo) {
		n.learned.CompareAndSwap(old, &leaderMembership{*s.Members, s.Commit})
		n.changes.notify()
	}
}

func votersIn(conf raft.Configuration) []string {
	var ids []string
	for _, s := range conf.Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	slices.Sort(ids)
	return ids
}
