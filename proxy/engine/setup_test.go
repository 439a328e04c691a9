//go:build linux

package engine

import (
	"log/slog"
	"net"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/recent"
	"github.com/lbnode/lbnode/stats"
)

// replying returns a backend that replies to each read with the same response, without allocating. Each request must
// arrive in one read.
func replying(answer string) func(net.Conn) {
	return func(c net.Conn) {
		b, out := make([]byte, 64<<10), []byte(answer)
		for {
			if _, err := c.Read(b); err != nil {
				return
			}
			if _, err := c.Write(out); err != nil {
				return
			}
		}
	}
}

// proxyOf returns a Proxy configured with v.
func proxyOf(t testing.TB, v *viewtest.Builder, change ...func(*proxy.Config)) *proxy.Proxy {
	t.Helper()
	reg, err := stats.New(stats.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	cfg := proxy.DefaultConfig()
	cfg.NodeID, cfg.Logger, cfg.Stats = "n", slog.New(slog.DiscardHandler), reg
	cfg.Requests = floodedLog{recent.New(cfg.NodeID)} // a node always has this log, so the allocation tests and benchmarks include it
	for _, f := range change {
		f(&cfg)
	}
	p, err := proxy.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	if err := p.Update(v.View()); err != nil {
		t.Fatal(err)
	}
	return p
}

// startOn starts an engine with one loop. The change functions may modify its Config.
func startOn(t testing.TB, p *proxy.Proxy, change ...func(*Config)) *Engine {
	t.Helper()
	cfg := Config{Proxy: p, Addrs: []string{"127.0.0.1:0"}, Limits: DefaultLimits(), Loops: 1, Logger: slog.New(slog.DiscardHandler)}
	for _, f := range change {
		f(&cfg)
	}
	e, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Shutdown(t.Context()); err != nil && t.Context().Err() == nil {
			t.Errorf("Shutdown() = %v", err)
		}
	})
	return e
}

// floodedLog is a log of recent requests that declines error responses, as the real log does during a flood. Otherwise
// the allocations per rejected request would depend on the speed of the machine.
type floodedLog struct{ *recent.Log }

func (l floodedLog) Wants(e proxy.Entry) (retain, tail bool) {
	retain, tail = l.Log.Wants(e)
	return retain && e.Status < 400, tail
}
