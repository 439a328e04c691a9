package fsm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

// losing is a Proposer that simulates losing the leader before or after a proposal is applied.
type losing struct {
	inner Proposer
	// fates lists the simulated outcome of each proposal: "" succeeds, "lost" returns ErrOutcomeUnknown without
	// applying it, "deaf" applies it but returns ErrOutcomeUnknown, and "none" finds no leader. The last value repeats.
	fates []string
	sent  int
}

func (l *losing) Propose(ctx context.Context, cmd []byte) ([]byte, uint64, error) {
	fate := l.fates[min(l.sent, len(l.fates)-1)]
	l.sent++
	switch fate {
	case "lost":
		return nil, 0, state.ErrOutcomeUnknown
	case "none":
		return nil, 0, state.ErrNoLeader
	}
	resp, index, err := l.inner.Propose(ctx, cmd)
	if fate == "deaf" {
		return nil, 0, state.ErrOutcomeUnknown
	}
	return resp, index, err
}

// A write that is lost with its leader is retried and takes effect once. An unknown outcome is never reported as "not
// applied".
func TestStore_sendsAgainWhatIsUnknown(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		fates   []string
		sent    int
		err     error
		applied bool
	}{
		{[]string{""}, 1, nil, true},
		{[]string{"lost", ""}, 2, nil, true},
		{[]string{"deaf", ""}, 2, nil, true},
		{[]string{"deaf", "deaf", ""}, 3, nil, true},
		{[]string{"none"}, 1, state.ErrNoLeader, false},
		{[]string{"lost", "none"}, 2, state.ErrOutcomeUnknown, false},
		{[]string{"deaf", "none"}, 2, state.ErrOutcomeUnknown, true},
		{[]string{"lost"}, maxSends, state.ErrOutcomeUnknown, false},
	} {
		f := newFSM(t)
		l := &losing{inner: &single{fsm: f}, fates: tc.fates}
		s := NewStore(f, l, time.Now)
		res, err := s.Do(t.Context(), putBackend("a", 1))
		if !errors.Is(err, tc.err) || l.sent != tc.sent {
			t.Errorf("fates %q: Do = %v after %d proposals, want %v after %d", tc.fates, err, l.sent, tc.err, tc.sent)
		}
		b, ok := f.View().Backend("a")
		if ok != tc.applied {
			t.Errorf("fates %q: applied %v, want %v", tc.fates, ok, tc.applied)
		}
		if err == nil && (b.ModifyIndex != 1 || res.Ops[0].ModifyIndex != b.ModifyIndex || res.Ops[0].Effect != state.EffectCreated) {
			t.Errorf("fates %q: result %+v of backend %+v, want created once, by the first proposal that got through", tc.fates, res, b)
		}
	}
}

// TestStore_sendsNothingTwiceWithoutRequestID checks that a command without a request ID is not retried, because it
// could take effect twice.
func TestStore_sendsNothingTwiceWithoutRequestID(t *testing.T) {
	t.Parallel()
	f := newFSM(t)
	l := &losing{inner: &single{fsm: f}, fates: []string{"lost"}}
	s := NewStore(f, l, time.Now)
	_, err := s.Do(t.Context(), state.Command{Type: state.TypeInit, ClusterID: "c"})
	if !errors.Is(err, state.ErrOutcomeUnknown) || l.sent != 1 {
		t.Errorf("Do = %v after %d proposals, want unknown after 1", err, l.sent)
	}
}

// TestStore_sendsMeetingsAgain checks that a BigBlueButton meeting reservation is retried if its response is lost, and
// that the retry reports success instead of a conflict with the first attempt.
func TestStore_sendsMeetingsAgain(t *testing.T) {
	t.Parallel()
	f := newFSM(t)
	s := NewStore(f, &losing{inner: &single{fsm: f}, fates: []string{"", "", "deaf", ""}}, time.Now)
	if _, err := s.Do(t.Context(), putBackend("a", 1)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbPut, Kind: state.KindFrontend, ID: "uni", Value: []byte(`{}`)}}}); err != nil {
		t.Fatal(err)
	}
	res, err := s.Do(t.Context(), state.BBB(state.BBBOp{Bind: &state.BindMeeting{Frontend: "uni", ID: "room", BackendID: "a", Attempt: "x"}}))
	if err != nil || len(res.BBB) != 1 || !res.BBB[0].Won || res.BBB[0].Meeting.Reserved != 3 {
		t.Errorf("Do = %+v, %v, want the meeting won at index 3", res, err)
	}
}

// A change that is too large for one log entry is still atomic, even if some parts are lost.
func TestStore_largeChanges(t *testing.T) {
	t.Parallel()
	large := state.Command{Type: state.TypeTxn}
	noise, random := make([]byte, 450), rand.NewChaCha8([32]byte{})
	for i := range 1800 {
		_, _ = random.Read(noise)
		large.Ops = append(large.Ops, state.Op{
			Verb: state.VerbPut, Kind: state.KindRoute, ID: fmt.Sprintf("r%d", i), Value: fmt.Appendf(nil, `{"match":{"path":"/%x"},"backend_pool":"p"}`, noise),
		})
	}
	for _, tc := range []struct {
		fates   []string
		err     error
		applied bool
	}{
		{[]string{""}, nil, true},
		{[]string{"deaf", "", "lost", ""}, nil, true},
		{[]string{"", "deaf", ""}, nil, true},
		{[]string{"lost"}, state.ErrNoLeader, false}, // the first part of the split command is lost, so the command is definitely not applied
		{[]string{"", "lost"}, state.ErrOutcomeUnknown, false},
	} {
		f := newFSM(t)
		l := &losing{inner: &single{fsm: f}, fates: tc.fates}
		res, err := NewStore(f, l, time.Now).Do(t.Context(), large)
		if !errors.Is(err, tc.err) || errors.Is(err, state.ErrOutcomeUnknown) != (tc.err == state.ErrOutcomeUnknown) || l.sent < 2 {
			t.Errorf("fates %q: Do = %v after %d proposals, want %v", tc.fates, err, l.sent, tc.err)
		}
		v := f.View()
		if applied := v.Len(state.KindRoute) == len(large.Ops); applied != tc.applied || err == nil && len(res.Ops) != len(large.Ops) {
			t.Errorf("fates %q: applied %v, want %v; %d results", tc.fates, applied, tc.applied, len(res.Ops))
		}
		if changes := len(slices.Collect(v.ChangesAfter(0))); tc.applied && changes != 1 {
			t.Errorf("fates %q: %d changes, want 1", tc.fates, changes)
		}
	}
}

// TestStore_answersAlikeWhenRepeated checks that repeating a command with the same request ID returns the same result,
// although the first result is read from the local view and the second is decoded from the leader's response.
func TestStore_answersAlikeWhenRepeated(t *testing.T) {
	t.Parallel()
	_, s := newStore(t)
	c := putBackend("a", 1)
	c.RequestID = "once"
	first, err := s.Do(t.Context(), c)
	if err != nil || len(first.Ops) != 1 {
		t.Fatalf("Do = %+v, %v, want one operation", first, err)
	}
	want := first.Ops[0]
	first.Ops[0].ID = "the caller's own"
	if again, err := s.Do(t.Context(), c); err != nil || again.Index != first.Index || !slices.Equal(again.Ops, []state.OpResult{want}) {
		t.Errorf("repeated: %+v, %v, want %+v at %d", again, err, want, first.Index)
	}
	c.Ops = putBackend("a", 2).Ops
	if res, _ := s.Do(t.Context(), c); res.Refusal == nil || res.Refusal.Code != state.CodeReused {
		t.Errorf("another change under the id: %+v, want it refused", res)
	}
}
