package enginetest

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// server starts a backend that speaks the given protocols and responds with the request's protocol. A nil secure means
// cleartext.
func server(t testing.TB, secure *tls.Config, speaks ...string) string {
	t.Helper()
	ln, err := net.Listen("tcp", testenv.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Protocols: new(http.Protocols), TLSConfig: secure.Clone(), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			c, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			_, _ = io.WriteString(c, upgraded("Sec-WebSocket-Key: "+r.Header.Get("Sec-WebSocket-Key"), "opened"))
			return
		}
		_, _ = io.WriteString(w, r.Proto)
	})}
	for _, p := range speaks {
		switch p {
		case "1":
			s.Protocols.SetHTTP1(true)
		case "2":
			s.Protocols.SetHTTP2(secure != nil)
			s.Protocols.SetUnencryptedHTTP2(secure == nil)
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		if secure != nil {
			_ = s.ServeTLS(ln, "", "")
			return
		}
		_ = s.Serve(ln)
	})
	t.Cleanup(func() {
		s.Close()
		wg.Wait()
	})
	if secure != nil {
		return "https://" + ln.Addr().String()
	}
	return "http://" + ln.Addr().String()
}

// testProtocols checks each value of a pool's protocol against each kind of backend.
func testProtocols(t *testing.T, mk New) {
	ca := certtest.New(t, "backends")
	cfg := func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{ca.Leaf("127.0.0.1").TLS(t)}} }
	clear1, clear2, clearBoth := server(t, nil, "1"), server(t, nil, "2"), server(t, nil, "1", "2")
	tls1, tlsBoth := server(t, cfg(), "1"), server(t, cfg(), "1", "2")
	w := newWorld(t, mk, "")
	for _, tc := range []struct{ protocol, addr, want string }{
		{"auto", clear1, "HTTP/1.1"},
		{"auto", clearBoth, "HTTP/1.1"},
		{"auto", tls1, "HTTP/1.1"},
		{"auto", tlsBoth, "HTTP/2.0"},
		{"http1", clearBoth, "HTTP/1.1"},
		{"http1", tlsBoth, "HTTP/1.1"},
		{"h2", tlsBoth, "HTTP/2.0"},
		{"h2", tls1, "502"},
		{"h2", clear2, "HTTP/2.0"},
		{"h2c", clear2, "HTTP/2.0"},
		{"h2c", clearBoth, "HTTP/2.0"},
		{"h2c", clear1, "502"},
		{"h2c", tlsBoth, "HTTP/2.0"},
	} {
		pool := fmt.Sprintf(`{"id":"web","algorithm":"round_robin","health":{"type":"none"},"protocol":%q,"tls":{"ca":%q}}`, tc.protocol, ca.PEM())
		w.put(state.KindPool, pool)
		w.put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":%q,"pool":"web"}`, tc.addr))
		for range 2 { // the second request reuses the connection
			resp, body := w.dial().send(get).answer("GET")
			if got := fmt.Sprint(resp.StatusCode); got != tc.want && body != tc.want {
				t.Errorf("%s with %s = %s %q, want %s", tc.protocol, tc.addr, got, body, tc.want)
			}
		}
		c := w.dial().send(handshake) // WebSockets need HTTP/1.1 to the backend
		if tc.protocol != "auto" && tc.want != "HTTP/1.1" {
			_, body := c.answer("GET")
			if tc.want != "502" && body != tc.want && !strings.Contains(body, "no_websocket") { // HTTP/2 clients get the no_websocket error instead
				t.Errorf("WebSocket by %s with %s = %q, want an answer to a GET", tc.protocol, tc.addr, body)
			}
			continue
		}
		c.want(101, "")
		if got, _ := c.rest(); got != "opened" {
			t.Errorf("WebSocket at %s says %q", tc.addr, got)
		}
	}
}

// testNotTaken has a backend report every request as unprocessed. The request is retried once on the same backend, and
// then on another backend.
func testNotTaken(t *testing.T, mk New) {
	for name, refuse := range map[string]func(f *frames, id uint32){
		"away":    func(f *frames, _ uint32) { _ = f.fr.WriteGoAway(0, http2.ErrCodeNo, nil) },
		"refused": func(f *frames, id uint32) { _ = f.fr.WriteRSTStream(id, http2.ErrCodeRefusedStream) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var asked atomic.Int64
			w := newWorld(t, mk, "")
			w.put(state.KindPool, `{"id":"web","algorithm":"round_robin","health":{"type":"none"},"protocol":"h2c"}`)
			w.put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":"http://%s","pool":"web"}`, hostileBackend(t, func(f *frames, id uint32) {
				asked.Add(1)
				refuse(f, id)
			})))
			wantCode(t, w.dial().send(get), http.StatusBadGateway, "backend_reset")
			if n := asked.Load(); n != 2 {
				t.Errorf("the backend was asked %d times, want 2", n)
			}
			w.put(state.KindBackend, fmt.Sprintf(`{"id":"b1","address":%q,"pool":"web"}`, server(t, nil, "2")))
			for range 2 { // with round robin, each backend is tried first once
				w.dial().send(get).want(http.StatusOK, "HTTP/2.0")
			}
			if n := asked.Load(); n != 4 {
				t.Errorf("the backend was asked %d times for three requests, want 4", n)
			}
		})
	}
}

// testNotTakenBody has a backend abort non-idempotent requests. If it reports them as unprocessed, the other backend
// receives them with their whole bodies.
func testNotTakenBody(t *testing.T, mk New) {
	for name, tc := range map[string]struct {
		end    func(f *frames, id uint32)
		asked  int64
		served int
	}{
		"away":    {func(f *frames, _ uint32) { _ = f.fr.WriteGoAway(0, http2.ErrCodeNo, nil) }, 2, 2},
		"refused": {func(f *frames, id uint32) { _ = f.fr.WriteRSTStream(id, http2.ErrCodeRefusedStream) }, 2, 2},
		"reset":   {func(f *frames, id uint32) { _ = f.fr.WriteRSTStream(id, http2.ErrCodeInternal) }, 1, 1},
		"lost":    {func(f *frames, _ uint32) { f.Close() }, 1, 1},
	} {
		for framing, request := range map[string][2]string{
			"length": {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nabc", "def"},
			"chunks": {"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n", "3\r\ndef\r\n0\r\n\r\n"},
		} {
			t.Run(name+"/"+framing, func(t *testing.T) {
				t.Parallel()
				var asked atomic.Int64
				served := 0
				w := newWorld(t, mk, "")
				w.put(state.KindPool, `{"id":"web","algorithm":"round_robin","health":{"type":"none"},"protocol":"h2c"}`)
				w.put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":"http://%s","pool":"web"}`, hostileBackend(t, func(f *frames, id uint32) {
					asked.Add(1)
					tc.end(f, id)
				})))
				w.put(state.KindBackend, fmt.Sprintf(`{"id":"b1","address":"http://%s","pool":"web"}`, gateway(t, httpBackend(t, echo), false)))
				for range 2 { // with round robin, each backend is tried first once
					if resp, body := w.dial().send(request[0]).send(request[1]).answer("POST"); resp.StatusCode == http.StatusOK && body == "abcdef" {
						served++
					}
				}
				if n := asked.Load(); n != tc.asked || served != tc.served {
					t.Errorf("the backend was asked %d times, and %d requests of 2 were served; want %d and %d", n, served, tc.asked, tc.served)
				}
			})
		}
	}
}

// testBackendTLS checks verification of backend certificates and the use of a client certificate.
func testBackendTLS(t *testing.T, mk New) {
	ca, other := certtest.New(t, "backends"), certtest.New(t, "others")
	shown := ca.Leaf("lb.example").TLS(t)
	w := newConfigured(t, mk, func(c *proxy.Config) {
		c.Upstream.ClientCertificate = func(id string) (*tls.Certificate, error) {
			if id != "lb" {
				return nil, errors.New("no such certificate")
			}
			return &shown, nil
		}
	}, "")
	for _, id := range []string{"lb", "gone"} { // the private key is a placeholder that this test never decrypts
		w.put(state.KindCertificate, fmt.Sprintf(`{"id":%q,"certificate":%q,"private_key":"lb1.0000000a.EEEE"}`, id, ca.PEM()))
	}
	asking := &tls.Config{Certificates: []tls.Certificate{ca.Leaf("127.0.0.1").TLS(t)}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool()}
	plain := &tls.Config{Certificates: []tls.Certificate{ca.Leaf("web.example").TLS(t)}}
	for _, protocol := range []string{"http1", "h2"} {
		addr, wants := server(t, plain, "1", "2"), server(t, asking, "1", "2")
		for _, tc := range []struct {
			addr, tls string
			want      int
		}{
			{addr, fmt.Sprintf(`"ca":%q,"server_name":"web.example"`, ca.PEM()), 200},
			{addr, fmt.Sprintf(`"ca":%q`, ca.PEM()), 502},
			{addr, fmt.Sprintf(`"ca":%q,"server_name":"web.example"`, other.PEM()), 502},
			{addr, `"server_name":"web.example"`, 502},
			{addr, `"skip_verify":true`, 200},
			{strings.Replace(wants, "127.0.0.1", "localhost", 1), `"server_name":"127.0.0.1",` + fmt.Sprintf(`"ca":%q,"client_certificate":"lb"`, ca.PEM()), 200},
			{wants, fmt.Sprintf(`"ca":%q,"client_certificate":"gone"`, ca.PEM()), 502},
			{wants, fmt.Sprintf(`"ca":%q`, ca.PEM()), 502},
		} {
			w.put(state.KindPool, fmt.Sprintf(`{"id":"web","algorithm":"round_robin","health":{"type":"none"},"protocol":%q,"tls":{%s}}`, protocol, tc.tls))
			w.put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":%q,"pool":"web"}`, tc.addr))
			if resp, body := w.dial().send(get).answer("GET"); resp.StatusCode != tc.want {
				t.Errorf("%s with %.60s = %d %s, want %d", protocol, tc.tls, resp.StatusCode, body, tc.want)
			}
		}
	}
}
