// Package waitline holds the requests that wait for a pool, whether max_connections or the overload protection supplies
// the slots. All times are readings of one monotonic clock.
package waitline

import (
	"iter"
	"time"
)

// Line holds waiting requests. The zero value is empty. It is not safe for concurrent use.
type Line[T any] struct {
	// FIFO makes the line serve the oldest request first even while clients give up.
	FIFO bool

	first, last *Place[T]
	patience    patience
}

// Place is the position of a request in a [Line]. It is a part of the request, so waiting allocates nothing.
type Place[T any] struct {
	Request T
	Since   time.Duration

	prev, next *Place[T]
	queued     bool
}

// Oldest returns the request that has waited longest, or nil.
func (l *Line[T]) Oldest() *Place[T] { return l.first }

// Add puts a request at the end of the line.
func (l *Line[T]) Add(p *Place[T], request T, now time.Duration) {
	*p = Place[T]{Request: request, Since: now, prev: l.last, queued: true}
	if l.last == nil {
		l.first = p
	} else {
		l.last.next = p
	}
	l.last = p
}

// Remove takes a request out of the line, and reports whether it was there.
func (l *Line[T]) Remove(p *Place[T]) bool {
	if !p.queued {
		return false
	}
	if p.prev == nil {
		l.first = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		l.last = p.prev
	} else {
		p.next.prev = p.prev
	}
	*p = Place[T]{}
	return true
}

// Serve takes a request that has got a slot out of the line.
func (l *Line[T]) Serve(p *Place[T]) {
	l.Remove(p)
	l.patience.noteDispatched()
}

// GaveUp records that a request that was in the line has ended without a response, after the given time.
func (l *Line[T]) GaveUp(waited, now time.Duration) { l.patience.noteGaveUp(waited, now) }

// All yields the requests, the oldest first. The caller must stop after it removes one.
func (l *Line[T]) All(yield func(T) bool) {
	for p := l.first; p != nil && yield(p.Request); p = p.next {
	}
}

// InOrder yields the requests in the order in which to serve them. That is oldest first, unless the oldest would probably
// leave before its response arrives. The newest then go first. The caller must stop after it removes a request.
func (l *Line[T]) InOrder(now time.Duration) iter.Seq[T] {
	return func(yield func(T) bool) {
		if !l.FIFO && l.first != nil && l.patience.runsOut(now-l.first.Since, now) {
			for p := l.last; p != nil && yield(p.Request); p = p.prev {
			}
			return
		}
		l.All(yield)
	}
}
