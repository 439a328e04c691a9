package enginetest

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/proxyproto"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

// TestTimeout is how long a test waits for an expected event. It is reached only if a test hangs, so it is long enough
// for a loaded machine.
const TestTimeout = 2 * time.Minute

var testTimeout = TestTimeout

// New creates an engine with one plain listener and the TLS listeners in s.
type New func(t testing.TB, p *proxy.Proxy, s Settings) proxy.Engine

// Settings holds the engine settings that New must apply.
type Settings struct {
	Addr      string
	Given     *listen.Sockets
	ProxyFrom proxyproto.Trust
	Head      time.Duration // HeadTimeout
	Idle      time.Duration // IdleTimeout
	Stall     time.Duration // StallTimeout
	Quiet     time.Duration // QuietTime
	Conns     int
	Client    int                 // ClientConns
	Fields    int                 // Head.Fields; 0 selects the default
	change    func(*proxy.Config) // may be nil

	TLSAddrs    []string
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	TLS         *tls.Config // if set, replaces Certificate
}

// short is the timeout used by tests that wait for a timeout to expire.
const short = time.Second

// defaultSettings returns settings whose timeouts never expire in a test. Tests of timeouts override them.
func defaultSettings() Settings {
	return Settings{Addr: "127.0.0.1:0", Head: testTimeout, Idle: testTimeout, Stall: testTimeout, Quiet: 10 * time.Millisecond, Conns: 100_000}
}

// world is the test fixture: a running engine, its configuration and its backends.
type world struct {
	t     testing.TB
	p     *proxy.Proxy
	e     proxy.Engine
	addr  string
	tls   *tls.Config // client TLS configuration; nil means cleartext
	views *views
}

// newWorld starts an engine in front of the backends. route holds extra JSON fields for the route and starts with a
// comma.
func newWorld(t testing.TB, mk New, route string, backends ...string) *world {
	t.Helper()
	return newWorldWith(t, mk, defaultSettings(), route, backends...)
}

// newConfigured is like newWorld, with a function that changes the proxy's configuration.
func newConfigured(t testing.TB, mk New, change func(*proxy.Config), route string, backends ...string) *world {
	t.Helper()
	set := defaultSettings()
	set.change = change
	return newWorldWith(t, mk, set, route, backends...)
}

// newWorldWith is like newWorld, with the given engine settings.
func newWorldWith(t testing.TB, mk New, set Settings, route string, backends ...string) *world {
	t.Helper()
	cfg := proxy.DefaultConfig()
	cfg.NodeID, cfg.Logger, cfg.BodyTimeout = "node-1", slog.New(slog.DiscardHandler), testTimeout
	reg, err := stats.New(stats.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	cfg.Stats = reg
	if set.change != nil {
		set.change(&cfg)
	}
	p, err := proxy.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, p: p, views: &views{Builder: viewtest.New(t)}}
	define := func() {
		w.views.Put(state.KindPool, `{"id":"web","algorithm":"round_robin","health":{"type":"none"}}`)
		for i, b := range backends {
			w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"b%d","address":%q,"pool":"web"}`, i, b))
		}
		w.views.Put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web"`+route+`}`)
		w.update()
	}
	define()
	w.e = mk(t, p, set)
	if b, ok := w.e.(*behind); ok {
		w.views.by = b
		define()
	}
	if err := w.e.Start(); err != nil {
		t.Fatal(err)
	}
	w.addr = w.e.Addrs()[0].String()
	if s, ok := w.e.(secured); ok {
		w.addr, w.tls = s.TLSAddrs()[0].String(), s.client
	}
	cleanUp(t, func() {
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		_ = w.e.Shutdown(ctx) // a timeout is expected, because tests leave connections open
		p.Close()
		if n := p.Stats().Total().Active(); n != 0 {
			t.Errorf("%d requests are counted as active in the end", n)
		}
		for i := range backends {
			if n := p.Set().InFlight(fmt.Sprintf("b%d", i)); n != 0 {
				t.Errorf("backend b%d has %d requests in flight in the end", i, n)
			}
		}
	})
	return w
}

// cleanUp is like t.Cleanup, but drops f once it has run. Package testing keeps the functions of parallel tests until
// the last test ends, and each engine that they refer to takes megabytes.
func cleanUp(t testing.TB, f func()) {
	t.Cleanup(func() {
		f()
		f = nil
	})
}

// update applies the test's latest configuration to the proxy.
func (w *world) update() {
	w.t.Helper()
	if err := w.p.Update(w.views.View()); err != nil {
		w.t.Fatal(err)
	}
}

// reached returns the host and port that the engine dials for the backend at addr, which are those of a test gateway if
// there is one.
func (w *world) reached(addr string) string {
	if w.views.by != nil {
		addr = w.views.by.made[addr]
	}
	return strings.TrimPrefix(addr, "https://")
}

// direct reports whether the test's clients and backends talk to the engine in cleartext HTTP/1.1. Byte-by-byte tests
// run only in that case, because TLS and HTTP/2 translators merge the writes.
func (w *world) direct() bool {
	_, bridge := w.e.(*bridged)
	return !bridge && w.tls == nil && w.views.by == nil
}

// scheme returns the URL scheme that the fixture's clients use.
func (w *world) scheme() string {
	if b, ok := w.e.(*bridged); ok && b.secure {
		return "https"
	}
	if w.tls != nil {
		return "https"
	}
	return "http"
}

// conn is a connection used by a test client or a test backend.
type conn struct {
	t testing.TB
	net.Conn
	r *bufio.Reader
}

func (w *world) dial() *conn {
	w.t.Helper()
	c, err := w.tryDial()
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// tryDial is like dial, but returns an error if the connection is refused.
func (w *world) tryDial() (*conn, error) {
	raw, err := net.Dial("tcp", w.addr)
	if err != nil {
		return nil, err
	}
	w.t.Cleanup(func() { raw.Close() })
	_ = raw.SetDeadline(time.Now().Add(testTimeout))
	c := raw
	if w.tls != nil {
		secure := tls.Client(raw, w.tls)
		if err := secure.Handshake(); err != nil {
			return nil, err
		}
		c = secure
	}
	return newConn(w.t, c), nil
}

func newConn(t testing.TB, c net.Conn) *conn { return &conn{t, c, bufio.NewReader(c)} }

// tcp returns the underlying TCP connection.
func (c *conn) tcp() *net.TCPConn {
	if s, ok := c.Conn.(*tls.Conn); ok {
		return s.NetConn().(*net.TCPConn)
	}
	return c.Conn.(*net.TCPConn)
}

// closeWrite half-closes the connection. For TLS it sends only close_notify.
func (c *conn) closeWrite() {
	if err := c.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		c.t.Errorf("close the sending side: %v", err)
	}
}

// sendFIN is like closeWrite, but also half-closes the socket below TLS, which closeWrite leaves open.
func (c *conn) sendFIN() {
	c.closeWrite()
	if secure, ok := c.Conn.(*tls.Conn); ok {
		if err := secure.NetConn().(*net.TCPConn).CloseWrite(); err != nil {
			c.t.Errorf("close the sending side of the socket: %v", err)
		}
	}
}

func (c *conn) send(s string) *conn {
	c.t.Helper()
	if _, err := io.WriteString(c, s); err != nil {
		c.t.Fatalf("send: %v", err)
	}
	return c
}

// dribble sends s byte by byte. It ignores errors, because the peer may close at any time.
func (c *conn) dribble(s string) {
	for i := range len(s) {
		if _, err := c.Write([]byte{s[i]}); err != nil {
			return
		}
	}
}

// answer reads one complete response.
func (c *conn) answer(method string) (*http.Response, string) {
	c.t.Helper()
	resp, err := http.ReadResponse(c.r, &http.Request{Method: method})
	if err != nil {
		c.t.Fatalf("read response: %v", err)
	}
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatalf("read body of %d: %v", resp.StatusCode, err)
	}
	return resp, string(b)
}

// want reads one response and checks its status and body. A status of 0 or a body of "*" matches anything.
func (c *conn) want(status int, body string) *http.Response {
	c.t.Helper()
	resp, got := c.answer("GET")
	if status != 0 && resp.StatusCode != status || body != "*" && got != body {
		c.t.Fatalf("answer = %d %q, want %d %q", resp.StatusCode, got, status, body)
	}
	return resp
}

// line reads one line and strips its terminator.
func (c *conn) line() string {
	c.t.Helper()
	s, err := c.r.ReadString('\n')
	if err != nil {
		c.t.Fatalf("read line: %v (got %q)", err, s)
	}
	return strings.TrimRight(s, "\r\n")
}

// rest reads up to the end of the connection.
func (c *conn) rest() (string, error) {
	b, err := io.ReadAll(c.r)
	return string(b), err
}

func (c *conn) wantEnd() {
	c.t.Helper()
	if s, err := c.rest(); s != "" || err != nil && strings.Contains(err.Error(), "timeout") {
		c.t.Fatalf("after the answer came %q, %v; want the end", s, err)
	}
}

// backend is a test server that runs a handler for each connection.
type backend struct {
	addr string
	mu   sync.Mutex
	n    int
}

func (b *backend) conns() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.n
}

// rawBackend starts a backend that calls serve with each connection and its number, counted from 1, and then closes it.
func rawBackend(t testing.TB, serve func(c *conn, n int)) *backend {
	t.Helper()
	b := &backend{}
	b.addr = Accepting(t, func(raw net.Conn) {
		b.mu.Lock()
		b.n++
		n := b.n
		b.mu.Unlock()
		_ = raw.SetDeadline(time.Now().Add(testTimeout))
		serve(&conn{t, raw, bufio.NewReader(raw)}, n)
	}).Addr().String()
	return b
}

// head reads a request head. It returns "" at the end of the connection.
func (c *conn) head() string {
	var b strings.Builder
	for {
		s, err := c.r.ReadString('\n')
		if err != nil {
			return ""
		}
		b.WriteString(s)
		if s == "\r\n" {
			return b.String()
		}
	}
}

// fixed returns a handler that sends the same response to every request. Requests must have no body.
func fixed(answer string) func(*conn, int) {
	return func(c *conn, _ int) {
		for c.head() != "" {
			if _, err := io.WriteString(c, answer); err != nil {
				return
			}
		}
	}
}

// httpBackend starts a net/http backend and returns its address.
func httpBackend(t testing.TB, h http.HandlerFunc) string {
	t.Helper()
	ln, err := net.Listen("tcp", testenv.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: h}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(ln)
	}()
	t.Cleanup(func() {
		s.Close()
		<-done
	})
	return ln.Addr().String()
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); time.Now().Before(end); {
		if ok() {
			return
		}
		select {
		case <-t.Context().Done():
			return
		case <-time.After(2 * time.Millisecond):
		}
	}
	t.Fatalf("%s: did not happen in %s", what, testTimeout)
}
