package quic

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"sync"
	"time"

	quicgo "github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/quicvarint"
)

const (
	// A client may cancel cancelBurst requests at once before their responses begin, and one more per cancelInterval. Each
	// such request can cost a backend connection (CVE-2023-44487).
	cancelBurst    = 1000
	cancelInterval = 10 * time.Millisecond

	// lastStreamID is the highest ID of a request stream. A GOAWAY frame with this ID rejects no request.
	lastStreamID = quicvarint.Max - 3
)

// Conn is an HTTP/3 connection. Its methods are safe for concurrent use.
type Conn struct {
	// Peer is the client address that the handshake has verified. It does not change if the client migrates.
	Peer  netip.AddrPort
	Local netip.AddrPort
	Began time.Time // the start of the handshake

	server  *Server
	quic    *quicgo.Conn
	tls     tls.ConnectionState
	handler ConnHandler
	drain   chan struct{}  // signaled by GoAway
	wg      sync.WaitGroup // counts the connection's goroutines and open requests

	mu          sync.Mutex // guards the fields below
	active      int        // number of open requests
	idleSince   time.Time  // when the last request ended; zero before the first request
	nextID      uint64     // ID of the next request stream
	rejecting   bool       // the final GOAWAY has been sent
	cancelsPaid time.Time  // when the client's allowance for canceled requests will be full again
	uniStreams  uint8      // bit set of the unidirectional stream types that the client has opened
}

func newConn(s *Server, qc *quicgo.Conn) *Conn {
	return &Conn{
		Peer: handshakeOf(qc).peer, Local: addrPortOf(qc.LocalAddr()), Began: handshakeOf(qc).began,
		server: s, quic: qc, tls: qc.ConnectionState().TLS, drain: make(chan struct{}, 1),
	}
}

// ConnectionState returns the result of the TLS handshake.
func (c *Conn) ConnectionState() tls.ConnectionState { return c.tls }

// ServerName returns the name that the client sent in its handshake.
func (c *Conn) ServerName() string { return c.tls.ServerName }

// GoAway asks the client to use a new connection for further requests, and closes c after its last request. It does not
// block.
func (c *Conn) GoAway() {
	select {
	case c.drain <- struct{}{}:
	default: // a signal is already pending
	}
}

// checkPeer returns the client's current address, and reports whether that address may use HTTP/3. If the client has
// migrated to another IP address, checkPeer asks it to reconnect, so that the connection limits apply to the new address.
func (c *Conn) checkPeer() (peer netip.AddrPort, ok bool) {
	if peer = addrPortOf(c.quic.RemoteAddr()); peer.Addr() == c.Peer.Addr() {
		return peer, true
	}
	c.GoAway()
	return peer, c.server.cfg.Handler.Offers(peer.Addr(), c.Local, c.ServerName())
}

// Close closes the connection and aborts its requests. It blocks until the client has been notified.
func (c *Conn) Close() { c.closeWith(codeNoError) }

func (c *Conn) closeWith(code connError) {
	_ = c.quic.CloseWithError(quicgo.ApplicationErrorCode(code), "") // always returns nil
}

// closeOnViolation closes the connection if err is a connection error.
func (c *Conn) closeOnViolation(err error) {
	if code, ok := errors.AsType[connError](err); ok {
		c.closeWith(code)
	}
}

// serve runs the connection until it and its requests have been closed.
func (c *Conn) serve() {
	if c.handler = c.server.cfg.Handler.Accept(c); c.handler == nil {
		c.closeWith(codeExcessiveLoad)
		return
	}
	c.wg.Go(c.acceptUniStreams)
	c.wg.Go(c.acceptRequests)
	c.closeWith(c.supervise())
	c.wg.Wait()
	c.handler.Closed()
}

// supervise writes the control stream and enforces the idle timeout. It returns the code with which the connection must be
// closed.
func (c *Conn) supervise() connError {
	cfg := &c.server.cfg
	control, err := c.quic.OpenUniStream()
	if err != nil {
		return codeStreamCreationError
	}
	send := func(b []byte) bool {
		_ = control.SetWriteDeadline(time.Now().Add(cfg.HeadTimeout)) // always returns nil
		_, err := control.Write(b)
		return err == nil
	}
	settings := quicvarint.Append([]byte{settingMaxFieldSection}, uint64(cfg.HeaderBytes))
	if !send(appendFrame([]byte{streamControl}, frameSettings, settings)) {
		return codeClosedCritical
	}
	if !c.awaitIdle(min(cfg.HeadTimeout, cfg.IdleTimeout), cfg.IdleTimeout, c.drain) {
		// Requests in transit are still served after the first GOAWAY (RFC 9114 §5.2).
		if !send(appendFrame(nil, frameGoAway, quicvarint.Append(nil, lastStreamID))) {
			return codeClosedCritical
		}
		select {
		case <-time.After(cfg.LingerTime):
		case <-c.quic.Context().Done():
		}
	}
	c.mu.Lock()
	c.rejecting = true
	firstRejected := c.nextID
	c.mu.Unlock()
	if !send(appendFrame(nil, frameGoAway, quicvarint.Append(nil, firstRejected))) {
		return codeClosedCritical
	}
	// Closing discards unacknowledged data, and quic-go does not report acknowledgments, so leave time for retransmissions.
	c.awaitIdle(cfg.LingerTime/10, cfg.LingerTime+8*c.quic.ConnectionStats().SmoothedRTT, nil)
	return codeNoError
}

// awaitIdle waits for the duration first, and then until the connection has had no request for the duration idle or is
// closed. It returns false if interrupt is signaled before that.
func (c *Conn) awaitIdle(first, idle time.Duration, interrupt <-chan struct{}) bool {
	timer := time.NewTimer(first)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-c.quic.Context().Done():
			return true
		case <-interrupt:
			return false
		}
		left := idle
		c.mu.Lock()
		if c.active == 0 {
			left = time.Until(c.idleSince.Add(idle))
		}
		c.mu.Unlock()
		if left <= 0 {
			return true
		}
		timer.Reset(left)
	}
}

// acceptRequests starts a goroutine for each request stream, until the connection is closed.
func (c *Conn) acceptRequests() {
	for {
		stream, err := c.quic.AcceptStream(context.Background())
		if err != nil {
			return
		}
		if !c.beginRequest(stream.StreamID()) {
			stream.CancelRead(codeRequestRejected)
			stream.CancelWrite(codeRequestRejected)
			stream.ReleaseStreamCredit()
			continue
		}
		go newRequest(c, stream).start() // serve waits for the request through c.wg
	}
}

// beginRequest counts a new request. It returns false if the request arrived after the final GOAWAY.
func (c *Conn) beginRequest(id quicgo.StreamID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rejecting {
		return false
	}
	c.active++
	c.nextID = uint64(id) + 4
	c.wg.Add(1)
	return true
}

// endRequest removes a request from the count. It does not block.
func (c *Conn) endRequest() {
	c.mu.Lock()
	if c.active--; c.active == 0 {
		c.idleSince = time.Now()
	}
	c.mu.Unlock()
	c.wg.Done()
}

func (c *Conn) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active > 0
}

// chargeCancel records that a request has ended without a response, and closes the connection if that happens too often.
// The request must still be counted in c.wg.
func (c *Conn) chargeCancel() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.cancelsPaid.Before(now) {
		c.cancelsPaid = now
	}
	if c.cancelsPaid = c.cancelsPaid.Add(cancelInterval); c.cancelsPaid.Sub(now) > cancelBurst*cancelInterval {
		c.cancelsPaid = now // report the flood only once
		c.handler.Flooded()
		c.wg.Go(func() { c.closeWith(codeExcessiveLoad) })
	}
}
