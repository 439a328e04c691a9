package balance

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// holdIdle gives a member n lasting requests.
func (f *fleet) holdIdle(member, n int) {
	for range n {
		a, _ := f.members[member].Upstream.Begin(upstream.New)
		a.AddLasting(1)
	}
}

func TestPick_ignoresLastingRequests(t *testing.T) {
	t.Parallel()
	for _, alg := range state.Algorithms() {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, 1, 1)
			f.holdIdle(0, 50)
			f.holdIdle(1, 50)
			if got := f.serve(t, New(alg, f.members), 900, time.Millisecond, succeed); got[2] > 400 {
				t.Errorf("%s: shares = %v, want about a third for the backend without idle connections", alg, got)
			}
		})
	}
}

func TestPick_spreadsLastingRequests(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1, 1, 1)
	f.holdIdle(0, 50)
	f.holdIdle(1, 50)
	p := New(state.LeastConnections, f.members)
	for range 80 {
		f.holdIdle(f.index(p.Pick(0, upstream.New, &upstream.Tried{Lasting: true})), 1)
	}
	var got []int64
	for _, m := range f.members {
		got = append(got, m.Upstream.InFlight())
	}
	if !slices.Equal(got, []int64{60, 60, 60}) {
		t.Errorf("connections = %v, want 60 each", got)
	}
}
