package cluster

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A commit needs a majority, not everybody. A follower that was not needed for the last one gets nothing for a moment, and then all that
// has come meanwhile in one request, which costs it one flush. A write that follows no other so closely goes to all at once.
//
// Nobody chooses who pauses: it is who acknowledges entries that a majority has already. If a follower of that majority fails or slows
// down, the next commit waits for the end of one pause; then the other is the first to acknowledge, and they have changed places.

const (
	// followerPause is by how much a change can be late on a node, and a commit when a follower fails.
	followerPause = 5 * time.Millisecond
	// hurryFor is for how long a follower has no pauses after it has asked for something that it must apply before it can answer.
	hurryFor = 100 * time.Millisecond
)

// pacing is the part of a replica that is about pauses.
type pacing struct {
	pausedUntil  time.Time
	hurriedUntil time.Time
	resume       chan struct{} // is closed to end a pause; nil = Raft does not wait
}

func (p *pacing) paused() bool { return time.Now().Before(p.pausedUntil) }

// pace begins a pause if nobody has waited for what a follower has just acknowledged. The caller holds the lock.
func (n *notifier) pace(id raft.ServerID, f *replica) {
	f.pausedUntil = time.Time{}
	if now := time.Now(); !now.Before(f.hurriedUntil) && !n.needed(id, f) {
		f.pausedUntil = now.Add(n.pause)
	}
}

// needed reports whether a follower votes, and its last entry has no majority without it.
func (n *notifier) needed(id raft.ServerID, f *replica) bool {
	voters, have := n.voters(), 1 // the leader
	for _, v := range voters {
		if o := n.followers[raft.ServerID(v)]; o != nil && o != f && o.last.Term == f.last.Term && o.last.PrevLogEntry >= f.last.PrevLogEntry {
			have++
		}
	}
	return have <= len(voters)/2 && slices.Contains(voters, string(id))
}

// hurry hears that a follower's client waits until that has applied what is committed next, or last.
func (n *notifier) hurry(id raft.ServerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if f := n.followers[id]; f != nil {
		if f.resume != nil {
			close(f.resume)
		}
		f.pacing = pacing{hurriedUntil: time.Now().Add(hurryFor)}
	}
}

// awaitPause returns when a follower's pause is over, or it has none.
func (n *notifier) awaitPause(id raft.ServerID) {
	n.mu.Lock()
	f := n.followers[id]
	if f == nil || !f.paused() {
		n.mu.Unlock()
		return
	}
	resume, over := make(chan struct{}), time.After(time.Until(f.pausedUntil))
	f.resume = resume
	n.mu.Unlock()
	select {
	case <-resume:
	case <-over:
	case <-f.feed.ended:
	}
}

// AppendEntriesPipeline implements raft.Transport, and refuses: one stalled request would wedge a pipeline until the leader changes.
//
// Raft asks each time that a follower has all that it was to get. That is the place for the pause: Raft has counted the acknowledgement,
// has not chosen the next entries, and does not add the time to its metric of requests.
func (t *raftTransport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.notices != nil {
		t.notices.awaitPause(id)
	}
	return nil, raft.ErrPipelineReplicationNotSupported
}
