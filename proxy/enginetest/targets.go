package enginetest

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// testTargets checks that method, path and query reach the backend byte for byte, after the base path of its address.
func testTargets(t *testing.T, mk New) {
	addr := heads(t).addr
	w := newWorld(t, mk, "", addr)
	check := func(sent, want string) {
		t.Helper()
		if _, head := w.dial().head200(sent + " HTTP/1.1\r\nHost: a\r\n\r\n"); !strings.HasPrefix(head, want+" HTTP/1.1\r\n") {
			t.Errorf("%s reached the backend as %q, want %s", sent, head, want)
		}
	}
	for _, line := range []string{"GET /a%2fb/c%7e//d?x=1;y=2&z=%2F&", "GET //a?b", "GET /?", "PURGE /"} {
		check(line, line)
	}
	for _, path := range []string{"/../x", "/%00", "/x/%2e%2e/%2e%2e/y"} {
		wantCode(t, w.dial().send("GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n"), 400, "bad_path")
	}
	if w.views.by == nil {
		w.put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":"http://%s/base/api/","pool":"web"}`, addr))
		check("GET /x%20y?z", "GET /base/api/x%20y?z")
	}
}

// testTrustedChain checks the forwarding headers behind a trusted proxy.
func testTrustedChain(t *testing.T, mk New) {
	c := newConfigured(t, mk, func(c *proxy.Config) {
		c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/8")}
	}, "", heads(t).addr).dial()
	for sent, want := range map[string][]string{
		"X-Forwarded-For: 1.2.3.4\r\nX-Forwarded-For: 10.0.0.7\r\nX_Forwarded_For: 7.7.7.7": {"x-forwarded-for: 1.2.3.4, 10.0.0.7, 127.0.0.1\r", "x-real-ip: 1.2.3.4\r"},
		"X-Forwarded-For: 6.6.6.6, 1.2.3.4, 10.0.0.7":                                       {"x-real-ip: 1.2.3.4\r"},
		"X-Forwarded-For: 1.2.3.4, unknown, 10.0.0.7:80":                                    {"x-real-ip: 10.0.0.7\r"},
		"X-Forwarded-Host: site\r\nForwarded: for=1.2.3.4":                                  {"x-forwarded-host: site\r", "forwarded: for=1.2.3.4, for=127.0.0.1;proto=http"},
	} {
		_, head := c.head200("GET / HTTP/1.1\r\nHost: a\r\n" + sent + "\r\n\r\n")
		for _, line := range want {
			if !strings.Contains(strings.ToLower(head), "\n"+line) || strings.Contains(head, "7.7.7.7") {
				t.Errorf("%q reached the backend as %q, want %q", sent, head, line)
			}
		}
	}
}

func testResponseHops(t *testing.T, mk New) {
	b := rawBackend(t, fixed("HTTP/1.1 200 OK\r\nConnection: X-Hop\r\nX-Hop: 1\r\nKeep-Alive: 5\r\nProxy-Authenticate: x\r\nUpgrade: h2c\r\n"+
		"X-End: 1\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\nContent-Length: 5\r\n\r\nhello"))
	resp := newWorld(t, mk, "", b.addr).dial().send(get).want(200, "hello")
	for _, name := range []string{"X-Hop", "Keep-Alive", "Proxy-Authenticate", "Upgrade", "Connection"} {
		if value, ok := resp.Header[name]; ok {
			t.Errorf("%s: %q reached the client", name, value)
		}
	}
	if resp.Header.Get("X-End") != "1" || len(resp.Header["Set-Cookie"]) != 2 {
		t.Errorf("header = %v, want X-End and both cookies", resp.Header)
	}
}
