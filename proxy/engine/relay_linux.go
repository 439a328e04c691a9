package engine

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// setKeepAlive enables TCP keep-alive on a socket.
func setKeepAlive(fd int32, cfg net.KeepAliveConfig) {
	seconds := func(d time.Duration) int { return max(int(d/time.Second), 1) }
	// Set TCP_KEEPIDLE last. If keep-alive is already on, the kernel takes into account how long the connection has
	// been idle.
	for _, o := range [...][3]int{
		{syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1},
		{syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL, seconds(cfg.Interval)},
		{syscall.IPPROTO_TCP, syscall.TCP_KEEPCNT, cfg.Count},
		{syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE, seconds(cfg.Idle)},
	} {
		_ = syscall.SetsockoptInt(int(fd), o[0], o[1], o[2]) // on failure, the next write or the idle timeout still detects a dead peer
	}
}

// unackedBytes returns the number of bytes in a socket's send buffer, or 0 if the number is unknown.
func unackedBytes(fd int32) int {
	n, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
	if err != nil {
		return 0
	}
	return n
}
