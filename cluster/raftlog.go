package cluster

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// raftLog is the log as Raft sees it: the guarded store behind a cache, and in
// front of both a look at the disk. An entry that is refused for want of room is
// certainly not stored. It has to be refused here, because raft.LogCache turns
// the errors of what is behind it into text.
//
// Raft v1.7.3 does not take every refusal well, so only those are made that
// leave it as it was:
//
//   - A leader answers commands with the error and steps down; a follower is
//     sent them again.
//   - A configuration counts for the leader from then on, stored or not, for as
//     long as the process lives. It is never refused.
//   - Without its first entry and the barrier behind it nobody leads. They are as
//     small as the vote that was written for the election, and not refused either.
//   - A follower that has cut off its log to write another end takes the old end
//     for its own until the new one is stored. So it must not be refused then,
//     and there has to be room before the log is cut.
//
// What is not refused and then cannot be written fails the node: guardedStore
// holds Raft where it is until the process ends, and the next one reads its
// configuration from the log.
type raftLog struct {
	*raft.LogCache
	guard *guardedStore
	space *space
	cut   atomic.Bool // the next entries take the place of others
	// storing hears of entries that will be stored, or else end the node; nil = nobody does.
	storing func([]*raft.Log)
}

// newRaftLog caches the newest entries, which followers are sent from memory.
func newRaftLog(g *guardedStore, s *space) (*raftLog, error) {
	cache, err := raft.NewLogCache(512, g)
	return &raftLog{LogCache: cache, guard: g, space: s}, err
}

// StoreLog implements raft.LogStore.
func (r *raftLog) StoreLog(l *raft.Log) error { return r.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. errSpent: nothing was stored.
func (r *raftLog) StoreLogs(logs []*raft.Log) error {
	need, refusable := int64(0), false
	for _, l := range logs {
		need += 2 * int64(len(l.Data)) // with its pages, roughly
		refusable = refusable || l.Type == raft.LogCommand
	}
	replaces := r.cut.Swap(false)
	if err := r.space.check(need); err != nil && refusable && !replaces && !r.guard.failed.Load() {
		return err
	}
	if r.storing != nil && !r.guard.failed.Load() {
		r.storing(logs)
	}
	return r.LogCache.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore. errSpent: nothing was deleted.
func (r *raftLog) DeleteRange(lo, hi uint64) error {
	last, err := r.LastIndex()
	if err != nil {
		return err
	}
	tail := hi >= last // compaction leaves the newest entries
	if tail {
		if err := r.space.check(r.space.floor() / 4); err != nil {
			return err
		}
	}
	if err := r.LogCache.DeleteRange(lo, hi); err != nil {
		return err
	}
	if tail {
		r.cut.Store(true)
	}
	return nil
}
