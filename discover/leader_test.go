package discover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// store is an in-memory, single-node cluster. Draining backends become idle after a second.
type store struct {
	t       *testing.T
	mu      sync.Mutex // guards the fields below
	view    *state.View
	entries int
	news    chan struct{} // closed when the next view is published
}

func newStore(t *testing.T, ops ...string) *store {
	s := &store{t: t, view: state.NewView(), news: make(chan struct{})}
	s.say(ops...)
	return s
}

func (s *store) View() *state.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.view
}

func (s *store) Watch(ctx context.Context) <-chan *state.View {
	out := make(chan *state.View)
	go func() {
		defer close(out)
		for {
			s.mu.Lock()
			v, news := s.view, s.news
			s.mu.Unlock()
			select {
			case out <- v:
			case <-ctx.Done():
				return
			}
			select {
			case <-news:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

func (s *store) Do(_ context.Context, c state.Command) (state.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.At = time.Now()
	raw, err := state.Encode(c)
	if err != nil {
		return state.Result{}, err
	}
	if c, err = state.Decode(raw); err != nil {
		return state.Result{}, err
	}
	next, res := state.Apply(s.view, s.view.Index+1, 1, c)
	s.view = next
	s.entries++
	close(s.news)
	s.news = make(chan struct{})
	if res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

// count returns the number of log entries.
func (s *store) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries
}

// say applies operations to the store, each written as a line such as "put pool p {…}".
func (s *store) say(lines ...string) {
	s.t.Helper()
	for _, line := range lines {
		f := append(strings.SplitN(line, " ", 4), "")
		if _, err := s.Do(s.t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.Verb(f[0]), Kind: state.Kind(f[1]), ID: f[2], Value: []byte(f[3])}}}); err != nil {
			s.t.Fatalf("%s: %v", line, err)
		}
	}
}

// drain marks all draining backends as drained.
func (s *store) drain() {
	var changes []state.StateChange
	for b := range s.View().Backends() {
		if b.Draining() {
			changes = append(changes, state.StateChange{ID: b.ID, Drained: b.AdminIndex})
		}
	}
	if len(changes) > 0 {
		_, _ = s.Do(s.t.Context(), state.Command{Type: state.TypeStates, Changes: changes}) // this command cannot be rejected
	}
}

// backends describes a pool's backends as text, giving each ID and its non-default settings.
func (s *store) backends(pool string) string {
	var out []string
	for b := range s.View().PoolBackends(pool) {
		text := strings.TrimPrefix(b.ID, pool+"-")
		if b.Weight != 1 {
			text += fmt.Sprintf("*%d", b.Weight)
		}
		if b.Backup {
			text += " backup"
		}
		if b.AdminState != state.AdminReady {
			text += " " + string(b.AdminState)
		}
		if !b.Source.Missing.IsZero() {
			text += " missing"
		}
		if b.Source.Name == "" {
			text += " own"
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

// zone is a fake DNS zone.
type zone struct {
	mu     sync.Mutex // guards the fields below
	answer func() (Answer, error)
	asked  int
}

func (z *zone) look(context.Context, state.Discover) (Answer, error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.asked++
	return z.answer()
}

func (z *zone) times() int {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.asked
}

func (z *zone) say(answer func() (Answer, error)) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.answer = answer
}

func (z *zone) has(servers ...string) {
	z.say(func() (Answer, error) { return answerOf(servers...), nil })
}

func (z *zone) fails(text string) {
	z.say(func() (Answer, error) { return Answer{}, errors.New(text) })
}

// answerOf returns an Answer for servers such as "10.0.0.1", "10.0.0.1:81" or "10.0.0.1:80*5".
func answerOf(servers ...string) (a Answer) {
	for _, text := range servers {
		s := Server{Weight: 1}
		at, weight, ok := strings.Cut(text, "*")
		if ok {
			_, _ = fmt.Sscan(weight, &s.Weight) // on error, the default weight of 1 makes the test fail
		}
		if !strings.Contains(at, ":") {
			at += ":80"
		}
		s.Addr = netip.MustParseAddrPort(at)
		a.Servers = append(a.Servers, s)
	}
	return a
}

const pool = `put pool web {"discover":{"name":"web.test","port":80}}`

// lead calls f while a Leader is running.
func lead(t *testing.T, s *store, z *zone, f func(*Leader)) {
	t.Helper()
	l := New(Config{NodeID: "n1", Store: s, Lookup: z.look, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); l.Lead(ctx) }()
	synctest.Wait()
	f(l)
	cancel()
	<-done
	if left := l.Pools(); len(left) > 0 {
		t.Errorf("counted after the end: %v", left)
	}
}

// after advances the fake time by d, and then compares the pool's backends with want.
func after(t *testing.T, s *store, d time.Duration, want string) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := s.backends("web"); got != want {
		t.Errorf("the pool has %q, want %q", got, want)
	}
}

// The leader commits only changes. It drains and removes a backend once it has been missing from several responses.
func TestLeader_follows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, z := newStore(t, pool, `put backend mine {"pool":"web","address":"10.0.0.9:80"}`), &zone{}
		z.has("10.0.0.1", "10.0.0.2", "10.0.0.9")
		lead(t, s, z, func(l *Leader) {
			after(t, s, 0, "mine own, 10.0.0.1-80, 10.0.0.2-80")
			entries := s.count()
			after(t, s, time.Hour, "mine own, 10.0.0.1-80, 10.0.0.2-80")
			if s.count() != entries || z.times() < 3000 {
				t.Errorf("%d entries of %d answers that were the same", s.count()-entries, z.times())
			}
			z.has("10.0.0.2", "10.0.0.3")
			after(t, s, time.Second, "mine own, 10.0.0.1-80, 10.0.0.2-80, 10.0.0.3-80")
			after(t, s, minMissingTime, "mine own, 10.0.0.1-80 decommissioned missing, 10.0.0.2-80, 10.0.0.3-80")
			z.has("10.0.0.1", "10.0.0.2", "10.0.0.3") // 10.0.0.1 reappears in DNS while its backend is draining
			after(t, s, time.Second, "mine own, 10.0.0.1-80, 10.0.0.2-80, 10.0.0.3-80")
			z.has("10.0.0.2")
			after(t, s, minMissingTime+2*time.Second, "mine own, 10.0.0.1-80 decommissioned missing, 10.0.0.2-80, 10.0.0.3-80 decommissioned missing")
			s.drain()
			after(t, s, time.Hour, "mine own, 10.0.0.2-80")
			if c := l.Pools()["web"]; c.Found != 1 || c.Failures != 0 || time.Since(c.Answered) > time.Second {
				t.Errorf("counts: %+v", c)
			}
			s.say(`patch pool web {"discover":null}`)
			z.has("10.0.0.7")
			after(t, s, time.Hour, "mine own, 10.0.0.2-80")
		})
		var last *state.Change
		for c := range s.View().ChangesBefore(0) {
			if c.Actor != "" {
				last = c
				break
			}
		}
		if last == nil || last.Actor != "discovery@n1" || !strings.HasPrefix(last.Summary, "discovery by web.test, 2 gone: updated backend web-10.0.0.1-80, ") {
			t.Errorf("history: %+v", last)
		}
	})
}

// Operator settings on discovered backends are preserved.
func TestLeader_settings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, z := newStore(t, pool), &zone{}
		z.has("10.0.0.1", "10.0.0.2*5", "10.0.0.3", "10.0.0.4")
		lead(t, s, z, func(*Leader) {
			s.say(`patch backend web-10.0.0.1-80 {"admin_state":"stopped"}`, `patch backend web-10.0.0.2-80 {"weight":7}`, `put backend web-10.0.0.3-80 {"pool":"web","address":"10.0.0.3:80","tags":["a"]}`)
			z.has("10.0.0.1*2", "10.0.0.2*6", "10.0.0.3*2", "10.0.0.4*2")
			after(t, s, time.Minute, "10.0.0.1-80*2 stopped, 10.0.0.2-80*7, 10.0.0.3-80*2, 10.0.0.4-80*2")
			z.has("10.0.0.5")
			after(t, s, time.Minute, "10.0.0.1-80*2 stopped missing, 10.0.0.2-80*7 missing, 10.0.0.3-80*2 missing, 10.0.0.4-80*2 decommissioned missing, 10.0.0.5-80")
			if b, _ := s.View().Backend("web-10.0.0.2-80"); state.IneligibilityOf(b, nil, false).Wanted() || state.IneligibilityOf(b, nil, false).Sticky() {
				t.Errorf("a missing backend gets requests: %+v", b)
			}
			s.drain()
			z.has("10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4")
			after(t, s, time.Second, "10.0.0.1-80 stopped, 10.0.0.2-80*7, 10.0.0.3-80, 10.0.0.4-80, 10.0.0.5-80")
			z.say(func() (Answer, error) { a := answerOf("10.0.0.3"); a.TTL = time.Hour; return a, nil })
			after(t, s, keepMissing+time.Hour, "10.0.0.1-80 decommissioned missing, 10.0.0.2-80*7 decommissioned missing, 10.0.0.3-80, 10.0.0.4-80 decommissioned missing, 10.0.0.5-80 decommissioned missing")
			s.say(`delete backend web-10.0.0.3-80`) // a deleted backend that is still in DNS is recreated with default settings
			after(t, s, time.Minute, "10.0.0.1-80 decommissioned missing, 10.0.0.2-80*7 decommissioned missing, 10.0.0.3-80 decommissioned, 10.0.0.4-80 decommissioned missing, 10.0.0.5-80 decommissioned missing")
			s.drain()
			after(t, s, time.Minute, "10.0.0.3-80")
			s.say(`put pool other {}`, `patch backend web-10.0.0.3-80 {"pool":"other"}`)
			after(t, s, time.Minute, "")
		})
	})
}

// Failed lookups leave the pool unchanged and are reported without flooding the log.
func TestLeader_failures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, z := newStore(t, pool), &zone{}
		z.fails("ns says SERVFAIL for web.test")
		said := func(want string) {
			t.Helper()
			synctest.Wait()
			p, _ := s.View().Pool("web")
			if got := fmt.Sprintf("%t %s", p.Discovery.Failing, p.Discovery.Text); got != want {
				t.Errorf("the state says %q, want %q", got, want)
			}
		}
		lead(t, s, z, func(l *Leader) {
			said("true ns says SERVFAIL for web.test")
			z.has("10.0.0.1", "10.0.0.2")
			after(t, s, maxRetry, "10.0.0.1-80, 10.0.0.2-80")
			said("false ")
			p, _ := s.View().Pool("web")
			z.fails("ns says NXDOMAIN for web.test")
			time.Sleep(time.Second)
			said("false ")
			entries := s.count()
			after(t, s, 24*time.Hour, "10.0.0.1-80, 10.0.0.2-80")
			said("true ns says NXDOMAIN for web.test")
			if now, _ := s.View().Pool("web"); s.count() != entries+1 || now.ModifyIndex != p.ModifyIndex || now.Discovery.Answered.IsZero() {
				t.Errorf("%d entries for a day without an answer; %+v", s.count()-entries, now.Discovery)
			}
			if c := l.Pools()["web"]; c.Failures < 1000 {
				t.Errorf("counts: %+v", c)
			}
			entries = s.count()
			z.say(func() (Answer, error) { // the lookups keep alternating between success and failure
				if z.asked/5%2 == 0 {
					return answerOf("10.0.0.1", "10.0.0.2"), nil
				}
				return Answer{}, fmt.Errorf("ns says %d", z.asked)
			})
			after(t, s, 10*time.Hour, "10.0.0.1-80, 10.0.0.2-80")
			if n := s.count() - entries; n > 10*6*maxReports+maxReports {
				t.Errorf("%d entries in ten hours", n)
			}
		})
	})
}

func TestLeader_allowEmpty(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, z := newStore(t, pool), &zone{}
		z.has("10.0.0.1")
		lead(t, s, z, func(*Leader) {
			gone := func() (Answer, error) { return Answer{}, noRecordsError("ns says NXDOMAIN for web.test") }
			z.say(gone)
			after(t, s, time.Minute, "10.0.0.1-80")
			z.fails("ns says SERVFAIL for web.test")
			s.say(`patch pool web {"discover":{"allow_empty":true}}`)
			after(t, s, time.Minute, "10.0.0.1-80")
			z.say(gone)
			after(t, s, maxRetry, "10.0.0.1-80")
			after(t, s, minMissingTime+maxRetry, "10.0.0.1-80 decommissioned missing")
			if p, _ := s.View().Pool("web"); p.Discovery.Failing || !strings.Contains(p.Discovery.Text, "NXDOMAIN") {
				t.Errorf("status = %+v, want success with the name server's response", p.Discovery)
			}
			s.drain()
			z.has("10.0.0.2")
			after(t, s, maxRetry, "10.0.0.2-80")
		})
	})
}

// TestLeader_reportsPartialAnswers checks that the pool's status reports repeatedly incomplete DNS responses within
// seconds, but ignores a single incomplete response.
func TestLeader_reportsPartialAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, z := newStore(t, pool), &zone{}
		z.has("10.0.0.1")
		lead(t, s, z, func(*Leader) {
			wantText := func(d time.Duration, want string) {
				t.Helper()
				after(t, s, d, "10.0.0.1-80")
				if p, _ := s.View().Pool("web"); p.Discovery.Text != want {
					t.Errorf("status text = %q, want %q", p.Discovery.Text, want)
				}
			}
			z.say(func() (Answer, error) {
				a := answerOf("10.0.0.1")
				a.markPartial("why")
				return a, nil
			})
			wantText(time.Second, "")
			wantText(5*time.Second, "no backends are removed while the list is incomplete: why")
			z.has("10.0.0.1")
			wantText(5*time.Second, "")
		})
	})
}

// A name server that returns a different subset of the records each time does not make backends flap.
func TestLeader_subsets(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		all, part int
		partial   bool
		want      int // expected number of backends at the end of the test
		entries   int // maximum number of log entries
	}{
		"8 of 20":                {20, 8, false, 20, 20},
		"3 of 10":                {10, 3, false, 10, 15},
		"a third of too many":    {3000, 1000, true, MaxFound, 10},
		"and nobody says so":     {3000, 1000, false, MaxFound, 10},
		"nearly all, by chance":  {50, 48, false, 50, 10},
		"whole answers, in turn": {2, 1, false, 2, 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s, z := newStore(t, pool), &zone{}
				random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
				z.say(func() (a Answer, _ error) {
					for _, i := range random.Perm(tc.all)[:tc.part] {
						a.Servers = append(a.Servers, Server{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i / 250), byte(i%250 + 1)}), 80), Weight: 1})
					}
					a.TTL, a.Partial = 10*time.Second, tc.partial
					return a, nil
				})
				lead(t, s, z, func(*Leader) {
					time.Sleep(time.Hour)
					synctest.Wait()
					n := 0
					for b := range s.View().PoolBackends("web") {
						if b.AdminState == state.AdminReady {
							n++
						}
					}
					if n != tc.want || s.count() > tc.entries {
						t.Errorf("%d backends after %d entries, want %d after %d", n, s.count(), tc.want, tc.entries)
					}
				})
			})
		})
	}
}

// A new leader keeps the existing backends, and removes none until it has seen several responses itself.
func TestLeader_newLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, z := newStore(t, pool), &zone{}
		z.has("10.0.0.1", "10.0.0.2")
		lead(t, s, z, func(*Leader) { after(t, s, time.Minute, "10.0.0.1-80, 10.0.0.2-80") })
		entries := s.count()
		z.has("10.0.0.2")
		for range 5 {
			lead(t, s, z, func(*Leader) { after(t, s, 5*time.Second, "10.0.0.1-80, 10.0.0.2-80") })
		}
		if s.count() != entries {
			t.Errorf("%d entries", s.count()-entries)
		}
		lead(t, s, z, func(*Leader) { after(t, s, time.Minute, "10.0.0.1-80 decommissioned missing, 10.0.0.2-80") })
	})
}

// TestPlan_late checks that a transaction planned from a DNS response fails if the pool was deleted in the meantime,
// instead of recreating the pool.
func TestPlan_late(t *testing.T) {
	t.Parallel()
	s := newStore(t, pool)
	v := s.View()
	p, _ := v.Pool("web")
	planned := plan(v, p, answerOf("10.0.0.1", "[fd00::1]:443"), &presence{}, time.Now())
	ids := make([]string, 0, len(planned.ops))
	for _, o := range planned.ops {
		ids = append(ids, o.ID)
	}
	if want := []string{"web", "web-10.0.0.1-80", "web-fd00--1-443"}; !slices.Equal(ids, want) {
		t.Errorf("operations on %v, want %v", ids, want)
	}
	s.say(`delete pool web`)
	if _, err := s.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: planned.ops}); err == nil || s.View().Len(state.KindPool) != 0 {
		t.Errorf("the pool is there again: %v", err)
	}
}
