package disk

import (
	"errors"
	"io/fs"
	"os"

	"github.com/hashicorp/raft"
)

// Summary describes the log and the snapshots of a node that is not running.
type Summary struct {
	Term uint64 // the latest term that the node has seen

	LastIndex, LastTerm         uint64 // position of the last log entry, or of the snapshot if no entry follows it
	SnapshotIndex, SnapshotTerm uint64 // 0 if there is no snapshot

	Conf      raft.Configuration // the latest configuration
	ConfIndex uint64
}

// Inspect checks the log and the snapshots as [OpenStore] does, and summarizes them without changing them.
// If the node is new and has no log yet, found is false.
func (d *Dir) Inspect() (v Summary, found bool, err error) {
	path := d.File(raftDir, boltFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && d.Identity().Phase == PhaseNew {
		return v, false, nil
	}
	s, err := LoadStore(StoreConfig{Dir: d})
	if err != nil {
		return v, false, err
	}
	if f := s.Fault(); f != nil {
		return v, false, f.Err
	}
	log, err := openBolt(path, readOnly)
	if err != nil {
		return v, false, err
	}
	defer log.Close()
	if err := protect(func() error { return v.read(s, log) }); err != nil {
		return v, false, d.damaged(path, err)
	}
	return v, true, nil
}

// read fills in the summary from a log and snapshots that have already been validated.
func (v *Summary) read(s *Store, log Backend) error {
	var err error
	if v.Term, err = log.GetUint64(keyTerm); err != nil && err.Error() != errNotFound {
		return err
	}
	if snap := s.snapshot; snap != nil {
		v.SnapshotIndex, v.SnapshotTerm = snap.Index, snap.Term
		v.LastIndex, v.LastTerm = v.SnapshotIndex, v.SnapshotTerm
		v.Conf, v.ConfIndex = snap.Configuration, snap.ConfigurationIndex
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	if last > v.LastIndex {
		var l raft.Log
		if err := log.GetLog(last, &l); err != nil {
			return err
		}
		v.LastIndex, v.LastTerm = l.Index, l.Term
	}
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	for i := max(first, v.SnapshotIndex+1); i > 0 && i <= last; i++ {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return err
		}
		if l.Type != raft.LogConfiguration {
			continue
		}
		if err := unseal(&l); err != nil {
			return err
		}
		v.Conf, v.ConfIndex = raft.DecodeConfiguration(l.Data), i
	}
	return nil
}
