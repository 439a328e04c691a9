package cluster

import (
	"runtime"
	"sync"

	"github.com/hashicorp/raft"
)

// notifier tells followers of commits at once. Raft does so only with the next entries, or after Timing.Commit; a write
// through a follower waits for that, and so does the effect of any write on the other nodes.
//
// A notice is the request without entries that Raft would send later: nodes of every version take it. It commits no more
// than the entry that it names as the previous one, so it may be lost, late or overtaken. Raft never sees its answer.
type notifier struct {
	// committed is the commit index if this node leads in that term with that peer, else 0.
	committed func(term uint64, peer raft.ServerID) uint64
	send      func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	spawn     func(func()) bool

	mu        sync.Mutex
	followers map[raft.ServerID]*replica
}

// replica is what the leader knows of another member in one term.
type replica struct {
	addr raft.ServerAddress
	// last has the last entry that it has acknowledged as its previous one, and the highest commit index that it was sent.
	last    raft.AppendEntriesRequest
	sending bool
	storing uint64       // the last entry of this term that it was sent early
	early   *earlyAppend // nil = none
}

// acknowledged notes a request of Raft that a follower has accepted.
func (n *notifier) acknowledged(id raft.ServerID, addr raft.ServerAddress, req raft.AppendEntriesRequest) {
	if k := len(req.Entries); k > 0 {
		req.PrevLogEntry, req.PrevLogTerm, req.Entries = req.Entries[k-1].Index, req.Entries[k-1].Term, nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if f == nil || f.last.Term != req.Term {
		f = &replica{}
		n.followers[id] = f
	}
	req.LeaderCommitIndex = max(req.LeaderCommitIndex, f.last.LeaderCommitIndex)
	f.addr, f.last = addr, req
	n.tell(id, f)
}

// commit is called when the commit index has moved. It does not block.
func (n *notifier) commit() {
	defer runtime.Gosched() // the notices leave before this node applies
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, f := range n.followers {
		n.tell(id, f)
	}
}

// tell sends a notice if there is news and none is on its way. The caller holds the lock.
func (n *notifier) tell(id raft.ServerID, f *replica) {
	committed := n.committed(f.last.Term, id)
	if committed == 0 && n.followers[id] == f {
		delete(n.followers, id)
	}
	index := min(committed, max(f.last.PrevLogEntry, f.storing))
	if f.sending || index <= f.last.LeaderCommitIndex {
		return
	}
	told, ahead := f.last.LeaderCommitIndex, index > f.last.PrevLogEntry
	f.last.LeaderCommitIndex, f.sending = index, true
	addr, req := f.addr, f.last
	if ahead { // the notice waits at the follower until the entries are stored
		req.PrevLogEntry, req.PrevLogTerm = index, req.Term
	}
	n.spawn(func() {
		var resp raft.AppendEntriesResponse
		_ = n.send(id, addr, &req, &resp) // Raft's next request says the same
		n.mu.Lock()
		defer n.mu.Unlock()
		if ahead && !resp.Success { // it has overtaken them
			f.last.LeaderCommitIndex, f.storing = told, 0
		}
		f.sending = false
		n.tell(id, f)
	})
}

// committedIn implements notifier.committed. The index is read first: one that a later leader has set may stand for other
// entries than those that followers have of this term.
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
