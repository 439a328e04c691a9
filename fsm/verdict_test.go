package fsm

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

func TestComparison_quarantine(t *testing.T) {
	t.Parallel()
	// Each node is described by a digit for its state and an optional trait: "behind", "silent" (0.1.0 or down),
	// "older" (another version) or "non-voter". The first node, a, is the leader.
	for _, tc := range []struct {
		name                   string
		nodes                  []string
		different, quarantined string
	}{
		{"all equal", []string{"1", "1", "1"}, "", ""},
		{"a follower differs", []string{"1", "1", "2"}, "c", "c"},
		{"the leader differs", []string{"2", "1", "1"}, "a", "a"},
		{"two of five differ", []string{"1", "2", "1", "3", "1"}, "bd", "bd"},
		{"a non-voter differs", []string{"1", "1", "2 non-voter"}, "c", "c"},
		{"two nodes", []string{"1", "2"}, "b", ""},
		{"one voter and a non-voter", []string{"1", "2 non-voter"}, "b", ""},
		{"three states", []string{"1", "2", "3"}, "bc", ""},
		{"the third voter is silent", []string{"2", "1", "1 silent"}, "b", ""},
		{"two of five are no majority", []string{"1", "1", "2", "2 silent", "2 silent"}, "c", ""},
		{"non-voters do not outvote", []string{"1", "1", "2", "2 non-voter", "2 non-voter"}, "cde", "cde"},
		{"a node is behind", []string{"1", "1", "1 behind"}, "", ""},
		{"the leader is behind", []string{"1 behind", "1", "1"}, "", ""},
		{"another version has another hash", []string{"1", "1", "2 older"}, "", ""},
		{"the only upgraded node has another hash", []string{"2", "1 older", "1 older"}, "", ""},
		{"another version has the same hash", []string{"1", "1 older", "2"}, "c", "c"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newReplicas(t, strings.Split("abcde"[:len(tc.nodes)], "")...)
				for i, node := range tc.nodes {
					id := r.ids[i]
					weight, trait, _ := strings.Cut(node, " ")
					r.traits[id] = trait
					if trait == "older" {
						r.nodes[id].cfg.Version = ""
					}
					r.apply(1, putBackend("y", 1), id)
					if trait != "behind" {
						r.apply(2, putBackend("x", int(weight[0]-'0')), id)
					}
				}
				if got := strings.Join(slices.Sorted(maps.Keys(r.compare().Different)), ""); got != tc.different {
					t.Errorf("different: %q, want %q", got, tc.different)
				}
				if got := r.quarantined(); got != tc.quarantined {
					t.Errorf("quarantined: %q, want %q", got, tc.quarantined)
				}
			})
		})
	}
}

// A quarantine is lifted only when the node's state matches a majority.
func TestComparison_liftsQuarantine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t, "a", "b", "c")
		want := func(when, quarantined string) {
			t.Helper()
			if r.compare(); r.quarantined() != quarantined {
				t.Errorf("%s: quarantined %q, want %q", when, r.quarantined(), quarantined)
			}
		}
		r.apply(1, putBackend("x", 1), "a", "b")
		r.apply(1, putBackend("x", 2), "c")
		want("c differs", "c")
		r.traits["b"] = "silent"
		want("no majority responds", "c")
		r.traits["b"] = ""
		r.apply(2, putBackend("y", 1), "a", "b")
		want("c is behind", "c")
		r.copyState("a", "c")
		want("c has the majority's state", "")
	})
}

// TestComparison_hearsay checks that a node does not quarantine itself merely because a comparison result lists it as
// diverged. The result may refer to an earlier member with the same ID, or come from a 0.2.0 leader.
func TestComparison_hearsay(t *testing.T) {
	t.Parallel()
	r := newReplicas(t, "c")
	for _, majority := range []*Majority{nil, {Hash: "other", Versions: []string{"", "new"}}} {
		body, err := json.Marshal(compareRequest{Result: &Compared{Index: 9, Same: []string{"a", "b"}, Different: map[string]uint64{"c": 9}, Majority: majority}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.nodes["c"].Serve(t.Context(), body); err != nil || r.quarantined() != "" {
			t.Errorf("Serve = %v, quarantined %q", err, r.quarantined())
		}
	}
}

// A leader that quarantines itself steps down, but still sends the result to the other nodes.
func TestComparison_leaderTellsOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReplicas(t, "a", "b", "c")
		term, end := context.WithCancel(t.Context())
		defer end()
		r.nodes["a"].cfg.Quarantine = func(uint64) error { end(); return nil }
		r.apply(1, putBackend("x", 1), "a")
		r.apply(1, putBackend("x", 2), "b", "c")
		if err := r.nodes["a"].Compare(term, r); err != nil || r.nodes["b"].Last().Different["a"] != 1 {
			t.Errorf("Compare = %v, b knows %+v", err, r.nodes["b"].Last())
		}
	})
}
