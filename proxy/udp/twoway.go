package udp

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"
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
	socket   *socket
	sent     int64            // datagrams to the backend
	received int64            // datagrams from the backend
	outcome  upstream.Outcome // accumulates the byte counts and the time to the first response
	recent   [][]byte         // the latest datagrams that were sent after the backend's last response
	lastSend time.Time
	// silentSince is the time from the session's start to the first datagram that was sent after the backend's last
	// response. It is zero if there is no such datagram.
	silentSince time.Duration
}

// startTwoWay makes socket the session's link to the selected backend, and sends the outstanding datagrams.
func (s *session) startTwoWay(socket *socket) {
	l := &link{socket: socket, outcome: upstream.Outcome{Duration: -1}}
	err := s.checkLoop(socket)
	if err == nil {
		err = s.readLink(l)
	}
	if err != nil {
		socket.close()
		s.failAttempt(err, upstream.Outcome{})
		return
	}
	first, replay := s.pending, s.replay
	s.link, s.err, s.pending, s.replay = l, nil, nil, nil
	if first != nil {
		s.countIn(first)
		s.send(first)
	} else {
		s.send(replay...)
	}
}

// readLink starts passing the responses on l to the session.
func (s *session) readLink(l *link) error {
	return l.socket.startReading(func(datagram, _ []byte, _ netip.AddrPort, err error) { s.receive(l, datagram, err) })
}

// expected returns the number of responses after which the session ends. It is negative if the stream does not specify
// how many responses to expect.
func (s *session) expected() int64 { return s.link.sent * int64(s.spec.Responses) }

// closeLink closes the session's link and returns the outcome of the attempt so far.
func (s *session) closeLink() upstream.Outcome {
	l := s.link
	s.link = nil
	l.socket.close()
	return l.outcome
}

// endTwoWay ends a connected session for the reason kind.
func (s *session) endTwoWay(kind upstream.Kind) {
	r := relayed(kind)
	if kind == upstream.DrainClosed && s.attempt.Upstream.Failing() {
		r.reason = "backend_down"
	}
	r.class = s.endAttempt(kind)
	s.end(r)
}

// endAttempt closes the session's link, records the attempt's outcome and returns its class, which may be zero.
func (s *session) endAttempt(kind upstream.Kind) stats.Class {
	silent := s.link.received == 0
	o := s.closeLink()
	o.Kind, o.Status, o.Client, o.From = kind, proxy.StatusRelayed, s.exchange.Sender, s.conn.Client
	if kind == upstream.IdleTimeout { // expected responses are missing, but servers also ignore malformed datagrams
		o.Class = stats.Unanswered
	} else if kind == upstream.OK && silent {
		o.Class = stats.Doubtful
	}
	s.attempt.End(o)
	return o.Class
}

// checkAccess reports whether a connected session may continue, and ends the session if a block or an access list now
// denies its client. If the session's stream has been deleted, the list of the stream that now serves the address applies.
func (s *session) checkAccess() bool {
	if s.proxy.Blocked(s.conn.Client) {
		s.endAttempt(upstream.OK)
		s.end(refused(proxy.RefuseBlocked))
		return false
	}
	t := s.proxy.Table()
	if t == s.checked {
		return true
	}
	s.checked = t
	if stream := s.port.stream(t, s.local, s.spec.ID); stream == nil || stream.Admits(s.conn.Client) {
		return true
	}
	s.endAttempt(upstream.OK)
	s.end(refused(proxy.RefuseClient))
	return false
}

// failLink moves the session and its unanswered datagrams to another backend.
func (s *session) failLink(err error) {
	s.replay = s.link.recent
	s.failAttempt(err, s.closeLink())
}

// send writes datagrams to the backend. If the backend is unreachable, the session moves to another backend.
func (s *session) send(datagrams ...[]byte) {
	l := s.link
	if l.silentSince == 0 {
		l.silentSince = s.active
	}
	var failure error
	for _, datagram := range datagrams {
		err := l.socket.write(s.withHeader(datagram))
		if err != nil && s.countDropped(err) {
			continue
		}
		l.sent++
		l.outcome.BytesIn += uint64(len(datagram))
		l.remember(datagram)
		if failure == nil {
			failure = err
		}
	}
	if failure != nil {
		s.failLink(failure)
	}
}

// countDropped reports whether a write failed for a reason that concerns only one datagram, and counts such a failure.
func (s *session) countDropped(err error) bool {
	switch {
	case errors.Is(err, syscall.EMSGSIZE):
		s.counters.Count(stats.BadRequest)
	case errors.Is(err, syscall.ENOBUFS), errors.Is(err, syscall.EAGAIN):
		s.counters.Count(stats.QueueFull)
	default:
		return false
	}
	return true
}

// remember keeps a copy of a datagram for a retry.
func (l *link) remember(datagram []byte) {
	now := time.Now()
	if now.Sub(l.lastSend) > maxReplayAge || len(datagram) > maxReplayBytes {
		l.forget(len(l.recent))
	}
	if len(datagram) > maxReplayBytes {
		return
	}
	l.recent, l.lastSend = append(l.recent, bytes.Clone(datagram)), now
	size := 0
	for _, d := range l.recent {
		size += len(d)
	}
	for len(l.recent) > maxReplayCount || size > maxReplayBytes {
		size -= len(l.recent[0])
		l.forget(1)
	}
}

// forget discards the n oldest datagrams that were kept for a retry.
func (l *link) forget(n int) { l.recent = slices.Delete(l.recent, 0, n) }

// receive handles a response or a read error from the link l.
func (s *session) receive(l *link, datagram []byte, err error) {
	s.mu.Lock()
	defer s.unlock()
	switch {
	case s.link != l: // the link was closed after the read
	case err == nil:
		if s.checkAccess() {
			s.respond(datagram)
		}
	case !errors.Is(err, syscall.EMSGSIZE): // EMSGSIZE reports an ICMP message about the path's MTU, so the backend is still reachable
		s.failLink(err)
	}
}

// respond forwards a response to the client, and ends the session after the last expected response.
func (s *session) respond(datagram []byte) {
	l := s.link
	if l.received++; l.received == 1 && s.spec.Responses > 0 {
		l.outcome.FirstByte = s.attempt.Elapsed()
	}
	l.forget(len(l.recent))
	s.active = time.Since(s.start)
	l.silentSince = 0
	switch err := s.port.socket.writeTo(datagram, s.source, s.client); {
	case err == nil:
		l.outcome.BytesOut += uint64(len(datagram))
		s.bytesOut += uint64(len(datagram))
		s.counters.AddBytes(0, 0, uint64(len(datagram)))
	case errors.Is(err, syscall.EAGAIN):
		s.counters.Count(stats.QueueFull)
	default:
		s.counters.Count(stats.ClientGone)
	}
	if n := s.expected(); n > 0 && l.received >= n {
		s.endTwoWay(upstream.OK)
	}
}
