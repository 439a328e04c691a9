package enginetest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// testMaxBody checks that a body above the limit gets 413, never reaches the backend as a complete request, and does not
// count against the backend.
func testMaxBody(t *testing.T, mk New) {
	const chunked = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
	for name, pool := range map[string]string{"streamed": "", "buffered": `,"request_buffer":{"size":64}`} {
		t.Run(name, func(t *testing.T) {
			var started, completed atomic.Int64
			w := newConfigured(t, mk, func(c *proxy.Config) {
				c.Upstream.Observe = func(id string, o upstream.Outcome) { t.Errorf("backend %s is blamed for %v", id, o.Kind) }
			}, `,"max_body":10`, httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
				started.Add(1)
				body, err := io.ReadAll(r.Body)
				if err != nil {
					return
				}
				completed.Add(1)
				_, _ = w.Write(body) // the client's checks detect a failed write
			})).pool(pool)

			w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 11\r\n\r\n0123456789a").want(413, "*")
			if w.direct() { // an HTTP/2 translator would send its own 100 Continue
				w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 11\r\nExpect: 100-continue\r\n\r\n").want(413, "*")
			}
			if n := started.Load(); n != 0 {
				t.Errorf("the backend got %d requests whose Content-Length is too large", n)
			}

			c := w.dial()
			c.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\n0123456789").want(200, "0123456789")
			c.send(chunked+strings.Repeat("1\r\nx\r\n", 10)+"0\r\n\r\n").want(200, "xxxxxxxxxx") // chunk framing does not count toward the limit
			c.send(chunked+"b\r\n0123456789a\r\n0\r\n\r\n").want(413, "*")

			c = w.dial().send(chunked + "6\r\n012345\r\n")
			if pool == "" {
				eventually(t, "the backend receives the start of the body", func() bool { return started.Load() > 2 })
			}
			c.send("5\r\n6789a\r\n0\r\n\r\n").want(413, "*")

			w.dial().send(get).want(200, "")
			if n := completed.Load(); n != 3 {
				t.Errorf("the backend read %d complete requests, want 3", n)
			}
		})
	}
	t.Run("tunnel", func(t *testing.T) {
		w := newWorld(t, mk, `,"max_body":1`, rawBackend(t, func(c *conn, _ int) {
			c.send(upgraded(c.head(), ""))
			_, _ = io.Copy(c, c.r) // ends when the test closes the connection
		}).addr)
		if !w.direct() {
			t.Skip("the translators do not pass raw upgrades")
		}
		c := w.dial().send("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
		if head := c.head(); !strings.Contains(head, " 101 ") {
			t.Fatalf("the upgrade got %q", head)
		}
		if got := c.send(fmt.Sprintln("more than the limit")).line(); got != "more than the limit" {
			t.Errorf("the tunnel echoed %q", got)
		}
	})
}
