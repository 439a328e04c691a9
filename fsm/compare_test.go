package fsm

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/state"
)

// replicas is a fake cluster whose nodes apply commands individually. It implements Members for the first node, "a".
type replicas struct {
	t      *testing.T
	fsms   map[string]*FSM
	nodes  map[string]*Comparison
	logs   map[string]*bytes.Buffer
	ids    []string
	traits map[string]string // simulated condition by node ID: "silent" or "non-voter"
	marks  sync.Map          // by node ID: the log index at which the node was quarantined
}

func newReplicas(t *testing.T, ids ...string) *replicas {
	r := &replicas{t: t, ids: ids, traits: map[string]string{}, fsms: map[string]*FSM{}, nodes: map[string]*Comparison{}, logs: map[string]*bytes.Buffer{}}
	for _, id := range ids {
		r.fsms[id], r.logs[id] = newFSM(t), &bytes.Buffer{}
		cfg := DefaultComparisonConfig()
		cfg.FSM, cfg.NodeID, cfg.Logger = r.fsms[id], id, slog.New(slog.NewTextHandler(r.logs[id], nil))
		cfg.Version, cfg.Quarantine = "new", func(index uint64) error { r.marks.Store(id, index); return nil }
		r.nodes[id] = NewComparison(cfg)
	}
	return r
}

func (r *replicas) Others() []string { return r.ids[1:] }

func (r *replicas) Voters() []string {
	return slices.DeleteFunc(slices.Clone(r.ids), func(id string) bool { return r.traits[id] == "non-voter" })
}

// quarantined returns the ids of the quarantined nodes as one string.
func (r *replicas) quarantined() (ids string) {
	for _, id := range r.ids {
		if index, ok := r.marks.Load(id); ok && index != uint64(0) {
			ids += id
		}
	}
	return ids
}

func (r *replicas) Compare(ctx context.Context, id string, req []byte) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if r.traits[id] == "silent" {
		return nil, errors.New("unknown method")
	}
	return r.nodes[id].Serve(ctx, req)
}

func (r *replicas) apply(index uint64, c state.Command, ids ...string) {
	b, err := state.Encode(c)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, id := range ids {
		r.fsms[id].Apply(&raft.Log{Index: index, Term: 1, Data: b})
	}
}

// copyState restores a node from another node's snapshot, as when it joins.
func (r *replicas) copyState(from, to string) {
	var b bytes.Buffer
	if err := state.WriteSnapshot(&b, r.fsms[from].View()); err != nil {
		r.t.Fatal(err)
	}
	if err := r.fsms[to].Restore(io.NopCloser(&b)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *replicas) compare() Compared {
	r.t.Helper()
	_ = r.nodes["a"].Compare(r.t.Context(), r) // ignore the error that a simulated older node causes
	result := r.nodes["a"].Last()
	result.At, result.Majority = time.Time{}, nil
	return result
}

func TestComparison(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t, "a", "b", "c")
		want := func(what string, w Compared) {
			t.Helper()
			if d := cmp.Diff(w, r.compare()); d != "" {
				t.Errorf("%s: %s", what, d)
			}
		}
		none := map[string]uint64{}
		r.apply(1, putBackend("x", 1), "a", "b", "c")
		want("equal nodes", Compared{Index: 1, Same: []string{"a", "b", "c"}, Different: none})
		r.apply(2, putBackend("x", 2), "a", "b")
		want("one is behind", Compared{Index: 2, Same: []string{"a", "b"}, Different: none, Unknown: []string{"c"}})
		r.apply(2, putBackend("x", 3), "c")
		want("one differs", Compared{Index: 2, Same: []string{"a", "b"}, Different: map[string]uint64{"c": 2}})
		for id, log := range r.logs {
			if got := log.String(); strings.Count(got, "level=ERROR") != 1 || !strings.Contains(got, "nodes=[c] index=2") {
				t.Errorf("the log of %s has %q, want one alarm that names node and index", id, got)
			}
			if d := cmp.Diff(r.nodes["a"].Last(), r.nodes[id].Last()); d != "" {
				t.Errorf("%s knows something else: %s", id, d)
			}
		}
		r.apply(3, putBackend("y", 1), "a", "b")
		want("one that differed is behind", Compared{Index: 3, Same: []string{"a", "b"}, Different: map[string]uint64{"c": 2}})
		r.copyState("a", "c")
		want("it was mended", Compared{Index: 3, Same: []string{"a", "b", "c"}, Different: none})
		if got := r.logs["b"].String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "same state again") {
			t.Errorf("the log has %q, want the alarm and its end", got)
		}
		r.traits["c"] = "silent"
		want("one is of an older version", Compared{Index: 3, Same: []string{"a", "b"}, Different: none, Unknown: []string{"c"}})
		r.traits["c"] = ""
		r.apply(4, putBackend("x", 8), "a")
		r.apply(4, putBackend("x", 9), "b", "c")
		want("the leader differs from all others", Compared{Index: 4, Same: []string{"b", "c"}, Different: map[string]uint64{"a": 4}})
	})
}

// Nodes can be compared under write load, although they are at different indexes when asked.
func TestComparison_whileWriting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t, "a", "b", "c")
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		defer writers.Wait()
		defer cancel()
		for id, behind := range map[string]time.Duration{"a": 0, "b": 3 * time.Millisecond, "c": 5 * time.Millisecond} {
			writers.Go(func() {
				time.Sleep(behind)
				for i := uint64(1); ctx.Err() == nil; i++ {
					r.apply(i, putBackend("x", int(i%100)), id)
					time.Sleep(time.Millisecond)
				}
			})
		}
		time.Sleep(time.Second)
		result := r.compare()
		if len(result.Same) != 3 || result.Index < 1000 {
			t.Errorf("compared: %+v, want all three at one index", result)
		}
	})
}

func TestFSM_from(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t, "a")
		f := r.fsms["a"]
		r.apply(5, putBackend("x", 1), "a")
		if v := f.From(t.Context(), 4); v.Index != 5 {
			t.Errorf("From(4) = %d, want the newest, 5", v.Index)
		}
		got := make(chan *state.View)
		go func() { got <- f.From(t.Context(), 7) }()
		synctest.Wait()
		for _, i := range []uint64{6, 8, 9} {
			r.apply(i, putBackend("x", int(i)), "a")
		}
		if v := <-got; v.Index != 8 {
			t.Errorf("From(7) = %d, want the first from there on, 8", v.Index)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if v := f.From(ctx, 100); v.Index != 9 || len(f.waiters) > 0 {
			t.Errorf("From(100) = %d, %d still waiting; want the newest, 9, and nobody", v.Index, len(f.waiters))
		}
	})
}
