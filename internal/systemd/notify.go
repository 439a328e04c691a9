// Package systemd sends status notifications to the service manager, like sd_notify(3).
package systemd

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"time"
)

// States for Notify.
const (
	Ready    = "READY=1"
	Stopping = "STOPPING=1"
	// WatchdogOff turns the watchdog off until the next [Alive].
	WatchdogOff = "WATCHDOG_USEC=0"
)

// WatchdogTimeout returns the unit's WatchdogSec, or 0 if it has none. Unlike sd_watchdog_enabled(3), it ignores
// WATCHDOG_PID, which still names the first process after an in-place upgrade.
func WatchdogTimeout() time.Duration {
	usec, err := strconv.ParseUint(os.Getenv("WATCHDOG_USEC"), 10, 52)
	if err != nil {
		return 0
	}
	return time.Duration(usec) * time.Microsecond
}

// Alive returns the notification that turns the watchdog on and restarts its timeout.
func Alive(timeout time.Duration) string {
	return fmt.Sprintf("WATCHDOG_USEC=%d\nWATCHDOG=1", timeout.Microseconds())
}

// MainPID returns the notification that makes pid the service's main process.
func MainPID(pid int) string { return "MAINPID=" + strconv.Itoa(pid) }

// Supervised reports whether a service manager expects notifications from this process.
func Supervised() bool { return os.Getenv("NOTIFY_SOCKET") != "" }

// Notify sends newline-separated states to the service manager. It does nothing if the process was not started by one.
func Notify(states string) error {
	return notify(os.Getenv("NOTIFY_SOCKET"), states)
}

func notify(socket, states string) error {
	if socket == "" {
		return nil
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"}) // a leading "@" selects the abstract socket namespace
	if err != nil {
		return fmt.Errorf("notify the service manager: %w", err)
	}
	defer c.Close()
	if _, err := c.Write([]byte(states)); err != nil {
		return fmt.Errorf("notify the service manager: %w", err)
	}
	return nil
}
