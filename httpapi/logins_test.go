package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

const forwardAuthField = `"auth":{"forward":{"pool":"sso"}}`

func TestAuth_invalidSettings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const jwt, signIn = `{"jwt":{"jwks_url":"https://id.example/keys",`, `{"forward":{"pool":"sso","sign_in_url":`
	for _, tt := range []struct{ auth, pointer, message string }{
		{jwt + `"ca":"ca.pem"}}`, "/auth/jwt/ca", "PEM block"},
		{jwt + `"cookie":"a=b"}}`, "/auth/jwt/cookie", "cookie name"},
		{jwt + `"query":"a b"}}`, "/auth/jwt/query", "query parameter"},
		{signIn + `"login"}}`, "/auth/forward/sign_in_url", "must be a URL or a path"},
		{signIn + `"//login.example"}}`, "/auth/forward/sign_in_url", "must be a URL or a path"},
		{signIn + `"https://login.example{url}"}}`, "/auth/forward/sign_in_url", "only in the query"},
		{signIn + `"/login?rd={path}"}}`, "/auth/forward/sign_in_url", "rd={url}"},
		{signIn + `"/login?a\r\nb"}}`, "/auth/forward/sign_in_url", "must be a URL or a path"},
		{`{"keys":{"keys":[{"name":""}]}}`, "/auth/keys/keys/0/name", "without control characters, got"},
		{`{"basic":{"users":[{"name":"a:b"}]}}`, "/auth/basic/users/0/name", `without control characters or ":"`},
	} {
		h.do(http.MethodPost, "/routes", `{"id":"r","backend_pool":"a","auth":`+tt.auth+`}`).want(http.StatusBadRequest).at(tt.pointer, tt.message)
	}
}

// A per-user rate limit requires cluster protocol version 5 if it relies on a frontend's authentication, but not if the
// route authenticates users itself.
func TestRateLimit_perUserOfFrontend(t *testing.T) {
	t.Parallel()
	const limit = `"rate_limit":{"requests_per_second":1,"per":"user"}`
	for _, tt := range []struct{ method, path, body string }{
		{http.MethodPut, "/routes/r", `{"backend_pool":"a",` + limit + `}`},
		{http.MethodPatch, "/routes/r", `{"auth":null}`},
		{http.MethodPatch, "/frontends/f", `{` + limit + `}`},
		{http.MethodPost, "/apply", `{"routes":[{"id":"r","backend_pool":"a",` + limit + `}]}`},
	} {
		h := newHarness(t)
		h.do(http.MethodPut, "/frontends/f", `{"hosts":["a.example"],`+forwardAuthField+`}`).want(http.StatusCreated)
		h.do(http.MethodPut, "/routes/r", `{"backend_pool":"a",`+forwardAuthField+`,`+limit+`}`).want(http.StatusCreated)
		if p := h.store.View().Protocol(); p > 4 {
			t.Errorf("a limit with the route's own auth needs protocol %d, want at most 4", p)
		}
		h.do(tt.method, tt.path, tt.body).want(http.StatusOK)
		if v := h.store.View(); v.Protocol() != 5 || v.SpecsProtocol() != 5 {
			t.Errorf("%s %s: the state needs protocol %d and its backup %d, want 5", tt.method, tt.path, v.Protocol(), v.SpecsProtocol())
		}
	}
	h := newHarness(t)
	h.do(http.MethodPut, "/routes/r", `{"backend_pool":"a",`+limit+`}`).want(http.StatusBadRequest).at("/rate_limit/per", "the route or a frontend has auth")
	h.do(http.MethodPut, "/frontends/f", `{"hosts":["a.example"],`+limit+`}`).want(http.StatusBadRequest).at("/rate_limit/per", "the frontend has auth")
}

func TestWarnings_forgeableUserHeader(t *testing.T) {
	t.Parallel()
	const admin = `{"backend_pool":"a","match":{"path":"/admin"},"request_headers":{"set":{"X-User":"{user}"}},` + forwardAuthField + `}`
	for headers, want := range map[string]bool{`{}`: true, `{"add":{"X-User":"guest"}}`: true, `{"remove":["x-user"]}`: false, `{"set":{"X-User":"guest"}}`: false} {
		h := newHarness(t)
		open := `{"backend_pool":"a","request_headers":` + headers + `}`
		h.do(http.MethodPut, "/routes/open", open).want(http.StatusCreated)
		for path, body := range map[string]string{"/routes/admin": admin, "/routes/open": open} {
			h.do(http.MethodPut, "/routes/admin", admin)
			got := strings.Join(api.Warnings(h.do(http.MethodPut, path, body).header), "\n")
			if strings.Contains(got, "forge the X-User header") != want {
				t.Errorf("PUT %s while the open route has %s: warnings %q, want one about X-User: %t", path, headers, got, want)
			}
		}
	}
}
