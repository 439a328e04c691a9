package cluster

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/gossip"
)

// meshSize is up to how many members each asks every other for its status in every round. That costs the square of their
// number; in a larger cluster only the leader does it, and tells the others what stands out.
const meshSize = 16

// overview is what the leader of a large cluster has heard of all members.
type overview struct {
	Troubled []string          `json:"troubled,omitempty"` // do not answer, or have a full disk
	Applied  uint64            `json:"applied"`            // by each member, at least,
	Behind   map[string]uint64 `json:"behind,omitempty"`   // but for these
}

// applied is how far a member is at least.
func (o overview) applied(id string) uint64 {
	if index, ok := o.Behind[id]; ok {
		return index
	}
	return o.Applied
}

// overview sums the table up; it is empty in a small cluster.
func (t *peerTable) overview() (o overview) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.m) < meshSize {
		return o
	}
	applied := make([]uint64, 0, len(t.m))
	for _, p := range t.m {
		applied = append(applied, p.Applied)
	}
	slices.Sort(applied)
	o.Applied, o.Behind = applied[len(applied)/2], map[string]uint64{}
	for id, p := range t.m {
		if !p.up || p.Full {
			o.Troubled = append(o.Troubled, id)
		}
		if p.Applied < o.Applied {
			o.Behind[id] = p.Applied
		}
	}
	return o
}

// pollRound is what decides whom a node asks for their status.
type pollRound struct {
	number       int
	self, leader string
	servers      []raft.Server
	peer         func(id string) peer
	gossip       map[string]gossip.Member
}

// due lists the members to ask. A follower in a large cluster asks the leader, one member in turn, and those of whom it has reason to
// doubt what it knows. Voters are asked by each other while they are few, and by all while no leader answers.
func (r pollRound) due() (ids []string) {
	leader, voters := r.peer(r.leader), votersIn(raft.Configuration{Servers: r.servers})
	all := len(r.servers) <= meshSize || r.leader == r.self
	allVoters := !leader.up || len(voters) <= meshSize && slices.Contains(voters, r.self)
	for i, s := range r.servers {
		id := string(s.ID)
		if id == r.self {
			continue
		}
		p, heard := r.peer(id), r.gossip[id]
		differs := heard.Status != "" && (heard.Status != gossip.Alive || heard.Meta != p.Meta)
		doubt := !p.up || p.Full || differs || slices.Contains(leader.Overview.Troubled, id)
		if all || doubt || id == r.leader || i == r.number%len(r.servers) || allVoters && s.Suffrage == raft.Voter {
			ids = append(ids, id)
		}
	}
	return ids
}
