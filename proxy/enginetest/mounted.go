package enginetest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/stats"
)

// mount makes h serve the fixture's pool, by registering it for the pool's health check type, "none".
func (w *world) mount(h http.HandlerFunc) *world {
	w.p.Handle("none", h)
	return w
}

// testMounted checks that a mounted http.Handler serves requests instead of the pool's backends, that those requests
// are counted and logged, and that unmounting takes effect on an open connection.
func testMounted(t *testing.T, mk New) {
	log := make(entries, 10)
	w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, "", rawBackend(t, fixed(hello)).addr)
	long := strings.Repeat("x", 10_000) // net/http sends this in chunks
	w.mount(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, r.URL.RequestURI()+long)
	})
	c := w.dial()
	c.send("GET /x?y HTTP/1.1\r\nHost: a\r\n\r\n").want(201, "/x?y"+long)
	want := uint64(len("/x?y" + long))
	if e := log.next(t); e.Status != 201 || e.Result != stats.OK || e.Route != "r" || e.Backend != "" || e.Attempts != 0 || e.BytesOut != want {
		t.Errorf("log entry = %+v, want 201 with %d bytes and no backend", e, want)
	}
	if s := w.p.Stats().Snapshot("n"); s.Routes["r"].Requests() != 1 || s.Routes["r"].BytesOut != want || s.Backends["b0"].Requests() != 0 {
		t.Errorf("route = %+v, backend = %+v; want one request on the route only", s.Routes["r"], s.Backends["b0"])
	}
	if resp, body := c.send("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n").answer("HEAD"); resp.StatusCode != 201 || body != "" {
		t.Errorf("HEAD = %d %q, want 201 without a body", resp.StatusCode, body)
	}
	w.p.Handle("none", nil)
	c.send(get).want(200, "hello")
}

// testMountedClient checks the information about the client that a mounted http.Handler receives.
func testMountedClient(t *testing.T, mk New) {
	for _, trusted := range []bool{false, true} {
		w := newConfigured(t, mk, func(c *proxy.Config) {
			if trusted {
				c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
			}
		}, "").mount(func(w http.ResponseWriter, r *http.Request) {
			peer, _ := netip.ParseAddrPort(r.RemoteAddr)
			fmt.Fprintln(w, peer.Addr(), r.TLS != nil, r.Host, r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Host"], r.Header["X_forwarded_for"], r.Header["X-Kept"])
		})
		want := fmt.Sprintf("127.0.0.1 %t a:81 [%s] [] [] [1]\n", w.scheme() == "https", w.scheme())
		if trusted {
			want = fmt.Sprintf("127.0.0.1 %t a:81 [https] [h] [] [1]\n", w.scheme() == "https")
		}
		w.dial().send("GET / HTTP/1.1\r\nHost: a:81\r\nX-Forwarded-Proto: https\r\nX-Forwarded-Host: h\r\nX_Forwarded_For: 6.6.6.6\r\nX-Kept: 1\r\n\r\n").want(200, want)
	}
}

// testMountedHeaders checks that a mounted handler gets as many headers as the engine accepts.
func testMountedHeaders(t *testing.T, mk New) {
	set := defaultSettings()
	set.Fields = 1000
	w := newWorldWith(t, mk, set, "").mount(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, len(r.Header["X-Tag"])) })
	w.dial().send("GET / HTTP/1.1\r\nHost: a\r\n"+strings.Repeat("X-Tag: a\r\n", 600)+"\r\n").want(200, "600")
}

// testMountedLarge checks that a mounted handler can receive and send bodies that are larger than all of the proxy's
// buffers, such as video files.
func testMountedLarge(t *testing.T, mk New) {
	var content []byte
	for i := 0; len(content) < 3<<20; i++ {
		content = fmt.Appendln(content, i)
	}
	w := newWorld(t, mk, "").mount(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			http.ServeContent(w, r, "video.mp4", time.Time{}, bytes.NewReader(content))
			return
		}
		sum := sha256.New()
		_, err := io.Copy(sum, r.Body)
		fmt.Fprintf(w, "%x %v", sum.Sum(nil), err)
	})
	c, sum := w.dial(), fmt.Sprintf("%x <nil>", sha256.Sum256(content))
	c.send(fmt.Sprintf("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(content), content)).want(200, sum)
	c.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"+fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(content), content)).want(200, sum)
	if _, got := c.send(get).answer("GET"); got != string(content) {
		t.Errorf("the download has %d bytes, want the %d of the content", len(got), len(content))
	}
	resp, got := c.send("GET / HTTP/1.1\r\nHost: a\r\nRange: bytes=1000-1999999\r\n\r\n").answer("GET")
	if resp.StatusCode != http.StatusPartialContent || got != string(content[1000:2000000]) {
		t.Errorf("range = %d with %d bytes, want 206 with that part of the content", resp.StatusCode, len(got))
	}
}

// testMountedUnread has a handler reject an upload without reading it.
func testMountedUnread(t *testing.T, mk New) {
	w := newWorld(t, mk, "").mount(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusForbidden) })
	w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000000\r\n\r\n"+strings.Repeat("x", 10_000)).want(403, "no\n")
}

// testMountedEnds checks that route timeouts do not apply to a mounted handler, that a panic results in a 502, and that
// a client disconnect cancels the request's context.
func testMountedEnds(t *testing.T, mk New) {
	arrived, ended := make(chan struct{}), make(chan struct{})
	w := newWorld(t, mk, `,"timeouts":{"first_byte":"1ms","total":"1ms","idle":"1ms"}`).mount(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/panic":
			panic(http.ErrAbortHandler)
		case "/slow":
			<-time.After(100 * time.Millisecond)
			_, _ = io.WriteString(w, "hello")
		default:
			close(arrived)
			<-r.Context().Done()
			close(ended)
		}
	})
	w.dial().send("GET /slow HTTP/1.1\r\nHost: a\r\n\r\n").want(200, "hello")
	wantCode(t, w.dial().send("GET /panic HTTP/1.1\r\nHost: a\r\n\r\n"), 502, "backend_reset")
	c := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc")
	<-arrived
	c.Close()
	select {
	case <-ended:
	case <-time.After(testTimeout):
		t.Error("the request was not canceled after its client left")
	}
}

// testMountedShutdown checks that Shutdown waits for a running mounted handler, and that CutOff does not abort the
// handler's request.
func testMountedShutdown(t *testing.T, mk New) {
	arrived, release := make(chan struct{}), make(chan struct{})
	w := newWorld(t, mk, "").mount(func(w http.ResponseWriter, _ *http.Request) {
		close(arrived)
		<-release
		_, _ = io.WriteString(w, "hello")
	})
	c := w.dial().send(get)
	<-arrived
	w.e.CutOff("b0")
	done := w.beginShutdown(context.Background())
	close(release)
	c.want(200, "hello")
	if err := <-done; err != nil {
		t.Errorf("Shutdown() = %v, want nil", err)
	}
}
