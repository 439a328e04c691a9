package udp

import (
	"bytes"
	"net/netip"

	"github.com/lbnode/lbnode/stats"
)

// Limits on the memory for datagrams that wait to be forwarded. Datagrams beyond these limits are dropped.
const (
	maxFlowQueue   = 4 << 20
	maxServerQueue = 64 << 20
	queueOverhead  = 64 // bytes charged per datagram, so that the limits also apply to empty datagrams
)

type flowKey struct {
	client netip.AddrPort
	local  netip.Addr
}

// flow holds the datagrams that a client has sent to one local address, until a session forwards them.
type flow struct {
	flowKey
	port *port
	wake chan struct{} // signaled when a datagram is queued, cut is set, or the backend has responded

	// Server.mu guards the fields below.
	queue   [][]byte
	queued  int           // memory used by queue, in bytes
	stats   *stats.Handle // the counters of the current session's stream
	backend string        // id of the current session's backend, or ""
	cut     bool          // Server.CutOff has been called for the current session's backend
}

// dispatch queues a copy of a datagram, and starts a flow if the client has none. Only readLoop calls it.
func (p *port) dispatch(k flowKey, datagram []byte) {
	s := p.server
	s.mu.Lock()
	f := p.flows[k]
	if f != nil {
		f.push(datagram)
	}
	s.mu.Unlock()
	if f != nil {
		return
	}
	// Admit the session before starting a goroutine, so that the stream's limit also bounds the number of goroutines.
	f = &flow{flowKey: k, port: p, wake: make(chan struct{}, 1)}
	first := f.admit()
	if first == nil {
		return
	}
	s.mu.Lock()
	p.flows[k] = f
	f.push(datagram)
	s.mu.Unlock()
	s.wg.Go(func() { f.run(first) })
}

// run runs sessions until a session ends and leaves no datagram in the queue.
func (f *flow) run(s *session) {
	for {
		if s != nil {
			s.run()
		}
		if s == nil || !s.consumed {
			f.pop() // drop the rejected datagram
		}
		if f.removeIfDone() {
			return
		}
		s = f.admit()
	}
}

// removeIfDone removes the flow from its port if the queue is empty or the port is closed, and reports whether it did.
func (f *flow) removeIfDone() bool {
	s := f.port.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(f.queue) > 0 && f.port.ctx.Err() == nil {
		return false
	}
	s.queued -= f.queued
	delete(f.port.flows, f.flowKey)
	return true
}

// push queues a copy of a datagram, or counts it as dropped if the queue is full. The caller holds Server.mu.
func (f *flow) push(datagram []byte) {
	s, size := f.port.server, len(datagram)+queueOverhead
	if f.queued+size > maxFlowQueue || s.queued+size > maxServerQueue {
		f.stats.Count(stats.QueueFull)
		return
	}
	f.queue = append(f.queue, bytes.Clone(datagram))
	f.queued += size
	s.queued += size
	f.wakeUp()
}

// pop removes and returns the oldest datagram. It returns false if the queue is empty.
func (f *flow) pop() ([]byte, bool) {
	s := f.port.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(f.queue) == 0 {
		return nil, false
	}
	datagram := f.queue[0]
	f.queue[0] = nil
	f.queue = f.queue[1:]
	f.queued -= len(datagram) + queueOverhead
	s.queued -= len(datagram) + queueOverhead
	return datagram, true
}

// pending reports whether the queue holds a datagram.
func (f *flow) pending() bool {
	f.port.server.mu.Lock()
	defer f.port.server.mu.Unlock()
	return len(f.queue) > 0
}

// setBackend records the backend of the current session for [Server.CutOff].
func (f *flow) setBackend(id string) {
	f.port.server.mu.Lock()
	defer f.port.server.mu.Unlock()
	f.backend, f.cut = id, false
}

func (f *flow) isCut() bool {
	f.port.server.mu.Lock()
	defer f.port.server.mu.Unlock()
	return f.cut
}

func (f *flow) wakeUp() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}
