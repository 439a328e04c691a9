//go:build linux

package engine

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go/http3"

	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/state"
)

const largeBody = 8 << 20

// startBudgeted starts an engine whose backend sends largeBody bytes for /large, and never responds to /hang.
func startBudgeted(t *testing.T, change ...func(*Config)) *Engine {
	t.Helper()
	large := fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", largeBody, strings.Repeat("x", largeBody))
	backend := enginetest.Accepting(t, func(c net.Conn) {
		for in := bufio.NewReader(c); ; {
			r, err := http.ReadRequest(in)
			switch {
			case err != nil:
				return
			case r.URL.Path == "/large":
				c.Write(large)
			case r.URL.Path != "/hang":
				io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
			}
		}
	})
	v := viewtest.New(t)
	for _, id := range []string{"web", "quiet"} {
		v.Put(state.KindPool, `{"id":"`+id+`","health":{"type":"none"}}`)
		v.Put(state.KindBackend, `{"id":"`+id+`","pool":"`+id+`","address":"`+backend.Addr().String()+`"}`)
	}
	v.Put(state.KindRoute, `{"id":"web","backend_pool":"web"}`)
	v.Put(state.KindRoute, `{"id":"quiet","match":{"path":"/quiet"},"backend_pool":"quiet"}`)
	return startOn(t, proxyOf(t, v), change...)
}

// budgetClient is a connection on which a test sends requests.
type budgetClient struct {
	net.Conn
	in *bufio.Reader
}

// dialAndSend opens a connection and sends a request for path.
func dialAndSend(t *testing.T, e *Engine, path string) budgetClient {
	t.Helper()
	conn, err := net.Dial("tcp", e.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(enginetest.TestTimeout))
	c := budgetClient{conn, bufio.NewReader(conn)}
	c.send(path)
	return c
}

func (c budgetClient) send(path string) { fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path) }

// status reads a whole response and returns its status, or 0 if the connection breaks.
func (c budgetClient) status() int {
	resp, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return 0
	}
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0
	}
	return resp.StatusCode
}

// awaitOnLoop waits until done, which runs on the engine's loop, reports true.
func awaitOnLoop(t *testing.T, e *Engine, what string, done func(*loop) bool) {
	t.Helper()
	l := e.loops[0]
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(enginetest.TestTimeout); time.Now().Before(deadline); <-tick.C {
		var ok bool
		runOnLoop(l, func() { ok = done(l) })
		if ok {
			return
		}
	}
	t.Fatalf("timed out waiting until %s", what)
}

// stalledClients returns a condition that holds when n clients have unsent output.
func stalledClients(n int) func(*loop) bool {
	return func(l *loop) bool {
		stalled := 0
		for c := range l.clients {
			if c.stalled() {
				stalled++
			}
		}
		return stalled == n
	}
}

func backendConns(n int) func(*loop) bool {
	return func(l *loop) bool { return len(l.backends.conns) == n }
}

func usage(percent int64) memory.Usage { return memory.Usage{Used: percent << 20, Budget: 100 << 20} }

func TestBacklog_slowClientsHoldLittle(t *testing.T) {
	t.Parallel()
	const slow = 40
	e := startBudgeted(t)
	var clients []budgetClient
	for range slow {
		clients = append(clients, dialAndSend(t, e, "/large"))
	}
	awaitOnLoop(t, e, "all clients are stalled", stalledClients(slow))
	l := e.loops[0]
	runOnLoop(l, func() {
		if most := backlogAllowance + readSize + slow*16<<10; l.unsentBytes > most {
			t.Errorf("the loop holds %d bytes of output, want at most %d", l.unsentBytes, most)
		}
	})
	for _, c := range clients[:3] {
		if got := c.status(); got != http.StatusOK {
			t.Errorf("a client that resumes reading gets status %d, want a complete response", got)
		}
	}
	for _, c := range clients {
		c.Close()
	}
	awaitOnLoop(t, e, "no output is counted", func(l *loop) bool { return l.unsentBytes == 0 })
}

func TestLimitMemory_refusesInSteps(t *testing.T) {
	t.Parallel()
	e := startBudgeted(t)
	established := dialAndSend(t, e, "/")
	established.status()
	for range minConns {
		dialAndSend(t, e, "/hang")
	}
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	parallel := func(path string) int {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+e.Addrs()[0].String()+path, nil)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return 0
		}
		resp.Body.Close()
		return resp.StatusCode
	}
	t.Cleanup(transport.CloseIdleConnections)
	go parallel("/hang")
	awaitOnLoop(t, e, "the requests hang", backendConns(minConns+1))
	again := func(path string) int {
		established.send(path)
		return established.status()
	}

	e.LimitMemory(usage(85))
	if got := dialAndSend(t, e, "/").status(); got != 0 {
		t.Errorf("with scarce memory, a new client gets status %d, want a closed connection", got)
	}
	if got := again("/"); got != http.StatusOK {
		t.Errorf("with scarce memory, an established client gets status %d, want 200", got)
	}

	e.LimitMemory(usage(95))
	if got := again("/"); got != http.StatusOK {
		t.Errorf("with almost no memory, an established client gets status %d, want 200", got)
	}
	if got := parallel("/quiet"); got != http.StatusOK {
		t.Errorf("with almost no memory, a parallel request for a quiet pool gets status %d, want 200", got)
	}
	if got := parallel("/"); got != http.StatusServiceUnavailable {
		t.Errorf("with almost no memory, a parallel request for the busy pool gets status %d, want 503", got)
	}
	if count, _ := e.MemoryRefusals(); count != 2 {
		t.Errorf("MemoryRefusals() = %d, want 2", count)
	}

	e.LimitMemory(usage(50))
	if got := dialAndSend(t, e, "/").status(); got != http.StatusOK {
		t.Errorf("with enough memory again, a new client gets status %d, want 200", got)
	}
}

// A burst of HTTP/3 requests is limited before a measurement shows what it costs.
func TestLimitMemory_countsHTTP3Requests(t *testing.T) {
	t.Parallel()
	cert := testCertificate(t)
	e := startBudgeted(t, enableH3, func(c *Config) {
		c.TLSAddrs = []string{"127.0.0.1:0"}
		c.Certificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return cert, nil }
	})
	addr := e.TLSAddrs()[0].String()
	if err := e.OpenPort(ports.Socket{Addr: netip.MustParseAddrPort(addr), Protocol: ports.HTTP3}); err != nil {
		t.Fatal(err)
	}
	transport := &http3.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.Close()
	get := func(ctx context.Context, path string) int {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+path, nil)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return 0
		}
		resp.Body.Close()
		return resp.StatusCode
	}
	const fits = 20 << 20 / h3Cost // from 70 % to 90 % of the budget
	e.LimitMemory(usage(70))
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	for range fits {
		go get(ctx, "/hang")
	}
	awaitOnLoop(t, e, "the requests hang", backendConns(fits))
	if got := get(ctx, "/"); got != http.StatusServiceUnavailable {
		t.Errorf("one more request gets status %d, want 503", got)
	}
	e.LimitMemory(usage(71))
	if got := get(ctx, "/"); got != http.StatusServiceUnavailable {
		t.Errorf("after a measurement that may be too early, one more request gets status %d, want 503", got)
	}
	for range 2 {
		e.memory.h3Sampled = e.memory.h3Sampled.Add(-h3Settle)
		e.LimitMemory(usage(71))
	}
	if got := get(ctx, "/"); got != http.StatusOK {
		t.Errorf("after the requests were measured as cheap, one more gets status %d, want 200", got)
	}
	leave()
	awaitOnLoop(t, e, "no request is counted", func(*loop) bool { return e.memory.h3Open.Load() == 0 })
}

// If the memory is used up by something else, such as a large configuration, a few clients are still served.
func TestLimitMemory_servesFewClients(t *testing.T) {
	t.Parallel()
	e := startBudgeted(t)
	e.LimitMemory(usage(120))
	if got := dialAndSend(t, e, "/large").status(); got != http.StatusOK {
		t.Errorf("status = %d, want a complete response", got)
	}
}

func TestLimitMemory_shedsTheNewest(t *testing.T) {
	t.Parallel()
	e := startBudgeted(t)
	var clients []budgetClient
	for n := 1; n <= 2; n++ {
		clients = append(clients, dialAndSend(t, e, "/large"))
		awaitOnLoop(t, e, "the client is stalled", stalledClients(n))
	}
	l := e.loops[0]
	runOnLoop(l, func() {
		for c := range l.clients {
			c.ex.activeAt = l.now + int64(time.Minute) // neither counts as slow
			c.ex.req.saved = make([]byte, 0, minShed)  // the size of the unsent output depends on the kernel
		}
	})
	e.LimitMemory(memory.Usage{Used: 1001, Budget: 1000})
	awaitOnLoop(t, e, "one client is left", func(l *loop) bool { return len(l.clients) == 1 })
	if got := clients[0].status(); got != http.StatusOK {
		t.Errorf("the older client gets status %d, want a complete response", got)
	}
	if got := clients[1].status(); got != 0 {
		t.Errorf("the newer client gets status %d, want a broken response", got)
	}
}

// The measurement that follows an abort may have begun before it, so only the next one can abort more.
func TestLimitMemory_shedsAnExcessOnce(t *testing.T) {
	t.Parallel()
	e := startBudgeted(t)
	for n := 1; n <= 3; n++ {
		dialAndSend(t, e, "/large")
		awaitOnLoop(t, e, "the client is stalled", stalledClients(n))
	}
	l := e.loops[0]
	runOnLoop(l, func() {
		for c := range l.clients {
			c.ex.req.saved = make([]byte, 0, minShed) // the size of the unsent output depends on the kernel
		}
	})
	for i, want := range []int{2, 2, 1} {
		e.LimitMemory(memory.Usage{Used: 1001, Budget: 1000})
		awaitOnLoop(t, e, "the loops have aborted requests", func(*loop) bool { return e.memory.shedding.Load() == 0 })
		var left int
		runOnLoop(l, func() { left = len(l.clients) })
		if left != want {
			t.Fatalf("after measurement %d, %d clients are left, want %d", i+1, left, want)
		}
	}
}

func TestPoller_idleOnlyWhileWaiting(t *testing.T) {
	t.Parallel()
	p := new(poller)
	p.init(time.Second)
	for range 1000 {
		p.poll(false)
	}
	if got := p.idle.Load(); got != 0 {
		t.Errorf("polls that may not block count as %d ns of idle time", got)
	}
}

func TestMonitor_saturated(t *testing.T) {
	t.Parallel()
	l := new(loop)
	m := &Monitor{seen: map[*loop]*loopProgress{l: nil}, load: map[*loop]loopLoad{}}
	now := time.Now()
	check := func() int {
		now = now.Add(time.Second)
		return m.Saturated(now)
	}
	for range saturatedChecks {
		if check() != 0 {
			t.Fatal("a loop that has no work is saturated")
		}
	}
	for i := 1; i <= saturatedChecks; i++ {
		l.turn.Add(2)
		l.idle.Add(int64(50 * time.Millisecond))
		if got, want := check(), i/saturatedChecks; got != want {
			t.Fatalf("after %d busy checks, Saturated() = %d, want %d", i, got, want)
		}
	}
	l.turn.Add(2)
	l.idle.Add(int64(200 * time.Millisecond))
	if check() != 0 {
		t.Error("a loop that has paused is still saturated")
	}
}

// chargeQueues replaces the measurement of the socket queues, which needs cgroup v2.
func chargeQueues(e *Engine, measure func() int64) {
	runOnLoop(e.loops[0], func() { e.memory.queues.measure = measure })
}

// limitWithQueues reports a measurement of which the given percentage is not the engine's sockets.
func limitWithQueues(e *Engine, percent int64) {
	u := usage(percent)
	u.Used += e.SocketMemory()
	e.LimitMemory(u)
}

func TestLimitMemory_admitsBesideQueues(t *testing.T) {
	t.Parallel()
	e := startBudgeted(t)
	var queued atomic.Int64
	chargeQueues(e, queued.Load)
	for range minConns {
		dialAndSend(t, e, "/hang")
	}
	awaitOnLoop(t, e, "the requests hang", backendConns(minConns))
	queued.Store(75 << 20)
	limitWithQueues(e, 20)
	if got := dialAndSend(t, e, "/").status(); got != http.StatusOK {
		t.Errorf("while queues fill the budget, a new client gets status %d, want 200", got)
	}
	queued.Store(100 << 20)
	limitWithQueues(e, 20)
	limitWithQueues(e, 20)
	if got := dialAndSend(t, e, "/").status(); got != 0 {
		t.Errorf("while queues that cannot be freed exceed the budget, a new client gets status %d, want a closed connection", got)
	}
}

// A crowd fills the queues faster than the node measures its memory.
func TestLimitMemory_watchesQueues(t *testing.T) {
	t.Parallel()
	e := startBudgeted(t)
	var queued atomic.Int64
	chargeQueues(e, func() int64 { return queued.Swap(0) })
	idle := dialAndSend(t, e, "/")
	idle.status()
	slow := dialAndSend(t, e, "/large")
	awaitOnLoop(t, e, "the client is stalled", stalledClients(1))
	awaitOnLoop(t, e, "the client is slow", func(l *loop) bool {
		e.memory.queues.charged.Store(true)
		holders := l.holders()
		return len(holders) == 1 && holders[0].slow
	})
	e.LimitMemory(memory.Usage{Used: 1, Budget: 1000})
	queued.Store(1000)
	if got := dialAndSend(t, e, "/large").status(); got != http.StatusOK {
		t.Errorf("the newer, fast client gets status %d, want a complete response", got)
	}
	if got := slow.status(); got != 0 {
		t.Errorf("the slow client gets status %d, want a broken response", got)
	}
	idle.send("/")
	if got := idle.status(); got != http.StatusOK {
		t.Errorf("the idle client gets status %d, want 200", got)
	}
}
