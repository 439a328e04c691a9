//go:build linux

package engine

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/http2"
)

// keepAliveClient is an HTTP/1.1 client with one connection.
type keepAliveClient struct {
	t *testing.T
	net.Conn
	r *bufio.Reader
}

func dialKeepAlive(t *testing.T, addr net.Addr) keepAliveClient {
	t.Helper()
	c, err := net.Dial("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(enginetest.TestTimeout))
	return keepAliveClient{t, c, bufio.NewReader(c)}
}

// get sends a request and reports whether the response closes the connection.
func (c keepAliveClient) get() (closes bool) {
	c.t.Helper()
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		c.t.Fatal(err)
	}
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		c.t.Fatal(err)
	}
	return resp.Close
}

// awaitFrame reads until a frame of the given type arrives, and returns its header and payload.
func awaitFrame(t *testing.T, c net.Conn, typ http2.Type) (http2.FrameHeader, []byte) {
	t.Helper()
	for b := make([]byte, http2.DefaultFrame); ; {
		if _, err := io.ReadFull(c, b[:http2.HeaderSize]); err != nil {
			t.Fatalf("waiting for a frame of type %d: %v", typ, err)
		}
		f := http2.ParseFrameHeader(b)
		if _, err := io.ReadFull(c, b[:f.Length]); err != nil {
			t.Fatal(err)
		}
		if f.Type == typ {
			return f, b[:f.Length]
		}
	}
}

// onBothBackEnds runs a test with an engine that listens on two addresses, for each socket back end.
func onBothBackEnds(t *testing.T, test func(*testing.T, *Engine)) {
	for _, name := range []string{"epoll", "portable"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			backend := enginetest.Accepting(t, replying(smallResponse)).Addr().String()
			test(t, startOn(t, proxyOf(t, viewWithBackends(t, "http1", "", backend)), func(c *Config) {
				c.Addrs, c.Portable = []string{"127.0.0.1:0", "127.0.0.2:0"}, name == "portable"
				c.Limits.IdleTimeout = time.Hour
			}))
		})
	}
}

func TestEngine_drainAddr(t *testing.T) {
	t.Parallel()
	onBothBackEnds(t, func(t *testing.T, e *Engine) {
		staying, moving, address := e.Addrs()[0], e.Addrs()[1], netip.MustParseAddr("127.0.0.2")
		other, busy, idle := dialKeepAlive(t, staying), dialKeepAlive(t, moving), dialKeepAlive(t, moving)
		other.get()
		busy.get()
		idle.get()
		h2 := startRequest(t, "http://"+moving.String(), "GET", "/", http2.FlagEndStream)
		readStatus(t, h2)

		e.DrainAddr(address, time.Hour, time.Hour)
		awaitFrame(t, h2, http2.GoAway)
		if !busy.get() {
			t.Error("a connection to the draining address was not asked to close")
		}
		e.DrainAddr(address, time.Millisecond, time.Hour)
		if _, err := idle.r.ReadByte(); err != io.EOF {
			t.Errorf("read on an idle connection: %v, want EOF", err)
		}
		if other.get() {
			t.Error("a connection to another address was asked to close")
		}

		e.UndrainAddr(address)
		e.ExpectsRequests() // called only to wait until the event loop has processed UndrainAddr
		if dialKeepAlive(t, moving).get() {
			t.Error("a connection was asked to close after the address returned")
		}
	})
}

func TestEngine_drainAddrResetsRequests(t *testing.T) {
	t.Parallel()
	onBothBackEnds(t, func(t *testing.T, e *Engine) {
		other, upload := dialKeepAlive(t, e.Addrs()[0]), dialKeepAlive(t, e.Addrs()[1])
		other.get()
		// The response to the first request shows that the engine has read the start of the second.
		if _, err := io.WriteString(upload, "GET / HTTP/1.1\r\nHost: a\r\n\r\nPOST / HTTP/1.1\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := upload.r.Peek(1); err != nil {
			t.Fatal(err)
		}
		h2 := startRequest(t, "http://"+e.Addrs()[1].String(), "POST", "/", 0)
		readStatus(t, h2)

		e.DrainAddr(netip.MustParseAddr("127.0.0.2"), 0, 0)
		for name, c := range map[string]net.Conn{"HTTP/1.1": upload, "HTTP/2": h2} {
			if _, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("read on the %s connection: %v, want a reset", name, err)
			}
		}
		if other.get() {
			t.Error("a connection to another address was asked to close")
		}
	})
}

func TestEngine_drainAddrClosesHTTP3(t *testing.T) {
	t.Parallel()
	enginetest.H3AddressDrain(t, newH3Engine)
}

func TestEngine_beginHandOver(t *testing.T) {
	t.Parallel()
	onBothBackEnds(t, func(t *testing.T, e *Engine) {
		c := dialKeepAlive(t, e.Addrs()[0])
		c.get()
		e.BeginHandOver()
		if !e.ExpectsRequests() {
			t.Error("ExpectsRequests() = false with an idle connection")
		}
		if !c.get() {
			t.Error("the connection was not asked to close")
		}
		if e.ExpectsRequests() {
			t.Error("ExpectsRequests() = true after the last response")
		}
	})
}

func TestEngine_closeHandlerClients(t *testing.T) {
	t.Parallel()
	onBothBackEnds(t, func(t *testing.T, e *Engine) {
		web, mounted := dialKeepAlive(t, e.Addrs()[0]), dialKeepAlive(t, e.Addrs()[0])
		web.get()
		e.cfg.Proxy.Handle("none", http.NotFoundHandler())
		mounted.get()
		e.CloseHandlerClients()
		if _, err := mounted.r.ReadByte(); err != io.EOF {
			t.Errorf("read on the handler's connection: %v, want EOF", err)
		}
		web.get()
	})
}

// The engine discards the body of a rejected upload, because some clients read the response only after they have sent
// the whole body.
func TestEngine_discardsRejectedUpload(t *testing.T) {
	t.Parallel()
	const size = 20_000_000
	url, _ := startProxyWith(t, DefaultLimits(), "http1", `,"access":{"deny":["127.0.0.0/8"]}`, "127.0.0.1:1")
	c := dialKeepAlive(t, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(strings.TrimPrefix(url, "http://"))))
	if _, err := c.Write(append([]byte("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 20000000\r\n\r\n"), make([]byte, size)...)); err != nil {
		t.Fatal(err)
	}
	if line, err := c.r.ReadString('\n'); !strings.HasPrefix(line, "HTTP/1.1 403") {
		t.Errorf("status line = %q, %v; want 403", line, err)
	}
}
