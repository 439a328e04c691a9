package enginetest

import (
	"bufio"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func testStream(t *testing.T, mk New) {
	next := make(chan struct{})
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for i := range 3 {
			_, _ = fmt.Fprintf(w, "data: %d\n\n", i)
			w.(http.Flusher).Flush()
			<-next
		}
	}))
	c := w.dial().send(get)
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		t.Fatal(err)
	}
	r := bufio.NewReader(resp.Body)
	for i := range 3 {
		if got, _ := r.ReadString('\n'); got != fmt.Sprintf("data: %d\n", i) {
			t.Fatalf("event = %q, want number %d", got, i)
		}
		_, _ = r.ReadString('\n')
		next <- struct{}{}
	}
}

// testStreamPieces checks that a chunk is forwarded immediately even if it arrives with the start of the next one.
func testStreamPieces(t *testing.T, mk New) {
	next := make(chan struct{})
	w := newWorld(t, mk, "", rawBackend(t, func(c *conn, _ int) {
		c.head()
		c.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n7\r\nfirst\n\n\r\n8\r\nsec")
		<-next
		c.send("ond\n\n\r\n0\r\n\r\n")
		_, _ = c.rest()
	}).addr)
	resp, err := http.ReadResponse(w.dial().send(get).r, nil)
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len("first\n\nsec"))
	if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != "first\n\nsec" {
		t.Fatalf("read %q, %v", got, err)
	}
	close(next)
	if rest, err := io.ReadAll(resp.Body); err != nil || string(rest) != "ond\n\n" {
		t.Errorf("then %q, %v", rest, err)
	}
}

const handshake = "GET /ws HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"

// upgraded returns the 101 response to the WebSocket handshake in head. The string more is appended as the first bytes
// of the tunnel.
func upgraded(head, more string) string {
	key := ""
	for line := range strings.Lines(head) {
		if name, value, _ := strings.Cut(line, ": "); strings.EqualFold(name, "Sec-WebSocket-Key") {
			key = strings.TrimSpace(value)
		}
	}
	return "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: " + acceptOf(key) + "\r\n\r\n" + more
}

// acceptOf returns the Sec-WebSocket-Accept value for a key (RFC 6455 §4.2.2).
func acceptOf(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	return base64.StdEncoding.EncodeToString(sum[:])
}

func testWebSocket(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, _ int) {
		h := c.head()
		if !strings.Contains(h, "Upgrade: websocket") {
			c.send(hello)
			return
		}
		c.send(upgraded(h, "ready"))
		_, _ = io.Copy(c, c.r)
		c.send("bye")
	})
	w := newWorld(t, mk, "", b.addr)
	c := w.dial().send(handshake)
	c.want(101, "")
	buf := make([]byte, 5)
	if _, err := io.ReadFull(c.r, buf); err != nil || string(buf) != "ready" {
		t.Fatalf("read %q, %v", buf, err)
	}
	c.send("12345")
	if _, err := io.ReadFull(c.r, buf); err != nil || string(buf) != "12345" {
		t.Fatalf("read %q, %v", buf, err)
	}
	if n := w.p.Set().InFlight("b0"); n != 1 {
		t.Errorf("in flight while the tunnel is open = %d, want 1", n)
	}
	c.closeWrite()
	if got, err := c.rest(); got != "bye" || err != nil {
		t.Errorf("after the half-close came %q, %v; want bye", got, err)
	}
	eventually(t, "the tunnel is no longer in flight", func() bool { return w.p.Set().InFlight("b0") == 0 })
}

// testSocketVersion checks that handshakes that violate RFC 6455 are not forwarded as upgrades.
func testSocketVersion(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, func(c *conn, _ int) {
		for h := c.head(); h != ""; h = c.head() {
			if strings.Contains(h, "Upgrade: websocket") {
				c.send(upgraded(h, ""))
				return
			}
			c.send(hello)
		}
	}).addr)
	const version = "Sec-WebSocket-Version: 13\r\n"
	for _, other := range []string{"", "Sec-WebSocket-Version: 8\r\n", version + version} {
		w.dial().send(strings.Replace(handshake, version, other, 1)).want(200, "hello")
	}
	w.dial().send(handshake).want(101, "")
}

// testUpgrade checks non-WebSocket upgrades, as used by `docker attach` and `kubectl exec`. An upgrade to HTTP, which
// would bypass the proxy's rules, is not forwarded. A backend that switches to a different protocol than requested is
// rejected.
func testUpgrade(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, _ int) {
		for {
			switch h := c.head(); {
			case h == "":
				return
			case strings.Contains(h, "\r\nUpgrade: tcp\r\n"):
				c.send("HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nX-Kept: 1\r\n\r\nready")
				_, _ = io.Copy(c, c.r)
				c.send("bye")
				return
			case strings.Contains(h, "\r\nUpgrade: SPDY/3.1\r\n"):
				c.send("HTTP/1.1 101 S\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
				return
			case strings.Contains(strings.ToLower(h), "upgrade"):
				c.send("HTTP/1.1 500 Asked\r\nContent-Length: 0\r\n\r\n")
			default: // respond and keep the connection open, because closing it could fail the next POST
				c.send(hello)
			}
		}
	})
	w := newWorld(t, mk, "", b.addr)
	ask := func(protocol string) *conn {
		return w.dial().send("POST /attach HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\nContent-Length: 0\r\n\r\n")
	}
	c := ask("tcp")
	resp := c.want(101, "")
	if resp.Header.Get("Upgrade") != "tcp" || resp.Header.Get("X-Kept") != "1" {
		t.Errorf("fields of the 101 = %v", resp.Header)
	}
	buf := make([]byte, 5)
	if _, err := io.ReadFull(c.r, buf); err != nil || string(buf) != "ready" {
		t.Fatalf("read %q, %v", buf, err)
	}
	c.send("\x00GET")
	if _, err := io.ReadFull(c.r, buf[:4]); err != nil || string(buf[:4]) != "\x00GET" {
		t.Fatalf("read %q, %v", buf[:4], err)
	}
	c.closeWrite()
	if got, err := c.rest(); got != "bye" || err != nil {
		t.Errorf("after the half-close came %q, %v; want bye", got, err)
	}
	ask("SPDY/3.1").want(502, "*")
	for _, protocol := range []string{"h2c", "HTTP/2.0", "TLS/1.2", "tcp, h2c", "websocket"} {
		ask(protocol).want(200, "hello")
	}
}

func testSwitchUnasked(t *testing.T, mk New) {
	const answer = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: wrong\r\n\r\n"
	w := newWorld(t, mk, "", rawBackend(t, func(c *conn, _ int) { c.head(); c.send(answer) }).addr)
	w.dial().send(get).want(502, "*")
	w.dial().send(handshake).want(502, "*")
}

func testSlowReader(t *testing.T, mk New) {
	const size = 12 << 20
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(size))
		for range size >> 16 {
			if _, err := w.Write(make([]byte, 1<<16)); err != nil {
				return
			}
		}
	}))
	c := w.dial().send(get)
	_ = c.tcp().SetReadBuffer(64 << 10)
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	buf := make([]byte, 512<<10)
	for n < size {
		k, err := resp.Body.Read(buf)
		if n += k; err != nil && err != io.EOF {
			t.Fatalf("after %d bytes: %v", n, err)
		} else if err == io.EOF {
			break
		}
		if n < 4<<20 {
			time.Sleep(time.Millisecond) // simulates a slow peer
		}
	}
	if n != size {
		t.Errorf("read %d bytes, want %d", n, size)
	}
}
