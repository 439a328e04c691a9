package visits

import (
	"fmt"
	"math/bits"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/lbnode/lbnode/stats"
)

var (
	start = time.Now()
	alice = netip.MustParseAddr("192.0.2.1")
	bob   = netip.MustParseAddr("192.0.2.2")
)

func send(l *Log, host string, client netip.Addr, status int, at time.Duration) {
	l.Begin(Request{Host: host, Client: client, Routed: true}, start.Add(at)).End(&stats.Outcome{Status: status, End: start.Add(at)})
}

func TestLog_samplesEachClientOnce(t *testing.T) {
	l := New(start)
	for range 100 {
		send(l, "a.test", alice, 200, 0)
		send(l, "a.test", bob, 502, 0)
	}
	got := l.Read([]string{"*.test"}, 1, start.Add(time.Second))["a.test"]
	want := Tick{Age: time.Second, Good: 1 << Group(alice), Bad: 1 << Group(bob), Served: 100, BadAge: time.Second, Status: 502}
	if len(got) != 1 || got[0] != want {
		t.Errorf("ticks = %+v, want %+v", got, want)
	}
}

func TestLog_lateOutcomeCountsForItsConfiguration(t *testing.T) {
	l := New(start)
	l.SetConfig(1)
	slow := l.Begin(Request{Host: "a.test", Client: alice, Routed: true}, start)
	l.SetConfig(2)
	send(l, "a.test", alice, 200, time.Second)
	l.SetConfig(3)
	send(l, "a.test", bob, 200, time.Second)
	end := start.Add(5 * time.Second)
	slow.End(&stats.Outcome{Status: 504, End: end})
	got := l.Read([]string{""}, 1, end)["a.test"]
	if len(got) != 2 || got[0].Last != 1 || bits.OnesCount64(got[0].Bad) != 1 || got[0].BadAge != 0 || got[1].First != 2 || got[1].Last != 3 {
		t.Errorf("ticks = %+v", got)
	}
}

func TestLog_isBounded(t *testing.T) {
	l := New(start)
	for i := range 2 * ringTicks {
		send(l, "a.test", alice, 200, time.Duration(i)*TickLength)
	}
	now := 2 * ringTicks * TickLength
	l.Begin(Request{Host: "unrouted.test", Client: bob}, start.Add(now)).End(&stats.Outcome{Status: 404})
	for i := range 20 * maxHosts {
		send(l, fmt.Sprint(i, ".flood.test"), bob, 200, now)
	}
	got := l.Read([]string{""}, 100*maxHosts, start.Add(now))
	if len(got) != maxHosts || len(got["a.test"]) != ringTicks || got["unrouted.test"] != nil {
		t.Errorf("%d hosts, and %d ticks of the first", len(got), len(got["a.test"]))
	}
	now += Retention + time.Second
	send(l, "new.test", alice, 200, now)
	if got := l.Read([]string{""}, maxHosts, start.Add(now)); len(got) != 1 || got["new.test"] == nil {
		t.Errorf("after the flood, %d hosts are reported", len(got))
	}
}

func TestGroup_joinsIPv6Network(t *testing.T) {
	if Group(netip.MustParseAddr("2001:db8::1")) != Group(netip.MustParseAddr("2001:db8::abcd:2")) {
		t.Error("two addresses of one /64 are in different groups")
	}
}

func TestLog_doesNotAllocate(t *testing.T) {
	l := New(start)
	var at time.Duration
	allocs := testing.AllocsPerRun(1000, func() {
		at += TickLength / 2
		send(l, "a.test", alice, 200, at)
	})
	if allocs > 0 {
		t.Errorf("%g allocations per request", allocs)
	}
}

func BenchmarkVisit(b *testing.B) {
	l := New(start)
	o := &stats.Outcome{Status: 200, End: start}
	for b.Loop() {
		l.Begin(Request{Host: "shop.example.com", Client: alice, Routed: true}, start).End(o)
	}
}

func TestLog_ignoresRefusalsOfOverloadProtection(t *testing.T) {
	l := New(start)
	refusal := stats.Outcome{Status: 503, Kind: stats.QueueFull, Class: stats.Rejected, End: start}
	l.Begin(Request{Host: "a.test", Client: alice, Routed: true}, start).End(&refusal)
	send(l, "a.test", bob, 200, 0)
	if got := l.Read([]string{"a.test"}, 1, start.Add(time.Second))["a.test"]; len(got) != 1 || got[0].Bad != 0 {
		t.Errorf("ticks = %+v, want one without failures", got)
	}
}

func TestLog_quietHostsAreCheap(t *testing.T) {
	l := New(start)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range maxHosts {
		send(l, fmt.Sprint(i, ".test"), alice, 200, 0)
	}
	l.Read([]string{""}, maxHosts, start)
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / maxHosts; each > 4<<10 {
		t.Errorf("a host with one request takes %d bytes", each)
	}
}
