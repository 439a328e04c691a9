package cluster

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// inbox hands Raft what comes from other nodes. It helps a member that catches up by a snapshot over four gaps
// in Raft v1.7.3:
//
//   - The log of such a member lacks what its snapshot stands for. If the leader has to repeat what it sent next,
//     Raft finds nothing to compare it with and refuses it, and the leader sends the snapshot again, and so on.
//   - Raft installs a snapshot even if it is older than its state, which then goes back and stays there until the
//     next change.
//   - Raft loses its place when it ends a snapshot of its own after it was given a newer one: its last index falls
//     behind what it has applied, and it refuses all that follows until it is given that one again.
//   - While a snapshot comes in, Raft does nothing else, for as long as TCP believes in a leader that is gone.
type inbox struct {
	in           <-chan raft.RPC
	heartbeats   chan raft.RPC // cap 1: the leader has its response already
	out          chan raft.RPC
	log          raft.LogStore
	raft         func() *raft.Raft      // nil until it has started
	drop         func(id raft.ServerID) // breaks the connections with a node
	stallTimeout time.Duration          // with a leader that stops in the middle of a snapshot
	done         <-chan struct{}

	passing sync.Mutex // one request at a time, also of feeds
}

// run passes requests on, one at a time as Raft takes them.
func (b *inbox) run() {
	for {
		select {
		case rpc := <-b.in:
			b.pass(rpc)
		case rpc := <-b.heartbeats:
			b.pass(rpc)
		case <-b.done:
			return
		}
	}
}

func (b *inbox) pass(rpc raft.RPC) {
	b.passing.Lock()
	defer b.passing.Unlock()
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		rpc.Command = b.skipKnown(req)
	case *raft.RequestPreVoteRequest:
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

// stand has Raft stand for election now, as if the leader had asked it to.
func (b *inbox) stand() {
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raftProtocol}}
	b.send(raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)})
}

// skipKnown takes from a request what this node has applied, if the log cannot tell any more. What was applied is
// committed, so every leader has the same.
func (b *inbox) skipKnown(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	r := b.raft()
	if r == nil || req.PrevLogEntry == 0 || req.PrevLogEntry >= r.LastIndex() {
		return req // the usual case
	}
	known := r.AppliedIndex()
	if req.PrevLogEntry > known || !b.gap(req.PrevLogEntry, min(known, req.PrevLogEntry+uint64(len(req.Entries)))) {
		return req
	}
	rest := *req
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // nothing to compare
	for len(rest.Entries) > 0 && rest.Entries[0].Index <= known {
		rest.Entries = rest.Entries[1:]
	}
	// Raft commits up to the end of its log. Without an entry to compare, what stands behind these may be another leader's.
	end := known
	if n := len(rest.Entries); n > 0 {
		end = rest.Entries[n-1].Index
	}
	rest.LeaderCommitIndex = min(rest.LeaderCommitIndex, end)
	return &rest
}

// gap reports whether the log lacks one of the entries from lo to hi.
func (b *inbox) gap(lo, hi uint64) bool {
	for i := lo; i <= hi; i++ {
		if errors.Is(b.log.GetLog(i, new(raft.Log)), raft.ErrLogNotFound) {
			return true
		}
	}
	return false
}

// install has Raft install a snapshot, unless this node is past it already, by its log too. It waits for the end, before which
// Raft takes nothing else, so that a snapshot that is sent again is compared with what the first one did.
func (b *inbox) install(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	rpc.Reader = &stallReader{r: rpc.Reader, limit: b.stallTimeout, stalled: func() { b.drop(raft.ServerID(req.ID)) }}
	if r := b.raft(); r != nil && req.LastLogIndex <= min(r.AppliedIndex(), r.LastIndex()) && req.Term == r.CurrentTerm() {
		_, err := io.Copy(io.Discard, rpc.Reader) // the leader listens once it has sent everything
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

// stallReader tells when nothing has come for too long.
type stallReader struct {
	r       io.Reader
	limit   time.Duration
	stalled func()
}

func (s *stallReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(s.limit, s.stalled).Stop()
	return s.r.Read(p)
}
