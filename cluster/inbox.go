package cluster

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// inbox passes incoming RPCs to Raft. It works around four problems in Raft v1.7.3 that affect a member catching up
// from a snapshot:
//
//   - The member's log lacks the entries that the snapshot covers. If the leader resends the entries that follow
//     the snapshot, Raft cannot check the previous entry and rejects them, so the leader sends the snapshot again.
//   - Raft installs a snapshot even if it is older than the current state. The state then stays rolled back
//     until the next change.
//   - If Raft finishes its own snapshot after installing a newer one, its last index falls behind its applied
//     index. It then rejects all entries until it receives the newer snapshot again.
//   - Raft does nothing else while it receives a snapshot. If the leader vanishes, Raft hangs until TCP times out.
type inbox struct {
	in           <-chan raft.RPC
	heartbeats   chan raft.RPC // heartbeats that were already acknowledged; capacity 1
	out          chan raft.RPC
	log          raft.LogStore
	raft         func() *raft.Raft      // returns nil until Raft has started
	drop         func(id raft.ServerID) // closes all Raft connections to a node
	stallTimeout time.Duration          // how long to wait for more data in the middle of a snapshot
	done         <-chan struct{}
	paused       func() bool // reports whether the disk has a fault
	campaigning  func() bool // reports whether this node is a candidate that is waiting for its disk

	deliverMu sync.Mutex // serializes requests from Raft's transport and the extra replication connections
}

// run delivers incoming requests to Raft one at a time.
func (b *inbox) run() {
	for {
		select {
		case rpc := <-b.in:
			b.deliver(rpc)
		case rpc := <-b.heartbeats:
			b.deliver(rpc)
		case <-b.done:
			return
		}
	}
}

func (b *inbox) deliver(rpc raft.RPC) {
	b.deliverMu.Lock()
	defer b.deliverMu.Unlock()
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		rpc.Command = b.skipApplied(req)
	case *raft.RequestPreVoteRequest:
		if b.campaigning() { // Raft would grant the pre-vote after the write, and the two candidates would split the vote
			rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raftProtocol}, Term: req.Term}, nil)
			return
		}
		req.ID = b.candidateID(req.ID, req.LastLogIndex, req.LastLogTerm)
	case *raft.RequestVoteRequest:
		req.ID = b.candidateID(req.ID, req.LastLogIndex, req.LastLogTerm)
	case *raft.InstallSnapshotRequest:
		b.install(rpc, req)
		return
	}
	b.send(rpc)
}

func (b *inbox) send(rpc raft.RPC) bool {
	select {
	case b.out <- rpc:
		return true
	case <-b.done:
		return false
	}
}

// startElection makes Raft start an election immediately, as if the leader had sent TimeoutNow.
func (b *inbox) startElection() {
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raftProtocol}}
	b.send(raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)})
}

// skipApplied removes from req the entries that this node has already applied, if they are missing from its log and
// Raft therefore cannot compare them. This is safe because applied entries are committed, so they are identical on
// every leader.
func (b *inbox) skipApplied(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	r := b.raft()
	if r == nil || req.PrevLogEntry == 0 || req.PrevLogEntry >= r.LastIndex() {
		return req // the usual case: the request contains no entries that this node already has
	}
	known := r.AppliedIndex()
	if req.PrevLogEntry > known || !b.hasGap(req.PrevLogEntry, min(known, req.PrevLogEntry+uint64(len(req.Entries)))) {
		return req
	}
	rest := *req
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // skip Raft's check of the previous entry
	for len(rest.Entries) > 0 && rest.Entries[0].Index <= known {
		rest.Entries = rest.Entries[1:]
	}
	// Cap the commit index at the last entry of this request. Any later entries in this node's log have not been
	// compared with the leader's, and could come from another leader.
	end := known
	if n := len(rest.Entries); n > 0 {
		end = rest.Entries[n-1].Index
	}
	rest.LeaderCommitIndex = min(rest.LeaderCommitIndex, end)
	return &rest
}

// hasGap reports whether any entry from lo to hi, inclusive, is missing from the log.
func (b *inbox) hasGap(lo, hi uint64) bool {
	for i := lo; i <= hi; i++ {
		if errors.Is(b.log.GetLog(i, new(raft.Log)), raft.ErrLogNotFound) {
			return true
		}
	}
	return false
}

// install passes a snapshot to Raft, unless this node's state and log already cover it. It blocks until the
// installation is done, so that a duplicate of the snapshot is recognized. Raft handles no other request during that
// time anyway.
func (b *inbox) install(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	rpc.Reader = &stallReader{r: rpc.Reader, limit: b.stallTimeout, stalled: func() { b.drop(raft.ServerID(req.ID)) }}
	if r := b.raft(); r != nil && req.LastLogIndex <= min(r.AppliedIndex(), r.LastIndex()) && req.Term == r.CurrentTerm() {
		_, err := io.Copy(io.Discard, rpc.Reader) // the leader reads the response only after sending the whole snapshot
		rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term, Success: err == nil}, err)
		return
	}
	answer, installed := rpc.RespChan, make(chan raft.RPCResponse, 1)
	rpc.RespChan = installed
	if !b.send(rpc) {
		return
	}
	select {
	case resp := <-installed:
		answer <- resp
	case <-b.done:
	}
}

// stallReader calls stalled when a Read blocks for longer than limit.
type stallReader struct {
	r       io.Reader
	limit   time.Duration
	stalled func()
}

func (s *stallReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(s.limit, s.stalled).Stop()
	return s.r.Read(p)
}
