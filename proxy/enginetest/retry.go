package enginetest

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/stats"
)

// deadHost is a loopback address on which nothing listens. The suite puts no HTTP/2 or TLS gateway in front of backends
// at this address.
const deadHost = "127.0.0.9"

// refusing returns an address that refuses connections.
func refusing(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", deadHost+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}

func testRetry(t *testing.T, mk New) {
	w := newWorld(t, mk, `,"retries":2`, refusing(t), httpBackend(t, echo), refusing(t))
	for range 6 {
		w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc").want(200, "abc")
	}
}

func testNoBackend(t *testing.T, mk New) {
	c := newWorld(t, mk, "").dial()
	resp := c.send(get).want(503, "*")
	if resp.Header.Get("X-Lbnode-Node") != "node-1" || resp.Header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("answer of ours has the fields %v", resp.Header)
	}
	c.send(get).want(503, "*") // the connection stays open
	w := newWorld(t, mk, `,"retries":0`, refusing(t))
	d := w.dial()
	d.send(get).want(502, "*")
	d.send("TRACE / HTTP/1.1\r\nHost: a\r\n\r\n").want(405, "*")
	if _, ok := w.e.(*bridged); !ok { // over HTTP/2, the connection stays open and only the stream ends
		d.wantEnd()
	}
}

func testKeepAliveRace(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, n int) {
		c.head()
		c.send(hello)
		if n == 1 { // the first connection reads a second request and closes without responding
			c.head()
		} else {
			fixed(hello)(c, n)
		}
	})
	w := newWorld(t, mk, "", b.addr)
	c := w.dial()
	c.send(get).want(200, "hello")
	c.send(get).want(200, "hello")
	if n := w.counted(stats.KeepAliveRace); n != 1 {
		t.Errorf("%d races are counted, want 1", n)
	}
	// A non-idempotent request is not sent twice.
	p := rawBackend(t, func(c *conn, _ int) {
		c.head()
		c.send(hello)
		c.head()
	})
	w = newWorld(t, mk, "", p.addr)
	d := w.dial()
	for range 2 {
		d.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
		if resp, body := d.answer("POST"); resp.StatusCode == 502 && !strings.Contains(body, "keepalive_race") {
			t.Errorf("the answer to a lost request is %s", body)
		}
	}
	if n := w.counted(stats.KeepAliveRace); n != 1 {
		t.Errorf("%d races are counted, want 1", n)
	}
}

// testKeepAliveShort checks that a non-idempotent request is never sent on a connection that the backend is about to
// close because of its short idle timeout. To make that failure deterministic, the backend closes an expired connection
// when the next request arrives on it.
func testKeepAliveShort(t *testing.T, mk New) {
	const keeps = 600 * time.Millisecond
	var expired atomic.Bool // the connections opened so far have reached the idle timeout
	b := rawBackend(t, func(c *conn, _ int) {
		fresh := expired.Load()
		for c.head() != "" && (fresh || !expired.Load()) {
			c.send(hello)
		}
	})
	w := newWorld(t, mk, "", b.addr)
	c := w.dial()
	post := "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n"
	c.send(post).want(200, "hello")
	if c.send(post).want(200, "hello"); b.conns() != 1 && w.direct() {
		t.Errorf("%d connections for two requests one after the other, want 1", b.conns())
	}
	<-time.After(keeps)
	expired.Store(true)
	c.send(post).want(200, "hello")
	if n := w.counted(stats.KeepAliveRace); n != 0 {
		t.Errorf("%d races are counted, want none", n)
	}
}

// testKeepAliveBounds checks a pool's idle_timeout and max_lifetime.
func testKeepAliveBounds(t *testing.T, mk New) {
	for _, bounds := range []string{`"idle_timeout":"50ms"`, `"max_lifetime":"50ms"`} {
		ended := make(chan struct{}, 10)
		b := rawBackend(t, func(c *conn, n int) {
			fixed(hello)(c, n)
			ended <- struct{}{}
		})
		w := newWorld(t, mk, "", b.addr).pool(`,"keep_alive":{` + bounds + `}`)
		c := w.dial()
		c.send(get).want(200, "hello")
		if strings.Contains(bounds, "idle") {
			<-ended
			continue
		}
		// A connection in constant use is also closed when it reaches max_lifetime.
		for len(ended) == 0 {
			<-time.After(5 * time.Millisecond)
			c.send(get).want(200, "hello")
		}
	}
}
