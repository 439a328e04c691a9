package disk

import (
	"sync"
	"sync/atomic"
	"time"
)

// FaultKind classifies a [Fault]. A higher value is more severe.
type FaultKind int

// The kinds of faults.
const (
	Stalled FaultKind = iota + 1 // a write has not returned in time
	Failing                      // a write has failed and is being retried
	Damaged                      // the log or a snapshot cannot be read; the store is never used again
)

// Fault describes why a [Store] cannot store anything at the moment.
type Fault struct {
	Kind  FaultKind
	Err   error
	Since time.Time
}

// faults tracks the operations that are stalled or failing.
type faults struct {
	onChange func() // called when the store gets a fault, another kind of fault, or none; may be nil

	worst atomic.Pointer[Fault]

	mu  sync.Mutex
	ops map[*operation]Fault
}

// operation identifies one call to the store.
type operation struct{ name string }

// set records the fault of an operation, unless the operation already has a more severe one.
func (f *faults) set(op *operation, kind FaultKind, err error) {
	f.change(func() {
		if kind >= f.ops[op].Kind {
			f.ops[op] = Fault{Kind: kind, Err: err}
		}
	})
}

func (f *faults) clear(op *operation) { f.change(func() { delete(f.ops, op) }) }

func (f *faults) change(edit func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ops == nil {
		f.ops = make(map[*operation]Fault)
	}
	edit()
	var next *Fault
	for _, each := range f.ops {
		if next == nil || each.Kind > next.Kind {
			next = &each
		}
	}
	was := f.worst.Load()
	if next != nil {
		if next.Since = time.Now(); was != nil {
			next.Since = was.Since
		}
	}
	f.worst.Store(next)
	if f.onChange != nil && was != next && (was == nil || next == nil || was.Kind != next.Kind) {
		f.onChange()
	}
}

// stallTicks is the number of timer ticks after which a write counts as stalled. Counting ticks instead of elapsed time
// avoids a false alarm when the process is suspended during a write, because only one tick fires on resume.
const stallTicks = 8

// watch calls stalled unless stop is called within limit, and stop reports whether it did. A limit of 0 disables the
// watchdog.
func watch(limit time.Duration, stalled func()) (stop func() bool) {
	if limit == 0 {
		return func() bool { return false }
	}
	var mu sync.Mutex
	var timer *time.Timer
	ticks, done := 0, false
	tick := func() {
		mu.Lock()
		defer mu.Unlock()
		if done {
			return
		}
		if ticks++; ticks == stallTicks {
			stalled()
			return
		}
		timer.Reset(limit / stallTicks)
	}
	mu.Lock()
	timer = time.AfterFunc(limit/stallTicks, tick)
	mu.Unlock()
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		done = true
		timer.Stop()
		return ticks == stallTicks
	}
}
