//go:build linux

package engine

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// panickingLog is an access log with a bug.
type panickingLog struct{}

func (panickingLog) Wants(int) bool { return true }

func (panickingLog) Log(proxy.Entry) { panic("bug") }

// panickingAction is a route action with a bug at one path.
type panickingAction struct{}

func (panickingAction) Do(q *action.Request) *reply.Refusal {
	if q.Path == "/bug" {
		panic("bug")
	}
	return nil
}

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(enginetest.TestTimeout); !ok(); <-time.After(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting until", what)
		}
	}
}

func TestPanic_resetsOnlyItsHTTP2Stream(t *testing.T) {
	t.Parallel()
	v := viewtest.New(t).Put(state.KindRoute, `{"id":"r","match":{"path":"/"},"respond":{"status":200}}`)
	e := startOn(t, proxyOf(t, v, func(c *proxy.Config) {
		c.Actions = func(*state.RouteSpec) []action.Step { return []action.Step{{Name: "bug", Action: panickingAction{}}} }
	}))
	h2 := &http.Transport{Protocols: new(http.Protocols)}
	h2.Protocols.SetUnencryptedHTTP2(true)
	defer h2.CloseIdleConnections()
	conns := map[net.Conn]bool{}
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { conns[i.Conn] = true }})
	for _, path := range []string{"/", "/bug", "/"} {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+e.Addrs()[0].String()+path, nil)
		resp, err := h2.RoundTrip(req)
		if (err != nil) != (path == "/bug") {
			t.Fatalf("GET %s: %v", path, err)
		}
		if err == nil {
			resp.Body.Close()
		}
	}
	if len(conns) != 1 {
		t.Errorf("the client needed %d connections", len(conns))
	}
}

func TestPanic_releasesStreamsAndHandshakes(t *testing.T) {
	t.Parallel()
	for name, backEnd := range map[string]func(*Config){"epoll": func(*Config) {}, "portable": portable} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr, err := net.ResolveTCPAddr("tcp", testenv.Addr(t))
			if err != nil {
				t.Fatal(err)
			}
			backend := enginetest.Accepting(t, func(c net.Conn) { io.WriteString(c, "hello") })
			v := viewtest.New(t).Put(state.KindPool, `{"id":"p","health":{"type":"none"}}`).
				Put(state.KindBackend, fmt.Sprintf(`{"id":"b","pool":"p","address":%q}`, backend.Addr())).
				Put(state.KindStream, fmt.Sprintf(`{"id":"s","port":%d,"backend_pool":"p"}`, addr.Port))
			p := proxyOf(t, v, func(c *proxy.Config) { c.AccessLog = panickingLog{} })
			e := startOn(t, p, backEnd, func(c *Config) {
				c.Limits.Conns = 2 // a leaked connection would soon block the next client
				c.TLSAddrs, c.Certificate = []string{"127.0.0.1:0"}, func(*tls.ClientHelloInfo) (*tls.Certificate, error) { panic("bug") }
			})
			if err := e.OpenPort(ports.Socket{Addr: addrPortOf(addr), Protocol: ports.TCP}); err != nil {
				t.Fatal(err)
			}
			for range 5 {
				if _, err := tls.Dial("tcp", e.TLSAddrs()[0].String(), &tls.Config{ServerName: "a.example"}); err == nil {
					t.Fatal("the handshake succeeded")
				}
				c, err := net.Dial("tcp", addr.String())
				if err != nil {
					t.Fatal(err)
				}
				c.SetDeadline(time.Now().Add(enginetest.TestTimeout))
				got, err := io.ReadAll(c)
				if c.Close(); string(got) != "hello" {
					t.Fatalf("read %q, %v", got, err)
				}
				waitUntil(t, "nothing is in flight", func() bool { return p.Stats().Total().Active() == 0 && p.Set().InFlight("b") == 0 })
			}
		})
	}
}

func TestMonitor_reportsOnlyALoopThatIsStuck(t *testing.T) {
	t.Parallel()
	for name, backEnd := range map[string]func(*Config){"epoll": func(*Config) {}, "portable": portable} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := startOn(t, proxyOf(t, viewtest.New(t)), backEnd, func(c *Config) { c.Loops = 2 })
			m := e.Monitor()
			entered, release := make(chan struct{}), make(chan struct{})
			e.loops[0].post(func() { close(entered); <-release })
			<-entered
			if n := m.Check(); n != 0 {
				t.Errorf("%d loops are stalled at the first check", n)
			}
			waitUntil(t, "one loop is stalled, and the idle loop is not", func() bool { return m.Check() == 1 })
			close(release)
			waitUntil(t, "no loop is stalled", func() bool { return m.Check() == 0 })
		})
	}
}
