package reach

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
)

// lab is a test fixture that runs the Checker of node n1 in fake time. Nodes n2 and n3 only respond to its requests.
type lab struct {
	t       *testing.T
	checker *Checker

	mu       sync.Mutex
	view     *state.View
	failing  []string      // backends that fail on n1
	blocked  []string      // "node>backend" pairs whose connections time out
	old      bool          // the other nodes run an older version and reject connection test requests
	delay    time.Duration // of the connections from n1
	connects int
}

// newLab configures a zone and three pools without health checks: web has a route and backends w1 and w2, shadow is the
// route's mirror and has backend s1, and unused has backend u1.
func newLab(t *testing.T) *lab {
	l := &lab{t: t, view: state.NewView()}
	l.put(state.KindZone, "lb.example.com", `{"id":"lb.example.com"}`)
	for _, pool := range []string{"web", "shadow", "unused"} {
		l.put(state.KindPool, pool, `{"id":"`+pool+`","health":{"type":"none"}}`)
	}
	for id, pool := range map[string]string{"w1": "web", "w2": "web", "s1": "shadow", "u1": "unused"} {
		l.put(state.KindBackend, id, `{"id":"`+id+`","address":"`+id+`.test:80","pool":"`+pool+`"}`)
	}
	l.put(state.KindRoute, "all", `{"id":"all","backend_pool":"web","mirror":{"pool":"shadow"}}`)
	l.checker = l.node("n1")
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { l.checker.Run(ctx) })
	t.Cleanup(func() { stop(); running.Wait() })
	return l
}

func (l *lab) put(kind state.Kind, id, spec string) {
	l.t.Helper()
	l.apply(state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbPut, Kind: kind, ID: id, Value: json.RawMessage(spec)}}})
}

func (l *lab) apply(c state.Command) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	var res state.Result
	if l.view, res = state.Apply(l.view, l.view.Index+1, 1, c); res.Refusal != nil {
		l.t.Fatal(res.Refusal, res.Refusal.Errors)
	}
}

func (l *lab) set(failing, blocked string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failing, l.blocked = strings.Fields(failing), strings.Fields(blocked)
}

func (l *lab) node(id string) *Checker {
	return New(Config{
		Log:   slog.New(slog.DiscardHandler),
		View:  func() *state.View { l.mu.Lock(); defer l.mu.Unlock(); return l.view },
		Peers: func() []string { return []string{"n2", "n3"} },
		Slow:  func() bool { l.mu.Lock(); defer l.mu.Unlock(); return l.delay > 0 },
		Failing: func() map[string]bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			out := map[string]bool{}
			for _, id := range l.failing {
				out[id] = true
			}
			return out
		},
		Connect: func(ctx context.Context, b *state.Backend) error {
			l.mu.Lock()
			l.connects++
			blocked := slices.Contains(l.blocked, id+">"+b.ID)
			delay := l.delay
			l.mu.Unlock()
			if id == "n1" && delay > 0 {
				select {
				case <-time.After(delay):
				case <-ctx.Done():
					blocked = true
				}
			}
			if blocked {
				<-ctx.Done()
				return errors.New("timeout")
			}
			return nil
		},
		Ask: func(ctx context.Context, node string, request []byte) ([]byte, error) {
			resp, err := l.node(node).Answer(ctx, request)
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.old {
				return nil, errors.New("unknown method")
			}
			return resp, err
		},
	})
}

// wantProblem checks that Problem returns want after 1.5 s, and that the result stays the same for a minute.
func (l *lab) wantProblem(want string) {
	l.t.Helper()
	time.Sleep(1500 * time.Millisecond)
	for range 600 {
		if got := l.checker.Problem(); got != want {
			l.t.Fatalf("Problem() = %q, want %q", got, want)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

const (
	onlyN3  = "n1>w1 n1>w2 n2>w1 n2>w2 n3>w1"
	cutText = "it cannot reach the backends of pool web (timeout), although n3 can"
)

func TestChecker(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ failing, blocked, want string }{
		"another node reaches a backend":        {"w1 w2", onlyN3, cutText},
		"no node reaches the pool":              {"w1 w2", onlyN3 + " n3>w2", ""},
		"one backend still works":               {"w1", "n1>w1", ""},
		"backends fail but accept":              {"w1 w2", "", ""},
		"pool without routes":                   {"u1", "n1>u1", ""},
		"pool that only mirrors":                {"s1", "n1>s1", ""},
		"failing backend that no longer exists": {"gone", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				l.set(tc.failing, tc.blocked)
				l.wantProblem(tc.want)
			})
		})
	}
}

// A node whose link is full connects late, which does not make it cut off.
func TestChecker_slowLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.mu.Lock()
		l.delay = 2 * time.Second
		l.mu.Unlock()
		l.set("w1 w2", "")
		l.wantProblem("")
		l.set("w1 w2", onlyN3)
		time.Sleep(2 * slowTimeout)
		l.wantProblem(cutText)
	})
}

// TestChecker_recovery checks that a node keeps reporting an unreachable pool until it can connect again, even after
// its clients have moved away and no more requests fail.
func TestChecker_recovery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.set("w1 w2", onlyN3)
		l.wantProblem(cutText)
		l.set("", onlyN3)
		l.wantProblem(cutText)
		l.set("", "")
		time.Sleep(time.Second)
		l.wantProblem("")
		l.mu.Lock()
		l.connects = 0
		l.mu.Unlock()
		l.wantProblem("")
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.connects > 0 {
			t.Errorf("%d connections while nothing fails, want none", l.connects)
		}
	})
}

// TestChecker_oldPeers checks that no problem is reported if the other nodes run an older version that cannot test
// backend connections on request.
func TestChecker_oldPeers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.mu.Lock()
		l.old = true
		l.mu.Unlock()
		l.set("w1 w2", "n1>w1 n1>w2")
		l.wantProblem("")
	})
}
