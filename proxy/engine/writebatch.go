package engine

import (
	"syscall"

	"github.com/lbnode/lbnode/proxy/upstream"
)

const (
	maxPendingWrite  = 2 << 10  // bytes of a message that can wait
	maxWriteBuffer   = 64 << 10 // and of all of them
	maxPendingWrites = 64       // then they go out, or the first ones would wait for the work of too many others
)

// pendingWrite is a message that is sent when the loop is through with what has happened. Most requests and answers are small
// and leave that way, one after the other, so that the kernel's code and ours take turns once a batch and not four times a
// request, and the other ends find more than one thing to do when they wake up.
type pendingWrite struct {
	s     *sock // nil = it has been sent, or is not wanted any more
	at, n int32 // in loop.words
	done  bool  // it is sent, of which the rest tells
	took  int
	errno syscall.Errno
}

// queueWrite is write for the end of a message, if nobody needs to know at once whether the kernel takes it.
func (l *loop) queueWrite(s *sock, b []byte) bool {
	if s.tls != nil {
		var ok bool
		if b, ok = s.tls.seal(l, b); !ok {
			return false
		}
	}
	at := len(l.writeBuffer)
	if s.conn != nil || s.pendingAt != 0 || len(s.pend) > 0 || len(b) > maxPendingWrite || at+len(b) > cap(l.writeBuffer) {
		return l.writeRaw(s, b)
	}
	l.writeBuffer = append(l.writeBuffer, b...)
	p := extend(&l.pendingWrites)
	p.s, p.at, p.n, p.done, p.took, p.errno = s, int32(at), int32(len(b)), false, 0, 0
	s.pendingAt = int32(len(l.pendingWrites))
	return true
}

// sendPendingWrite sends what waits for a connection. false: that is dead.
func (l *loop) sendPendingWrite(s *sock) bool {
	if s.pendingAt == 0 {
		return true
	}
	p := &l.pendingWrites[s.pendingAt-1]
	l.dropPendingWrite(s)
	b := l.writeBuffer[p.at : p.at+p.n]
	n, e := p.took, p.errno
	if !p.done {
		n, e = s.send(b)
	}
	if e != 0 && e != syscall.EAGAIN {
		return false
	}
	if n < len(b) {
		l.keepPending(s, b[n:])
	}
	return true
}

func (l *loop) dropPendingWrite(s *sock) {
	if s.pendingAt != 0 {
		l.pendingWrites[s.pendingAt-1].s = nil
		s.pendingAt = 0
	}
}

// sendPendingWrites sends all that waits. What it finds out about connections may make more.
func (l *loop) sendPendingWrites() {
	for i, posted := 0, 0; i < len(l.pendingWrites); i++ {
		if i == posted {
			posted = l.submitPendingWrites(i)
		}
		s := l.pendingWrites[i].s
		if s == nil {
			continue
		}
		ok := l.sendPendingWrite(s)
		if ok && len(s.pend) == 0 {
			continue
		}
		if at := l.slots[s.idx]; at.c != nil {
			l.answerStuck(at.c, ok)
		} else {
			l.requestStuck(at.u, ok)
		}
	}
	l.pendingWrites, l.writeBuffer = l.pendingWrites[:0], l.writeBuffer[:0]
}

// submitPendingWrites sends all pending writes from one on and gives their end. What came of it is noted with them.
func (l *loop) submitPendingWrites(from int) int {
	list := l.pendingWrites[from:]
	for i := range list {
		if p := &list[i]; p.s != nil {
			l.calls.add(opSend, p.s.fd, l.writeBuffer[p.at:p.at+p.n])
		}
	}
	done := l.calls.run()
	for i := range list {
		if p := &list[i]; p.s != nil {
			p.done, p.took, p.errno = true, done[0].n, done[0].errno
			done = done[1:]
		}
	}
	return len(l.pendingWrites)
}

// answerStuck goes on where a client has gone, or does not take all of an answer that was taken for sent.
func (l *loop) answerStuck(c *client, alive bool) {
	switch {
	case !alive:
		l.abort(c, upstream.ClientGone)
	case c.h2 != nil:
		l.clockH2(c)
	case c.state == stBusy:
		l.clientWait(c.e)
	default:
		l.awaitReader(c)
	}
}

// requestStuck is answerStuck for a backend.
func (l *loop) requestStuck(u *server, alive bool) {
	switch {
	case u.h2 != nil && !alive:
		l.loseUp(u, upstream.Reset, syscall.EPIPE)
	case u.h2 != nil:
		l.clockUp(u)
	case !alive:
		l.serverGone(u, syscall.EPIPE)
	default:
		l.requestSent(u.e)
	}
}
