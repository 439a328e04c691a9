//go:build linux

package engine

import (
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/stats"
)

func getFrame(id uint32) []byte {
	return frame(http2.Headers, http2.FlagEndHeaders|http2.FlagEndStream, id, literal(":method", "GET", ":scheme", "http", ":path", "/", ":authority", "a"))
}

func cancelFrame(id uint32) []byte {
	return frame(http2.ResetStream, 0, id, binary.BigEndian.AppendUint32(nil, uint32(http2.Cancel)))
}

// paddingFrame returns a DATA frame that has only padding.
func paddingFrame(id uint32) []byte {
	return frame(http2.Data, http2.FlagPadded, id, append([]byte{maxPadding - 1}, make([]byte, maxPadding-1)...))
}

func mustWrite(t *testing.T, c net.Conn, b []byte) {
	t.Helper()
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
}

// subscriptionBackend starts an HTTP/2 backend whose responses begin immediately and never end, and returns its address.
func subscriptionBackend(t *testing.T) string {
	t.Helper()
	addr, _ := scriptedBackend(t, func(id uint32) []byte {
		return frame(http2.Headers, http2.FlagEndHeaders, id, literal(":status", "200"))
	}, whole)
	return addr
}

// A client may cancel any number of subscriptions after their responses have begun.
func TestStream_cancelAfterResponse(t *testing.T) {
	t.Parallel()
	url, p := startProxyWith(t, DefaultLimits(), "h2c", "", subscriptionBackend(t))
	c := startRequest(t, url, "GET", "/", http2.FlagEndStream)
	awaitFrame(t, c, http2.Headers)
	const batch = 80
	for id := uint32(3); id < 2*5*resetsBurst; {
		var requests, cancels []byte
		for range batch {
			requests, cancels = append(requests, getFrame(id)...), append(cancels, cancelFrame(id)...)
			id += 2
		}
		mustWrite(t, c, requests)
		for range batch {
			awaitFrame(t, c, http2.Headers)
		}
		mustWrite(t, c, cancels)
	}
	if n := p.Stats().Total().Snapshot().Errors[stats.HTTP2Flood.String()]; n != 0 {
		t.Errorf("%d floods were counted", n)
	}
}

// With a raised stream limit, a client may open that many streams, and cancel all of them before any response.
func TestStream_raisedLimit(t *testing.T) {
	t.Parallel()
	lim := DefaultLimits()
	lim.Streams = 5 * resetsBurst
	addr, _ := scriptedBackend(t, func(uint32) []byte { return nil }, whole)
	url, p := startProxyWith(t, lim, "h2c", "", addr)
	c := startRequest(t, url, "GET", "/", http2.FlagEndStream)
	var requests, cancels []byte
	for id := uint32(3); id < uint32(2*lim.Streams); id += 2 {
		requests, cancels = append(requests, getFrame(id)...), append(cancels, cancelFrame(id)...)
	}
	for _, step := range []struct {
		frames []byte
		active int
	}{{requests, lim.Streams}, {cancels, 1}} {
		mustWrite(t, c, append(step.frames, frame(http2.Ping, 0, 0, make([]byte, 8))...))
		awaitFrame(t, c, http2.Ping)
		if n := p.Stats().Total().Active(); int(n) != step.active {
			t.Fatalf("%d requests are active, want %d", n, step.active)
		}
	}
}

// awaitStreamCredit reads until the peer sends a WINDOW_UPDATE for a stream.
func awaitStreamCredit(t *testing.T, c net.Conn) {
	t.Helper()
	for {
		if f, _ := awaitFrame(t, c, http2.WindowUpdate); f.Stream != 0 {
			return
		}
	}
}

func TestStream_creditsPadding(t *testing.T) {
	t.Parallel()
	url, _ := startProxyWith(t, DefaultLimits(), "h2c", "", subscriptionBackend(t))
	c := startRequest(t, url, "POST", "/", 0)
	awaitFrame(t, c, http2.Headers) // wait until the request is forwarded, because earlier padding is handled differently
	for range windowStream / maxPadding {
		mustWrite(t, c, paddingFrame(1))
	}
	awaitStreamCredit(t, c)
}

func TestH2Backend_creditsPadding(t *testing.T) {
	t.Parallel()
	backend := enginetest.Accepting(t, func(c net.Conn) {
		_ = c.SetDeadline(time.Now().Add(enginetest.TestTimeout))
		if _, err := io.CopyN(io.Discard, c, int64(len(http2.Preface))); err != nil {
			return
		}
		mustWrite(t, c, http2.AppendSettings(nil))
		f, _ := awaitFrame(t, c, http2.Headers)
		mustWrite(t, c, frame(http2.Headers, http2.FlagEndHeaders, f.Stream, literal(":status", "200")))
		for range windowResponse / maxPadding {
			mustWrite(t, c, paddingFrame(f.Stream))
		}
		awaitStreamCredit(t, c)
		mustWrite(t, c, frame(http2.Data, http2.FlagEndStream, f.Stream, []byte("hello")))
		_, _ = io.Copy(io.Discard, c)
	})
	url, _ := startProxyWith(t, DefaultLimits(), "h2c", "", backend.Addr().String())
	resp, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); string(body) != "hello" {
		t.Errorf("body = %q, %v; want hello", body, err)
	}
}
