package engine

import (
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"unsafe"

	"github.com/lbnode/lbnode/internal/proxymark"
)

// This file uses raw system calls only for operations that cannot block, because a raw call does not release the
// goroutine's scheduler processor (P).

const (
	epollET      = 1 << 31
	socketEvents = syscall.EPOLLIN | syscall.EPOLLOUT | syscall.EPOLLRDHUP | epollET
	msgPeek      = syscall.MSG_PEEK
	msgMore      = syscall.MSG_MORE
	soReusePort  = 15
	soMemInfo    = 55
)

func recv(fd int32, b []byte, flags uintptr) (int, syscall.Errno) {
	for {
		n, _, e := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
		switch e {
		case 0:
			return int(n), 0
		case syscall.EINTR:
		default:
			return 0, e
		}
	}
}

func send(fd int32, b []byte, flags uintptr) (int, syscall.Errno) {
	for {
		n, _, e := syscall.RawSyscall6(syscall.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags|syscall.MSG_NOSIGNAL, 0, 0)
		switch e {
		case 0:
			return int(n), 0
		case syscall.EINTR:
		default:
			return 0, e
		}
	}
}

func accept(fd int32, sa *syscall.RawSockaddrAny) (int32, syscall.Errno) {
	n := uint32(unsafe.Sizeof(*sa))
	r, _, e := syscall.RawSyscall6(syscall.SYS_ACCEPT4, uintptr(fd), uintptr(unsafe.Pointer(sa)), uintptr(unsafe.Pointer(&n)), syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0, 0)
	return int32(r), e
}

func closeFD(fd int32) { syscall.RawSyscall(syscall.SYS_CLOSE, uintptr(fd), 0, 0) }

func shutdownWrite(fd int32) {
	syscall.RawSyscall(syscall.SYS_SHUTDOWN, uintptr(fd), syscall.SHUT_WR, 0)
}

// resetOnClose makes the kernel send RST instead of FIN.
func resetOnClose(fd int32) {
	// This fails only if the socket is already broken.
	_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
}

func noDelay(fd int32) {
	_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1) // a failure only adds latency
}

// probePeer enables TCP keep-alive probes every 10 s, to detect a half-closed peer that is gone. A Linux peer drops a
// closed socket after a minute, and then replies with RST.
func probePeer(fd int32) {
	for _, o := range [...][3]int{
		{syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE, 10}, {syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL, 10}, {syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1},
	} {
		_ = syscall.SetsockoptInt(int(fd), o[0], o[1], o[2]) // on failure, the next write still detects a closed peer
	}
}

// connectError returns the result of a non-blocking connect, given the epoll events that reported its completion.
func connectError(fd int32, events uint32) syscall.Errno {
	if events&(evErr|evHup) == 0 {
		return 0
	}
	v, err := syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_ERROR)
	if err != nil {
		return syscall.EIO
	}
	return syscall.Errno(v)
}

// epollAdd registers fd with epoll. Its events carry idx and gen.
func epollAdd(ep, fd, idx int32, gen uint32, events uint32) syscall.Errno {
	ev := syscall.EpollEvent{Events: events, Fd: idx, Pad: int32(gen)}
	_, _, e := syscall.RawSyscall6(syscall.SYS_EPOLL_CTL, uintptr(ep), syscall.EPOLL_CTL_ADD, uintptr(fd), uintptr(unsafe.Pointer(&ev)), 0, 0)
	return e
}

func epollDel(ep, fd int32) {
	syscall.RawSyscall6(syscall.SYS_EPOLL_CTL, uintptr(ep), syscall.EPOLL_CTL_DEL, uintptr(fd), 0, 0, 0)
}

// epollPoll returns the number of pending events, without blocking.
func epollPoll(ep int32, evs []syscall.EpollEvent) int {
	n, _, e := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(ep), uintptr(unsafe.Pointer(unsafe.SliceData(evs))), uintptr(len(evs)), 0, 0, 0)
	if e != 0 {
		return 0
	}
	return int(n)
}

// epollWait waits for events.
func epollWait(ep int32, evs []syscall.EpollEvent) int {
	n, err := syscall.EpollWait(int(ep), evs, -1)
	if err != nil {
		return 0 // interrupted by a signal
	}
	return n
}

// socketAddrs returns the remote and local addresses of a socket. An unknown address is the zero value.
func socketAddrs(fd int32) (peer, local netip.AddrPort) {
	return socketName(syscall.SYS_GETPEERNAME, fd), socketLocalAddr(fd)
}

// socketLocalAddr returns the local address of a socket, or the zero value if the address is unknown.
func socketLocalAddr(fd int32) netip.AddrPort { return socketName(syscall.SYS_GETSOCKNAME, fd) }

// socketName calls getpeername or getsockname. It returns the zero value if the call fails.
func socketName(call uintptr, fd int32) netip.AddrPort {
	var sa syscall.RawSockaddrAny
	n := uint32(unsafe.Sizeof(sa))
	if _, _, e := syscall.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(&sa)), uintptr(unsafe.Pointer(&n))); e != 0 {
		return netip.AddrPort{}
	}
	return addrPort(&sa)
}

func addrPort(sa *syscall.RawSockaddrAny) netip.AddrPort {
	swap := func(p uint16) uint16 { return p<<8 | p>>8 }
	switch sa.Addr.Family {
	case syscall.AF_INET:
		s := (*syscall.RawSockaddrInet4)(unsafe.Pointer(sa))
		return netip.AddrPortFrom(netip.AddrFrom4(s.Addr), swap(s.Port))
	case syscall.AF_INET6:
		s := (*syscall.RawSockaddrInet6)(unsafe.Pointer(sa))
		return netip.AddrPortFrom(netip.AddrFrom16(s.Addr).Unmap(), swap(s.Port))
	}
	return netip.AddrPort{}
}

// dialFD starts a non-blocking connect.
func dialFD(addr netip.AddrPort) (int32, error) {
	family := syscall.AF_INET
	if addr.Addr().Is6() {
		family = syscall.AF_INET6
	}
	r, _, errno := syscall.RawSyscall(syscall.SYS_SOCKET, uintptr(family), syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if errno != 0 {
		return -1, fmt.Errorf("socket: %w", errno)
	}
	fd := int32(r)
	noDelay(fd)
	if err := proxymark.Socket(r, addr.Addr()); err != nil {
		closeFD(fd)
		return -1, err
	}
	if errno = connect(fd, addr); errno != 0 && errno != syscall.EINPROGRESS {
		closeFD(fd)
		return -1, fmt.Errorf("connect: %w", errno)
	}
	return fd, nil
}

func connect(fd int32, addr netip.AddrPort) syscall.Errno {
	port := addr.Port()<<8 | addr.Port()>>8
	if addr.Addr().Is4() {
		sa := syscall.RawSockaddrInet4{Family: syscall.AF_INET, Port: port, Addr: addr.Addr().As4()}
		_, _, e := syscall.RawSyscall(syscall.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&sa)), unsafe.Sizeof(sa))
		return e
	}
	sa := syscall.RawSockaddrInet6{Family: syscall.AF_INET6, Port: port, Addr: addr.Addr().As16()}
	_, _, e := syscall.RawSyscall(syscall.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&sa)), unsafe.Sizeof(sa))
	return e
}

// dup duplicates the descriptor of a connection.
func dup(c net.Conn) (int32, error) {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return -1, fmt.Errorf("%T has no descriptor", c)
	}
	return dupSocket(sc)
}

func dupSocket(sc syscall.Conn) (int32, error) {
	rc, err := sc.SyscallConn()
	if err != nil {
		return -1, err
	}
	fd, errno := uintptr(0), syscall.Errno(0)
	if err := rc.Control(func(x uintptr) {
		fd, _, errno = syscall.RawSyscall(syscall.SYS_FCNTL, x, syscall.F_DUPFD_CLOEXEC, 0)
	}); err != nil {
		return -1, err
	}
	if errno != 0 {
		return -1, errno
	}
	return int32(fd), nil
}
