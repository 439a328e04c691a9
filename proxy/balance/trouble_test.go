package balance

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// serve sends n requests from different clients, one after another, and returns how many each member got.
func (f *fleet) serve(t *testing.T, p Picker, n int, every time.Duration, outcome func(member int) upstream.Outcome) []int {
	t.Helper()
	got := make([]int, len(f.members))
	for k := range n {
		u := p.Pick(uint64(k), upstream.New, nil)
		a, ok := u.Begin(upstream.New)
		if !ok {
			t.Fatal("Begin = false")
		}
		i := f.index(u)
		o := outcome(i)
		if o.FirstByte = time.Millisecond; !o.From.IsValid() {
			o.From = netip.AddrFrom4([4]byte{10, 1, byte(k >> 8), byte(k)})
		}
		a.End(o)
		got[i]++
		time.Sleep(every)
	}
	return got
}

func succeed(int) upstream.Outcome { return upstream.Outcome{Status: 200} }

func TestPick_passesOverFailingBackend(t *testing.T) {
	t.Parallel()
	for _, alg := range []state.Algorithm{state.RoundRobin, state.LeastConnections, state.LeastLatency, state.LeastLoad, state.Random} {
		for _, status := range []int{404, 500, 503} {
			for _, every := range []time.Duration{10 * time.Millisecond, 930 * time.Millisecond} {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 1, 1, 1)
					p := New(alg, f.members)
					got := f.serve(t, p, 2000, every, func(i int) upstream.Outcome {
						if i == 0 {
							return upstream.Outcome{Status: status}
						}
						return succeed(i)
					})
					if got[0] > 100 {
						t.Errorf("%s, a request every %s: the backend with status %d got %d of 2000, want at most 100", alg, every, status, got[0])
					}
					time.Sleep(time.Minute)
					if got := f.serve(t, p, 300, every, succeed); alg == state.RoundRobin && got[0] < 99 {
						t.Errorf("after status %d, the recovered backend got %d of 300, want a third", status, got[0])
					}
				})
			}
		}
	}
}

// A backend that failed for a moment gets its share back at once, or the others would have to carry its load.
func TestPick_briefFault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, 1, 1)
		p := New(state.RoundRobin, f.members)
		f.serve(t, p, 300, time.Millisecond, func(i int) upstream.Outcome {
			if i == 0 {
				return upstream.Outcome{Status: 503}
			}
			return succeed(i)
		})
		if got := f.serve(t, p, 900, time.Millisecond, succeed); got[0] < 230 {
			t.Errorf("shares = %v, want nearly equal shares within a second", got)
		}
	})
}

// Failures that all backends share do not change the shares of round robin.
func TestPick_sharedFailures(t *testing.T) {
	t.Parallel()
	rng, scanner := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2)), netip.MustParseAddr("192.0.2.1")
	for name, tt := range map[string]struct {
		share float64
		bad   upstream.Outcome
	}{
		"few errors": {0.02, upstream.Outcome{Status: 500}},
		"outage":     {1, upstream.Outcome{Status: 503}},
		"many 404":   {0.3, upstream.Outcome{Status: 404}},
		"one client": {0.5, upstream.Outcome{Status: 500, From: scanner}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, 2, 3)
			got := f.serve(t, New(state.RoundRobin, f.members), 6000, 10*time.Millisecond, func(i int) upstream.Outcome {
				if rng.Float64() < tt.share {
					return tt.bad
				}
				return succeed(i)
			})
			near := func(a, b int) bool { return max(a-b, b-a) <= 10 }
			if want := []int{1000, 2000, 3000}; !slices.EqualFunc(got, want, near) {
				t.Errorf("%s: shares = %v, want %v", name, got, want)
			}
		})
	}
}

func TestPick_passesOverBackedUpBackend(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1, 1, 1)
	p := New(state.RoundRobin, f.members)
	backUp := func(i int) {
		for range 6 {
			a, _ := f.members[i].Upstream.Begin(upstream.New)
			a.AddLate(1)
		}
	}
	backUp(0)
	if got := f.serve(t, p, 30, 0, succeed); got[0] != 0 {
		t.Errorf("shares = %v, want none for the backend with late requests", got)
	}
	backUp(1)
	backUp(2)
	if got := f.serve(t, p, 30, 0, succeed); !slices.Equal(got, []int{10, 10, 10}) {
		t.Errorf("shares = %v, want equal shares if all backends have late requests", got)
	}
}
