package health

import (
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// report holds one node's fresh observations of some backends.
type report struct {
	node  string
	score int                // memberlist's health score of the node; 0 is healthy
	obs   map[string]*record // by backend ID
}

// isFresh reports whether node has confirmed all of its observations recently; fresh is the maximum age.
func (t *Table) isFresh(node string, now time.Time, fresh time.Duration) bool {
	r := t.nodes[node]
	return node == t.self || r != nil && now.Sub(r.completeAt) <= fresh
}

// reports returns one report per node, with that node's fresh observations of the given backends.
func (t *Table) reports(nodes, backends []string, now time.Time, fresh time.Duration) []report {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]report, len(nodes))
	for i, node := range nodes {
		out[i].node = node
		r := t.nodes[node]
		if r == nil {
			continue
		}
		out[i].score, out[i].obs = int(r.head.score), make(map[string]*record, min(len(backends), len(r.obs)))
		all := t.isFresh(node, now, fresh)
		for _, id := range backends {
			if o := r.obs[id]; o != nil && (all || o.at != 0 && t.clock(now)-o.at <= fresh) {
				out[i].obs[id] = o
			}
		}
	}
	return out
}

// voterStatus holds the properties of a voter that affect all of its observations. If any of them changes, all health
// votes are recounted.
type voterStatus struct {
	node  string
	part  *reporter // the voter's observations; the pointer changes when the voter restarts
	fresh bool
}

// takeChanges returns the backends whose observations have changed since the last call, and the status of each voter.
// The table tracks changes from the first call until unwatch is called.
func (t *Table) takeChanges(voters []string, now time.Time, fresh time.Duration) (touched map[string]struct{}, stand []voterStatus) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, node := range voters {
		stand = append(stand, voterStatus{node, t.nodes[node], t.isFresh(node, now, fresh)})
	}
	touched, t.touched = t.touched, map[string]struct{}{}
	return touched, stand
}

func (t *Table) unwatch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.touched = nil
}

func (t *Table) touch(backend string) {
	if t.touched != nil {
		t.touched[backend] = struct{}{}
	}
}

// needPull returns the nodes whose observations must be requested, because updates from them are missing or because
// they have sent nothing for longer than the silent parameter allows. It modifies the nodes slice.
func (t *Table) needPull(nodes []string, now time.Time, silent time.Duration) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(nodes, func(node string) bool { return t.isFresh(node, now, silent) && t.nodes[node].complete() })
}

// position returns a node's incarnation and the sequence number up to which the table has all of that node's updates.
// whole reports whether no later update is known to exist.
func (t *Table) position(node string) (inc, seq uint64, whole bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.nodes[node]
	if r == nil {
		return t.gone[node].inc, 0, false
	}
	return r.head.inc, r.known.completeUpTo(), r.complete()
}

// observations returns each node's observation of one backend, sorted by node ID. Voters publish nothing for a pool
// without a health check, so they are shown as reporting up.
func (t *Table) observations(backend string, now time.Time) []Observation {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.backend(backend)
	implied := b != nil && unchecked(t.view, b)
	nodes := t.voters
	if len(nodes) == 0 || len(t.nodes) <= maxGossipMembers || b != nil && b.Draining() {
		nodes = slices.Sorted(maps.Keys(t.nodes))
	}
	var out []Observation
	for _, node := range nodes {
		r := t.nodes[node]
		if r == nil {
			continue
		}
		o, heard := &Observation{Node: node, Backend: backend}, r.completeAt
		if rec := r.obs[backend]; rec != nil {
			o = rec.observation(node, backend)
			if at := t.began.Add(rec.at); rec.at != 0 && at.After(heard) {
				heard = at
			}
		}
		if implied && o.Status != StatusUp && slices.Contains(t.voters, node) {
			o.Gen, o.Status, o.Since, o.LastError = b.Gen, StatusUp, b.StateSince, ""
		}
		if o.Status == "" {
			continue
		}
		// o.InFlight is up to date only during a drain or if it comes from a 0.1.0 node. Otherwise, use the counts that
		// were fetched separately.
		if b != nil && !b.Draining() && (r.inFlight != nil || !t.legacy) {
			o.InFlight = r.inFlight[backend]
		}
		if node != t.self && !heard.IsZero() {
			o.Age = max(now.Sub(heard), 0)
		}
		out = append(out, *o)
	}
	return out
}

// backend returns the backend with the given ID from the table's view, or nil.
func (t *Table) backend(id string) *state.Backend {
	if t.view == nil {
		return nil
	}
	b, _ := t.view.Backend(id)
	return b
}
