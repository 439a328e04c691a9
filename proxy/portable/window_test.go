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
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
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
		if used := b.engine.Growth().Used(); used < 7<<20 || used > 8<<20 {
			t.Errorf("%s: windows have grown by %d, want up to 8 MiB", protocol, used)
		}
		eventually(t, "the growth is given back", func() bool {
			client.CloseIdleConnections()
			return b.engine.Growth().Used() == 0
		})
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

// farConn delays its first reads, among them that of the server's SETTINGS.
type farConn struct {
	net.Conn
	reads int
}

func (c *farConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.reads++; c.reads <= 8 {
		<-time.After(10 * time.Millisecond)
	}
	return n, err
}
