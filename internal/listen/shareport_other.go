//go:build !linux && !darwin && !freebsd

package listen

// sharePort does nothing, so the system's default rules decide whether two sockets can share a port.
func sharePort(uintptr, bool) error { return nil }
