package engine

import "syscall"

// maxBatchedRead is the buffer size for one batched read, enough for a head and a 4 KiB body. It is not a multiple of
// the page size, so that the buffers do not all map to the same CPU cache sets.
const maxBatchedRead = 5<<10 + 320

// batchedRead is the result of reading from a socket at the start of a batch.
type batchedRead struct {
	s     *sock // nil once the data has been consumed or dropped
	b     []byte
	full  bool // the read filled the buffer, so the socket may hold more
	errno syscall.Errno
}

// readBatch reads from the ready sockets of an event batch with one system call, and keeps the data until sock.recv
// asks for it.
type readBatch struct {
	list []batchedRead
	buf  []byte                // backing storage for the data in list
	kept map[*sock]batchedRead // data from earlier batches that has not been consumed

	large int // number of reads beyond maxBatchedRead since the last call to watchQueues
}

// queueRead adds s to the read batch, unless its input is likely to be large or cannot be consumed yet.
func (s *sock) queueRead() {
	if s.large || s.readIndex != 0 || len(s.unsent) > 0 {
		return
	}
	r := &s.io.reads
	at := len(r.list) * maxBatchedRead
	extend(&r.list).s = s // submitReads sets the other fields
	s.io.calls.add(opRecv, s.fd, r.buf[at:at+maxBatchedRead])
}

// submitReads performs the queued reads, and returns those that found input or an error.
func (p *poller) submitReads() []batchedRead {
	list, k, done := p.reads.list, 0, p.calls.run()
	if len(done) > 0 {
		p.readClock()
	}
	for i := range done {
		s, c := list[i].s, &done[i]
		if c.errno == syscall.EAGAIN {
			continue
		}
		a := &list[k]
		a.s, a.b, a.full, a.errno = s, c.b[:c.n], c.n == maxBatchedRead, c.errno
		k++
		s.readIndex = int32(k)
	}
	p.reads.list = list[:k]
	return p.reads.list
}

// keepBatchedReads copies the data that was not consumed in this batch, so that the batch buffer can be reused.
func (p *poller) keepBatchedReads() {
	for i := range p.reads.list {
		if p.reads.list[i].s != nil {
			a := p.reads.list[i]
			a.b = append(p.bufs.get(len(a.b)), a.b...)
			a.s.readIndex = -1
			p.reads.kept[a.s] = a
		}
	}
	p.reads.list = p.reads.list[:0]
}

// recv reads from the socket, starting with any batched data, and updates s.readable.
func (s *sock) recv(b []byte) (n int, e syscall.Errno) {
	b = s.firstReads(b)
	if s.readIndex != 0 {
		n, e = s.recvBatched(b)
	} else {
		n, e = s.recvDirect(b)
	}
	s.afterRecv(n)
	return n, e
}

func (s *sock) recvDirect(b []byte) (int, syscall.Errno) {
	n, e := s.recvRaw(b)
	if e == 0 {
		s.readable = n == len(b) || s.hup // a short read drains the socket, unless an EOF is still to be read
		s.large = n > maxBatchedRead
	}
	return n, e
}

func (s *sock) recvBatched(b []byte) (int, syscall.Errno) {
	io := s.io
	kept := s.readIndex < 0
	var a batchedRead
	if kept {
		a = io.reads.kept[s]
	} else {
		a = io.reads.list[s.readIndex-1]
	}
	n := copy(b, a.b)
	if n < len(a.b) {
		if rest := a.b[n:]; kept {
			a.b = a.b[:copy(a.b, rest)]
			io.reads.kept[s] = a
		} else {
			io.reads.list[s.readIndex-1].b = rest
		}
		s.readable = true
		return n, 0
	}
	s.dropBatchedRead()
	stale := kept && n > 0 // no new event reports the input that has arrived while the data was kept
	mayHaveMore := a.full || stale
	s.readable = mayHaveMore || s.hup
	s.large = a.full
	if !mayHaveMore || n == len(b) {
		return n, a.errno
	}
	// Read again to drain the socket. A backend connection that is still marked readable would not be reused.
	more, e := recv(s.fd, b[n:], 0)
	switch e {
	case 0:
		s.readable = more == 0 || n+more == len(b) || s.hup
	case syscall.EAGAIN:
		s.readable = s.hup
	default: // the kernel reports an error only once, so save it for the next read
		s.readIndex, io.reads.kept[s] = -1, batchedRead{s: s, errno: e}
	}
	return n + more, 0
}

func (s *sock) dropBatchedRead() {
	io := s.io
	switch {
	case s.readIndex > 0:
		io.reads.list[s.readIndex-1].s = nil
	case s.readIndex < 0:
		io.bufs.put(io.reads.kept[s].b)
		delete(io.reads.kept, s)
	}
	s.readIndex = 0
}
