package cluster

import (
	"sync"

	"github.com/hashicorp/raft"
)

// notifier sends commit notices, which tell followers about a new commit index immediately. Raft itself sends the index
// only with the next entries or after Timing.Commit, which would delay every write on the followers.
//
// A notice is an AppendEntries request without entries, like the one Raft would send later. It never commits past its
// PrevLogEntry, so a lost or delayed notice is harmless.
type notifier struct {
	// committed returns Raft's commit index if this node is the leader in the given term and peer is a member.
	// Otherwise it returns 0.
	committed func(term uint64, peer raft.ServerID) uint64
	connect   func(raft.ServerID) *feed // opens an extra replication connection to a follower without blocking

	mu        sync.Mutex
	followers map[raft.ServerID]*replica
}

// replica is the leader's replication state for one follower in one term.
type replica struct {
	feed *feed
	// last is the template for the next request to the follower. Its PrevLogEntry is the last entry that the follower
	// acknowledged, and its LeaderCommitIndex is the highest commit index sent to the follower.
	last       raft.AppendEntriesRequest
	earlyIndex uint64       // index of the last entry that replicateEarly sent to the follower
	early      *feedRequest // request from replicateEarly whose response is still unread, or nil
}

// acknowledged records that a follower has accepted an AppendEntries request from Raft.
func (n *notifier) acknowledged(id raft.ServerID, req raft.AppendEntriesRequest) {
	if k := len(req.Entries); k > 0 {
		req.PrevLogEntry, req.PrevLogTerm, req.Entries = req.Entries[k-1].Index, req.Entries[k-1].Term, nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if f == nil || f.last.Term != req.Term || f.feed.isClosed() {
		n.forget(id)
		f = &replica{feed: n.connect(id)}
		n.followers[id] = f
	}
	req.LeaderCommitIndex = max(req.LeaderCommitIndex, f.last.LeaderCommitIndex)
	f.last = req
	n.sendNotice(id, f)
}

// unreachable closes the extra replication connection (feed) to a follower after a failed heartbeat. Commit notices get
// no response, so the feed might not detect the outage itself, and TCP's retransmission backoff would stall it long
// after the follower returns.
func (n *notifier) unreachable(id raft.ServerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.forget(id)
}

func (n *notifier) forget(id raft.ServerID) {
	if f := n.followers[id]; f != nil {
		f.feed.cancel()
		delete(n.followers, id)
	}
}

// commit tells the followers that the commit index has advanced. It does not block.
func (n *notifier) commit() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, f := range n.followers {
		n.sendNotice(id, f)
	}
}

// sendNotice sends the follower a new commit index if that lets it commit more entries. The caller must hold n.mu.
func (n *notifier) sendNotice(id raft.ServerID, f *replica) {
	committed := n.committed(f.last.Term, id)
	if committed == 0 {
		n.forget(id)
	}
	index := min(committed, max(f.last.PrevLogEntry, f.earlyIndex))
	if index <= f.last.LeaderCommitIndex {
		return
	}
	notice := &feedRequest{req: f.last}
	if notice.req.LeaderCommitIndex = index; index > f.last.PrevLogEntry { // the follower has not acknowledged these entries yet, but gets them before this request
		notice.req.PrevLogEntry, notice.req.PrevLogTerm = index, f.last.Term
	}
	if f.feed.post(notice) {
		f.last.LeaderCommitIndex = index
	}
}

// committedIn returns the commit index if this node is the leader in term and peer is a member, and 0 otherwise. It
// reads the commit index before checking the term, because an index set by a later leader may refer to entries that
// differ from those the followers received in this term.
func (n *Node) committedIn(term uint64, peer raft.ServerID) uint64 {
	r := n.raft.Load()
	if r == nil {
		return 0
	}
	if index := r.CommitIndex(); n.leadsWith(term, peer) {
		return index
	}
	return 0
}
