package disk

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Log is the raft.LogStore of a [Store]. It checks for free space, then writes through a cache. An entry that is
// rejected with ErrNoSpace was not stored. The check must come before the cache, because raft.LogCache does not wrap
// the errors of its store.
//
// Raft v1.7.3 recovers from a rejected write only in some cases, so Log rejects only those writes:
//
//   - Commands may be rejected. A leader returns the error and steps down, and a follower gets them again.
//   - Configurations are never rejected, because the leader uses a new configuration even if storing it failed.
//   - A new leader's no-op and barrier entries are never rejected. They are tiny, and no node can lead without them.
//   - Entries that replace a truncated tail are never rejected, because Raft keeps its old last index until they
//     are stored. DeleteRange therefore checks for space before it truncates.
//
// If one of those writes then fails, guardedStore blocks Raft and repeats the write.
type Log struct {
	*raft.LogCache
	guard     *guardedStore
	space     *Space
	truncated atomic.Bool // the log was truncated, and the next entries replace its tail
	// OnStore, if set, is called before entries are written, once they can no longer be rejected. If the write then
	// fails, it is repeated with the same entries.
	OnStore func([]*raft.Log)
}

// newRaftLog returns a Log that caches the newest entries, so that replication reads them from memory.
func newRaftLog(g *guardedStore, s *Space) (*Log, error) {
	cache, err := raft.NewLogCache(512, g)
	return &Log{LogCache: cache, guard: g, space: s}, err
}

// StoreLog implements raft.LogStore.
func (r *Log) StoreLog(l *raft.Log) error { return r.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. If it returns ErrNoSpace, nothing was stored.
func (r *Log) StoreLogs(logs []*raft.Log) error {
	need, refusable := int64(0), false
	for _, l := range logs {
		need += 2 * int64(len(l.Data)) // rough allowance for bbolt's page overhead
		refusable = refusable || l.Type == raft.LogCommand
	}
	replaces := r.truncated.Swap(false)
	if err := r.space.Check(need); err != nil && refusable && !replaces && !r.guard.failed.Load() {
		return err
	}
	if len(logs) > 0 {
		if err := r.dropBeforeGap(logs[0].Index); err != nil {
			return err
		}
	}
	if r.OnStore != nil && !r.guard.failed.Load() {
		r.OnStore(logs)
	}
	return r.LogCache.StoreLogs(logs)
}

// dropBeforeGap deletes all entries if the entry at index next would not directly follow the last one.
//
// Such a gap means that the node has installed a leader's snapshot, which covers all entries in the log. Raft v1.7.3
// keeps the newest of those entries, although the last ones may never have been committed. As a leader, the node could
// later send them to a lagging follower, which would apply them.
func (r *Log) dropBeforeGap(next uint64) error {
	last, err := r.LastIndex()
	if err != nil || last == 0 || next <= last+1 {
		return err
	}
	first, err := r.FirstIndex()
	if err != nil {
		return err
	}
	return r.LogCache.DeleteRange(first, last)
}

// DeleteRange implements raft.LogStore. If it returns ErrNoSpace, nothing was deleted.
func (r *Log) DeleteRange(lo, hi uint64) error {
	last, err := r.LastIndex()
	if err != nil {
		return err
	}
	tail := hi >= last // true if Raft is truncating the end of the log rather than compacting its start
	if tail {
		if err := r.space.Check(r.space.floor() / 4); err != nil {
			return err
		}
	}
	if err := r.LogCache.DeleteRange(lo, hi); err != nil {
		return err
	}
	if tail {
		r.truncated.Store(true)
	}
	return nil
}
