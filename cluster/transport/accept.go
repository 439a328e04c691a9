package transport

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

const (
	adviseKey     = "give every node the same --cluster-key-file; if the key was rotated, use a copy of the file cluster-keys from a member's data directory, and delete this node's own cluster-keys"
	adviseCluster = "correct --join or --advertise-addr on the misconfigured node, or start it with an empty data directory"
)

// serve performs the TLS handshake and hello exchange on an accepted connection, then dispatches it by protocol.
func (m *Mux) serve(raw net.Conn, e *list.Element) {
	defer m.removePending(e)
	c, err := m.serverHandshake(raw)
	if err != nil {
		m.logInbound(raw.RemoteAddr().String(), err)
		_ = raw.Close()
		return
	}
	m.removePending(e)
	if proto := c.ConnectionState().NegotiatedProtocol; proto == ProtoRPC {
		m.serveRPC(c)
	} else if l := m.listenerFor(proto); l == nil || !l.deliver(c) {
		_ = c.Close()
	}
}

// serverHandshake performs the server side of the TLS handshake and hello exchange.
func (m *Mux) serverHandshake(raw net.Conn) (*Conn, error) {
	_ = raw.SetDeadline(time.Now().Add(m.cfg.HandshakeTimeout))
	mt := &countingConn{Conn: raw}
	tc := tls.Server(mt, m.serverTLS)
	if err := tc.HandshakeContext(m.ctx); err != nil {
		linger(raw)
		return nil, err
	}
	cs := tc.ConnectionState()
	if cs.NegotiatedProtocol == ProtoGuest {
		m.cfg.Guests.Serve(m.ctx, tc)
		return nil, errGuest
	}
	leaf := cs.PeerCertificates[0]
	key, err := m.creds.Load().verify(leaf)
	if err != nil {
		return nil, err
	}
	h, err := readHello(tc)
	if err != nil {
		return nil, err
	}
	c := &Conn{
		Conn: tc, mux: m, raw: mt, key: key, inbound: true, self: m.identity(),
		peer: Peer{Identity: h.Identity, RemoteAddr: raw.RemoteAddr().String()},
	}
	code, reason := m.authorize(c, cs.NegotiatedProtocol, leaf.Subject.CommonName)
	ans := helloReply{Identity: c.self, code: code, reason: reason}
	if code == accepted {
		// Track the connection before replying, so that Close finds every connection that was accepted.
		if err := m.track(c); err != nil {
			return nil, err
		}
	}
	if _, err := tc.Write(ans.encode()); err != nil {
		m.forget(c)
		return nil, err
	}
	if code != accepted {
		_ = tc.Close()
		return nil, &RefusedError{Peer: c.peer, Reason: reason, code: code}
	}
	_ = raw.SetDeadline(time.Time{})
	return c, nil
}

func (m *Mux) identity() Identity {
	id := m.cfg.Identity()
	id.NodeID = m.nodeID
	return id
}

// authorize decides whether an authenticated peer may use proto. It returns a refusal code and the reason.
func (m *Mux) authorize(c *Conn, proto, proved string) (refusal, string) {
	switch {
	case c.peer.NodeID == "" || clip(proved, maxID) != c.peer.NodeID:
		return refusedHello, "the node id in the hello does not match the certificate"
	case m.full():
		return refusedOther, fmt.Sprintf("too many connections (%d)", m.cfg.MaxConns)
	case proto == ProtoRPC:
		return accepted, "" // RPC connections are authorized per request, because non-members may call some methods
	case proto == "":
		return refusedHello, "no protocol was requested"
	}
	if code, reason := checkMembership(c.self, c.peer.Identity); code != accepted {
		return code, reason
	}
	if m.listenerFor(proto) == nil {
		return refusedMethod, fmt.Sprintf("%s does not serve %s at the moment", m.nodeID, proto)
	}
	return accepted, ""
}

// linger gives the peer time to read our TLS alert. Closing a socket with unread data resets the connection, and the
// peer would lose the alert.
func linger(raw net.Conn) {
	if cw, ok := raw.(interface{ CloseWrite() error }); ok && cw.CloseWrite() == nil {
		_ = raw.SetReadDeadline(time.Now().Add(500 * time.Millisecond))
		_, _ = io.CopyN(io.Discard, raw, 16<<10)
	}
}

// logInbound logs why an inbound connection was rejected.
func (m *Mux) logInbound(addr string, err error) {
	if m.ctx.Err() != nil {
		return
	}
	h := host(addr)
	var refused *RefusedError
	var notTLS tls.RecordHeaderError
	switch {
	case errors.As(err, &refused):
		args := []any{"peer", addr, "node", refused.Peer.NodeID, "cluster", refused.Peer.ClusterID, "reason", refused.Reason}
		if errors.Is(err, ErrWrongCluster) {
			m.peerLog.print(slog.LevelWarn, h+" cluster", "cluster connection refused: the peer belongs to another cluster", append(args, "fix", adviseCluster)...)
			return
		}
		m.peerLog.print(slog.LevelInfo, h+" refused", "cluster connection refused", args...)
	case isKeyError(err):
		m.peerLog.print(slog.LevelWarn, h+" key", "cluster connection refused: the peer has a different cluster key", "peer", addr, "fix", adviseKey)
	case errors.As(err, &notTLS), errors.Is(err, errHello):
		m.peerLog.print(slog.LevelWarn, h+" alien", "cluster connection refused: the peer is not an lbnode process", "peer", addr, "error", err)
	default: // port scans, TCP health checks, timeouts and disconnects
		m.peerLog.print(slog.LevelDebug, h+" other", "cluster connection not established", "peer", addr, "error", err)
	}
}

// isKeyError reports whether err is a cluster key mismatch, detected either locally or by the peer, which sends a TLS
// alert.
func isKeyError(err error) bool {
	if errors.Is(err, ErrWrongKey) {
		return true
	}
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "remote error" || op.Err == nil {
		return false
	}
	text := op.Err.Error() // match on the text, because crypto/tls does not export its alert values
	return strings.Contains(text, "bad certificate") || strings.Contains(text, "unknown certificate authority")
}

// Accept returns the listener for a stream protocol. Members' connections for that protocol are refused unless the
// listener is open. Repeated calls return the same listener until it is closed. For an unknown protocol, or after
// Mux.Close, Accept returns a closed listener.
func (m *Mux) Accept(proto string) net.Listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.listeners[proto]; l != nil {
		return l
	}
	l := &listener{mux: m, proto: proto, ch: make(chan *Conn), done: make(chan struct{})}
	if m.closed || (proto != ProtoRaft && proto != ProtoGossip && proto != ProtoFeed) {
		l.once.Do(func() { close(l.done) })
		return l
	}
	m.listeners[proto] = l
	return l
}

func (m *Mux) listenerFor(proto string) *listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listeners[proto]
}

type listener struct {
	mux   *Mux
	proto string
	ch    chan *Conn
	done  chan struct{}
	once  sync.Once
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ch:
		return c, nil
	case <-l.done:
		return nil, ErrClosed
	}
}

// Close implements net.Listener. It does not close accepted connections.
func (l *listener) Close() error {
	l.once.Do(func() {
		l.mux.mu.Lock()
		if l.mux.listeners[l.proto] == l {
			delete(l.mux.listeners, l.proto)
		}
		l.mux.mu.Unlock()
		close(l.done)
	})
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.mux.Addr() }

// deliver passes c to Accept. It gives up after HandshakeTimeout, so that the peer of an overloaded listener can retry.
func (l *listener) deliver(c *Conn) bool {
	ctx, cancel := context.WithTimeout(l.mux.ctx, l.mux.cfg.HandshakeTimeout)
	defer cancel()
	select {
	case l.ch <- c:
		return true
	case <-l.done:
	case <-ctx.Done():
	}
	return false
}
