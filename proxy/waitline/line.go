// Package waitline holds the requests that wait for a pool, whether max_connections or the overload protection supplies
// the slots. All times are readings of one monotonic clock.
package waitline

import (
	"iter"
	"time"
)

// Line holds waiting requests. The zero value is empty. It is not safe for concurrent use.
type Line[T any] struct{ first, last *Place[T] }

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

// All yields the requests, the oldest or the newest first. The caller must stop after it removes one.
func (l *Line[T]) All(newestFirst bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		if newestFirst {
			for p := l.last; p != nil && yield(p.Request); p = p.prev {
			}
			return
		}
		for p := l.first; p != nil && yield(p.Request); p = p.next {
		}
	}
}
