//go:build unix

package quic

import (
	"net"
	"syscall"
)

// receiveBuffer returns the size of a socket's receive buffer, and whether the size is known.
func receiveBuffer(conn *net.UDPConn) (size int, ok bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, false
	}
	controlErr := raw.Control(func(fd uintptr) { size, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF) })
	return size, controlErr == nil && err == nil
}
