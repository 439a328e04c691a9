package udp

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// session is a series of UDP datagrams from one client address. Limits, metrics and the access log treat a session as
// one connection. The flow's lock guards all fields.
type session struct {
	*flow
	proxy    *proxy.Proxy
	spec     *state.Stream
	counters *stats.Handle
	conn     proxy.StreamConn
	exchange proxy.Exchange
	start    time.Time
	active   time.Duration // time from start to the last datagram in either direction
	idle     *time.Timer
	bytesIn  uint64
	bytesOut uint64

	picker  *proxy.Exchange  // selects backends; a one-way session resets it for each datagram
	attempt upstream.Attempt // the most recently selected backend
	err     error            // the most recent error from a backend
	pending []byte           // the datagram that started the backend selection, or nil

	// Two-way sessions use the fields below.
	link    *link        // nil while the session selects a backend
	replay  [][]byte     // datagrams to resend to the next backend
	source  []byte       // the control message for responses
	checked *route.Table // the routing table that checkAccess last used
	origin  *origin      // nil unless the session was adopted from another process

	// One-way sessions use the fields below.
	avoided        *sharedSocket // a socket that was skipped for the pending datagram because of a recent failure
	avoidedPayload []byte
	transient      bool // the session ends once its datagram is sent, to leave room for other senders
}

// result describes how a session ended.
type result struct {
	status int
	kind   stats.Kind
	reason string
	class  stats.Class // may be zero
}

func refused(f *proxy.Refusal) result { return result{status: f.Status, kind: f.Kind, reason: f.Code} }

// relayed returns the result of a session that reached a backend and ended for the reason k.
func relayed(k upstream.Kind) result {
	r := result{status: proxy.StatusRelayed, kind: k.Stats()}
	if k != upstream.OK {
		r.reason = k.String()
	}
	return r
}

// admit starts a session for the client. It returns false if m is nil because no stream listens on the local address,
// or if an access list or a connection limit rejects the client.
func (f *flow) admit(m *route.StreamMatch) bool {
	server := f.port.server
	p := server.cfg.Proxy
	if m == nil {
		p.Stats().Total().Count(proxy.RefuseNoStream.Kind)
		return false
	}
	s := &session{flow: f, proxy: p, spec: m.Stream.Spec, counters: m.Target.Stats(), start: time.Now()}
	p.Stats().Total().Begin(0)
	var refusal *proxy.Refusal
	if s.conn, refusal = p.BeginStream(&s.exchange, m); refusal != nil {
		s.finish(refused(refusal))
		return false
	}
	if s.exchange.Target.Runtime.HoldsMostClients() {
		s.finish(refused(proxy.RefusePoolShare))
		return false
	}
	if !s.oneWay() && !server.cfg.Limit.AcquireSession() { // a one-way session has no socket
		s.finish(refused(proxy.RefuseNodeFull))
		return false
	}
	if s.oneWay() {
		s.picker, s.transient = new(proxy.Exchange), m.Stream.Load.Crowded(m.Local, s.spec.MaxSessions())
	} else {
		s.picker, s.source = &s.exchange, f.port.sourceControl(f.local)
	}
	s.idle = time.AfterFunc(time.Duration(s.spec.Timeouts.Idle), s.checkIdle)
	f.session = s
	server.twoWay.add(s, 1)
	return true
}

func (s *session) oneWay() bool { return s.spec.Responses == 0 }

// countIn records a datagram from the client.
func (s *session) countIn(datagram []byte) {
	s.bytesIn += uint64(len(datagram))
	s.counters.AddBytes(0, uint64(len(datagram)), 0)
	s.active = time.Since(s.start)
}

// checkIdle ends the session if its idle timeout has expired, and restarts the timer otherwise.
func (s *session) checkIdle() {
	s.mu.Lock()
	defer s.unlock()
	timeout := time.Duration(s.spec.Timeouts.Idle)
	switch left := timeout + s.lastActivity() - time.Since(s.start); {
	case s.flow.session != s:
	case s.waiting:
		s.idle.Reset(timeout)
	case left > 0:
		s.idle.Reset(left)
	default:
		s.expire()
	}
}

// lastActivity returns the time from the session's start to the last datagram that restarted the idle timeout.
//
// A host that is off sends no ICMP errors, so a client that keeps sending could stay on a dead backend forever. Only the
// first unanswered datagram therefore restarts the timeout if the stream expects responses, or if new sessions no longer
// go to the session's host.
func (s *session) lastActivity() time.Duration {
	if s.link == nil || s.link.silentSince == 0 {
		return s.active
	}
	u := s.attempt.Upstream
	if current := u.Endpoint(); s.spec.Responses > 0 || !u.Allowed(upstream.New) || current == nil || current.Host != s.attempt.Endpoint.Host {
		return s.link.silentSince
	}
	return s.active
}

// expire ends a session that is idle or whose port has closed. The session must not be waiting.
func (s *session) expire() {
	switch {
	case s.oneWay():
		s.end(relayed(upstream.OK))
	case s.link.received < s.expected():
		s.endTwoWay(upstream.IdleTimeout)
	default:
		s.endTwoWay(upstream.OK)
	}
}

// end releases the resources of an admitted session that has no attempt in progress.
func (s *session) end(r result) {
	s.detach()
	s.finish(r)
}

// detach removes the session from its flow and from the node's connection count.
func (s *session) detach() {
	s.flow.session = nil
	s.port.server.twoWay.add(s, -1)
	s.idle.Stop()
	if !s.oneWay() {
		s.port.server.cfg.Limit.ReleaseSession()
	}
}

// nextBackend selects a backend and connects to it, or ends the session if no backend or retry is left. failed is the
// kind of the previous attempt's failure, or OK for the first attempt.
func (s *session) nextBackend(failed upstream.Kind) {
	if failed != upstream.OK && !s.picker.Retry(failed, true) {
		s.giveUp(proxy.RefusalOf(failed))
		return
	}
	a, refusal := s.picker.Next(nil)
	if refusal == nil || refusal.Kind != stats.QueueFull {
		s.selected(a, refusal, failed)
		return
	}
	s.await(func() func() { // all backends are at their limit, so wait in the pool's queue
		a, refusal := s.picker.AwaitNext(s.port.ctx)
		return func() { s.selected(a, refusal, failed) }
	})
}

// selected continues nextBackend with the result of the backend selection.
func (s *session) selected(a upstream.Attempt, refusal *proxy.Refusal, failed upstream.Kind) {
	switch {
	case refusal == nil:
		s.attempt = a
		s.connect()
	case failed == upstream.OK:
		s.giveUp(refusal)
	default:
		s.giveUp(proxy.RefusalOf(failed))
	}
}

// giveUp ends a session that found no usable backend.
func (s *session) giveUp(refusal *proxy.Refusal) {
	if s.avoided != nil { // no other backend is left, so try the backend that recently failed
		_ = s.avoided.socket.write(s.avoidedPayload) // ignore the error, because the datagram is reported as failed anyway
	}
	s.end(refused(refusal))
}

// connect gets a socket for the selected backend, and sends the session's outstanding datagrams.
func (s *session) connect() {
	server, address := s.port.server, s.backendAddress()
	if s.oneWay() {
		if shared := server.shared.get(address); shared != nil {
			s.sendOneWay(shared)
			return
		}
	}
	// Leave host names, zones and unspecified addresses to package net.
	addr, err := netip.ParseAddrPort(address)
	if ip := addr.Addr().Unmap(); err == nil && ip.Zone() == "" && !ip.IsUnspecified() {
		s.connected(server.poller.dial(netip.AddrPortFrom(ip, addr.Port())))
		return
	}
	server.dialing.Add(1)
	s.await(func() func() {
		socket, err := s.resolveAndDial(address)
		return func() {
			s.connected(socket, err)
			server.dialing.Add(-1)
		}
	})
}

// connected continues connect with the result of the dial.
func (s *session) connected(socket *socket, err error) {
	switch {
	case err != nil:
		s.failAttempt(s.attempt.Explain(err), upstream.Outcome{})
	case s.oneWay():
		s.sendOneWay(s.port.server.shared.add(s.backendAddress(), socket))
	default:
		s.startTwoWay(socket)
	}
}

// failAttempt records that the selected backend is unreachable, and tries the next backend.
func (s *session) failAttempt(err error, o upstream.Outcome) {
	s.err, o.Err, o.Kind, o.Client, o.From = err, err, upstream.DialKind(err), s.exchange.Sender, s.conn.Client
	// With same_port, the client chooses the backend's port, so a closed port must not count against the backend's health.
	if s.spec.SamePort || s.port.ctx.Err() != nil {
		s.attempt.Abandon()
	} else {
		s.attempt.End(o)
	}
	s.nextBackend(o.Kind)
}

// backendAddress returns the host:port of the selected backend.
func (s *session) backendAddress() string {
	if ep := s.attempt.Endpoint; s.spec.SamePort {
		return net.JoinHostPort(ep.Host, strconv.Itoa(int(s.port.addr.Port())))
	}
	return s.attempt.Endpoint.HostPort
}

// resolveAndDial opens a socket to address. It blocks while a host name is being resolved.
func (s *session) resolveAndDial(address string) (*socket, error) {
	ctx, cancel := context.WithTimeout(s.port.ctx, time.Duration(s.spec.Timeouts.Connect))
	defer cancel()
	conn, err := s.port.server.dial(ctx, "udp", address)
	if err != nil {
		return nil, err
	}
	return s.port.server.poller.adopt(conn.(*net.UDPConn))
}

// checkLoop returns an error if datagrams written to a backend socket would arrive at the same stream again.
func (s *session) checkLoop(socket *socket) error {
	if s.conn.LoopsBack(s.local, socket.remote) {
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
	s.record(r)
	if recorder := s.proxy.Recorder(); !recorder.Ignores(r.class, 0, r.kind, 0) {
		e := s.entry()
		e.Result, e.Reason, e.Outcome = r.kind, r.reason, r.class
		recorder.Record(&e, s.err)
	}
}

// record counts the session as closed in the statistics.
func (s *session) record(r result) {
	o := stats.Outcome{Status: r.status, Kind: r.kind, Class: r.class, Client: s.conn.Client, Duration: -1}
	s.conn.Finish(&s.exchange, o) // omit the byte counts, which were added to the stream's counters for each datagram
	o.BytesIn, o.BytesOut = s.bytesIn, s.bytesOut
	s.proxy.Stats().Total().Record(o)
}

// entry returns the session's access log entry, without a result.
func (s *session) entry() proxy.Entry {
	e := proxy.Entry{
		Start: s.start, Duration: time.Since(s.start), Client: s.conn.Client, Proto: "UDP", Stream: s.spec.ID, Pool: s.exchange.Group.Pool,
		Attempts: s.exchange.Attempts(), BytesIn: s.bytesIn, BytesOut: s.bytesOut, FallbackFrom: s.exchange.FallbackFrom(),
	}
	if s.attempt.Upstream != nil && !s.oneWay() {
		e.Backend, e.Address = s.attempt.Upstream.ID(), s.backendAddress()
	}
	if o := s.origin; o != nil {
		if e.Attempts == 1 { // the session still uses the backend that the other process selected
			e.Pool, e.FallbackFrom = o.pool, o.fallbackFrom
		}
		e.Attempts += o.retries
	}
	return e
}
