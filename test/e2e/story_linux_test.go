package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/population"
	"github.com/lbnode/lbnode/test/testenv"
)

// about returns the events that concern the objects whose IDs start with prefix.
func (c *chat) about(prefix string) (out []api.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.events {
		if strings.HasPrefix(e.ID, prefix) {
			out = append(out, e)
		}
	}
	return out
}

// storySite is a site with mixed traffic whose backends suffer random faults.
type storySite struct {
	t        *testing.T
	id       string
	ops      *chat
	rng      *rand.Rand
	backends []*population.Backend

	mu          sync.Mutex
	repaired    time.Time // zero during a fault
	lastFailure time.Time
}

func newStorySite(t *testing.T, c *cluster, ops *chat, seed uint64) *storySite {
	s := &storySite{t: t, id: fmt.Sprintf("s%d-site", seed), ops: ops, rng: rand.New(rand.NewPCG(seed, 0))}
	n := c.nodes[0]
	n.must(2, http.MethodPut, "/pools/"+s.id, `{"health":{"interval":"1s","timeout":"1s","rise":1,"fall":3}}`)
	for i := range 1 + s.rng.IntN(2) {
		b := population.NewBackend(t, fmt.Sprint(s.id, i), population.Capacity{})
		s.backends = append(s.backends, b)
		n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: b.Name, Address: b.Addr, Pool: s.id})
	}
	n.must(2, http.MethodPut, "/routes/"+s.id, fmt.Sprintf(`{"backend_pool":%q,"match":{"host":"%[1]s.test"}}`, s.id))
	cfg := traffic.Config{URL: "http://" + s.id + ".test", Groups: population.Mixed(), Seed: seed, Source: population.Loopback}
	for _, each := range c.nodes {
		cfg.Addrs = append(cfg.Addrs, each.proxy)
	}
	begun := time.Now()
	cfg.Observe = func(r traffic.Result) { s.observe(r, begun.Add(r.Start)) }
	var clients sync.WaitGroup
	clients.Go(func() { population.Run(t.Context(), cfg) })
	t.Cleanup(clients.Wait)
	return s
}

// observe records the failures of the API clients. Those that start after the repair are caused by a busy machine.
func (s *storySite) observe(r traffic.Result, start time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	duringFault := s.repaired.IsZero() || start.Before(s.repaired)
	if r.Outcome == traffic.Failed && r.Group == string(traffic.API) && duringFault {
		s.lastFailure = time.Now()
	}
}

func (s *storySite) set(f population.Fault) {
	s.t.Logf("%s: fault %+v", time.Now().Format(time.TimeOnly), f)
	for _, b := range s.backends {
		b.Set(f)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.repaired = time.Time{}
	if f == (population.Fault{}) {
		s.repaired = time.Now()
	}
}

// awaitOpen waits until the codes of the site's unresolved messages satisfy ok.
func (s *storySite) awaitOpen(what string, ok func(codes []string) bool) {
	eventually(s.t, 7*time.Minute, what, func() error {
		open := map[string]string{}
		for _, e := range s.ops.about(s.id) {
			open[e.Code+e.ID] = e.Code
			if e.Type == api.EventEnded {
				delete(open, e.Code+e.ID)
			}
		}
		if codes := slices.Collect(maps.Values(open)); !ok(codes) {
			return fmt.Errorf("the open findings are %v", codes)
		}
		return nil
	})
}

// suffer lets a fault begin, deepen or change, and end. It then watches for further messages for the given time.
func (s *storySite) suffer(stages int, watch time.Duration) {
	faults := []population.Fault{{Status: http.StatusInternalServerError}, {Hang: true}, {Down: true}}
	for _, i := range s.rng.Perm(len(faults))[:stages] {
		s.set(faults[i])
		least := time.After(18 * time.Second) // long enough for a false all-clear
		s.awaitOpen("the fault is reported", func(codes []string) bool {
			if faults[i].Down {
				return slices.Contains(codes, "pool_failing")
			}
			return len(codes) > 0
		})
		<-least
	}
	s.set(population.Fault{})
	s.awaitOpen("the outage is resolved", func(codes []string) bool { return len(codes) == 0 })
	<-time.After(watch)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, text := range (population.Outage{LastFailure: s.lastFailure, Grace: 30 * time.Second}).Contradictions(s.ops.about(s.id)) {
		s.t.Error(text)
	}
}

// tellStories runs an outage on each of several sites at once, and compares the messages with what the clients received.
func tellStories(t *testing.T, nodes int, seeds []uint64, suffer func(*storySite)) {
	ops := &chat{t: t}
	receiver := httptest.NewServer(ops)
	t.Cleanup(receiver.Close)
	c := newCluster(t, nodes)
	ctl{t: t}.run(0, "--api", c.nodes[0].api, "add", "notifier", "ops", "--url", receiver.URL)
	var sites sync.WaitGroup
	for _, seed := range seeds {
		sites.Go(func() {
			t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { suffer(newStorySite(t, c, ops, seed)) })
		})
	}
	sites.Wait()
}

func TestStory(t *testing.T) {
	t.Parallel()
	first := testenv.Seed(t, *trafficSeed)
	tellStories(t, 1, []uint64{first, first + 1, first + 2, first + 3}, func(s *storySite) { s.suffer(2, 0) })
}

func TestSoak_story(t *testing.T) {
	soakOnly(t)
	t.Parallel()
	length, seed := soakLength(t)
	deadline := time.Now().Add(length)
	for round := uint64(0); round == 0 || time.Now().Before(deadline); round++ {
		var seeds []uint64
		for i := range uint64(8) {
			seeds = append(seeds, seed+8*round+i)
		}
		t.Run(fmt.Sprint("round ", round), func(t *testing.T) {
			tellStories(t, 3, seeds, func(s *storySite) { s.suffer(1+s.rng.IntN(3), 75*time.Second) })
		})
	}
}
