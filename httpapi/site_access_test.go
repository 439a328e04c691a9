package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/state"
)

// siteTokenEndpoints lists the endpoints that accept a site's token. Each has a body that aims at another site.
var siteTokenEndpoints = map[string]string{
	"GET /livez": "", "GET /readyz": "", "GET /whoami": "", "GET /openapi.json": "", "GET /names": "",

	"GET /dashboard/providers": "",
	"POST /dashboard/login":    "",
	"POST /dashboard/session":  "",

	"GET /requests": "", "GET /requests/tail": "", "GET /traffic": "", "GET /top": "",

	"GET /sites": "", "GET /sites/{site}": "", "DELETE /sites/{site}": "", "GET /expose/{host}": "", "DELETE /expose/{host}": "",
	"POST /sites/{site}":  `{"backends":["10.6.6.6:80"]}`,
	"PATCH /sites/{site}": `{"backends":["10.6.6.6:80"]}`,
	"GET /apply":          "",
	"POST /apply":         `{"sites":{"bank.test":"10.6.6.6:80"}}`,
	"POST /expose":        `{"hosts":["bank.test"],"backends":["10.6.6.6:80"]}`,

	"GET /frontends": "", "GET /frontends/{id}": "",
	"PATCH /frontends/{id}": `{"access":null}`,

	"GET /routes": "", "GET /routes/{id}": "", "DELETE /routes/{id}": "",
	"POST /routes":       `{"site":"site-bank.test","match":{"path":"/x"}}`,
	"PUT /routes/{id}":   `{"site":"site-shop.test","match":{"path":"/x"}}`,
	"PATCH /routes/{id}": `{"backend_pool":"site-shop.test"}`,

	"GET /pools": "", "GET /pools/{id}": "",
	"PATCH /pools/{id}": `{"algorithm":"random"}`,

	"GET /backends": "", "GET /backends/{id}": "", "DELETE /backends/{id}": "", "GET /backends/{id}/wait": "",
	"POST /backends/{id}/enable": "", "POST /backends/{id}/disable": "",
	"POST /backends":       `{"address":"10.6.6.6:80","pool":"site-bank.test"}`,
	"PUT /backends/{id}":   `{"address":"10.6.6.6:80","pool":"site-shop.test"}`,
	"PATCH /backends/{id}": `{"weight":0}`,

	"GET /rollouts": "", "GET /rollouts/{id}": "",
	"POST /rollouts/{id}/pause": "", "POST /rollouts/{id}/resume": "", "POST /rollouts/{id}/promote": "", "POST /rollouts/{id}/abort": "",
	"POST /rollouts": `{"pool":"site-bank.test","backends":[{"address":"10.6.6.6:80"}]}`,
}

// newTwoSites returns a cluster with the sites shop.test and bank.test, and the tokens of the shop and of an admin. The
// names and addresses that only the bank's objects have contain "vault" or "10.7.".
func newTwoSites(t *testing.T) (h *harness, shop, admin header) {
	t.Helper()
	h = newHarness(t)
	h.expose(`{"hosts":["shop.test","*.shop.test"],"backends":["10.0.0.1:80"]}`)
	h.expose(`{"hosts":["bank.test","vault.test"],"backends":["10.7.0.1:80"],"frontend":{"access":{"allow":["10.7.1.0/24"]},"required_tags":[]}}`)
	for target, body := range map[string]string{
		"/backends/b":      `{"address":"10.7.0.2:80","pool":"site-bank.test","tags":["vault"]}`,
		"/routes/b":        `{"match":{"host":"vault.shop.test"},"backend_pool":"site-bank.test"}`,
		"/pools/sso":       `{}`,
		"/backends/sso":    `{"address":"10.7.0.9:80","pool":"sso"}`,
		"/routes/hostless": `{"match":{"path":"/vault"},"backend_pool":"site-bank.test"}`,
	} {
		if r := h.do(http.MethodPut, target, body); r.status >= 300 {
			t.Fatalf("PUT %s: %s", target, r.body)
		}
	}
	h.do(http.MethodPost, "/rollouts", `{"id":"b","pool":"site-bank.test","backends":[{"address":"10.7.0.3:80"}]}`).want(http.StatusCreated)
	admin = bearer(h.token("root", state.RoleAdmin, ""))
	return h, bearer(h.token("shop", state.RoleOperator, `,"site":"site-shop.test"`)), admin
}

func wantNothingOfBank(t *testing.T, name string, header http.Header, body string) {
	t.Helper()
	if all := fmt.Sprint(header, body); strings.Contains(all, "vault") || strings.Contains(all, "10.7.") {
		t.Errorf("%s reveals the other site: %s", name, all)
	}
}

// A site's token gets 403 from every endpoint that siteTokenEndpoints does not list. The listed ones neither reveal nor
// change another site.
func TestSiteToken_everyEndpoint(t *testing.T) {
	t.Parallel()
	h, shop, _ := newTwoSites(t)
	before := h.store.View()
	gone, cancel := context.WithCancel(t.Context()) // a canceled context makes waits and streams return immediately
	cancel()
	table := httpapi.AccessTable()
	for e := range siteTokenEndpoints {
		if _, exists := table[e]; !exists {
			t.Errorf("%s is no endpoint", e)
		}
	}
	for e := range table {
		method, pattern, _ := strings.Cut(e, " ")
		body, open := siteTokenEndpoints[e]
		for _, id := range []string{"b", "site-bank.test"} {
			path := strings.NewReplacer("{id}", id, "{index}", "2", "{name}", "x", "{site}", "bank.test", "{host}", "bank.test").Replace(pattern)
			if e == "GET /backends/{id}/wait" {
				path += "?wait=applied"
			}
			r := httptest.NewRequest(method, path, strings.NewReader(body))
			if e == "GET /requests/tail" || !open {
				r = r.WithContext(gone)
			}
			r.Header.Set("Authorization", strings.TrimPrefix(string(shop), "Authorization: "))
			rec := httptest.NewRecorder()
			h.srv.ServeHTTP(rec, r)
			if closed := strings.Contains(rec.Body.String(), "cannot use this endpoint"); closed == open {
				t.Errorf("%s = %d %s; decide in admitSites and in this test whether a site's token may use it", e, rec.Code, rec.Body)
			}
			if e != "GET /openapi.json" {
				wantNothingOfBank(t, method+" "+path, rec.Header(), rec.Body.String())
			}
		}
	}
	after := h.store.View()
	for _, k := range state.AllKinds() {
		for _, id := range after.Changed(before, k) {
			if before.Get(k, id) != nil {
				t.Errorf("the token has changed %s %s", k, id)
			}
		}
	}
}

func TestSiteToken_cannotReachOtherHosts(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	const (
		site     = "/sites/shop.test"
		frontend = "/frontends/site-shop.test"
		route    = "/routes/site-shop.test"
		pool     = "/pools/site-shop.test"
	)
	h.do(http.MethodPut, "/routes/shared", `{"site":"site-shop.test","match":{"path":"/shared"},"backend_pool":"sso"}`, admin).want(http.StatusCreated)
	h.do(http.MethodPost, site+"%2Fin", `{"frontend":{"auth":{"forward":{"pool":"sso"}}}}`, admin).want(http.StatusOK)
	h.do(http.MethodPost, site+"%2Flent", `{"backends":["10.0.0.5:80"]}`, admin).want(http.StatusOK)
	h.do(http.MethodPatch, "/routes/b", `{"mirror":{"pool":"site-shop.test_lent"}}`, admin).want(http.StatusOK)
	h.do(http.MethodPut, "/pools/site-shop.test_db", `{}`, admin).want(http.StatusCreated)
	h.do(http.MethodPut, "/routes/static", `{"site":"site-shop.test","match":{"path":"/static"},"files":{"root":"/srv","prefix":"/"}}`, admin).want(http.StatusCreated)
	index := h.store.View().ConfigGen
	for _, r := range []struct{ method, path, body string }{
		{http.MethodPatch, site, `{"route":{"files":{"root":"/srv/other"}}}`},
		{http.MethodPost, site + "%2Fx", `{"route":{"files":{"root":"/srv"}}}`},
		{http.MethodPatch, "/routes/static", `{"files":{"root":"/srv/other"}}`},
		{http.MethodPatch, "/routes/static", `{"files":{"prefix":"/static"}}`},
		{http.MethodPatch, "/routes/static", `{"files":{"fallback":"other/index.html"}}`},
		{http.MethodPatch, "/routes/static", `{"match":{"path":"/other"}}`},
		{http.MethodPatch, "/routes/static", `{"rewrite":{"replace_prefix":"/other"}}`},
		{http.MethodPost, site + "%2Fstatic%2Fx", `{"route":{"rewrite":{"strip_prefix":"/static/x"}}}`},
		{http.MethodPatch, site, `{"aliases":["free.test"]}`},
		{http.MethodPatch, site, `{"aliases":["bank.test"]}`},
		{http.MethodPatch, site, `{"main_host":"free.test"}`},
		{http.MethodPatch, site, `{"issuer":"letsencrypt"}`},
		{http.MethodDelete, site, ""},
		{http.MethodPost, "/sites/free.test", `{"backends":["10.0.0.2:80"]}`},
		{http.MethodPost, "/expose", `{"hosts":["shop.test","*.shop.test","*.test"]}`},
		{http.MethodPatch, frontend, `{"hosts":["shop.test","bank.test"]}`},
		{http.MethodPatch, frontend, `{"hosts":["*.test"]}`},
		{http.MethodPatch, frontend, `{"key":"tenant"}`},
		{http.MethodPatch, frontend, `{"main_host":null}`},
		{http.MethodPatch, frontend, `{"https":{"hsts":{"max_age":"24h","include_subdomains":true}}}`},
		{http.MethodPatch, frontend, `{"auth":{"forward":{"pool":"site-bank.test"}}}`},
		{http.MethodPatch, frontend, `{"auth":{"forward":{"pool":"sso","path":"/other"}}}`},
		{http.MethodPatch, route, `{"priority":10}`},
		{http.MethodPatch, route, `{"site":null}`},
		{http.MethodPatch, route, `{"match":{"host":null,"hosts":null}}`},
		{http.MethodPatch, route, `{"match":{"host":null,"hosts":["bank.test"]}}`},
		{http.MethodPatch, route, `{"backend_pool":"site-bank.test"}`},
		{http.MethodPatch, route, `{"backend_pool":"sso"}`},
		{http.MethodPatch, route, `{"backend_pool":"site-next.test"}`},
		{http.MethodPatch, route, `{"backend_pool":null,"split":[{"pool":"site-shop.test","weight":1},{"pool":"site-bank.test","weight":1}]}`},
		{http.MethodPatch, route, `{"mirror":{"pool":"site-bank.test"}}`},
		{http.MethodPatch, route, `{"rewrite":{"host":"bank.test"}}`},
		{http.MethodPatch, route, `{"request_headers":{"set":{"X-Forwarded-Host":"bank.test"}}}`},
		{http.MethodPatch, "/routes/shared", `{"match":{"path":"/more"}}`},
		{http.MethodPatch, "/routes/shared", `{"rewrite":{"strip_prefix":"/shared"}}`},
		{http.MethodPost, site + "%2Fshared%2Fx", `{"route":{"rewrite":{"strip_prefix":"/shared/x"}}}`},
		{http.MethodPost, site + "%2Fdb", `{}`},
		{http.MethodPost, "/routes", `{"match":{"path":"/x"},"backend_pool":"site-shop.test"}`},
		{http.MethodPost, "/routes", `{"match":{"host":"*.test"},"backend_pool":"site-shop.test"}`},
		{http.MethodPost, "/routes", `{"site":"site-shop.test","priority":1,"match":{"path":"/x"}}`},
		{http.MethodPost, "/routes", `{"id":"b","site":"site-shop.test","match":{"path":"/x"}}`},
		{http.MethodPatch, pool, `{"fallback":"site-bank.test"}`},
		{http.MethodPatch, pool, `{"tls":{"client_certificate":"site-bank.test"}}`},
		{http.MethodPatch, pool, `{"discover":{"name":"bank.internal","port":80}}`},
		{http.MethodPost, "/backends", `{"address":"10.0.0.2:80"}`},
		{http.MethodPost, "/backends", `{"address":"10.0.0.2:80","pool":"site-next.test"}`},
		{http.MethodPost, "/rollouts", `{"pool":"site-shop.test_lent","backends":[{"address":"10.0.0.6:80"}]}`},
		{http.MethodPatch, route + "?undo_on_failure=true", `{"retries":1}`},
		{http.MethodGet, "/requests?frontend=site-bank.test", ""},
	} {
		got := h.do(r.method, r.path, r.body, shop)
		if got.status != http.StatusForbidden {
			t.Errorf("%s %s %s = %d %s, want 403", r.method, r.path, r.body, got.status, got.body)
		}
		wantNothingOfBank(t, r.path+" "+r.body, got.header, got.body)
	}
	for _, address := range []string{"10.7.0.1:80", "https://10.7.0.1:80/app"} {
		h.do(http.MethodPost, "/backends", `{"pool":"site-shop.test","address":"`+address+`"}`, shop).problem(http.StatusForbidden, api.CodeForbidden)
		h.do(http.MethodPost, "/rollouts", `{"pool":"site-shop.test","backends":[{"address":"`+address+`"}]}`, shop).problem(http.StatusForbidden, api.CodeForbidden)
	}
	h.do(http.MethodGet, "/backends/10.7.0.1:80", "", shop).problem(http.StatusNotFound, api.CodeNotFound)
	if h.store.View().ConfigGen != index {
		t.Error("a refused request has changed the configuration")
	}

	for _, r := range []struct{ method, path, body string }{
		{http.MethodPatch, site, `{"frontend":{"access":{"deny":["192.0.2.9"]}},"route":{"retries":1},"pool":{"algorithm":"random"}}`},
		{http.MethodPost, site + "%2Fapi", `{"backends":["10.0.0.2:80"]}`},
		{http.MethodPost, site + "%2Fshared%2Fupload", `{"route":{"max_body":1000}}`},
		{http.MethodPost, site + "%2Fstatic%2Fprivate", `{"frontend":{"access":{"deny":["192.0.2.9"]}}}`},
		{http.MethodPatch, "/routes/static", `{"response_headers":{"set":{"Cache-Control":"no-cache"}}}`},
		{http.MethodPost, site + "%2Fin%2Fupload", `{"route":{"max_body":1000}}`},
		{http.MethodPatch, site + "%2Fapi", `{"redirect":"https://example.org"}`},
		{http.MethodPatch, site + "%2Fapi", `{"redirect":""}`},
		{http.MethodPatch, site, `{"route":{"mirror":{"pool":"site-shop.test_api"}}}`},
		{http.MethodPost, "/rollouts", `{"pool":"site-shop.test_api","backends":[{"address":"10.0.0.3:80"}]}`},
		{http.MethodDelete, site + "%2Fin%2Fupload", ""},
		{http.MethodGet, site, ""},
		{http.MethodGet, "/expose/shop.test", ""},
	} {
		got := h.do(r.method, r.path, r.body, shop)
		if got.status >= 300 {
			t.Errorf("%s %s %s = %d %s", r.method, r.path, r.body, got.status, got.body)
		}
		wantNothingOfBank(t, r.path+" "+r.body, got.header, got.body)
	}
}

func TestSiteToken_endsWithItsSite(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	h.do(http.MethodPatch, "/sites/shop.test", `{"main_host":"new.test","remove_aliases":["shop.test","*.shop.test"]}`, admin).want(http.StatusConflict)
	h.do(http.MethodDelete, "/routes/b", "", admin).want(http.StatusNoContent)
	h.do(http.MethodPatch, "/sites/shop.test", `{"main_host":"new.test","remove_aliases":["shop.test","*.shop.test"]}`, admin).want(http.StatusOK)
	h.do(http.MethodPost, "/sites/shop.test", `{"backends":["10.0.0.8:80"]}`, admin).want(http.StatusOK)
	h.do(http.MethodGet, "/sites/new.test", "", shop).want(http.StatusOK)
	h.do(http.MethodGet, "/sites/shop.test", "", shop).want(http.StatusNotFound)

	h.do(http.MethodDelete, "/sites/new.test", "", admin).want(http.StatusOK)
	h.do(http.MethodPut, "/frontends/site-shop.test", `{"hosts":["next.test"],"main_host":"next.test"}`, admin).want(http.StatusCreated)
	h.do(http.MethodGet, "/sites", "", shop).problem(http.StatusUnauthorized, api.CodeUnauthorized)

	// A node that lags behind may still accept the token.
	late := state.Command{Type: state.TypeTxn, SiteToken: "shop", Ops: []state.Op{{Verb: state.VerbPatch, Kind: state.KindFrontend, ID: "site-shop.test", Value: []byte(`{}`)}}}
	if _, res := state.Apply(h.store.View(), h.store.View().Index+1, 1, late); res.Refusal == nil || res.Refusal.Code != state.CodeForbidden {
		t.Errorf("Apply = %+v, want a refusal", res)
	}
	bound := state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbPut, Kind: state.KindToken, ID: "t", Value: []byte(`{"site":"s"}`)}}}
	if slices.ContainsFunc([]state.Command{late, bound}, func(c state.Command) bool {
		encoded, err := state.Encode(c)
		return err != nil || state.Requires(encoded) < 7
	}) {
		t.Error("an older node would apply a command for a site's token without the restriction")
	}
}

func TestSiteToken_isWarnedWhenItsSiteOpens(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	h.do(http.MethodPatch, "/frontends/site-shop.test", `{"access":{"allow":["10.0.1.0/24"]}}`, admin).want(http.StatusOK)

	h.do(http.MethodPatch, "/frontends/site-shop.test?fail_on=warning", `{"access":null}`, shop).problem(http.StatusConflict, api.CodeWarnings)
	r := h.do(http.MethodPatch, "/frontends/site-shop.test", `{"access":null}`, shop)
	r.want(http.StatusOK)
	if !strings.Contains(fmt.Sprint(r.header), "no longer") {
		t.Errorf("headers = %v, want a warning that the site is open", r.header)
	}
	wantNothingOfBank(t, "the warning", r.header, r.body)
}
