package engine

import "github.com/lbnode/lbnode/proxy/http2"

// This file is about the order in which streams send when a connection does not take all that there is: for want of a
// window, or as the client's socket is full (RFC 9218).

// patientPasses is how often the urgent ones may be first before whoever has got nothing for longest is.
const patientPasses = 8

// queue is streams that wait, the urgent ones first.
type queue struct{ first, last *stream }

// before says that a stream is to send before one that waits already.
func (st *stream) before(x *stream) bool {
	a, b := st.urgency, x.urgency
	return a.Level < b.Level || a.Level == b.Level && !a.Shares && st.id < x.id
}

// put puts a stream in its place, which is nearly always the last one.
func (q *queue) put(st *stream) {
	prev := q.last
	for prev != nil && st.before(prev) {
		prev = prev.prev
	}
	st.queue, st.prev = q, prev
	if prev != nil {
		st.after, prev.after = prev.after, st
	} else {
		st.after, q.first = q.first, st
	}
	if st.after != nil {
		st.after.prev = st
	} else {
		q.last = st
	}
}

func (q *queue) take(st *stream) {
	if st.prev != nil {
		st.prev.after = st.after
	} else {
		q.first = st.after
	}
	if st.after != nil {
		st.after.prev = st.prev
	} else {
		q.last = st.prev
	}
	st.queue, st.prev, st.after = nil, nil, nil
}

// longest is the stream that has sent nothing for the longest time.
func (q *queue) longest(now uint32) *stream {
	long := q.first
	for st := q.first; st != nil; st = st.after {
		if now-st.served > now-long.served {
			long = st
		}
	}
	return long
}

// waiting is where streams wait for their next turn.
func (h *h2conn) waiting() *queue { return &h.queues[h.inUse] }

// await puts a stream among those that are to go on when they can.
func (l *loop) await(st *stream) {
	if st.queue != nil {
		return
	}
	st.conn.h2.waiting().put(st)
	if st.c.timer.deadline == 0 { // else it has waited already, and nothing has moved since
		l.awaitReader(st.c)
	}
}

func (l *loop) unwait(st *stream) {
	if st.queue != nil {
		st.queue.take(st)
	}
}

// resumeStreams gives each stream that waits a turn, the urgent ones first. What those leave of the windows and of the
// output may be nothing, so that each of the others is first once in a while.
func (l *loop) resumeStreams(c *client) {
	h := c.h2
	turn := h.waiting()
	h.inUse ^= 1 // for those who have had their turn and wait again
	if h.sendWin > 0 {
		h.passes++
	}
	if h.sendWin > 0 && h.passes%patientPasses == 0 && turn.first != nil {
		st := turn.longest(h.passes)
		turn.take(st)
		l.resumeStream(st)
	}
	for c.fd >= 0 && c.h2 == h && turn.first != nil {
		st := turn.first
		turn.take(st)
		l.resumeStream(st)
	}
}

// early is the priority of a stream that has not begun, the last that came.
type early struct {
	id      uint32
	urgency http2.Urgency
}

// instead gives the priority of a request that says u: what came in a frame of its own counts (RFC 9218 §7).
func (e *early) instead(id uint32, u http2.Urgency) http2.Urgency {
	if e.id == id {
		return e.urgency
	}
	return u
}

// takeUrgency takes a PRIORITY_UPDATE frame.
func (l *loop) takeUrgency(c *client, f http2.FrameHeader, p []byte) http2.ErrCode {
	h := c.h2
	switch {
	case f.Stream != 0:
		return http2.ProtocolError
	case len(p) < 4:
		return http2.FrameSizeError
	}
	id, said := http2.Uint31(p), http2.ParseUrgency(p[4:])
	st := h.stream(id)
	switch {
	case !clientStream(id):
		return http2.ProtocolError
	case st != nil:
		st.urgency = said
		if q := st.queue; q != nil {
			q.take(st)
			q.put(st)
		}
	case id > h.last:
		h.early = early{id, said}
	}
	return l.wasteful(h, 1)
}
