package cluster

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// An election needs three disk writes on the candidate and three on each voter, so no fixed timeout suits both fast and
// slow disks. A candidate therefore extends its timeout by the time that its own disk needs, and doubles it after each
// round that timed out, in case only the voters' disks are slow. A rejection ends the extension, because waiting longer
// would not help.

// maxElection limits the extended election timeout.
const maxElection = 8 * time.Second

// electionTimer adjusts Raft's election timeout.
type electionTimer struct {
	base time.Duration
	raft func() *raft.Raft
	log  *slog.Logger

	writing   atomic.Bool  // Raft is storing its term or its vote
	lastWrite atomic.Int64 // duration of the last such write
	asking    atomic.Int32 // number of requests that wait for a voter

	mu     sync.Mutex
	term   uint64 // the latest term in which this node has requested votes
	rounds int    // number of such terms since the last leader or rejection
}

// extend sets the timeout for the round in which this node requests votes for term.
func (e *electionTimer) extend(term uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if term <= e.term {
		return
	}
	e.term = term
	e.set(e.needed())
	e.rounds++
}

// prepare extends the timeout before Raft starts to write, so that the timer does not expire during the writes.
func (e *electionTimer) prepare() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isCandidate() && !e.writing.Load() {
		e.set(e.needed())
	}
}

// needed returns the timeout for the next round. The caller must hold e.mu.
func (e *electionTimer) needed() time.Duration {
	timeout := max(e.base, 6*time.Duration(e.lastWrite.Load())) << min(e.rounds, 5)
	return max(e.base, min(timeout, maxElection))
}

// rejected restores the configured timeout, unless another voter may still grant its vote.
func (e *electionTimer) rejected() {
	if e.asking.Load() == 0 {
		e.reset()
	}
}

// reset restores the configured timeout.
func (e *electionTimer) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.rounds = 0
	e.set(e.base)
}

// set changes the timeout, also for the current round. Raft restarts a running timer only when the heartbeat timeout
// decreases, so set raises that timeout by a nanosecond and lowers it again.
func (e *electionTimer) set(timeout time.Duration) {
	r := e.raft()
	if r == nil {
		return
	}
	want := r.ReloadableConfig()
	if want.ElectionTimeout == timeout {
		return
	}
	want.ElectionTimeout = timeout
	raised := want
	raised.HeartbeatTimeout++
	raised.ElectionTimeout++
	if err := firstErr(r.ReloadConfig(raised), r.ReloadConfig(want)); err != nil {
		e.log.Warn("failed to change the election timeout", "timeout", timeout, "error", err)
	}
}

func (e *electionTimer) isCandidate() bool {
	r := e.raft()
	return r != nil && r.State() == raft.Candidate
}

// campaigning reports whether this node is a candidate that is storing its term or its own vote.
func (e *electionTimer) campaigning() bool { return e.writing.Load() && e.isCandidate() }

// timedStore is a raft.StableStore that reports its writes to an electionTimer.
type timedStore struct {
	raft.StableStore
	timer *electionTimer
}

func (s timedStore) measure() (done func()) {
	begun := time.Now()
	s.timer.writing.Store(true)
	return func() {
		s.timer.lastWrite.Store(int64(time.Since(begun)))
		s.timer.writing.Store(false)
	}
}

// Set implements raft.StableStore.
func (s timedStore) Set(key, val []byte) error {
	defer s.measure()()
	return s.StableStore.Set(key, val)
}

// SetUint64 implements raft.StableStore.
func (s timedStore) SetUint64(key []byte, val uint64) error {
	defer s.measure()()
	return s.StableStore.SetUint64(key, val)
}

// RequestVote implements raft.Transport.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if !t.paused() {
		t.elections.extend(req.Term)
	}
	err := t.askVoter(func() error { return t.NetworkTransport.RequestVote(id, target, req, resp) })
	if err == nil && !resp.Granted {
		t.elections.rejected()
	}
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	err := t.askVoter(func() error { return t.NetworkTransport.RequestPreVote(id, target, req, resp) })
	if err == nil && !resp.Granted {
		t.elections.rejected()
	} else if err == nil {
		t.elections.prepare()
	}
	return err
}

// askVoter calls ask, and repeats it after an error for as long as an extended round lasts. A voter with a slow disk may
// need longer than the RPC timeout, and it grants a repeated request again.
func (t *raftTransport) askVoter(ask func() error) error {
	e := t.elections
	r := e.raft()
	if r == nil {
		return raft.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(t.layer.ctx, r.ReloadableConfig().ElectionTimeout-e.base)
	defer cancel()
	for !t.paused() {
		e.asking.Add(1)
		err := ask()
		if e.asking.Add(-1); err == nil {
			return nil
		}
		if sleep(ctx, e.base/2); ctx.Err() != nil || !e.isCandidate() {
			return err
		}
	}
	return errPaused
}
