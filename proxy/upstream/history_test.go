package upstream

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
)

// twoBackends returns a set with the backends a and b in pool p, which has the given extra settings.
func twoBackends(t *testing.T, settings string) *Set {
	s := newSet(t, nil)
	s.Update(viewtest.New(t).Put(state.KindPool, `{"id":"p","health":{"type":"none"},`+settings+`}`).
		Put(state.KindBackend, `{"id":"a","address":"h:1","pool":"p"}`, `{"id":"b","address":"h:2","pool":"p"}`).View())
	return s
}

func respond(u *Upstream, status int, client byte) {
	if a, ok := u.Begin(New); ok {
		a.End(Outcome{Status: status, From: netip.AddrFrom4([4]byte{192, 0, 2, client})})
	}
}

func TestOutlier_include500(t *testing.T) {
	t.Parallel()
	for _, include := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a := twoBackends(t, fmt.Sprintf(`"outlier":{"consecutive_errors":3,"include_500":%t}`, include)).Get("a")
			for client := range byte(3) {
				respond(a, 500, client)
			}
			if ejected := !a.Available(New); ejected != include {
				t.Errorf("with include_500 %t, ejected = %t", include, ejected)
			}
		})
	}
}

// One client that provokes errors on all backends ejects none.
func TestOutlier_oneClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := twoBackends(t, `"outlier":{"consecutive_errors":3,"include_500":true}`)
		for range 50 {
			respond(s.Get("a"), 500, 1)
			respond(s.Get("b"), 500, 1)
		}
		if n := s.Pools()[0].Ejected; n != 0 {
			t.Errorf("%d backends are ejected, want none", n)
		}
	})
}

func TestPool_order(t *testing.T) {
	t.Parallel()
	const s = time.Second
	oldestFirst := []int{1, 2, 3}
	newestFirst := []int{3, 2, 1}
	for name, tt := range map[string]struct {
		fifo   bool
		waited time.Duration
		gaveUp []time.Duration
		want   []int
	}{
		"no client gave up":     {waited: s, want: oldestFirst},
		"one client gave up":    {waited: s, gaveUp: []time.Duration{s}, want: oldestFirst},
		"many gave up":          {waited: s, gaveUp: []time.Duration{s, s, s, s}, want: newestFirst},
		"many, and an odd one":  {waited: s, gaveUp: []time.Duration{s, s, s, s, s / 5}, want: newestFirst},
		"many, but fifo":        {fifo: true, waited: s, gaveUp: []time.Duration{s, s, s, s}, want: oldestFirst},
		"the oldest has time":   {waited: s / 4, gaveUp: []time.Duration{s, s, s, s}, want: oldestFirst},
		"the oldest is patient": {waited: 2 * s, gaveUp: []time.Duration{s, s, s, s}, want: oldestFirst},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := twoBackends(t, fmt.Sprintf(`"max_connections":1,"queue":{"size":3,"fifo":%t}`, tt.fifo))
			p, a := s.Pool("p"), s.Get("a")
			running, _ := a.Begin(New)
			var got []int
			for i := 1; i <= 3; i++ {
				p.Wait(&Ticket{Only: a, Ready: func(_ *Ticket, a Attempt) { got, running = append(got, i), a }})
			}
			time.Sleep(tt.waited)
			for _, waited := range tt.gaveUp {
				p.GaveUp(waited)
			}
			for range 3 {
				running.End(Outcome{Status: 200})
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: order = %v, want %v", name, got, tt.want)
			}
		})
	}
}

// The 4xx responses of a backend count against it, unless cookies chose the clients that got them.
func TestUpstream_PassedOver(t *testing.T) {
	t.Parallel()
	for mode, want := range map[Mode]bool{New: true, Sticky: false} {
		synctest.Test(t, func(t *testing.T) {
			s := twoBackends(t, `"algorithm":"round_robin"`)
			for client := range byte(20) {
				respond(s.Get("b"), 200, client)
				a, _ := s.Get("a").Begin(mode)
				a.End(Outcome{Status: 404, From: netip.AddrFrom4([4]byte{198, 51, 100, client})})
			}
			if got := s.Get("a").PassedOver(); got != want {
				t.Errorf("mode %v: PassedOver = %t, want %t", mode, got, want)
			}
		})
	}
}

// A failing backend frees its slots fastest, and must not take the queue's requests for that reason.
func TestPool_queueSkipsFailingBackend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := twoBackends(t, `"max_connections":1,"queue":{"size":1}`)
		a, b := s.Get("a"), s.Get("b")
		for client := range byte(failureStreak) {
			respond(a, 503, client)
		}
		failing, _ := a.Begin(New)
		working, _ := b.Begin(New)
		var got *Upstream
		s.Pool("p").Wait(&Ticket{Ready: func(_ *Ticket, a Attempt) { got = a.Upstream }})
		failing.End(Outcome{Status: 503})
		working.End(Outcome{Status: 200})
		if got != b {
			t.Error("the queued request did not go to the working backend")
		}
	})
}

// A backend without a result gets traffic only if no healthy backend exists.
func TestTrouble_unchecked(t *testing.T) {
	t.Parallel()
	s := newSet(t, nil)
	b := viewtest.New(t).Put(state.KindPool, `{"id":"p"}`).Put(state.KindBackend, `{"id":"old","address":"h:1","pool":"p"}`).Verdict(state.VerdictUp)
	s.Update(b.Put(state.KindBackend, `{"id":"a","address":"h:2","pool":"p"}`, `{"id":"b","address":"h:3","pool":"p"}`).View())
	a := s.Get("a")
	if trouble := a.Trouble(a); !a.FailsMore(trouble, s.Get("old").HotState) || a.FailsMore(trouble, s.Get("b").HotState) {
		t.Error("an unchecked backend must yield to a healthy one, and not to another unchecked one")
	}
}

// Requests at regular intervals must not arrive just as each hold ends, or a quiet pool would be taken for a busy one.
func TestUpstream_PassedOver_regularRequests(t *testing.T) {
	t.Parallel()
	for _, every := range []time.Duration{250 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s, failed := twoBackends(t, `"algorithm":"round_robin"`), 0
			for i := range 1000 {
				if time.Sleep(every); i%2 == 1 || s.Get("a").PassedOver() {
					respond(s.Get("b"), 200, byte(i))
					continue
				}
				respond(s.Get("a"), 500, byte(i))
				failed++
			}
			if failed > 100 {
				t.Errorf("with a request every %s, %d of 1000 failed", every, failed)
			}
		})
	}
}
