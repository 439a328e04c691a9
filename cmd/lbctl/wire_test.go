package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// inBubble runs f in a synctest bubble with a new test fixture. With fake time, --timeout expires only when all
// goroutines are blocked, regardless of machine load.
func inBubble(t *testing.T, f func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		wire := newWire()
		f(t, newWorldOn(t, wire, &http.Transport{DialContext: wire.dial}))
	})
}

// wire is a listener with in-memory connections. Unlike reads from real sockets, reads from these do not keep a
// synctest bubble's clock from advancing.
type wire struct {
	rate  int // bytes per second from lbctl to the node; 0 means unlimited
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

// Addr returns an address from a range reserved for documentation.
func (w *wire) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 9080} }

// dial refuses every address except the listener's.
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

// slowConn is a connection with rate-limited writes.
type slowConn struct {
	net.Conn
	rate int
}

func (c *slowConn) Write(p []byte) (int, error) {
	if c.rate > 0 {
		time.Sleep(time.Duration(len(p)) * time.Second / time.Duration(c.rate)) // advances the fake clock of synctest
	}
	return c.Conn.Write(p)
}

// serveOn starts a server on l, or on a new port if l is nil.
func serveOn(t *testing.T, l net.Listener, h http.Handler) *httptest.Server {
	t.Helper()
	srv := httptest.NewUnstartedServer(h)
	srv.Config.ReadTimeout = 30 * time.Second // same as a real node
	if l != nil {
		srv.Listener.Close()
		srv.Listener = l
	}
	srv.Start()
	t.Cleanup(srv.Close)
	return srv
}

// A list that spans several pages is fetched completely and shown as one list.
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
