// Package guard kills a node that was suspended by SIGSTOP or Ctrl-Z.
//
// The kernel keeps accepting connections for a suspended process, so clients hang until their own timeouts. Once the
// process is killed, the kernel resets the connections, and clients reconnect to another node. A suspended process
// cannot kill itself, so a child process does it, started as `lbnode guard PID`. The child checks only its parent's
// process state, so it never kills a node that is merely slow. It exits when its parent does.
//
// A node starts a guard if it can hold virtual IPs. On systems other than Linux, Start does nothing.
package guard

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"
)

// After is how long a node may be suspended before it is killed. It is shorter than a virtual IP's lease, so the kernel
// can still reset the connections while the address is on this host.
const After = 300 * time.Millisecond

// pollInterval is how often the child checks its parent's state.
const pollInterval = 50 * time.Millisecond

// Config configures [Start].
type Config struct {
	// Command is the path and arguments of the guard process. The node's PID is appended.
	Command []string
	Logger  *slog.Logger
}

// watch tracks how long a process has been suspended.
type watch struct {
	stopped bool
	since   time.Duration
}

// observe records the process state from /proc/PID/stat and reports whether to kill the process. A process that is
// waiting for the CPU, a disk or a debugger does not count as suspended.
func (w *watch) observe(now time.Duration, state byte) (kill bool) {
	if state != 'T' {
		w.stopped = false
		return false
	}
	if !w.stopped {
		w.stopped, w.since = true, now
	}
	return now-w.since >= After
}

// parent parses the argument of `lbnode guard` and verifies that it is the parent's PID. This rejects manual
// invocations.
func parent(args []string) (int, error) {
	if len(args) == 1 {
		if pid, err := strconv.Atoi(args[0]); err == nil && pid == os.Getppid() && pid > 1 {
			return pid, nil
		}
	}
	return 0, fmt.Errorf("the guard command is started automatically by a node and cannot be run by hand")
}
