package drain

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
)

func TestChangedDeadlines(t *testing.T) {
	t.Parallel()
	v := state.NewView()
	var ops []state.Op
	for id, more := range map[string]string{
		"ready":   ``,
		"stopped": `,"admin_state":"stopped"`,
		"keep":    `,"admin_state":"stopped","drain":{"deadline":"2026-01-02T03:04:05Z"}`,
		"close":   `,"admin_state":"stopped","drain":{"deadline":"2026-01-02T03:04:05Z","on_deadline":"close"}`,
		"remove":  `,"admin_state":"decommissioned","drain":{"deadline":"2026-01-02T03:04:06Z","on_deadline":"close"}`,
	} {
		ops = append(ops, state.Op{Verb: state.VerbPut, Kind: state.KindBackend, ID: id, Value: fmt.Appendf(nil, `{"address":"h:1"%s}`, more)})
	}
	v, res := state.Apply(v, 1, 1, state.Command{Type: state.TypeTxn, Ops: ops})
	if res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	if got, want := changedDeadlines(state.NewView(), v), map[string]time.Time{"close": at, "remove": at.Add(time.Second)}; !maps.Equal(got, want) {
		t.Errorf("closings = %v, want %v", got, want)
	}
	next, _ := state.Apply(v, 2, 1, state.Command{Type: state.TypeTxn, Ops: []state.Op{
		{Verb: state.VerbPut, Kind: state.KindBackend, ID: "close", Value: []byte(`{"address":"h:1","admin_state":"ready"}`)},
	}})
	if got, want := changedDeadlines(v, next), (map[string]time.Time{"close": {}}); !maps.Equal(got, want) {
		t.Errorf("closings after one is taken back = %v, want %v", got, want)
	}
}

// An overdue backend's connections are closed until none remain, and a changed deadline takes effect.
func TestDeadlines_run(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var closed []string
		seen := func() []string {
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(closed)
		}
		left := map[string]int{"a": 3} // number of closeAll calls needed to close all of each backend's connections
		d := NewDeadlines(func(id string) bool {
			mu.Lock()
			defer mu.Unlock()
			closed = append(closed, id)
			left[id]--
			return left[id] > 0
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); d.Run(ctx) }()
		now := time.Now()
		d.updates <- map[string]time.Time{"a": now.Add(time.Second), "b": now.Add(time.Hour), "c": now.Add(time.Second)}
		d.updates <- map[string]time.Time{"c": {}}
		time.Sleep(time.Second - 1)
		if got := seen(); len(got) > 0 {
			t.Errorf("before the deadline: %v", got)
		}
		time.Sleep(time.Minute)
		if got, want := seen(), []string{"a", "a", "a"}; !slices.Equal(got, want) {
			t.Errorf("after the deadline: %v, want %v", got, want)
		}
		d.updates <- map[string]time.Time{"b": now}
		if got := seen(); got[len(got)-1] != "b" || len(got) != 4 {
			t.Errorf("with the deadline moved to the past: %v", got)
		}
		cancel()
		<-done
	})
}
