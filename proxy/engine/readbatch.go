package engine

import "syscall"

// maxAhead is the bytes of a message that is read ahead: a head and a body of 4 KiB have room. It is no multiple of a page, or the
// messages of a batch would all begin in the same few sets of the processor's cache.
const maxAhead = 5<<10 + 320

// batchedRead is what was read from a connection at the beginning of a batch.
type batchedRead struct {
	s     *sock // nil = it has been taken, or is not wanted any more
	b     []byte
	full  bool // there may be more
	errno syscall.Errno
}

// readBatch reads from the connections of a batch that are likely to have a small message, all at once. recv gives it out.
func (l *loop) readBatch(evs []event) {
	for i := range evs {
		if s := l.expected(&evs[i]); s != nil && len(evs) > 1 {
			at := len(l.ahead) * maxAhead
			extend(&l.ahead).s = s // the rest follows below
			l.calls.add(opRecv, s.fd, l.early[at:at+maxAhead])
		}
	}
	k, done := 0, l.calls.run()
	if len(done) > 0 {
		l.readClock()
	}
	for i := range done {
		s, c := l.ahead[i].s, &done[i]
		if c.errno == syscall.EAGAIN {
			continue
		}
		a := &l.ahead[k]
		a.s, a.b, a.full, a.errno = s, c.b[:c.n], c.n == maxAhead, c.errno
		k++
		s.ahead = int32(k)
		if l.slots[s.idx].c != nil && s.tls == nil {
			l.heads = append(l.heads, c.b[:c.n])
		}
	}
	l.ahead = l.ahead[:k]
	l.p.Prefetch(l.heads, l.shard, l.moment)
	l.heads = l.heads[:0]
}

// expected gives the connection of an event if a message is due there, and the last one was not large.
func (l *loop) expected(ev *event) *sock {
	at := &l.slots[ev.Fd]
	if ev.Events&^evOut != evIn || at.gen != uint32(ev.Pad) {
		return nil
	}
	var s *sock
	switch {
	case at.c != nil && (at.c.state == stIdle || at.c.state == stH2):
		s = &at.c.sock
	case at.u != nil && at.u.h2 != nil:
		s = &at.u.sock
	case at.u != nil && at.u.e != nil && !at.u.connecting:
		at.u.e.at.Prefetch(l.shard, l.moment)
		at.u.e.x.Target.Stats().Prefetch(l.shard, l.moment)
		s = &at.u.sock
	default:
		return nil
	}
	if s.large || s.ahead != 0 || len(s.pend) > 0 {
		return nil
	}
	return s
}

// keepBatchedReads keeps what nobody has taken in this batch, as the other end of an exchange is behind.
func (l *loop) keepBatchedReads() {
	for i := range l.ahead {
		if l.ahead[i].s != nil {
			a := l.ahead[i]
			a.b = append(l.bufs.get(len(a.b)), a.b...)
			a.s.ahead = -1
			l.kept[a.s] = a
		}
	}
	l.ahead = l.ahead[:0]
}

// recv reads from a connection, what was read ahead first, and notes whether there may be more.
func (l *loop) recv(s *sock, b []byte) (int, syscall.Errno) {
	if s.ahead != 0 {
		return l.recvBatched(s, b)
	}
	n, e := s.recv(b)
	if e == 0 {
		s.readable = n == len(b) || s.hup // a short read has emptied the socket, unless the end stands behind it
		s.large = n > maxAhead
	}
	return n, e
}

func (l *loop) recvBatched(s *sock, b []byte) (int, syscall.Errno) {
	kept := s.ahead < 0
	var a batchedRead
	if kept {
		a = l.kept[s]
	} else {
		a = l.ahead[s.ahead-1]
	}
	n := copy(b, a.b)
	if n < len(a.b) {
		if rest := a.b[n:]; kept {
			a.b = a.b[:copy(a.b, rest)]
			l.kept[s] = a
		} else {
			l.ahead[s.ahead-1].b = rest
		}
		s.readable = true
		return n, 0
	}
	l.dropBatchedRead(s)
	s.readable, s.large = a.full || s.hup, a.full
	if !a.full || n == len(b) {
		return n, a.errno
	}
	// Only the kernel knows whether that was all. A connection that seems to hold more is not used again.
	more, e := recv(s.fd, b[n:], 0)
	switch e {
	case 0:
		s.readable = more == 0 || n+more == len(b) || s.hup
	case syscall.EAGAIN:
		s.readable = s.hup
	default: // is told once: for the next read
		s.ahead, l.kept[s] = -1, batchedRead{s: s, errno: e}
	}
	return n + more, 0
}

func (l *loop) dropBatchedRead(s *sock) {
	switch {
	case s.ahead > 0:
		l.ahead[s.ahead-1].s = nil
	case s.ahead < 0:
		l.bufs.put(l.kept[s].b)
		delete(l.kept, s)
	}
	s.ahead = 0
}
