package fsm

import (
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestFork(t *testing.T) {
	add := func(id, address string) state.Command {
		return state.Command{Type: state.TypeTxn, Ops: []state.Op{
			{Verb: state.VerbCreate, Kind: state.KindBackend, ID: id, Value: []byte(`{"id":"` + id + `","pool":"web","address":"` + address + `"}`)},
		}}
	}
	stored, _ := state.Apply(state.NewView(), 1, 1, add("first", "192.0.2.1:80"))
	f := NewFork()
	f.Overlay(stored)
	release := f.Open()
	if f.Differs() {
		t.Error("the fork differs before its first change")
	}
	if _, err := f.Do(t.Context(), add("own", "192.0.2.2:80")); err != nil {
		t.Fatal(err)
	}
	before := f.Overlay(stored)
	release()

	stored, _ = state.Apply(stored, 2, 1, add("second", "192.0.2.3:80"))
	v := f.Overlay(stored)
	if v.Len(state.KindBackend) != 3 || v.Index != stored.Index || v.ConfigGen == before.ConfigGen || stored.Len(state.KindBackend) != 2 {
		t.Errorf("got %d backends at index %d, want the stored ones and this node's in a new configuration at index 2", v.Len(state.KindBackend), v.Index)
	}
	if !f.Differs() {
		t.Error("the fork does not differ, although only it has a backend")
	}
	<-f.changed
	f.Discard()
	if len(f.changed) == 0 || f.Overlay(stored) != stored {
		t.Error("the proxy does not return to the stored view")
	}
}
