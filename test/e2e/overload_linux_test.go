package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/flood"
	"github.com/lbnode/lbnode/test/testenv"
)

func protectedSite(host, backend string) api.ExposeInput {
	pool := json.RawMessage(`{"overload_protection":"on"}`)
	return api.ExposeInput{Hosts: []string{host}, Backends: []string{backend}, HTTPS: new(false), Pool: pool}
}

// exposeWorkers creates a protected site whose backend has a fixed number of workers.
func exposeWorkers(c *cluster, host string) {
	c.nodes[0].must(2, http.MethodPost, "/expose", protectedSite(host, serveWorkers(c.t)))
	c.everywhere("/routes/site-" + host)
}

// serveWorkers starts a backend that finishes abandoned requests, and returns its address. Health checks wait for a worker too.
func serveWorkers(t *testing.T) string {
	var workers flood.Backend
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(workers.Work(r))
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// sendGroups runs clients against all nodes, and returns the results of the measured ones.
func sendGroups(c *cluster, host string, length time.Duration, groups ...flood.Group) *flood.Tally {
	tally := new(flood.Tally)
	cfg := flood.Config{Host: host, Groups: groups, Duration: length, Observe: tally.Add, Seed: testenv.Seed(c.t, 0)}
	for _, n := range c.nodes {
		cfg.Addrs = append(cfg.Addrs, netip.MustParseAddrPort(n.proxy))
	}
	if err := flood.Run(c.t.Context(), cfg); err != nil {
		c.t.Error(err)
	}
	return tally
}

// overloadFinding returns the text of the finding about an overloaded site, or "" if there is none.
func overloadFinding(n *node, host string) string {
	var health api.ServiceHealth
	if err := json.Unmarshal(n.must(2, http.MethodGet, "/health", nil).body, &health); err != nil {
		n.t.Fatal(err)
	}
	i := slices.IndexFunc(health.Findings, func(f api.Finding) bool { return f.Code == "pool_overloaded" && f.ID == "site-"+host })
	if i < 0 {
		return ""
	}
	return health.Findings[i].Text
}

// countEvents returns the number of events by their code and type.
func countEvents(n *node) map[string]int {
	var list api.Events
	if err := json.Unmarshal(n.must(2, http.MethodGet, "/events", nil).body, &list); err != nil {
		n.t.Fatal(err)
	}
	counts := map[string]int{}
	for _, e := range list.Events {
		counts[e.Code+" "+e.Type]++
	}
	return counts
}

// Without protection, next to no request of either test succeeds. The thresholds leave room for a busy machine; package
// admission asserts the exact targets in fake time.
func TestOverload_swarm(t *testing.T) {
	t.Parallel()
	const host = "shop.test"
	const calm = 8 * time.Second
	const end = 24 * time.Second
	c := newCluster(t, 3)
	exposeWorkers(c, host)
	tally := sendGroups(c, host, end,
		flood.Group{Kind: flood.Browsers, Rate: 0.4 * flood.Capacity, Measured: true},
		flood.Group{Kind: flood.Programs, Rate: 3 * flood.Capacity, From: calm}) // the cookie check could stop crawlers before the limit does
	if before := tally.Between(0, calm/2); before.Refused+before.GotCookie > 0 {
		t.Errorf("before the swarm, visitors were refused or got cookies: %+v", before)
	}
	during := tally.Between(calm, end)
	t.Logf("during the swarm: %+v", during)
	if during.Served*2 < during.Planned || during.FirstServed == 0 || during.GotCookie == 0 {
		t.Error("too few visitors were served")
	}
	if text := overloadFinding(c.nodes[1], host); !strings.Contains(text, "established visitors") {
		t.Errorf("the finding is %q", text)
	}
	eventually(t, 90*time.Second, "the limit ends", func() error {
		if text := overloadFinding(c.nodes[1], host); text != "" {
			return errors.New(text)
		}
		return nil
	})
	eventually(t, time.Minute, "the end is an event", func() error {
		if counts := countEvents(c.nodes[1]); counts["pool_overloaded "+api.EventEnded] == 0 {
			return fmt.Errorf("the events are %v", counts)
		}
		return nil
	})
	counts := countEvents(c.nodes[1])
	t.Logf("events: %v", counts)
	for _, code := range []string{"pool_overloaded", "backends_failing", "pool_failing", "pool_unusable"} {
		if counts[code+" "+api.EventStarted] > 1 || counts[code+" "+api.EventEnded] > 1 {
			t.Errorf("%s flapped", code)
		}
	}
	if counts["pool_overloaded "+api.EventStarted] == 0 || counts["pool_unusable "+api.EventStarted] > 0 {
		t.Error("want an event for the overload, and none for an unusable pool")
	}
}

// A pool at max_connections has no backlog, so its refusals must start the protection.
func TestOverload_maxConnections(t *testing.T) {
	t.Parallel()
	const host = "shop.test"
	const calm = 8 * time.Second
	const settled = 24 * time.Second // the protection can take over 10 s to reach its full effect
	const end = 36 * time.Second
	c := newCluster(t, 1)
	exposeWorkers(c, host)
	c.nodes[0].must(2, http.MethodPatch, "/pools/site-"+host, json.RawMessage(`{"max_connections":4}`))
	tally := sendGroups(c, host, end,
		flood.Group{Kind: flood.Browsers, Rate: 0.4 * flood.Capacity, Measured: true},
		flood.Group{Kind: flood.Crawlers, Rate: 3 * flood.Capacity, From: calm})
	during := tally.Between(settled, end)
	t.Logf("during the swarm: %+v", during)
	if during.Served*3 < during.Planned*2 || during.GotCookie == 0 {
		t.Error("too few visitors were served")
	}
}

// The backend shows whether the flood gets through while the process is replaced. A single node has no other to follow.
func TestOverload_reload(t *testing.T) {
	t.Parallel()
	const host = "shop.test"
	const capacity = int64(flood.Capacity)
	n := startFileNode(t, nil)
	var workers flood.Backend
	var held, most atomic.Int64
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		most.Store(max(most.Load(), held.Add(1)))
		defer held.Add(-1)
		w.WriteHeader(workers.Work(r))
	}))
	t.Cleanup(backend.Close)
	n.must(2, http.MethodPost, "/expose", protectedSite(host, backend.Listener.Addr().String()))
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	var results atomic.Int64
	clients.Go(func() {
		err := flood.Run(ctx, flood.Config{
			Host: host, Addrs: []netip.AddrPort{netip.MustParseAddrPort(n.proxy)}, Duration: 3 * time.Minute,
			Groups:  []flood.Group{{Kind: flood.Programs, Rate: 3 * flood.Capacity, Measured: true}},
			Observe: func(flood.Result) { results.Add(1) },
		})
		if err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	eventually(t, 2*time.Minute, "the limit has removed the backlog", func() error {
		if overloadFinding(n.node, host) == "" || held.Load() > capacity/2 {
			return fmt.Errorf("the backend holds %d requests", held.Load())
		}
		return nil
	})

	most.Store(0)
	n.reload(0)
	enough := results.Load() + 10*capacity
	eventually(t, time.Minute, "the flood has reached the new process", func() error {
		if results.Load() < enough {
			return errors.New("too few requests have ended")
		}
		return nil
	})
	t.Logf("the backend held up to %d requests", most.Load())
	if most.Load() > 2*capacity {
		t.Error("the reload has ended the limit")
	}
}

// An auth pool is protected without any setting. When the refusals begin depends on the response times that the trial
// has measured, so the test waits for them.
func TestOverload_forwardAuth(t *testing.T) {
	t.Parallel()
	const window = 10 * time.Second
	c := newCluster(t, 1)
	c.serve(1)
	n := c.nodes[0]
	ctx, stop := context.WithCancel(t.Context())
	var runs sync.WaitGroup
	defer runs.Wait()
	defer stop()
	var checks []func() error
	for id, load := range map[string]float64{"twice": 2, "fivefold": 5} {
		n.must(http.StatusCreated, http.MethodPost, "/pools", api.PoolInput{ID: id})
		n.must(http.StatusCreated, http.MethodPost, "/backends", api.BackendInput{ID: id, Pool: id, Address: serveWorkers(t)})
		c.health(time.Minute, id, "healthy")
		n.must(http.StatusCreated, http.MethodPost, "/routes", api.RouteInput{
			ID: id, Match: api.MatchInput{Host: id + ".test"}, BackendPool: "web",
			Auth: &api.AuthInput{Forward: &api.ForwardAuthInput{Pool: id, Path: "/verify"}},
		})
		var tally flood.Tally
		cfg := flood.Config{
			Host: id + ".test", Addrs: []netip.AddrPort{netip.MustParseAddrPort(n.proxy)}, Duration: 2 * time.Minute,
			Groups:  []flood.Group{{Kind: flood.Programs, Rate: load * flood.Capacity, Measured: true}},
			Observe: tally.Add, Seed: testenv.Seed(t, 0),
		}
		began := time.Now()
		runs.Go(func() {
			if err := flood.Run(ctx, cfg); err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		})
		checks = append(checks, func() error {
			end := time.Since(began) - flood.Patience
			got := tally.Between(end-window, end)
			servesEnough := float64(got.Served) >= 0.6*flood.Capacity*window.Seconds()
			refusesInTime := got.Refused >= (got.Planned-got.Served)/2
			if end < window || !servesEnough || !refusesInTime {
				return fmt.Errorf("%s: %+v", id, got)
			}
			return nil
		})
	}
	eventually(t, time.Minute, "both services are used, and the excess is refused", func() error {
		return errors.Join(checks[0](), checks[1]())
	})
}
