package engine

import (
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/proxy/connlimit"
)

// This file keeps the engine within the node's memory budget. As memory runs out, the engine refuses new connections,
// then parallel requests for busy pools, and finally aborts transfers that hold large buffers.

const (
	// connCost is a high estimate of the memory for a new client and its request. It only limits how many clients are
	// admitted between two measurements.
	connCost = 32 << 10
	// socketCost is the kernel's memory for an idle socket and its epoll registration.
	socketCost = 4 << 10

	// The engine always admits this many connections, and this many requests per pool. If so few exhaust the memory,
	// they are not the cause.
	minConns    = 256
	minRequests = 64

	// h3Cost estimates the buffers of a blocked HTTP/3 request, most of which belong to the QUIC library.
	h3Cost = 256 << 10
	// h3Settle is the time after which a measurement is taken to include the buffers of an HTTP/3 request.
	h3Settle = time.Second
)

// memoryBudget holds the limits that follow from the last measurement of the node's memory.
type memoryBudget struct {
	conns     atomic.Int64 // maximum number of client connections; 0 means no limit
	h3Limit   atomic.Int64 // maximum of h3Open; 0 means no limit
	h3Open    atomic.Int64 // number of open HTTP/3 requests that were admitted
	critical  atomic.Bool
	scarce    atomic.Bool
	shedding  atomic.Int64 // number of loops that have yet to abort requests
	outdated  bool         // the next measurement may have begun before requests were aborted
	refusals  atomic.Uint64
	refusedAt atomic.Int64 // Unix time of the last refusal

	queues queueBudget

	h3Samples [2]int64 // h3Open at the last two samples, the older first
	h3Sampled time.Time
}

// h3Measured returns the number of HTTP/3 requests that have been open for long enough to show in a measurement.
func (b *memoryBudget) h3Measured(now time.Time) int64 {
	open := b.h3Open.Load()
	if now.Sub(b.h3Sampled) >= h3Settle {
		b.h3Samples = [2]int64{b.h3Samples[1], open}
		b.h3Sampled = now
	}
	return min(b.h3Samples[0], b.h3Samples[1], open)
}

func (b *memoryBudget) noteRefusal() {
	b.refusals.Add(1)
	b.refusedAt.Store(time.Now().Unix())
}

// LimitMemory adapts the engine to a measurement of the node's memory. It does not block, and must not be called
// concurrently with itself.
func (e *Engine) LimitMemory(u memory.Usage) {
	if u.Budget == 0 {
		return
	}
	b := &e.memory
	u, admission := b.queues.split(u)
	b.conns.Store(max(int64(e.connLimit.Conns())+admission.Spare()/connCost, minConns))
	b.h3Limit.Store(max(b.h3Measured(time.Now())+(admission.Spare()+u.Budget/10)/h3Cost, minRequests))
	b.critical.Store(admission.Critical())
	e.growth.SetSpare(u.Spare() / 4)
	wasScarce := b.scarce.Swap(u.Scarce())
	if !wasScarce && !u.Scarce() {
		return
	}
	e.eachLoop(func(l *loop) {
		l.memoryScarce = u.Scarce()
		l.dropReserves()
	})
	switch {
	case b.shedding.Load() > 0:
	case b.outdated: // it would show the same excess again
		b.outdated = false
	case u.Excess() > 0:
		b.outdated = true
		e.shed(u.Excess())
	}
}

// Crowded reports whether the engine has more clients than a new engine admits while memory is scarce.
func (e *Engine) Crowded() bool { return e.connLimit.Conns() > minConns }

// MemoryRefusals returns the number of connections and requests that the engine has refused or aborted for lack of
// memory, and the time of the last one.
func (e *Engine) MemoryRefusals() (count uint64, last time.Time) {
	return e.memory.refusals.Load(), time.Unix(e.memory.refusedAt.Load(), 0)
}

// checkMemory decides whether there is memory for a new client. An idle client is evicted for the new one only if most
// clients are idle. Otherwise, a crowd of expensive clients would displace the established cheap ones and free little.
func (e *Engine) checkMemory() connlimit.Verdict {
	limit := e.memory.conns.Load()
	clients := int64(e.connLimit.Conns())
	switch {
	case limit == 0 || clients < limit:
		return connlimit.Open
	case e.total.Active() < clients/4:
		return connlimit.Full
	}
	return connlimit.NoMemory
}

// noteRefusedConn counts a refused connection as a refusal for lack of memory, if that was the reason.
func (e *Engine) noteRefusedConn() {
	if e.checkMemory() != connlimit.Open {
		e.memory.noteRefusal()
	}
}

// admitToMemory reports whether there is memory for the request. There is none if memory is nearly used up and the
// request's pool is busy. A connection may always have one request, for which it was admitted.
//
// A few HTTP/3 connections can fill the memory between two measurements, so their requests are also counted.
func (e *exchange) admitToMemory() bool {
	b := &e.loop.engine.memory
	c := e.client
	full := b.critical.Load() || c.h3 != nil && b.h3Full()
	if full && c.requests() > 1 && e.core.Target.Runtime.Active() >= minRequests {
		b.noteRefusal()
		return false
	}
	if c.h3 != nil && !c.h3Admitted {
		c.h3Admitted = true
		b.h3Open.Add(1)
	}
	return true
}

// h3Full reports whether the HTTP/3 requests that are not measured yet would make memory critical if they all blocked.
func (b *memoryBudget) h3Full() bool {
	limit := b.h3Limit.Load()
	return limit > 0 && b.h3Open.Load() >= limit
}

// requests returns the number of requests in flight on the connection of a busy client.
func (c *client) requests() int {
	switch {
	case c.stream != nil:
		return c.stream.conn.h2.streams.n
	case c.h3 != nil:
		return c.h3.requests
	}
	return 1
}

// dropReserves frees the buffers and objects that the loop keeps for reuse.
func (l *loop) dropReserves() {
	l.bufs = bufPool{}
	l.freeClients = nil
	l.freeExchanges = nil
	l.freeStreams = nil
	l.backends.freeConns = nil
	l.backends.freeStreams = nil
}
