package recent

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy"
)

const (
	// maxTails is the number of tails that a node serves at once. A tail runs on every node, so this is also the limit
	// for the cluster.
	maxTails = 32
	// tailBuffer is the number of requests that a tail holds between two queries.
	tailBuffer = 256
	// tailLease is how long a tail runs without a query. It ends the tails of a node that has crashed.
	tailLease = 30 * time.Second
)

// tail buffers the live requests that match a filter.
type tail struct {
	id      string
	filter  Filter
	buffer  chan *proxy.Entry
	dropped atomic.Uint64
	lease   *time.Timer
}

// Tailed implements proxy.RequestLog.
func (l *Log) Tailed() bool { return l.tails.Load() != nil }

func (l *Log) runningTails() []*tail {
	if tails := l.tails.Load(); tails != nil {
		return *tails
	}
	return nil
}

// tailWants reports whether a tail may need the complete entry. If all matching tails are full, it counts the request
// as dropped, so that the entry is never built.
func (l *Log) tailWants(e *proxy.Entry) bool {
	var buf [maxTails]*tail
	full := buf[:0]
	for _, t := range l.runningTails() {
		if !t.filter.matchesOutcome(e) {
			continue
		}
		if len(t.buffer) < cap(t.buffer) || t.filter.needsHeaders() {
			return true
		}
		full = append(full, t)
	}
	for _, t := range full {
		t.dropped.Add(1)
	}
	return false
}

// Publish implements proxy.RequestLog.
func (l *Log) Publish(e proxy.Entry) {
	var shared *proxy.Entry
	for _, t := range l.runningTails() {
		if !t.filter.matches(&e) {
			continue
		}
		if shared == nil {
			shared = shortened(e)
		}
		select {
		case t.buffer <- shared:
		default:
			t.dropped.Add(1)
		}
	}
}

// take empties the buffer. It returns the buffered requests and the number of requests dropped since the previous call.
func (t *tail) take() (entries []*proxy.Entry, dropped uint64) {
	for range len(t.buffer) {
		select {
		case e := <-t.buffer:
			entries = append(entries, e)
		default: // a concurrent query has emptied the buffer
		}
	}
	return entries, t.dropped.Swap(0)
}

// renewTail extends the lease of a tail, or starts the tail if it is not running.
func (l *Log) renewTail(id string, f Filter) (t *tail, started bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	tails := l.runningTails()
	if i := slices.IndexFunc(tails, func(t *tail) bool { return t.id == id }); i >= 0 {
		tails[i].lease.Reset(tailLease)
		return tails[i], false, nil
	}
	if len(tails) >= maxTails {
		return nil, false, ErrTooManyTails
	}
	t = &tail{id: id, filter: f, buffer: make(chan *proxy.Entry, tailBuffer), lease: time.AfterFunc(tailLease, func() { l.endTail(id) })}
	l.tails.Store(new(append(slices.Clip(tails), t)))
	return t, true, nil
}

// endTail stops a tail. It does nothing if the tail is not running.
func (l *Log) endTail(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var rest []*tail
	for _, t := range l.runningTails() {
		if t.id == id {
			t.lease.Stop()
		} else {
			rest = append(rest, t)
		}
	}
	if rest == nil {
		l.tails.Store(nil)
		return
	}
	l.tails.Store(&rest)
}
