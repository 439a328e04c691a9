package listen

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
)

// ListenUDP returns the inherited UDP socket for addr, or binds a new socket if there is none. An address that is not on
// this host is an error unless it is a virtual IP.
func (c Config) ListenUDP(addr string) (*net.UDPConn, error) {
	want, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, err
	}
	if conn := c.Given.takeUDP(want); conn != nil {
		return conn, nil
	}
	conn, err := net.ListenUDP("udp", want)
	ip, _ := netip.AddrFromSlice(want.IP) // the zero Addr stands for all addresses
	if ip = ip.Unmap(); !errors.Is(err, syscall.EADDRNOTAVAIL) || c.Virtual == nil || !c.Virtual(ip) {
		return conn, err
	}
	lc := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) { err = allowMissing(fd, ip) })
		return errors.Join(controlErr, err)
	}}
	packets, err := lc.ListenPacket(context.Background(), "udp", addr)
	if err != nil {
		return nil, err
	}
	return packets.(*net.UDPConn), nil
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
