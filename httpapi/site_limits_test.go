package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// siteWrite is a request of a site's token, and a part of the reason why it is refused, or "".
type siteWrite struct{ method, target, body, refusal string }

func (h *harness) wantSiteWrites(token header, writes []siteWrite) {
	h.t.Helper()
	for _, w := range writes {
		r := h.do(w.method, w.target, w.body, token)
		asWanted := r.status < 300
		if w.refusal != "" {
			asWanted = r.status == http.StatusForbidden && strings.Contains(r.body, w.refusal)
		}
		if !asWanted {
			h.t.Errorf("%s %s %s = %d %s, want the refusal %q", w.method, w.target, w.body, r.status, r.body, w.refusal)
		}
	}
}

func TestSiteToken_cannotUseOwnPorts(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	for target, body := range map[string]string{
		"/vips/v":       `{"address":"192.0.2.100"}`,
		"/listeners/in": `{"port":8443,"protocol":"https"}`,
		"/streams/db":   `{"port":5432,"backend_pool":"sso"}`,
		"/routes/wild":  `{"match":{"host":"*.corp.invalid"},"backend_pool":"sso"}`,
	} {
		h.do(http.MethodPut, target, body, admin).want(http.StatusCreated)
	}
	const (
		own   = "a node's own port"
		pool  = "/pools/site-shop.test"
		route = "/routes/site-shop.test"
	)
	backend := func(address, refusal string) siteWrite {
		return siteWrite{http.MethodPost, "/backends", fmt.Sprintf(`{"pool":"site-shop.test","address":%q}`, address), refusal}
	}
	login := func(headers, refusal string) siteWrite {
		return siteWrite{http.MethodPatch, route, `{"auth":{"forward":{"pool":"site-shop.test","headers":{` + headers + `}}}}`, refusal}
	}
	h.wantSiteWrites(shop, []siteWrite{
		backend("https://bank.test", own),
		backend("https://BANK.test.:8443/x", own),
		backend("192.0.2.1:80", own),
		backend("https://192.0.2.100", own),
		backend("https://127.0.0.9", own),
		backend("https://[::ffff:127.0.0.1]", own),
		backend("https://0.0.0.0", own),
		backend("localhost:8443", own),
		backend("192.0.2.1:5432", own),
		backend("127.0.0.1:9080", own), // the admin API
		backend("localhost:9080", own),
		{http.MethodPost, "/rollouts", `{"pool":"site-shop.test","backends":[{"address":"https://bank.test"}]}`, own},
		{http.MethodPatch, pool, `{"health":{"host":"bank.test"}}`, own},
		{http.MethodPatch, pool, `{"health":{"site":"https://a.corp.invalid"}}`, own},
		login(`"host":"bank.test:443"`, own),

		backend("192.0.2.1:9000", ""),
		backend("127.0.0.1:80", ""), // the node's port 80 has one address
		backend("bank.test:9000", ""),
		backend("10.0.0.5:9080", ""),
		{http.MethodPatch, pool, `{"health":{"port":9080}}`, own},
		{http.MethodPatch, pool, `{"health":{"port":443}}`, own},

		// A wildcard may cover the names of ordinary servers, so only the Host header counts.
		{http.MethodPatch, pool, `{"health":{"site":"http://shop.test"}}`, ""},
		backend("a.corp.invalid:80", ""),
		{http.MethodPatch, route, `{"rewrite":{"host":"backend"}}`, own},
		{http.MethodPatch, pool, `{"health":{"site":""}}`, own},
		login("", own),
		login(`"Host":"{host}"`, ""),
	})
}

func TestSiteToken_keepsOperatorsWayIntoCluster(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	const path = "/sites/shop.test%2Fx"
	h.do(http.MethodPost, path, `{"backends":["https://bank.test"],"route":{"rewrite":{"host":"backend","replace_prefix":"/public"}}}`, admin).want(http.StatusOK)
	h.wantSiteWrites(shop, []siteWrite{
		{http.MethodPatch, path, `{"route":{"max_body":1000}}`, ""},
		{http.MethodPost, path + "%2Fup", `{"route":{"max_body":2000}}`, ""},
		{http.MethodPost, "/backends", `{"pool":"site-shop.test","address":"10.0.0.2:80"}`, ""},
		{http.MethodPatch, path, `{"route":{"rewrite":{"replace_prefix":"/secret"}}}`, "a node's own port"},
		{http.MethodPost, "/sites/shop.test%2Fy", `{"backends":["https://later.invalid"],"route":{"rewrite":{"host":"backend"}}}`, ""},
	})
	r := h.do(http.MethodPost, "/expose", `{"hosts":["later.invalid"],"backends":["10.8.0.1:80"]}`, admin)
	if all := fmt.Sprint(r.header, r.body); !strings.Contains(all, "sends requests for later.invalid") {
		t.Errorf("no warning names the site that already uses the host: %s", all)
	}
}

func TestSiteToken_subdomainHSTS(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	const route = "/routes/site-shop.test"
	header := func(op, value string) string {
		return fmt.Sprintf(`{"response_headers":{%q:{"strict-transport-security":%q}}}`, op, value)
	}
	h.wantSiteWrites(shop, []siteWrite{
		{http.MethodPatch, route, header("set", "max-age=9; IncludeSubDomains"), "subdomains"},
		{http.MethodPatch, route, header("add", "max-age=9; {path}"), "subdomains"},
		{http.MethodPost, "/sites/shop.test%2Fa", `{"route":{"respond":{"status":200,"headers":{"Strict-Transport-Security":"max-age=9;includeSubDomains"}}}}`, "subdomains"},
		{http.MethodPatch, route, header("set", "max-age=9"), ""},
	})
	h.do(http.MethodPatch, route, header("set", "max-age=99; includeSubDomains"), admin).want(http.StatusOK)
	h.wantSiteWrites(shop, []siteWrite{
		{http.MethodPost, "/sites/shop.test%2Fb", `{"route":{"max_body":1000}}`, ""},
		{http.MethodPatch, route, header("set", "max-age=0"), "subdomains"},
	})
}

func TestSiteToken_keepsListeners(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	const (
		path  = "/sites/shop.test%2Fadmin"
		route = "/routes/site-shop.test_admin"
		bound = "other listeners"
	)
	h.do(http.MethodPut, "/listeners/in", `{"port":8081}`, admin).want(http.StatusCreated)
	h.do(http.MethodPut, "/listeners/out", `{"port":8082}`, admin).want(http.StatusCreated)
	h.do(http.MethodPost, path, `{"route":{"listeners":["in"]}}`, admin).want(http.StatusOK)
	h.wantSiteWrites(shop, []siteWrite{
		{http.MethodPatch, route, `{"listeners":null}`, bound},
		{http.MethodPatch, route, `{"listeners":["in","out"]}`, bound},
		{http.MethodPatch, route, `{"match":{"path":"/elsewhere"}}`, bound},
		{http.MethodDelete, route, "", bound},
		{http.MethodPost, path + "%2Fa", `{"route":{"listeners":["out"]}}`, bound},
		{http.MethodPatch, route, `{"max_body":1000}`, ""},
		{http.MethodPost, path + "%2Fb", `{"route":{"max_body":2000}}`, ""},
		{http.MethodDelete, path + "%2Fb", "", ""},
	})
}

func TestSiteToken_keepsSiteInternal(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	const (
		root  = "/routes/site-shop.test"
		get   = `{"site":"site-shop.test","backend_pool":"site-shop.test","match":{"method":"GET"}%s}`
		bound = "other listeners"
	)
	h.wantSiteWrites(shop, []siteWrite{
		{http.MethodPut, "/routes/get", fmt.Sprintf(get, ""), ""},
		{http.MethodDelete, "/routes/get", "", ""},
	})
	h.do(http.MethodPut, "/listeners/in", `{"port":8081}`, admin).want(http.StatusCreated)
	h.do(http.MethodPatch, root, `{"listeners":["in"]}`, admin).want(http.StatusOK)
	h.wantSiteWrites(shop, []siteWrite{
		{http.MethodPut, "/routes/get", fmt.Sprintf(get, ""), bound},
		{http.MethodPut, "/routes/get", fmt.Sprintf(get, `,"listeners":["in"]`), ""},
		{http.MethodDelete, "/routes/get", "", ""},
		{http.MethodPost, "/sites/shop.test%2Fa", `{"route":{"max_body":2000}}`, ""},
		{http.MethodDelete, "/sites/shop.test%2Fa", "", ""},
		{http.MethodDelete, root, "", bound},
	})
	h.do(http.MethodPut, "/routes/get", fmt.Sprintf(get, ""), admin).want(http.StatusCreated)
	h.wantSiteWrites(shop, []siteWrite{
		{http.MethodPatch, "/routes/get", `{"max_body":1000}`, ""},
		{http.MethodPatch, "/routes/get", `{"match":{"method":"POST"}}`, bound},
	})
}
