package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// Keys in Raft's stable store. The keys that start with "lb." hold the node and cluster IDs, which must match
// identity.json.
var (
	keyClusterID = []byte("lb.cluster_id")
	keyNodeID    = []byte("lb.node_id")
	keyTerm      = []byte("CurrentTerm") // Raft itself defines keyTerm and keyVoteTerm
	keyVoteTerm  = []byte("LastVoteTerm")
)

// snapshotsKept is how many snapshots stay on disk.
const snapshotsKept = 2

// Store holds Raft's log, stable store and snapshots. It implements raft.StableStore. Raft must use the Log field as
// its log store, because Log adds the cache and the free space check.
//
// The first failed or stalled operation calls [StoreConfig.OnFail]. From then on, every operation blocks until Release
// or Close.
type Store struct {
	*guardedStore
	Log       *Log
	Snapshots *Snapshots
}

var _ raft.SnapshotStore = (*Snapshots)(nil)

// StoreConfig configures [OpenStore].
type StoreConfig struct {
	Dir        *Dir
	Stall      time.Duration // a write that takes longer fails the store; 0 means no limit
	OnFail     func(error)   // called once, on the first failure; must not block
	Space      *Space        // nil means that free space is not checked
	RaftLogger hclog.Logger  // for Raft's snapshot store

	// Wrap, if set, wraps the bbolt store. Tests use it to inject faults.
	Wrap func(Backend) Backend
}

// OpenStore validates the entire log and all snapshots, and opens them if they are intact. Otherwise it leaves them
// unchanged and returns an error with the damaged file and how to recover.
func OpenStore(cfg StoreConfig) (_ *Store, err error) {
	d := cfg.Dir
	path := d.File(raftDir, boltFile)
	if err := os.MkdirAll(d.File(raftDir), 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if st, err := os.Stat(path); d.Identity().Phase == PhaseMember && (err != nil || st.Size() == 0) {
		return nil, d.damaged(path, fmt.Errorf("missing or empty, but %s lists this node as a cluster member", d.File(identityFile)))
	}
	if err := checkBolt(path); err != nil {
		return nil, d.damaged(path, err)
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(d.File(raftDir), snapshotsKept, cfg.RaftLogger)
	if err != nil {
		return nil, fmt.Errorf("snapshots in %s: %w", d.File(raftDir), err)
	}
	s := &Store{guardedStore: &guardedStore{limit: cfg.Stall, onFail: cfg.OnFail, closed: make(chan struct{})}}
	s.Snapshots = &Snapshots{SnapshotStore: files, installed: s.trackSnapshot}
	if s.Log, err = newRaftLog(s.guardedStore, cfg.Space); err != nil {
		return nil, fmt.Errorf("log cache: %w", err)
	}
	if err := s.check(d, path); err != nil {
		return nil, err
	}
	bolt, err := openBolt(path, readWrite)
	if err != nil {
		return nil, err
	}
	s.inner = bolt
	if cfg.Wrap != nil {
		s.inner = cfg.Wrap(s.inner)
	}
	return s, nil
}

// openMode specifies whether openBolt opens the file read-only.
type openMode bool

const (
	readWrite openMode = false
	readOnly  openMode = true
)

func openBolt(path string, mode openMode) (*raftboltdb.BoltStore, error) {
	s, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{
		Timeout:  time.Second, // without a timeout, a second process waits forever for the file lock
		ReadOnly: bool(mode),
		// Rebuild the freelist at startup instead of rewriting all of it on every commit. After a burst of writes, that
		// rewrite costs more than the writes themselves.
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
		NoStatistics:   true,
	}})
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, fmt.Errorf("%w: another process holds %s: stop it first, or give this node its own --data-dir", ErrInUse, path)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return s, nil
}

// check validates the snapshots and the log. It opens the log read-only, because bbolt modifies a file when it opens it
// for writing.
func (s *Store) check(d *Dir, path string) error {
	snap, file, err := checkSnapshots(d, s.Snapshots)
	if err != nil {
		return d.damaged(file, err)
	}
	if st, err := os.Stat(path); err != nil || st.Size() == 0 {
		if snap != nil {
			return d.damaged(path, errors.New("missing or empty, although there are snapshots"))
		}
		return nil // no log and no snapshots, so the data directory is new
	}
	ro, err := openBolt(path, readOnly)
	if err != nil {
		return err
	}
	defer ro.Close()
	err = protect(func() error {
		if err := s.checkLog(ro, snap); err != nil {
			return d.damaged(path, err)
		}
		return s.checkOwner(ro, d, path)
	})
	if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrForeign) {
		return d.damaged(path, err)
	}
	return err
}

// checkSnapshots reads every snapshot completely and returns the newest one. On error, it returns the path of the
// damaged file. It does not fall back to an older snapshot, because the log may not reach back that far.
func checkSnapshots(d *Dir, files raft.SnapshotStore) (newest *raft.SnapshotMeta, file string, err error) {
	dir := d.File(raftDir, "snapshots")
	list, err := files.List()
	if err != nil {
		return nil, dir, err
	}
	known := make(map[string]bool, len(list))
	for _, m := range list {
		known[m.ID] = true
		_, r, err := files.Open(m.ID)
		if err != nil {
			return nil, filepath.Join(dir, m.ID), err
		}
		_ = r.Close()
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, dir, err
	}
	for _, e := range entries {
		// The snapshot store's List method silently omits snapshots with unreadable metadata, so look for them here. It
		// also omits unfinished (.tmp) snapshots and those beyond snapshotsKept, which are harmless.
		if e.IsDir() && !strings.HasSuffix(e.Name(), ".tmp") && !known[e.Name()] && len(list) < snapshotsKept {
			return nil, filepath.Join(dir, e.Name(), "meta.json"), errors.New("missing or unreadable")
		}
	}
	if len(list) == 0 {
		return nil, "", nil
	}
	return list[0], "", nil
}

// checkLog reads every log entry and verifies its checksum. The log must continue from the snapshot without a gap, and
// terms must not decrease. Gaps before the end of the snapshot are allowed, because versions up to 0.2.0 keep a
// follower's old log when they install a snapshot.
func (s *Store) checkLog(log Backend, snap *raft.SnapshotMeta) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	var start, term uint64
	if snap != nil {
		s.trackSnapshot(snap.ConfigurationIndex)
		start = snap.Index
		storeMax(&s.Snapshots.newest, start)
	}
	if last == 0 {
		return nil
	}
	if first > start+1 {
		return fmt.Errorf("the log begins at entry %d, but the newest snapshot ends at %d", first, start)
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		err := log.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) && i <= start {
			continue
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if err := unseal(&l); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if l.Index != i || l.Term < term {
			return fmt.Errorf("entry %d is out of sequence: it has index %d and term %d, and the previous entry has term %d", i, l.Index, l.Term, term)
		}
		term = l.Term
		s.trackEntry(&l)
	}
	return nil
}

// checkOwner verifies that the log belongs to the node and cluster in identity.json.
func (s *Store) checkOwner(log Backend, d *Dir, path string) error {
	id := d.Identity()
	for _, k := range []struct {
		key        []byte
		what, want string
	}{{keyClusterID, "cluster", id.ClusterID}, {keyNodeID, "node", id.NodeID}} {
		got, err := log.Get(k.key)
		if err != nil && err.Error() != errNotFound {
			return fmt.Errorf("key %s: %w", k.key, err)
		}
		if len(got) > 0 && string(got) != k.want {
			return fmt.Errorf("%w: %s belongs to %s %q, but %s belongs to %q: restore both files from the same data directory",
				ErrForeign, path, k.what, got, d.File(identityFile), k.want)
		}
	}
	has, err := raft.HasExistingState(log, log, s.Snapshots)
	if err != nil {
		return err
	}
	if id.Phase == PhaseNew && has {
		return fmt.Errorf("%w: %s has a log, but %s describes a new node: restore the matching identity.json, or move %s aside", ErrForeign, path, d.File(identityFile), d.path)
	}
	if id.Phase == PhaseMember && !has {
		return d.damaged(path, fmt.Errorf("the log is empty, but %s lists this node as a cluster member", d.File(identityFile)))
	}
	return nil
}

// Own records the node ID and the cluster ID in the log, which ties the log to identity.json.
func (s *Store) Own(id Identity) error {
	if err := s.Set(keyNodeID, []byte(id.NodeID)); err != nil {
		return fmt.Errorf("record the node id in the log: %w", err)
	}
	if err := s.Set(keyClusterID, []byte(id.ClusterID)); err != nil {
		return fmt.Errorf("record the cluster id in the log: %w", err)
	}
	return nil
}

// HasCommand reports whether the log has ever held a command.
func (s *Store) HasCommand() (bool, error) {
	list, err := s.Snapshots.List()
	if err != nil || len(list) > 0 {
		return len(list) > 0, err
	}
	first, err := s.FirstIndex()
	if err != nil {
		return false, err
	}
	last, err := s.LastIndex()
	if err != nil {
		return false, err
	}
	for i := first; i > 0 && i <= last; i++ {
		var l raft.Log
		if err := s.Log.GetLog(i, &l); err != nil {
			return false, err
		}
		if l.Type == raft.LogCommand {
			return true, nil
		}
	}
	return false, nil
}

// UndoPartialBootstrap repairs a store with an empty log after a crash in raft.BootstrapCluster, between writing the
// term and writing the first log entry. Raft would mistake the stored term 1 for existing state, so the term is reset
// to 0.
func (s *Store) UndoPartialBootstrap() error {
	vote, err := s.GetUint64(keyVoteTerm)
	if err != nil && err.Error() != errNotFound {
		return err
	}
	if term, err := s.GetUint64(keyTerm); err == nil && term == 1 && vote == 0 {
		return s.SetUint64(keyTerm, 0)
	}
	return nil
}

// ConfIndex returns the index of the latest configuration, committed or not.
func (s *Store) ConfIndex() uint64 { return s.conf.Load() }

// SnapshotConfIndex returns the index of the configuration in the newest snapshot.
func (s *Store) SnapshotConfIndex() uint64 { return s.snapConf.Load() }

// LastFSMIndex returns the index of the last entry in the log that the state machine will see:
// a command or a configuration.
func (s *Store) LastFSMIndex() uint64 { return s.last.Load() }

// Snapshots is a raft.SnapshotStore that tracks the indexes of its snapshots.
type Snapshots struct {
	raft.SnapshotStore
	installed func(confIndex uint64)
	newest    atomic.Uint64 // upper bound for the index of all snapshots, including unfinished ones
}

// MaxIndex returns an upper bound for the index of all snapshots, including unfinished ones.
func (s *Snapshots) MaxIndex() uint64 { return s.newest.Load() }

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	storeMax(&s.newest, index)
	sink, err := s.SnapshotStore.Create(version, index, term, conf, confIndex, trans)
	if err != nil {
		return nil, err
	}
	return &snapshotSink{SnapshotSink: sink, done: func() { s.installed(confIndex) }}, nil
}

type snapshotSink struct {
	raft.SnapshotSink
	done func()
}

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	s.done()
	return nil
}
