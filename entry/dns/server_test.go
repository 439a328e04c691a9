package dns

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// start runs a server on a free port until the test ends.
func start(t *testing.T, now func() time.Time) *Server {
	t.Helper()
	s, err := Listen([]string{"127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	s.now = now
	done := make(chan error, 1)
	go func() { done <- s.Serve() }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s
}

func exchange(t *testing.T, s *Server, network string) *dns.Msg {
	t.Helper()
	q := new(dns.Msg)
	q.SetQuestion("_http._tcp.lb.example.com.", dns.TypeSRV)
	c := dns.Client{Net: network, Timeout: 5 * time.Second}
	m, _, err := c.ExchangeContext(t.Context(), q, s.Addrs()[0].String())
	if err != nil {
		t.Fatalf("by %s: %v", network, err)
	}
	return m
}

func TestServer(t *testing.T) {
	t.Parallel()
	s := start(t, time.Now)
	if m := exchange(t, s, "udp"); m.Rcode != dns.RcodeRefused {
		t.Errorf("before there is a table: %s, want REFUSED", tell(m))
	}
	s.Update(many())
	if m := exchange(t, s, "udp"); !m.Truncated {
		t.Errorf("by UDP: %d answers, want the word that there are more", len(m.Answer))
	}
	if m := exchange(t, s, "tcp"); m.Truncated || len(m.Answer) != 50 {
		t.Errorf("by TCP: %d answers, want 50", len(m.Answer))
	}
	if c := s.Counts(); c.Answers["REFUSED"] != 1 || c.Answers["NOERROR"] != 2 {
		t.Errorf("Counts() = %+v", c)
	}
}

// TestListen_anyPort checks that listening on port 0 succeeds even if the port that the kernel picks for UDP is already
// in use for TCP.
func TestListen_anyPort(t *testing.T) { // not parallel, because it occupies many ports
	for range 800 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	for range 500 {
		p, l, err := listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if p.LocalAddr().String() != l.Addr().String() {
			t.Errorf("UDP is at %s, TCP at %s", p.LocalAddr(), l.Addr())
		}
		p.Close()
		l.Close()
	}
}

// Above the rate limit, half of the responses are truncated to send real clients to TCP, and the other half are
// dropped.
func TestServer_forgedSenders(t *testing.T) {
	t.Parallel()
	s := start(t, func() time.Time { return time.Unix(1, 0) })
	s.Update(many())
	var full, short int
	c, err := net.Dial("udp", s.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	q := new(dns.Msg)
	q.SetQuestion("lb.example.com.", dns.TypeA)
	b, err := q.Pack()
	if err != nil {
		t.Fatal(err)
	}
	const asked = 2 * maxRate
	for i := range asked {
		if _, err := c.Write(b); err != nil {
			t.Fatal(err)
		}
		if i >= maxRate && i%2 == 1 { // this response is dropped
			continue
		}
		answer := make([]byte, maxUDPSize)
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
		n, err := c.Read(answer)
		if err != nil {
			t.Fatalf("question %d: %v", i, err)
		}
		if n == len(b) {
			short++
		} else {
			full++
		}
	}
	if full != maxRate || short != maxRate/2 {
		t.Errorf("%d whole answers and %d short ones, want %d and %d", full, short, maxRate, maxRate/2)
	}
	if m := exchange(t, s, "tcp"); len(m.Answer) != 50 {
		t.Errorf("by TCP there are %d answers, want all", len(m.Answer))
	}
}

func TestLimiter(t *testing.T) {
	t.Parallel()
	l, now := newLimiter(), time.Unix(100, 0)
	count := func(from string, n int, at time.Time) (sent int) {
		for range n {
			if l.take(netip.MustParseAddr(from), at) == send {
				sent++
			}
		}
		return sent
	}
	got := []int{
		count("192.0.2.1", maxRate, now), count("192.0.2.2", 10, now), count("::ffff:192.0.2.3", 10, now), count("198.51.100.1", 10, now),
		count("2001:db8::1", maxRate, now), count("2001:db8:0:ff::1", 10, now), count("2001:db8:0:100::1", 10, now),
		count("64:ff9b::203.0.113.1", maxRate, now), count("64:ff9b::203.0.113.2", 10, now), count("64:ff9b::203.0.114.1", 10, now),
		count("192.0.2.1", 10, now.Add(time.Second)),
	}
	if want := []int{maxRate, 0, 0, 10, maxRate, 0, 10, maxRate, 0, 10, 10}; !slices.Equal(got, want) {
		t.Errorf("answers sent: %v, want %v", got, want)
	}
}

// Idle connections from one network must not lock out other networks.
func TestLimitedListener(t *testing.T) {
	t.Parallel()
	l := newLimitedListener(nil)
	a, b := netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24")
	for range maxConns / 10 {
		if !l.enter(a) {
			t.Fatal("a connection is refused too early")
		}
	}
	if l.enter(a) || !l.enter(b) {
		t.Error("the limit of one network is none, or holds for another one")
	}
	if l.leave(a); !l.enter(a) {
		t.Error("no room after one has gone")
	}
}

func TestListen_errors(t *testing.T) {
	t.Parallel()
	s := start(t, time.Now)
	if _, err := Listen([]string{"127.0.0.1:0", s.Addrs()[0].String()}); err == nil {
		t.Error("a port that is taken can be opened")
	}
}
