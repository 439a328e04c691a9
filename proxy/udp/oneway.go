package udp

import (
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

// runOneWay picks a backend for each datagram. The session ends when its stream changes, so that the new
// settings also apply to a client that never pauses.
func (s *session) runOneWay() result {
	server, r := s.port.server, relayed(upstream.OK)
	for {
		if !s.pending() {
			if s.wait(server.stopping) || s.pending() && s.port.ctx.Err() == nil {
				continue
			}
			return r
		}
		m := s.port.match(s.flowKey)
		if m == nil || m.Stream.Spec != s.spec && s.consumed {
			return r
		}
		datagram, _ := s.take()
		if refusal := s.sendOneWay(m, datagram); refusal != nil {
			return refused(refusal)
		}
	}
}

// sendOneWay picks a backend and sends one datagram to it. It returns a Refusal if the datagram was probably lost.
func (s *session) sendOneWay(m *route.StreamMatch, datagram []byte) *proxy.Refusal {
	var x proxy.Exchange
	if refusal := s.proxy.RouteDatagram(&x, m); refusal != nil {
		return refusal
	}
	var avoided *sharedSocket
	var payload []byte
	refusal := s.tryBackends(&x, upstream.OK, func() error {
		for {
			socket, err := s.port.server.shared.get(s.backendAddress(), s.dial)
			if err == nil {
				err = s.checkLoop(socket.conn)
			}
			if err != nil {
				return err
			}
			out := s.withHeader(datagram)
			if f := socket.failure.Load(); f != nil && time.Since(f.at) < avoidTime {
				avoided, payload = socket, out
				return f.err
			}
			if err := socket.write(out); s.countDropped(err) {
				return nil
			} else if !errors.Is(err, net.ErrClosed) { // the shared socket was just closed because of its age, so open a new one
				return err
			}
		}
	})
	if refusal == nil {
		s.attempt.End(upstream.Outcome{Status: proxy.StatusRelayed, Duration: -1, BytesIn: uint64(len(datagram))})
	} else if avoided != nil { // no other backend is left, so try the backend that recently failed
		_ = avoided.write(payload) // ignore the error, because the datagram is already reported as failed
	}
	return refusal
}

// sharedSocket is a socket that sends the one-way datagrams of all sessions to one backend.
type sharedSocket struct {
	conn    *net.UDPConn
	expiry  *time.Timer
	failure atomic.Pointer[writeFailure]
}

type writeFailure struct {
	err error
	at  time.Time
}

func (s *sharedSocket) write(datagram []byte) error {
	_, err := s.conn.Write(datagram)
	if _, dropped := dropKind(err); err != nil && !dropped {
		s.failure.Store(&writeFailure{err, time.Now()})
	}
	return err
}

// sharedSockets holds a sharedSocket for each backend address. The zero value is ready to use.
type sharedSockets struct {
	mu     sync.Mutex
	byAddr map[string]*sharedSocket
}

// get returns the socket for address, and calls dial if there is none.
func (ss *sharedSockets) get(address string, dial func() (*net.UDPConn, error)) (*sharedSocket, error) {
	ss.mu.Lock()
	s := ss.byAddr[address]
	ss.mu.Unlock()
	if s != nil {
		return s, nil
	}
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s := ss.byAddr[address]; s != nil { // another session dialed at the same time
		conn.Close()
		return s, nil
	}
	if ss.byAddr == nil {
		ss.byAddr = map[string]*sharedSocket{}
	}
	s = &sharedSocket{conn: conn, expiry: time.AfterFunc(sharedLifetime, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		delete(ss.byAddr, address)
		conn.Close()
	})}
	ss.byAddr[address] = s
	return s, nil
}

func (ss *sharedSockets) close() {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, s := range ss.byAddr {
		s.expiry.Stop()
		s.conn.Close()
	}
	clear(ss.byAddr)
}
