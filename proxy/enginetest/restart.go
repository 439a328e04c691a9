package enginetest

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

// patient gives a backend the longest time to restart, so that a busy machine does not use it up.
const patient = `,"retries":10`

// stopped returns an address that refuses connections until world.startAt is called for it.
func stopped(t *testing.T) string {
	_, port, _ := net.SplitHostPort(testenv.Addr(t))
	return net.JoinHostPort(deadHost, port)
}

// startAt starts a backend at an address from stopped. It speaks the protocol of the suite's gateways itself.
func (w *world) startAt(addr string, h http.HandlerFunc) *http.Server {
	w.t.Helper()
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		w.t.Fatal(err)
	}
	s := &http.Server{Handler: h, Protocols: new(http.Protocols), TLSConfig: &tls.Config{GetCertificate: certificate(w.t)}}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	secure := w.views.by != nil && w.views.by.settings["tls"] != nil
	var wg sync.WaitGroup
	wg.Go(func() {
		if secure {
			_ = s.ServeTLS(ln, "", "")
			return
		}
		_ = s.Serve(ln)
	})
	w.t.Cleanup(func() {
		s.Close()
		wg.Wait()
	})
	return s
}

// awaitPaused waits until n requests are waiting for a restart.
func (w *world) awaitPaused(n int) {
	w.t.Helper()
	eventually(w.t, fmt.Sprintf("%d requests wait for a restart", n), func() bool { return w.p.Set().Pool("web").Paused() == n })
}

// forbidPauses takes all of a pool's places for requests that wait for a restart, so that its requests fail at once.
func (w *world) forbidPauses(pool string) {
	for range upstream.MaxPaused {
		w.p.Set().Pool(pool).Pause()
	}
}

// attempts returns the number of attempts on all backends.
func (w *world) attempts() (n uint64) {
	for _, b := range w.p.Stats().Snapshot("n").Backends {
		n += b.Requests()
	}
	return n
}

// testRestart checks that requests of every kind wait for the only backend, whatever else protects the pool.
func testRestart(t *testing.T, mk New) {
	large := strings.Repeat("x", 200_000)
	requests := map[string]string{
		get: "",
		"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc":                             "abc",
		"PATCH / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n": "abc",
		"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 200000\r\n\r\n" + large:                   large,
	}
	addr := stopped(t)
	w := newWorld(t, mk, patient, addr)
	w.pool(`,"outlier":{"consecutive_errors":1},"retry":{"on":["reset"],"budget_min":1},"overload_protection":"on"`)
	want := map[*conn]string{}
	for request, body := range requests {
		c := w.dial()
		want[c] = body
		go io.WriteString(c, request) // a large body blocks until the backend is back
	}
	w.awaitPaused(len(requests))
	w.startAt(addr, echo)
	for c, body := range want {
		c.want(200, body)
	}
	w.awaitPaused(0)
	if n := w.counted(stats.ConnectFailed); n != 0 {
		t.Errorf("%d requests are counted as failed", n)
	}
}

func testRestartUpgrade(t *testing.T, mk New) {
	addr := stopped(t)
	w := newWorld(t, mk, patient, addr)
	c := w.dial().send("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
	w.awaitPaused(1)
	w.startAt(addr, func(rw http.ResponseWriter, r *http.Request) {
		if socket, err := websocket.Accept(rw, r, nil); err == nil {
			_, _, _ = socket.Read(t.Context())
			_ = socket.CloseNow()
		}
	})
	if line := c.line(); !strings.HasPrefix(line, "HTTP/1.1 101") {
		t.Errorf("the response begins with %q, want status 101", line)
	}
}

// testRestartAll checks that a request finds the first backend that returns, in a pool that has more than it may try at once.
func testRestartAll(t *testing.T, mk New) {
	var addrs []string
	for range state.MaxRetries + 2 {
		addrs = append(addrs, stopped(t))
	}
	w := newWorld(t, mk, patient, addrs...)
	c := w.dial().send(get)
	w.awaitPaused(1)
	w.startAt(addrs[0], echo)
	c.want(200, "")
}

// testRestartReplaced checks that a waiting request finds a backend that returns with another address.
func testRestartReplaced(t *testing.T, mk New) {
	for _, guard := range []string{"", `,"access":{"deny":["192.0.2.1"]}`} {
		w := newWorld(t, mk, patient+guard, stopped(t))
		w.put(state.KindFrontend, `{"id":"a","hosts":["a"]`+guard+`}`)
		c := w.dial().send(get)
		w.awaitPaused(1)
		w.put(state.KindBackend, fmt.Sprintf(`{"id":"new","address":%q,"pool":"web"}`, httpBackend(t, echo)))
		c.want(200, "")
	}
}

// testRestartGuarded checks that a waiting request does not reach a backend that was never open to its client.
func testRestartGuarded(t *testing.T, mk New) {
	old := stopped(t)
	w := newWorld(t, mk, patient, old)
	w.put(state.KindFrontend, `{"id":"a","hosts":["a"]}`)
	c := w.dial().send(get)
	w.awaitPaused(1)
	secret := httpBackend(t, func(http.ResponseWriter, *http.Request) { t.Error("the request has reached the new backend") })
	w.put(state.KindFrontend, `{"id":"a","hosts":["a"],"access":{"allow":["192.0.2.1"]}}`)
	w.put(state.KindBackend, fmt.Sprintf(`{"id":"new","address":%q,"pool":"web"}`, secret))
	time.Sleep(500 * time.Millisecond) // several attempts
	w.startAt(old, echo)
	c.want(200, "")
}

func testRestartAuthService(t *testing.T, mk New) {
	addr := stopped(t)
	w := newWorld(t, mk, `,"auth":{"forward":{"pool":"auth","timeout":"1m"}}`, httpBackend(t, echo))
	w.decided(addr)
	w.update()
	c := w.dial().send(get)
	eventually(t, "the request waits for the auth service", func() bool { return w.p.Set().Pool("auth").Paused() == 1 })
	w.startAt(addr, echo)
	c.want(200, "")
}

// testRestartHealth checks that the health of a restarting backend does not end the wait, and that on_empty still applies.
func testRestartHealth(t *testing.T, mk New) {
	addr := stopped(t)
	w := newWorld(t, mk, patient, addr).pool(`,"on_empty":"fail"`)
	first := w.dial().send(get)
	w.awaitPaused(1)
	w.p.Set().SetLocal("b0", true, "refused")
	second := w.dial().send(get)
	w.awaitPaused(2)
	w.startAt(addr, echo)
	w.p.Set().SetLocal("b0", false, "")
	first.want(200, "")
	second.want(200, "")

	w.p.Set().SetLocal("b0", true, "status 500")
	eventually(t, "an unhealthy backend gets no request", func() bool {
		resp, _ := w.dial().send(get).answer("GET")
		return resp.StatusCode == http.StatusServiceUnavailable
	})
}

// testRestartNever checks that requests fail after their first attempt once the backend has had its time.
func testRestartNever(t *testing.T, mk New) {
	w := newWorld(t, mk, `,"retries":1`, stopped(t))
	wantCode(t, w.dial().send(get), 502, "connect_failed")
	before := w.attempts()
	wantCode(t, w.dial().send(get), 502, "connect_failed")
	if n := w.attempts() - before; n != 1 {
		t.Errorf("%d attempts on a backend that is known to be down, want 1", n)
	}
}

// testRestartNoWait checks that a request does not wait if its route has no retries, or if a fallback pool can serve it.
func testRestartNoWait(t *testing.T, mk New) {
	w := newWorld(t, mk, `,"retries":0`, stopped(t))
	wantCode(t, w.dial().send(get), 502, "connect_failed")
	if n := w.attempts(); n != 1 {
		t.Errorf("%d attempts without retries, want 1", n)
	}

	w = newWorld(t, mk, patient, stopped(t))
	w.put(state.KindPool, `{"id":"spare","health":{"type":"none"}}`)
	w.put(state.KindBackend, fmt.Sprintf(`{"id":"s","address":%q,"pool":"spare"}`, httpBackend(t, echo)))
	w.pool(`,"fallback":"spare"`).dial().send(get).want(200, "")
	if n := w.p.Stats().Snapshot("n").Backends["b0"].Requests(); n != 1 {
		t.Errorf("%d attempts before the fallback pool, want 1", n)
	}
}

func testRestartClientGone(t *testing.T, mk New) {
	w := newWorld(t, mk, patient, stopped(t))
	c := w.dial().send(get)
	w.awaitPaused(1)
	c.Close()
	eventually(t, "the request has ended", func() bool { return w.p.Stats().Total().Active() == 0 })
	w.awaitPaused(0)
	if n := w.counted(stats.ClientGone); n != 1 {
		t.Errorf("%d clients are counted as gone, want 1", n)
	}
}

func testRestartLimit(t *testing.T, mk New) {
	w := newWorld(t, mk, patient, stopped(t))
	w.forbidPauses("web")
	wantCode(t, w.dial().send(get), 502, "connect_failed")
	if n := w.attempts(); n != 1 {
		t.Errorf("%d attempts while too many requests wait, want 1", n)
	}
}
