package cluster

import (
	"slices"

	"github.com/hashicorp/raft"
)

// candidateID is the id under which Raft is to see a request for a vote.
//
// Raft v1.7.3 refuses a candidate that has no vote by this node's configuration. That may be outdated: if the leader dies
// after a promotion that this node has missed, the new voter is refused for that, this node for its shorter log, and a live
// majority never elects anybody. The algorithm needs no such check, so a candidate whose log is ahead passes under the id
// of a voter. Raft uses the id for nothing else: it remembers its vote by the candidate's address.
func (b *inbox) candidateID(id []byte, lastIndex, lastTerm uint64) []byte {
	r := b.raft()
	if r == nil {
		return id
	}
	voters := votersIn(r.GetConfiguration().Configuration())
	if len(voters) == 0 || slices.Contains(voters, string(id)) {
		return id
	}
	ahead := lastIndex > r.LastIndex()
	var own raft.Log
	if b.log.GetLog(r.LastIndex(), &own) == nil && own.Term != lastTerm {
		ahead = lastTerm > own.Term
	}
	if ahead {
		return []byte(voters[0])
	}
	return id
}
