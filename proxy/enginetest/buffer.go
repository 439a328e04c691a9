package enginetest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/stats"
)

// testRequestBuffer has slow clients upload to a pool with request buffering. The backend sees the request only once
// the body is complete or fills the buffer.
func testRequestBuffer(t *testing.T, mk New) {
	const size = 3000
	half := strings.Repeat("x", size/2)
	heads := make(chan struct{}, 10)
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		heads <- struct{}{}
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, err)
	})).pool(`,"request_buffer":{"size":64}`)
	quiet := func(name string) {
		t.Helper()
		for range 4 { // give the engine time to process the input
			w.dial().send("TRACE / HTTP/1.1\r\nHost: a\r\n\r\n").want(405, "*")
		}
		if len(heads) > 0 {
			t.Errorf("%s: the backend has a request whose body is on its way", name)
		}
	}
	for name, framing := range map[string]string{"length": fmt.Sprintf("Content-Length: %d", size), "chunks": "Transfer-Encoding: chunked"} {
		piece := half
		if name == "chunks" {
			piece = fmt.Sprintf("%x\r\n%s\r\n", len(half), half)
		}
		c := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\n" + framing + "\r\n\r\n" + piece)
		quiet(name)
		c.send(piece)
		if name == "chunks" {
			quiet(name)
			c.send("0\r\n\r\n")
		}
		c.want(200, fmt.Sprint(size, " <nil>"))
		<-heads
		// The connection can be reused, and a request whose body arrives together with its head works too.
		c.send("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nok").want(200, "2 <nil>")
		<-heads
		c.send("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n").want(200, "2 <nil>")
		<-heads
	}
	// A body larger than the buffer is forwarded before it is complete.
	c := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n" + strings.Repeat("x", 70_000))
	<-heads
	c.send(strings.Repeat("x", 30_000)).want(200, "100000 <nil>")
	// A body is also forwarded before it is complete if the node has no buffer space left.
	full := make([]int, 0, 1024)
	x := w.exchange(t)
	for n := w.p.ReserveBody(x); n > 0; n = w.p.ReserveBody(x) {
		full = append(full, n)
	}
	if want := proxy.MaxBuffered / (64 << 10); len(full) != want {
		t.Errorf("the node has room for %d bodies, want %d", len(full), want)
	}
	c.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3000\r\n\r\n" + half)
	<-heads
	c.send(half).want(200, "3000 <nil>")
	for _, n := range full {
		w.p.ReleaseBody(n)
	}
	// A stalled body never reaches the backend.
	gone := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3000\r\n\r\n" + half)
	quiet("gone")
	gone.Close()
	eventually(t, "the request of a client that has gone ends", func() bool { return w.p.Stats().Total().Active() == 0 })
	if len(heads) > 0 {
		t.Error("the backend has the request of a client that has gone")
	}
}

// exchange returns a proxy.Exchange that is matched to the fixture's route, for tests that call the proxy without an
// engine.
func (w *world) exchange(t *testing.T) *proxy.Exchange {
	t.Helper()
	var x proxy.Exchange
	if f := w.p.Route(&x, &route.Request{Method: "POST", Host: "a", Path: "/"}); f != nil {
		t.Fatal(f.Code)
	}
	x.Finish(stats.Outcome{})
	return &x
}
