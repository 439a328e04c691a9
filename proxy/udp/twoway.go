package udp

import (
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// A session keeps its latest unanswered datagrams, so that it can resend them if the backend turns out to be unreachable.
// These limits bound the memory, and the number of duplicates if the backend did receive some of the datagrams.
const (
	maxReplayCount = 4
	maxReplayBytes = 8 << 10
	maxReplayAge   = time.Second
)

// link is the socket of one attempt of a session that expects responses.
type link struct {
	conn     *net.UDPConn
	done     chan struct{} // closed when readResponses has returned
	failure  atomic.Pointer[error]
	received atomic.Int64 // datagrams from the backend
	sent     int64        // datagrams to the backend
	bytesIn  uint64
	// bytesOut and firstByte belong to readResponses until done is closed.
	bytesOut  uint64
	firstByte time.Duration

	recent       [][]byte // the latest datagrams that were sent
	lastSend     time.Time
	lastReceived int64 // number of datagrams received from the backend at the time of lastSend
}

// runTwoWay forwards datagrams in both directions between the client and one backend. If the backend is unreachable,
// the session moves to another backend.
func (s *session) runTwoWay() result {
	var replay [][]byte
	for failed := upstream.OK; ; {
		l := &link{done: make(chan struct{})}
		if refusal := s.tryBackends(&s.exchange, failed, func() error { return s.connect(l) }); refusal != nil {
			return refused(refusal)
		}
		s.setBackend(s.attempt.Upstream.ID())
		go s.readResponses(l)
		for _, datagram := range replay {
			s.send(l, datagram)
		}
		kind, err := s.forward(l)
		l.conn.Close()
		<-l.done
		s.setBackend("")
		o := upstream.Outcome{Duration: -1, FirstByte: l.firstByte, BytesIn: l.bytesIn, BytesOut: l.bytesOut}
		if err == nil {
			r := relayed(kind)
			if kind == upstream.DrainClosed && s.attempt.Upstream.Failing() {
				r.reason = "backend_down"
			}
			o.Kind, o.Status = kind, proxy.StatusRelayed
			o.Unanswered, o.Client = kind == upstream.IdleTimeout, s.exchange.Sender
			s.attempt.End(o)
			return r
		}
		failed, replay = s.failAttempt(err, o), l.unanswered()
	}
}

// connect opens l's socket to the selected backend.
func (s *session) connect(l *link) (err error) {
	if l.conn, err = s.dial(); err != nil {
		return err
	}
	if err = s.checkLoop(l.conn); err != nil {
		l.conn.Close()
	}
	return err
}

// forward sends the client's datagrams over l until the session ends or the backend is unreachable. It returns an error
// only in the latter case.
func (s *session) forward(l *link) (upstream.Kind, error) {
	for {
		expected := l.sent * int64(s.spec.Responses) // negative if the stream does not specify how many responses to expect
		switch err := l.failure.Load(); {
		case expected > 0 && l.received.Load() >= expected:
			return upstream.OK, nil
		case err != nil:
			return upstream.ConnectFailed, *err
		case s.isCut():
			return upstream.DrainClosed, nil
		}
		if datagram, ok := s.take(); ok {
			s.send(l, datagram)
			continue
		}
		if s.wait(nil) {
			continue
		}
		// A missing response does not count against the backend's health, because servers ignore malformed datagrams.
		if l.received.Load() < expected {
			return upstream.IdleTimeout, nil
		}
		return upstream.OK, nil
	}
}

// send writes a datagram to the backend.
func (s *session) send(l *link, datagram []byte) {
	received := l.received.Load() // read before the write, because the response may arrive at once
	_, err := l.conn.Write(s.withHeader(datagram))
	if s.countDropped(err) {
		return
	}
	l.sent++
	l.bytesIn += uint64(len(datagram))
	l.remember(datagram, received)
	if err != nil {
		l.fail(err)
	}
}

// countDropped reports whether a write failed for a reason that concerns only one datagram, and counts such a failure.
func (s *session) countDropped(err error) bool {
	k, dropped := dropKind(err)
	if dropped {
		s.counters.Count(k)
	}
	return dropped
}

// dropKind classifies a write error that does not mean that the backend is unreachable. It returns false for all other
// errors.
func dropKind(err error) (stats.Kind, bool) {
	switch {
	case errors.Is(err, syscall.EMSGSIZE):
		return stats.BadRequest, true
	case errors.Is(err, syscall.ENOBUFS):
		return stats.QueueFull, true
	}
	return stats.OK, false
}

func (l *link) fail(err error) { l.failure.CompareAndSwap(nil, &err) }

// remember keeps a datagram for a retry. received is the number of responses that had arrived before it was sent.
func (l *link) remember(datagram []byte, received int64) {
	now := time.Now()
	if received != l.lastReceived || now.Sub(l.lastSend) > maxReplayAge {
		l.recent = nil
	}
	l.recent, l.lastSend, l.lastReceived = append(l.recent, datagram), now, received
	size := 0
	for _, d := range l.recent {
		size += len(d)
	}
	for len(l.recent) > maxReplayCount || size > maxReplayBytes {
		size -= len(l.recent[0])
		l.recent[0] = nil
		l.recent = l.recent[1:]
	}
}

// unanswered returns the latest datagrams that were sent after the backend's last response.
func (l *link) unanswered() [][]byte {
	if l.received.Load() != l.lastReceived {
		return nil
	}
	return l.recent
}

// readResponses forwards the backend's datagrams to the client until l is closed or reports an error.
func (s *session) readResponses(l *link) {
	defer close(l.done)
	source := s.port.sourceControl(s.local)
	deliver := func(datagram []byte) {
		if l.received.Add(1) == 1 && s.spec.Responses > 0 {
			l.firstByte = s.attempt.Elapsed()
		}
		s.touch()
		if _, _, err := s.port.conn.WriteMsgUDPAddrPort(datagram, source, s.client); err != nil {
			s.counters.Count(stats.ClientGone)
		} else {
			l.bytesOut += uint64(len(datagram))
			s.bytesOut.Add(uint64(len(datagram)))
			s.counters.AddBytes(0, 0, uint64(len(datagram)))
		}
		if s.spec.Responses > 0 {
			s.wakeUp()
		}
	}
	for {
		// EMSGSIZE reports an ICMP message about the path's MTU. The backend is still reachable.
		if err := readEach(l.conn, deliver); !errors.Is(err, syscall.EMSGSIZE) {
			l.fail(err)
			s.wakeUp()
			return
		}
	}
}
