// Package bubble runs tests in the fake time of testing/synctest, safely under the race detector. Only tests use it.
//
// Go 1.26 gives all timers of a bubble one context of the race detector. When two processors fire such timers at the same
// time, they corrupt it, and the test binary dies with "ThreadSanitizer: CHECK failed" (golang/go#78156). So a binary with
// the race detector has one processor while any bubble runs. Races are found all the same: the detector looks at
// synchronisation, not at what happens to run at once.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// procs is the process's, as GOMAXPROCS is.
var procs struct {
	sync.Mutex
	bubbles int // that run now
	before  int // GOMAXPROCS before the first of them
}

// Test is synctest.Test.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		enter()
		defer leave()
	}
	synctest.Test(t, f)
}

func enter() {
	procs.Lock()
	defer procs.Unlock()
	if procs.bubbles++; procs.bubbles == 1 {
		procs.before = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	procs.Lock()
	defer procs.Unlock()
	if procs.bubbles--; procs.bubbles == 0 {
		runtime.GOMAXPROCS(procs.before)
	}
}
