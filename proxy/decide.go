package proxy

import (
	"cmp"
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/internal/overload"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/stats"
)

// This file runs slow actions on worker goroutines, so that they do not block an event loop.

const (
	// maxUndecided is the maximum number of requests that may wait for a worker.
	maxUndecided = 4096
	// maxWaitingTasks is the maximum number of concurrent tasks that wait for another service.
	maxWaitingTasks = 1024
	// lowPriority is added to the queue position of tasks from a client that recently failed to authenticate, so that
	// password guessing does not delay other clients.
	lowPriority = 1 << 62
)

// Undecided is returned by Admit and ContinueActions when an action needs a worker. The caller must then call Decide.
var Undecided = action.Undecided

var (
	refuseBusy  = reply.New(503, "actions_busy", "too many requests are waiting for authentication; try again later", stats.QueueFull)
	errorAction = reply.New(500, "action_failed", "a route action failed; see the node's log", stats.Internal)
)

// Decision holds the task of a slow action, such as a password check, and its result once a worker has run it.
type Decision struct {
	workers *workers
	task    action.Task
	done    func(*Decision)
	ctx     context.Context // canceled when the request stops waiting
	cancel  context.CancelFunc
	client  string // identifies the client for fair queuing
	turn    uint64 // position in the queue; at least lowPriority after a failed login
	since   time.Time
	delayed bool // all workers were busy when the task was queued
	result  action.Result
}

// Decide queues the task of an Undecided exchange for a worker. When the task has finished, done is called from an
// arbitrary goroutine and must not block. The caller then calls ContinueActions, provided that the exchange still Awaits the
// decision. done might never be called if Decide returns a Refusal or the exchange ends first.
func (p *Proxy) Decide(x *Exchange, done func(*Decision)) *Refusal {
	s := x.actions
	workers := p.workers
	if s.q.Waits {
		workers = p.ioWorkers
	}
	d := &Decision{workers: workers, task: s.q.Task, done: done, client: clientid.Of(s.q.Client).Key()}
	if s.q.LowPriority {
		d.turn = lowPriority
	}
	s.q.Task = nil
	if !workers.add(d) {
		return refuseBusy
	}
	s.awaits = d
	return nil
}

// Awaits reports whether the exchange is waiting for d. It is false once the exchange has ended.
func (x *Exchange) Awaits(d *Decision) bool { return x.actions != nil && x.actions.awaits == d }

// ContinueActions applies a worker's decision and runs the remaining actions. r must equal the request that was passed to Admit.
// The result has the same meaning as Admit's.
func (p *Proxy) ContinueActions(x *Exchange, r *route.Request, d *Decision) *Refusal {
	s := x.actions
	s.awaits = nil
	s.q.Parts = r
	if f := d.result(&s.q); f != nil {
		if f == Undecided { // the action has queued another task
			s.copyStrings()
		}
		return f
	}
	return s.runSteps()
}

// AwaitDecisions blocks until all actions of an Undecided exchange have run. If ctx ends first, it returns the context's
// cause.
func (p *Proxy) AwaitDecisions(ctx context.Context, x *Exchange, r *route.Request) (*Refusal, error) {
	for {
		done := make(chan *Decision, 1)
		if f := p.Decide(x, func(d *Decision) { done <- d }); f != nil {
			return f, nil
		}
		select {
		case d := <-done:
			if f := p.ContinueActions(x, r, d); f != Undecided {
				return f, nil
			}
		case <-ctx.Done():
			x.CancelDecision()
			return nil, context.Cause(ctx)
		}
	}
}

// CancelDecision cancels the pending decision, if there is one.
func (x *Exchange) CancelDecision() {
	if s := x.actions; s != nil && s.awaits != nil {
		s.awaits.workers.drop(s.awaits)
		s.awaits = nil
	}
}

// workers is a bounded pool of goroutines that run the tasks of slow actions. Its queue is fair: a client that sends
// many requests delays only its own requests.
type workers struct {
	limit int                            // maximum number of goroutines
	fail  func(reason any, stack []byte) // called when a task panics

	mu      sync.Mutex // guards the fields below
	running int
	queue   []*Decision    // pending decisions in the order in which they will run (by Decision.turn)
	waiting map[string]int // number of queued decisions per client
	turns   [2]uint64      // queue position of the last task started, for normal and for low priority
	order   overload.Order
	closed  bool
	wg      sync.WaitGroup
}

func newWorkers(most int, fail func(any, []byte)) *workers {
	return &workers{limit: most, fail: fail, waiting: map[string]int{}, turns: [2]uint64{0, lowPriority}}
}

// computeWorkers returns the number of workers for CPU-bound tasks. It leaves half of the CPUs to the event loops.
func computeWorkers() int { return max(runtime.GOMAXPROCS(0)/2, 1) }

// add queues a decision and reports whether it was accepted. If the queue is full, the decision that would run last is
// rejected, which normally belongs to the client with the most queued requests.
func (s *workers) add(d *Decision) bool {
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.since = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	d.turn = s.turns[d.turn/lowPriority] + uint64(s.waiting[d.client]) + 1
	if n := len(s.queue); n >= maxUndecided {
		s.order.Lost(d.since)
		last := s.queue[n-1]
		if last.turn <= d.turn {
			return false
		}
		s.remove(n - 1)
		last.end(refuseBusy)
	}
	i, _ := slices.BinarySearchFunc(s.queue, d.turn+1, func(d *Decision, turn uint64) int { return cmp.Compare(d.turn, turn) })
	s.queue = slices.Insert(s.queue, i, d)
	s.waiting[d.client]++
	d.delayed = s.running == s.limit
	if !d.delayed {
		s.running++
		s.wg.Go(s.run)
	}
	return true
}

// drop cancels a decision whose request has stopped waiting.
func (s *workers) drop(d *Decision) {
	d.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.queue, d); i >= 0 {
		s.remove(i)
	}
	if d.delayed {
		s.order.Lost(time.Now())
	}
}

// remove removes and returns the decision at index i of the queue. The caller must hold mu.
func (s *workers) remove(i int) *Decision {
	d := s.queue[i]
	s.queue = slices.Delete(s.queue, i, i+1)
	if s.waiting[d.client]--; s.waiting[d.client] == 0 {
		delete(s.waiting, d.client)
	}
	return d
}

// next dequeues the next decision. If the queue is empty it returns nil, and the calling worker must exit.
func (s *workers) next() *Decision {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.expire(now)
	if len(s.queue) == 0 {
		s.running--
		return nil
	}
	s.order.Started(now)
	if s.order.NewestFirst(now) {
		return s.remove(s.newest())
	}
	d := s.remove(0)
	last := &s.turns[d.turn/lowPriority]
	*last = max(*last, d.turn)
	return d
}

// expire rejects the decisions that have waited for too long. The caller must hold mu.
func (s *workers) expire(now time.Time) {
	for i, d := range slices.Backward(s.queue) {
		if now.Sub(d.since) > overload.MaxWait {
			s.order.Lost(now)
			s.remove(i).end(refuseBusy)
		}
	}
}

// newest returns the index of the newest decision among the clients that have the fewest queued. Low-priority decisions
// still go last. The queue must not be empty, and the caller must hold mu.
func (s *workers) newest() int {
	best := 0
	fewest := s.waiting[s.queue[0].client]
	for i, d := range s.queue {
		if d.turn/lowPriority > s.queue[0].turn/lowPriority {
			break
		}
		queued := s.waiting[d.client]
		if queued < fewest || queued == fewest && d.since.After(s.queue[best].since) {
			best = i
			fewest = queued
		}
	}
	return best
}

func (s *workers) run() {
	for d := s.next(); d != nil; d = s.next() {
		d.result = s.do(d)
		d.cancel()
		d.done(d)
	}
}

// do runs a task. If the task panics, the request is rejected.
func (s *workers) do(d *Decision) (result action.Result) {
	defer func() {
		if reason := recover(); reason != nil {
			s.fail(reason, debug.Stack())
			result = action.Respond(errorAction)
		}
	}()
	return d.task(d.ctx)
}

// end completes a decision with the response f, without running its task.
func (d *Decision) end(f *Refusal) {
	d.result = action.Respond(f)
	d.cancel()
	d.done(d)
}

// close cancels the queued tasks and waits for the running tasks.
func (s *workers) close() {
	s.mu.Lock()
	s.closed = true
	for len(s.queue) > 0 {
		s.remove(0).cancel()
	}
	s.mu.Unlock()
	s.wg.Wait()
}
