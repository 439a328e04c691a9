package listen

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
)

// Controller gives access to a socket's descriptor. [syscall.RawConn] implements it.
type Controller interface {
	Control(f func(fd uintptr)) error
}

// ListenUDP returns the inherited UDP socket for addr, or binds a new socket if there is none. An address that is not on
// this host is an error unless it is a virtual IP.
//
// overlapping lists the caller's own sockets that would otherwise conflict with addr, because they have the same port
// and one of the two addresses is the wildcard. The kernel delivers each datagram to the most specific socket.
func (c Config) ListenUDP(addr string, overlapping ...Controller) (*net.UDPConn, error) {
	want, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, err
	}
	if conn := c.Given.takeUDP(want); conn != nil {
		return conn, nil
	}
	if len(overlapping) == 0 {
		return c.bindUDP(want, false)
	}
	// Share the port only while binding, so that no other process can bind it afterwards.
	if err := setShared(overlapping, true); err != nil {
		return nil, errors.Join(err, setShared(overlapping, false))
	}
	conn, err := c.bindUDP(want, true)
	if err != nil {
		return nil, errors.Join(err, setShared(overlapping, false))
	}
	raw, err := conn.SyscallConn()
	if err == nil {
		err = setShared([]Controller{raw}, false)
	}
	if err := errors.Join(err, setShared(overlapping, false)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func setShared(sockets []Controller, on bool) error {
	var errs []error
	for _, s := range sockets {
		errs = append(errs, control(s, func(fd uintptr) error { return sharePort(fd, on) }))
	}
	return errors.Join(errs...)
}

func control(s Controller, f func(fd uintptr) error) (err error) {
	controlErr := s.Control(func(fd uintptr) { err = f(fd) })
	return errors.Join(controlErr, err)
}

func (c Config) bindUDP(addr *net.UDPAddr, shared bool) (*net.UDPConn, error) {
	ip, missing := addr.AddrPort().Addr().Unmap().WithZone(""), false
	lc := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		return control(raw, func(fd uintptr) (err error) {
			if shared {
				err = sharePort(fd, true)
			}
			if missing && err == nil {
				err = allowMissing(fd, ip)
			}
			return err
		})
	}}
	conn, err := lc.ListenPacket(context.Background(), "udp", addr.String())
	if missing = errors.Is(err, syscall.EADDRNOTAVAIL) && c.Virtual != nil && c.Virtual(ip); missing {
		conn, err = lc.ListenPacket(context.Background(), "udp", addr.String())
	}
	if err != nil {
		return nil, err
	}
	return conn.(*net.UDPConn), nil
}

// addUDP adds a duplicate of f to s if f is a UDP socket, and reports whether it did.
func (s *Sockets) addUDP(f *os.File) bool {
	conn, err := net.FilePacketConn(f)
	if err != nil {
		return false
	}
	udp, ok := conn.(*net.UDPConn)
	if !ok {
		conn.Close()
		return false
	}
	s.udp = append(s.udp, udp)
	return true
}

// takeUDP removes and returns the UDP socket that is bound to want, or returns nil.
func (s *Sockets) takeUDP(want *net.UDPAddr) *net.UDPConn {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, conn := range s.udp {
		if boundTo((*net.TCPAddr)(want), (*net.TCPAddr)(conn.LocalAddr().(*net.UDPAddr))) {
			s.udp = slices.Delete(s.udp, i, i+1)
			return conn
		}
	}
	return nil
}
