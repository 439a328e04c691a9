package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/lbnode/lbnode/state"
)

// viewOf builds a view from a description such as "a=up b=down c=unknown". The generations are 1, 2, 3 and so on.
func viewOf(t testing.TB, words string) *state.View {
	t.Helper()
	v := state.NewView()
	var changes []state.StateChange
	index := uint64(0)
	for w := range strings.FieldsSeq(words) {
		id, verdict, _ := strings.Cut(w, "=")
		index++
		v, _ = state.Apply(v, index, 1, state.Command{Type: state.TypeTxn, Ops: []state.Op{backendOp(t, id)}})
		changes = append(changes, state.StateChange{ID: id, Gen: index, From: state.VerdictUnknown, To: state.Verdict(verdict)})
	}
	v, _ = state.Apply(v, index+1, 1, state.Command{Type: state.TypeStates, Changes: changes})
	return v
}

// reportOf parses a report such as "n1: a=up b=down/reason c@9=down". "n1*2:" sets a health score of 2, and "@9" sets
// the generation.
func reportOf(t testing.TB, v *state.View, s string) report {
	t.Helper()
	name, votes, _ := strings.Cut(s, ":")
	r := report{obs: map[string]*record{}}
	name, score, _ := strings.Cut(name, "*")
	r.node = name
	if score != "" {
		if _, err := fmt.Sscan(score, &r.score); err != nil {
			t.Fatal(err)
		}
	}
	for w := range strings.FieldsSeq(votes) {
		w = strings.ReplaceAll(w, "_", " ")
		id, says, _ := strings.Cut(w, "=")
		id, gen, other := strings.Cut(id, "@")
		o := &Observation{Node: name, Backend: id}
		if other {
			if _, err := fmt.Sscan(gen, &o.Gen); err != nil {
				t.Fatal(err)
			}
		} else if b, ok := v.Backend(id); ok {
			o.Gen = b.Gen
		}
		status, why, _ := strings.Cut(says, "/")
		o.Status, o.LastError = Status(status), why
		r.obs[id] = recordOf(o)
	}
	return r
}

func TestTally(t *testing.T) {
	t.Parallel()
	all := func(s string) string { // all gives the same status to the backends a, b, c and d
		return "a=" + s + " b=" + s + " c=" + s + " d=" + s
	}
	for _, tc := range []struct {
		name    string
		view    string
		voters  string
		reports []string
		want    string // expected verdict changes, each written as "a→down (reason)" and joined by "; "
		sick    string
	}{
		{"nobody says anything", "a=up", "n1 n2 n3", nil, "", ""},
		{"no voters", "a=up", "", []string{"n1: a=down"}, "", ""},
		{"one node decides alone", "a=unknown", "n1", []string{"n1: a=up"}, "a→up (passing)", ""},
		{
			"majority says down", "a=up", "n1 n2 n3",
			[]string{"n1: a=down/connection_refused", "n2: a=down/connection_refused", "n3: a=up"},
			"a→down (2 of 3 nodes: connection refused)", "",
		},
		{
			"majority says drain", "a=up", "n1 n2 n3",
			[]string{"n1: a=drain", "n2: a=drain", "n3: a=up"},
			"a→drain (2 of 3 nodes: passing, and asking for nothing new)", "",
		},
		{"minority says drain", "a=up", "n1 n2 n3", []string{"n1: a=drain", "n2: a=up", "n3: a=up"}, "", ""},
		{"minority says down", "a=up", "n1 n2 n3", []string{"n1: a=down/x", "n2: a=up", "n3: a=up"}, "", ""},
		{"missing votes change nothing", "a=up", "n1 n2 n3", []string{"n1: a=down/x"}, "", ""},
		{"unknown is a missing vote", "a=up", "n1 n2 n3", []string{"n1: a=down/x", "n2: a=unknown", "n3: a=unknown"}, "", ""},
		{"two of two", "a=up", "n1 n2", []string{"n1: a=down/x", "n2: a=up"}, "", ""},
		{"three of four", "a=up", "n1 n2 n3 n4", []string{"n1: a=down/x", "n2: a=down/x", "n3: a=up", "n4: a=up"}, "", ""},
		{
			"three of five, two dead", "a=up", "n1 n2 n3 n4 n5",
			[]string{"n1: a=down/x", "n2: a=down/x", "n3: a=down/x"},
			"a→down (3 of 5 nodes: x)", "",
		},
		{"non-voters have no vote", "a=up", "n1 n2 n3", []string{"n1: a=down/x", "n8: a=down/x", "n9: a=down/x"}, "", ""},
		{"old generation", "a=unknown", "n1 n2 n3", []string{"n1: a@7=down/x", "n2: a@7=down/x", "n3: a=up"}, "", ""},
		{"already so", "a=down b=up", "n1 n2 n3", []string{"n1: a=down/x b=up", "n2: a=down/x b=up"}, "", ""},
		{
			"most frequent reason", "a=up", "n1 n2 n3",
			[]string{"n1: a=down/timeout", "n2: a=down/refused", "n3: a=down/refused"},
			"a→down (3 of 3 nodes: refused)", "",
		},
		{"first reason among equals", "a=up", "n1 n2 n3", []string{"n1: a=down/timeout", "n2: a=down/refused"}, "a→down (2 of 3 nodes: timeout)", ""},
		{
			"several backends, in order", "b=up a=down c=unknown", "n1 n2 n3",
			[]string{"n1: a=up b=down/x c=up", "n2: a=up b=down/x"},
			"a→up (2 of 3 nodes: passing); b→down (2 of 3 nodes: x)", "",
		},

		{
			"a sick reporter is left out", "a=up b=up c=up d=up", "n1 n2 n3",
			[]string{"n1: " + all("down/x"), "n2: a=down/x b=up c=up d=up", "n3: " + all("up")},
			"", "n1",
		},
		{
			"the others still decide", "a=up b=up c=up d=up", "n1 n2 n3",
			[]string{"n1: " + all("down/x"), "n2: a=down/y b=up c=up d=up", "n3: a=down/y b=up c=up d=up"},
			"a→down (2 of 3 nodes: y)", "n1",
		},
		{
			"all fail: nobody is sick", "a=up b=up c=up d=up", "n1 n2 n3",
			[]string{"n1: " + all("down/x"), "n2: " + all("down/x"), "n3: " + all("up")},
			"a→down (2 of 3 nodes: x); b→down (2 of 3 nodes: x); c→down (2 of 3 nodes: x); d→down (2 of 3 nodes: x)", "",
		},
		{
			"the first to see that all fail waits for a second", "a=up b=up c=up d=up", "n1 n2 n3",
			[]string{"n1: " + all("down/x"), "n2: " + all("up"), "n3: " + all("up")},
			"", "n1",
		},
		{
			"with two backends nobody is called sick", "a=up b=up", "n1 n2 n3",
			[]string{"n1: a=down/x b=down/x", "n2: a=down/x b=up", "n3: a=up b=up"},
			"a→down (2 of 3 nodes: x)", "",
		},
		{
			"failures in part are no sickness", "a=up b=up c=up d=up", "n1 n2 n3",
			[]string{"n1: a=down/x b=down/x c=up d=up", "n2: a=down/x b=up c=up d=up", "n3: " + all("up")},
			"a→down (2 of 3 nodes: x)", "",
		},

		{
			"unwell reporters are left out", "a=up", "n1 n2 n3 n4 n5",
			[]string{"n1*3: a=down/x", "n2*1: a=down/x", "n3: a=down/x", "n4: a=up", "n5: a=up"},
			"", "",
		},
		{"unless no majority of others is there", "a=up", "n1 n2 n3", []string{"n1*3: a=down/x", "n2*1: a=down/x"}, "a→down (2 of 3 nodes: x)", ""},
		{
			"only as many as it takes", "a=up", "n1 n2 n3 n4 n5",
			[]string{"n1*5: a=down/x", "n2*1: a=down/x", "n3*1: a=down/x", "n4: a=up"},
			"", "",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			v := viewOf(t, tc.view)
			voters := strings.Fields(tc.voters)
			reports, before := make([]report, len(voters)), make([]report, len(voters))
			for _, s := range tc.reports {
				r := reportOf(t, v, s)
				if i := slices.Index(voters, r.node); i >= 0 {
					reports[i], before[len(voters)-1-i] = r, r
				}
			}
			tally := newTally(len(voters))
			for b := range v.Backends() {
				tally.count(v, b.ID, before) // stale votes, which the next call must fully replace
				tally.count(v, b.ID, reports)
			}
			changes, sick := tally.changes(v, tally.disputed(), reports)
			var words []string
			for _, ch := range changes {
				words = append(words, fmt.Sprintf("%s→%s (%s)", ch.ID, ch.To, ch.Text))
				b, _ := v.Backend(ch.ID)
				if ch.From != b.Verdict || ch.Gen != b.Gen {
					t.Errorf("change %+v does not compare with what is stored", ch)
				}
			}
			if d := cmp.Diff(tc.want, strings.Join(words, "; ")); d != "" {
				t.Errorf("changes: %s", d)
			}
			if got := strings.Join(sick, " "); got != tc.sick {
				t.Errorf("sick: %q, want %q", got, tc.sick)
			}
		})
	}
}

func TestDrained(t *testing.T) {
	t.Parallel()
	v := viewOf(t, "a=up b=up")
	v, _ = state.Apply(v, 10, 1, state.Command{Type: state.TypeTxn, Ops: []state.Op{
		op(t, state.VerbPatch, state.KindBackend, "a", map[string]any{"admin_state": "stopped"}),
	}})
	type obs struct {
		node     string
		inFlight uint32
		applied  uint64
	}
	for _, tc := range []struct {
		name string
		live []string
		obs  []obs
		want bool
	}{
		{"all idle", []string{"n1", "n2"}, []obs{{"n1", 0, 10}, {"n2", 0, 11}}, true},
		{"nobody is live", nil, []obs{{"n1", 0, 10}}, false},
		{"one is busy", []string{"n1", "n2"}, []obs{{"n1", 0, 10}, {"n2", 1, 10}}, false},
		{"one has not applied", []string{"n1", "n2"}, []obs{{"n1", 0, 10}, {"n2", 0, 9}}, false},
		{"one says nothing", []string{"n1", "n2"}, []obs{{"n1", 0, 10}}, false},
		{"the dead do not count", []string{"n1"}, []obs{{"n1", 0, 10}, {"n2", 5, 3}}, true},
	} {
		reports := make([]report, len(tc.live))
		for _, o := range tc.obs {
			if i := slices.Index(tc.live, o.node); i >= 0 {
				reports[i].obs = map[string]*record{"a": {inFlight: o.inFlight, applied: o.applied}, "b": {applied: 99}}
			}
		}
		got := drained(v, []string{"a", "b"}, reports)
		var want []state.StateChange
		if tc.want {
			want = []state.StateChange{{ID: "a", Drained: 10}}
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s: %s", tc.name, d)
		}
	}
}

// A backend with meetings is not drained, because attendees connect to the server directly.
func TestDrained_meetings(t *testing.T) {
	t.Parallel()
	v := viewOf(t, "a=up")
	apply := func(c state.Command) {
		t.Helper()
		var res state.Result
		if v, res = state.Apply(v, v.Index+1, 1, c); res.Refusal != nil {
			t.Fatal(res.Refusal)
		}
	}
	apply(state.Command{Type: state.TypeTxn, Ops: []state.Op{op(t, state.VerbPut, state.KindFrontend, "uni", map[string]any{})}})
	apply(state.BBB(state.BBBOp{Bind: &state.BindMeeting{Frontend: "uni", ID: "m", BackendID: "a"}}))
	apply(state.Command{Type: state.TypeTxn, Ops: []state.Op{op(t, state.VerbPatch, state.KindBackend, "a", map[string]any{"admin_state": "stopped"})}})
	reports := []report{{obs: map[string]*record{"a": {applied: 99}}}}
	if got := drained(v, []string{"a"}, reports); len(got) != 0 {
		t.Errorf("drained with a meeting on it: %+v", got)
	}
	apply(state.BBB(state.BBBOp{End: &state.EndMeetings{Keys: []state.MeetingKey{{Frontend: "uni", ID: "m"}}}}))
	if got := drained(v, []string{"a"}, reports); len(got) != 1 {
		t.Errorf("not drained after the last meeting: %+v", got)
	}
}
