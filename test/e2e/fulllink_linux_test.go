package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/testenv"
)

// Downloads fill the holder's link, whose queue then holds a second of traffic. Nothing has failed, so the address must
// stay where it is and keep serving. The status reports the queue until the load has gone.
func TestSoak_fullLink(t *testing.T) {
	soakOnly(t)
	testenv.Program(t, "tc")
	for _, tc := range []fullLink{
		{name: "to the holder"},
		{name: "from the holder", outbound: true},
		{name: "with a cluster network", clusterNetwork: true},
	} {
		t.Run(tc.name, tc.run)
	}
}

type fullLink struct {
	name           string
	outbound       bool // the queue delays the packets that the holder sends
	clusterNetwork bool // the nodes have a second network
}

const (
	fullLinkRate      = 1_000_000 // bytes per second, and the size of the queue
	fullLinkDownloads = 125
	fullLinkTime      = 30 * time.Second
)

func (f fullLink) run(t *testing.T) {
	l := newLAN(t, 3)
	c := f.start(l)
	holder := c.holding("")
	var before api.VIP
	holder.read("/vips/web", &before)
	queued := f.throttle(l, slices.Index(c.nodes, holder))

	client := &http.Client{Transport: &http.Transport{DialContext: dialPatiently(l.sw()), DisableKeepAlives: true}, Timeout: 2 * fullLinkTime}
	site := "http://" + virtualAddr + ":8080"
	ctx, cancel := context.WithTimeout(t.Context(), fullLinkTime)
	defer cancel()
	var clients sync.WaitGroup
	var broken int
	clients.Go(func() { broken = brokenDownloads(ctx, t, client, site+"/endless", fullLinkDownloads) })
	clients.Go(func() { neverDown(ctx, c.except(holder)[0]) })
	var mu sync.Mutex
	var took []time.Duration
	var delays []time.Duration
	for ; ctx.Err() == nil; pause(ctx, 250*time.Millisecond) {
		delays = append(delays, queued())
		clients.Go(func() {
			begun := time.Now()
			if err := getWhole(t.Context(), client, site); err != nil {
				t.Errorf("a new client: %v", err)
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(begun))
		})
	}
	clients.Wait()

	slices.Sort(took)
	slices.Sort(delays)
	t.Logf("the queue held %s at the median", delays[len(delays)/2])
	t.Logf("%d of %d downloads broke; %d new clients took %s at the median, and %s at most", broken, fullLinkDownloads, len(took), took[len(took)/2], took[len(took)-1])
	if delays[len(delays)/2] < 700*time.Millisecond {
		t.Error("the queue did not fill")
	}
	if broken > 0 {
		t.Error("downloads broke")
	}
	var after api.VIP
	c.except(holder)[0].read("/vips/web", &after)
	if after.Holder != holder.name || len(after.Moves) != len(before.Moves) {
		t.Errorf("the address has moved: %+v", after.Moves)
	}
	t.Logf("the holder's lease lapsed %d times", strings.Count(holder.log(), "acquired virtual address")-1)
	c.nodes[0].awaitFindings("link_slow", 1) // only the holder reports it
	pause(t.Context(), 20*time.Second)
	c.nodes[0].awaitFindings("link_slow", 0) // the clients have left
}

// neverDown fails the test if n reports a voter as down before ctx is done.
func neverDown(ctx context.Context, n *node) {
	for ; ctx.Err() == nil; pause(ctx, time.Second) {
		health, err := n.call(http.MethodGet, "/health", nil)
		if err != nil {
			n.t.Errorf("GET /health: %v", err)
			return
		}
		if strings.Contains(string(health.body), `"voters_down"`) {
			n.t.Errorf("%s takes the late holder for dead: %s", n.name, health.body)
			return
		}
	}
}

// start forms a cluster with default settings, a virtual IP and a backend.
func (f fullLink) start(l *lan) *cluster {
	t := l.t
	useReno(t, l.sw(), l.host(0), l.host(1), l.host(2))
	const backend = "10.199.2.254:9001"
	serveIn(t, l.sw(), backend, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for block := make([]byte, 16<<10); r.URL.Path == "/endless"; {
			if _, err := w.Write(block); err != nil {
				return
			}
		}
	}))

	c := l.cluster
	for i := range 3 {
		n := l.add()
		n.proxy = "0.0.0.0:8080"
		if !f.clusterNetwork {
			n.cluster = fmt.Sprintf("10.199.2.%d:7946", i+1)
		}
	}
	c.start()
	n := c.nodes[0]
	n.must(2, http.MethodPut, "/pools/web", api.PoolInput{ID: "web"})
	n.must(201, http.MethodPost, "/backends", api.BackendInput{ID: "b", Address: backend, Pool: "web"})
	n.must(201, http.MethodPost, "/routes", api.RouteInput{ID: "all", BackendPool: "web"})
	l.addVIP()
	c.health(formTime, "b", api.Healthy)
	return c
}

// useReno sets the namespaces' congestion control. Unlike BBR, Reno fills a queue.
func useReno(t *testing.T, namespaces ...string) {
	t.Helper()
	for _, netns := range namespaces {
		setSysctl(t, netns, "tcp_congestion_control", "reno")
	}
}

// throttle limits one direction of a host's link.
func (f fullLink) throttle(l *lan, host int) (queued func() time.Duration) {
	if f.outbound {
		return throttleDevice(l.t, l.host(host), "b0")
	}
	return throttleDevice(l.t, l.sw(), fmt.Sprint("vb", host+1))
}

// throttleDevice limits what a device sends to fullLinkRate. The result returns the current delay in its queue.
func throttleDevice(t *testing.T, netns, device string) (queued func() time.Duration) {
	tc := func(format string, args ...any) ([]byte, error) {
		return exec.Command("tc", strings.Fields("-n "+netns+" "+fmt.Sprintf(format, args...))...).CombinedOutput()
	}
	if out, err := tc("qdisc add dev %s root tbf rate %[2]dbps burst 32k limit %[2]d", device, fullLinkRate); err != nil {
		t.Skipf("needs the tbf queueing discipline: %v: %s", err, out)
	}
	return func() time.Duration {
		out, err := tc("-s -json qdisc show dev %s root", device)
		var qdiscs []struct{ Backlog int }
		if err != nil || json.Unmarshal(out, &qdiscs) != nil || len(qdiscs) == 0 {
			t.Errorf("cannot read the length of the queue: %v: %s", err, out)
			return 0
		}
		return time.Duration(qdiscs[0].Backlog) * time.Second / fullLinkRate
	}
}

// dialPatiently is like dialFrom, but waits for several lost packets.
func dialPatiently(netns string) dialFunc {
	return dialIn(netns, net.Dialer{Timeout: 20 * time.Second})
}

// brokenDownloads starts an endless download every 30 ms, and returns the number that end before ctx does.
func brokenDownloads(ctx context.Context, t *testing.T, client *http.Client, url string, count int) int {
	var broken atomic.Int64
	var downloads sync.WaitGroup
	for i := range count {
		downloads.Go(func() {
			pause(ctx, time.Duration(i)*30*time.Millisecond)
			if err := getWhole(ctx, client, url); ctx.Err() == nil {
				t.Logf("download %d: %v", i, err)
				broken.Add(1)
			}
		})
	}
	downloads.Wait()
	return int(broken.Load())
}
