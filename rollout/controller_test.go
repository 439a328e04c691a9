package rollout

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

// memoryStore is a Store without Raft.
type memoryStore struct{ view *state.View }

func (s *memoryStore) View() *state.View { return s.view }

func (s *memoryStore) Do(_ context.Context, c state.Command) (res state.Result, err error) {
	c.Protocol = state.CommandProtocol
	if s.view, res = state.Apply(s.view, s.view.Index+1, 1, c); res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

// The leader's decision to abort a rollout is dropped if an operator acts while the leader collects the samples.
func TestController_operatorActsMeanwhile(t *testing.T) {
	t.Parallel()
	pause := state.RolloutUpdate{State: state.RolloutPaused, Reason: "paused by the operator"}
	for want, meanwhile := range map[state.RolloutState][]state.RolloutUpdate{state.RolloutAborted: nil, state.RolloutPaused: {pause}} {
		v, r := waitingRollout(t, `{}`)
		store := &memoryStore{v}
		c := New(Config{Store: store, Log: slog.New(slog.DiscardHandler), Collect: func(ctx context.Context) (map[string]Samples, []string) {
			for _, u := range meanwhile {
				if _, err := store.Do(ctx, state.Command{Type: state.TypeTxn, Ops: []state.Op{u.Op(r.ID, 0)}}); err != nil {
					t.Fatal(err)
				}
			}
			return nil, nil
		}})
		c.tick(t.Context(), time.Duration(r.Timeout))
		if got, _ := store.view.Rollout(r.ID); got.State != want {
			t.Errorf("the rollout is %s (%s), want %s", got.State, got.Reason, want)
		}
	}
}

// A new backend that fails briefly, while the leader decides on the promotion, only delays the rollout.
func TestController_backendFailsMeanwhile(t *testing.T) {
	t.Parallel()
	v, r := waitingRollout(t, `{"health":{"type":"tcp"}}`)
	store := &memoryStore{v}
	vote := func(to state.Verdict) {
		_, next := store.view.Versions(r)
		change := state.StateChange{ID: next[0].ID, Gen: next[0].Gen, From: next[0].Verdict, To: to}
		if _, err := store.Do(t.Context(), state.Command{Type: state.TypeStates, Changes: []state.StateChange{change}}); err != nil {
			t.Fatal(err)
		}
	}
	failOnce := sync.OnceFunc(func() { vote(state.VerdictDown) })
	c := New(Config{Store: store, Log: slog.New(slog.DiscardHandler), Collect: func(context.Context) (map[string]Samples, []string) {
		failOnce()
		return nil, nil
	}})
	for _, want := range []state.RolloutState{state.RolloutWaiting, state.RolloutPromoted} {
		vote(state.VerdictUp)
		c.tick(t.Context(), time.Second)
		if got, _ := store.view.Rollout(r.ID); got.State != want {
			t.Fatalf("the rollout is %s (%s), want %s", got.State, got.Reason, want)
		}
	}
}
