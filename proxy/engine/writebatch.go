package engine

import "syscall"

const (
	maxPendingWrite  = 2 << 10  // largest write that is batched
	maxWriteBuffer   = 64 << 10 // total bytes in one write batch
	maxPendingWrites = 64       // maximum epoll events per batch; limits how long a batched write waits
)

// pendingWrite is a small write that is deferred to the end of the event batch. Sending such writes together reduces
// the number of system calls, and lets a peer handle several messages per wake-up.
type pendingWrite struct {
	s     *sock // nil once the write has been handled or dropped
	at, n int32 // offset and length in writeBatch.buf
	done  bool  // the write was submitted; took and errno hold the result
	took  int
	errno syscall.Errno
}

// writeBatch holds the small writes of a batch of events, to be sent with one system call.
type writeBatch struct {
	list []pendingWrite
	buf  []byte // backing storage for the data in list
}

// queueWrite is like write, but may defer a small write to the end of the batch. A failure of a deferred write is
// reported by flushWrites.
func (s *sock) queueWrite(b []byte) bool {
	io := s.io
	if s.tls != nil {
		var ok bool
		if b, ok = s.encrypt(b); !ok {
			return false
		}
	}
	at := len(io.writes.buf)
	if s.conn != nil || s.writeIndex != 0 || len(s.unsent) > 0 || len(b) > maxPendingWrite || at+len(b) > cap(io.writes.buf) {
		return s.writeRaw(b)
	}
	s.beforeSend(len(b))
	io.writes.buf = append(io.writes.buf, b...)
	p := extend(&io.writes.list)
	p.s, p.at, p.n, p.done, p.took, p.errno = s, int32(at), int32(len(b)), false, 0, 0
	s.writeIndex = int32(len(io.writes.list))
	return true
}

// sendQueuedWrite completes the socket's deferred write, if there is one. It returns false if the connection is broken.
func (s *sock) sendQueuedWrite() bool {
	if s.writeIndex == 0 {
		return true
	}
	p := &s.io.writes.list[s.writeIndex-1]
	s.dropQueuedWrite()
	b := s.io.writes.buf[p.at : p.at+p.n]
	n, e := p.took, p.errno
	if !p.done {
		n, e = s.send(b)
	}
	if e != 0 && e != syscall.EAGAIN {
		return false
	}
	if n < len(b) {
		s.savePending(b[n:])
	}
	return true
}

func (s *sock) dropQueuedWrite() {
	if s.writeIndex != 0 {
		s.io.writes.list[s.writeIndex-1].s = nil
		s.writeIndex = 0
	}
}

// flushWrites sends all queued writes. It calls incomplete for each write that failed or was short; incomplete may queue more.
func (p *poller) flushWrites(incomplete func(s *sock, alive bool)) {
	w := &p.writes
	for i, submitted := 0, 0; i < len(w.list); i++ {
		if i == submitted {
			submitted = p.submitWrites(i)
		}
		if s := w.list[i].s; s != nil {
			if alive := s.sendQueuedWrite(); !alive || len(s.unsent) > 0 {
				incomplete(s, alive)
			}
		}
	}
	w.list, w.buf = w.list[:0], w.buf[:0]
}

// submitWrites submits the queued writes in p.writes.list[from:] and records their results. It returns the length of
// the whole list.
func (p *poller) submitWrites(from int) int {
	list := p.writes.list[from:]
	for i := range list {
		if w := &list[i]; w.s != nil {
			p.calls.add(opSend, w.s.fd, p.writes.buf[w.at:w.at+w.n])
		}
	}
	done := p.calls.run()
	for i := range list {
		if w := &list[i]; w.s != nil {
			w.done, w.took, w.errno = true, done[0].n, done[0].errno
			done = done[1:]
		}
	}
	return len(p.writes.list)
}
