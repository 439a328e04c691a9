package admission

import (
	"net/netip"
	"runtime"
	"testing"
	"time"
)

// visitCalmly makes addresses established visitors.
func visitCalmly(s *Senders, addrs ...netip.Addr) {
	for at := range 5 {
		for _, addr := range addrs {
			s.Note(&Sender{Addr: addr}, true, time.Duration(at)*time.Second)
		}
	}
}

func rankAfter(s *Senders, requests int, from func(i int) Sender) (r Rank) {
	for i := range requests {
		r = s.Rank(new(from(i)), 10*time.Second)
	}
	return r
}

func TestSenders_rank(t *testing.T) {
	t.Parallel()
	known := netip.MustParseAddr("192.0.2.1")
	other := netip.MustParseAddr("192.0.2.2")
	served := Pass{ID: 1, Served: true}
	inPrefix := func(i int) netip.Addr { return netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 15: byte(i)}) }
	for _, tt := range []struct {
		name     string
		requests int
		from     func(i int) Sender
		want     Rank
	}{
		{"known address", 1, func(int) Sender { return Sender{Addr: known} }, Visitor},
		{"known to another pool", 1, func(int) Sender { return Sender{Addr: known, Pool: 2} }, Stranger},
		{"known address that floods", 200, func(int) Sender { return Sender{Addr: known} }, Heavy},
		{"new address", 1, func(int) Sender { return Sender{Addr: other} }, Stranger},
		{"program that retries", 2, func(int) Sender { return Sender{Addr: other} }, Repeated},
		{"program", 1, func(int) Sender { return Sender{Addr: other, Program: true} }, Repeated},
		{"form", 1, func(int) Sender { return Sender{Addr: other, Returns: true} }, Ticketed},
		{"verified user", 1, func(int) Sender { return Sender{Addr: other, Verified: true} }, Visitor},
		{"scraper with a cookie", 30, func(int) Sender { return Sender{Addr: other, Returns: true} }, Heavy},
		{"scraper", 30, func(int) Sender { return Sender{Addr: other} }, Heavy},
		{"scraper with an IPv6 prefix", 30, func(i int) Sender { return Sender{Addr: inPrefix(i)} }, Heavy},
		{"backend", 5, func(int) Sender { return Sender{Addr: other, Backend: true} }, Backend},
		{"scraper on a backend's host", 30, func(int) Sender { return Sender{Addr: other, Backend: true} }, Heavy},
		{"back from the waiting page", 1, func(int) Sender { return Sender{Addr: other, Pass: Pass{ID: 1}} }, Ticketed},
		{"page with many images", 80, func(int) Sender { return Sender{Addr: other, Pass: served} }, Visitor},
		{"swarm of programs", 30, func(i int) Sender { return Sender{Addr: address(uint32(i)), Program: true} }, Stranger},
		{"busy visitor", 200, func(int) Sender { return Sender{Addr: other, Pass: served} }, Repeated},
		{"new visitors behind a flooding NAT", 30, func(i int) Sender { return Sender{Addr: other, Pass: Pass{ID: uint64(1 + i)}} }, Repeated},
		{"shared waiting page", 30, func(i int) Sender { return Sender{Addr: address(uint32(i)), Pass: Pass{ID: 1}} }, Heavy},
		{"shared pass", 400, func(i int) Sender { return Sender{Addr: address(uint32(i)), Pass: served} }, Heavy},
	} {
		s := NewSenders()
		visitCalmly(s, known)
		if got := rankAfter(s, tt.requests, tt.from); got != tt.want {
			t.Errorf("%s: rank %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestSenders_rankAfterSteadyUse(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		calm   bool
		others int // requests from other addresses
		idle   time.Duration
		want   Rank
	}{
		"office behind a NAT":          {calm: true, others: 1000, want: Visitor},
		"source of most requests":      {calm: true, want: Repeated},
		"scraper during the overload":  {others: 1000, want: Heavy},
		"address that has gone unused": {calm: true, idle: 2 * time.Hour, want: Stranger},
	} {
		s := NewSenders()
		from := &Sender{Addr: address(1)}
		for at := time.Duration(0); at < time.Minute; at += 100 * time.Millisecond {
			s.Note(from, tt.calm, at)
		}
		for i := range tt.others {
			s.Rank(&Sender{Addr: address(uint32(2 + i))}, time.Minute)
		}
		if got := s.Rank(from, time.Minute+tt.idle); got != tt.want {
			t.Errorf("%s: rank %d, want %d", name, got, tt.want)
		}
	}
}

func TestSenders_overloadEstablishesNobody(t *testing.T) {
	t.Parallel()
	s := NewSenders()
	from := &Sender{Addr: address(1)}
	s.Rank(from, 0)
	if got := s.Rank(from, 5*time.Second); got != Repeated {
		t.Errorf("rank %d, want %d", got, Repeated)
	}
}

func TestSenders_millionAddresses(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s := NewSenders()
	const visitors = 1000
	var addrs []netip.Addr
	for i := range uint32(visitors) {
		addrs = append(addrs, address(i))
	}
	visitCalmly(s, addrs...)
	for i := range uint32(1_000_000) {
		s.Rank(&Sender{Addr: address(1<<24 + i)}, 10*time.Second)
	}
	runtime.ReadMemStats(&after)
	allocated := after.TotalAlloc - before.TotalAlloc
	t.Logf("%d KiB allocated", allocated>>10)
	if allocated > 32<<20 {
		t.Errorf("a million addresses took %d MiB", allocated>>20)
	}
	for i := range uint32(visitors) {
		if r := s.Rank(&Sender{Addr: address(i)}, 11*time.Second); r != Visitor {
			t.Fatalf("after the swarm, visitor %d has rank %d", i, r)
		}
	}
}

// normalRequest does what a request costs while there is no limit.
func normalRequest(g *Gate, s *Senders, client uint32) {
	s.Note(&Sender{Addr: address(client)}, g.Calm(), time.Second)
	slot := g.Enter(time.Second)
	slot.Release(Answered, time.Second)
}

func TestGate_normalRequestNeedsNoLockOrAllocation(t *testing.T) {
	g := NewGate("n1")
	s := NewSenders()
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := testing.AllocsPerRun(100, func() { normalRequest(g, s, 1) }); n > 0 {
		t.Errorf("a request allocates %v times", n)
	}
}

func BenchmarkNormalRequest(b *testing.B) {
	g := NewGate("n1")
	s := NewSenders()
	var i uint32
	for b.Loop() {
		i++
		normalRequest(g, s, i%1000)
	}
}
