package enginetest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// testH2Malformed checks that a request that HTTP/1.1 cannot represent resets only its stream and never reaches a
// backend.
func testH2Malformed(t *testing.T, mk New) {
	b := rawBackend(t, fixed(hello))
	w := newWorld(t, mk, "", b.addr)
	head := func(lines ...string) []string {
		return append([]string{":method: GET", ":scheme: http", ":path: /", ":authority: a"}, lines...)
	}
	for _, lines := range [][]string{
		head("X: upper case"), head("connection: close"), head("transfer-encoding: chunked"), head("te: gzip"), head("a b: c"), head("a: b\r\nc: d"),
		head("a: \x00"), head("host: b"), head("content-length: 3"), head(":path: /x"), head("a: b", ":x: y"), head("content_length: 3"),
		{":method: GET", ":scheme: http", ":path: / HTTP/1.1", ":authority: a"},
		{":method: GET", ":scheme: http", ":path: /\r\nx: y", ":authority: a"},
		{":method: GET", ":scheme: http", ":path: http://b/", ":authority: a"},
		{":method: GET", ":scheme: http", ":path: /%zz", ":authority: a"},
		{":method: GET x", ":scheme: http", ":path: /", ":authority: a"},
		{":method: GET", ":scheme: http", ":path: /", ":authority: a b"},
		{":method: GET", ":scheme: http", ":path: /"},
		{":method: GET", ":path: /", ":authority: a"},
	} {
		for _, whole := range []bool{true, false} {
			f := w.h2()
			f.bytes = !whole
			f.get(1, lines...).get(3).flush()
			f.want(1, "rst PROTOCOL_ERROR")
			f.want(3, "200 hello")
			f.Close()
		}
	}
	// The body's length differs from Content-Length.
	posts := rawBackend(t, func(c *conn, _ int) {
		c.head()
		_, _ = c.rest()
	})
	p := newWorld(t, mk, "", posts.addr)
	f := p.h2()
	f.post(1, "content-length: 3").data(1, "abcd", true).flush().want(1, "rst PROTOCOL_ERROR")
	f.post(3, "content-length: 3").data(3, "ab", true).flush().want(3, "rst PROTOCOL_ERROR")
	if n := w.counted(stats.BadRequest); n != 40 {
		t.Errorf("%d requests are counted as malformed, want 40", n)
	}
}

// testH2Refused checks the node's own error responses to well-formed requests, and that the access log records the
// protocol.
func testH2Refused(t *testing.T, mk New) {
	log := make(entries, 100)
	w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, "", rawBackend(t, fixed(hello)).addr)
	f := w.h2()
	f.get(1, ":method: TRACE", ":scheme: http", ":path: /", ":authority: a").flush().want(1, "405 *")
	f.post(3, ":method: CONNECT", ":authority: a:1").flush().want(3, "405 *")
	f.get(5, ":method: GET", ":scheme: http", ":path: /"+strings.Repeat("a", 9000), ":authority: a").flush().want(5, "414 *")
	f.get(7, strings.Split(strings.TrimSuffix(strings.Repeat("x: a\n", 101), "\n"), "\n")...).flush().want(7, "431 *")
	_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 9, BlockFragment: f.fields("a: " + strings.Repeat("b", 16_300)), EndHeaders: true, EndStream: true})
	f.flush().want(9, "200 hello")
	// Repeated references to the HPACK dynamic table make a small header block decode to more than the size limit.
	big := "c: " + strings.Repeat("d", 3000)
	f.get(11, big).flush().want(11, "200 hello")
	f.get(13, big, big, big, big, big, big, big, big, big, big, big, big).flush().want(13, "431 *")
	f.get(15, "host: a").flush().want(15, "200 hello")
	for _, want := range []int{405, 405, 414, 431, 200, 200, 431, 200} {
		if e := <-log; e.Status != want || e.Proto != "HTTP/2.0" || !e.Client.IsLoopback() {
			t.Errorf("logged %d %s from %s, want %d HTTP/2.0", e.Status, e.Proto, e.Client, want)
		}
	}
}

// testH2Judged checks that the rules and limits for request heads also apply over HTTP/2, using one connection per
// case.
func testH2Judged(t *testing.T, mk New) {
	b := heads(t)
	w := newWorld(t, mk, "", b.addr)
	if w.tls != nil {
		t.Skip("writes frames in clear text")
	}
	get := []string{":method: GET", ":scheme: http", ":path: /"}
	with := func(lines ...string) []string { return append(append(get[:3:3], ":authority: a"), lines...) }
	for _, tc := range []struct {
		lines []string
		want  string
	}{
		{with(strings.Split(strings.Repeat("x: a\n", 100)+"x: a", "\n")...), "431"},
		{[]string{":method: GET", ":scheme: http", ":path: /" + strings.Repeat("a", 9000), ":authority: a"}, "414"},
		{with("expect: x"), "417"},
		{with("content_length: 3"), "400"},
		{with("host: b"), "400"},
		{get, "400"},
	} {
		f := w.h2()
		got := strings.TrimSpace(f.get(1, tc.lines...).flush().outcome(1))
		if !strings.HasPrefix(got, tc.want) && (tc.want != "400" || got != "rst PROTOCOL_ERROR") { // a stream reset is accepted in place of a 400
			t.Errorf("%.80q = %.80q, want %s", tc.lines, got, tc.want)
		}
		f.Close()
	}
	if n := w.counted(stats.TooLarge); n != 2 {
		t.Errorf("%d requests are counted as too large, want 2", n)
	}
	if n := b.conns(); n != 0 {
		t.Errorf("%d of them reached the backend", n)
	}
	w.h2().get(1, with("host: A:80", "te: trailers", "x: "+strings.Repeat("b", 8000))...).flush().want(1, "200 *")
}

// testH2Windows checks that large responses arrive intact through small windows.
func testH2Windows(t *testing.T, mk New) {
	want := strings.Repeat("0123456789abcdef", 20_000)
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/chunked" {
			w.(http.Flusher).Flush()
		} else {
			w.Header().Set("Content-Length", fmt.Sprint(len(want)))
		}
		_, _ = io.WriteString(w, want)
	}))
	const streams, window = 10, 5000
	f := w.h2(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	for i := range streams {
		f.get(uint32(2*i+1), ":method: GET", ":scheme: http", []string{":path: /", ":path: /chunked"}[i%2], ":authority: a")
	}
	f.flush()
	got := map[uint32]*strings.Builder{}
	for left := streams; left > 0; {
		x, err := f.next()
		if err != nil {
			t.Fatal(err)
		}
		if x, ok := x.(*http2.DataFrame); ok {
			b := got[x.StreamID]
			if b == nil {
				b = &strings.Builder{}
				got[x.StreamID] = b
			}
			b.Write(x.Data())
			if x.StreamEnded() {
				left--
			} else {
				_ = f.fr.WriteWindowUpdate(x.StreamID, uint32(len(x.Data())))
			}
			if len(x.Data()) > 0 {
				_ = f.fr.WriteWindowUpdate(0, uint32(len(x.Data())))
			}
			f.flush()
		}
	}
	for id, b := range got {
		if b.String() != want {
			t.Errorf("stream %d got %d bytes, want %d", id, b.Len(), len(want))
		}
	}
}

// testH2Early has a backend respond before reading the body. The response arrives, and the rest of the body is
// discarded.
func testH2Early(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, fixed(hello)).addr)
	f := w.h2()
	f.post(1).data(1, "some", false).flush().want(1, "200 hello")
	if x, err := f.next(); err != nil || x.Header().Type != http2.FrameRSTStream || x.(*http2.RSTStreamFrame).ErrCode != http2.ErrCodeNo {
		t.Errorf("behind an early answer came %v, %v; want RST_STREAM NO_ERROR", x, err)
	}
	for range 20 { // simulate frames that were in flight when the response was sent
		f.data(1, strings.Repeat("x", 1000), false)
	}
	f.get(3).flush().want(3, "200 hello")

	// A client that completes its request after an early response gets no RST_STREAM, which curl would treat as a
	// failure.
	f.post(5).data(5, "some", false).flush().want(5, "200 hello")
	f.data(5, strings.Repeat("x", 10_000), true).flush()
	if x, err := f.next(); err != nil || x.Header().Type != http2.FramePing {
		t.Errorf("behind an early answer and the end of its request came %v, %v; want PING", x, err)
	}
	_ = f.fr.WriteRSTStream(5, http2.ErrCodeCancel)
	f.get(7).flush().want(7, "200 hello")
}

// testH2Cancel checks that a client's cancellation reaches the backend.
func testH2Cancel(t *testing.T, mk New) {
	arrived, ended := make(chan struct{}, 1), make(chan struct{}, 1)
	b := rawBackend(t, func(c *conn, _ int) {
		c.head()
		arrived <- struct{}{}
		_, _ = c.rest()
		ended <- struct{}{}
	})
	w := newWorld(t, mk, "", b.addr)
	f := w.h2()
	f.get(1).flush()
	<-arrived
	_ = f.fr.WriteRSTStream(1, http2.ErrCodeCancel)
	f.flush()
	<-ended
	eventually(t, "it is counted as gone", func() bool { return w.counted(stats.ClientGone) == 1 && w.p.Set().InFlight("b0") == 0 })
}

// testH2NoBody ends a GET with an empty DATA frame, as Node.js does. The backend must not receive a chunked body.
func testH2NoBody(t *testing.T, mk New) {
	f := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Method, r.TransferEncoding, r.Header["Content-Length"])
	})).h2()
	f.post(1, ":method: GET", ":scheme: http", ":path: /", ":authority: a").data(1, "", true).flush().want(1, "200 GET[] []")
	f.post(3).data(3, "", true).flush().want(3, "200 POST[] [0]")
}

// testH2Pings checks that a client's PINGs keep a response open past the route's idle timeout while the backend sends
// nothing.
func testH2Pings(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, _ int) {
		c.head()
		c.send("HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello")
		_, _ = c.rest()
	})
	f := newWorld(t, mk, `,"timeouts":{"idle":"1s"}`, b.addr).h2()
	f.get(1).flush()
	start := time.Now()
	tick := time.NewTicker(short / 10)
	defer tick.Stop()
	for range 30 {
		<-tick.C
		_ = f.fr.WritePing(false, [8]byte{1})
		f.flush()
	}
	f.want(1, "200 hello rst CANCEL")
	if d := time.Since(start); d < 3*short {
		t.Errorf("the answer was cut off after %s, though its client sent PINGs for 3 s", d)
	}
}

func testH2RequestTrailers(t *testing.T, mk New) {
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s", b, r.Trailer.Get("X-Sum"))
	}))
	for _, whole := range []bool{true, false} {
		f := w.h2()
		f.bytes = !whole
		f.post(1, "trailer: x-sum").data(1, "abc", false)
		_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: f.fieldsOnly("x-sum: 42"), EndHeaders: true, EndStream: true})
		f.flush().want(1, "200 abc 42")
		f.post(3).data(3, "abc", false)
		_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: f.fieldsOnly("content-length: 3"), EndHeaders: true, EndStream: true})
		f.flush().want(3, "400 *")
	}
}

// testH2Timeouts checks that a route timeout ends one stream without affecting the others.
func testH2Timeouts(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, _ int) {
		for {
			switch h := c.head(); {
			case h == "":
				return
			case strings.HasPrefix(h, "GET /stops"):
				c.send("HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello")
				_, _ = c.rest()
				return
			case strings.HasPrefix(h, "GET /silent"), strings.HasPrefix(h, "POST"):
				_, _ = c.rest()
				return
			}
			c.send(hello)
		}
	})
	w := newWorld(t, mk, "", b.addr)
	w.put(state.KindRoute, `{"id":"silent","match":{"path":"/silent"},"backend_pool":"web","timeouts":{"first_byte":"300ms"}}`)
	w.put(state.KindRoute, `{"id":"stops","match":{"path":"/stops"},"backend_pool":"web","timeouts":{"idle":"2s"}}`)
	f := w.h2()
	ask := func(id uint32, path string) {
		f.get(id, ":method: GET", ":scheme: http", ":path: "+path, ":authority: a")
	}
	ask(1, "/silent")
	ask(3, "/stops")
	ask(5, "/")
	f.flush().want(5, "200 hello")
	f.want(1, "504 *")
	f.want(3, "rst CANCEL")
	x := newConfigured(t, mk, func(c *proxy.Config) { c.BodyTimeout = short }, "", b.addr)
	g := x.h2()
	g.post(1).data(1, "abc", false).flush().want(1, "408 *")
	eventually(t, "nothing is in flight", func() bool { return w.p.Set().InFlight("b0") == 0 && x.p.Set().InFlight("b0") == 0 })
}

// testH2Idle checks that an idle connection is closed with GOAWAY.
func testH2Idle(t *testing.T, mk New) {
	set := defaultSettings()
	set.Idle = short
	w := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr)
	f := w.h2()
	f.get(1).flush().want(1, "200 hello")
	if x, err := f.next(); err != nil || x.Header().Type != http2.FrameGoAway {
		t.Errorf("an idle connection got %v, %v; want GOAWAY", x, err)
	}
	if x, err := f.next(); err == nil {
		t.Errorf("behind the GOAWAY came %v", x)
	}
	eventually(t, "it is closed", func() bool { return w.p.Stats().Total().Conns() == 0 })
}

// testH2SlowHead checks that connections with an incomplete preface or header block are closed.
func testH2SlowHead(t *testing.T, mk New) {
	set := defaultSettings()
	set.Head = 500 * time.Millisecond
	w := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr)
	raw := w.dial().send(http2.ClientPreface[:20])
	silent := w.dial().send(http2.ClientPreface)
	cut := w.h2()
	cut.out.Write([]byte{0, 0, 50, 1})
	cut.flush()
	open := w.h2()
	_ = open.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: open.fields()})
	open.flush()
	for _, c := range []net.Conn{raw, silent, cut, open} {
		if _, err := io.Copy(io.Discard, c); err != nil && strings.Contains(err.Error(), "timeout") {
			t.Error("a connection that does not come to the point stays open")
		}
	}
	eventually(t, "all are closed", func() bool { return w.p.Stats().Total().Conns() == 0 })
}

func testH2CutOff(t *testing.T, mk New) {
	arrived := make(chan struct{}, 2)
	b := rawBackend(t, func(c *conn, _ int) {
		if strings.HasPrefix(c.head(), "GET /begun") {
			c.send("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n0123456789")
		}
		arrived <- struct{}{}
		_, _ = c.rest()
	})
	w := newWorld(t, mk, "", b.addr)
	f := w.h2()
	f.get(1).get(3, ":method: GET", ":scheme: http", ":path: /begun", ":authority: a").flush()
	<-arrived
	<-arrived
	if x, err := f.next(); err != nil || x.Header().StreamID != 3 { // wait until the engine has forwarded the response head on stream 3
		t.Fatalf("first came %v, %v", x, err)
	}
	w.views.Admin(state.AdminStopped, "b0")
	w.update()
	w.e.CutOff("b0")
	got := map[uint32]string{}
	for len(got) < 2 {
		x, err := f.next()
		if err != nil {
			t.Fatal(err)
		}
		switch x := x.(type) {
		case *http2.MetaHeadersFrame:
			got[x.StreamID] = x.PseudoValue("status")
		case *http2.RSTStreamFrame:
			got[x.StreamID] = x.ErrCode.String()
		}
	}
	if got[1] != "503" || got[3] != "INTERNAL_ERROR" {
		t.Errorf("the streams ended with %v", got)
	}
}

// testH2LateData checks that a body in transit does not end the connection, however many streams have ended since its
// own was reset.
func testH2LateData(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, _ int) {
		for c.head() != "" {
			c.send(hello)
		}
	})
	f := newWorld(t, mk, "", b.addr).h2()
	f.post(1, "connection: close").flush().want(1, "rst PROTOCOL_ERROR")
	for id := uint32(3); id < 101; id += 2 {
		f.get(id).flush().want(id, "200 hello")
	}
	f.data(1, "late", true).get(101).flush().want(101, "200 hello")
}

// testH2Drain checks the two-step GOAWAY of a drain, and that every accepted request gets a response.
func testH2Drain(t *testing.T, mk New) {
	arrived, release := make(chan struct{}, 1), make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		for h := c.head(); h != ""; h = c.head() {
			if strings.HasPrefix(h, "GET /slow ") {
				arrived <- struct{}{}
				<-release
			}
			c.send(hello)
		}
	})
	w := newWorld(t, mk, "", b.addr)
	f := w.h2()
	f.get(1, ":method: GET", ":scheme: http", ":path: /slow", ":authority: a").flush()
	<-arrived
	w.e.Drain()
	ping := f.wantWarning()
	f.get(3).flush().want(3, "200 hello") // sent before the client saw the GOAWAY
	_ = f.fr.WritePing(true, ping)
	f.flush().wantGoAway(3)
	f.post(5).data(5, "x", false) // opened after the final GOAWAY, so all its frames are ignored
	_ = f.fr.WriteWindowUpdate(5, 1)
	_ = f.fr.WriteRSTStream(5, http2.ErrCodeCancel)
	_ = f.fr.WritePing(false, [8]byte{})
	if x, err := f.flush().next(); err != nil || x.Header().Type != http2.FramePing {
		t.Errorf("the frames of an ignored stream got %v, %v; want only the reply to the PING", x, err)
	}
	close(release)
	f.want(1, "200 hello")
	f.want(5, "closed")
	eventually(t, "the connection is closed", func() bool { return w.p.Stats().Total().Conns() == 0 })
}

// testH2DrainNew checks that a draining engine sends no GOAWAY on a new connection before its first request. Some
// clients treat a GOAWAY that arrives with SETTINGS as a failure.
func testH2DrainNew(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, fixed(hello)).addr)
	old := w.h2()
	old.wantPong()
	w.e.Drain()
	for _, f := range []*frames{old, w.h2()} {
		f.wantPong()
		f.get(1).flush()
		ping := f.wantWarning()
		f.want(1, "200 hello")
		_ = f.fr.WritePing(true, ping)
		f.flush().wantGoAway(1)
		f.want(3, "closed")
	}
	w.e.Undrain()
	f := w.h2()
	for id := uint32(1); id < 7; id += 2 {
		f.get(id).flush().want(id, "200 hello")
		f.wantPong()
	}
}

// testH2Shutdown checks that in-flight requests finish during a shutdown.
func testH2Shutdown(t *testing.T, mk New) {
	arrived, release := make(chan struct{}, 1), make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		c.head()
		arrived <- struct{}{}
		<-release
		c.send(hello)
	})
	w := newWorld(t, mk, "", b.addr)
	idle := w.h2()
	idle.wantPong()
	f := w.h2()
	f.get(1).flush()
	<-arrived
	done := make(chan error, 1)
	go func() { done <- w.e.Shutdown(t.Context()) }()
	_ = idle.fr.WritePing(true, idle.wantWarning()) // acknowledge the shutdown PING, which confirms that no request is in transit
	idle.flush()
	if got, err := io.ReadAll(idle); err != nil && strings.Contains(err.Error(), "timeout") {
		t.Errorf("an idle connection was not closed: %q, %v", got, err)
	}
	close(release)
	f.want(1, "200 hello")
	f.Close()
	if err := <-done; err != nil {
		t.Errorf("Shutdown() = %v", err)
	}
}

// testH2Mixed sends different kinds of requests on one connection.
func testH2Mixed(t *testing.T, mk New) {
	w := newWorld(t, mk, "", httpBackend(t, echo))
	w.views.Put(state.KindRoute, `{"id":"m","match":{"path":"/m"},"backend_pool":"web","mirror":{"pool":"none"}}`)
	w.update()
	f := w.h2()
	body := strings.Repeat("x", 10_000)
	for i := range 10 {
		path := []string{"/", "/m"}[i%2]
		id := uint32(2*i + 1)
		f.post(id, ":method: POST", ":scheme: http", ":path: "+path, ":authority: a").data(id, body, i%4 < 2)
		if i%4 >= 2 {
			f.data(id, "", true)
		}
	}
	f.flush()
	got := map[uint32]int{}
	for left := 10; left > 0; {
		x, err := f.next()
		if err != nil {
			t.Fatal(err)
		}
		switch x := x.(type) {
		case *http2.DataFrame:
			got[x.StreamID] += len(x.Data())
			if x.StreamEnded() {
				left--
			}
			if n := x.Header().Length; n > 0 {
				_ = f.fr.WriteWindowUpdate(0, n)
				f.flush()
			}
		case *http2.RSTStreamFrame:
			t.Fatalf("stream %d was reset: %s", x.StreamID, x.ErrCode)
		}
	}
	for id, n := range got {
		if n != len(body) {
			t.Errorf("stream %d: %d bytes, want %d", id, n, len(body))
		}
	}
	f.get(101, ":method: HEAD", ":scheme: http", ":path: /m", ":authority: a").flush().want(101, "200")
}

// testH2Many checks that a stream beyond the concurrency limit is refused and that the other streams are served.
func testH2Many(t *testing.T, mk New) {
	release := make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		c.head()
		<-release
		_, _ = io.WriteString(c, hello) // the test may have ended
	})
	w := newWorld(t, mk, "", b.addr)
	f := w.h2()
	for i := range 101 {
		f.get(uint32(2*i + 1))
	}
	f.flush().want(201, "rst REFUSED_STREAM")
	close(release)
	f.want(199, "200 hello")
}
