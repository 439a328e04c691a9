package engine

import (
	"net/netip"

	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/stats"
)

// When the connection limit is reached, the client that has been idle longest is evicted to make room for a new one. A
// loop checks its own clients first, because it must not wait for other loops.

// idleSince reports whether c is idle, and returns a value that orders clients by how long they have been idle. That
// value is the deadline of c's timer, which works because all clients have the same idle timeout.
func (l *loop) idleSince(c *client) (int64, bool) {
	if c.readable || c.queued || c.readIndex != 0 || c.writeIndex != 0 || len(c.unsent) > 0 || len(c.in) > 0 {
		return 0, false
	}
	idle := c.state == stateIdle && c.used
	if h := c.h2; h != nil {
		idle = h.phase == phaseIdle && h.streams.n == 0 && h.lastID > 0 && !h.dirty
	}
	return c.timer.deadline, idle
}

// closeIdlest closes the client that has been idle longest. It returns false if no client is idle.
func (l *loop) closeIdlest() bool {
	c, ok := l.idlest.Find(l.clients, l.now, l.idleSince)
	if !ok {
		return l.closeIdlestH3()
	}
	l.total.Count(stats.IdleClosed)
	if h := c.h2; h != nil {
		h.writeGoAway(h.lastID, http2.NoError)
		c.write(h.out) // best effort, because the connection is closed next
		h.out = h.out[:0]
	}
	c.close()
	return true
}

// closeIdlest asks the loops, in round-robin order, to close an idle client, and reports whether one did. It blocks.
func (e *Engine) closeIdlest() bool {
	first := int(e.nextEvictor.Add(1))
	for i := range e.loops {
		l, closed := e.loops[(first+i)%len(e.loops)], make(chan bool, 1)
		if l.post(func() { closed <- l.closeIdlest() }) && <-closed {
			return true
		}
	}
	return false
}

// admit counts a new connection against the limits, evicting an idle client if necessary. If it returns true, the
// caller must eventually call releaseConn. It blocks, so it must not be called on a loop.
func (e *Engine) admit(client netip.Addr) bool { return e.countAdmission(e.acquire(client)) }

// AcquireSession counts a UDP session against the node's connection limit, evicting an idle client if necessary. If it
// returns true, the caller must eventually call ReleaseSession. The per-client limit does not apply, because datagrams
// with a forged source address could otherwise lock a client out of TCP.
func (e *Engine) AcquireSession() bool { return e.acquire(netip.Addr{}) == connlimit.Open }

// ReleaseSession removes a UDP session from the node's connection count.
func (e *Engine) ReleaseSession() { e.connLimit.Release(netip.Addr{}) }

func (e *Engine) acquire(client netip.Addr) connlimit.Verdict {
	v := e.tryAcquire(client)
	for range 3 { // retry, because another new connection may take the freed slot
		if v != connlimit.Full || !e.closeIdlest() {
			break
		}
		v = e.tryAcquire(client)
	}
	return v
}
