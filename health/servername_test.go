package health

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

// A pool with tls.sni_from_host needs no server name for its health checks, which still verify the CA.
func TestBuildCheck_sniFromHost(t *testing.T) {
	ca, other := certtest.New(t, "backends"), certtest.New(t, "others")
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS, s.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{ca.Leaf("shop.example").TLS(t)}}, log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	for _, tc := range []struct {
		name string
		tls  state.BackendTLS
		ok   bool
	}{
		{"no name", state.BackendTLS{CA: ca.PEM(), SNIFromHost: true}, true},
		{"another CA", state.BackendTLS{CA: other.PEM(), SNIFromHost: true}, false},
		{"wrong server name", state.BackendTLS{CA: ca.PEM(), SNIFromHost: true, ServerName: "blog.example"}, false},
		{"without sni_from_host", state.BackendTLS{CA: ca.PEM()}, false},
	} {
		pool := &state.Pool{PoolSpec: state.PoolSpec{TLS: tc.tls, Health: state.HealthCheck{Type: state.CheckHTTP, Method: "GET", Path: "/"}}}
		backend := &state.Backend{BackendSpec: state.BackendSpec{Address: s.URL}}
		h := &Health{newCheck: newCheck}
		cfg := tlsOf(h.buildCheck(&target{backend: backend, plan: newPlan(pool, role{voter: true})}))
		conn, err := tls.Dial("tcp", s.Listener.Addr().String(), cfg)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != tc.ok {
			t.Errorf("%s: the handshake returned %v, want success = %t", tc.name, err, tc.ok)
		}
	}
}
