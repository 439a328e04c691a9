package control

import (
	"testing"

	"github.com/lbnode/lbnode/state"
)

// When a meeting runs on two servers, a copy is ended only if this cluster created it and it has no attendees. The
// replicated state is updated to point to the copy that has attendees.
func TestReconcile_copies(t *testing.T) {
	t.Parallel()
	both := func(w *world) { // starts the meeting twice: on server a by this cluster, and on server b by b3scale
		w.created("room", "a")
		w.servers["b"][sid("room")] = "b3-1"
	}
	for _, tc := range []struct {
		name string
		run  func(w *world)
		want string
		ends int
	}{
		// b3scale, which still runs alongside this cluster, recreates the meeting on a second server after the first
		// server fails.
		{"of b3scale, moved by b3scale", func(w *world) {
			w.servers["a"][sid("room")], w.people["b3-0"] = "b3-0", 5
			w.poll("a", 3)
			w.dead["a"] = true
			w.down("a")
			w.servers["b"][sid("room")], w.people["b3-1"] = "b3-1", 5
			w.poll("b", 9)
			w.dead["a"] = false
			w.up("a")
			w.poll("a", 3)
		}, "room@b!", 0},
		{"of b3scale, begun anew elsewhere a second later", func(w *world) {
			w.servers["a"][sid("room")], w.people["b3-0"] = "b3-0", 5
			w.poll("a", 3)
			delete(w.servers["a"], sid("room"))
			w.servers["b"][sid("room")], w.people["b3-1"] = "b3-1", 5
			w.poll("b", 2)
			w.poll("a", 2)
			w.poll("b", 3)
		}, "room@b!", 0},
		{"people in b3scale's", func(w *world) { both(w); w.people["b3-1"] = 5; w.poll("b", 2) }, "room@b!", 0},
		{"people in b3scale's, whose server takes no new ones", func(w *world) { both(w); w.stop("b"); w.people["b3-1"] = 5; w.poll("b", 2) }, "room@b!", 0},
		{"and then ours goes", func(w *world) { both(w); w.people["b3-1"] = 5; w.poll("b", 2); w.poll("a", 6) }, "room@b!", 1},
		{"people in both", func(w *world) {
			both(w)
			w.people["b3-1"], w.people["i-room"] = 5, 1
			w.poll("a", 1)
			w.poll("b", 9)
		}, "room@a!", 0},
		{"nobody in either", func(w *world) { both(w); w.poll("a", 1); w.poll("b", 9) }, "room@a!", 0},
		// A failed server recovers, and its copy of the meeting still has attendees.
		{"people in ours that was left", func(w *world) {
			w.left()
			w.people["i-room"] = 5
			w.poll("a", 2)
		}, "room@a!", 0},
		{"people in both of ours", func(w *world) {
			w.left()
			w.people["i-room"], w.people["i-new"] = 5, 1
			w.poll("b", 1)
			w.poll("a", 9)
		}, "room@b!, stale room@a", 0},
		{"until they have left the one that was left", func(w *world) {
			w.left()
			w.people["i-room"], w.people["i-new"] = 5, 1
			w.poll("b", 1)
			w.poll("a", 9)
			w.people["i-room"] = 0
			w.poll("a", 4)
		}, "room@b!", 1},
		{"people in ours that was left, after the other one is over", func(w *world) {
			w.left()
			w.people["i-room"] = 5
			delete(w.servers["b"], sid("room"))
			w.poll("b", 2)
			w.poll("a", 2)
		}, "room@a!", 0},
		{"ours that was left, while the pool is watched", func(w *world) { w.left(); w.watching("true"); w.poll("a", 4) }, "room@b!, stale room@a", 0},
		{"until it no longer is", func(w *world) { w.left(); w.watching("true"); w.poll("a", 4); w.watching("false"); w.poll("a", 4) }, "room@b!", 1},
		// lbnode 0.1.0 scheduled duplicate meetings to be ended even if b3scale had created them.
		{"b3scale's that was noted", func(w *world) {
			both(w)
			w.do(state.BBBOp{Confirm: &state.ConfirmMeeting{Frontend: "uni", ID: "room", ServerID: sid("room"), BackendID: "b", InternalID: "b3-1"}})
			w.people["b3-1"], w.people["i-room"] = 5, 5
			w.poll("a", 1)
			w.poll("b", 4)
		}, "room@a!, stale room@b", 0},
		{"somebody comes between the list and the end", func(w *world) {
			w.left()
			w.c.cfg.Table.Polled("a", nil, 0)
			w.come = "i-room"
			w.poll("a", 1)
		}, "room@b!, stale room@a", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.lead()
			tc.run(w)
			w.want(tc.name, tc.want)
			if len(w.ends) != tc.ends {
				t.Errorf("ended %v, want %d", w.ends, tc.ends)
			}
		})
	}
}

// left creates a meeting on server a and moves it to server b while a is unresponsive, which leaves a stale copy on a.
func (w *world) left() {
	w.t.Helper()
	w.created("room", "a")
	w.do(state.BBBOp{Move: &state.MoveMeeting{Frontend: "uni", ID: "room", From: "a", To: "b", Attempt: "y"}})
	w.servers["b"][sid("room")] = "i-new"
	w.do(state.BBBOp{Confirm: &state.ConfirmMeeting{Frontend: "uni", ID: "room", ServerID: sid("room"), BackendID: "b", InternalID: "i-new"}})
}

// down and up set a server's health verdict.
func (w *world) down(id string) { w.verdict(id, state.VerdictDown) }
func (w *world) up(id string)   { w.verdict(id, state.VerdictUp) }

func (w *world) verdict(id string, to state.Verdict) {
	w.t.Helper()
	b, _ := w.View().Backend(id)
	if _, err := w.Do(w.t.Context(), state.Command{Type: state.TypeStates, Changes: []state.StateChange{{ID: id, Gen: b.Gen, From: b.Verdict, To: to}}}); err != nil {
		w.t.Fatal(err)
	}
}

// stop sets a server's admin state to stopped.
func (w *world) stop(id string) {
	w.t.Helper()
	op := state.Op{Verb: state.VerbPatch, Kind: state.KindBackend, ID: id, Value: []byte(`{"admin_state":"stopped"}`)}
	if _, err := w.Do(w.t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{op}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) watching(on string) {
	w.t.Helper()
	op := state.Op{Verb: state.VerbPatch, Kind: state.KindPool, ID: "bbb", Value: []byte(`{"bbb":{"watching":` + on + `}}`)}
	if _, err := w.Do(w.t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{op}}); err != nil {
		w.t.Fatal(err)
	}
}
