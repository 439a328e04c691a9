package dns

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"
)

// maxConns is how many TCP connections a listener has at a time, and a tenth of it how many one client network has. Resolvers come by TCP seldom.
const maxConns = 1000

// Server answers by UDP and TCP. All methods may be called by any number of goroutines.
type Server struct {
	table   atomic.Pointer[Table]
	limit   *limiter
	now     func() time.Time
	servers []*dns.Server
	addrs   []net.Addr

	answers [16]atomic.Uint64 // by response code
	limited atomic.Uint64
	closed  atomic.Bool
}

// Counts are what a server has done since its start.
type Counts struct {
	Answers map[string]uint64 // by response code, such as NOERROR
	Limited uint64            // answers that were shortened or left out, as a network had too many
}

// Listen opens addresses, each for UDP and TCP. Close must follow.
func Listen(addrs []string) (*Server, error) {
	s := &Server{limit: newLimiter(), now: time.Now}
	s.Update(Compile(Cluster{}))
	for _, addr := range addrs {
		p, l, err := listen(addr)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.addrs = append(s.addrs, p.LocalAddr())
		for _, srv := range []*dns.Server{{PacketConn: p}, {Listener: newLimitedListener(l)}} {
			srv.Handler, srv.DecorateWriter, srv.UDPSize = dns.HandlerFunc(s.serve), s.decorate, largest
			srv.MsgAcceptFunc = accept
			s.servers = append(s.servers, srv)
		}
	}
	return s, nil
}

// listen opens one port for both. Port 0 is any that is free for both.
func listen(addr string) (net.PacketConn, net.Listener, error) {
	host, port, _ := net.SplitHostPort(addr) // listenBoth says what is wrong with it
	p, l, err := listenBoth(addr)
	for tries := 1; port == "0" && errors.Is(err, syscall.EADDRINUSE) && tries < 100; tries++ {
		p, l, err = listenBoth(addr)
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE) && wildcard(host):
		err = fmt.Errorf("%w: another name server of this host, such as systemd-resolved, has the port at one of its addresses; name the address that clients ask, such as 192.0.2.1:%s", err, port)
	case errors.Is(err, syscall.EACCES):
		err = fmt.Errorf("%w: ports below 1024 need the capability CAP_NET_BIND_SERVICE, which the unit in packaging/systemd has", err)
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

// accept leaves to the table what is wrong with a question. Answers are no questions.
func accept(h dns.Header) dns.MsgAcceptAction {
	const response = 1 << 15
	if h.Bits&response != 0 {
		return dns.MsgIgnore
	}
	return dns.MsgAccept
}

// Update puts a table in force.
func (s *Server) Update(t *Table) { s.table.Store(t) }

// Addrs is where the server listens, in the order of Listen.
func (s *Server) Addrs() []net.Addr { return s.addrs }

// Counts returns what the server has counted.
func (s *Server) Counts() Counts {
	c := Counts{Answers: map[string]uint64{}, Limited: s.limited.Load()}
	for code := range s.answers {
		if n := s.answers[code].Load(); n > 0 {
			c.Answers[dns.RcodeToString[code]] = n
		}
	}
	return c
}

// Serve answers until Close, or returns why it cannot. It may be called once.
func (s *Server) Serve() error {
	errs := make([]error, len(s.servers))
	var wg sync.WaitGroup
	for i, srv := range s.servers {
		wg.Go(func() {
			if err := srv.ActivateAndServe(); err != nil && !s.closed.Load() {
				errs[i] = err
				_ = s.Close() // half a server is none
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Close ends the server and its connections.
func (s *Server) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	var errs []error
	for _, srv := range s.servers {
		if srv.Shutdown() == nil {
			continue
		}
		// It has not begun.
		if srv.PacketConn != nil {
			errs = append(errs, srv.PacketConn.Close())
		} else {
			errs = append(errs, srv.Listener.Close())
		}
	}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, net.ErrClosed) })...)
}

func (s *Server) serve(w dns.ResponseWriter, q *dns.Msg) {
	_, datagram := w.RemoteAddr().(*net.UDPAddr)
	_ = w.WriteMsg(s.table.Load().Answer(q, datagram)) // who asked may be gone
}

// decorate has every answer pass the limits, also those that the library gives by itself.
func (s *Server) decorate(w dns.Writer) dns.Writer { return writer{w.(dns.ResponseWriter), s} }

type writer struct {
	dns.ResponseWriter
	s *Server
}

// Write implements [dns.Writer].
func (w writer) Write(b []byte) (int, error) {
	if from, ok := w.RemoteAddr().(*net.UDPAddr); ok {
		switch w.s.limit.take(from.AddrPort().Addr(), w.s.now()) {
		case shorten:
			w.s.limited.Add(1)
			b = shortened(b)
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

// shortened is an answer that says only that there is more by TCP.
func shortened(b []byte) []byte {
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
