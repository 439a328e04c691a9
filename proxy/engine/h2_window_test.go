//go:build linux

package engine

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/http2"
)

// farPeer simulates an HTTP/2 sender on a high-latency link: it processes incoming frames only once per round trip.
type farPeer struct {
	net.Conn
	frames       chan []byte
	conn, stream int
	first        int
	most         int    // most bytes sent in one round trip
	answer       []byte // DATA payloads received so far
	ended        bool
	ignoresPings bool
}

const farTrip = 40 * time.Millisecond

func newFarPeer(c net.Conn) *farPeer {
	frames := make(chan []byte, 1000)
	f := &farPeer{Conn: c, frames: frames, conn: http2.InitialWindow, stream: http2.InitialWindow, first: http2.InitialWindow}
	go func() {
		defer close(frames)
		for {
			b := make([]byte, http2.HeaderSize, 64)
			if _, err := io.ReadFull(c, b); err != nil {
				return
			}
			b = append(b, make([]byte, http2.ParseFrameHeader(b).Length)...)
			if _, err := io.ReadFull(c, b[http2.HeaderSize:]); err != nil {
				return
			}
			frames <- b
		}
	}()
	return f
}

// processFrames processes the received frames and returns the acknowledgments to send.
func (f *farPeer) processFrames() (out []byte) {
	for {
		var b []byte
		select {
		case b = <-f.frames:
		default:
		}
		if b == nil {
			return out
		}
		h, p := http2.ParseFrameHeader(b), b[http2.HeaderSize:]
		switch {
		case h.Type == http2.Settings && h.Flags&http2.FlagAck == 0:
			for ; len(p) > 0; p = p[6:] {
				if http2.ID(binary.BigEndian.Uint16(p)) == http2.InitialWindowSize {
					size := int(binary.BigEndian.Uint32(p[2:]))
					f.stream, f.first = f.stream+size-f.first, size
				}
			}
			out = http2.AppendSettingsAck(out)
		case h.Type == http2.Ping && h.Flags&http2.FlagAck == 0 && !f.ignoresPings:
			out = http2.AppendPing(out, http2.FlagAck, [8]byte(p))
		case h.Type == http2.WindowUpdate && h.Stream == 0:
			f.conn += int(http2.Uint31(p))
		case h.Type == http2.WindowUpdate:
			f.stream += int(http2.Uint31(p))
		case h.Type == http2.Data:
			f.answer = append(f.answer, p...)
			fallthrough
		case h.Type == http2.Headers:
			f.ended = f.ended || h.Flags&http2.FlagEndStream != 0
		}
	}
}

// send sends body until flow control has blocked it for ten round trips, and returns the number of bytes sent. If it
// has sent fewer bytes than expected, it waits longer, because the receiver may pause on a busy machine.
func (f *farPeer) send(id uint32, body []byte, expected int) (sent int) {
	tick := time.NewTicker(farTrip)
	defer tick.Stop()
	for idle := 0; sent < len(body) && (idle < 10 || sent < expected && idle < int(enginetest.TestTimeout/farTrip)); idle++ {
		out := f.processFrames()
		now := 0
		for n := 1; n > 0 && sent < len(body); {
			n = min(f.conn, f.stream, http2.DefaultFrame, len(body)-sent)
			out = append(out, frame(http2.Data, 0, id, body[sent:sent+n])...)
			f.conn, f.stream, sent, now = f.conn-n, f.stream-n, sent+n, now+n
		}
		if _, err := f.Write(out); err != nil {
			return sent
		}
		if f.most = max(f.most, now); now > 0 {
			idle = -1
		}
		<-tick.C
	}
	return sent
}

// noise returns n pseudorandom bytes, so that reordered or repeated data is detected.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b)
	return b
}

// TestWindow_upload checks how the flow-control window grows for a high-latency client whose backend first reads
// quickly and then pauses.
func TestWindow_upload(t *testing.T) {
	// This test is not parallel, because window growth depends on the receiver's speed.
	const before, after = 16 << 20, 24 << 20
	goOn := make(chan struct{})
	b := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sum := sha256.New()
		_, _ = io.CopyN(sum, r.Body, before)
		<-goOn
		_, _ = io.Copy(sum, r.Body)
		fmt.Fprintf(w, "%x", sum.Sum(nil))
	}))
	// Without a fixed size, Linux may grow the receive buffer to 32 MiB, which holds the whole rest of the body.
	b.Config.ConnState = func(c net.Conn, state http.ConnState) {
		if tcp, ok := c.(*net.TCPConn); ok && state == http.StateNew {
			if err := tcp.SetReadBuffer(1 << 20); err != nil {
				t.Error(err)
			}
		}
	}
	b.Start()
	t.Cleanup(b.Close)
	p := proxyOf(t, viewWithBackends(t, "http1", "", b.Listener.Addr().String()))
	e := startOn(t, p)
	f := newFarPeer(startRequest(t, "http://"+e.Addrs()[0].String(), "POST", "/", 0))
	body := noise(before + after)
	sent := f.send(1, body, before)
	if f.most < maxWindowSize/2 {
		t.Errorf("at most %d bytes went in a round trip, want half of %d", f.most, maxWindowSize)
	}
	if kept := sent - before; kept == after {
		t.Error("the client keeps sending although the backend has stopped reading")
	}
	close(goOn)
	f.send(1, body[sent:], len(body)-sent)
	if _, err := f.Write(frame(http2.Data, http2.FlagEndStream, 1, nil)); err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(farTrip)
	defer tick.Stop()
	for end := time.Now().Add(enginetest.TestTimeout); !f.ended && time.Now().Before(end); <-tick.C {
		_, _ = f.Write(f.processFrames())
	}
	if want := fmt.Sprintf("%x", sha256.Sum256(body)); string(f.answer) != want {
		t.Errorf("the backend got %q, want %q", f.answer, want)
	}
	f.Close()
	wantGrowthReleased(t, e)
}

// wantGrowthReleased checks that the engine's budget for enlarging HTTP/2 flow-control windows is fully released after
// the streams have closed.
func wantGrowthReleased(t *testing.T, e *Engine) {
	t.Helper()
	for end := time.Now().Add(enginetest.TestTimeout); e.growth.Used() != 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("closed windows still hold %d bytes of growth", e.growth.Used())
		}
	}
}

// TestWindow_stalledBackend checks that the flow-control windows do not grow if the backend reads nothing. Only a
// high-latency client that declares a content-length gets a larger initial window.
func TestWindow_stalledBackend(t *testing.T) {
	t.Parallel()
	addr := enginetest.Accepting(t, func(c net.Conn) {
		_, _ = c.Write(http2.AppendSettings(nil, http2.Setting{ID: http2.InitialWindowSize}))
		_, _ = io.Copy(io.Discard, c)
	}).Addr().String()
	url, _ := startProxyFor(t, "", addr)
	for _, tc := range []struct {
		fields       []string
		length, want int
	}{
		{nil, 2 << 20, windowStream},
		{[]string{"content-length", "2097152"}, 2 << 20, 2 << 20},
		{[]string{"content-length", "20971520"}, 20 << 20, maxWindowSize},
	} {
		f := newFarPeer(startRequest(t, url, "POST", "/", 0, tc.fields...))
		if sent := f.send(1, make([]byte, tc.length), tc.want); sent != tc.want {
			t.Errorf("%v: the client could send %d bytes, want %d", tc.fields, sent, tc.want)
		}
	}
}

// farBackend simulates a high-latency backend that sends body in response to the first request on each connection.
func farBackend(t *testing.T, body []byte, expected int) (addr string, done chan *farPeer) {
	done = make(chan *farPeer, 1)
	return enginetest.Accepting(t, func(c net.Conn) {
		if _, err := io.ReadFull(c, make([]byte, len(http2.Preface))); err != nil {
			return
		}
		_, _ = c.Write(http2.AppendSettings(nil))
		f := newFarPeer(c)
		for b := range f.frames {
			h := http2.ParseFrameHeader(b)
			if h.Type == http2.Headers {
				break
			}
			kept := f.frames
			f.frames = make(chan []byte, 1)
			f.frames <- b
			_, _ = c.Write(f.processFrames())
			f.frames = kept
		}
		_, _ = c.Write(frame(http2.Headers, http2.FlagEndHeaders, 1, literal(":status", "200")))
		f.send(1, body, expected)
		_, _ = c.Write(frame(http2.Data, http2.FlagEndStream, 1, nil))
		done <- f
		for range f.frames {
		}
	}).Addr().String(), done
}

// TestWindow_download checks that the flow-control window for a high-latency backend grows if the client reads quickly.
func TestWindow_download(t *testing.T) {
	// This test is not parallel, because window growth depends on the receiver's speed.
	body := noise(40 << 20)
	addr, done := farBackend(t, body, len(body))
	p := proxyOf(t, viewWithBackends(t, "h2c", "", addr))
	e := startOn(t, p)
	resp, err := http.Get("http://" + e.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	got, want := sha256.New(), sha256.Sum256(body)
	if n, err := io.Copy(got, resp.Body); err != nil || !bytes.Equal(got.Sum(nil), want[:]) {
		t.Errorf("%d bytes came, %v; want the %d that were sent", n, err, len(body))
	}
	if f := <-done; f.most < maxWindowSize/2 {
		t.Errorf("at most %d bytes came in a round trip, want half of %d", f.most, maxWindowSize)
	}
	wantGrowthReleased(t, e)
}

// TestWindow_stalledClient checks that a backend's window does not grow if the client reads nothing.
func TestWindow_stalledClient(t *testing.T) {
	t.Parallel()
	addr, done := farBackend(t, make([]byte, 1<<20), windowResponse)
	url, _ := startProxyFor(t, "", addr)
	c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	b := http2.AppendSettings([]byte(http2.Preface), http2.Setting{ID: http2.InitialWindowSize})
	get := literal(":method", "GET", ":scheme", "http", ":path", "/", ":authority", "a")
	if _, err := c.Write(append(b, frame(http2.Headers, http2.FlagEndHeaders|http2.FlagEndStream, 1, get)...)); err != nil {
		t.Fatal(err)
	}
	f := <-done
	if f.most == 0 || f.stream != 0 || f.first != windowResponse {
		t.Errorf("the backend sent up to %d bytes at once, and might send %d more", f.most, f.stream)
	}
}

// TestWindow_lent checks that a temporary window increase lets a body of known length arrive in two round trips, and
// that the connection window stays within its limit.
func TestWindow_lent(t *testing.T) {
	t.Parallel()
	b := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n)
	}))
	t.Cleanup(b.Close)
	e := startOn(t, proxyOf(t, viewWithBackends(t, "http1", "", b.Listener.Addr().String())))
	body := noise(maxWindowSize)
	f := newFarPeer(startRequest(t, "http://"+e.Addrs()[0].String(), "POST", "/", 0, "content-length", fmt.Sprint(len(body))))
	// The late acknowledgment of SETTINGS is the only sample of the round-trip time. A PING that arrives just before the
	// client's turn would make the client look near.
	f.ignoresPings = true
	for end := time.Now().Add(enginetest.TestTimeout); len(f.frames) == 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(farTrip)
	want := maxWindowSize - windowConn
	for id := uint32(1); id < 7; id += 2 {
		if id > 1 {
			want = maxWindowSize / 2 // a window that has grown for good is refilled in steps, and may not be full
			f.stream, f.answer, f.ended, f.most = f.first, nil, false, 0
			head := literal(":method", "POST", ":scheme", "http", ":path", "/", ":authority", "a", "content-length", fmt.Sprint(len(body)))
			if _, err := f.Write(frame(http2.Headers, http2.FlagEndHeaders, id, head)); err != nil {
				t.Fatal(err)
			}
		}
		if sent := f.send(id, body, len(body)); sent != len(body) || f.most < want {
			t.Fatalf("stream %d: %d bytes went, at most %d in a round trip", id, sent, f.most)
		}
		if _, err := f.Write(frame(http2.Data, http2.FlagEndStream, id, nil)); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(enginetest.TestTimeout); !f.ended && time.Now().Before(end); time.Sleep(time.Millisecond) {
			_, _ = f.Write(f.processFrames())
		}
		if string(f.answer) != fmt.Sprint(len(body)) {
			t.Fatalf("stream %d: the backend got %q bytes", id, f.answer)
		}
		if used := e.growth.Used(); used < 0 || used > maxWindowSize-windowConn+largeBodyCost {
			t.Errorf("stream %d: windows have grown by %d, want at most %d", id, used, maxWindowSize-windowConn)
		}
	}
	f.Close()
	wantGrowthReleased(t, e)
}
