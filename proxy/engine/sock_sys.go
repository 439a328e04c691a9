package engine

import (
	"net"
	"net/netip"
	"syscall"

	"github.com/lbnode/lbnode/proxy/files"
	"github.com/lbnode/lbnode/proxy/netpoll"
)

// This file hides the difference between the two kinds of socket: a descriptor that epoll watches, and a
// [netpoll.Conn].

// noFD is the fd of an open sock that has no descriptor, such as a stream or a netpoll.Conn.
const noFD = 1<<31 - 1

// Event bits, which have the same values in epoll and package netpoll.
const (
	evIn         = netpoll.Readable
	evOut        = netpoll.Writable
	evErr        = netpoll.Failed
	evPeerClosed = netpoll.PeerClosed
	evHup        = 0x10 // both directions are closed; only epoll reports it
)

// connHandle is an open connection that no loop watches yet.
type connHandle struct {
	fd     int32           // noFD for a connection in memory
	conn   net.Conn        // the owner of fd; nil if fd is a bare descriptor to be registered with epoll
	buffer int             // if not 0, the size of the buffers of a connection in memory
	file   *files.Response // if not nil, the input of a connection in memory, instead of conn
}

func (h connHandle) close() {
	if h.conn != nil {
		h.conn.Close()
		return
	}
	closeFD(h.fd)
}

// detach converts conn into a handle for the engine's loops. The caller must not use conn afterwards, even on error.
func (e *Engine) detach(conn net.Conn) (connHandle, error) {
	if !e.cfg.Portable {
		defer conn.Close()
		fd, err := dup(conn)
		return connHandle{fd: fd}, err
	}
	h := connHandle{fd: noFD, conn: conn}
	if tcp, ok := conn.(*net.TCPConn); ok {
		raw, err := tcp.SyscallConn()
		if err == nil {
			err = raw.Control(func(fd uintptr) { h.fd = int32(fd) }) // record the descriptor number, which is needed to check the open-file limit
		}
		if err != nil {
			conn.Close()
			return connHandle{}, err
		}
	}
	return h, nil
}

// attach makes h the connection of s, and reports its events to owner. It closes h on error.
func (s *sock) attach(h connHandle, owner slot) error {
	io := s.io
	if h.conn != nil || h.file != nil {
		s.fd, s.idx = noFD, io.takeSlot(owner)
		token := uint64(io.slots[s.idx].gen)<<32 | uint64(s.idx)
		if h.file != nil {
			s.conn = io.net.AddSource(h.file, token, files.Timeout)
		} else {
			s.conn = io.net.AddBuffered(h.conn, token, h.buffer)
			s.limitInput() // its goroutine reads ahead, so the first reads cannot be kept small
		}
		return nil
	}
	idx, err := io.addSlot(h.fd, owner, socketEvents)
	if err != nil {
		h.close()
		return err
	}
	s.fd, s.idx = h.fd, idx
	return nil
}

func (s *sock) recvRaw(b []byte) (int, syscall.Errno) {
	if s.conn != nil {
		return s.conn.Recv(b)
	}
	return recv(s.fd, b, 0)
}

func (s *sock) peek(b []byte) (int, syscall.Errno) {
	if s.conn != nil {
		return s.conn.Peek(b)
	}
	return recv(s.fd, b, msgPeek)
}

func (s *sock) send(b []byte) (n int, e syscall.Errno) {
	s.beforeSend(len(b))
	switch {
	case s.conn != nil:
		n, e = s.conn.Send(b)
	case s.ending:
		n, e = send(s.fd, b, msgMore)
	default:
		n, e = send(s.fd, b, 0)
	}
	if n > 0 && s.queues.outputLimited() {
		s.queues.sentAt = s.io.now
	}
	return n, e
}

func (s *sock) closeWrite() {
	s.ending = false
	if s.conn != nil {
		s.conn.CloseWrite()
		return
	}
	shutdownWrite(s.fd)
}

// resetOnClose makes close send RST instead of FIN.
func (s *sock) resetOnClose() {
	s.ending = false
	if s.conn != nil {
		s.conn.ResetOnClose()
		return
	}
	resetOnClose(s.fd)
}

// watchPeer arranges for an event to be delivered if a peer that has half-closed the connection later disconnects
// completely.
func (s *sock) watchPeer() {
	if s.conn != nil {
		s.conn.WatchPeer()
		return
	}
	probePeer(s.fd)
}

func (s *sock) closeRaw() {
	if s.ending { // with unread input, close would discard the tail that the kernel holds
		s.closeWrite()
	}
	if s.conn != nil {
		s.conn.Close()
	} else {
		closeFD(s.fd)
	}
	s.fd, s.conn = -1, nil
}

// addrs returns the addresses of both ends. An unknown address is the zero value.
func (s *sock) addrs() (peer, local netip.AddrPort) {
	if s.conn != nil {
		conn := s.conn.NetConn()
		return addrPortOf(conn.RemoteAddr()), addrPortOf(conn.LocalAddr())
	}
	return socketAddrs(s.fd)
}

func addrPortOf(a net.Addr) netip.AddrPort {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}

func peerOf(a net.Addr) netip.Addr { return addrPortOf(a).Addr() }
