package proxy_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/stats/top"
)

func TestTop_omitsOwnSiteCheck(t *testing.T) {
	t.Parallel()
	const check = "User-Agent: " + top.SiteCheckAgent
	for _, tc := range []struct {
		client, headers string
		want            int
	}{
		{"::1", check, 0},
		{"127.0.0.1", check, 0},
		{"127.0.0.1", "User-Agent: curl", 1},
		{"127.0.0.1", check + "\r\nX-Forwarded-For: 192.0.2.7", 1},
		{"192.0.2.7", check, 1},
	} {
		var parsed http1.Request
		limits := http1.DefaultLimits()
		if _, why := parsed.Parse([]byte("GET / HTTP/1.1\r\nHost: a\r\n"+tc.headers+"\r\n\r\n"), &limits); why != http1.OK {
			t.Fatal(why)
		}
		p := newProxy(t)
		r := route.Request{Host: "a", Path: "/", Client: netip.MustParseAddr(tc.client)}
		p.BeginSample(&proxy.Exchange{}, &r, &parsed.Head, time.Now())
		if got := len(p.Top(top.Query{}).Lists[top.Clients]); got != tc.want {
			t.Errorf("%s with %q: got %d clients, want %d", tc.client, tc.headers, got, tc.want)
		}
	}
}
