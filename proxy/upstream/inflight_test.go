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
