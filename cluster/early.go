package cluster

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Raft writes new entries to the leader's disk before it sends them to the followers, so a commit waits for two disk
// writes in sequence. This file sends the entries while the leader is still writing them. That is safe (Ongaro's
// thesis, §10.2.1) provided the leader never stores different entries at those indexes in the same term. It never does,
// because entries are sent only once the log store can no longer reject them, and a failed write is repeated with the
// same entries. Raft sees a follower's response only when it tries to send the same entries itself, so the leader's
// write still precedes the commit.

// replicateEarly is called just before log entries are written to disk. On the leader, it sends them to each follower
// that has all preceding entries. It does not block.
func (n *notifier) replicateEarly(logs []*raft.Log) {
	if len(logs) == 0 || slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type != raft.LogCommand }) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, f := range n.followers {
		if f.last.Term != logs[0].Term || f.last.PrevLogEntry+1 != logs[0].Index || !f.feed.open.Load() || n.committed(f.last.Term, id) == 0 {
			continue
		}
		p := &feedRequest{req: f.last, stored: make(chan bool, 1)}
		p.req.Entries = logs
		if limitRequest(&p.req); f.feed.post(p) {
			f.early, f.earlyIndex = p, p.req.PrevLogEntry+uint64(len(p.req.Entries))
		}
	}
}

// sentEarly reports whether replicateEarly has already sent the follower a prefix of req's entries, and the follower
// has accepted them. If so, it truncates req to that prefix and fills in resp. It blocks until the follower responds or
// the connection times out.
func (n *notifier) sentEarly(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	if len(req.Entries) == 0 {
		return false
	}
	var p *feedRequest
	n.mu.Lock()
	f := n.followers[id]
	if f != nil {
		p, f.early = f.early, nil
	}
	n.mu.Unlock()
	if p == nil || p.req.Term != req.Term || p.req.PrevLogEntry != req.PrevLogEntry {
		return false
	}
	if !f.feed.awaitAck(p) {
		f.feed.cancel() // close the connection, because its queued commit updates refer to the failed entries
		return false
	}
	req.Entries, req.LeaderCommitIndex = req.Entries[:min(len(req.Entries), len(p.req.Entries))], p.req.LeaderCommitIndex
	*resp = raft.AppendEntriesResponse{Term: req.Term, LastLog: req.PrevLogEntry + uint64(len(req.Entries)), Success: true}
	return true
}
