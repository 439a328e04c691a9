package e2e

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/flood"
	"github.com/lbnode/lbnode/test/certtest"
)

// tlsCrowd describes clients that each make a full handshake and one request.
type tlsCrowd struct {
	url   string
	netns string // optional
}

// transport returns a transport whose every request makes a full handshake. It waits for at most 5 s per step.
func (c tlsCrowd) transport() *http.Transport {
	const patience = 5 * time.Second
	cfg := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
	dial := dialIn(c.netns, net.Dialer{Timeout: patience})
	return &http.Transport{DialContext: dial, TLSClientConfig: cfg, TLSHandshakeTimeout: patience, DisableKeepAlives: true}
}

// servedPerSecond starts new TLS clients at a rate for 16 s. Each gives up after 5 s. It returns the rate of successes
// during the second half.
func (c tlsCrowd) servedPerSecond(t *testing.T, rate int) int {
	t.Helper()
	const half = 8
	ctx, cancel := context.WithTimeout(t.Context(), 2*half*time.Second)
	defer cancel()
	client := &http.Client{Transport: c.transport(), Timeout: 5 * time.Second}
	var served atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for i := 0; waitFor(ctx, time.Until(start.Add(time.Second*time.Duration(i)/time.Duration(rate)))); i++ {
		wg.Go(func() {
			if getWhole(ctx, client, c.url) == nil && time.Since(start) > half*time.Second {
				served.Add(1)
			}
		})
	}
	wg.Wait()
	return int(served.Load()) / half
}

// capacity returns the number of clients that are served per second, if 16 take turns.
func (c tlsCrowd) capacity(t *testing.T) int {
	t.Helper()
	const seconds = 5
	ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
	defer cancel()
	client := &http.Client{Transport: c.transport()}
	var served atomic.Int64
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			for getWhole(ctx, client, c.url) == nil {
				served.Add(1)
			}
		})
	}
	wg.Wait()
	return int(served.Load()) / seconds
}

// limitToAFifth gives the group a fifth of a core, and a weight with which it gets that much on a busy machine.
func (g cgroupLimits) limitToAFifth() {
	g.set("cpu.cfs_period_us", 10_000)
	g.set("cpu.cfs_quota_us", 2000)
	g.set("cpu.shares", 10240)
}

// arrivals describes clients that arrive at a steady rate, and give up after a time.
type arrivals struct {
	perSecond, seconds int
	patience           time.Duration
}

// run calls visit for each client. It returns the number of successes.
func (a arrivals) run(t *testing.T, visit func(context.Context) error) int {
	var served atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for i := range a.perSecond * a.seconds {
		waitFor(t.Context(), time.Until(start.Add(time.Second*time.Duration(i)/time.Duration(a.perSecond))))
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), a.patience)
			defer cancel()
			if visit(ctx) == nil {
				served.Add(1)
			}
		})
	}
	wg.Wait()
	return int(served.Load())
}

// wantRushServed fails unless all clients succeed that arrive at twice the capacity for 8 s, and wait like browsers.
func wantRushServed(t *testing.T, capacity int, visit func(context.Context) error) {
	t.Helper()
	rush := arrivals{perSecond: 2 * capacity, seconds: 8, patience: 30 * time.Second}
	served := rush.run(t, visit)
	t.Logf("in a rush at twice the capacity of %d per second, %d of %d clients were served", capacity, served, rush.perSecond*rush.seconds)
	if served < rush.perSecond*rush.seconds {
		t.Error("want all")
	}
}

// Password checks serve all of a rush, and do not collapse if the overload lasts.
func TestSoak_passwordOverload(t *testing.T) {
	soakOnly(t)
	g := newLimits(t, "cpu")
	_, n := startInShell(t, g.enter())
	hash, err := bcrypt.GenerateFromPassword([]byte("right"), 7)
	if err != nil {
		t.Fatal(err)
	}
	n.must(2, http.MethodPut, "/routes/fixed", fmt.Sprintf(`{"respond":{"status":200},"auth":{"basic":{"users":[{"name":"u","password_hash":%q}]}}}`, hash))
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	check := func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.proxy, nil)
		if err != nil {
			return err
		}
		req.SetBasicAuth("u", rand.Text()) // a result that is not cached
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			return fmt.Errorf("status %d", resp.StatusCode)
		}
		return nil
	}
	eventually(t, formTime, "the route is served", func() error { return check(t.Context()) })
	g.limitToAFifth()
	start := time.Now()
	checked := arrivals{perSecond: 100, seconds: 1, patience: time.Minute}.run(t, check)
	capacity := max(int(float64(checked)/time.Since(start).Seconds()), 1)
	wantRushServed(t, capacity, check)
	lasting := arrivals{perSecond: 3 * capacity, seconds: 30, patience: 3 * time.Second}
	served := lasting.run(t, check) / lasting.seconds
	t.Logf("at three times its capacity of %d per second, the node serves %d", capacity, served)
	if served < capacity/2 { // a collapse leaves almost nothing
		t.Error("want at least half of the capacity")
	}
}

// The default protection of an auth service loses no request of a rush.
func TestSoak_forwardAuthRush(t *testing.T) {
	soakOnly(t)
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.must(http.StatusCreated, http.MethodPost, "/pools", api.PoolInput{ID: "auth"})
	n.must(http.StatusCreated, http.MethodPost, "/backends", api.BackendInput{ID: "auth", Pool: "auth", Address: serveWorkers(t)})
	c.health(time.Minute, "auth", "healthy")
	n.must(2, http.MethodPut, "/routes/fixed", api.RouteInput{
		Respond: &api.RespondInput{Status: http.StatusOK},
		Auth:    &api.AuthInput{Forward: &api.ForwardAuthInput{Pool: "auth", Path: "/verify"}},
	})
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	visit := func(ctx context.Context) error { return getWhole(ctx, client, "http://"+n.proxy) }
	arrivals{perSecond: int(flood.Capacity) / 4, seconds: 10, patience: time.Second}.run(t, visit) // the normal traffic
	wantRushServed(t, int(flood.Capacity)*9/10, visit)                                             // the margin keeps the backlog within the timeout on a busy machine
}

// A node that has too little CPU time for its requests says so, until it gets more.
func TestSoak_cpuSaturated(t *testing.T) {
	soakOnly(t)
	g := newLimits(t, "cpu")
	_, n := startInShell(t, g.enter())
	n.must(2, http.MethodPut, "/routes/fixed", api.RouteInput{Respond: &api.RespondInput{Status: http.StatusOK}})
	g.set("cpu.cfs_period_us", 20_000)
	g.set("cpu.cfs_quota_us", 1000)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for range 2000 {
		wg.Go(func() {
			client := &http.Client{Transport: &http.Transport{}}
			defer client.CloseIdleConnections()
			for waitFor(ctx, 50*time.Millisecond) {
				getWhole(ctx, client, "http://"+n.proxy)
			}
		})
	}
	waitFor(ctx, 15*time.Second)
	n.awaitFindings("cpu_saturated", 1)
	g.set("cpu.cfs_quota_us", -1)
	n.awaitFindings("cpu_saturated", 0)
}

// A node that gets more new TLS clients than it can serve serves all of a rush, and does not collapse if the overload
// lasts. It reports that overload, and more CPU time ends it.
func TestSoak_handshakeOverload(t *testing.T) {
	soakOnly(t)
	for name, options := range map[string]certtest.Options{"RSA": {From: -time.Hour, Until: time.Hour, RSA: true}, "ECDSA": {From: -time.Hour, Until: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			g := newLimits(t, "cpu")
			cert, key := certtest.New(t, "ca").Issue(options, "a.test").Files(t, t.TempDir())
			addr := freeAddr(t)
			crowd := tlsCrowd{url: "https://" + addr}
			c, n := startInShell(t, g.enter(), "--proxy-tls-addr", addr, "--tls-cert-file", cert, "--tls-key-file", key)
			c.serve(1)
			n.must(2, http.MethodPut, "/pools/web", api.PoolInput{}) // a starved node misses the short timeout of quickPool's checks
			keepAlive := crowd.transport()
			keepAlive.DisableKeepAlives = false
			established := startRegulars(t, crowd.url, keepAlive)
			g.limitToAFifth()
			capacity := crowd.capacity(t)
			wantRushServed(t, capacity, func(ctx context.Context) error {
				transport := crowd.transport()
				transport.TLSHandshakeTimeout = 0
				return getWhole(ctx, &http.Client{Transport: transport}, crowd.url)
			})
			n.awaitFindings("handshakes_refused", 0)
			for _, load := range []int{2, 5} {
				served := crowd.servedPerSecond(t, load*capacity)
				t.Logf("at %d times its capacity of %d per second, the node serves %d", load, capacity, served)
				if served < capacity/2 { // a collapse leaves almost nothing
					t.Error("want at least half of the capacity")
				}
			}
			established.wantAllServed(t)
			n.awaitFindings("handshakes_refused", 1)
			g.set("cpu.cfs_quota_us", -1)
			for range 4 { // the finding lasts for a minute
				crowd.servedPerSecond(t, 2*capacity)
			}
			n.awaitFindings("handshakes_refused", 0)
		})
	}
}
