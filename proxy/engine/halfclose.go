package engine

import (
	"syscall"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// halfClose is about an exchange whose client has ended its sending side. A client that waits for its answer (RFC 9112 §9.6) and
// one that has closed its connection both send a FIN, but only the latter answers the next bytes with a reset. So an
// answer that takes long begins with a few bytes ahead of the rest: all of them begin alike. See [http1.Probe].
type halfClose struct {
	timer timer
	sent  int // bytes of http1.ProbeText
}

// checkHalfClose notes the end of what a client sends while its exchange runs.
func (l *loop) checkHalfClose(c *client) {
	e := c.e
	if e.half != nil || !l.sendingEnded(c) || c.fd < 0 {
		return
	}
	if !e.done && len(c.in) == 0 { // the rest of the body will never come
		l.fail(e, upstream.ClientGone, nil)
		return
	}
	e.half = &halfClose{}
	e.half.timer.fire = func() { l.probe(e) }
	l.arm(&e.half.timer, http1.ProbeAfter(0))
	c.watchPeer() // for an answer that has begun and stands still
}

// sendingEnded looks for the end behind what a client has sent. A connection that is broken ends its exchange.
func (l *loop) sendingEnded(c *client) bool {
	if c.tls == nil {
		var b [1]byte
		n, errno := c.peek(b[:])
		if errno != 0 && errno != syscall.EAGAIN {
			l.fail(c.e, upstream.ClientGone, nil)
		}
		return n == 0 && errno == 0
	}
	for len(c.in) <= readSize/2 {
		b, r := l.fill(&c.sock)
		switch r {
		case readSome:
			l.setInput(&c.sock, b)
			continue
		case readEnd:
			c.hup, c.readable = true, true // whoever reads next finds it again
			return true
		case readError:
			l.fail(c.e, upstream.ClientGone, nil)
		}
		break
	}
	return false
}

// probe sends the next byte of an answer that has not begun. If the client is gone, that brings a reset.
func (l *loop) probe(e *exchange) {
	h := e.half
	if e.begun || h.sent == len(http1.ProbeText) {
		return
	}
	if !l.write(&e.c.sock, []byte(http1.ProbeText[h.sent:h.sent+1])) {
		l.fail(e, upstream.ClientGone, nil)
		return
	}
	h.sent++
	l.arm(&h.timer, http1.ProbeAfter(h.sent))
}

// cutProbe takes from the head in l.out what probes have sent of it.
func (l *loop) cutProbe(e *exchange) {
	if h := e.half; h != nil && h.sent > 0 {
		l.out = l.out[:copy(l.out, l.out[h.sent:])]
		h.sent = 0
		l.wheel.drop(&h.timer)
	}
}
