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

// Table is every node's observations: a CRDT in which each node writes only its own, and newer versions
// win. It is one piece of gossip state. All methods may be called by any goroutine; none waits for other nodes.
type Table struct {
	self      string
	wake      func()       // something that decisions depend on has changed; must not block
	dirty     func()       // this node has something to publish; must not block
	fresh     func()       // refreshes what travels with whole states only; takes mu itself through update
	broadcast func([]byte) // sends an own message; must not block
	relay     func([]byte) // passes on a small one of another node that was news; must not block
	began     time.Time    // see clock

	mu      sync.Mutex // taken after a shard's mu; nothing is called under it
	nodes   map[string]*reporter
	gone    map[string]head     // last head of nodes that were dropped: what they said until then stays unheard
	view    *state.View         // tells whether a backend exists; nil = not known yet
	early   map[string]struct{} // backends with observations that the view does not have yet
	touched map[string]struct{} // see news; nil while this node does not lead
	voters  []string            // sorted
	legacy  bool                // a member runs the first release, which is repaired by whole states only

	// The own part.
	log    []change // own versions in order; only those that are still current count
	sent   uint64   // own versions up to here have been published
	marks  []uint64 // own seq at the last heartbeats, oldest first
	failed int      // observations that were dropped because of a bound
}

// echo is up to how many members all hear all by gossip, and pass on what is news to them. That costs the square of their number,
// so that more members send straight to the voters.
const echo = 16

// change is one entry of the own log.
type change struct {
	seq     uint64
	backend string
}

// reporter is one node's part of the table.
type reporter struct {
	head    head
	headAt  time.Time // when the newest head came in
	known   spans
	wholeAt time.Time          // headAt of the newest head with which nothing was missing
	obs     map[string]*record // by backend
	busy    map[string]int64   // its requests by backend, as last pulled; nil = never
}

// whole says that nothing is missing up to the newest head.
func (r *reporter) whole() bool { return r.known.whole() >= r.head.seq }

// newTable makes a table for a node that started as incarnation inc.
func newTable(self string, inc uint64) *Table {
	none := func() {}
	t := &Table{
		self: self, wake: none, dirty: none, fresh: none, broadcast: func([]byte) {}, relay: func([]byte) {},
		began: time.Now().Add(-1), early: map[string]struct{}{},
		nodes: map[string]*reporter{}, gone: map[string]head{},
	}
	t.nodes[self] = &reporter{head: head{inc: inc}, obs: map[string]*record{}}
	return t
}

// clock is a time in 8 bytes, monotonic and never 0.
func (t *Table) clock(now time.Time) time.Duration { return now.Sub(t.began) }

// setMembers takes who votes and what this node's role is, and forgets nodes that are no members.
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

// setBusy takes a node's counts of requests.
func (t *Table) setBusy(node string, busy map[string]int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.nodes[node]; r != nil {
		r.busy = busy
	}
}

// MarshalBinary returns what gossip exchanges as the whole state: nothing, as nodes pull what they lack, unless a member runs the
// first release.
func (t *Table) MarshalBinary() ([]byte, error) {
	t.mu.Lock()
	legacy := t.legacy
	t.mu.Unlock()
	if !legacy {
		return []byte{messageFormat}, nil
	}
	return t.encode(), nil
}

// encode cuts the whole table into frames of at most 16 KiB, which the receiver takes in any order and number.
func (t *Table) encode() []byte {
	t.fresh()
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

// frames encodes one node's part.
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

// bySeq orders one node's observations. Only a node that breaks the rules uses a version twice.
func bySeq(a, b *Observation) int {
	return cmp.Or(cmp.Compare(a.Seq, b.Seq), strings.Compare(a.Backend, b.Backend))
}

// Merge takes in a message from another node: all of it, or, if it cannot be read, none of it and an error
// that wraps [ErrMessage]. News that came as small messages are passed on once.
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

// refute notices that others know a later process of this node than this one: the clock went back before
// this start, and nobody would listen. It takes the next incarnation, and what was said is said again.
func (t *Table) refute(inc uint64) bool {
	own := t.nodes[t.self]
	if inc <= own.head.inc {
		return false
	}
	own.head.inc, t.sent = inc+1, 0
	return true
}

// merge takes in one frame of another node. news: an observation that decisions depend on changed. heard: a
// newer sign of life.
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
			id = b.ID // the view's string, not one more
		} else if t.ahead(o.Gen) {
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
			*rec = *old // the reporter repeats itself: only its sign of life is new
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
	if r.whole() {
		updates = updates || r.wholeAt.IsZero()
		r.wholeAt = r.headAt
	}
	return updates, heard
}

// ahead says that a log index, as generations are, lies beyond the view: what has it may be still to come.
func (t *Table) ahead(index uint64) bool { return t.view == nil || index > t.view.Index }

// setView takes a view and the backends that differ from the last one. It drops what is about backends that are no more, and
// what was said only for a drain that is over.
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
			case b == nil && t.ahead(o.gen):
				t.early[id] = struct{}{}
			case b == nil, !t.legacy && !b.Draining() && o.status() == StatusUnknown && o.applied != 0 && !t.ahead(o.applied):
				delete(r.obs, id)
			}
		}
	}
}

// drop forgets a node. What it had said comes back from others only when it says something new itself.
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
		clear(t.gone) // rare, and harmless: what comes back is not fresh for long
	}
	t.gone[node] = r.head
}

// dropSilent forgets nodes that have not been heard of for so long that they must be gone.
func (t *Table) dropSilent(now time.Time, after time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for node, r := range t.nodes {
		if now.Sub(r.headAt) > after {
			t.remove(node)
		}
	}
}
