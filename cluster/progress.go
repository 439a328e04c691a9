package cluster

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
