package listen

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
)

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
	return bindBeside(overlapping, func(shared bool) (*net.UDPConn, error) { return c.bindUDP(want, shared) })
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
