package resolve

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// farm is a set of test servers that listen on the same port at different IP addresses and count their connections.
type farm struct {
	port  string
	count map[string]*atomic.Int64
}

func newFarm(t *testing.T, ips ...string) *farm {
	t.Helper()
	for range 100 {
		if f := tryFarm(t, ips); f != nil {
			return f
		}
	}
	t.Fatal("no port is free on all addresses")
	return nil
}

func tryFarm(t *testing.T, ips []string) *farm {
	t.Helper()
	f := &farm{port: "0", count: map[string]*atomic.Int64{}}
	for _, ip := range ips {
		ln, err := net.Listen("tcp", net.JoinHostPort(ip, f.port))
		if err != nil {
			return nil
		}
		f.port = strconv.Itoa(ln.Addr().(*net.TCPAddr).Port)
		n := &atomic.Int64{}
		f.count[ip] = n
		var wg sync.WaitGroup
		wg.Go(func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				n.Add(1)
				c.Close()
			}
		})
		t.Cleanup(func() { ln.Close(); wg.Wait() })
	}
	return f
}

func resolver(t *testing.T, z *zone) *Resolver {
	t.Helper()
	r := New(Config{Logger: slog.New(slog.DiscardHandler), Lookup: z.lookup})
	t.Cleanup(r.Close)
	r.Hold("app.test")
	return r
}

// dialer counts the attempts for each address and simulates unresponsive addresses.
type dialer struct {
	net.Dialer
	mu    sync.Mutex // guards tried
	tried map[netip.Addr]int
}

func newDialer(silent ...string) *dialer {
	d := &dialer{tried: map[netip.Addr]int{}}
	d.ControlContext = func(ctx context.Context, _, address string, _ syscall.RawConn) error {
		ip := netip.MustParseAddrPort(address).Addr()
		d.mu.Lock()
		d.tried[ip]++
		d.mu.Unlock()
		for _, s := range silent {
			if ip.String() == s {
				<-ctx.Done()
				return ctx.Err()
			}
		}
		return nil
	}
	return d
}

func (d *dialer) times(ip string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tried[netip.MustParseAddr(ip)]
}

const dialLimit = time.Minute // timeout for a hung test

func connect(t *testing.T, r *Resolver, d *dialer, port string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), dialLimit)
	defer cancel()
	c, err := r.Dialer(&d.Dialer)(ctx, "tcp", net.JoinHostPort("app.test", port))
	if err == nil {
		c.Close()
	}
	return err
}

// TestDialer_spreads checks that connections rotate through all addresses, skipping an address that refuses connections
// and one that does not respond.
func TestDialer_spreads(t *testing.T) {
	t.Parallel()
	live := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	if ln, err := net.Listen("tcp", "[::1]:0"); err == nil {
		ln.Close()
		live = append(live, "::1")
	}
	f := newFarm(t, live...)
	r := resolver(t, &zone{addrs: addrs(append(live, "127.0.0.4", "127.0.0.5")...), ttl: time.Hour})
	d := newDialer("127.0.0.5")
	const each = 20
	for range each * len(live) {
		if err := connect(t, r, d, f.port); err != nil {
			t.Fatal(err)
		}
	}
	for _, ip := range live {
		if n := d.times(ip); n < each/2 {
			t.Errorf("%s was connected to %d times of %d", ip, n, each*len(live))
		}
	}
	for _, ip := range []string{"127.0.0.4", "127.0.0.5"} {
		if n := d.times(ip); n < 1 || n > each/4 { // a failed address is retried only every 10 seconds
			t.Errorf("%s, which does not answer, was tried %d times", ip, n)
		}
	}
}

// TestDialer_moved checks that a name is looked up again before its TTL expires if its old address stops responding.
func TestDialer_moved(t *testing.T) {
	t.Parallel()
	for name, silent := range map[string][]string{"refused": nil, "silent": {"127.0.0.9"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFarm(t, "127.0.0.1")
			z := &zone{addrs: addrs("127.0.0.9"), ttl: time.Hour}
			r := resolver(t, z)
			d := newDialer(silent...)
			r.mu.Lock()
			n := r.names["app.test"]
			r.mu.Unlock()
			if err := r.await(t.Context(), n); err != nil {
				t.Fatal(err)
			}
			z.set(func() { z.addrs = addrs("127.0.0.1") })
			r.mu.Lock()
			n.begun = n.begun.Add(-minTTL) // backdate the last lookup, so that a new lookup is allowed immediately
			r.mu.Unlock()
			if err := connect(t, r, d, f.port); err != nil {
				t.Errorf("the first connection after the move: %v", err)
			}
		})
	}
}

// TestDialer_errors checks that the errors match those of a plain net.Dialer.
func TestDialer_errors(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		zone *zone
		want func(error) bool
	}{
		"refused": {&zone{addrs: addrs("127.0.0.9", "127.0.0.8")}, func(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }},
		"no such host": {&zone{err: errNone}, func(err error) bool {
			var dns *net.DNSError
			return errors.As(err, &dns) && dns.IsNotFound
		}},
		"no answer": {&zone{hang: true}, func(err error) bool {
			var timeout net.Error
			return errors.As(err, &timeout) && timeout.Timeout()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFarm(t, "127.0.0.1")
			r := resolver(t, tc.zone)
			ctx, cancel := context.WithTimeout(t.Context(), dialLimit)
			defer cancel()
			if tc.zone.hang {
				ctx, cancel = context.WithTimeout(ctx, 50*time.Millisecond)
				defer cancel()
			}
			c, err := r.Dialer(&net.Dialer{})(ctx, "tcp", "app.test:"+f.port)
			var op *net.OpError
			if c != nil || !errors.As(err, &op) || op.Op != "dial" || !tc.want(err) {
				t.Errorf("Dial() = %v, %v", c, err)
			}
		})
	}
}

// TestDialer_literal checks that IP addresses bypass the Resolver.
func TestDialer_literal(t *testing.T) {
	t.Parallel()
	f := newFarm(t, "127.0.0.1")
	z := &zone{}
	for _, r := range []*Resolver{nil, resolver(t, z)} {
		c, err := r.Dialer(&net.Dialer{})(t.Context(), "tcp", "127.0.0.1:"+f.port)
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
	}
	if n := z.times("127.0.0.1"); n != 0 {
		t.Errorf("it was looked up %d times", n)
	}
}

// BenchmarkDialer compares dialing a name with dialing an IP address.
func BenchmarkDialer(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer ln.Close()
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	z := &zone{addrs: addrs("127.0.0.1"), ttl: time.Hour}
	r := New(Config{Logger: slog.New(slog.DiscardHandler), Lookup: z.lookup})
	defer r.Close()
	r.Hold("app.test")
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	for _, host := range []string{"127.0.0.1", "app.test"} {
		b.Run(host, func(b *testing.B) {
			d := net.Dialer{}
			dial := r.Dialer(&d)
			b.ReportAllocs()
			for b.Loop() {
				c, err := dial(b.Context(), "tcp", net.JoinHostPort(host, port))
				if err != nil {
					b.Fatal(err)
				}
				_ = c.(*net.TCPConn).SetLinger(0)
				c.Close()
			}
		})
	}
}

func TestSaysMore(t *testing.T) {
	t.Parallel()
	noPort := &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, Err: syscall.EADDRNOTAVAIL}
	for _, tc := range []struct{ better, worse error }{
		{syscall.ECONNREFUSED, syscall.ENETUNREACH},
		{syscall.ECONNREFUSED, syscall.EADDRNOTAVAIL},
		{noPort, syscall.ECONNREFUSED},
	} {
		if !saysMore(tc.better, tc.worse) || saysMore(tc.worse, tc.better) {
			t.Errorf("%q is not preferred to %q", tc.better, tc.worse)
		}
	}
}
