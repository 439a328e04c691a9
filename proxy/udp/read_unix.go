//go:build unix

package udp

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
)

var buffers = sync.Pool{New: func() any { return new([maxDatagram]byte) }}

// readEach calls deliver for each datagram from conn until a read fails. It holds no buffer while it waits, so that
// idle sessions use little memory. deliver must not retain the datagram.
func readEach(conn *net.UDPConn, deliver func([]byte)) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var readErr error
	read := func(fd uintptr) (done bool) {
		buf := buffers.Get().(*[maxDatagram]byte)
		defer buffers.Put(buf)
		var n int
		if n, readErr = syscall.Read(int(fd), buf[:]); readErr == nil {
			deliver(buf[:n])
		}
		return !errors.Is(readErr, syscall.EAGAIN)
	}
	for {
		if err := raw.Read(read); err != nil {
			return err
		}
		if readErr != nil && !errors.Is(readErr, syscall.EINTR) {
			return os.NewSyscallError("read", readErr)
		}
	}
}
