package udp

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
)

const (
	// sharedLifetime is how long a shared socket stays open. The next datagram opens a new socket, which follows a change
	// of the backend's DNS record.
	sharedLifetime = time.Minute
	// avoidTime is how long one-way datagrams avoid a backend after an ICMP error. Only the write after a lost datagram
	// reports the error, so without this pause every second datagram to the backend would be lost.
	avoidTime = time.Second
)

// routeOneWay picks a backend for the pending datagram, and sends the datagram.
func (s *session) routeOneWay(m *route.StreamMatch) {
	s.countIn(s.pending)
	*s.picker = proxy.Exchange{}
	if refusal := s.proxy.RouteDatagram(s.picker, m); refusal != nil {
		s.giveUp(refusal)
		return
	}
	s.nextBackend(upstream.OK)
}

// sendOneWay sends the pending datagram to the selected backend, or tries the next backend if the send fails.
func (s *session) sendOneWay(shared *sharedSocket) {
	if err := s.checkLoop(shared.socket); err != nil {
		s.failAttempt(err, upstream.Outcome{})
		return
	}
	out := s.withHeader(s.pending)
	if f := shared.failure.Load(); f != nil && time.Since(f.at) < avoidTime {
		s.avoided, s.avoidedPayload = shared, bytes.Clone(out)
		s.failAttempt(f.err, upstream.Outcome{})
		return
	}
	switch err := shared.socket.write(out); {
	case err == nil || s.countDropped(err):
		s.attempt.End(upstream.Outcome{Status: proxy.StatusRelayed, Duration: -1, BytesIn: uint64(len(s.pending))})
		s.err, s.pending, s.avoided, s.avoidedPayload = nil, nil, nil, nil
	case errors.Is(err, net.ErrClosed): // the shared socket was just closed because of its age, so open a new one
		s.connect()
	default:
		shared.failure.Store(&writeFailure{err, time.Now()})
		s.failAttempt(err, upstream.Outcome{})
	}
}

// sharedSocket is a socket that sends the one-way datagrams of all sessions to one backend.
type sharedSocket struct {
	socket  *socket
	expiry  *time.Timer
	failure atomic.Pointer[writeFailure]
}

type writeFailure struct {
	err error
	at  time.Time
}

// sharedSockets holds a sharedSocket for each backend address. The zero value is ready to use.
type sharedSockets struct {
	mu     sync.Mutex
	byAddr map[string]*sharedSocket
}

// get returns the socket for address, or nil if there is none.
func (ss *sharedSockets) get(address string) *sharedSocket {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return ss.byAddr[address]
}

// add takes ownership of a new socket, and returns the shared socket for address.
func (ss *sharedSockets) add(address string, socket *socket) *sharedSocket {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s := ss.byAddr[address]; s != nil { // another session dialed at the same time
		socket.close()
		return s
	}
	if ss.byAddr == nil {
		ss.byAddr = map[string]*sharedSocket{}
	}
	s := &sharedSocket{socket: socket, expiry: time.AfterFunc(sharedLifetime, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		delete(ss.byAddr, address)
		socket.close()
	})}
	ss.byAddr[address] = s
	return s
}

func (ss *sharedSockets) close() {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, s := range ss.byAddr {
		s.expiry.Stop()
		s.socket.close()
	}
	clear(ss.byAddr)
}
