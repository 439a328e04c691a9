package cluster

import (
	"runtime"
	"slices"

	"github.com/hashicorp/raft"
)

// Raft writes new entries to the leader's disk first and sends them afterwards, so a write waits for two disks in turn.
// Sending them meanwhile is safe (Ongaro's thesis, §10.2.1) as long as the leader never puts other entries at these indexes in
// this term. It does not: they are sent once nothing can refuse them any more, and a failed write ends the node. Raft learns
// of the follower's answer only when it wants to send the same entries itself, so its own disk still comes before a commit.

// earlyAppend is a request that went out ahead of Raft's.
type earlyAppend struct {
	req  raft.AppendEntriesRequest
	done chan struct{}
	resp raft.AppendEntriesResponse
	err  error
}

// storing hears of entries that are about to be written. On the leader, it sends commands to the followers that have all
// before them. It does not block.
func (n *notifier) storing(logs []*raft.Log) {
	if len(logs) == 0 || slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type != raft.LogCommand }) {
		return
	}
	defer runtime.Gosched() // the requests leave before this thread waits for the disk
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, f := range n.followers {
		if f.last.Term != logs[0].Term || f.last.PrevLogEntry+1 != logs[0].Index || n.committed(f.last.Term, id) == 0 {
			continue
		}
		addr, e := f.addr, &earlyAppend{req: f.last, done: make(chan struct{})}
		e.req.Entries = logs
		bound(&e.req)
		if n.spawn(func() {
			defer close(e.done)
			e.err = n.send(id, addr, &e.req, &e.resp)
		}) {
			f.early, f.storing = e, e.req.PrevLogEntry+uint64(len(e.req.Entries))
		}
	}
}

// sentEarly reports whether a follower has accepted the first entries of a request already. Then it shortens the request to
// these, as bound does, and fills in the answer. It waits for as long as sending would.
func (n *notifier) sentEarly(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	if len(req.Entries) == 0 {
		return false
	}
	var e *earlyAppend
	n.mu.Lock()
	if f := n.followers[id]; f != nil {
		e, f.early = f.early, nil
	}
	n.mu.Unlock()
	if e == nil || e.req.Term != req.Term || e.req.PrevLogEntry != req.PrevLogEntry {
		return false
	}
	if <-e.done; e.err != nil || !e.resp.Success {
		return false
	}
	req.Entries, req.LeaderCommitIndex = req.Entries[:min(len(req.Entries), len(e.req.Entries))], e.req.LeaderCommitIndex
	*resp = e.resp
	return true
}
