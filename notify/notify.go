// Package notify sends the cluster's events to webhooks and mail servers.
//
// Each notifier has its own queue in memory, so sending needs no leader and no disk, and a dead receiver delays no
// other. A queue has a goroutine only while it holds events.
package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

const (
	maxQueued    = 200              // events per notifier
	sendTimeout  = 10 * time.Second // per attempt
	minPause     = time.Second      // between two messages; chat services accept about one per second
	maxPause     = time.Minute      // between two attempts
	failingAfter = 3                // consecutive failed attempts
)

// Config holds the dependencies of a [Service]. All fields are required.
type Config struct {
	Node string
	View func() *state.View
	URL  func(*state.Notifier) (string, error) // decrypts a notifier's URL
	Log  *slog.Logger
}

// Service sends events to the notifiers of the current view. It is safe for concurrent use.
type Service struct {
	cfg  Config
	wake chan struct{}
	// deliver sends a prefix of events in one message, and returns the length of that prefix.
	deliver func(context.Context, *state.Notifier, []api.Event) (int, error)

	mu     sync.Mutex
	flaps  flaps
	queues map[string]*queue // by notifier ID
}

// queue holds the events that one notifier has yet to receive.
type queue struct {
	events   []api.Event
	dropped  int // events that did not fit, and that no message has mentioned yet
	running  bool
	failures int // consecutive failed attempts
	failure  Failure
}

// Failure describes a notifier that keeps failing.
type Failure struct {
	Notifier string
	Since    time.Time
	Err      error // the last error; it contains no secret
}

// New returns a Service, which sends nothing until [Service.Run] is called.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, wake: make(chan struct{}, 1), flaps: flaps{}, queues: map[string]*queue{}}
	s.deliver = s.send
	return s
}

// Send queues events for each notifier that wants them. It does not block.
func (s *Service) Send(events []api.Event) {
	if len(events) == 0 || s.cfg.View().Len(state.KindNotifier) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(s.flaps.filter(events, time.Now()))
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Test sends one message to n, bypassing its queue.
func (s *Service) Test(ctx context.Context, n *state.Notifier) error {
	_, err := s.deliver(ctx, n, []api.Event{s.notice(api.LevelNote, "this is a test of notifier "+n.ID)})
	return err
}

// Failures returns the notifiers that keep failing, sorted by ID.
func (s *Service) Failures() (out []Failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.queues)) {
		if q := s.queues[id]; q.failures >= failingAfter {
			out = append(out, q.failure)
		}
	}
	return out
}

// Run sends the queued events until ctx is done.
func (s *Service) Run(ctx context.Context) {
	var senders sync.WaitGroup
	defer senders.Wait()
	for {
		ids, due := s.schedule()
		for _, id := range ids {
			senders.Go(func() { s.drain(ctx, id) })
		}
		select {
		case <-s.wake:
		case <-due:
		case <-ctx.Done():
			return
		}
	}
}

// schedule queues the summaries of flapping that are due. It returns the queues that need a goroutine, and a channel
// that fires when the next summary may be due.
func (s *Service) schedule() (ids []string, due <-chan time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	summaries, next := s.flaps.expire(time.Now())
	if s.enqueue(summaries); !next.IsZero() {
		due = time.After(time.Until(next))
	}
	for id, q := range s.queues {
		if !q.running {
			q.running, ids = true, append(ids, id)
		}
	}
	return ids, due
}

// enqueue adds events to the queues. The caller holds s.mu.
func (s *Service) enqueue(events []api.Event) {
	for n := range s.cfg.View().Notifiers() {
		for _, e := range events {
			if !n.Wants(e.Level) {
				continue
			}
			if s.queues[n.ID] == nil {
				s.queues[n.ID] = &queue{}
			}
			s.queues[n.ID].add(e)
		}
	}
}

// add appends an event. A full queue drops its oldest event, but keeps the critical ones as long as it can.
func (q *queue) add(e api.Event) {
	if q.events = append(q.events, e); len(q.events) > maxQueued {
		i := max(0, slices.IndexFunc(q.events, func(e api.Event) bool { return e.Level != api.LevelCritical }))
		q.events = slices.Delete(q.events, i, i+1)
		q.dropped++
	}
}

// drain sends the events of one notifier until none is left, the notifier is deleted or ctx is done.
func (s *Service) drain(ctx context.Context, id string) {
	for ctx.Err() == nil {
		n, events := s.take(id)
		if len(events) == 0 {
			return
		}
		var sent int
		err := contain.Err(s.cfg.Log, "notifier", func() (err error) {
			sent, err = s.deliver(ctx, n, events)
			return err
		})
		if errors.Is(err, errSomeRecipients) { // a retry would repeat the message for the other recipients
			s.cfg.Log.Warn("a notification did not reach all recipients", "notifier", id, "error", err)
		} else if err != nil {
			sent = 0
		}
		s.pause(ctx, n, s.settle(id, events[sent:], err, sent > 0))
	}
}

// Unsent returns the events that are queued or withheld as flapping, by notifier ID. Call it after Run has returned.
func (s *Service) Unsent() map[string][]api.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	summaries, _ := s.flaps.expire(time.Now().Add(flapWindow))
	s.enqueue(summaries)
	unsent := map[string][]api.Event{}
	for id, q := range s.queues {
		if len(q.events) > 0 {
			unsent[id] = q.events
		}
	}
	return unsent
}

// Resume queues the events that a previous process has left unsent. Call it before Run.
func (s *Service) Resume(unsent map[string][]api.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, events := range unsent {
		s.queues[id] = &queue{events: events}
	}
}

// take removes and returns the queued events of a notifier. If it returns none, it has deleted the queue.
func (s *Service) take(id string) (*state.Notifier, []api.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[id]
	n, ok := s.cfg.View().Notifier(id)
	if !ok || len(q.events)+q.dropped == 0 {
		delete(s.queues, id)
		return nil, nil
	}
	events := q.events
	if q.events = nil; len(events) == 0 {
		events = append(events, s.notice(api.LevelWarning, fmt.Sprintf("%d more events did not fit in the queue; `lbctl status` shows the current problems", q.dropped)))
		q.dropped = 0
	}
	return n, events
}

// settle records the outcome of an attempt, puts the unsent events back, and returns the pause before the next attempt.
func (s *Service) settle(id string, unsent []api.Event, err error, delivered bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[id]
	all := slices.Concat(unsent, q.events)
	q.events = nil
	for _, e := range all {
		q.add(e)
	}
	if delivered {
		q.failures = 0
		return minPause
	}
	if q.failures++; q.failures == 1 {
		q.failure = Failure{Notifier: id, Since: time.Now()}
		s.cfg.Log.Warn("cannot send a notification; retrying", "notifier", id, "error", err)
	}
	q.failure.Err = err
	return min(minPause<<min(q.failures-1, 10), maxPause)
}

// pause waits for d, or until n is changed or deleted.
func (s *Service) pause(ctx context.Context, n *state.Notifier, d time.Duration) {
	for ; d > 0; d -= minPause {
		select {
		case <-time.After(minPause):
		case <-ctx.Done():
			return
		}
		if now, ok := s.cfg.View().Notifier(n.ID); !ok || now.ModifyIndex != n.ModifyIndex {
			return
		}
	}
}

// notice returns an event about the notifier itself.
func (s *Service) notice(level, text string) api.Event {
	return api.Event{Time: time.Now().UTC(), Type: "notice", Level: level, Text: text, Node: s.cfg.Node}
}
