package dns

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/internal/contain"
)

// maxConns limits the TCP connections per listener. One client network may use a tenth of them. Resolvers rarely use
// TCP.
const maxConns = 1000

// Server serves DNS over UDP and TCP. Its methods are safe for concurrent use.
type Server struct {
	// Log receives the panics of queries. It must be set before Serve is called; the default is slog.Default().
	Log *slog.Logger

	table   atomic.Pointer[Table]
	limit   *limiter
	now     func() time.Time
	servers []*dns.Server
	addrs   []net.Addr

	answers [16]atomic.Uint64 // response counts by response code
	limited atomic.Uint64
	closed  atomic.Bool
}

// Counts holds a server's counters since it started.
type Counts struct {
	Answers map[string]uint64 // response counts by response code, such as NOERROR
	Limited uint64            // responses that the rate limiter truncated or dropped
}

// Listen binds each address for both UDP and TCP. The caller must call Close.
func Listen(addrs []string) (*Server, error) {
	s := &Server{Log: slog.Default(), limit: newLimiter(), now: time.Now}
	s.Update(Compile(Cluster{}))
	for _, addr := range addrs {
		p, l, err := listen(addr)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.addrs = append(s.addrs, p.LocalAddr())
		for _, srv := range []*dns.Server{{PacketConn: p}, {Listener: newLimitedListener(l)}} {
			srv.Handler, srv.DecorateWriter, srv.UDPSize = dns.HandlerFunc(s.serve), s.decorate, maxUDPSize
			srv.MsgAcceptFunc = accept
			s.servers = append(s.servers, srv)
		}
	}
	return s, nil
}

// listen binds addr for UDP and TCP. For port 0, it finds a port that is free for both.
func listen(addr string) (net.PacketConn, net.Listener, error) {
	host, port, _ := net.SplitHostPort(addr) // listenBoth reports a malformed address
	p, l, err := listenBoth(addr)
	for tries := 1; port == "0" && errors.Is(err, syscall.EADDRINUSE) && tries < 100; tries++ {
		p, l, err = listenBoth(addr)
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE) && wildcard(host):
		err = fmt.Errorf("%w: another name server on this host, such as systemd-resolved, uses this port on one of its addresses; listen on a specific address instead, such as 192.0.2.1:%s", err, port)
	case errors.Is(err, syscall.EACCES):
		err = fmt.Errorf("%w: ports below 1024 require the CAP_NET_BIND_SERVICE capability, which the unit in packaging/systemd grants", err)
	}
	return p, l, err
}

func listenBoth(addr string) (net.PacketConn, net.Listener, error) {
	p, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, nil, err
	}
	l, err := net.Listen("tcp", p.LocalAddr().String())
	if err != nil {
		p.Close()
		return nil, nil, err
	}
	return p, l, nil
}

func wildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// accept ignores DNS responses and accepts all other messages. Table.Answer handles malformed queries.
func accept(h dns.Header) dns.MsgAcceptAction {
	const response = 1 << 15
	if h.Bits&response != 0 {
		return dns.MsgIgnore
	}
	return dns.MsgAccept
}

// Update replaces the records that the server responds with.
func (s *Server) Update(t *Table) { s.table.Store(t) }

// Addrs returns the bound addresses, in the order passed to Listen.
func (s *Server) Addrs() []net.Addr { return s.addrs }

// Counts returns the server's counters.
func (s *Server) Counts() Counts {
	c := Counts{Answers: map[string]uint64{}, Limited: s.limited.Load()}
	for code := range s.answers {
		if n := s.answers[code].Load(); n > 0 {
			c.Answers[dns.RcodeToString[code]] = n
		}
	}
	return c
}

// Serve handles queries until Close is called or a listener fails. It must be called only once.
func (s *Server) Serve() error {
	errs := make([]error, len(s.servers))
	var wg sync.WaitGroup
	for i, srv := range s.servers {
		wg.Go(func() {
			if err := srv.ActivateAndServe(); err != nil && !s.closed.Load() {
				errs[i] = err
				_ = s.Close() // if one listener fails, stop them all
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Close stops the server and closes its connections.
func (s *Server) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	var errs []error
	for _, srv := range s.servers {
		if srv.Shutdown() == nil {
			continue
		}
		// Shutdown fails if the server has not started. In that case, close the socket directly.
		if srv.PacketConn != nil {
			errs = append(errs, srv.PacketConn.Close())
		} else {
			errs = append(errs, srv.Listener.Close())
		}
	}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, net.ErrClosed) })...)
}

func (s *Server) serve(w dns.ResponseWriter, q *dns.Msg) {
	defer contain.Recover(s.Log, "DNS query")
	_, datagram := w.RemoteAddr().(*net.UDPAddr)
	_ = w.WriteMsg(s.table.Load().Answer(q, datagram)) // a write error only means that the client is gone
}

// decorate applies the rate limit to every response, including those that the DNS library generates itself.
func (s *Server) decorate(w dns.Writer) dns.Writer { return writer{w.(dns.ResponseWriter), s} }

type writer struct {
	dns.ResponseWriter
	s *Server
}

// Write implements [dns.Writer].
func (w writer) Write(b []byte) (int, error) {
	if from, ok := w.RemoteAddr().(*net.UDPAddr); ok {
		switch w.s.limit.take(from.AddrPort().Addr(), w.s.now()) {
		case truncate:
			w.s.limited.Add(1)
			b = truncated(b)
		case drop:
			w.s.limited.Add(1)
			return len(b), nil
		}
	}
	if len(b) > 3 {
		w.s.answers[b[3]&0xf].Add(1)
	}
	return w.ResponseWriter.Write(b)
}

// truncated returns an empty copy of a response with the TC flag set, which tells the client to retry over TCP.
func truncated(b []byte) []byte {
	var m dns.Msg
	if m.Unpack(b) != nil {
		return b[:0]
	}
	m.Answer, m.Ns, m.Extra, m.Truncated = nil, nil, nil, true
	out, err := m.Pack()
	if err != nil {
		return b[:0]
	}
	return out
}
