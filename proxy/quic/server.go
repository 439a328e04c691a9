package quic

import (
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	quicgo "github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/ports"
)

const (
	// retryHandshakes is the number of unfinished handshakes at which new clients must first prove their address. That
	// costs a round trip, but keeps packets with forged addresses from using CPU time and memory.
	retryHandshakes = 32
	// maxHandshakes is the number of unfinished handshakes at which new clients are rejected.
	maxHandshakes = 1024
)

var (
	errStopped    = errors.New("the node is not accepting HTTP/3 connections")
	errBusy       = errors.New("too many unfinished handshakes")
	errNotOffered = errors.New("HTTP/3 is not enabled for this server name")
)

// Handler decides which connections a Server accepts. Its methods are called concurrently.
type Handler interface {
	// Offers reports whether a client may complete a handshake for the given server name.
	Offers(peer netip.Addr, local netip.AddrPort, serverName string) bool
	// Accept is called after the handshake and may block briefly. It returns nil to reject the connection.
	Accept(*Conn) ConnHandler
}

// ConnHandler serves the requests of one connection. Its methods are called concurrently and must not block.
type ConnHandler interface {
	// Serve takes ownership of a request, and must eventually close it.
	Serve(*Request)
	// Flooded is called when the connection is closed because the client has canceled too many requests.
	Flooded()
	// Closed is called once, after the connection and all of its requests have been closed.
	Closed()
}

// Config configures a Server.
type Config struct {
	Handler Handler
	Listen  listen.Config
	TLS     *tls.Config // shared with the TCP listeners, so that certificates and session ticket keys are the same
	// Secret returns the secret from which the stateless reset and token keys of a new port are derived. Servers with the
	// same secret can reset each other's connections, so a client notices at once that its server has restarted or that a
	// virtual IP has moved. If Secret is nil or returns nil, the keys are random.
	Secret func() []byte
	NodeID string // determines the prefix of the connection IDs; see [IDPrefix]
	// InboxDir is a private directory in which the processes of a node find each other; see [Server.Yield].
	InboxDir string
	Logger   *slog.Logger

	HeaderBytes      int           // maximum size of a request's header section
	Streams          int           // maximum concurrent requests on one connection
	HandshakeTimeout time.Duration // time allowed for a handshake
	HeadTimeout      time.Duration // time allowed for the first request of a connection, and for each header section
	IdleTimeout      time.Duration // time allowed between requests
	PingAfter        time.Duration // how long a client may be silent before it is sent a PING
	PingWait         time.Duration // how long the client has to acknowledge a PING
	LingerTime       time.Duration // how long a draining connection waits for packets in transit
}

// Server serves HTTP/3 on a set of UDP ports. It is safe for concurrent use.
type Server struct {
	cfg        Config
	older      map[portTag]*net.UnixConn // the inboxes of the old processes that were running at the start
	handshakes atomic.Int64              // number of unfinished handshakes
	requests   atomic.Uint64
	warnOnce   sync.Once
	wg         sync.WaitGroup

	mu      sync.Mutex // guards the fields below, port.conns, port.retired and port.passed
	ports   map[netip.AddrPort]*port
	stopped bool
}

// port is a UDP socket and its connections.
type port struct {
	addr      netip.AddrPort
	socket    *socket
	transport *quicgo.Transport
	conns     map[*Conn]struct{}
	retired   bool // the port rejects new connections and closes after its last connection
	passed    bool // a new process has been given the socket
}

// New returns a Server without open ports.
func New(cfg Config) *Server {
	older, err := dialInboxes(cfg.InboxDir)
	if err != nil {
		cfg.Logger.Warn("cannot reach all old processes; their HTTP/3 connections will be reset", "error", err)
	}
	return &Server{cfg: cfg, older: older, ports: map[netip.AddrPort]*port{}}
}

// Stats returns the number of open connections, and the number of requests since the server was created.
func (s *Server) Stats() (conns int, requests uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.ports {
		conns += len(p.conns)
	}
	return conns, s.requests.Load()
}

// ConnsTo returns the number of open connections to a local IP address.
func (s *Server) ConnsTo(local netip.Addr) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.ports {
		for c := range p.conns {
			if c.Local.Addr() == local {
				n++
			}
		}
	}
	return n
}

// OpenPort starts serving the address of a socket. If the port is open or still draining, OpenPort keeps using it.
func (s *Server) OpenPort(want ports.Socket) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return errStopped
	}
	if p := s.ports[want.Addr]; p != nil {
		p.retired = false
		return nil
	}
	reset, token, err := s.deriveKeys()
	if err != nil {
		return fmt.Errorf("derive the QUIC keys: %w", err)
	}
	conn, err := s.cfg.Listen.ListenUDP(want.HostPort())
	if err != nil {
		return err
	}
	sock := &socket{UDPConn: conn, batch: ipv4.NewPacketConn(conn), ids: s.newConnIDs(), older: s.older}
	p := &port{addr: want.Addr, socket: sock, conns: map[*Conn]struct{}{}}
	p.transport = &quicgo.Transport{
		Conn: sock, ConnectionIDGenerator: sock.ids, StatelessResetKey: &reset, TokenGeneratorKey: &token,
		VerifySourceAddress: func(net.Addr) bool { return s.handshakes.Load() >= retryHandshakes },
		ConnContext:         s.beginHandshake,
	}
	silenceBufferWarning()
	ln, err := p.transport.Listen(&tls.Config{GetConfigForClient: s.tlsConfig}, s.transportConfig())
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	s.warnOnce.Do(func() { checkReceiveBuffer(conn, s.cfg.Logger) })
	s.ports[p.addr] = p
	s.wg.Go(func() { s.acceptLoop(ln, p) })
	return nil
}

func (s *Server) deriveKeys() (reset quicgo.StatelessResetKey, token quicgo.TokenGeneratorKey, err error) {
	var secret []byte
	if s.cfg.Secret != nil {
		secret = s.cfg.Secret()
	}
	if secret == nil {
		secret = []byte(rand.Text())
	}
	keys, err := hkdf.Key(sha256.New, secret, nil, "lbnode QUIC reset and token keys", len(reset)+len(token))
	if err != nil {
		return reset, token, err
	}
	return quicgo.StatelessResetKey(keys), quicgo.TokenGeneratorKey(keys[len(reset):]), nil
}

func (s *Server) transportConfig() *quicgo.Config {
	return &quicgo.Config{
		HandshakeIdleTimeout: s.cfg.HandshakeTimeout / 2, // quic-go allows twice this time for the whole handshake
		KeepAlivePeriod:      s.cfg.PingAfter, MaxIdleTimeout: s.cfg.PingAfter + s.cfg.PingWait,
		// The default of 1,280 bytes plus headers does not fit through many VPNs. Path MTU discovery raises the size later.
		InitialPacketSize:  1200,
		MaxIncomingStreams: int64(s.cfg.Streams), MaxIncomingUniStreams: 16,
		// A canceled stream counts against the limit until its request has ended in the engine too.
		RequireStreamCreditRelease: true,
		InitialStreamReceiveWindow: 256 << 10, MaxStreamReceiveWindow: 4 << 20,
		InitialConnectionReceiveWindow: 1 << 20, MaxConnectionReceiveWindow: 8 << 20,
	}
}

// handshake describes how a connection began.
type handshake struct {
	peer      netip.AddrPort // recorded here, because the client can migrate before the connection is accepted
	done      func()         // removes the connection from Server.handshakes
	completed *atomic.Bool
	began     time.Time
}

// handshakeKey is the context key of a connection's handshake.
type handshakeKey struct{}

func handshakeOf(qc *quicgo.Conn) handshake { return qc.Context().Value(handshakeKey{}).(handshake) }

// HandshakeCompleted reports whether a handshake has succeeded, given the context of its [tls.ClientHelloInfo].
func HandshakeCompleted(ctx context.Context) bool {
	h, ok := ctx.Value(handshakeKey{}).(handshake)
	return ok && h.completed.Load()
}

// beginHandshake counts a handshake until the connection is accepted or ctx is done.
func (s *Server) beginHandshake(ctx context.Context, client *quicgo.ClientInfo) (context.Context, error) {
	if s.handshakes.Add(1) > maxHandshakes {
		s.handshakes.Add(-1)
		return nil, errBusy
	}
	done := sync.OnceFunc(func() { s.handshakes.Add(-1) })
	context.AfterFunc(ctx, done)
	return context.WithValue(ctx, handshakeKey{}, handshake{addrPortOf(client.RemoteAddr), done, new(atomic.Bool), time.Now()}), nil
}

// tlsConfig returns the configuration that a TCP listener would use for hello, with HTTP/3 as the only protocol.
func (s *Server) tlsConfig(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if !s.cfg.Handler.Offers(addrPortOf(hello.Conn.RemoteAddr()).Addr(), addrPortOf(hello.Conn.LocalAddr()), hello.ServerName) {
		return nil, errNotOffered
	}
	cfg := s.cfg.TLS
	if cfg.GetConfigForClient != nil {
		own, err := cfg.GetConfigForClient(hello)
		if err != nil {
			return nil, err
		}
		if own != nil {
			cfg = own
		}
	}
	cfg = cfg.Clone()
	cfg.NextProtos, cfg.GetConfigForClient = []string{"h3"}, nil
	return cfg, nil
}

func addrPortOf(a net.Addr) netip.AddrPort {
	udp, ok := a.(*net.UDPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	at := udp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}

// acceptLoop serves the connections of a port until the port is closed.
func (s *Server) acceptLoop(ln *quicgo.Listener, p *port) {
	for {
		qc, err := ln.Accept(context.Background())
		if err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.ports[p.addr] == p {
				s.cfg.Logger.Error("an HTTP/3 port has failed; restart the node to open it again", "addr", p.addr.String(), "error", err)
			}
			return
		}
		h := handshakeOf(qc)
		h.completed.Store(true)
		h.done()
		s.wg.Go(func() { s.serve(newConn(s, qc), p) })
	}
}

// serve serves a connection until it has ended.
func (s *Server) serve(c *Conn, p *port) {
	s.mu.Lock()
	retired := p.retired
	if !retired {
		p.conns[c] = struct{}{}
	}
	s.mu.Unlock()
	if retired {
		c.closeWith(codeRequestRejected)
		return
	}
	c.serve()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(p.conns, c)
	s.closeIfDrained(p)
}

// ClosePort drains the connections of a port. The socket stays open until their requests have finished.
func (s *Server) ClosePort(socket ports.Socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.ports[socket.Addr]; p != nil {
		s.retire(p)
	}
}

// retire starts draining p. The caller holds s.mu.
func (s *Server) retire(p *port) {
	p.retired = true
	for c := range p.conns {
		c.GoAway()
	}
	s.closeIfDrained(p)
}

// closeIfDrained closes a retired port that has no connections. The caller holds s.mu.
func (s *Server) closeIfDrained(p *port) {
	if p.retired && len(p.conns) == 0 && s.ports[p.addr] == p {
		s.closeNow(p)
	}
}

// closeNow closes a port, which ends its connections. The caller holds s.mu.
func (s *Server) closeNow(p *port) {
	delete(s.ports, p.addr)
	// Closing the socket frees the address at once. Closing the transport can block on an unfinished handshake.
	if err := p.socket.Close(); err != nil {
		s.cfg.Logger.Warn("cannot close an HTTP/3 port", "addr", p.addr.String(), "error", err)
	}
	s.wg.Go(func() { _ = p.transport.Close() }) // cannot fail, because the transport does not own the socket
}

// Shutdown drains all ports and waits until they are closed. If ctx ends first, Shutdown closes the remaining
// connections, and returns the context's error if that aborts a request.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.stopped = true
	var open []*Conn
	for _, p := range s.ports {
		for c := range p.conns {
			open = append(open, c)
		}
		s.retire(p)
	}
	s.mu.Unlock()
	var aborted atomic.Bool
	defer context.AfterFunc(ctx, func() {
		for _, c := range open {
			if c.busy() {
				aborted.Store(true)
			}
			c.Close()
		}
	})()
	s.wg.Wait()
	for _, inbox := range s.older {
		inbox.Close()
	}
	if aborted.Load() {
		return ctx.Err()
	}
	return nil
}
