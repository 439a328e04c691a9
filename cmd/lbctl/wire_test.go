package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/bubble"
)

// inBubble runs f in a synctest bubble with a world of its own: a --timeout is over as soon as everybody waits, and not
// before, however busy the machine is.
func inBubble(t *testing.T, f func(t *testing.T, w *world)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		wire := newWire()
		f(t, newWorldOn(t, wire, &http.Transport{DialContext: wire.dial}))
	})
}

// wire is a listener whose connections are in memory. Who waits for bytes from a socket holds a bubble's clock up; who
// waits for them here does not.
type wire struct {
	rate  int // bytes a second from lbctl to the node; 0 = at once
	calls chan net.Conn
	down  chan struct{}
	close func()
}

func newWire() *wire {
	w := &wire{calls: make(chan net.Conn), down: make(chan struct{})}
	w.close = sync.OnceFunc(func() { close(w.down) })
	return w
}

func (w *wire) Accept() (net.Conn, error) {
	select {
	case c := <-w.calls:
		return c, nil
	case <-w.down:
		return nil, net.ErrClosed
	}
}

func (w *wire) Close() error {
	w.close()
	return nil
}

// Addr is one that is set aside for documentation.
func (w *wire) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 9080} }

// dial refuses every address but that of the listener.
func (w *wire) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if addr != w.Addr().String() {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	select {
	case w.calls <- far:
		return &slowConn{near, w.rate}, nil
	case <-w.down:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// slowConn takes its time for what is written.
type slowConn struct {
	net.Conn
	rate int
}

func (c *slowConn) Write(p []byte) (int, error) {
	if c.rate > 0 {
		time.Sleep(time.Duration(len(p)) * time.Second / time.Duration(c.rate)) // a bubble's
	}
	return c.Conn.Write(p)
}

// serveOn starts a server on l, or on a port of its own.
func serveOn(t *testing.T, l net.Listener, h http.Handler) *httptest.Server {
	t.Helper()
	srv := httptest.NewUnstartedServer(h)
	srv.Config.ReadTimeout = 30 * time.Second // as a node has it
	if l != nil {
		srv.Listener.Close()
		srv.Listener = l
	}
	srv.Start()
	t.Cleanup(srv.Close)
	return srv
}

// A list that does not fit into one answer is asked for in pages, and shown as one.
func TestShow_pages(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.populate()
	whole := w.must("lbctl show backends -o json")
	a, stdout, _ := w.app()
	a.page = 1
	if code := a.run(t.Context(), []string{"show", "backends", "-o", "json"}); code != exitDone || stdout.String() != whole.stdout {
		t.Errorf("in pages: exit %d\n%s\nwant\n%s", code, stdout, whole.stdout)
	}
}
