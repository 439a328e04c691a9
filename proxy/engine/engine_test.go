//go:build linux

package engine

import (
	"log/slog"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/enginetest"
)

func TestMain(m *testing.M) { enginetest.Main(m) }

func newTestEngine(t testing.TB, p *proxy.Proxy, s enginetest.Settings) proxy.Engine {
	t.Helper()
	return makeEngine(t, p, s, func(*Config) {})
}

// newPlainEngine returns an engine that does not use io_uring.
func newPlainEngine(t testing.TB, p *proxy.Proxy, s enginetest.Settings) proxy.Engine {
	t.Helper()
	return makeEngine(t, p, s, func(c *Config) { c.PlainCalls = true })
}

// newPortableEngine returns an engine that uses the portable socket back end.
func newPortableEngine(t testing.TB, p *proxy.Proxy, s enginetest.Settings) proxy.Engine {
	t.Helper()
	return makeEngine(t, p, s, portable)
}

func portable(c *Config) { c.Portable = true }

func makeEngine(t testing.TB, p *proxy.Proxy, s enginetest.Settings, change func(*Config)) proxy.Engine {
	t.Helper()
	lim := DefaultLimits()
	lim.HeadTimeout, lim.IdleTimeout, lim.StallTimeout, lim.QuietTime = s.Head, s.Idle, s.Stall, s.Quiet
	lim.Conns, lim.ClientConns = s.Conns, s.Client
	if s.Fields > 0 {
		lim.Head.Fields = s.Fields
	}
	cfg := Config{
		Proxy: p, Addrs: []string{s.Addr}, Given: s.Given, TLSAddrs: s.TLSAddrs, Certificate: s.Certificate, TLS: s.TLS, ProxyFrom: s.ProxyFrom, Limits: lim, Loops: 2,
		Logger: slog.New(slog.DiscardHandler),
	}
	change(&cfg)
	e, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestEngine_behaves(t *testing.T) {
	t.Parallel()
	enginetest.Run(t, newTestEngine, nil)
}

func TestEngine_behavesOverTLS(t *testing.T) {
	t.Parallel()
	enginetest.RunTLS(t, newPlainEngine, nil)
}

func TestEngine_leavesNothing(t *testing.T) { enginetest.Leaks(t, newTestEngine) } // not parallel: it counts resources of the whole process

func TestEngine_flooded(t *testing.T) { enginetest.Flooded(t, newTestEngine) } // not parallel: it measures the heap of the whole process

func TestEngine_grpc(t *testing.T) {
	t.Parallel()
	enginetest.GRPC(t, newTestEngine, nil)
}

func TestEngine_openSSL(t *testing.T) {
	t.Parallel()
	enginetest.OpenSSL(t, newTestEngine)
}

func TestEngine_h2spec(t *testing.T) {
	t.Parallel()
	enginetest.H2Spec(t, newTestEngine)
}

func TestEngine_h2tools(t *testing.T) {
	t.Parallel()
	enginetest.H2Tools(t, newTestEngine)
}

func TestEngine_behavesByH2C(t *testing.T) {
	t.Parallel()
	enginetest.RunH2(t, newTestEngine, false, nil)
}

func TestEngine_behavesByH2(t *testing.T) {
	t.Parallel()
	enginetest.RunH2(t, newTestEngine, true, nil)
}

func TestEngine_frames(t *testing.T) {
	t.Parallel()
	enginetest.RunFrames(t, newTestEngine)
}

func TestEngine_behavesBeforeH2(t *testing.T) {
	t.Parallel()
	enginetest.RunBehind(t, newTestEngine, true, nil)
}

func TestEngine_behavesBeforeTLS(t *testing.T) {
	t.Parallel()
	enginetest.RunBehindTLS(t, newTestEngine, nil)
}

func TestEngine_behavesBeforeH2C(t *testing.T) {
	t.Parallel()
	enginetest.RunBehind(t, newPlainEngine, false, nil)
}

// The epoll and portable socket implementations share the HTTP code, so only some variants of the test suite are run
// with the portable one.

func TestPortable_behaves(t *testing.T) {
	t.Parallel()
	enginetest.Run(t, newPortableEngine, nil)
}

func TestPortable_behavesByH2(t *testing.T) {
	t.Parallel()
	enginetest.RunH2(t, newPortableEngine, true, nil)
}

func TestPortable_leavesNothing(t *testing.T) { enginetest.Leaks(t, newPortableEngine) } // not parallel: it counts resources of the whole process
