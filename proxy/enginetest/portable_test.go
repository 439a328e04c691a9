package enginetest

import (
	"log/slog"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/portable"
	"github.com/lbnode/lbnode/stats"
)

func TestMain(m *testing.M) { Main(m) }

func newPortable(t testing.TB, p *proxy.Proxy, s Settings) proxy.Engine {
	t.Helper()
	lim := portable.DefaultLimits()
	lim.HeadTimeout, lim.IdleTimeout, lim.StallTimeout, lim.QuietTime = s.Head, s.Idle, s.Stall, s.Quiet
	lim.Conns, lim.ClientConns = s.Conns, s.Client
	e, err := portable.New(portable.Config{
		Proxy: p, Addrs: []string{s.Addr}, Given: s.Given, TLSAddrs: s.TLSAddrs, Certificate: s.Certificate, TLS: s.TLS, ProxyFrom: s.ProxyFrom,
		Limits: lim, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestPortable_behaves(t *testing.T) {
	t.Parallel()
	Run(t, newPortable, map[string]string{
		"expect_refused": "net/http sends its 100 although the backend has refused the body",
		"not_taken_body": "net/http does not say that a request with a body was not taken up",
	})
}

func TestPortable_behavesOverTLS(t *testing.T) {
	t.Parallel()
	RunTLS(t, newPortable, map[string]string{
		"expect_refused": "net/http sends its 100 although the backend has refused the body",
		"not_taken_body": "net/http does not say that a request with a body was not taken up",
	})
}

func TestPortable_leavesNothing(t *testing.T) { Leaks(t, newPortable) } // not parallel: it counts the process's

func TestPortable_openSSL(t *testing.T) {
	t.Parallel()
	OpenSSL(t, newPortable)
}

func TestPortable_grpc(t *testing.T) {
	t.Parallel()
	GRPC(t, newPortable, nil)
}

// TestPortable_h2spec holds what docs/protocols.md says of this engine.
func TestPortable_h2spec(t *testing.T) {
	t.Parallel()
	H2Spec(t, newPortable,
		"Sends multiple values of SETTINGS_INITIAL_WINDOW_SIZE",
		"Sends a large size HEADERS frame that exceeds the SETTINGS_MAX_FRAME_SIZE",
		"Sends a HEADERS frame that contains the connection-specific header field",
		`Sends a HEADERS frame that contains the TE header field with any value other than "trailers"`,
	)
}

// TestPortable_rapidReset has a client begin and reset requests faster than they can end: it is cut off, and counted.
func TestPortable_rapidReset(t *testing.T) {
	t.Parallel()
	log := make(entries) // nobody reads it yet, so that no request ends
	t.Cleanup(func() { close(log) })
	w := newConfigured(t, newPortable, func(c *proxy.Config) { c.AccessLog = log }, "", rawBackend(t, fixed(hello)).addr)
	f := w.h2()
	for i := range 1000 {
		floods["rapid reset"](f, i)
	}
	f.flush().want(odd(5000), "goaway ENHANCE_YOUR_CALM")
	go func() {
		for range log {
		}
	}()
	if n := w.counted(stats.HTTP2Flood); n != 1 {
		t.Errorf("%d floods are counted, want 1", n)
	}
}
