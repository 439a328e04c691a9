package health

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestConfig_validate(t *testing.T) {
	t.Parallel()
	good := func() Config {
		w := &world{}
		c := DefaultConfig()
		c.NodeID, c.Logger, c.Voter = "n", quiet(), func() bool { return true }
		c.Committer, c.Electorate, c.Overlay, c.Peers = w, w, &node{}, &node{}
		c.InFlight, c.Applied, c.Score = func(string) int64 { return 0 }, func() uint64 { return 0 }, func() int { return 0 }
		return c
	}
	if err := good().Validate(); err != nil {
		t.Fatal(err)
	}
	for want, spoil := range map[string]func(*Config){
		"NodeID":            func(c *Config) { c.NodeID = strings.Repeat("x", 129) },
		"Voter":             func(c *Config) { c.Voter = nil },
		"Committer":         func(c *Config) { c.Committer = nil },
		"Electorate":        func(c *Config) { c.Electorate = nil },
		"Peers":             func(c *Config) { c.Peers = nil },
		"Overlay":           func(c *Config) { c.Overlay = nil },
		"InFlight":          func(c *Config) { c.InFlight = nil },
		"Applied":           func(c *Config) { c.Applied = nil },
		"Score":             func(c *Config) { c.Score = nil },
		"Logger":            func(c *Config) { c.Logger = nil },
		"Jitter":            func(c *Config) { c.Jitter = nil },
		"Concurrency":       func(c *Config) { c.Concurrency = 0 },
		"Timing.Heartbeat":  func(c *Config) { c.Timing.Heartbeat = 0 },
		"Timing.Fresh":      func(c *Config) { c.Timing.Fresh = time.Second },
		"Timing.EntryBurst": func(c *Config) { c.Timing.EntryBurst = 0 },
	} {
		c := good()
		spoil(&c)
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New without a good %s = %v, want an error that names it", want, err)
		}
	}
}

// TestLoopback_firstVerdict measures the time to a first verdict, with three nodes, real probes of a real server, and a
// simulated network as slow as gossip.
func TestLoopback_firstVerdict(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	w := newWorld(t, 3, nil)
	defer w.close()
	w.latency = 100 * time.Millisecond
	for _, n := range w.nodes {
		n.newCheck = newCheck
	}
	defer w.lead(w.nodes[0])()
	begin := time.Now()
	w.ops(
		op(t, state.VerbPut, state.KindPool, state.DefaultPool, map[string]any{"id": state.DefaultPool, "health": map[string]any{"timeout": "1h"}}),
		op(t, state.VerbPut, state.KindBackend, "a", map[string]any{"id": "a", "address": s.Listener.Addr().String()}),
	)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for w.verdict("a") != state.VerdictUp {
		select {
		case <-ctx.Done():
			t.Fatalf("verdict is %s after a minute", w.verdict("a"))
		case <-time.After(time.Millisecond):
		}
	}
	t.Logf("first verdict after %s", time.Since(begin))
	obs := w.nodes[0].Observations("a")
	if len(obs) < 2 || obs[0].LatencyMS <= 0 || obs[0].Status != StatusUp {
		t.Errorf("observations = %+v, want at least two, with a latency", obs)
	}
	// Close does not wait for the one-hour timeout of a running probe.
	hang := raw(t, "HTTP/1.1 200 O")
	w.ops(op(t, state.VerbPut, state.KindBackend, "b", map[string]any{"id": "b", "address": hang}))
	if err := w.nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
}
