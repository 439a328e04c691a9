package proxy_test

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// routeOf returns the ID of the route that a request from client matches, or "" if there is none.
func (a *explainFixture) routeOf(url, client string) string {
	if x := a.p.Explain(proxy.Question{URL: url, Client: netip.MustParseAddr(client)}); x.Match != nil {
		return x.Match.Target.RouteID
	}
	return ""
}

func TestMatch_severalHosts(t *testing.T) {
	t.Parallel()
	a := newExplainFixture(t, 1)
	check := func(want map[string]string) {
		t.Helper()
		a.update()
		for url, id := range want {
			if got := a.routeOf(url, "192.0.2.1"); got != id {
				t.Errorf("%s matches route %q, want %q", url, got, id)
			}
		}
	}
	a.views.Put(state.KindRoute,
		`{"id":"many","backend_pool":"web","match":{"hosts":["a.test","b.test","b.test.","*.c.test"]}}`,
		`{"id":"exact","backend_pool":"web","match":{"host":"x.c.test"}}`,
		`{"id":"wild","backend_pool":"web","match":{"host":"*.test","path":"/x"}}`)
	check(map[string]string{"http://a.test/": "many", "http://b.test/x": "many", "http://y.c.test/x": "many", "http://x.c.test/": "exact", "http://d.test/": ""})
	if got, want := a.p.Table().Order(), []string{"exact", "many", "wild"}; !slices.Equal(got, want) {
		t.Errorf("Order() = %q, want %q", got, want)
	}
	if near := a.p.Explain(proxy.Question{URL: "http://x.c.test/"}).Near; len(near) == 0 || near[0].RouteID != "many" || !near[0].Outranked || len(near) > 1 && near[1].RouteID == "many" {
		t.Errorf("near misses %+v, want route many once, as outranked", near)
	}

	a.views.Put(state.KindRoute, `{"id":"many","backend_pool":"web","match":{"hosts":["d.test","b.test"]}}`)
	check(map[string]string{"http://a.test/": "", "http://b.test/": "many", "http://y.c.test/x": "wild", "http://d.test/": "many"})
	a.views.Put(state.KindPool, `{"id":"web","health":{"type":"none"},"algorithm":"least_connections"}`)
	check(map[string]string{"http://b.test/": "many", "http://d.test/": "many"})
	a.views.Delete(state.KindRoute, "many")
	check(map[string]string{"http://b.test/": "", "http://d.test/": ""})
}

func TestRedirect_subdomainOfSeveralHosts(t *testing.T) {
	t.Parallel()
	a := newExplainFixture(t, 1)
	a.views.Put(state.KindRoute, `{"id":"r","match":{"hosts":["*.a.test","*.b.a.test","*.c.test"]},"redirect":{"status":301,"host":"{subdomain}.new.test"}}`)
	a.update()
	for _, host := range []string{"x.a.test", "x.b.a.test", "x.c.test"} {
		if f := a.p.Explain(proxy.Question{URL: "http://" + host + "/"}).Redirect; f == nil || f.Get("Location") != "http://x.new.test/" {
			t.Errorf("%s: got %+v, want a redirect to x.new.test", host, f)
		}
	}
}

func TestMatch_clients(t *testing.T) {
	t.Parallel()
	a := newExplainFixture(t, 1)
	a.views.Put(state.KindNetwork, `{"id":"office","addresses":["10.0.0.0/8"]}`)
	a.views.Put(state.KindRoute, `{"id":"all","backend_pool":"web"}`, `{"id":"office","backend_pool":"web","match":{"clients":["@office","2001:db8::/32"]}}`)
	check := func(want map[string]string) {
		t.Helper()
		a.update()
		for client, id := range want {
			if got := a.routeOf("/", client); got != id {
				t.Errorf("client %s matches route %q, want %q", client, got, id)
			}
		}
	}
	check(map[string]string{"10.1.2.3": "office", "::ffff:10.1.2.3": "office", "2001:db8::1": "office", "192.0.2.1": "all"})
	a.views.Put(state.KindNetwork, `{"id":"office","addresses":["192.0.2.0/24"]}`)
	check(map[string]string{"10.1.2.3": "all", "192.0.2.1": "office"})
}

func TestHTTPSRedirect_location(t *testing.T) {
	t.Parallel()
	addrs := func(ports ...int) (out []net.Addr) {
		for _, port := range ports {
			out = append(out, &net.TCPAddr{Port: port})
		}
		return out
	}
	const challenge = "/.well-known/acme-challenge/"
	a := newExplainFixture(t, 1)
	a.views.Put(state.KindFrontend,
		`{"id":"a","hosts":["a.test","empty.test"],"https":{"redirect":true}}`,
		`{"id":"b","hosts":["b.test"],"https":{"redirect":true,"port":444},`+keyAuth+`}`)
	a.views.Put(state.KindRoute, `{"id":"r","backend_pool":"web","match":{"hosts":["a.test","b.test","other.test"]}}`)
	a.update()
	for _, tt := range []struct {
		url, want     string
		plain, secure []net.Addr
	}{
		{"http://a.test/x%20y?q=1", "https://a.test/x%20y?q=1", addrs(80), addrs(8443, 443)},
		{"http://a.test//b.test", "https://a.test//b.test", nil, nil},
		{"http://a.test:8080/", "https://a.test:8443/", addrs(8080), addrs(8443)},
		{"http://a.test/", "https://a.test:8443/", addrs(80), addrs(8443)},
		{"http://a.test/", "https://a.test/", addrs(8080), addrs(8443)}, // behind a port mapping
		{"http://a.test:8080/", "https://a.test/", addrs(8080), nil},
		{"http://b.test:8080/", "https://b.test:444/", addrs(8080), addrs(8443)},
		{"http://empty.test/", "https://empty.test/", nil, nil},
		{"http://empty.test/", "https://empty.test:9443/", addrs(80), addrs(8443, 443, 9443)}, // only 9443 serves this host
		{"http://other.test/", "", nil, nil},
		{"https://a.test/", "", nil, nil},
		{"http://a.test" + challenge + "to-ken_1", "", nil, nil},
		{"http://a.test" + challenge + "x/../y", "https://a.test" + challenge + "x/../y", nil, nil},
		{"http://b.test" + challenge + "token", "https://b.test:444" + challenge + "token", nil, nil},
	} {
		var secure []proxy.HTTPSPort
		for _, addr := range tt.secure {
			secure = append(secure, proxy.HTTPSPort{Addr: addr, Serves: func(host string) bool { return host != "empty.test" || addr.String() == ":9443" }})
		}
		a.p.SetListeners(tt.plain, secure)
		x := a.p.Explain(proxy.Question{Method: http.MethodGet, URL: tt.url})
		switch f := x.Redirect; {
		case tt.want == "" && x.Pick == "":
			t.Errorf("%s: got %+v %+v, want the request to be forwarded", tt.url, f, x.Refusal)
		case tt.want != "" && (f == nil || f.Status != http.StatusPermanentRedirect || f.Get("Location") != tt.want):
			t.Errorf("%s: got %+v, want 308 to %s", tt.url, f, tt.want)
		}
	}
}

// keyAuth is the JSON member that requires the API key "key".
const keyAuth = `"auth":{"keys":{"keys":[{"name":"ci","hash":"sha256:2c70e12b7a0646f92279f427c7b38e7334d8e5389cff167a1dc30e73f826b683"}]}}`
