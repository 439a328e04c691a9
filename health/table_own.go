package health

import (
	"cmp"
	"slices"
	"time"
)

// urgency determines how a change to one of this node's observations reaches the other nodes.
type urgency int

const (
	lazy   urgency = iota // the change is informational, so it is sent only when another node requests it
	urgent                // the change can affect a verdict or a drain, so it is sent immediately
)

const (
	// repeats is the number of heartbeats in which a changed observation is sent again. A lost packet then delays the
	// change by only one heartbeat, and the receiver does not have to request it.
	repeats = 3
	// smallBurst is the number of small messages that can be sent at once. Larger sets of changes go out as one
	// reliable message, because gossip sends only a few packets per round.
	smallBurst = 4
)

// update calls fn on a copy of this node's observation of a backend, creating the observation if necessary. fn returns
// the urgency of its change, and false to discard the change.
func (t *Table) update(backend string, fn func(*Observation) (urgency, bool)) {
	t.mu.Lock()
	own := t.nodes[t.self]
	o := Observation{Node: t.self, Backend: backend, Status: StatusUnknown}
	old := own.obs[backend]
	if old != nil {
		o = *old.observation(t.self, backend)
	}
	w, changed := fn(&o)
	if !changed || old == nil && len(own.obs) >= maxPerNode {
		t.mu.Unlock()
		return
	}
	if old == nil || w == urgent {
		w = urgent
		own.head.seq++
		o.Seq, o.Rev = own.head.seq, 0
		t.log = append(t.log, change{o.Seq, backend})
		t.touch(backend)
	} else {
		o.Rev++
	}
	own.obs[backend] = recordOf(&o)
	t.mu.Unlock()
	if w == urgent {
		t.wake()
		t.dirty()
	}
}

// each calls fn with the backend ID of each of this node's observations. It does not hold the lock during the calls.
func (t *Table) each(fn func(backend string)) {
	t.mu.Lock()
	own := t.nodes[t.self].obs
	ids := make([]string, 0, len(own))
	for id := range own {
		ids = append(ids, id)
	}
	t.mu.Unlock()
	for _, id := range ids {
		fn(id)
	}
}

// forget removes this node's observation of a backend. The other nodes drop their copies when they see that the backend
// was deleted.
func (t *Table) forget(backend string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.nodes[t.self].obs, backend)
}

// publish sends any changes that have not been published yet.
func (t *Table) publish(score int) {
	t.mu.Lock()
	own := t.nodes[t.self]
	if t.sent == own.head.seq {
		t.mu.Unlock()
		return
	}
	t.send(score, t.sent, true)
}

// heartbeat confirms that all of this node's observations are still current, and repeats the latest changes.
func (t *Table) heartbeat(score int) {
	t.mu.Lock()
	from := t.sent
	if len(t.marks) > 0 {
		from = min(from, t.marks[0])
	}
	t.marks = append(t.marks, t.nodes[t.self].head.seq)
	if len(t.marks) > repeats {
		t.marks = t.marks[1:]
	}
	t.send(score, from, t.sent < t.nodes[t.self].head.seq)
}

// send publishes this node's observations whose sequence numbers are greater than from. Normally they go out as at most
// smallBurst gossip messages. If they do not fit, send uses large messages if the updates parameter is true, and
// otherwise sends only the newest observations. The caller must hold t.mu, and send releases it.
func (t *Table) send(score int, from uint64, updates bool) {
	own := t.nodes[t.self]
	own.head.beat++
	own.head.score = uint64(max(score, 0))
	own.headAt = time.Now()
	h := own.head
	obs := t.since(from, maxPerNode)
	frames := cutFrames(kindDelta, t.self, h, span{from, h.seq}, obs, maxDelta-1)
	t.sent = h.seq
	t.trim()
	t.mu.Unlock()
	large := len(frames) > smallBurst && updates
	if !large && len(frames) > smallBurst {
		frames = frames[len(frames)-smallBurst:]
	}
	for _, m := range messages(frames, large) {
		t.broadcast(m)
	}
}

// messages packs frames into messages: one frame per message or, if large is true, as many as fit in maxBulk.
func messages(frames [][]byte, large bool) [][]byte {
	var out [][]byte
	for _, f := range frames {
		if last := len(out) - 1; large && last >= 0 && len(out[last])+len(f) <= maxBulk {
			out[last] = append(out[last], f...)
			continue
		}
		out = append(out, append([]byte{messageFormat}, f...))
	}
	return out
}

// since returns up to limit of this node's observations with sequence numbers greater than from, in ascending order.
func (t *Table) since(from uint64, limit int) []*Observation {
	own := t.nodes[t.self].obs
	first, _ := slices.BinarySearchFunc(t.log, from+1, func(c change, seq uint64) int {
		return cmp.Compare(c.seq, seq)
	})
	var out []*Observation
	for _, c := range t.log[first:] {
		if o := own[c.backend]; o != nil && o.seq == c.seq {
			if out = append(out, o.observation(t.self, c.backend)); len(out) == limit {
				break
			}
		}
	}
	return out
}

// trim removes superseded versions from t.log once they make up a third of it.
func (t *Table) trim() {
	own := t.nodes[t.self].obs
	if 2*len(t.log) > 3*len(own) {
		t.log = slices.Clone(slices.DeleteFunc(t.log, func(c change) bool { return own[c.backend] == nil || own[c.backend].seq != c.seq }))
	}
}

// encodeAbove encodes the observations that a peer has requested from this node. The peer already has those up to
// sequence number seq of incarnation inc.
func (t *Table) encodeAbove(inc, seq uint64, sc scope) []byte {
	t.mu.Lock()
	refuted := t.refute(inc)
	own := t.nodes[t.self]
	h := own.head
	if inc != h.inc || seq > h.seq {
		seq = 0
	}
	obs, cover := t.since(seq, maxPulled), span{seq, h.seq}
	var sample []*Observation
	for id, o := range own.obs { // map order makes this a random sample
		if sc == changesOnly || len(sample) == sampleSize {
			break
		}
		sample = append(sample, o.observation(t.self, id))
	}
	t.mu.Unlock()
	if refuted {
		t.dirty()
	}
	if len(obs) == maxPulled {
		cover.to = obs[maxPulled-1].Seq
	}
	frames := cutFrames(kindState, t.self, h, cover, obs, maxFrame)
	if len(sample) > 0 {
		frames = append(frames, cutFrames(kindState, t.self, h, span{}, sample, maxFrame)...)
	}
	return append([]byte{messageFormat}, slices.Concat(frames...)...)
}
