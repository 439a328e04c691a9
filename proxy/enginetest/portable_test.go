package enginetest

import (
	"crypto/tls"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/portable"
	"github.com/lbnode/lbnode/state"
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

func TestPortable_responsePathsOverH2(t *testing.T) {
	t.Parallel()
	upgrades := func(p responsePath) bool { return p.source == fromUpgrade } // net/http has no WebSockets over HTTP/2
	checkResponsePaths(t, overH2(newPortable, true), slices.DeleteFunc(responsePaths(), upgrades))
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

// TestPortable_backendIgnoresItsWindow holds the bound that docs/protocols.md states, for a client that takes nothing.
func TestPortable_backendIgnoresItsWindow(t *testing.T) {
	t.Parallel()
	served := make(chan int, 1) // MiB after which the backend's PING was still answered
	b := rawBackend(t, func(c *conn, _ int) {
		mebibytes := 0
		defer func() { served <- mebibytes }()
		if _, err := io.ReadFull(c, make([]byte, len(http2.ClientPreface))); err != nil {
			return
		}
		f := newFrames(t, c.Conn)
		_ = f.fr.WriteSettings()
		if !f.flush().await(http2.FrameHeaders) {
			return
		}
		for f.post(1, ":status: 200"); mebibytes < 16; mebibytes++ {
			for range 64 {
				f.data(1, strings.Repeat("x", 16<<10), false)
			}
			_ = f.fr.WritePing(false, [8]byte{})
			if !f.flush().await(http2.FramePing) {
				return
			}
		}
	})
	w := newWorld(t, newPortable, "")
	w.views.Put(state.KindPool, `{"id":"h2","protocol":"h2c","health":{"type":"none"}}`)
	w.views.Put(state.KindBackend, `{"id":"h2","address":"`+b.addr+`","pool":"h2"}`)
	w.views.Put(state.KindRoute, `{"id":"h2","match":{"path":"/h2"},"backend_pool":"h2"}`)
	w.update()
	w.h2(http2.Setting{ID: http2.SettingInitialWindowSize}).get(1, ":method: GET", ":scheme: http", ":path: /h2", ":authority: a").flush()
	if got := <-served; got != 8 {
		t.Errorf("the backend kept its connection for %d MiB, want 8", got)
	}
}

// await reads until a frame of a type comes. false: the connection has ended.
func (f *frames) await(kind http2.FrameType) bool {
	for {
		if x, err := f.next(); err != nil || x.Header().Type == kind {
			return err == nil
		}
	}
}

// TestPortable_weakCipherForHTTP2 shows that net/http sees the state of TLS through the engine's wrapper (RFC 9113 §9.2.2).
func TestPortable_weakCipherForHTTP2(t *testing.T) {
	t.Parallel()
	w := newWorld(t, overTLS(newPortable), "", rawBackend(t, fixed(hello)).addr)
	for suite, want := range map[uint16]string{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: "200*",
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA:    "goaway INADEQUATE_SECURITY",
	} {
		w.tls.NextProtos, w.tls.MaxVersion, w.tls.CipherSuites = []string{"h2"}, tls.VersionTLS12, []uint16{suite}
		newFrames(t, w.dial().Conn).greet().get(1).flush().want(1, want)
	}
}
