package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func newService(view func() *state.View) *Service {
	return New(Config{Node: "n1", View: view, URL: func(n *state.Notifier) (string, error) { return n.URL, nil }, Log: slog.New(slog.DiscardHandler)})
}

func notifier(url string, to ...string) *state.Notifier {
	return &state.Notifier{NotifierSpec: state.NotifierSpec{ID: "ops", URL: url, To: to}}
}

func messageTo(n *state.Notifier, events ...api.Event) message {
	return message{notifier: n, to: n.To, events: events}
}

func started(id, level string) api.Event {
	return api.Event{Type: api.EventStarted, Level: level, Code: "backend_failing", Kind: "backend", ID: id, Text: id + " fails", Node: "n1"}
}

func ended(id, level string) api.Event {
	e := started(id, level)
	e.Type = api.EventEnded
	return e
}

// lab runs a Service in fake time. A notifier's URL selects how its receiver behaves: ok, down or hangs.
type lab struct {
	*Service
	t        *testing.T
	view     atomic.Pointer[state.View]
	mu       sync.Mutex
	received map[string][]string // headlines by notifier
}

func inLab(t *testing.T, f func(*lab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, received: map[string][]string{}}
		l.view.Store(state.NewView())
		l.Service = newService(l.view.Load)
		l.deliver = l.receive
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.Run(ctx) })
		defer running.Wait()
		defer cancel()
		f(l)
	})
}

func (l *lab) receive(ctx context.Context, m message) (receipt, error) {
	n := m.notifier
	if n.URL == "hangs" {
		select {
		case <-ctx.Done():
		case <-time.After(sendTimeout):
		}
	}
	if n.URL != "ok" {
		return receipt{}, errors.New(n.URL)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	events := m.events[:min(len(m.events), 50)]
	for _, e := range events {
		l.received[n.ID] = append(l.received[n.ID], headline(e))
	}
	return receipt{sent: len(events)}, nil
}

func (l *lab) apply(op state.Op) {
	l.t.Helper()
	op.Kind = state.KindNotifier
	v := l.view.Load()
	v, res := state.Apply(v, v.Index+1, 1, state.Command{Type: state.TypeTxn, At: time.Now(), Protocol: state.CommandProtocol, Ops: []state.Op{op}})
	if res.Refusal != nil {
		l.t.Fatal(res.Refusal)
	}
	l.view.Store(v)
}

func (l *lab) put(id, url, level string) {
	l.apply(state.Op{Verb: state.VerbPut, ID: id, Value: fmt.Appendf(nil, `{"url":%q,"level":%q}`, url, level)})
}

// after lets time pass, and returns what a notifier has received since the last call.
func (l *lab) after(d time.Duration, id string) []string {
	time.Sleep(d)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	defer delete(l.received, id)
	return l.received[id]
}

func (l *lab) want(d time.Duration, id string, want ...string) {
	l.t.Helper()
	if got := l.after(d, id); !slices.Equal(got, want) {
		l.t.Errorf("%s received %q, want %q", id, got, want)
	}
}

func TestService_levels(t *testing.T) {
	inLab(t, func(l *lab) {
		l.put("all", "ok", "")
		l.put("pager", "ok", api.LevelCritical)
		l.Send([]api.Event{started("a", api.LevelNote), started("b", api.LevelCritical), ended("b", api.LevelCritical)})
		l.want(0, "all", "NOTE: a fails", "CRITICAL: b fails", "RESOLVED: b fails")
		l.want(0, "pager", "CRITICAL: b fails", "RESOLVED: b fails")
		if l.want(time.Hour, "all"); len(l.queues)+len(l.flaps) > 0 {
			t.Errorf("an idle service keeps %v and %v", l.queues, l.flaps)
		}
	})
}

func TestService_deadReceiver(t *testing.T) {
	inLab(t, func(l *lab) {
		l.put("dead", "hangs", "")
		l.put("gone", "down", "")
		l.put("live", "ok", "")
		l.Send([]api.Event{started("first", api.LevelCritical)})
		if l.want(0, "live", "CRITICAL: first fails"); len(l.Failures()) > 0 {
			t.Errorf("one failed attempt is reported: %v", l.Failures())
		}
		for i := range 2 * maxQueued {
			l.Send([]api.Event{started(fmt.Sprint(i), api.LevelWarning)})
			l.want(minPause, "live", fmt.Sprintf("WARNING: %d fails", i))
		}
		if f := l.Failures(); len(f) != 2 || f[0].Notifier != "dead" || f[0].Err.Error() != "hangs" {
			t.Errorf("failures: %v", f)
		}

		l.put("dead", "ok", "")
		l.apply(state.Op{Verb: state.VerbDelete, ID: "gone"})
		got := l.after(sendTimeout+10*minPause, "dead")
		if len(got) != maxQueued+1 || got[0] != "CRITICAL: first fails" || got[maxQueued-1] != "WARNING: 399 fails" || !strings.Contains(got[maxQueued], "201 more events") {
			t.Errorf("after the repair: %q", got)
		}
		if f := l.Failures(); len(f) > 0 {
			t.Errorf("failures after the repair: %v", f)
		}
	})
}

func TestService_flapping(t *testing.T) {
	inLab(t, func(l *lab) {
		const flapping = "WARNING: a fails (flapping: further changes are summarized every 10 minutes)"
		start, end := started("a", api.LevelWarning), ended("a", api.LevelWarning)
		l.put("ops", "ok", "")
		for range 10 {
			l.Send([]api.Event{start, end})
		}
		l.Send([]api.Event{started("b", api.LevelWarning)})
		l.want(time.Minute, "ops", "WARNING: a fails", "RESOLVED: a fails", "WARNING: a fails", "RESOLVED: a fails", flapping, "WARNING: b fails")
		l.want(flapWindow, "ops", "RESOLVED: a fails (changes in the last 10 minutes: 15)")

		l.Send([]api.Event{start, end, started("a", api.LevelCritical)})
		l.want(0, "ops", flapping, "CRITICAL: a fails")
		l.want(2*flapWindow, "ops") // the withheld end is out of date
		l.Send([]api.Event{ended("a", api.LevelCritical)})
		l.want(0, "ops", "RESOLVED: a fails")
	})
}
