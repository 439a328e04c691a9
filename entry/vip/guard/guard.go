// Package guard ends a node that somebody has stopped, by SIGSTOP or Ctrl-Z, while clients connect to it.
//
// The kernel goes on accepting connections for a stopped process, whose clients then wait for their own timeouts. Once
// the process is killed, the kernel resets them, and they find another node. A process cannot do that for itself: a
// child does, which is the same program as `lbnode guard PID`. The child looks at its parent's state and at nothing
// else, so that no load makes it kill a node that is merely slow. It ends with its parent.
//
// A node starts one when it can hold virtual addresses. Linux only: elsewhere Start does nothing.
package guard

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"
)

// After is how long a node is stopped before it is killed. That leaves enough of the shortest lease of its addresses
// for the kernel to reset the connections while packets still come here.
const After = 300 * time.Millisecond

// lookEvery is how often the child looks.
const lookEvery = 50 * time.Millisecond

// Config is what a Guard needs.
type Config struct {
	// Command starts this program's guard: its path and arguments, to which the process id is added.
	Command []string
	Logger  *slog.Logger
}

// watch decides from what it sees of a process.
type watch struct {
	stopped bool
	since   time.Duration
}

// see is told the state of the process at a moment, as in /proc/PID/stat, and says whether to kill it. A process that
// waits for the processor, a disk or a debugger is not stopped.
func (w *watch) see(now time.Duration, state byte) (kill bool) {
	if state != 'T' {
		w.stopped = false
		return false
	}
	if !w.stopped {
		w.stopped, w.since = true, now
	}
	return now-w.since >= After
}

// parent checks that the argument of `lbnode guard` is the process that has started it. Else a person has typed it.
func parent(args []string) (int, error) {
	if len(args) == 1 {
		if pid, err := strconv.Atoi(args[0]); err == nil && pid == os.Getppid() && pid > 1 {
			return pid, nil
		}
	}
	return 0, fmt.Errorf("guard is started by a node, for itself; there is nothing to start by hand")
}
