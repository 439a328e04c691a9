package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"
)

// Dial opens a stream with protocol proto to the node at addr. ctx and HandshakeTimeout limit dialing and the
// handshake, but not the lifetime of the stream. Where applicable, the error matches ErrWrongKey, ErrWrongCluster,
// ErrNotMember, ErrNoMethod, ErrRefused or ErrNotPeer.
func (m *Mux) Dial(ctx context.Context, addr, proto string) (net.Conn, error) {
	c, err := m.dial(ctx, addr, proto)
	if err != nil {
		return nil, fmt.Errorf("dial %s (%s): %w", addr, proto, err)
	}
	return c, nil
}

// Stream is a view of a Mux that is restricted to one stream protocol.
type Stream struct {
	mux   *Mux
	proto string
}

// Stream returns a Stream for the given protocol.
func (m *Mux) Stream(proto string) Stream { return Stream{m, proto} }

// Dial calls Mux.Dial with the stream's protocol.
func (s Stream) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return s.mux.Dial(ctx, addr, s.proto)
}

// Listener calls Mux.Accept with the stream's protocol.
func (s Stream) Listener() net.Listener { return s.mux.Accept(s.proto) }

func (m *Mux) dial(ctx context.Context, addr, proto string) (*Conn, error) {
	if m.ctx.Err() != nil {
		return nil, ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.HandshakeTimeout)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	raw, err := m.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c, err := m.clientHandshake(ctx, raw, proto)
	if err != nil {
		_ = raw.Close()
		if m.ctx.Err() != nil {
			return nil, ErrClosed
		}
		err = classifyDialError(err)
		m.logOutbound(addr, err)
		return nil, err
	}
	return c, nil
}

// clientHandshake performs the client side of the TLS handshake and hello exchange.
func (m *Mux) clientHandshake(ctx context.Context, raw net.Conn, proto string) (*Conn, error) {
	cfg := m.tlsConfig()
	cfg.NextProtos = []string{proto}
	cfg.ServerName = serverName(m.creds.Load().keys[0])
	mt := &countingConn{Conn: raw}
	tc := tls.Client(mt, cfg)
	if err := tc.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	cs := tc.ConnectionState()
	if cs.NegotiatedProtocol != proto {
		return nil, ErrNotPeer
	}
	key, err := m.creds.Load().verify(cs.PeerCertificates[0])
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	c := &Conn{Conn: tc, mux: m, raw: mt, key: key, self: m.identity()}
	ans, err := m.exchangeHello(c)
	if !stop() && err == nil {
		err = context.Cause(ctx) // canceling ctx set a past deadline on the connection, so it is now unusable
	}
	if err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		return nil, err
	}
	if proved := clip(cs.PeerCertificates[0].Subject.CommonName, maxID); ans.NodeID != printable(proved) {
		return nil, fmt.Errorf("%w: %q presented the certificate of %q", ErrNotPeer, ans.NodeID, proved)
	}
	if proto != ProtoRPC {
		if code, _ := checkMembership(c.self, ans.Identity); code != accepted {
			return nil, &RefusedError{Peer: c.peer, Reason: "cluster ids differ", code: code}
		}
	}
	if err := m.track(c); err != nil {
		return nil, err
	}
	return c, nil
}

// exchangeHello sends the hello and reads the server's reply.
func (m *Mux) exchangeHello(c *Conn) (helloReply, error) {
	if _, err := c.Conn.Write(hello{c.self}.encode()); err != nil {
		return helloReply{}, err
	}
	ans, err := readHelloReply(c.Conn)
	if err != nil {
		return helloReply{}, err
	}
	c.peer = Peer{Identity: ans.Identity, RemoteAddr: c.RemoteAddr().String()}
	if ans.code != accepted {
		return helloReply{}, &RefusedError{Peer: c.peer, Reason: ans.reason, code: ans.code}
	}
	return ans, nil
}

// classifyDialError wraps errors from crypto/tls in this package's sentinel errors.
func classifyDialError(err error) error {
	var notTLS tls.RecordHeaderError
	var op *net.OpError
	switch {
	case errors.Is(err, ErrWrongKey):
		return err
	case isKeyError(err):
		return fmt.Errorf("%w: %w", ErrWrongKey, err)
	case errors.As(err, &notTLS), errors.Is(err, errHello):
		return fmt.Errorf("%w: %w", ErrNotPeer, err)
	case errors.As(err, &op) && op.Op == "remote error" && op.Err != nil && strings.Contains(op.Err.Error(), "no application protocol"):
		return fmt.Errorf("%w: %w", ErrNoMethod, err)
	default:
		return err
	}
}

// logOutbound logs why a peer rejected a connection. Other errors are left for the caller to log.
func (m *Mux) logOutbound(addr string, err error) {
	var refused *RefusedError
	switch {
	case errors.Is(err, ErrWrongKey):
		m.peerLog.print(slog.LevelWarn, "to "+addr+" key", "cannot connect to cluster peer: it has a different cluster key", "peer", addr, "fix", adviseKey)
	case errors.Is(err, ErrNotPeer):
		m.peerLog.print(slog.LevelWarn, "to "+addr+" alien", "cannot connect to cluster peer: the address is not an lbnode cluster port", "peer", addr, "error", err)
	case errors.As(err, &refused):
		m.logRefused(addr, refused)
	}
}

func (m *Mux) logRefused(addr string, refused *RefusedError) {
	args := []any{"peer", addr, "node", refused.Peer.NodeID, "cluster", refused.Peer.ClusterID, "reason", refused.Reason}
	if errors.Is(refused, ErrWrongCluster) {
		m.peerLog.print(slog.LevelWarn, "to "+addr+" cluster", "cluster peer refused the connection: it belongs to another cluster", append(args, "fix", adviseCluster)...)
		return
	}
	m.peerLog.print(slog.LevelInfo, "to "+addr+" refused", "cluster peer refused the connection", args...)
}
