//go:build linux

package engine

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// TestLoop_scarceDescriptors checks that the oldest idle backend connections are closed when file descriptors run low.
// It is not parallel, because it depends on the numbers of new descriptors.
func TestLoop_scarceDescriptors(t *testing.T) {
	t.Run("http1", func(t *testing.T) { testScarce(t, "http1", replying(smallResponse)) })
	t.Run("portable", func(t *testing.T) { testScarce(t, "http1", replying(smallResponse), portable) })
	t.Run("h2c", func(t *testing.T) {
		testScarce(t, "h2c", fixedH2Backend(literal(":status", "200", "content-length", "5"), []byte("hello")))
	})
}

func testScarce(t *testing.T, protocol string, serve func(net.Conn), change ...func(*Config)) {
	const backends = 12
	v := viewtest.New(t).Put(state.KindPool, `{"id":"web","algorithm":"round_robin","health":{"type":"none"},"protocol":"`+protocol+`"}`).
		Put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web"}`)
	var taken atomic.Int64 // number of connections that the backends currently have open
	counted := func(c net.Conn) {
		taken.Add(1)
		serve(c)
		c.Close()
		taken.Add(-1)
	}
	for i := range backends {
		v.Put(state.KindBackend, fmt.Sprintf(`{"id":"b%d","address":%q,"pool":"web"}`, i, enginetest.Accepting(t, counted).Addr().String()))
	}
	e := startOn(t, proxyOf(t, v), change...)
	client, err := net.Dial("tcp", e.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	answers := bufio.NewReader(client)
	ask := func(requests int) {
		for range requests {
			_, _ = io.WriteString(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
			resp, err := http.ReadResponse(answers, nil)
			if err != nil {
				t.Fatal(err)
			}
			if b, err := io.ReadAll(resp.Body); string(b) != "hello" {
				t.Fatalf("response = %d %q, %v", resp.StatusCode, b, err)
			}
		}
	}
	// waiting runs the given function on the event loop, and then returns a timestamp for each idle backend connection.
	waiting := func(do func(*loop)) []int64 {
		got := make(chan []int64)
		l := e.loops[0]
		l.post(func() {
			do(l)
			var all []int64
			for _, s := range l.backends.idleLists {
				for u := s.top; u != nil; u = u.below {
					all = append(all, u.timer.deadline)
				}
			}
			for _, p := range l.backends.groups {
				for _, u := range p.conns {
					if u.h2.idle {
						all = append(all, u.timer.deadline)
					}
				}
			}
			if len(all) != l.backends.numIdle {
				t.Errorf("%d connections are unused, %d are counted", len(all), l.backends.numIdle)
			}
			go func() { got <- all }()
		})
		return <-got
	}

	ask(backends)
	before := waiting(func(*loop) {})
	after := waiting(func(l *loop) { l.backends.closeOldest() })
	if len(before) != backends || len(after) == 0 || len(after) == backends {
		t.Fatalf("%d connections were unused, and %d of them stayed; want some of %d", len(before), len(after), backends)
	}
	stays := int64(math.MaxInt64)
	for _, d := range after {
		stays = min(stays, d)
	}
	older := 0
	for _, d := range before {
		if d < stays {
			older++
		}
	}
	if older != len(before)-len(after) {
		t.Errorf("%d connections were closed, but %d are older than those that stayed", len(before)-len(after), older)
	}

	for open := backends; open > len(after) || int(taken.Load()) > len(after); { // HTTP/2 connections close on the next timer tick
		waiting(func(l *loop) { open = len(l.backends.conns) })
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	last := 0
	for range 1000 {
		if last, err = syscall.Dup(int(null.Fd())); err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(last)
	}
	// Lower the descriptor limit so that the next descriptor falls in its last quarter, where the engine starts closing
	// idle connections. Subtracting 8 allows for rounding.
	waiting(func(l *loop) { l.engine.files = fdlimit.Limit((last - 8) * 4 / 3) })
	// This request must dial, because its backend's idle connection was the oldest and has been closed. Count the idle
	// connections right after this dial, because later dials can reuse the descriptors that it frees.
	ask(1)
	if n := len(waiting(func(*loop) {})); n == 0 || n > len(after) {
		t.Errorf("%d connections were unused, and %d are after a new one, though descriptors are scarce", len(after), n)
	}
	ask(backends)
}

// TestLoop_learnsKeepAlive checks that the engine learns a backend's keep-alive timeout by watching one idle connection.
func TestLoop_learnsKeepAlive(t *testing.T) {
	t.Parallel()
	const least = 60 * time.Millisecond
	for name, tc := range map[string]struct {
		keep       time.Duration // the backend's keep-alive timeout; 0 means none
		from, upTo time.Duration // expected range of the learned idle timeout
	}{
		"for_ever": {0, 15 * least, 15 * least},
		"800_ms":   {800 * time.Millisecond, 2 * least, 600 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ln := enginetest.Accepting(t, func(c net.Conn) {
				b := make([]byte, 4<<10)
				for {
					if _, err := c.Read(b); err != nil {
						return
					}
					_, _ = io.WriteString(c, smallResponse)
					if tc.keep > 0 {
						_ = c.SetReadDeadline(time.Now().Add(tc.keep))
					}
				}
			})
			v := viewtest.New(t).Put(state.KindPool, `{"id":"web","health":{"type":"none"}}`).
				Put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web"}`).
				Put(state.KindBackend, fmt.Sprintf(`{"id":"b","address":%q,"pool":"web"}`, ln.Addr()))
			e := startOn(t, proxyOf(t, v, func(c *proxy.Config) { c.Upstream.IdleTimeout = least }))
			l, open, timeout := e.loops[0], 1, (*upstream.KeepAlive)(nil)
			ask := func() {
				t.Helper()
				resp, err := http.Get("http://" + e.Addrs()[0].String())
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
			}
			began := time.Now()
			ask()
			for deadline := time.Now().Add(enginetest.TestTimeout); open > 0; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatal("the connection is never closed")
				}
				seen := make(chan struct{})
				l.post(func() {
					defer close(seen)
					open = len(l.backends.conns)
					for u := range l.backends.conns {
						timeout = u.endpoint.KeepAlive
					}
				})
				<-seen
			}
			if timeout == nil {
				t.Fatal("no connection was kept")
			}
			if tc.keep > 0 { // raise the upper bound, because on a busy machine the backend may close late
				tc.upTo = max(tc.upTo, time.Since(began)/4*3)
			}
			if got := timeout.ReuseTime(); got < tc.from || got > tc.upTo {
				t.Errorf("connections are used after waits of up to %s, want %s to %s", got, tc.from, tc.upTo)
			}

			ask()
			waits := make(chan time.Duration, 1)
			l.post(func() {
				for u := range l.backends.conns {
					if u.idle {
						waits <- time.Duration(u.timer.deadline - u.idleSince)
						return
					}
				}
				waits <- 0
			})
			if got := <-waits; got != timeout.ReuseTime() {
				t.Errorf("the next connection waits for %s, want %s", got, timeout.ReuseTime())
			}
		})
	}
}
