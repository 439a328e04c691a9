package enginetest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/stats"
)

// counted returns the node's counter for k.
func (w *world) counted(k stats.Kind) uint64 {
	return w.p.Stats().Total().Snapshot().Errors[k.String()]
}

// holding starts a backend that delays its responses to /hold until released.
func holding(t *testing.T) (addr string, arrived, release chan struct{}) {
	arrived, release = make(chan struct{}), make(chan struct{})
	return rawBackend(t, func(c *conn, _ int) {
		for h := c.head(); h != ""; h = c.head() {
			if strings.HasPrefix(h, "GET /hold") {
				arrived <- struct{}{}
				<-release
			}
			c.send(hello)
		}
	}).addr, arrived, release
}

// wantRefused checks that a new connection is closed immediately.
func (w *world) wantRefused() {
	w.t.Helper()
	c, err := net.Dial("tcp", w.addr)
	if err != nil {
		return // a failed connect also counts as a refusal
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	if b, err := io.ReadAll(c); len(b) > 0 || err != nil && strings.Contains(err.Error(), "timeout") {
		w.t.Errorf("a connection over the cap read %q, %v; want its end", b, err)
	}
}

// served reports whether a new client gets a response. The client stays connected.
func (w *world) served() bool {
	c, err := w.tryDial()
	if err != nil {
		return false
	}
	_, _ = io.WriteString(c, get)
	_, err = io.ReadFull(c, make([]byte, 12))
	return err == nil
}

// testConnectionCap checks the node's connection limit. New connections are refused while all existing ones are busy.
// After that, each new connection evicts an idle one.
func testConnectionCap(t *testing.T, mk New) {
	set := defaultSettings()
	set.Conns = 4
	b, arrived, release := holding(t)
	w := newWorldWith(t, mk, set, "", b)
	var held []*conn
	for range set.Conns {
		held = append(held, w.dial().send("GET /hold HTTP/1.1\r\nHost: a\r\n\r\n"))
		<-arrived
	}
	for range 20 {
		w.wantRefused()
	}
	if n := w.counted(stats.ConnRefused); n != 20 || w.counted(stats.IdleClosed) != 0 {
		t.Errorf("%d connections counted as refused, want 20", n)
	}
	close(release)
	for _, c := range held {
		c.want(200, "hello") // existing connections are unaffected
	}
	for i := range uint64(2 * set.Conns) {
		eventually(t, "an idle client makes place", w.served)
		if n := w.counted(stats.IdleClosed); n != i+1 {
			t.Errorf("%d idle connections were closed for %d new ones", n, i+1)
		}
	}
}

// testIdleHTTP2 checks that an idle HTTP/2 connection can be evicted.
func testIdleHTTP2(t *testing.T, mk New) {
	set := defaultSettings()
	set.Conns = 1
	b, arrived, release := holding(t)
	w := newWorldWith(t, mk, set, "", b)
	f := w.h2().get(1, ":method: GET", ":scheme: http", ":path: /hold", ":authority: a").flush()
	<-arrived
	w.wantRefused()
	close(release)
	f.want(1, "200 hello")
	eventually(t, "the idle client makes place", w.served)
	if n := w.counted(stats.IdleClosed); n != 1 {
		t.Errorf("%d idle connections were closed, want 1", n)
	}
}

func testTooLarge(t *testing.T, mk New) {
	b := heads(t)
	w := newWorld(t, mk, "", b.addr)
	for _, tc := range []struct {
		req  string
		want int
	}{
		{"GET /" + strings.Repeat("a", 9000) + " HTTP/1.1\r\nHost: a\r\n\r\n", 414},
		{"GET /?" + strings.Repeat("a", 9000), 414}, // rejected before the line is complete
		{"GET / HTTP/1.1\r\nHost: a\r\nX: " + strings.Repeat("a", 33<<10) + "\r\n\r\n", 431},
		{"GET / HTTP/1.1\r\nHost: a\r\n" + strings.Repeat("X: a\r\n", 101) + "\r\n", 431},
	} {
		c := w.dial()
		c.send(tc.req).want(tc.want, "*")
		c.wantEnd()
	}
	if n := w.counted(stats.TooLarge); n != 4 {
		t.Errorf("%d requests counted as too large, want 4", n)
	}
	if n := b.conns(); n != 0 {
		t.Errorf("%d of them reached the backend", n)
	}
	w.dial().head200("GET /" + strings.Repeat("a", 8000) + " HTTP/1.1\r\nHost: a\r\n" + strings.Repeat("X: a\r\n", 90) + "\r\n")
}

// testSlowFlood checks that clients that never complete their headers are closed, while others are served.
func testSlowFlood(t *testing.T, mk New) {
	set := defaultSettings()
	set.Head = 500 * time.Millisecond
	w := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr)
	var slow []*conn
	for i := range 200 {
		slow = append(slow, w.dial().send("GET / HTTP/1.1\r\nHost: a\r\nX"[:1+i%26]))
	}
	other := w.dial().send(get)
	other.want(200, "hello")
	other.Close()
	for _, c := range slow {
		if s, err := c.rest(); err != nil && strings.Contains(err.Error(), "timeout") || s != "" && !strings.HasPrefix(s, "HTTP/1.1 408 ") {
			t.Fatalf("a head that never ends got %q, %v", s, err)
		}
		c.Close()
	}
	eventually(t, "no connection is left", func() bool { return w.p.Stats().Total().Conns() == 0 })
}

// testStalledReader checks that a client that never reads a large response is disconnected and its backend is released.
func testStalledReader(t *testing.T, mk New) {
	set := defaultSettings()
	set.Stall = 500 * time.Millisecond
	w := newWorldWith(t, mk, set, "", httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(100<<20))
		for range 100 << 4 {
			if _, err := w.Write(make([]byte, 1<<16)); err != nil {
				return
			}
		}
	}))
	c := w.dial()
	_ = c.tcp().SetReadBuffer(4 << 10)
	c.send(get)
	eventually(t, "the backend is let go", func() bool {
		s := w.p.Stats().Total().Snapshot()
		return s.Active == 0 && s.Errors[stats.ClientGone.String()]+s.Errors[stats.ClientTimeout.String()] == 1
	})
	if w.counted(stats.ClientTimeout) != 1 {
		t.Error("the client is counted as gone, not as too slow")
	}
	if resp, err := http.ReadResponse(c.r, nil); err == nil {
		if n, err := io.Copy(io.Discard, resp.Body); err == nil || strings.Contains(err.Error(), "timeout") {
			t.Errorf("a client that stalled read %d bytes, %v; want it cut off", n, err)
		}
	}
}

// Leaks checks that an engine leaks neither goroutines nor file descriptors when it shuts down with tunnels, partial
// requests and responses in flight. It counts for the whole process, so it must not run in parallel.
func Leaks(t *testing.T, mk New) {
	runtime.GC()
	goroutines, files := runtime.NumGoroutine(), descriptors()
	t.Run("busy", func(t *testing.T) {
		b := rawBackend(t, func(c *conn, _ int) {
			if h := c.head(); strings.Contains(h, "Upgrade") {
				c.send("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
			}
			_, _ = c.rest()
		})
		w := newWorld(t, mk, "", b.addr)
		var open []*conn
		for range 5 {
			c := w.dial().send(handshake)
			c.want(101, "")
			open = append(open, c, w.dial().send(get), w.dial().send("GET / HTTP"), w.dial())
		}
		eventually(t, "requests are under way", func() bool { return b.conns() == 10 })
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if err := w.e.Shutdown(ctx); err == nil {
			t.Error("Shutdown() = nil, although tunnels were open")
		}
		for _, c := range open {
			if _, err := c.rest(); err != nil && strings.Contains(err.Error(), "timeout") {
				t.Errorf("a connection outlives the engine: %v", err)
			}
			c.Close()
		}
	})
	eventually(t, "goroutines and descriptors are gone", func() bool {
		return runtime.NumGoroutine() <= goroutines && descriptors() <= files
	})
}

// descriptors returns the number of open files, or 0 if it is unknown.
func descriptors() int {
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0
	}
	return len(list)
}
