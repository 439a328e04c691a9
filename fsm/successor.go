package fsm

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// Successor is the FSM used to recover a cluster. Its snapshots contain the old cluster's state under a new cluster id.
// It calls [Config.Fatal] instead of taking a snapshot that lacks an entry up to UpTo, or contains a later one.
type Successor struct {
	*FSM
	ClusterID string
	UpTo      uint64             // if not 0, the entries after this index are discarded
	Applying  func(index uint64) // if not nil, called before each entry is applied
	Discarded int                // number of entries that were discarded
}

// Apply implements [raft.FSM].
func (s *Successor) Apply(l *raft.Log) any {
	if s.UpTo != 0 && l.Index > s.UpTo {
		s.Discarded++
		return nil
	}
	if s.Applying != nil && s.Suspension() == nil {
		s.Applying(l.Index)
	}
	return s.FSM.Apply(l)
}

// Snapshot implements [raft.FSM]. It first gives the view the new cluster id.
func (s *Successor) Snapshot() (raft.FSMSnapshot, error) {
	switch v, why := s.View(), s.Suspension(); {
	case why != nil:
		s.halt(fmt.Errorf("%w; use --up-to-index %d to discard that entry and all later ones", why.Cause, why.Applied))
	case s.UpTo != 0 && v.Index > s.UpTo:
		s.halt(fmt.Errorf("--up-to-index %d: this node's snapshot already contains the entries up to %d; use that index or a later one, or restore a backup", s.UpTo, v.Index))
	case s.UpTo != 0 && v.ClusterID == "":
		s.halt(fmt.Errorf("--up-to-index %d: the cluster did not exist yet at that index; use the index that `lbctl status` shows", s.UpTo))
	case v.ClusterID != s.ClusterID:
		s.Seed(v.Renamed(s.ClusterID))
	}
	return s.FSM.Snapshot()
}
