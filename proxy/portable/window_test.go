package portable_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/state"
)

// A client's windows grow amid its uploads, which arrive whole; with its connection the growth is gone.
func TestWindow_growsAmidUploads(t *testing.T) {
	t.Parallel()
	body := make([]byte, 12<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(body)
	for _, protocol := range []string{"h2", "h2c"} {
		b := simple(t, func(w http.ResponseWriter, r *http.Request) {
			sum := sha256.New()
			io.Copy(sum, r.Body)
			fmt.Fprintf(w, "%x %s", sum.Sum(nil), r.Header.Get("X-Forwarded-Proto"))
		})
		client, url, scheme := b.client(protocol), b.url("/"), "http"
		if protocol == "h2" {
			url, scheme = b.tlsURL("/"), "https"
		}
		client.Transport.(*http.Transport).DialContext = dialFar
		for range 2 {
			resp, err := client.Post(url, "", bytes.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if want := fmt.Sprintf("%x %s", sha256.Sum256(body), scheme); string(got) != want {
				t.Errorf("%s: the backend got %q, want %q", protocol, got, want)
			}
		}
		if used := b.proxy.Set().Growth().Used(); used < 7<<20 || used > 8<<20 {
			t.Errorf("%s: windows have grown by %d, want up to 8 MiB", protocol, used)
		}
		eventually(t, "the growth is given back", func() bool {
			client.CloseIdleConnections()
			return b.proxy.Set().Growth().Used() == 0
		})
	}
}

// The window of a far backend's answer grows in each way that a pool comes to speak HTTP/2, and is given back with the answer.
func TestWindow_growsAmidAnswers(t *testing.T) {
	t.Parallel()
	body := make([]byte, 24<<20)
	_, _ = rand.NewChaCha8([32]byte{2}).Read(body)
	for _, protocol := range []string{"h2c", "h2", "auto"} {
		b := newBed(t)
		growth := b.proxy.Set().Growth()
		var grown, conns atomic.Int64
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Write(body)
			grown.Store(int64(growth.Used()))
		}))
		s.Listener, s.EnableHTTP2, s.Config.Protocols = farListener{s.Listener, &conns}, true, new(http.Protocols)
		s.Config.Protocols.SetHTTP2(true)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		if protocol == "h2c" {
			s.Start()
		} else {
			s.StartTLS()
		}
		t.Cleanup(s.Close)
		b.Put(state.KindPool, fmt.Sprintf(`{"id":"p","protocol":%q,"tls":{"skip_verify":true}}`, protocol))
		b.backend("a", s.URL, "p").route(`{"id":"r","backend_pool":"p"}`).apply()
		for range 2 {
			if _, got := b.get("/"); got != string(body) {
				t.Errorf("%s: %d bytes came that are not the %d that were sent", protocol, len(got), len(body))
			}
			if n := grown.Load(); n <= 0 || n > http2.MaxGrown-http2.AnswerWindow {
				t.Errorf("%s: the window has grown by %d, want up to 8 MiB", protocol, n)
			}
			eventually(t, "the growth is given back", func() bool { return growth.Used() == 0 })
		}
		if n := conns.Load(); n != 1 {
			t.Errorf("%s: %d connections, want 1", protocol, n)
		}
	}
}

// net/http would take these bytes: its windows are larger than those that the client was told of.
func TestWindow_exceeded(t *testing.T) {
	t.Parallel()
	b := simple(t, func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
	c, err := net.Dial("tcp", b.addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(patience))
	out := http2.AppendSettings([]byte(http2.Preface))
	out = append(http2.AppendFrameHeader(out, http2.FrameHeader{Length: 6, Type: http2.Headers, Flags: http2.FlagEndHeaders, Stream: 1}), "\x83\x86\x84\x01\x01h"...) // POST http://h/
	out = append(http2.AppendFrameHeader(out, http2.FrameHeader{Length: 1, Stream: 1}), 0)
	c.Write(http2.AppendFrameHeader(out, http2.FrameHeader{Length: 1 << 20, Stream: 1}))
	got, err := io.ReadAll(c)
	if want := http2.AppendGoAway(nil, 1, http2.FlowControlError); !bytes.Contains(got, want) {
		t.Errorf("got %x and %v, want %x in it", got, err, want)
	}
}

// dialFar makes a connection whose client seems to be far away.
func dialFar(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	return &farConn{Conn: c}, err
}

// farListener counts connections whose server seems to be far away.
type farListener struct {
	net.Listener
	conns *atomic.Int64
}

func (l farListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.conns.Add(1)
	return &farConn{Conn: c}, nil
}

// farConn delays its first reads, among them that of the peer's SETTINGS.
type farConn struct {
	net.Conn
	reads int
}

func (c *farConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.reads++; c.reads <= 8 {
		<-time.After(30 * time.Millisecond)
	}
	return n, err
}
