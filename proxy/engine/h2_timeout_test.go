//go:build linux

package engine

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/interop"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"

	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/stats"
)

// shortTimeouts returns limits with timeouts short enough for a test to reach.
func shortTimeouts() Limits {
	lim := DefaultLimits()
	lim.HeadTimeout, lim.PingAfter, lim.PingWait = 400*time.Millisecond, 100*time.Millisecond, time.Second
	return lim
}

// crawl writes b slowly, 109 bytes every 20 ms, which is the size of a DATA frame with a 100-byte payload. The first
// write is shorter, so that no write ends at a frame boundary.
func crawl(c net.Conn, b []byte) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for n := 50; len(b) > 0; n = 109 {
		n = min(n, len(b))
		if _, err := c.Write(b[:n]); err != nil {
			return
		}
		b = b[n:]
		<-tick.C
	}
}

// slowBodies builds 6,000-byte bodies, which the crawl helper needs more than a second to send.
var slowBodies = map[string]func(id uint32) []byte{
	"many frames": func(id uint32) []byte {
		return append([]byte(strings.Repeat(string(frame(http2.Data, 0, id, make([]byte, 100))), 60)), frame(http2.Data, http2.FlagEndStream, id, nil)...)
	},
	"one frame": func(id uint32) []byte { return frame(http2.Data, http2.FlagEndStream, id, make([]byte, 6000)) },
}

// TestStream_slowBody checks that the head timeout does not apply to a slow request body, even if reads always end
// within a frame.
func TestStream_slowBody(t *testing.T) {
	t.Parallel()
	b := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n, err := io.Copy(io.Discard, r.Body); n != 6000 || err != nil {
			w.WriteHeader(http.StatusTeapot)
		}
	}))
	t.Cleanup(b.Close)
	for name, body := range slowBodies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, _ := startProxyWith(t, shortTimeouts(), "http1", "", b.Listener.Addr().String())
			c := startRequest(t, url, "POST", "/", 0)
			go crawl(c, body(1))
			if status, _ := readStatus(t, c); status != "200" {
				t.Errorf("status = %q, want 200", status)
			}
		})
	}
}

// TestH2Backend_slowBody checks that the head timeout does not apply to a slow response body.
func TestH2Backend_slowBody(t *testing.T) {
	t.Parallel()
	for name, body := range slowBodies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr, _ := scriptedBackend(t, func(id uint32) []byte {
				return append(frame(http2.Headers, http2.FlagEndHeaders, id, literal(":status", "200")), body(id)...)
			}, crawling)
			url, _ := startProxyWith(t, shortTimeouts(), "h2c", "", addr)
			resp, err := http.Get(url)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if n, err := io.Copy(io.Discard, resp.Body); n != 6000 || err != nil {
				t.Errorf("read %d bytes, %v; want 6000", n, err)
			}
		})
	}
}

// slowHandler simulates a slow backend. Depending on the path, it responds after the PING timeout, never responds, or
// trickles data.
func slowHandler(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/late":
		time.Sleep(1500 * time.Millisecond)
	case "/never":
		<-r.Context().Done()
	case "/events":
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for r.Context().Err() == nil {
			_, _ = io.WriteString(w, "event\n")
			_ = http.NewResponseController(w).Flush()
			<-tick.C
		}
	}
}

// TestStream_ping checks that a waiting client stays connected if it acknowledges PINGs, and is disconnected otherwise.
func TestStream_ping(t *testing.T) {
	t.Parallel()
	b := httptest.NewServer(http.HandlerFunc(slowHandler))
	t.Cleanup(b.Close)
	url, p := startProxyWith(t, shortTimeouts(), "http1", "", b.Listener.Addr().String())
	tr := &http.Transport{Protocols: new(http.Protocols)}
	tr.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(tr.CloseIdleConnections)
	resp, err := (&http.Client{Transport: tr}).Get(url + "/late")
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("a client that answers PINGs got %d, want 200", resp.StatusCode)
	}
	for _, path := range []string{"/never", "/events"} {
		c := startRequest(t, url, "GET", path, http2.FlagEndStream)
		if _, pings := readStatus(t, c); pings != 1 {
			t.Errorf("%s: %d PINGs came before the connection's end, want 1", path, pings)
		}
	}
	for end := time.Now().Add(enginetest.TestTimeout); p.Stats().Total().Active() > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("requests of disconnected clients are still in flight")
		}
	}
	if n := p.Stats().Total().Snapshot().Errors[stats.ClientGone.String()]; n != 2 {
		t.Errorf("%d clients are counted as disconnected, want 2", n)
	}
}

func TestStream_pausedUploadWithResponse(t *testing.T) {
	t.Parallel()
	lim := shortTimeouts() // the backend gets PINGs too, and needs time to acknowledge them on a busy machine
	outlasted := make(chan bool, 1)
	b := h2cServer(t, 1, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		time.Sleep(3 * lim.PingWait)
		outlasted <- r.Context().Err() == nil
	})
	url, _ := startProxyWith(t, lim, "h2c", "", b.Listener.Addr().String())
	defer startRequest(t, url, "PUT", "/", 0).Close()
	if !<-outlasted {
		t.Error("an unacknowledged PING ended the upload")
	}
}

// TestStream_pausedUpload checks that the body timeout decides about a client that acknowledges no PING during an upload.
func TestStream_pausedUpload(t *testing.T) {
	t.Parallel()
	b := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	t.Cleanup(b.Close)
	lim := DefaultLimits()
	lim.PingAfter, lim.PingWait = 50*time.Millisecond, 50*time.Millisecond
	url, _ := startProxyWith(t, lim, "http1", `,"timeouts":{"body":"1s"}`, b.Listener.Addr().String())
	if status, _ := readStatus(t, startRequest(t, url, "PUT", "/", 0)); status != "408" {
		t.Errorf("status = %q, want 408", status)
	}
}

// TestH2Backend_ping checks that a slow backend is waited for if it acknowledges PINGs, and is abandoned otherwise, even
// during an upload.
func TestH2Backend_ping(t *testing.T) {
	t.Parallel()
	b := h2cServer(t, 100, slowHandler)
	silent, _ := scriptedBackend(t, func(uint32) []byte { return nil }, whole)
	in, out := io.Pipe()
	go func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for range tick.C {
			if _, err := out.Write([]byte("x")); err != nil {
				return
			}
		}
	}()
	defer in.Close()
	for _, tc := range []struct {
		name, addr string
		body       io.Reader
		want       int
	}{
		{"answers PINGs", b.Listener.Addr().String(), nil, 200},
		{"silent", silent, nil, 502},
		{"silent as it is sent a body", silent, in, 502},
	} {
		url, _ := startProxyWith(t, shortTimeouts(), "h2c", "", tc.addr)
		resp, err := (&http.Client{Timeout: enginetest.TestTimeout}).Post(url+"/late", "text/plain", tc.body)
		if err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		resp.Body.Close()
		if resp.StatusCode != tc.want {
			t.Errorf("%s: status = %d, want %d", tc.name, resp.StatusCode, tc.want)
		}
	}
}

// TestH2Backend_pingUnderRequests checks that the connection to a dead backend is closed even though new requests keep using
// it and timing out.
func TestH2Backend_pingUnderRequests(t *testing.T) {
	t.Parallel()
	var conns atomic.Int64
	addr, _ := scriptedBackend(t, func(id uint32) []byte {
		if id == 1 {
			conns.Add(1)
		}
		return nil
	}, whole)
	url, _ := startProxyWith(t, shortTimeouts(), "h2c", `,"timeouts":{"first_byte":"50ms"}`, addr)
	for end := time.Now().Add(enginetest.TestTimeout); conns.Load() < 2; {
		if time.Now().After(end) {
			t.Fatal("the connection to a backend that ignores PINGs is never closed")
		}
		resp, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
}

// TestH2Backend_pingRest checks that a long-silent gRPC call does not cause enough PINGs for the server to close the
// connection.
func TestH2Backend_pingRest(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	testgrpc.RegisterTestServiceServer(s, interop.NewTestServer())
	go func() { _ = s.Serve(ln) }()
	t.Cleanup(s.Stop)
	lim := shortTimeouts()
	lim.PingAfter = 20 * time.Millisecond
	url, _ := startProxyWith(t, lim, "h2c", "", ln.Addr().String())
	cc, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(url, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()
	call, err := testgrpc.NewTestServiceClient(cc).FullDuplexCall(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		if err := call.Send(&testgrpc.StreamingOutputCallRequest{ResponseParameters: []*testgrpc.ResponseParameters{{Size: 1}}}); err != nil {
			t.Fatal(err)
		}
		if _, err := call.Recv(); err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
		if i == 0 {
			time.Sleep(time.Second)
		}
	}
}

// TestStream_idle checks that a client's PINGs do not extend the idle timeout.
func TestStream_idle(t *testing.T) {
	t.Parallel()
	lim := shortTimeouts()
	lim.IdleTimeout = 300 * time.Millisecond
	url, _ := startProxyWith(t, lim, "http1", "", "127.0.0.1:1")
	c := startRequest(t, url, "GET", "/", http2.FlagEndStream)
	go func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for range tick.C {
			if _, err := c.Write(http2.AppendPing(nil, 0, [8]byte{})); err != nil {
				return
			}
		}
	}()
	if status, _ := readStatus(t, c); status != "502" {
		t.Errorf("status = %q, want 502", status)
	}
	if _, err := io.Copy(io.Discard, c); err != nil && strings.Contains(err.Error(), "timeout") {
		t.Error("PINGs keep a connection without requests open")
	}
}

// startRequest opens an HTTP/2 connection and sends request headers on stream 1.
func startRequest(t *testing.T, url, method, path string, flags uint8, fields ...string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(enginetest.TestTimeout))
	b := http2.AppendSettings([]byte(http2.Preface))
	b = append(b, frame(http2.Headers, flags|http2.FlagEndHeaders, 1, literal(append([]string{":method", method, ":scheme", "http", ":path", path, ":authority", "a"}, fields...)...))...)
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
	return c
}

// readStatus reads until stream 1 or the connection ends, without acknowledging anything. It returns the response status,
// if any, and the number of PINGs received.
func readStatus(t *testing.T, c net.Conn) (status string, pings int) {
	t.Helper()
	dec := hpack.NewDecoder(4096, nil)
	b := make([]byte, http2.DefaultFrame)
	for {
		if _, err := io.ReadFull(c, b[:http2.HeaderSize]); err != nil {
			if strings.Contains(err.Error(), "timeout") {
				t.Fatal("got neither a response nor a closed connection")
			}
			return status, pings
		}
		f := http2.ParseFrameHeader(b)
		if _, err := io.ReadFull(c, b[:f.Length]); err != nil {
			return status, pings
		}
		switch {
		case f.Type == http2.Ping && f.Flags&http2.FlagAck == 0:
			pings++
		case f.Type == http2.Headers:
			fields, err := dec.DecodeFull(b[:f.Length])
			if err != nil || len(fields) == 0 {
				t.Fatalf("the head's fields are %v, %v", fields, err)
			}
			status = fields[0].Value
		}
		if f.Stream == 1 && (f.Type == http2.ResetStream || f.Type <= http2.Headers && f.Flags&http2.FlagEndStream != 0) {
			return status, pings
		}
	}
}
