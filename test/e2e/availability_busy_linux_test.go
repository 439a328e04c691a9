package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/population"
	"github.com/lbnode/lbnode/test/testenv"
)

// busyDays returns the scenarios in which nothing has failed, but a crowd uses up a resource.
func busyDays() []badDay {
	// A request passes the queue up to four times, and TCP needs several seconds to replace a lost packet.
	link := testbedConfig{downloads: true, patience: 15 * time.Second}
	shared := link
	shared.oneNetwork = true
	return []badDay{
		{id: "full-link", title: "Downloads fill the link, with 1 s of queueing, for 30 s", crowd: "downloads unbroken", bed: link, fault: (*testbed).fillLink},
		{id: "full-link-shared", title: "The same, without a cluster network", crowd: "downloads unbroken", bed: shared, fault: (*testbed).fillLink, writes: true},
		{
			id: "slow-clients", title: "1,500 slow downloads, hard limit of 256 MiB, for 20 s", crowd: "downloads unbroken", writes: true,
			bed: testbedConfig{downloads: true, memoryMiB: 256, descriptors: 8192}, fault: (*testbed).downloadSlowly,
		},
		{
			id: "handshakes", title: "New TLS clients at three times the capacity, for 16 s", crowd: "handshakes, of the capacity", writes: true,
			bed: testbedConfig{https: true, descriptors: 8192}, fault: (*testbed).exceedHandshakeCapacity,
		},
	}
}

// bedShare is the part of some clients that was served. The zero value means that there were none.
type bedShare struct{ served, of int }

func (s bedShare) percent() int { return 100 * s.served / s.of }

func (s bedShare) String() string {
	if s.of == 0 {
		return "–"
	}
	return fmt.Sprint(s.percent(), " %")
}

// below reports whether s is more than shareMargin below other.
func (s bedShare) below(other bedShare) bool {
	return s.of > 0 && other.of > 0 && s.percent() < other.percent()-shareMargin
}

// forAddresses calls f for the addresses at the same time, and returns the results by name.
func forAddresses(addresses []*bedAddress, f func(*bedAddress) bedShare) map[string]bedShare {
	shares := make([]bedShare, len(addresses))
	var calls sync.WaitGroup
	for i, a := range addresses {
		calls.Go(func() { shares[i] = f(a) })
	}
	calls.Wait()
	byName := map[string]bedShare{}
	for i, a := range addresses {
		byName[a.name] = shares[i]
	}
	return byName
}

// underMixedTraffic starts the measured time, and runs a crowd on each of the given addresses. Until the crowds have
// left, every address also gets the same mixed traffic.
func (b *testbed) underMixedTraffic(addresses []*bedAddress, crowd func(*bedAddress) bedShare) {
	ctx, cancel := context.WithCancel(b.ctx)
	var mixed sync.WaitGroup
	b.measure()
	mixed.Go(func() {
		b.mixed = forAddresses(b.addresses(), func(a *bedAddress) bedShare { return b.sendMixedTraffic(ctx, a) })
	})
	b.crowds = forAddresses(addresses, crowd)
	cancel()
	mixed.Wait()
}

// sendMixedTraffic runs the clients of package population until ctx is done.
func (b *testbed) sendMixedTraffic(ctx context.Context, a *bedAddress) bedShare {
	groups := population.Mixed()
	for i := range groups {
		groups[i].Timeout = max(groups[i].Timeout, b.patience)
	}
	report := population.Run(ctx, traffic.Config{
		URL: "http://site.test", Addrs: []string{a.String()}, Dial: dialPatiently(b.sw()), Groups: groups, Seed: testenv.Seed(b.t, *trafficSeed),
	})
	var share bedShare
	for _, group := range report.Groups() {
		tally := report.Of(group)
		share.served += tally.Served
		share.of += tally.Served + tally.Failed
		if tally.Failed > 0 {
			b.t.Logf("%s, %s: %s", a.name, group, tally)
		}
	}
	if share.of == 0 {
		b.t.Errorf("no request of the mixed traffic to the address %s has ended", a.name)
	}
	return share
}

// fillLink limits the switch's port to each host, and fills the first one with downloads from all addresses. The
// backends are on the same switch, so their responses wait in that queue.
func (b *testbed) fillLink() {
	useReno(b.t, b.namespaces()...)
	for _, h := range b.hosts[1:] {
		throttleDevice(b.t, b.sw(), fmt.Sprint("vb", h.number))
	}
	queued := throttleDevice(b.t, b.sw(), "vb1")
	var delays []time.Duration
	stop := b.every(time.Second, func() { delays = append(delays, queued()) })

	client := &http.Client{Transport: &http.Transport{DialContext: dialPatiently(b.sw()), DisableKeepAlives: true}}
	ctx, cancel := context.WithTimeout(b.ctx, fullLinkTime)
	defer cancel()
	count := fullLinkDownloads / len(b.addresses())
	b.underMixedTraffic(b.addresses(), func(a *bedAddress) bedShare {
		broken := brokenDownloads(ctx, b.t, client, "http://"+a.String()+"/other/endless", count)
		return bedShare{served: count - broken, of: count}
	})

	stop()
	slices.Sort(delays)
	median := delays[len(delays)/2]
	b.t.Logf("the queue held %s at the median", median)
	if median < 700*time.Millisecond {
		b.t.Error("the queue did not stay full")
	}
}

// downloadSlowly sends 1,500 slow clients to each proxy. The crowds take turns, because one keeps this process busy.
func (b *testbed) downloadSlowly() {
	b.limitSocketBuffersIn(128<<10, b.namespaces()...) // by default, each download would take a MiB of the TCP memory
	b.limitSocketBuffersIn(32<<10, b.sw())
	crowd := slowCrowd{clients: 1500, netns: b.sw(), path: "/other/endless"}
	var turn sync.Mutex
	b.underMixedTraffic([]*bedAddress{b.strict, b.peer}, func(a *bedAddress) bedShare {
		turn.Lock()
		defer turn.Unlock()
		proxy := b.hosts[0].lbnode
		if a == b.peer {
			proxy = b.hosts[0].haproxy
		}
		failed, peak := crowd.run(b.t, a.String(), *proxy.memory)
		b.t.Logf("the peak of %s was %d MiB", proxy.program, peak)
		return bedShare{served: crowd.clients - failed, of: crowd.clients}
	})
}

// exceedHandshakeCapacity limits each program to a fifth of a core, measures how many new TLS clients each proxy can
// serve, and then sends it three times as many.
func (b *testbed) exceedHandshakeCapacity() {
	b.limitCPU(2*time.Millisecond, 10*time.Millisecond)
	addresses := []*bedAddress{b.strict, b.peer}
	crowds := map[*bedAddress]tlsCrowd{}
	capacity := map[*bedAddress]int{}
	for i, a := range addresses {
		crowds[a] = tlsCrowd{url: "https://" + netip.AddrPortFrom(a.Addr(), uint16(443+i)).String(), netns: b.sw()}
		capacity[a] = crowds[a].capacity(b.t)
		b.t.Logf("the address %s serves %d new TLS clients per second", a.name, capacity[a])
		if capacity[a] == 0 {
			b.t.FailNow()
		}
	}
	if b.tuned { // the short backlog keeps the waiting clients fresh
		rate := capacity[b.peer] * 9 / 10
		b.reloadHAProxy("frontend secure\n", fmt.Sprintf("frontend secure\n  rate-limit sessions %d\n  backlog %d\n", rate, rate/2))
		b.wait(3)
	}
	b.underMixedTraffic(addresses, func(a *bedAddress) bedShare {
		return bedShare{served: crowds[a].servedPerSecond(b.t, 3*capacity[a]), of: capacity[a]}
	})
}
