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

// session is a series of datagrams that counts as one connection of a stream. It belongs to the goroutine of its flow.
type session struct {
	*flow
	proxy    *proxy.Proxy
	spec     *state.Stream
	counters *stats.Handle
	conn     proxy.StreamConn
	exchange proxy.Exchange
	start    time.Time
	consumed bool // the session has taken at least one datagram from the queue

	attempt  upstream.Attempt // the latest attempt
	err      error            // the error of the latest failed attempt
	bytesIn  uint64
	bytesOut atomic.Uint64
	active   atomic.Int64 // time from start to the latest datagram in either direction
}

// result describes how a session ended.
type result struct {
	status int
	kind   stats.Kind
	reason string
}

func refused(f *proxy.Refusal) result { return result{f.Status, f.Kind, f.Code} }

// relayed returns the result of a session that reached a backend. k says how the session ended.
func relayed(k upstream.Kind) result {
	r := result{status: proxy.StatusRelayed, kind: k.Stats()}
	if k != upstream.OK {
		r.reason = k.String()
	}
	return r
}

// admit starts a session. It returns nil if no stream matches the flow or the stream rejects the client.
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
	server.mu.Lock()
	defer server.mu.Unlock()
	f.stats = s.counters
	return s
}

func (s *session) run() {
	if s.spec.Responses == 0 {
		s.finish(s.runOneWay())
	} else {
		s.finish(s.runTwoWay())
	}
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

// wait blocks until the flow is woken. It returns false if the session has reached its idle timeout, the port is
// closed, or stop is closed.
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

// tryBackends picks backends for x and calls try for each until it succeeds. The successful attempt stays open in
// s.attempt. If failed is not OK, it is the outcome of the previous attempt on x, and the first new attempt counts as a
// retry.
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

// failAttempt ends the current attempt because its backend is unreachable, and returns the kind of the failure.
func (s *session) failAttempt(err error, o upstream.Outcome) upstream.Kind {
	s.err, o.Err, o.Kind = err, err, upstream.DialKind(err)
	// With same_port, the client chooses the backend's port, so a closed port must not count against the backend's health.
	if s.spec.SamePort || s.port.ctx.Err() != nil {
		s.attempt.Abandon()
	} else {
		s.attempt.End(o)
	}
	return o.Kind
}

// backendAddress returns the host:port of the current attempt's backend.
func (s *session) backendAddress() string {
	if ep := s.attempt.Endpoint; s.spec.SamePort {
		return net.JoinHostPort(ep.Host, strconv.Itoa(int(s.port.addr.Port())))
	}
	return s.attempt.Endpoint.HostPort
}

// dial opens a socket to the current attempt's backend. Only the lookup of a host name can block.
func (s *session) dial() (*net.UDPConn, error) {
	ctx, cancel := context.WithTimeout(s.port.ctx, time.Duration(s.spec.Timeouts.Connect))
	defer cancel()
	conn, err := s.port.server.dial(ctx, "udp", s.backendAddress())
	if err != nil {
		return nil, err
	}
	return conn.(*net.UDPConn), nil
}

// withHeader returns the datagram with a PROXY header if the current attempt's backend needs one. Every datagram gets
// a header, because any datagram can be lost. Version 1 is not defined for UDP, so the header always has version 2.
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
	s.conn.Finish(&s.exchange, o) // o omits byte counts, because the stream's counters already include them
	o.BytesIn, o.BytesOut = s.bytesIn, s.bytesOut.Load()
	s.proxy.Stats().Total().Record(o)
	log := s.proxy.AccessLog()
	if log == nil || !log.Wants(r.status) {
		return
	}
	e := proxy.Entry{
		Start: s.start, Duration: time.Since(s.start), Client: s.conn.Client, Proto: "UDP", Stream: s.spec.ID, Pool: s.exchange.Group.Pool,
		Result: r.kind, Reason: r.reason, Error: proxy.ErrorText(s.err), Attempts: s.exchange.Attempts(), BytesIn: o.BytesIn, BytesOut: o.BytesOut,
	}
	if s.attempt.Upstream != nil && s.spec.Responses != 0 {
		e.Backend, e.Address = s.attempt.Upstream.ID(), s.backendAddress()
	}
	log.Log(e)
}
