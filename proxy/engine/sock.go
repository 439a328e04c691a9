package engine

import (
	"syscall"

	"github.com/lbnode/lbnode/proxy/netpoll"
)

// sock is a non-blocking connection, with or without TLS, that is independent of the HTTP version. It holds buffers
// only while it has unconsumed input or unsent output.
type sock struct {
	io         *poller
	fd, idx    int32         // fd is -1 once the socket is closed; idx is its index in poller.slots
	conn       *netpoll.Conn // nil if epoll watches fd
	tls        *tlsConn      // nil without TLS
	in         []byte        // input that was read but not consumed
	unsent     []byte        // the part of unsentBuf that has not been sent
	unsentBuf  []byte
	readIndex  int32 // 1 + index in readBatch.list; -1 if in readBatch.kept; 0 if nothing was read ahead
	writeIndex int32 // 1 + index in writeBatch.list; 0 if no write is queued
	readable   bool  // the kernel may hold input
	hup        bool  // the peer has sent FIN, so a short read does not mean that the socket is drained
	large      bool  // the last message was too large for a batched read
	queued     bool  // the socket is in poller.rereads
	ending     bool  // FIN follows the current output, so the kernel may hold its tail to send both in one packet
	queues     queues
	timer      timer
}

// closeSocket closes the socket and releases its slot, timer and buffers.
func (s *sock) closeSocket() {
	if s.fd < 0 {
		return
	}
	s.dropQueuedWrite()
	s.closeRaw()
	s.releaseQueues()
	s.io.freeSlot(s.idx)
	s.io.timers.drop(&s.timer)
	s.releaseBuffers()
}

func (s *sock) releaseBuffers() {
	s.dropBatchedRead()
	if s.unsentBuf != nil {
		s.releaseUnsent()
	}
	s.saveInput(nil)
}

// saveInput replaces the saved input with a copy of b.
func (s *sock) saveInput(b []byte) {
	io := s.io
	if len(b) == 0 {
		if s.in != nil {
			io.bufs.put(s.in)
			s.in = nil
		}
		return
	}
	buf := s.in
	if cap(buf) < len(b) {
		buf = io.bufs.get(len(b))
	}
	old := s.in
	s.in = append(buf[:0], b...) // b may overlap s.in, which append handles correctly
	if old != nil && cap(old) != cap(s.in) {
		io.bufs.put(old)
	}
}

type readResult uint8

const (
	readSome readResult = iota
	readAgain
	readEnd
	readError
)

// read reads once, and returns the saved input followed by the new data. The result is in the shared read buffer.
func (s *sock) read() ([]byte, readResult) { return s.readUpTo(readSize) }

// readUpTo is like read, but reads at most about limit new bytes.
func (s *sock) readUpTo(limit int) ([]byte, readResult) {
	return s.readInto(s.io.buf[headroom : headroom+min(len(s.in)+limit, readSize)])
}

// readInto is like read, but uses buf. With TLS, the result may exceed len(buf), up to its capacity.
func (s *sock) readInto(buf []byte) ([]byte, readResult) {
	k := len(s.in)
	if k > readSize/2 { // the saved input is longer than any valid request or response head
		return nil, readError
	}
	var n int
	if s.tls != nil {
		var r readResult
		if n, r = s.readTLS(buf[k:cap(buf)], len(buf)-k); r != readSome {
			return nil, r
		}
	} else {
		b := buf[k:]
		var e syscall.Errno
		n, e = s.recv(b)
		switch {
		case e == syscall.EAGAIN:
			s.readable = false
			return nil, readAgain
		case e != 0:
			return nil, readError
		case n == 0:
			return nil, readEnd
		}
	}
	return s.prependInput(buf[:k+n]), readSome
}

// takeInput moves the saved input to the shared read buffer and returns it.
func (s *sock) takeInput() []byte {
	return s.prependInput(s.io.buf[headroom : headroom+len(s.in)])
}

// prependInput moves the saved input to the start of buf, where the caller has left space for it.
func (s *sock) prependInput(buf []byte) []byte {
	if len(s.in) > 0 {
		copy(buf, s.in)
		s.saveInput(nil)
	}
	return buf
}

// write sends b, and buffers the part that the kernel does not accept. It returns false if the connection is broken.
func (s *sock) write(b []byte) bool {
	if s.tls != nil {
		var ok bool
		if b, ok = s.encrypt(b); !ok {
			return false
		}
	}
	return s.writeRaw(b)
}

func (s *sock) writeRaw(b []byte) bool {
	if !s.sendQueuedWrite() {
		return false
	}
	if len(s.unsent) == 0 {
		n, e := s.send(b)
		if e != 0 && e != syscall.EAGAIN {
			return false
		}
		if e == 0 {
			if n == len(b) {
				return true
			}
			b = b[n:]
		}
		s.afterShortSend()
	}
	s.savePending(b)
	return true
}

// savePending appends b to the unsent output.
func (s *sock) savePending(b []byte) {
	if need := len(s.unsent) + len(b); cap(s.unsent)-len(s.unsent) < len(b) {
		buf := s.io.bufs.get(need)
		buf = append(buf, s.unsent...)
		s.releaseUnsent()
		s.io.unsentBytes += cap(buf)
		s.unsentBuf, s.unsent = buf, buf
	}
	s.unsent = append(s.unsent, b...)
}

// flush sends the unsent output. done reports whether all of it was sent, and ok is false if the connection is broken.
func (s *sock) flush() (done, ok bool) {
	for len(s.unsent) > 0 {
		n, e := s.send(s.unsent)
		if e == syscall.EAGAIN {
			s.afterShortSend()
			return false, true
		}
		if e != 0 {
			return false, false
		}
		s.unsent = s.unsent[n:]
	}
	if s.unsentBuf != nil {
		s.releaseUnsent()
	}
	return true, true
}

// shutdownWrite half-closes the connection, with close_notify for TLS and a FIN otherwise.
func (s *sock) shutdownWrite() {
	if s.tls != nil {
		s.closeNotify()
		return
	}
	s.closeWrite()
}

// readLater schedules another read of s after the other connections have had their turn.
func (s *sock) readLater() {
	if !s.queued {
		s.queued = true
		s.io.rereads = append(s.io.rereads, s.ref())
	}
}

// ref returns a reference to s that becomes invalid when s is closed.
func (s *sock) ref() slotRef { return slotRef{s.idx, s.io.slots[s.idx].gen} }
