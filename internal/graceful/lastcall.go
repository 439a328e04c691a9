// Package graceful ends listening sockets without a reset for anybody. The kernel resets all those whom it has let in, and nobody has accepted,
// when a listener is closed. So the engine calls [StopAccepting], keeps accepting for a while, and then closes the listener.
package graceful

import (
	"errors"
	"net"
	"syscall"
)

// StopAccepting has a listener let nobody in but those who are connecting already; others are refused. Where the system cannot do that, the
// listener is closed at once.
//
// Those who are connecting to a socket that another process has too are left to it.
func StopAccepting(ln net.Listener) {
	if s, ok := ln.(interface{ Shared() bool }); ok && s.Shared() {
		ln.Close()
		return
	}
	err := errors.ErrUnsupported
	if sc, ok := ln.(syscall.Conn); ok {
		if rc, rerr := sc.SyscallConn(); rerr == nil {
			_ = rc.Control(func(fd uintptr) { err = StopAcceptingFD(int(fd)) })
		}
	}
	if err != nil {
		ln.Close()
	}
}
