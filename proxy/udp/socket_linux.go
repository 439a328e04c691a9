package udp

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"unsafe"
)

// socket is a UDP socket. It is safe for concurrent use. Reads and writes never block, so they use raw system calls,
// which bypass the Go scheduler.
type socket struct {
	remote netip.AddrPort // the zero value if the socket is not connected
	ipv6   bool
	loop   *loop
	// inherited reports whether the socket came from another process, which may still have it open.
	inherited bool

	mu sync.RWMutex // read-locked during each system call, so that close cannot free the descriptor for reuse
	fd int          // -1 after close

	readMu sync.Mutex // guards handle, and is held while the handler runs
	handle handler
}

func (p *poller) newSocket(fd int, remote netip.AddrPort, ipv6 bool) *socket {
	return &socket{remote: remote, ipv6: ipv6, loop: p.loops[fd%len(p.loops)], fd: fd}
}

// adopt returns a socket with a duplicate of conn's descriptor. It always closes conn.
func (p *poller) adopt(conn *net.UDPConn) (*socket, error) {
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var fd int
	controlErr := raw.Control(func(old uintptr) { fd, err = dupFD(int(old)) })
	if err := errors.Join(controlErr, err); err != nil {
		return nil, err
	}
	return p.newSocket(fd, remoteAddr(conn), conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Is6()), nil
}

// inherit returns a socket for a descriptor that another process has connected to remote. It takes ownership of fd,
// even if it returns an error.
func (p *poller) inherit(fd int, remote netip.AddrPort) (*socket, error) {
	if err := p.checkFD(fd); err != nil {
		closeFD(fd)
		return nil, err
	}
	s := p.newSocket(fd, remote, remote.Addr().Is6())
	s.inherited = true
	return s, nil
}

// dial returns a socket that is connected to addr.
func (p *poller) dial(addr netip.AddrPort) (*socket, error) {
	ipv6 := addr.Addr().Is6()
	sa := newSockaddr(addr, ipv6)
	fd, err := syscall.Socket(int(sa.family), syscall.SOCK_DGRAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	if err = p.checkFD(fd); err == nil {
		err = sa.connect(fd)
	}
	// Connecting to a broadcast address requires SO_BROADCAST.
	if errors.Is(err, syscall.EACCES) && syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_BROADCAST, 1) == nil {
		err = sa.connect(fd)
	}
	if err != nil {
		closeFD(fd)
		return nil, err
	}
	return p.newSocket(fd, addr, ipv6), nil
}

// startReading passes the socket's datagrams and read errors to handle. It must not be called concurrently with close.
func (s *socket) startReading(handle handler) error {
	s.handle = handle
	s.loop.mu.Lock()
	s.loop.sockets[s.fd] = s
	s.loop.mu.Unlock()
	return s.loop.control(syscall.EPOLL_CTL_ADD, s.fd)
}

// stopReading stops reading from the socket, and waits until the handler has returned. A socket whose descriptor has
// been duplicated must be stopped before it is closed, because epoll would keep reporting its events.
func (s *socket) stopReading() {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	s.handle = nil
	s.mu.RLock()
	defer s.mu.RUnlock()
	_ = s.loop.control(syscall.EPOLL_CTL_DEL, s.fd) // fails only if the socket is closed or not registered
}

// read passes one batch of datagrams to the handler.
func (s *socket) read(b *batch) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	if s.handle == nil {
		return
	}
	s.mu.RLock()
	n, _, errno := syscall.RawSyscall6(syscall.SYS_RECVMMSG, uintptr(s.fd), uintptr(unsafe.Pointer(&b.headers)), readBatch, syscall.MSG_DONTWAIT, 0, 0)
	s.mu.RUnlock()
	switch errno {
	case 0:
		for i := range int(n) {
			h := &b.headers[i]
			s.handle(b.data[i][:h.size], b.oob[i][:h.Controllen], b.from[i].addrPort(), nil)
			b.reset(i)
		}
	case syscall.EAGAIN, syscall.EINTR, syscall.EBADF: // EBADF means that the socket was just closed
	default:
		s.handle(nil, nil, netip.AddrPort{}, os.NewSyscallError("read", errno))
	}
}

// write sends a datagram on a connected socket.
func (s *socket) write(datagram []byte) error { return s.writeTo(datagram, nil, netip.AddrPort{}) }

// writeTo sends a datagram with the control messages in oob. It returns EAGAIN if the send buffer is full.
func (s *socket) writeTo(datagram, oob []byte, to netip.AddrPort) error {
	iovec := syscall.Iovec{Base: unsafe.SliceData(datagram)}
	iovec.SetLen(len(datagram))
	h := syscall.Msghdr{Iov: &iovec, Iovlen: 1, Control: unsafe.SliceData(oob)}
	h.SetControllen(len(oob))
	if to.IsValid() {
		sa := newSockaddr(to, s.ipv6)
		h.Name, h.Namelen = (*byte)(unsafe.Pointer(&sa)), syscall.SizeofSockaddrInet6
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.fd < 0 {
		return net.ErrClosed
	}
	if _, _, errno := syscall.RawSyscall(syscall.SYS_SENDMSG, uintptr(s.fd), uintptr(unsafe.Pointer(&h)), syscall.MSG_DONTWAIT); errno != 0 {
		return os.NewSyscallError("write", errno)
	}
	return nil
}

// Control implements [listen.Controller].
func (s *socket) Control(f func(fd uintptr)) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.fd < 0 {
		return net.ErrClosed
	}
	f(uintptr(s.fd))
	return nil
}

// file returns a duplicate of the socket's descriptor.
func (s *socket) file() (*os.File, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	fd, err := dupFD(s.fd)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "udp"), nil
}

// close closes the socket. The handler may still receive datagrams that have already been read.
func (s *socket) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fd < 0 {
		return
	}
	if s.inherited { // epoll keeps reporting a socket until every process has closed it
		_ = s.loop.control(syscall.EPOLL_CTL_DEL, s.fd) // fails only if the socket is not registered
	}
	s.loop.mu.Lock()
	delete(s.loop.sockets, s.fd)
	s.loop.mu.Unlock()
	closeFD(s.fd)
	s.fd = -1
}

func closeFD(fd int) { _ = syscall.Close(fd) } // Linux frees the descriptor even if close reports an error

func dupFD(fd int) (int, error) {
	dup, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(fd), syscall.F_DUPFD_CLOEXEC, 0)
	if errno != 0 {
		return -1, os.NewSyscallError("fcntl", errno)
	}
	return int(dup), nil
}

// sockaddr has the layout of struct sockaddr_in6, and also holds the shorter struct sockaddr_in.
type sockaddr struct {
	family uint16
	port   [2]byte
	ipv4   [4]byte // sin6_flowinfo for IPv6
	ipv6   [16]byte
	zone   uint32
}

// newSockaddr converts addr for an IPv4 or IPv6 socket. The zone of addr must be empty or an interface index.
func newSockaddr(addr netip.AddrPort, ipv6 bool) (sa sockaddr) {
	binary.BigEndian.PutUint16(sa.port[:], addr.Port())
	if !ipv6 {
		sa.family, sa.ipv4 = syscall.AF_INET, addr.Addr().As4()
		return sa
	}
	sa.family, sa.ipv6 = syscall.AF_INET6, addr.Addr().As16()
	if zone := addr.Addr().Zone(); zone != "" {
		index, _ := strconv.Atoi(zone) // cannot fail, because addrPort formatted the zone
		sa.zone = uint32(index)
	}
	return sa
}

func (sa *sockaddr) addrPort() netip.AddrPort {
	ip := netip.AddrFrom4(sa.ipv4)
	if sa.family == syscall.AF_INET6 {
		if ip = netip.AddrFrom16(sa.ipv6); sa.zone != 0 {
			ip = ip.WithZone(strconv.Itoa(int(sa.zone)))
		}
	}
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(sa.port[:]))
}

func (sa *sockaddr) connect(fd int) error {
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(sa)), syscall.SizeofSockaddrInet6); errno != 0 {
		return os.NewSyscallError("connect", errno)
	}
	return nil
}
