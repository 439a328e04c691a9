//go:build linux

package engine

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
)

const (
	browserHead   = "GET /api/users/7?x=1 HTTP/1.1\r\nHost: app.example\r\nUser-Agent: Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101\r\nAccept: text/html,*/*;q=0.8\r\nAccept-Language: en\r\nCookie: sid=0123456789abcdef\r\n\r\n"
	smallResponse = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nServer: x\r\nContent-Length: 5\r\n\r\nhello"
)

// startBackend starts a one-loop engine whose backend replies to each read with the same response, without allocating. Each
// request must arrive in one read.
func startBackend(t testing.TB, answer string) (client net.Conn, p *proxy.Proxy) {
	t.Helper()
	return startBackendWithPool(t, answer, "", nil)
}

// skipAllLog is an access log that skips every request.
type skipAllLog struct{}

func (skipAllLog) Wants(int) bool  { return false }
func (skipAllLog) Log(proxy.Entry) {}

// startBackendWithPool is like startBackend, with an access log and extra JSON settings for the pool, which must start with a comma.
func startBackendWithPool(t testing.TB, answer, settings string, log proxy.AccessLog) (client net.Conn, p *proxy.Proxy) {
	t.Helper()
	return startCustomBackend(t, replying(answer), settings, log)
}

// startCustomBackend is like startBackendWithPool, but the backend handles each connection with serve.
func startCustomBackend(t testing.TB, serve func(net.Conn), settings string, log proxy.AccessLog) (client net.Conn, p *proxy.Proxy) {
	t.Helper()
	v := viewtest.New(t).Put(state.KindPool, `{"id":"web","health":{"type":"none"}`+settings+`}`).
		Put(state.KindBackend, `{"id":"b","address":"`+enginetest.Accepting(t, serve).Addr().String()+`","pool":"web"}`).
		Put(state.KindRoute, `{"id":"r","match":{"path":"/api"},"backend_pool":"web"}`)
	p = proxyOf(t, v, func(c *proxy.Config) { c.AccessLog = log })
	var err error
	if client, err = net.Dial("tcp", startOn(t, p).Addrs()[0].String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client, p
}

// rounds is the number of iterations over which allocations are averaged.
const rounds = 1000

// exchangeOnce sends req and reads a response of len(buf) bytes.
func exchangeOnce(t testing.TB, c net.Conn, req, buf []byte) {
	if _, err := c.Write(req); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, buf); err != nil {
		t.Fatal(err)
	}
}

func TestRequest_allocatesNothing(t *testing.T) {
	// This test is not parallel, because it counts the allocations of the whole process.
	for _, tc := range []struct{ name, req, answer string }{
		{"get", browserHead, smallResponse},
		{"sampled out", browserHead, smallResponse},
		{"post", "POST /api HTTP/1.1\r\nHost: a\r\nContent-Length: 4096\r\n\r\n" + strings.Repeat("x", 4096), smallResponse},
		{"chunked", "GET /api HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"},
		{"large", "GET /api HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 32768\r\n\r\n" + strings.Repeat("y", 32768)},
		{"refused", "GET /other HTTP/1.1\r\nHost: a\r\n\r\n", ""},
	} {
		var log proxy.AccessLog
		if tc.name == "sampled out" {
			log = skipAllLog{}
		}
		c, _ := startBackendWithPool(t, tc.answer, "", log)
		_ = c.SetDeadline(time.Now().Add(enginetest.TestTimeout))
		req := []byte(tc.req)
		if _, err := c.Write(req); err != nil {
			t.Fatal(err)
		}
		var first bytes.Buffer // captures the first response to learn its length
		resp, err := http.ReadResponse(bufio.NewReader(io.TeeReader(c, &first)), nil)
		if err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		if _, err := io.Copy(io.Discard, resp.Body); err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		buf := make([]byte, first.Len())
		for range 200 {
			exchangeOnce(t, c, req, buf)
		}
		if per := allocsPerRequest(1, func() { exchangeOnce(t, c, req, buf) }); per > maxAllocs {
			t.Errorf("%s: %.3f allocations per request, want 0", tc.name, per)
		}
		c.Close()
	}
}

func BenchmarkRequest(b *testing.B) {
	c, _ := startBackend(b, smallResponse)
	req, buf := []byte(browserHead), make([]byte, len(smallResponse))
	exchangeOnce(b, c, req, buf)
	b.ReportAllocs()
	for b.Loop() {
		exchangeOnce(b, c, req, buf)
	}
}

// TestRequest_protectedAllocatesNothing checks that a request does not allocate even if every pool setting that
// inspects requests is enabled. The client's cookies include an invalid sticky cookie, so the proxy parses the cookies
// of each request and sets a new cookie in each response.
func TestRequest_protectedAllocatesNothing(t *testing.T) {
	// This test is not parallel, because it counts the allocations of the whole process.
	c, _ := startBackendWithPool(t, smallResponse, `,"max_connections":5,"queue":{"size":5},"retry":{"on":["reset","503"]},"outlier":{"consecutive_errors":5},"sticky":{"cookie":"LB"},"slow_start":"1h"`, nil)
	_ = c.SetDeadline(time.Now().Add(enginetest.TestTimeout))
	req := []byte(strings.Replace(browserHead, "Cookie: ", "Cookie: LB=forged; ", 1))
	if _, err := c.Write(req); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 4096)
	n, err := c.Read(buf) // the head and body arrive in one read
	if err != nil || !strings.Contains(string(buf[:n]), "Set-Cookie: LB=") || !strings.HasSuffix(string(buf[:n]), "hello") {
		t.Fatalf("response = %q, %v", buf[:n], err)
	}
	for range 200 {
		exchangeOnce(t, c, req, buf[:n])
	}
	if per := allocsPerRequest(1, func() { exchangeOnce(t, c, req, buf[:n]) }); per > maxAllocs {
		t.Errorf("%.3f allocations per request, want 0", per)
	}
}

// maxAllocs is the highest average number of allocations per request that still counts as allocation-free.
const maxAllocs = 0.05

// allocsPerRequest returns the process's average allocations per request. Each call to round must make n requests.
// Timers and the runtime also allocate, especially on a busy machine, so the measurement is repeated if the result is
// high.
func allocsPerRequest(n int, round func()) (per float64) {
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range rounds {
			round()
		}
		runtime.ReadMemStats(&after)
		if per = float64(after.Mallocs-before.Mallocs) / float64(rounds*n); per <= maxAllocs {
			break
		}
	}
	return per
}
