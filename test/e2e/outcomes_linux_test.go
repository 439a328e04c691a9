package e2e

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// The clients of TestOutcomes run for outcomesTime. Traffic must have shifted after outcomesShift.
const outcomesTime, outcomesShift = 50 * time.Second, 36 * time.Second

// outcomeCase is a way in which one backend behaves. docs/reference/findings.md lists the ways that a proxy cannot detect.
type outcomeCase struct {
	name  string
	wires []wire
	how   breakage
	noise string // a path that a further client requests from all backends; its failures are not judged
}

func outcomeCases() []outcomeCase {
	web := []wire{wireHTTP1, wireHTTP2, wireGRPC, wireWS}
	streams, all, grpc := slices.Concat(web, []wire{wireTCP}), slices.Concat(web, []wire{wireTCP, wireUDP}), []wire{wireGRPC}
	return []outcomeCase{
		{name: "works", wires: all},
		{name: "poisoned", wires: web, noise: "/poison"},
		{name: "scanned", wires: web, noise: "/missing"},
		{name: "gone", wires: all, how: breakage{gone: true}},
		{name: "hangs", wires: all, how: breakage{conn: hangOn}},
		{name: "slow", wires: all, how: breakage{delay: 2 * clientPatience}},
		{name: "closes", wires: streams, how: breakage{conn: closeOn}},
		{name: "resets", wires: streams, how: breakage{conn: resetOn}},
		{name: "babbles", wires: web, how: breakage{conn: babbleOn}},
		{name: "half-stalls", wires: web, how: breakage{partial: true, conn: hangOn}},
		{name: "half-closes", wires: web, how: breakage{partial: true, conn: closeOn}},
		{name: "half-resets", wires: streams, how: breakage{partial: true, conn: resetOn}},
		{name: "404", wires: web, how: breakage{status: http.StatusNotFound}},
		{name: "500", wires: web, how: breakage{status: http.StatusInternalServerError}},
		{name: "503", wires: web, how: breakage{status: http.StatusServiceUnavailable}},
		{name: "unimplemented", wires: grpc, how: breakage{grpc: "12"}},
		{name: "internal", wires: grpc, how: breakage{grpc: "13"}},
		{name: "unavailable", wires: grpc, how: breakage{grpc: "14"}},
	}
}

// outcomeSite is a route or stream with default settings, whose pool has a working backend and a suspect one.
type outcomeSite struct {
	id, addr string
	wire     wire
	suspect  *breakable

	failed, late, lateFailed atomic.Int64 // late requests are those after outcomesShift
	lastError                atomic.Value // string
}

// newOutcomeSite adds a site. Its suspect backend is either registered or deployed as a canary.
func newOutcomeSite(n *node, id string, w wire, canary bool) *outcomeSite {
	s := &outcomeSite{id: id, addr: n.proxy, wire: w, suspect: newBreakable(n.t, w)}
	pool := api.PoolInput{ID: id}
	if w == wireHTTP2 || w == wireGRPC {
		pool.Protocol = "h2c"
	}
	n.must(2, http.MethodPost, "/pools", pool)
	if w == wireTCP || w == wireUDP {
		s.addr = freeAddr(n.t)
		stream := api.StreamInput{ID: id, Protocol: string(w), Address: "127.0.0.1", Port: int(netip.MustParseAddrPort(s.addr).Port()), BackendPool: id}
		if w == wireUDP {
			stream.Responses, stream.Timeouts = new(1), &api.StreamTimeoutsInput{Idle: "2s"}
		}
		n.must(2, http.MethodPost, "/streams", stream)
	} else {
		n.must(2, http.MethodPost, "/routes", api.RouteInput{ID: id, BackendPool: id, Match: api.MatchInput{Host: id + ".test"}})
	}
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id + "-good", Pool: id, Address: newBreakable(n.t, w).addr})
	if canary {
		n.must(2, http.MethodPost, "/rollouts", api.RolloutInput{
			ID: id, Pool: id, Backends: []api.RolloutBackend{{Address: s.suspect.addr}}, Steps: []int{50}, Step: "1s", MinRequests: new(10),
		})
	} else {
		n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id + "-suspect", Pool: id, Address: s.suspect.addr})
	}
	return s
}

// visit sends requests at a fixed rate, each from another address, without waiting for the responses.
func (s *outcomeSite) visit(requests *sync.WaitGroup, perSecond int, noise string) {
	every := time.Second / time.Duration(perSecond)
	time.Sleep(rand.N(every))
	start := time.Now()
	for i := 0; time.Since(start) < outcomesTime; i++ {
		late := time.Since(start) > outcomesShift
		requests.Go(func() {
			err := s.wire.ping(net.IPv4(127, 1, byte(i/250), byte(1+i%250)), s.addr, s.id+".test", "/")
			if err != nil {
				s.failed.Add(1)
				s.lastError.Store(err.Error())
			}
			if late && err != nil {
				s.lateFailed.Add(1)
			}
			if late {
				s.late.Add(1)
			}
			for k := 0; noise != "" && k < 2; k++ {
				_ = s.wire.ping(net.IPv4(127, 2, 0, 1), s.addr, s.id+".test", noise)
			}
		})
		time.Sleep(every)
	}
}

// TestOutcomes breaks backends in every way, for every protocol, with low and high traffic. Where the client sees failures,
// traffic shifts away, a canary is not promoted, the status has a finding and the requests can be looked up. Where it sees
// none, nothing of that happens. All cells run at once on one node, so the test does not run in parallel with others.
func TestOutcomes(t *testing.T) {
	if testing.Short() {
		t.Skip("takes over a minute")
	}
	type cell struct {
		outcomeCase
		perSecond     int
		mixed, canary *outcomeSite
	}
	n := newCluster(t, 1).nodes[0]
	var cells []cell
	for _, c := range outcomeCases() {
		for _, w := range c.wires {
			for _, rate := range []int{1, 6} {
				id := fmt.Sprintf("%s-%s-%d", w, c.name, rate)
				cells = append(cells, cell{c, rate, newOutcomeSite(n, id, w, false), newOutcomeSite(n, id+"-canary", w, true)})
			}
		}
	}
	for _, c := range cells {
		n.awaitRollout(c.canary.id, hasTraffic)
	}
	var requests sync.WaitGroup
	for _, c := range cells {
		for _, s := range []*outcomeSite{c.mixed, c.canary} {
			s.suspect.breakBy(c.how)
			requests.Go(func() { s.visit(&requests, c.perSecond, c.noise) })
		}
	}
	requests.Wait()
	var health api.ServiceHealth
	var stats api.Stats
	n.read("/health", &health)
	n.read("/stats", &stats)

	for _, c := range cells {
		t.Run(c.mixed.id, func(t *testing.T) {
			var rollout api.Rollout
			var recent api.Requests
			id, failed := c.mixed.id, c.mixed.failed.Load()
			n.read("/rollouts/"+c.canary.id, &rollout)
			n.read("/requests?backend="+id+"-suspect", &recent)
			findings := slices.DeleteFunc(slices.Clone(health.Findings), func(f api.Finding) bool {
				return f.Level == api.LevelNote || !slices.Contains([]string{id, id + "-good", id + "-suspect"}, f.ID)
			})
			t.Logf("%d failed (%v), %d of the last %d; rollout %s: %s; findings %+v",
				failed, c.mixed.lastError.Load(), c.mixed.lateFailed.Load(), c.mixed.late.Load(), rollout.State, rollout.Reason, findings)

			broken := failed > 0 || c.how.gone // retries hide a closed port from the client
			if c.how.gone && failed > 0 {
				t.Error("a closed port failed requests")
			}
			if promoted := rollout.State == api.RolloutPromoted; promoted == broken {
				t.Errorf("the rollout is %s after %d failed requests; evidence %+v", rollout.State, c.canary.failed.Load(), rollout.Evidence)
			}
			if !broken {
				if got := stats.Backends[id+"-suspect"].Requests; len(findings) > 0 || 2*got < uint64(c.perSecond)*uint64(outcomesShift/time.Second) {
					t.Errorf("a working backend has %d findings and got %d requests, want no finding and half of the requests", len(findings), got)
				}
				return
			}
			if 3*c.mixed.lateFailed.Load() > c.mixed.late.Load() {
				t.Error("the traffic did not shift")
			}
			if len(findings) != 1 || findings[0].ID == id+"-good" {
				t.Errorf("there are %d findings, want one about the broken backend", len(findings))
			}
			if failed > 0 && len(recent.Requests) == 0 {
				t.Error("the failed requests cannot be looked up")
			}
		})
	}
}
