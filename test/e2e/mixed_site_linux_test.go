package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/population"
	"github.com/lbnode/lbnode/test/testenv"
)

var trafficSeed = flag.Uint64("e2e.traffic", 1, "seed of the clients in the tests with mixed traffic")

// The clients of a mixedSite run for mixedTime, and its event happens after mixedEventAt.
const mixedTime, mixedEventAt = 40 * time.Second, 12 * time.Second

// mixedScenario is a site, its clients, and something that happens to it.
type mixedScenario struct {
	name        string
	backends    int
	capacity    population.Capacity
	pool, route string // JSON members that replace the defaults of a site
	clients     []traffic.Group
	event       func(*mixedSite) error // may be nil
}

// mixedSite is one run of a scenario.
type mixedSite struct {
	mixedScenario
	node   *node
	id     string
	listed []*population.Backend
	spare  *population.Backend // not in the pool until addSpare
	report *traffic.Report

	tlsAddr string // if set, the clients connect to this address with HTTPS
}

// newMixedSite creates a site with its own backends, and waits until they are healthy.
func newMixedSite(n *node, id string, s mixedScenario) *mixedSite {
	n.t.Helper()
	site := &mixedSite{mixedScenario: s, node: n, id: id}
	site.spare = population.NewBackend(n.t, "spare", s.capacity)
	for i := range s.backends {
		site.listed = append(site.listed, population.NewBackend(n.t, fmt.Sprint("b", i+1), s.capacity))
	}
	if err := site.expose(); err != nil {
		n.t.Fatal(err)
	}
	return site
}

func (s *mixedSite) host() string { return s.id + ".test" }

// objectID returns the ID of the site's route and pool.
func (s *mixedSite) objectID() string { return "site-" + s.host() }

func (s *mixedSite) expose() error {
	// The kernel answers a TCP check, so a busy machine cannot make the backends fail it.
	pool := strings.TrimSuffix(`"health":{"type":"tcp"},`+s.pool, ",")
	in := api.ExposeInput{
		Hosts: []string{s.host()}, HTTPS: new(false), Pool: json.RawMessage("{" + pool + "}"), Route: json.RawMessage("{" + s.route + "}"),
	}
	for _, b := range s.listed {
		in.Backends = append(in.Backends, b.Addr)
	}
	a, err := s.node.call(http.MethodPost, "/expose", in)
	if err == nil && a.status/100 != 2 {
		err = fmt.Errorf("expose %s: %s", s.host(), a)
	}
	return err
}

func addSpare(s *mixedSite) error {
	s.listed = append(s.listed, s.spare)
	return s.expose()
}

// breakBackends returns an event that gives the first count backends a fault.
func breakBackends(count int, f population.Fault) func(*mixedSite) error {
	return func(s *mixedSite) error {
		for _, b := range s.listed[:count] {
			b.Set(f)
		}
		return nil
	}
}

// awaitHealthyBackends waits until every backend of the node has passed its health check.
func (n *node) awaitHealthyBackends() {
	n.t.Helper()
	eventually(n.t, formTime, "the backends are healthy", func() error {
		var health api.Health
		n.read("/backends/health", &health)
		for id, state := range health {
			if state != api.Healthy {
				return fmt.Errorf("%s is %s", id, state)
			}
		}
		return nil
	})
}

// traffic describes the site's clients.
func (s *mixedSite) traffic() traffic.Config {
	cfg := traffic.Config{
		URL: "http://" + s.host(), Addrs: []string{s.node.proxy}, Source: population.Loopback,
		Groups: s.clients, Seed: testenv.Seed(s.node.t, *trafficSeed), Duration: mixedTime,
	}
	if s.tlsAddr != "" {
		cfg.URL = "https://" + s.host()
		cfg.Addrs = []string{s.tlsAddr}
		cfg.TLS = tlsCrowd{}.transport().TLSClientConfig
	}
	return cfg
}

// runMixed runs the sites side by side, so that a busy machine affects them alike.
func runMixed(sites []*mixedSite) {
	var runs sync.WaitGroup
	for _, s := range sites {
		t := s.node.t
		runs.Go(func() { s.report = population.Run(t.Context(), s.traffic()) })
		if s.event == nil {
			continue
		}
		runs.Go(func() {
			time.Sleep(mixedEventAt)
			if err := s.event(s); err != nil {
				t.Error(err)
			}
		})
	}
	runs.Wait()
}

// with returns the scenario with further clients.
func (s mixedScenario) with(groups ...traffic.Group) mixedScenario {
	s.clients = slices.Concat(s.clients, groups)
	return s
}

// burstInQueue has a queue that can serve a burst well within its timeout, while other requests need 80 % of the capacity.
func burstInQueue() mixedScenario {
	return mixedScenario{
		name: "queue", backends: 1, capacity: population.Capacity{Work: time.Second},
		pool: `"max_connections":4,"queue":{"size":200,"timeout":"12s"}`,
		clients: []traffic.Group{
			{Kind: traffic.API, Name: "burst", Clients: 22, Start: 2 * time.Second, Timeout: time.Minute},
			{Kind: traffic.API, Clients: 16, Start: 2 * time.Second, Every: 5 * time.Second, Timeout: time.Minute},
		},
	}
}

// crowdInQueue has a queue and 150 % of the load that its backend can serve.
func crowdInQueue() mixedScenario {
	return mixedScenario{
		name: "crowd", backends: 1, capacity: population.Capacity{Work: 500 * time.Millisecond},
		pool:    `"max_connections":2,"queue":{"size":200,"timeout":"12s"}`,
		clients: []traffic.Group{{Kind: traffic.API, Clients: 30, Every: 5 * time.Second, Timeout: 3 * time.Second}},
	}
}
