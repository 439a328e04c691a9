package enginetest

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"golang.org/x/net/http2"
)

// socketLines returns the pseudo-headers that request a WebSocket (RFC 8441 §4).
func socketLines(protocol string, more ...string) []string {
	return append([]string{":method: CONNECT", ":protocol: " + protocol, ":scheme: http", ":path: /ws", ":authority: a"}, more...)
}

// testH2Socket checks WebSockets over HTTP/2: the setting that announces them, handshake validation, and flow control
// in both directions.
func testH2Socket(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, _ int) {
		for h := c.head(); h != ""; h = c.head() {
			if !strings.Contains(h, "Upgrade: websocket\r\n") || strings.Contains(h, "x-not: now") {
				c.send(hello)
				continue
			}
			c.send(upgraded(h, ""))
			_, _ = io.Copy(c, c.r)
			return
		}
	})
	w := newWorld(t, mk, "", b.addr)
	f := w.h2().flush()
	x, err := f.fr.ReadFrame()
	if s, ok := x.(*http2.SettingsFrame); err != nil || !ok {
		t.Fatalf("first frame = %v, %v, want SETTINGS", x, err)
	} else if v, _ := s.Value(http2.SettingEnableConnectProtocol); v != 1 {
		t.Errorf("SETTINGS_ENABLE_CONNECT_PROTOCOL = %d, want 1", v)
	}
	version := "sec-websocket-version: 13"
	f.post(1, socketLines("connect-udp", version)...).flush().want(1, "501 *")
	f.post(3, socketLines("websocket")...).flush().want(3, "501 *") // the version header is missing
	f.post(5, socketLines("websocket", version, "x-not: now")...).flush().want(5, "400 *")
	f.get(7, socketLines("websocket", version)...).flush().want(7, "rst PROTOCOL_ERROR")
	f.post(9, socketLines("websocket", version)...).data(9, "early", false).data(9, " and late", true).flush().want(9, "200 early and late")
	f.post(11, socketLines("websocket", version)...).flush()
	if x, err := f.next(); err != nil || x.Header().Type != http2.FrameHeaders {
		t.Fatalf("answer = %v, %v, want its head", x, err)
	}
	_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 11, BlockFragment: f.fields("a: b")[4:], EndHeaders: true, EndStream: true})
	f.flush().want(11, "rst PROTOCOL_ERROR") // a tunnel must not carry trailers (RFC 9113 §8.5)
	f.get(13).flush().want(13, "200 hello")
	eventually(t, "no socket is in flight", func() bool { return w.p.Set().InFlight("b0") == 0 })
}

// testSocketLarge sends more data through a tunnel, in both directions at once, than any buffer holds.
func testSocketLarge(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, func(c *conn, _ int) {
		c.send(upgraded(c.head(), ""))
		_, _ = io.Copy(c, c.r)
	}).addr)
	c := w.dial().send(handshake)
	c.want(101, "")
	sent := payload(2 << 20).Body
	go func() {
		_, _ = c.Write(sent)
		_ = c.Conn.(interface{ CloseWrite() error }).CloseWrite()
	}()
	got, err := io.ReadAll(c.r)
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes came back, %v; want the %d that were sent", len(got), err, len(sent))
	}
}
