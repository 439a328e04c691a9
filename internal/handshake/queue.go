package handshake

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/overload"
)

const (
	// checkInterval is how often a queued handshake checks whether its client has left. While the newest handshakes go
	// first, the abandoned ones would otherwise keep their sockets and memory.
	checkInterval = 2 * time.Second
	// shortWait is the longest wait that cannot be the reason why a client gives up.
	shortWait = 100 * time.Millisecond
	// answerTime is the time after its turn in which a client that is still there completes its handshake.
	answerTime = time.Second
)

// queue is a semaphore for new handshakes. It serves the waiting ones in the order that package overload advises.
type queue struct {
	places int64        // maximum number of handshakes that hold the semaphore
	taken  atomic.Int64 // number of handshakes that hold it; written only while mu is held

	mu        sync.Mutex // guards the fields below
	waiting   list.List  // of chan struct{}, the oldest first; closing the channel passes the semaphore on
	order     overload.Order
	refused   uint64
	refusedAt time.Time
}

// client describes the client of a new handshake to the queue.
type client struct {
	maxWait time.Duration
	// gone reports whether the client is known to have disconnected.
	gone func() bool
	// answered reports whether the client has responded to the server's part of the handshake. It is called from another
	// goroutine. This check finds the clients that leave during their turn, or without closing their connection.
	answered func() bool
}

// enter waits until a new handshake may compete for the CPU. On success, the caller must call leave.
func (q *queue) enter(ctx context.Context, c client) error {
	joined := time.Now()
	turn := q.join(joined)
	if turn == nil {
		return nil
	}
	if err := q.await(ctx, turn, c); err != nil {
		return err
	}
	delayed := time.Since(joined) > shortWait
	if c.gone() {
		if delayed {
			q.count((*overload.Order).Lost)
		}
		q.leave()
		return errClientGone
	}
	q.count((*overload.Order).Started)
	if delayed {
		time.AfterFunc(answerTime, func() {
			if !c.answered() {
				q.count((*overload.Order).Lost)
			}
		})
	}
	return nil
}

// join takes the semaphore and returns nil if it is free. Otherwise it returns the handshake's place in the queue.
func (q *queue) join(now time.Time) *list.Element {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.taken.Load() == q.places {
		return q.waiting.PushBack(make(chan struct{}))
	}
	q.taken.Add(1)
	q.order.Started(now)
	return nil
}

func signalOf(turn *list.Element) chan struct{} {
	signal, _ := turn.Value.(chan struct{})
	return signal
}

// await waits until the handshake holds the semaphore. If it returns an error, the handshake has left the queue.
func (q *queue) await(ctx context.Context, turn *list.Element, c client) error {
	deadline := time.Now().Add(c.maxWait)
	check := time.NewTimer(min(checkInterval, c.maxWait))
	defer check.Stop()
	for {
		select {
		case <-signalOf(turn):
			return nil
		case <-ctx.Done():
			q.cancel(turn)
			return ctx.Err()
		case <-check.C:
		}
		left := time.Until(deadline)
		switch {
		case c.gone():
			q.cancel(turn)
			return q.lose(errClientGone)
		case left <= 0:
			q.cancel(turn)
			return q.lose(ErrOverloaded)
		}
		check.Reset(min(checkInterval, left))
	}
}

// cancel removes a handshake from the queue. If its turn has just come, the next handshake gets it.
func (q *queue) cancel(turn *list.Element) {
	q.mu.Lock()
	defer q.mu.Unlock()
	select {
	case <-signalOf(turn):
		q.passOn()
	default:
		q.waiting.Remove(turn)
	}
}

// lose counts a handshake that never got its turn, and returns its error. A client that gave up while newer ones went
// first counts as refused.
func (q *queue) lose(why error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	q.order.Lost(now)
	if why == errClientGone && !q.order.NewestFirst(now) {
		return why
	}
	q.refused++
	q.refusedAt = now
	return ErrOverloaded
}

// refuses reports whether a new handshake should be refused at once, and counts it as refused if so.
func (q *queue) refuses() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if q.waiting.Len() == 0 || !q.order.Full(now) {
		return false
	}
	q.order.Lost(now)
	q.refused++
	q.refusedAt = now
	return true
}

// count calls a counting method of the queue's order.
func (q *queue) count(method func(*overload.Order, time.Time)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	method(&q.order, time.Now())
}

// leave releases the semaphore.
func (q *queue) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.passOn()
}

// passOn gives the semaphore to the next handshake, if one is waiting. The caller holds q.mu.
func (q *queue) passOn() {
	next := q.waiting.Front()
	if next == nil {
		q.taken.Add(-1)
		return
	}
	if q.order.NewestFirst(time.Now()) {
		next = q.waiting.Back()
	}
	q.waiting.Remove(next)
	close(signalOf(next))
}

// refusals returns the number of refused handshakes, and the time of the last refusal.
func (q *queue) refusals() (count uint64, last time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.refused, q.refusedAt
}
