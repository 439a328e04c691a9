package disk

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Log is the raft.LogStore of a [Store]. It checks for free space, then writes through a cache.
// An entry that is refused with ErrNoSpace was not stored. The check must come before the cache,
// because raft.LogCache turns the errors of its store into text.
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
type Log struct {
	*raft.LogCache
	guard *guardedStore
	space *Space
	cut   atomic.Bool // the next entries take the place of others
	// OnStore, if set, is called before entries are written, once they can no longer be refused.
	// If the write then fails, the store fails.
	OnStore func([]*raft.Log)
}

// newRaftLog caches the newest entries, which followers are sent from memory.
func newRaftLog(g *guardedStore, s *Space) (*Log, error) {
	cache, err := raft.NewLogCache(512, g)
	return &Log{LogCache: cache, guard: g, space: s}, err
}

// StoreLog implements raft.LogStore.
func (r *Log) StoreLog(l *raft.Log) error { return r.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. ErrNoSpace: nothing was stored.
func (r *Log) StoreLogs(logs []*raft.Log) error {
	need, refusable := int64(0), false
	for _, l := range logs {
		need += 2 * int64(len(l.Data)) // with its pages, roughly
		refusable = refusable || l.Type == raft.LogCommand
	}
	replaces := r.cut.Swap(false)
	if err := r.space.Check(need); err != nil && refusable && !replaces && !r.guard.failed.Load() {
		return err
	}
	if r.OnStore != nil && !r.guard.failed.Load() {
		r.OnStore(logs)
	}
	return r.LogCache.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore. ErrNoSpace: nothing was deleted.
func (r *Log) DeleteRange(lo, hi uint64) error {
	last, err := r.LastIndex()
	if err != nil {
		return err
	}
	tail := hi >= last // compaction leaves the newest entries
	if tail {
		if err := r.space.Check(r.space.floor() / 4); err != nil {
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
