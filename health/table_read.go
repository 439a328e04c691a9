package health

import (
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// report is what one node says of some backends, as far as it counts now.
type report struct {
	node  string
	score int                // how unwell its gossip finds itself; 0 = well
	obs   map[string]*record // by backend; only fresh ones
}

// vouches says that a node has lately stood by all of its observations.
func (t *Table) vouches(node string, now time.Time, fresh time.Duration) bool {
	r := t.nodes[node]
	return node == t.self || r != nil && now.Sub(r.wholeAt) <= fresh
}

// reports returns the fresh observations that nodes have of backends, one report for each node.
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
		all := t.vouches(node, now, fresh)
		for _, id := range backends {
			if o := r.obs[id]; o != nil && (all || o.at != 0 && t.clock(now)-o.at <= fresh) {
				out[i].obs[id] = o
			}
		}
	}
	return out
}

// standing is what decides about all of a voter's observations at once.
type standing struct {
	node    string
	part    *reporter // another one after a restart
	vouches bool
}

// news returns the backends of which an observation has changed since the last call, and how the voters stand. The table keeps
// track from the first call until unwatch.
func (t *Table) news(voters []string, now time.Time, fresh time.Duration) (touched map[string]struct{}, stand []standing) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, node := range voters {
		stand = append(stand, standing{node, t.nodes[node], t.vouches(node, now, fresh)})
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

// lacking returns those of nodes of which something is missing, or that have been silent for so long.
func (t *Table) lacking(nodes []string, now time.Time, silent time.Duration) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(nodes, func(node string) bool { return t.vouches(node, now, silent) && t.nodes[node].whole() })
}

// position says up to which version of which incarnation nothing of a node is missing, and whether that is all it has.
func (t *Table) position(node string) (inc, seq uint64, whole bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.nodes[node]
	if r == nil {
		return t.gone[node].inc, 0, false
	}
	return r.head.inc, r.known.whole(), r.whole()
}

// about returns every node's observation of one backend, in the order of node ids. Where nothing is checked the voters publish
// none, and are shown to say up.
func (t *Table) about(backend string, now time.Time) []Observation {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.backend(backend)
	implied := b != nil && unchecked(t.view, b)
	nodes := t.voters
	if len(nodes) == 0 || len(t.nodes) <= echo || b != nil && b.Draining() {
		nodes = slices.Sorted(maps.Keys(t.nodes))
	}
	var out []Observation
	for _, node := range nodes {
		r := t.nodes[node]
		if r == nil {
			continue
		}
		o, heard := &Observation{Node: node, Backend: backend}, r.wholeAt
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
		// The count in an observation is kept up to date during a drain, and for the first release.
		if b != nil && !b.Draining() && (r.busy != nil || !t.legacy) {
			o.InFlight = r.busy[backend]
		}
		if node != t.self && !heard.IsZero() {
			o.Age = max(now.Sub(heard), 0)
		}
		out = append(out, *o)
	}
	return out
}

// backend looks into the view; nil if it has none such.
func (t *Table) backend(id string) *state.Backend {
	if t.view == nil {
		return nil
	}
	b, _ := t.view.Backend(id)
	return b
}
