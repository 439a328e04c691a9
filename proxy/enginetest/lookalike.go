package enginetest

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
)

// testLookalikeHeaders checks that a client cannot get a header past the proxy by spelling it with underscores or dots.
func testLookalikeHeaders(t *testing.T, mk New) {
	const changes = `,"request_headers":{"set":{"X-User":"guest","X-Both":"a","X_Both":"b"},"remove":["X-Role","X_Only","X_Forwarded_Host"]}`
	const request = "GET / HTTP/1.1\r\nHost: a\r\nX_User: forged\r\nx.user: forged\r\nX_Role: forged\r\nX_Only: forged\r\n" +
		"X.Forwarded.For: forged\r\nX-Forwarded.Proto: forged\r\nX.Real.IP: forged\r\nClient.Cert: forged\r\nX-Only: 1\r\nX_Other: 2\r\n\r\n"
	for _, trusted := range [][]netip.Prefix{nil, {netip.MustParsePrefix("127.0.0.0/8")}} {
		w := newConfigured(t, mk, func(c *proxy.Config) { c.TrustedProxies = trusted }, changes, heads(t).addr)
		_, head := w.dial().send(request).answer("GET")
		if head = strings.ToLower(head); strings.Contains(head, "forged") {
			t.Errorf("trusting %v, the backend got a forged header: %q", trusted, head)
		}
		for _, want := range []string{"x-user: guest", "x-both: a", "x_both: b", "x-only: 1", "x_other: 2", "x-forwarded-host: a"} {
			if !strings.Contains(head, want+"\r\n") {
				t.Errorf("trusting %v, %q is missing in %q", trusted, want, head)
			}
		}
	}
}
