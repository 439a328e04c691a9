package enginetest

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

// testServerNameFromHost checks that each request is sent on a backend connection that was opened for its host, and
// that a host without a certificate does not count as a backend failure.
func testServerNameFromHost(t *testing.T, mk New) {
	ca := certtest.New(t, "backends")
	for _, protocol := range []string{"http1", "h2", "auto"} {
		t.Run(protocol, func(t *testing.T) {
			var opened, closed atomic.Int64
			var mirrored sync.Map // the server name of each mirrored request, by host
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get(proxy.HeaderMirror) != "" {
					mirrored.Store(r.Host, r.TLS.ServerName)
				}
				fmt.Fprint(w, r.TLS.ServerName)
			}))
			s.EnableHTTP2, s.Config.ErrorLog = protocol != "http1", log.New(io.Discard, "", 0)
			s.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Leaf("*.example").TLS(t)}}
			s.Config.ConnState = func(_ net.Conn, to http.ConnState) {
				switch to {
				case http.StateNew:
					opened.Add(1)
				case http.StateClosed:
					closed.Add(1)
				}
			}
			s.StartTLS()
			t.Cleanup(s.Close)
			w := newConfigured(t, mk, func(c *proxy.Config) {
				c.Upstream.Observe = func(id string, o upstream.Outcome) { t.Errorf("backend %s is blamed for %v", id, o.Err) }
			}, "")
			if w.views.by != nil {
				t.Skip("a gateway is between the engine and the backend")
			}
			w.pool(fmt.Sprintf(`,"protocol":%q,"tls":{"ca":%q,"server_name":"default.example","sni_from_host":true}`, protocol, ca.PEM()))
			w.put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":%q,"pool":"web"}`, s.URL))
			w.put(state.KindRoute, `{"id":"fixed","match":{"path":"/fixed"},"backend_pool":"web","rewrite":{"host":"b.example"}}`)
			c := w.dial()
			for range 3 {
				for host, want := range map[string]string{"a.example": "a.example", "B.example.:8443": "b.example", "10.0.0.1": "default.example"} {
					c.send("GET / HTTP/1.1\r\nHost: "+host+"\r\n\r\n").want(200, want)
				}
				c.send("GET /fixed HTTP/1.1\r\nHost: a.example\r\n\r\n").want(200, "b.example")
			}
			if n := opened.Load(); w.direct() && n != 3 {
				t.Errorf("the backend got %d connections for 3 names", n)
			}
			c.send("GET / HTTP/1.1\r\nHost: unknown.test\r\n\r\n").want(502, "*")
			w.put(state.KindRoute, `{"id":"copy","match":{"path":"/copy"},"backend_pool":"web","mirror":{"pool":"web"}}`)
			for _, host := range []string{"a.example", "b.example"} {
				c.send("GET /copy HTTP/1.1\r\nHost: "+host+"\r\n\r\n").want(200, host)
				eventually(t, "the mirrored request has the server name "+host, func() bool { name, _ := mirrored.Load(host); return name == host })
			}
			if protocol != "h2" || !w.direct() || testing.Short() {
				return
			}
			for i := range 300 {
				c.send(fmt.Sprintf("GET / HTTP/1.1\r\nHost: n%d.example\r\n\r\n", i)).want(200, "*")
			}
			eventually(t, "the engine closes the oldest idle connections", func() bool { return opened.Load()-closed.Load() < 270 })
		})
	}
}
