//go:build !linux

package udp

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// poller creates sockets. Each socket is read by its own goroutine.
type poller struct{ dialer net.Dialer }

// newPoller returns a poller. dial fails if checkFD returns an error for the new descriptor.
func newPoller(checkFD func(fd int) error) (*poller, error) {
	return &poller{net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) { err = checkFD(int(fd)) })
		return errors.Join(controlErr, err)
	}}}, nil
}

func (*poller) close() {}

// socket is a UDP socket. It is safe for concurrent use.
type socket struct {
	conn   *net.UDPConn
	remote netip.AddrPort // the zero value if the socket is not connected
	reader sync.WaitGroup
}

// adopt returns a socket that takes ownership of conn.
func (*poller) adopt(conn *net.UDPConn) (*socket, error) {
	return &socket{conn: conn, remote: remoteAddr(conn)}, nil
}

// inherit returns a socket for a descriptor that another process has connected. It takes ownership of fd, even if it
// returns an error.
func (p *poller) inherit(fd int, _ netip.AddrPort) (*socket, error) {
	f := os.NewFile(uintptr(fd), "udp")
	defer f.Close() // FileConn duplicates the descriptor
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return p.adopt(conn.(*net.UDPConn))
}

func closeFD(fd int) { os.NewFile(uintptr(fd), "udp").Close() }

// dial returns a socket that is connected to addr.
func (p *poller) dial(addr netip.AddrPort) (*socket, error) {
	conn, err := p.dialer.Dial("udp", addr.String())
	if err != nil {
		return nil, err
	}
	return p.adopt(conn.(*net.UDPConn))
}

// startReading passes the socket's datagrams and read errors to handle.
func (s *socket) startReading(handle handler) error {
	s.reader.Go(func() {
		buf, oob := make([]byte, maxDatagram), make([]byte, maxControl)
		for {
			n, oobn, _, from, err := s.conn.ReadMsgUDPAddrPort(buf, oob)
			switch {
			case errors.Is(err, net.ErrClosed), errors.Is(err, os.ErrDeadlineExceeded):
				return
			case err != nil:
				handle(nil, nil, from, err)
			default:
				handle(buf[:n], oob[:oobn], from, nil)
			}
		}
	})
	return nil
}

// stopReading stops reading from the socket, and waits until the handler has returned.
func (s *socket) stopReading() {
	_ = s.conn.SetReadDeadline(time.Unix(1, 0)) // fails only if the socket is closed, which also stops the reader
	s.reader.Wait()
}

// write sends a datagram on a connected socket.
func (s *socket) write(datagram []byte) error {
	_, err := s.conn.Write(datagram)
	return err
}

// writeTo sends a datagram with the control messages in oob.
func (s *socket) writeTo(datagram, oob []byte, to netip.AddrPort) error {
	_, _, err := s.conn.WriteMsgUDPAddrPort(datagram, oob, to)
	return err
}

// Control implements [listen.Controller].
func (s *socket) Control(f func(fd uintptr)) error {
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(f)
}

// file returns a duplicate of the socket's descriptor.
func (s *socket) file() (*os.File, error) { return s.conn.File() }

func (s *socket) close() { s.conn.Close() }
