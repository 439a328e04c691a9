package cluster

import (
	"bytes"
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// VoterSet names who votes by the newest configuration in this node's log, and the log index of that one. While it is
// not committed, it may never be, and there are two sets: the one before as well. Who counts majorities for anything that only
// one node may have needs one in each of them. Without a log there is none.
func (n *Node) VoterSet() (index uint64, sets [][]string) {
	r := n.raft.Load()
	if r == nil {
		return 0, nil
	}
	for {
		index = n.store.ConfIndex()
		newest, err := n.votersAt(index)
		if n.store.ConfIndex() != index {
			continue
		}
		if err != nil || len(newest) == 0 {
			return 0, nil
		}
		sets = [][]string{newest}
		if before := n.committedVoters.Load(); before != nil && r.CommitIndex() < index && !slices.Equal(*before, newest) {
			sets = append(sets, *before)
		}
		return index, sets
	}
}

// votersAt reads a configuration. Raft itself does not say which index the one has that it goes by.
func (n *Node) votersAt(index uint64) ([]string, error) {
	var l raft.Log
	switch err := n.store.Log.GetLog(index, &l); {
	case errors.Is(err, raft.ErrLogNotFound): // a snapshot has it, so it is committed
		return n.Voters(), nil
	case err != nil:
		return nil, err
	}
	last := n.lastVoters.Load()
	if last == nil || !bytes.Equal(last.entry, l.Data) {
		last = &decodedVoters{l.Data, votersIn(raft.DecodeConfiguration(l.Data))}
		n.lastVoters.Store(last)
	}
	return slices.Clone(last.voters), nil
}

// decodedVoters spares decoding all members for each beat of each member.
type decodedVoters struct {
	entry  []byte
	voters []string
}

func votersIn(conf raft.Configuration) []string {
	var ids []string
	for _, s := range conf.Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	slices.Sort(ids)
	return ids
}
