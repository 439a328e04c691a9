//go:build linux || darwin || freebsd

package listen

import (
	"os"

	"golang.org/x/sys/unix"
)

// sharePort sets or clears SO_REUSEPORT. Unlike SO_REUSEADDR, the option lets only sockets of the same user share a port.
func sharePort(fd uintptr, on bool) error {
	value := 0
	if on {
		value = 1
	}
	return os.NewSyscallError("setsockopt", unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, value))
}
