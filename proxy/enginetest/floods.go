package enginetest

import (
	"bytes"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/stats"
)

// floods are HTTP/2 flood attacks. Each function writes one step of its attack.
var floods = map[string]func(f *frames, i int){
	"rapid reset":    func(f *frames, i int) { slow(f, odd(i)); _ = f.fr.WriteRSTStream(odd(i), http2.ErrCodeCancel) },
	"made you reset": func(f *frames, i int) { slow(f, odd(i)); _ = f.fr.WriteWindowUpdate(odd(i), 0) },
	"malformed":      func(f *frames, i int) { f.get(odd(i), "X: y") },
	"settings":       func(f *frames, _ int) { _ = f.fr.WriteSettings() },
	"settings acks":  func(f *frames, _ int) { _ = f.fr.WriteSettingsAck() },
	"ping":           func(f *frames, _ int) { _ = f.fr.WritePing(false, [8]byte{}) },
	"ping acks":      func(f *frames, _ int) { _ = f.fr.WritePing(true, [8]byte{}) },
	"priority":       func(f *frames, _ int) { _ = f.fr.WritePriority(1, http2.PriorityParam{}) },
	"window update":  func(f *frames, _ int) { _ = f.fr.WriteWindowUpdate(0, 1) },
	"unknown":        func(f *frames, _ int) { _ = f.fr.WriteRawFrame(77, 0, 0, nil) },
	"goaway":         func(f *frames, _ int) { _ = f.fr.WriteGoAway(0, 0, nil) },
	"empty data": func(f *frames, i int) {
		if i == 0 {
			f.post(1)
		}
		f.data(1, "", false)
	},
	"continuation": func(f *frames, i int) {
		if i == 0 {
			_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: f.fields()})
		}
		_ = f.fr.WriteContinuation(1, false, nil)
	},
	"endless block": func(f *frames, i int) {
		if i == 0 {
			_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: f.fields()})
		}
		if i < 10 {
			_ = f.fr.WriteContinuation(1, false, bytes.Repeat([]byte{0x82}, 16<<10))
		}
	},
}

func odd(i int) uint32 { return uint32(2*i + 1) }

// slow writes a request for /slow, which the test backend leaves unanswered.
func slow(f *frames, id uint32) {
	f.get(id, ":method: GET", ":scheme: http", ":path: /slow", ":authority: a")
}

// testH2Floods checks that flooding clients are disconnected and other clients are unaffected.
func testH2Floods(t *testing.T, mk New) {
	release := make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		for h := c.head(); h != ""; h = c.head() {
			if strings.HasPrefix(h, "GET /slow ") {
				<-release
			}
			c.send(hello)
		}
	})
	defer close(release)
	w := newWorld(t, mk, "", b.addr)
	for name, step := range floods {
		for _, whole := range []bool{true, false} {
			f := w.h2()
			f.bytes = !whole // send only the first 100 steps byte by byte; the rest must be fast enough to be a flood
			for i := range 3000 {
				if step(f, i); i%100 == 99 {
					f.flush().bytes = false
				}
			}
			if got := f.outcome(odd(5000)); got != "goaway ENHANCE_YOUR_CALM" {
				t.Errorf("%s: %q, want a GOAWAY", name, got)
			}
			f.Close()
		}
		if t.Failed() {
			t.Fatalf("in %s", name)
		}
		w.dial().send(get).want(200, "hello")
	}
	if n := w.counted(stats.HTTP2Flood); n != uint64(2*len(floods)) {
		t.Errorf("%d floods are counted, want %d", n, 2*len(floods))
	}
	eventually(t, "nothing is left of them", func() bool { return w.p.Stats().Total().Active() == 0 && w.p.Set().InFlight("b0") == 0 })
}

// testH2Bomb sends an HPACK header block that decodes to 64 MiB. The engine must treat it as a flood and close the
// connection without forwarding a request.
func testH2Bomb(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, fixed(hello)).addr)
	f := w.h2()
	big := "a: " + strings.Repeat("b", 4000)
	f.get(1, big).flush().want(1, "200 hello")
	block := append(bytes.Clone(f.fields()), bytes.Repeat([]byte{0x80 | 62}, 16_000)...)
	_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: block, EndHeaders: true, EndStream: true})
	f.flush().want(3, "goaway ENHANCE_YOUR_CALM")
	if n := w.counted(stats.HTTP2Flood); n != 1 {
		t.Errorf("%d floods are counted, want 1", n)
	}
	w.dial().send(get).want(200, "hello")
}

// testH2Stalled checks that streams time out and release their backend if the client never opens its flow-control
// window.
func testH2Stalled(t *testing.T, mk New) {
	set := defaultSettings()
	set.Stall = 400 * time.Millisecond
	w := newWorldWith(t, mk, set, "", httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, 10<<20))
	}))
	f := w.h2(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
	for i := range 20 {
		f.get(uint32(2*i + 1))
	}
	f.flush().want(1, "200 rst CANCEL")
	eventually(t, "the backend is let go", func() bool { return w.p.Stats().Total().Active() == 0 && w.counted(stats.ClientTimeout) == 20 })
	// A client that has a large window but never reads from its socket also times out.
	g := w.h2(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1<<31 - 1})
	_ = g.Conn.(*net.TCPConn).SetReadBuffer(4 << 10)
	_ = g.fr.WriteWindowUpdate(0, 1<<31-1-65535)
	for i := range 20 {
		g.get(uint32(2*i + 1))
	}
	g.flush()
	eventually(t, "the connection is closed", func() bool {
		return w.p.Stats().Total().Active() == 0 && w.p.Set().InFlight("b0") == 0 && w.counted(stats.ClientTimeout) >= 21
	})
}
