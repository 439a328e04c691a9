package engine

import (
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file is about bodies that are taken before a backend is chosen. They stay in the client's input, from where any backend gets them.

const (
	// maxStreamGather and maxGathers bound what streams of a connection hold back of its windows: it must never stand still for that.
	maxStreamGather = 48 << 10
	maxGathers      = 4
)

// gather is what an exchange has of it.
type gather struct {
	size    int  // bytes that are reserved; 0 = none
	runs    bool // more of the body is awaited
	scanned int  // bytes of a chunked body in which its end was looked for
	had     int  // bytes that had come when it was last looked at
}

// beginGather says that an exchange waits for its body. Its input stays where it is.
func (l *loop) beginGather(e *exchange, rest []byte) bool {
	if e.x.Target.Runtime.RequestBuffer() == 0 {
		return false
	}
	if e.upgrade || e.verb == http1.POST && proxy.IsGRPC(text(l.req.Get(http1.ContentType))) {
		return false // the client may wait for an answer to what it has sent
	}
	if e.c.st != nil && e.c.link().gathers == maxGathers {
		return false
	}
	if e.gather.size = l.p.ReserveBody(&e.x); e.gather.size == 0 {
		return false
	}
	if e.c.st != nil {
		e.c.link().gathers++
	}
	if l.gathered(e, rest) {
		return false
	}
	e.gather.runs = true
	if e.expect {
		e.expect, e.told = false, true
		if st := e.c.st; st != nil {
			l.headers(st, 100, nil, -1, http2.Open)
		} else {
			l.write(&e.c.sock, continueHead) // if it is dead, reading says so
		}
	}
	l.gatherWait(e)
	return true
}

// gathered says that as much of a body has come as is wanted: b is all that has.
func (l *loop) gathered(e *exchange, b []byte) bool {
	g, want := &e.gather, e.gather.size
	if st := e.c.st; st != nil {
		if want = min(want, maxStreamGather); st.end {
			return true
		}
	}
	e.pace.Add(len(b)-g.had, 0) // and again when it is sent: who was too slow has been found out by then
	g.had = len(b)
	switch {
	case len(b) >= want:
		return true
	case e.body == http1.ByLength:
		return int64(len(b)) >= e.left
	case e.c.st != nil:
		return false
	}
	why := http1.More
	for why == http1.More && g.scanned < len(b) {
		var n int
		n, _, why = e.chunk.Next(b[g.scanned:])
		g.scanned += n
	}
	return why != http1.More // if it is broken, whoever sends it finds out
}

// gatherWait sets the client's clock for the next piece.
func (l *loop) gatherWait(e *exchange) {
	l.clientWaited(e)
	if d := e.pace.Timeout(l.p.BodyTimeout(e.x.Target), l.p.BodyRate()); d != 0 {
		l.arm(&e.c.timer, d)
		e.waits = l.now
	}
}

// readGather reads more of an exchange's body, and sends it on its way once that is enough. false: there is nothing more to do now.
func (l *loop) readGather(c *client) bool {
	e := c.e
	b, r := l.fill(&c.sock)
	switch r {
	case readAgain:
		return false
	case readEnd, readError:
		l.fail(e, upstream.ClientGone, nil)
		return false
	}
	l.moved(e)
	if !l.gathered(e, b) {
		l.setInput(&c.sock, b)
		l.gatherWait(e)
		if c.st != nil {
			c.readable = false // until more comes
		}
		return true
	}
	e.gather.runs = false
	l.clientWaited(e)
	c.timer.deadline = 0
	if e.body == http1.ByChunks {
		e.chunk.Reset(&l.lim.Head)
	}
	l.goOn(c, l.depart(e, b, false))
	return false
}

// endGather gives back what is reserved, as the body is on its way or the exchange has ended.
func (l *loop) endGather(e *exchange) {
	if e.gather.size > 0 {
		l.p.ReleaseBody(e.gather.size)
		if e.c.st != nil {
			e.c.link().gathers--
		}
		e.gather.size = 0
	}
}
