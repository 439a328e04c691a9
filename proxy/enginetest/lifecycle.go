package enginetest

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/internal/listen"
)

func testDrain(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, fixed(hello)).addr)
	c := w.dial()
	c.send(get).want(200, "hello")
	w.e.Drain()
	if resp := c.send(get).want(200, "hello"); !resp.Close {
		t.Errorf("a draining engine did not say close: %v", resp.Header)
	}
	c.wantEnd()
	w.dial().send(get).want(200, "hello") // a draining engine still accepts new connections
	w.e.Undrain()
	c = w.dial()
	for range 2 {
		if resp := c.send(get).want(200, "hello"); resp.Close {
			t.Errorf("an engine that drains no more said close: %v", resp.Header)
		}
	}
}

func testShutdown(t *testing.T, mk New) {
	arrived, release := make(chan struct{}), make(chan struct{})
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		close(arrived)
		<-release
		_, _ = io.WriteString(w, "hello")
	}))
	c := w.dial().send(get)
	<-arrived
	done := w.beginShutdown(context.Background())
	close(release)
	c.want(200, "hello")
	if err := <-done; err != nil {
		t.Errorf("Shutdown() = %v, want nil", err)
	}
}

// testShutdownConnecting has clients connect continuously during a shutdown. Every accepted connection must get a
// response.
func testShutdownConnecting(t *testing.T, mk New) {
	set := defaultSettings()
	set.Addr, set.Quiet = "127.0.0.8:0", short // no other test uses this address, so the port cannot be reused after shutdown
	w := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr)
	clients := w.connecting()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if err := w.e.Shutdown(ctx); err != nil {
		t.Errorf("Shutdown() = %v, want nil", err)
	}
	clients.Wait()
}

// testHandOver has clients connect continuously while another engine takes over the sockets. No connection is refused,
// and in-flight requests finish.
func testHandOver(t *testing.T, mk New) {
	arrived, release := make(chan struct{}), make(chan struct{})
	set := defaultSettings()
	set.Addr, set.Quiet = "127.0.0.8:0", short // the quiet period gives connected clients time to send their requests
	w := newWorldWith(t, mk, set, "", httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/long" {
			close(arrived)
			<-release
		}
		_, _ = io.WriteString(w, "hello")
	}))
	if !w.direct() {
		t.Skip("the sockets are the same whatever is spoken")
	}
	long := w.dial().send("GET /long HTTP/1.1\r\nHost: a\r\n\r\n")
	<-arrived
	clients := w.connecting()
	files, err := w.e.Sockets()
	if err != nil {
		t.Fatal(err)
	}
	given, err := listen.FromFiles(files)
	if err != nil {
		t.Fatal(err)
	}
	set.Addr, set.Given = w.addr, given
	next := mk(t, w.p, set)
	if err := next.Start(); err != nil {
		t.Fatal(err)
	}
	if unused := given.Close(); len(unused) > 0 {
		t.Errorf("the sockets of %v are not taken", unused)
	}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	over := make(chan error, 1)
	go func() { over <- w.e.HandOver(ctx) }()
	w.dial().send(get).want(200, "hello")
	close(release)
	long.want(200, "hello")
	if err := <-over; err != nil {
		t.Errorf("HandOver() = %v, want nil", err)
	}
	w.dial().send(get).want(200, "hello")
	if err := next.Shutdown(ctx); err != nil {
		t.Errorf("Shutdown() = %v, want nil", err)
	}
	clients.Wait()
}

// connecting starts clients that connect repeatedly until they are refused. It returns after the first response.
func (w *world) connecting() *sync.WaitGroup {
	t, clients, served := w.t, &sync.WaitGroup{}, make(chan struct{}, 1)
	for range 4 {
		clients.Go(func() {
			for {
				c, err := w.tryDial()
				if errors.Is(err, syscall.ECONNREFUSED) {
					return
				}
				answer := ""
				if err == nil {
					if _, err = io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"); err == nil {
						answer, err = c.rest()
					}
					c.Close()
				}
				if err != nil || !strings.HasSuffix(answer, "hello") {
					t.Errorf("a client got %q, %v", answer, err)
					return
				}
				select {
				case served <- struct{}{}:
				default:
				}
			}
		})
	}
	<-served
	return clients
}

// beginShutdown starts Shutdown and returns when new connections are refused. The channel receives Shutdown's result.
func (w *world) beginShutdown(ctx context.Context) <-chan error {
	w.t.Helper()
	done := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, testTimeout)
		defer cancel()
		done <- w.e.Shutdown(ctx)
	}()
	eventually(w.t, "the listener is closed", func() bool {
		x, err := net.Dial("tcp", w.addr)
		if err == nil {
			x.Close()
		}
		return err != nil
	})
	return done
}

// testShutdownCutsOff checks that Shutdown keeps a tunnel open, and aborts it and in-flight requests when its context
// ends.
func testShutdownCutsOff(t *testing.T, mk New) {
	arrived := make(chan struct{}, 2)
	w := newWorld(t, mk, "", rawBackend(t, func(c *conn, _ int) {
		if head := c.head(); strings.HasPrefix(head, "GET /socket") {
			c.send(upgraded(head, ""))
		}
		arrived <- struct{}{}
		_, _ = io.Copy(c.Conn, c.r)
	}).addr)
	if !w.direct() {
		t.Skip("a bridge or gateway has connections of its own")
	}
	request := w.dial().send(get)
	tunnel := w.dial().send("GET /socket HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
	<-arrived
	<-arrived
	tunnel.head()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := w.beginShutdown(ctx)
	if got := tunnel.send("still open\n").line(); got != "still open" {
		t.Errorf("the tunnel echoed %q during Shutdown", got)
	}
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("Shutdown() = %v, want the context's error", err)
	}
	request.wantEnd()
	tunnel.wantEnd()
}

// testShutdownQuiet checks that a request on an idle connection still gets a response shortly after Shutdown has begun.
func testShutdownQuiet(t *testing.T, mk New) {
	set := defaultSettings()
	set.Quiet = testTimeout
	w := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr)
	if !w.direct() {
		t.Skip("a bridge or gateway has connections of its own")
	}
	c := w.dial()
	c.send(get).want(200, "hello")
	ctx, cancel := context.WithCancel(context.Background())
	done := w.beginShutdown(ctx)
	if resp := c.send(get).want(200, "hello"); !resp.Close {
		t.Error("the response does not close its connection")
	}
	cancel()
	<-done
}
