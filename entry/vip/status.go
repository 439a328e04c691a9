package vip

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// This file is what others ask of a keeper: what it counts, who holds what and why, and where an address can go.

// Counters is what this node has counted, and by vip for how long it may still hold each address.
type Counters struct {
	Left                         map[string]time.Duration
	Failures, Planned, Conflicts uint64
}

// Counters returns what is counted so far.
func (k *Keeper) Counters() Counters {
	k.mu.Lock()
	defer k.mu.Unlock()
	out, now := k.counters, k.cfg.Now()
	out.Left = map[string]time.Duration{}
	for _, h := range k.holds {
		if h.open && h.until > now {
			out.Left[h.vip] = h.until - now
		}
	}
	for _, a := range k.anycasts {
		if a.is == gate.Announced {
			out.Left[a.vip] = max(a.at+2*time.Second-now, 0)
		}
	}
	return out
}

// NodeStatus says of a node whether it holds an address, and why not.
type NodeStatus struct {
	Node        string
	Holds       bool
	Why         string // it does not
	Able        bool   // it could
	Connections int    // that it still serves, after a planned move; -1 = it serves none
}

// Status says of each member how it stands to an address.
func (k *Keeper) Status(v *state.VIP) []NodeStatus {
	members := k.cfg.Peers.Members()
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	out := make([]NodeStatus, 0, len(members))
	for _, id := range members {
		s, why := NodeStatus{Node: id, Connections: -1}, k.table.unable(now, id, v)
		seen := k.table.Nodes[id]
		s.Able = why == ""
		if seen != nil && !k.table.silent(now, id) {
			if n, lingers := seen.Beat.Lingers[v.ID]; lingers {
				s.Connections = n
			}
			s.Holds = (id == v.Holder || v.Mode == state.VIPAnycast) && seen.Beat.Holds[v.ID] != "" && s.Connections < 0
		}
		switch {
		case s.Holds && slices.Contains(seen.Beat.Kept, v.ID):
			why = "it keeps the address, though no majority of the voters answers: another node may have it too"
		case s.Holds:
			why = ""
		case v.Mode == state.VIPAnycast:
		case id == v.Holder:
			why = cmp.Or(why, "a majority of the voters has not granted it yet")
		case v.Holder != "":
			why = cmp.Or(why, v.Holder+" holds it")
		}
		s.Why = why
		out = append(out, s)
	}
	return out
}

// ErrUnable says that a node cannot hold an address now. Its text has the reason.
var ErrUnable = errors.New("the node cannot hold the address")

// Move is the change that gives an address to a node.
func (k *Keeper) Move(v *state.VIP, to, why string) (state.VIPChange, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	if v.Mode == state.VIPAnycast {
		return state.VIPChange{}, fmt.Errorf("%w: every usable node has an anycast address; lbctl node drain takes it from one", ErrUnable)
	}
	if text := k.table.unable(now, to, v); text != "" {
		return state.VIPChange{}, fmt.Errorf("%w: %s: %s", ErrUnable, to, text)
	}
	ch := state.VIPChange{ID: v.ID, Was: v.Epoch, Holder: to, Why: why, Placed: true}
	if v.Holder != to && !k.table.silent(now, v.Holder) {
		ch.Last = v.Holder
	}
	return ch, nil
}
