package enginetest

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

func trustLoopback(c *proxy.Config) {
	c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
}

// testFrontendHTTPS checks that a frontend redirects HTTP before routing and authentication, and that only HTTPS responses
// have the HSTS header. A trusted proxy reports the scheme.
func testFrontendHTTPS(t *testing.T, mk New) {
	b := rawBackend(t, fixed("HTTP/1.1 200 OK\r\nStrict-Transport-Security: max-age=1\r\nContent-Length: 0\r\n\r\n"))
	w := newConfigured(t, mk, trustLoopback, `,"match":{"path":"/app"}`, b.addr)
	w.put(state.KindFrontend, `{"id":"f","hosts":["a"],"https":{"redirect":true,"hsts":{"max_age":"1h","include_subdomains":true}}}`)
	w.put(state.KindRoute, `{"id":"admin","match":{"path":"/admin"},"backend_pool":"none","auth":{"keys":{"keys":[{"name":"k","hash":"sha256:`+strings.Repeat("0", 64)+`"}]}}}`)
	for path, status := range map[string]int{"/app?q=1": 200, "/admin": 401, "/no-route": 404, "/app/../admin": 400} {
		request := "POST " + path + " HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\nX-Forwarded-Proto: "
		h := w.dial().send(request+"http\r\n\r\n").want(308, "*").Header
		if h.Get("Location") != "https://a"+path || h.Get("Strict-Transport-Security") != "" {
			t.Errorf("http %s: header %v, want a Location with the same path and no HSTS", path, h)
		}
		h = w.dial().send(request+"https\r\n\r\n").want(status, "*").Header
		if got := strings.Join(h.Values("Strict-Transport-Security"), ", "); got != "max-age=3600; includeSubDomains" {
			t.Errorf("https %s: Strict-Transport-Security is %q", path, got)
		}
	}
}

// testMatchClients checks that only the connection and trusted proxies determine the address that match.clients sees.
func testMatchClients(t *testing.T, mk New) {
	for status, w := range map[int]*world{404: newWorld(t, mk, `,"match":{"host":"b"}`), 302: newConfigured(t, mk, trustLoopback, `,"match":{"host":"b"}`)} {
		w.put(state.KindRoute, `{"id":"office","match":{"clients":["10.0.0.0/8"]},"redirect":{"status":302,"host":"b"}}`)
		w.dial().send(get).want(404, "*")
		w.dial().send("GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 10.0.0.1\r\n\r\n").want(status, "*")
	}
}
