package udp

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// session is a series of UDP datagrams from one client address. Limits, metrics and the access log treat a session as
// one connection. Only the goroutine that runs flow.run may modify the non-atomic fields.
type session struct {
	*flow
	proxy    *proxy.Proxy
	spec     *state.Stream
	counters *stats.Handle
	conn     proxy.StreamConn
	exchange proxy.Exchange
	start    time.Time
	consumed bool // the session has taken at least one datagram from the queue

	attempt  upstream.Attempt // the most recently selected backend
	err      error            // the most recent error from a backend
	bytesIn  uint64
	bytesOut atomic.Uint64
	active   atomic.Int64 // time of the last datagram in either direction, in nanoseconds since start
}

// result describes how a session ended.
type result struct {
	status int
	kind   stats.Kind
	reason string
}

func refused(f *proxy.Refusal) result { return result{f.Status, f.Kind, f.Code} }

// relayed returns the result of a session that reached a backend and ended for the reason k.
func relayed(k upstream.Kind) result {
	r := result{status: proxy.StatusRelayed, kind: k.Stats()}
	if k != upstream.OK {
		r.reason = k.String()
	}
	return r
}

// admit starts a session for the client. It returns nil if no stream listens on the local address, or if an access list
// or a connection limit rejects the client.
func (f *flow) admit() *session {
	server := f.port.server
	p, m := server.cfg.Proxy, f.port.match(f.flowKey)
	if m == nil {
		p.Stats().Total().Count(proxy.RefuseNoStream.Kind)
		return nil
	}
	s := &session{flow: f, proxy: p, spec: m.Stream.Spec, counters: m.Target.Stats(), start: time.Now()}
	p.Stats().Total().Begin(0)
	var refusal *proxy.Refusal
	if s.conn, refusal = p.BeginStream(&s.exchange, m); refusal != nil {
		s.finish(refused(refusal))
		return nil
	}
	if !server.cfg.Limit.AcquireSession() {
		s.finish(refused(proxy.RefuseNodeFull))
		return nil
	}
	server.mu.Lock()
	defer server.mu.Unlock()
	f.stats = s.counters
	return s
}

// run forwards datagrams until the session ends, and then releases the session's resources.
func (s *session) run() {
	var r result
	if s.spec.Responses == 0 {
		r = s.runOneWay()
	} else {
		r = s.runTwoWay()
	}
	s.port.server.cfg.Limit.ReleaseSession()
	s.finish(r)
}

// take removes the next datagram from the queue and counts it as received. It returns false if the queue is empty.
func (s *session) take() ([]byte, bool) {
	datagram, ok := s.pop()
	if ok {
		s.consumed = true
		s.bytesIn += uint64(len(datagram))
		s.counters.AddBytes(0, uint64(len(datagram)), 0)
		s.touch()
	}
	return datagram, ok
}

func (s *session) touch() { s.active.Store(int64(time.Since(s.start))) }

// wait blocks until the session may have work to do, such as a queued datagram. It returns false if the idle timeout
// has expired, the listening socket is closed, or the stop channel is closed.
func (s *session) wait(stop <-chan struct{}) bool {
	left := func() time.Duration {
		return time.Duration(s.spec.Timeouts.Idle) + time.Duration(s.active.Load()) - time.Since(s.start)
	}
	select {
	case <-s.wake:
		return true
	case <-time.After(left()):
		return left() > 0
	case <-s.port.ctx.Done():
	case <-stop:
	}
	return false
}

// tryBackends selects one backend after another and calls try for each, until try returns nil or no retries are left.
// After a success, the caller must end s.attempt. To continue after a backend has failed, pass the kind of that failure
// as failed. Otherwise, pass OK.
func (s *session) tryBackends(x *proxy.Exchange, failed upstream.Kind, try func() error) *proxy.Refusal {
	for failed == upstream.OK || x.Retry(failed, true) {
		a, refusal := x.AwaitNext(s.port.ctx)
		if refusal != nil && failed == upstream.OK {
			return refusal
		} else if refusal != nil {
			break
		}
		s.attempt = a
		err := try()
		if err == nil {
			s.err = nil
			return nil
		}
		failed = s.failAttempt(err, upstream.Outcome{})
	}
	return proxy.RefusalOf(failed)
}

// failAttempt records that the selected backend is unreachable, and returns the kind of the failure.
func (s *session) failAttempt(err error, o upstream.Outcome) upstream.Kind {
	s.err, o.Err, o.Kind, o.Client = err, err, upstream.DialKind(err), s.exchange.Sender
	// With same_port, the client chooses the backend's port, so a closed port must not count against the backend's health.
	if s.spec.SamePort || s.port.ctx.Err() != nil {
		s.attempt.Abandon()
	} else {
		s.attempt.End(o)
	}
	return o.Kind
}

// backendAddress returns the host:port of the selected backend.
func (s *session) backendAddress() string {
	if ep := s.attempt.Endpoint; s.spec.SamePort {
		return net.JoinHostPort(ep.Host, strconv.Itoa(int(s.port.addr.Port())))
	}
	return s.attempt.Endpoint.HostPort
}

// dial opens a UDP socket to the selected backend. It blocks only if the backend's host name must be resolved.
func (s *session) dial() (*net.UDPConn, error) {
	ctx, cancel := context.WithTimeout(s.port.ctx, time.Duration(s.spec.Timeouts.Connect))
	defer cancel()
	conn, err := s.port.server.dial(ctx, "udp", s.backendAddress())
	if err != nil {
		return nil, err
	}
	return conn.(*net.UDPConn), nil
}

// checkLoop returns an error if datagrams written to the backend socket conn would arrive at the same stream again.
func (s *session) checkLoop(conn *net.UDPConn) error {
	if s.conn.LoopsBack(s.local, conn.RemoteAddr().(*net.UDPAddr).AddrPort()) {
		return proxy.ErrStreamLoop
	}
	return nil
}

// withHeader prepends a PROXY protocol header to the datagram if the selected backend expects the protocol. Every
// datagram gets a header, because any datagram can be lost. Version 1 is not defined for UDP, so version 2 is used.
func (s *session) withHeader(datagram []byte) []byte {
	if s.attempt.Endpoint.Proxy == "" {
		return datagram
	}
	const maxHeader, transportAt, dgram = 52, 13, 2
	local := netip.AddrPortFrom(s.local, s.port.addr.Port())
	out := upstream.AppendProxyHeader(make([]byte, 0, maxHeader+len(datagram)), state.ProxyProtocolV2, s.client, local)
	out[transportAt] = out[transportAt]&0xf0 | dgram
	return append(out, datagram...)
}

// finish records the session in the statistics and the access log.
func (s *session) finish(r result) {
	o := stats.Outcome{Status: r.status, Kind: r.kind, Duration: -1}
	s.conn.Finish(&s.exchange, o) // omit the byte counts, which were added to the stream's counters for each datagram
	o.BytesIn, o.BytesOut = s.bytesIn, s.bytesOut.Load()
	s.proxy.Stats().Total().Record(o)
	recorder := s.proxy.Recorder()
	if recorder.Ignores(0, r.kind, 0) {
		return
	}
	e := proxy.Entry{
		Start: s.start, Duration: time.Since(s.start), Client: s.conn.Client, Proto: "UDP", Stream: s.spec.ID, Pool: s.exchange.Group.Pool,
		Result: r.kind, Reason: r.reason, Attempts: s.exchange.Attempts(), BytesIn: o.BytesIn, BytesOut: o.BytesOut, FallbackFrom: s.exchange.FallbackFrom(),
	}
	if s.attempt.Upstream != nil && s.spec.Responses != 0 {
		e.Backend, e.Address = s.attempt.Upstream.ID(), s.backendAddress()
	}
	recorder.Record(&e, s.err)
}
