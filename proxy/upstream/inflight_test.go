package upstream

import (
	"testing"

	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
)

func TestSet_onlyASuccessorCountsRemovedRequests(t *testing.T) {
	t.Parallel()
	s := newSet(t, nil)
	b := viewtest.New(t)
	add := func(id string) {
		b.Put(state.KindBackend, `{"id":"`+id+`","pool":"`+id+`","address":"10.0.0.1:80"}`)
		s.Update(b.Verdict(state.VerdictUp, id).View())
	}
	want := func(id string, n int) {
		t.Helper()
		if s.InFlight(id) != int64(n) || len(s.Predecessors(id)) != n {
			t.Errorf("%s has %d requests and the predecessors %v, want %d of each", id, s.InFlight(id), s.Predecessors(id), n)
		}
	}
	add("neighbor")
	add("old")
	attempt, ok := s.Get("old").Begin(New)
	if !ok {
		t.Fatal("the backend accepts no request")
	}
	defer attempt.Abandon()
	b.Delete(state.KindBackend, "old")
	add("successor")
	add("later")
	want("successor", 1)
	want("neighbor", 0)
	want("later", 0)
	add("old")
	want("successor", 0)
}

func TestSet_aRestoredSuccessorCountsRemovedRequests(t *testing.T) {
	t.Parallel()
	s := newSet(t, nil)
	b := viewtest.New(t)
	change := func(removed, added string) {
		if removed != "" {
			b.Delete(state.KindBackend, removed)
		}
		if added != "" {
			b.Put(state.KindBackend, `{"id":"`+added+`","pool":"web","address":"10.0.0.1:80"}`)
			b.Verdict(state.VerdictUp, added)
		}
		s.Update(b.View())
	}
	want := func(id string, n int64) {
		t.Helper()
		if got := s.InFlight(id); got != n {
			t.Errorf("%s has %d requests, want %d", id, got, n)
		}
	}
	change("", "first")
	attempt, ok := s.Get("first").Begin(New)
	if !ok {
		t.Fatal("the backend accepts no request")
	}
	change("first", "second")
	change("second", "")
	want("second", 1) // a process that is replaced now must report it under this ID too
	change("", "second")
	want("second", 1)

	change("second", "")
	change("", "other")
	want("other", 0)
	change("other", "second")
	want("second", 1)

	change("second", "third")
	want("third", 1)
	if s.Get("second") != nil {
		t.Error("an idle backend was kept although it has a successor")
	}

	change("third", "")
	attempt.Abandon()
	change("", "other")
	if s.Get("first") != nil || s.Get("third") != nil {
		t.Error("removed backends were kept after the last request")
	}
}
