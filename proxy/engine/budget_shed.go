package engine

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file frees memory by aborting the transfers that hold it.

const (
	// minShed is the size of the buffers from which aborting a transfer is worthwhile.
	minShed = 32 << 10
	// slowAfter is how long a transfer must have stood still to count as slow.
	slowAfter = int64(250 * time.Millisecond)
)

var errNoMemory = errors.New("the node ran out of memory")

// holder is an exchange or a connection that holds large buffers.
type holder struct {
	client *client
	ex     *exchange // nil if the buffers belong to the client's connection
	size   int
	start  int64 // loop time
	slow   bool
}

// shed asks the loops to free n bytes, each in proportion to its clients.
func (e *Engine) shed(n int64) {
	clients := e.connLimit.Conns()
	e.memory.shedding.Add(int64(len(e.allLoops())))
	e.eachLoop(func(l *loop) {
		defer e.memory.shedding.Add(-1)
		l.shed(l.share(n, clients))
		l.dropReserves()
	})
}

// share returns the loop's part of n, given the number of the engine's clients.
func (l *loop) share(n int64, clients int) int64 {
	return n * int64(min(len(l.clients), clients)) / int64(max(clients, 1))
}

// shed aborts transfers that hold large buffers until about n bytes are freed: slow ones before others, and the newest first.
func (l *loop) shed(n int64) {
	holders := l.holders()
	slices.SortFunc(holders, func(a, b holder) int {
		switch {
		case a.slow == b.slow:
			return cmp.Compare(b.start, a.start)
		case a.slow:
			return -1
		}
		return 1
	})
	for _, h := range holders {
		if n <= 0 {
			return
		}
		n -= int64(h.size)
		if h.client.fd >= 0 && h.client.ex == h.ex { // otherwise it has ended together with another one
			l.engine.memory.noteRefusal()
			h.abort()
		}
	}
}

// holders returns the loop's exchanges and connections that hold minShed or more.
func (l *loop) holders() (list []holder) {
	queued := func(*sock) int { return 0 }
	if l.engine.memory.queues.charged.Load() {
		queued = (*sock).queuedBytes
	}
	add := func(h holder, activeAt int64) {
		if h.slow = l.now-max(activeAt, h.start) >= slowAfter; h.size >= minShed {
			list = append(list, h)
		}
	}
	addExchange := func(e *exchange) {
		size := e.bufferSize() + queued(&e.client.sock)
		if e.backend != nil {
			size += queued(&e.backend.sock)
		}
		add(holder{client: e.client, ex: e, size: size, start: e.start}, e.activeAt)
	}
	for c := range l.clients {
		if c.ex != nil {
			addExchange(c.ex)
			continue
		}
		start := c.queues.sentAt
		if c.h2 != nil {
			for s := range c.h2.streams.all {
				if e := s.front.client.ex; e != nil {
					addExchange(e)
					start = min(start, e.start)
				}
			}
		}
		if c.queues.outputLimited() { // the end of a response, or the frames of all streams
			add(holder{client: c, size: cap(c.unsentBuf) + queued(&c.sock), start: start}, c.queues.sentAt)
		}
	}
	return list
}

// bufferSize returns the size of the process's buffers that aborting the exchange would free.
func (e *exchange) bufferSize() int {
	c := e.client
	n := cap(c.in) + cap(c.unsentBuf) + cap(e.req.saved)
	if st := c.stream; st != nil {
		n += st.overflowLen
	}
	blocked := c.stalled()
	if bc := e.backend; bc != nil {
		n += cap(bc.in) + cap(bc.unsentBuf)
		blocked = blocked || len(bc.unsent) > 0
		if bs := bc.stream; bs != nil {
			n += cap(bs.in)
		}
	}
	if c.h3 != nil && blocked {
		n += h3Cost
	}
	return n
}

func (h holder) abort() {
	defer h.client.loop.contain(h.client, nil)
	if h.ex != nil {
		h.ex.abortForMemory()
		return
	}
	h.client.resetOnClose()
	if h2 := h.client.h2; h2 != nil {
		h2.cancelStreams(upstream.NoMemory)
	}
	h.client.close()
}

// abortForMemory ends the exchange without blaming its backend. It resets the connections, because the kernel would
// otherwise keep their output, and a stream would look complete.
func (e *exchange) abortForMemory() {
	begun := e.resp.started || e.tunnel.active
	if begun && !e.client.multiplexed() {
		e.client.resetOnClose()
	}
	if e.backend != nil && e.backend.stream == nil {
		e.backend.resetOnClose()
	}
	e.fail(upstream.NoMemory, errNoMemory)
}
