package e2e

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// TestTop finds a scraper whose requests a trusted proxy spreads over three nodes, and blocks it as lbctl suggests.
func TestTop(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "--trusted-proxies", "127.0.0.0/8")
	c.serve(1)
	n := c.leader()
	n.must(2, http.MethodPut, "/frontends/shop", `{"hosts":["shop.example","www.shop.example"]}`)
	c.everywhere("/frontends/shop")
	send := func(through *node, host, client, path string, want int) {
		t.Helper()
		if a, err := through.get(path, "Host", host, "X-Forwarded-For", client, "User-Agent", "agent of "+client); err != nil || a.status != want {
			t.Fatalf("GET %s%s from %s = %s, %v; want status %d", host, path, client, a, err, want)
		}
	}
	for _, each := range c.nodes {
		for range 10 {
			send(each, "shop.example", "203.0.113.7", "/prices?token=secret", 200)
		}
		send(each, "www.shop.example", "2001:db8::1", "/", 200)
		send(each, "blog.example", "192.0.2.1", "/", 200)
	}
	l := n.ctl(t)
	top := func(target string) (out api.Top) {
		t.Helper()
		text, _ := l.run(0, "top", target, "-o", "json")
		if err := json.Unmarshal([]byte(text), &out); err != nil || len(out.Clients) == 0 || strings.Contains(text, "secret") {
			t.Fatalf("lbctl top %s printed %s, %v", target, text, err)
		}
		return out
	}
	got := top("shop.example")
	if got.Total.Requests != 33 || got.Clients[0].Requests != 30 || got.UserAgents[0].Name != "agent of 203.0.113.7" || got.Paths[0].Name != "/prices" {
		t.Errorf("the site has %+v, want 33 requests, of which the scraper sent 30", got)
	}
	if got := top("blog.example/"); got.Total.Requests != 3 || got.Clients[0].Name != "192.0.2.1" {
		t.Errorf("a host without a frontend has %+v, want 3 requests", got)
	}

	text, _ := l.run(0, "top", "shop.example", "--once")
	_, advice, _ := strings.Cut(text, "all sites: lbctl ")
	advice, _, _ = strings.Cut(advice, "\n")
	l.run(0, strings.Fields(advice)...)
	n.proxies(403, "Host", "shop.example", "X-Forwarded-For", "203.0.113.7")
	if e := top("shop.example").Clients[0]; e.Refused != 1 || e.BlockedUntil.IsZero() {
		t.Errorf("after lbctl %s, the scraper is %+v, want it blocked and refused once", advice, e)
	}

	down := c.followers()[0]
	down.kill()
	got = top("www.shop.example")
	if len(got.Missing) != 1 || got.Missing[0].Node != down.name || got.Clients[1].Name != "2001:db8::/64" || got.Clients[1].Requests != 2 {
		t.Errorf("without %s, the site has %+v, want the requests of two nodes", down.name, got)
	}
}
