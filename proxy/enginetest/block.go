package enginetest

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// testBlock checks that a block applies to the next request on an open connection, and only to the client that a
// trusted proxy reports.
func testBlock(t *testing.T, mk New) {
	trust := func(c *proxy.Config) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} }
	from := func(client string) string {
		return "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: " + client + "\r\n\r\n"
	}
	w := newConfigured(t, mk, trust, "", rawBackend(t, fixed(hello)).addr)
	open := w.dial()
	open.send(from("192.0.2.7")).want(200, "hello")
	w.put(state.KindBlock, `{"id":"192.0.2.0_24","address":"192.0.2.0/24","until":"2999-01-01T00:00:00Z","reason":"private"}`)
	resp, body := open.send(from("192.0.2.7")).answer("GET")
	if resp.StatusCode != 403 || !strings.Contains(body, `"code":"blocked"`) || strings.Contains(body, "private") {
		t.Errorf("a blocked client got %d %s", resp.StatusCode, body)
	}
	open.send(from("192.0.3.7")).want(200, "hello")
}
