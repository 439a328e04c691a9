//go:build linux

package main

import (
	"slices"
	"sync"
	"time"
)

// A troubleKind is a kind of deliberate disruption. Each kind excuses certain client failures.
type troubleKind int

const (
	// Of a node.
	nodeFailing   troubleKind = 1 << iota // it is dead, frozen, starved, or cut off from clients or backends
	nodeApart                             // it serves, but may miss changes
	nodeStopping                          // it is restarted in an orderly way
	nodeDrained                           // its virtual IPs move
	nodeReloading                         // its process is replaced
	badSettings                           // its settings file is wrong

	// Of a backend, a directory or a service.
	broken
	restarting // it is back within the time for which requests wait
	closing    // its connections are closed at a deadline
	gone       // it was shut down after lbnode called it idle
	unchecked  // a restore has brought it back, and it has yet to pass its check
	outdated   // a node has the previous release of the lane's files

	// Of a virtual IP, a lane's guest, or the cluster.
	moving
	blocked
	crowded   // the lane's requests wait in a queue
	lockedOut // a provider's claims fit no rule
	rekeying
	loggingOut // all sessions of the company login end, or may do so
	electing

	// stalled means that this machine did not run the test for a moment, and so probably not the nodes either.
	stalled

	nodeFault = nodeFailing | nodeApart
)

// A trouble lasts from one time until another.
type trouble struct {
	kind    troubleKind
	subject string
	from    time.Time
	until   time.Time // zero while it lasts
}

// troubles is the record of all troubles. It is safe for concurrent use.
type troubles struct {
	mu  sync.Mutex
	all []*trouble
}

// begin records a trouble. Its effects may outlast the call of end by the given time.
func (t *troubles) begin(kind troubleKind, subject string) (end func(after time.Duration)) {
	return t.beginAt(kind, subject, time.Now())
}

func (t *troubles) beginAt(kind troubleKind, subject string, from time.Time) (end func(after time.Duration)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	one := &trouble{kind: kind, subject: subject, from: from}
	t.all = append(t.all, one)
	return func(after time.Duration) {
		t.mu.Lock()
		defer t.mu.Unlock()
		one.until = time.Now().Add(after)
	}
}

// A span is a period of time.
type span struct{ from, to time.Time }

// since returns the span from a time until now.
func since(from time.Time) span { return span{from, time.Now()} }

// last returns the span of the given length that ends now.
func last(length time.Duration) span { return since(time.Now().Add(-length)) }

// ever returns the span of the whole plan so far.
func ever() span { return since(time.Time{}) }

// during returns the troubles of some kinds that overlap a span. Without subjects, it returns those of all subjects.
func (t *troubles) during(s span, kinds troubleKind, subjects ...string) (found []trouble) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, one := range t.all {
		overlaps := !one.from.After(s.to) && (one.until.IsZero() || !one.until.Before(s.from))
		if overlaps && one.kind&kinds != 0 && (len(subjects) == 0 || slices.Contains(subjects, one.subject)) {
			found = append(found, *one)
		}
	}
	return found
}

// any reports whether [troubles.during] finds a trouble.
func (t *troubles) any(s span, kinds troubleKind, subjects ...string) bool {
	return len(t.during(s, kinds, subjects...)) > 0
}

// end ends the lasting troubles of some subjects. Their effects may outlast the call by the given time.
func (t *troubles) end(kind troubleKind, after time.Duration, subjects ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, one := range t.all {
		if one.kind == kind && one.until.IsZero() && slices.Contains(subjects, one.subject) {
			one.until = time.Now().Add(after)
		}
	}
}
