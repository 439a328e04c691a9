package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Table holds every node's observations. It is a CRDT in which each node writes only its own observations, and the
// newer version wins. It is safe for concurrent use, and no method waits for another node.
type Table struct {
	self      string
	wake      func()       // called when a change may affect a backend's health verdict; must not block
	dirty     func()       // called when this node has changes to publish; must not block
	refresh   func()       // updates the display-only fields before a full table is sent; called without mu
	broadcast func([]byte) // sends one of this node's messages; must not block
	relay     func([]byte) // forwards a small message with new data from another node; must not block
	began     time.Time    // origin of the table's clock

	mu      sync.Mutex // acquired after a shard's mu; no callback runs while it is held
	nodes   map[string]*reporter
	gone    map[string]head     // last message header of each removed node, for ignoring its delayed messages
	view    *state.View         // cluster state, used to check that a backend exists; nil until setView
	early   map[string]struct{} // IDs of observed backends that this node's state does not contain yet
	touched map[string]struct{} // backends changed since takeChanges; nil unless this node is the leader
	voters  []string            // sorted
	legacy  bool                // some member runs 0.1.0, which can only sync by receiving the whole table

	// State for publishing this node's own observations.
	log    []change // this node's observation updates, oldest first; some are superseded
	sent   uint64   // highest sequence number that this node has published
	marks  []uint64 // this node's sequence number at each recent heartbeat, oldest first
	failed int      // number of observations dropped because the table was full
}

// maxGossipMembers is the largest cluster in which observations are gossiped to all members. The cost of that grows
// quadratically, so larger clusters send observations directly to the voters.
const maxGossipMembers = 16

// change is an entry in Table.log: this node updated its observation of backend at sequence number seq.
type change struct {
	seq     uint64
	backend string
}

// reporter holds the observations that the table has from one node.
type reporter struct {
	head       head
	headAt     time.Time // when the node's latest message header arrived
	known      spans
	completeAt time.Time          // when a message last arrived that left no gap in the node's updates
	obs        map[string]*record // by backend ID
	inFlight   map[string]int64   // the node's in-flight requests by backend ID; nil until first fetched
}

// complete reports whether the table has received all of the node's updates, up to the sequence number in its latest
// message header.
func (r *reporter) complete() bool { return r.known.completeUpTo() >= r.head.seq }

// newTable returns an empty table for the node self with incarnation inc.
func newTable(self string, inc uint64) *Table {
	none := func() {}
	t := &Table{
		self: self, wake: none, dirty: none, refresh: none, broadcast: func([]byte) {}, relay: func([]byte) {},
		began: time.Now().Add(-1), early: map[string]struct{}{},
		nodes: map[string]*reporter{}, gone: map[string]head{},
	}
	t.nodes[self] = &reporter{head: head{inc: inc}, obs: map[string]*record{}}
	return t
}

// clock converts now to a compact timestamp that is monotonic and never 0.
func (t *Table) clock(now time.Time) time.Duration { return now.Sub(t.began) }

// setMembers records the voters and this node's role, and drops nodes that are no longer members.
func (t *Table) setMembers(members, voters []string, r role) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.voters, t.legacy = slices.Sorted(slices.Values(voters)), r.legacy
	for node := range t.nodes {
		if len(members) > 0 && !slices.Contains(members, node) {
			t.remove(node)
		}
	}
}

// setInFlight stores a node's in-flight counts.
func (t *Table) setInFlight(node string, busy map[string]int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.nodes[node]; r != nil {
		r.inFlight = busy
	}
}

// MarshalBinary returns the payload for memberlist's periodic push/pull sync. The payload is empty unless a member runs
// version 0.1.0, because newer nodes request missing observations themselves.
func (t *Table) MarshalBinary() ([]byte, error) {
	t.mu.Lock()
	legacy := t.legacy
	t.mu.Unlock()
	if !legacy {
		return []byte{messageFormat}, nil
	}
	return t.encode(), nil
}

// encode returns the whole table as independent frames of at most 16 KiB.
func (t *Table) encode() []byte {
	t.refresh()
	t.mu.Lock()
	defer t.mu.Unlock()
	out := []byte{messageFormat}
	for _, node := range slices.Sorted(maps.Keys(t.nodes)) {
		r := t.nodes[node]
		if node == t.self {
			r.known = nil
			r.known, _ = r.known.add(span{0, r.head.seq})
		}
		for _, f := range r.frames(node) {
			out = append(out, f...)
		}
	}
	return out
}

// frames encodes one node's observations.
func (r *reporter) frames(node string) [][]byte {
	obs := make([]*Observation, 0, len(r.obs))
	for id, rec := range r.obs {
		obs = append(obs, rec.observation(node, id))
	}
	slices.SortFunc(obs, bySeq)
	var out [][]byte
	rest := obs[:0:0]
	i := 0
	for _, s := range r.known {
		for ; i < len(obs) && obs[i].Seq <= s.from; i++ {
			rest = append(rest, obs[i])
		}
		first := i
		for i < len(obs) && obs[i].Seq <= s.to {
			i++
		}
		out = append(out, cutFrames(kindState, node, r.head, s, obs[first:i], maxFrame)...)
	}
	rest = append(rest, obs[i:]...)
	if len(rest) > 0 || len(out) == 0 {
		out = append(out, cutFrames(kindState, node, r.head, span{}, rest, maxFrame)...)
	}
	return out
}

// bySeq orders one node's observations by sequence number. The backend ID breaks ties, which only a faulty node can
// produce.
func bySeq(a, b *Observation) int {
	return cmp.Or(cmp.Compare(a.Seq, b.Seq), strings.Compare(a.Backend, b.Backend))
}

// Merge applies a message from another node. If the message is malformed, Merge applies none of it and returns an error
// that wraps [ErrMessage]. Small messages that contain new data are relayed once.
func (t *Table) Merge(b []byte) error {
	frames, raw, err := decodeMessage(b)
	if err != nil {
		return err
	}
	now := time.Now()
	t.mu.Lock()
	var (
		pass    [][]byte
		changed bool
		again   bool
	)
	for i := range frames {
		f := &frames[i]
		if f.node == t.self {
			again = t.refute(f.inc) || again
			continue
		}
		updates, heard := t.merge(f, now)
		changed = changed || updates
		if f.kind == kindDelta && (updates || heard) && len(b) <= maxDelta {
			pass = append(pass, append([]byte{messageFormat}, raw[i]...))
		}
	}
	t.mu.Unlock()
	if changed {
		t.wake()
	}
	if again {
		t.dirty()
	}
	for _, p := range pass {
		t.relay(p)
	}
	return nil
}

// refute handles a message that attributes a later incarnation to this node, which happens if the clock was set back
// before a restart. The other nodes would ignore this process, so it adopts a higher incarnation and publishes
// everything again. refute reports whether it did so.
func (t *Table) refute(inc uint64) bool {
	own := t.nodes[t.self]
	if inc <= own.head.inc {
		return false
	}
	own.head.inc, t.sent = inc+1, 0
	return true
}

// merge applies one frame from another node. It reports whether the frame changed an observation that can affect a
// verdict, and whether it carried a newer heartbeat.
func (t *Table) merge(f *frame, now time.Time) (updates, heard bool) {
	if last, ok := t.gone[f.node]; ok {
		if f.head.compare(last) <= 0 {
			return false, false
		}
		delete(t.gone, f.node)
	}
	r := t.nodes[f.node]
	switch {
	case r == nil:
		if len(t.nodes) >= maxNodes {
			t.failed += len(f.obs)
			return false, false
		}
		fallthrough
	case f.inc > r.head.inc:
		r = &reporter{head: head{inc: f.inc}, obs: map[string]*record{}}
		t.nodes[f.node] = r
	case f.inc < r.head.inc:
		return false, false
	}
	direct := f.kind == kindDelta && f.head.compare(r.head) >= 0
	lost := false
	for i := range f.obs {
		o := &f.obs[i]
		id := o.Backend
		if b := t.backend(id); b != nil {
			id = b.ID // share the view's string to save memory
		} else if t.beyondView(o.Gen) {
			t.early[id] = struct{}{}
		} else {
			continue
		}
		old, rec := r.obs[id], recordOf(o)
		switch {
		case old == nil && len(r.obs) >= maxPerNode:
			t.failed++
			lost = true
			continue
		case old == nil || rec.observation(f.node, id).newer(old.observation(f.node, id)):
		case o.Seq == old.seq && direct:
			*rec = *old // the observation is a duplicate, so only its timestamp is updated
		default:
			continue
		}
		updates = updates || old == nil || o.Seq != old.seq
		if direct {
			rec.at = t.clock(now)
		}
		r.obs[id] = rec
		t.touch(id)
	}
	if !lost {
		r.known, _ = r.known.add(f.cover)
	}
	if f.head.compare(r.head) > 0 {
		heard = heard || f.beat > r.head.beat
		r.head, r.headAt = f.head, now
	}
	if r.complete() {
		updates = updates || r.completeAt.IsZero()
		r.completeAt = r.headAt
	}
	return updates, heard
}

// beyondView reports whether a log index, such as a backend's generation, is newer than the table's view.
func (t *Table) beyondView(index uint64) bool { return t.view == nil || index > t.view.Index }

// setView stores a new view, given the IDs of the backends that changed. It drops observations of deleted backends, and
// observations that existed only for a drain that has ended.
func (t *Table) setView(v *state.View, changed []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.view = v
	if len(t.early) > 0 {
		changed = slices.AppendSeq(slices.Clip(changed), maps.Keys(t.early))
		t.early = map[string]struct{}{}
	}
	for _, id := range changed {
		b := t.backend(id)
		for _, r := range t.nodes {
			switch o := r.obs[id]; {
			case o == nil:
			case b == nil && t.beyondView(o.gen):
				t.early[id] = struct{}{}
			case b == nil, !t.legacy && !b.Draining() && o.status() == StatusUnknown && o.applied != 0 && !t.beyondView(o.applied):
				delete(r.obs, id)
			}
		}
	}
}

// drop removes a node's observations. Relayed copies are ignored until the node publishes something newer.
func (t *Table) drop(node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(node)
}

func (t *Table) remove(node string) {
	r := t.nodes[node]
	if r == nil || node == t.self {
		return
	}
	delete(t.nodes, node)
	if len(t.gone) >= maxNodes {
		clear(t.gone) // bound the map; this is harmless, because stale observations soon expire
	}
	t.gone[node] = r.head
}

// dropSilent removes the nodes that have been silent for longer than after.
func (t *Table) dropSilent(now time.Time, after time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for node, r := range t.nodes {
		if now.Sub(r.headAt) > after {
			t.remove(node)
		}
	}
}
