package disk

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Membership is a Raft configuration and its log index. It is never modified.
type Membership struct {
	ClusterID string        `json:"cluster_id,omitempty"` // set only in identity.json, where a recovery can outdate the copy
	Index     uint64        `json:"index"`
	Servers   []raft.Server `json:"servers"`
}

func membershipIn(l *raft.Log) *Membership {
	return &Membership{Index: l.Index, Servers: raft.DecodeConfiguration(l.Data).Servers}
}

// index returns the log index, or 0 if m is nil.
func (m *Membership) index() uint64 {
	if m == nil {
		return 0
	}
	return m.Index
}

// Membership returns the latest configuration, committed or not, or nil if there is none. It does not block. If the
// store was damaged at startup, it returns the copy in identity.json.
func (s *Store) Membership() *Membership { return s.conf.Load() }

// ConfIndex returns the index of the latest configuration, committed or not.
func (s *Store) ConfIndex() uint64 { return s.conf.Load().index() }

// SnapshotConfIndex returns the index of the configuration in the newest snapshot.
func (s *Store) SnapshotConfIndex() uint64 { return s.snapConf.Load().index() }

// copyMembership copies the latest configuration to identity.json. It runs before Raft acknowledges the configuration,
// so a node that loses its log still knows every voter set that the other nodes count on it to know.
func (s *Store) copyMembership() error {
	id, m := s.cfg.Dir.Identity(), s.Membership()
	if old := id.membership(); m == nil || old != nil && old.Index == m.Index && slices.Equal(old.Servers, m.Servers) {
		return nil
	}
	return s.UpdateIdentity(func(id *Identity) {
		if m := s.Membership(); m != nil {
			id.Members = &Membership{ClusterID: id.ClusterID, Index: m.Index, Servers: m.Servers}
		}
	})
}

// membership returns the copy of the latest configuration, or nil if there is none for this cluster.
func (id Identity) membership() *Membership {
	if id.Members == nil || id.Members.ClusterID != id.ClusterID {
		return nil
	}
	return id.Members
}

// trackEntry updates the latest configuration and the index of the latest command.
func (g *guardedStore) trackEntry(l *raft.Log) {
	switch l.Type {
	case raft.LogConfiguration:
		g.trackConf(membershipIn(l))
		storeMax(&g.last, l.Index)
	case raft.LogCommand:
		storeMax(&g.last, l.Index)
	}
}

func (g *guardedStore) trackConf(m *Membership) {
	g.confMu.Lock()
	defer g.confMu.Unlock()
	if m.Index >= g.conf.Load().index() {
		g.conf.Store(m)
	}
}

// trackSnapshot records the configuration in a snapshot.
func (g *guardedStore) trackSnapshot(m *Membership) {
	g.confMu.Lock()
	if m.Index >= g.snapConf.Load().index() {
		g.snapConf.Store(m)
	}
	g.confMu.Unlock()
	g.trackConf(m)
}

// trackDeletion updates the indexes of the latest command and the latest Raft configuration after log entries lo to hi
// were deleted. If either was among them, it searches the remaining log backward for the previous one, and falls back
// to the snapshot's configuration.
func (g *guardedStore) trackDeletion(lo, hi uint64) error {
	g.confMu.Lock()
	defer g.confMu.Unlock()
	conf, last := g.conf.Load().index(), g.last.Load()
	noConf, noLast := lo <= conf && conf <= hi, lo <= last && last <= hi
	if !noConf && !noLast {
		return nil
	}
	first, err := g.FirstIndex()
	if err != nil {
		return err
	}
	newConf, newLast := g.snapConf.Load(), uint64(0)
	for i := lo - 1; (noConf || noLast) && first > 0 && i >= first; i-- {
		var l raft.Log
		err := g.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) {
			break // stop at a gap in the log; a snapshot covers the entries before it
		}
		if err != nil {
			return err
		}
		if noLast && (l.Type == raft.LogCommand || l.Type == raft.LogConfiguration) {
			newLast, noLast = i, false
		}
		if noConf && l.Type == raft.LogConfiguration {
			newConf, noConf = membershipIn(&l), false
		}
	}
	if lo <= conf && conf <= hi {
		g.conf.Store(newConf)
	}
	if lo <= last && last <= hi {
		g.last.CompareAndSwap(last, newLast) // keep the current index if a concurrent write has changed it
	}
	return nil
}

// storeMax atomically sets a to the maximum of a and v.
func storeMax(a *atomic.Uint64, v uint64) {
	for {
		old := a.Load()
		if v <= old || a.CompareAndSwap(old, v) {
			return
		}
	}
}
