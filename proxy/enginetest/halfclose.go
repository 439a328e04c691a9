package enginetest

import (
	"sync"
	"testing"

	"github.com/lbnode/lbnode/stats"
)

// testHalfClose checks that clients that half-close after their last request, as nc -N and socat do, still get their
// responses.
func testHalfClose(t *testing.T, mk New) {
	w := newWorld(t, mk, "", httpBackend(t, echo))
	for _, tc := range []struct{ name, send, want string }{
		{"HTTP/1.0", "GET / HTTP/1.0\r\n\r\n", ""},
		{"last request", "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", ""},
		{"kept alive", get, ""},
		{"body", "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello", "hello"},
		{"chunks", "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n", "hello"},
		{"no request behind it", "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhelloGET / HT", "hello"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := w.dial().send(tc.send)
			c.t = t
			c.closeWrite()
			c.want(200, tc.want)
			c.wantEnd()
		})
	}
	c := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhel")
	c.closeWrite()
	if got, _ := c.rest(); got != "" {
		t.Errorf("a request that is not complete got %q", got)
	}
	eventually(t, "it is counted", func() bool { return w.counted(stats.ClientGone) == 1 })
}

// testHalfCloseSlow makes half-closed clients wait until the node probes them by sending the response's first byte
// early. That byte must be neither lost nor duplicated.
func testHalfCloseSlow(t *testing.T, mk New) {
	arrived, release, gone := make(chan struct{}), make(chan string), make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		for c.head() != "" {
			arrived <- struct{}{}
			answer, ok := <-release
			if !ok {
				_, _ = c.rest()
				close(gone)
				return
			}
			c.send(answer)
		}
	})
	w := newWorld(t, mk, "", b.addr)
	stopAnswering := sync.OnceFunc(func() { close(release) })
	defer stopAnswering()
	probed := func(c *conn) {
		t.Helper()
		<-arrived
		if b, err := c.r.Peek(1); err != nil || b[0] != 'H' {
			t.Fatalf("ahead of the answer came %q, %v", b, err)
		}
	}
	c := w.dial().send(get + get + "GET /last HTTP/1.0\r\n\r\n")
	c.sendFIN()
	for _, early := range []string{"", "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n", ""} {
		probed(c)
		release <- early + hello
		if early != "" {
			c.want(103, "")
		}
		c.want(200, "hello")
	}
	c.wantEnd()

	c = w.dial().send(get)
	c.sendFIN()
	probed(c)
	stopAnswering()
	c.Close() // the FIN was already sent, so the engine is not notified of this close
	<-gone
	eventually(t, "it is counted", func() bool { return w.counted(stats.ClientGone) == 1 })
}
