package node

import (
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

func TestLeaderWatch(t *testing.T) {
	for name, tc := range map[string]struct {
		progress func(second uint64) (applied, last uint64, led bool)
		works    bool
	}{
		"idle":            {func(uint64) (uint64, uint64, bool) { return 5, 5, true }, true},
		"always behind":   {func(s uint64) (uint64, uint64, bool) { return s, s + 100, true }, true},
		"a short vote":    {func(s uint64) (uint64, uint64, bool) { return 5, 5, s < 9 }, true},
		"no leader":       {func(uint64) (uint64, uint64, bool) { return 5, 5, false }, false},
		"nothing applies": {func(uint64) (uint64, uint64, bool) { return 5, 6, true }, false},
	} {
		start, works := time.Now(), false
		w := leaderWatch{worked: start}
		for s := range uint64(11) {
			applied, last, led := tc.progress(s)
			works = w.observe(start.Add(time.Duration(s)*time.Second), applied, last, led)
		}
		if works != tc.works {
			t.Errorf("%s: the leader works: %t, want %t", name, works, tc.works)
		}
	}
}

func TestFork(t *testing.T) {
	add := func(id, address string) state.Command {
		return state.Command{Type: state.TypeTxn, Ops: []state.Op{
			{Verb: state.VerbCreate, Kind: state.KindBackend, ID: id, Value: []byte(`{"id":"` + id + `","pool":"web","address":"` + address + `"}`)},
		}}
	}
	stored, _ := state.Apply(state.NewView(), 1, 1, add("first", "192.0.2.1:80"))
	f := newFork()
	f.overlay(stored)
	release := f.open()
	if _, err := f.Do(t.Context(), add("own", "192.0.2.2:80")); err != nil {
		t.Fatal(err)
	}
	before := f.overlay(stored)
	release()

	stored, _ = state.Apply(stored, 2, 1, add("second", "192.0.2.3:80"))
	v := f.overlay(stored)
	if v.Len(state.KindBackend) != 3 || v.Index != stored.Index || v.ConfigGen == before.ConfigGen || stored.Len(state.KindBackend) != 2 {
		t.Errorf("got %d backends at index %d, want the stored ones and this node's in a new configuration at index 2", v.Len(state.KindBackend), v.Index)
	}
	<-f.changed
	f.discard()
	if len(f.changed) == 0 || f.overlay(stored) != stored {
		t.Error("the proxy does not return to the stored view")
	}
}
