package udp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/ports"
)

var errStopped = errors.New("the node is shutting down")

// Limiter enforces the node's connection limit, which UDP sessions share with TCP connections.
type Limiter interface {
	// AcquireSession reports whether a session may start. If it returns true, the caller must call ReleaseSession once.
	AcquireSession() bool
	ReleaseSession()
}

// Config configures a Server.
type Config struct {
	Proxy  *proxy.Proxy
	Limit  Limiter
	Listen listen.Config
	Logger *slog.Logger
}

// Server serves the UDP streams of a node. It is safe for concurrent use.
type Server struct {
	cfg     Config
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	shared  sharedSockets
	stopped atomic.Bool    // set by Shutdown
	wg      sync.WaitGroup // counts the flows, and the ports that are being read
	poller  *poller        // created with the first port, and never changed afterwards
	release sync.Once      // closes the poller and the shared sockets

	mu     sync.Mutex // guards the fields below and port.flows
	ports  map[netip.AddrPort]*port
	queued int // memory used by the queues of all flows, in bytes
}

// New returns a Server without open ports.
func New(cfg Config) *Server {
	up := cfg.Proxy.Upstream()
	dial := up.Names.Dialer(&net.Dialer{Control: up.Files.Control(func() {})})
	return &Server{cfg: cfg, dial: dial, ports: map[netip.AddrPort]*port{}}
}

// OpenPort implements [ports.Engine]. It prefers an inherited socket to binding a new one.
func (s *Server) OpenPort(socket ports.Socket) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped.Load() {
		return errStopped
	}
	if s.ports[socket.Addr] != nil {
		return nil
	}
	if s.poller == nil {
		var err error
		if s.poller, err = newPoller(s.cfg.Proxy.Upstream().Files.Check); err != nil {
			return err
		}
	}
	conn, err := s.cfg.Listen.ListenUDP(socket.HostPort())
	if err != nil {
		return err
	}
	p, err := newPort(s, conn)
	if err != nil {
		return err
	}
	s.ports[socket.Addr] = p
	return nil
}

// ClosePort implements [ports.Engine]. The port's sessions end, because their responses need the port's socket.
func (s *Server) ClosePort(socket ports.Socket) {
	s.mu.Lock()
	p := s.ports[socket.Addr]
	delete(s.ports, socket.Addr)
	s.mu.Unlock()
	if p != nil {
		p.close()
	}
}

// Sockets returns duplicates of the ports' descriptors, for a process that takes over from this process.
func (s *Server) Sockets() (files []*os.File, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.ports {
		f, err := p.socket.file()
		if err != nil {
			for _, f := range files {
				f.Close()
			}
			return nil, fmt.Errorf("duplicate the socket of UDP port %d: %w", p.addr.Port(), err)
		}
		files = append(files, f)
	}
	return files, nil
}

// CutOff ends the sessions that use a backend. The next datagram of each client starts a new session.
func (s *Server) CutOff(backendID string) {
	for _, p := range s.openPorts() {
		p.endSessions(func(s *session) bool { return s.attempt.Upstream.ID() == backendID })
	}
}

func (s *Server) openPorts() []*port {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.ports))
}

// Shutdown stops reading from clients, and forwards the responses of open sessions until the sessions end or ctx is
// done. It then closes all sockets. Unread datagrams remain available to a process that has inherited the ports.
func (s *Server) Shutdown(ctx context.Context) {
	s.stopped.Store(true)
	open := s.openPorts()
	for _, p := range open {
		p.stopReading()
		p.endSessions(nil)
	}
	closeAll := sync.OnceFunc(func() {
		for _, p := range open {
			p.close()
		}
	})
	defer context.AfterFunc(ctx, closeAll)()
	s.wg.Wait()
	closeAll()
	s.release.Do(func() {
		s.shared.close()
		if s.poller != nil {
			s.poller.close()
		}
	})
}
