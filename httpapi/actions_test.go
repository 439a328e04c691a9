package httpapi_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

var noHeaderOps = api.HeaderOps{Set: map[string]string{}, Add: map[string]string{}, Remove: []string{}}

func TestRouteShape_roundTrip(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var got, back api.Route
	h.do(http.MethodPost, "/routes", `{"id":"s","match":{"path":"/api"},"split":[{"pool":"a","weight":9},{"pool":"b","weight":1}],
		"request_headers":{"set":{"X-Client":"{client_ip}"},"remove":["X-Debug"]},"rewrite":{"strip_prefix":"/api","host":"backend"},
		"mirror":{"pool":"m"},"rate_limit":{"requests_per_second":5,"per":"client_ip"},"access":{"allow":["10.1.2.3/8"]}}`).want(http.StatusCreated).into(&got)
	want := api.RateLimit{RequestsPerSecond: 5, Burst: 5, Per: "client_ip", Status: 429}
	if got.RateLimit != want || got.Mirror.Percent != 100 || got.Rewrite.StripPrefix != "/api" || got.Access.Allow[0] != "10.0.0.0/8" || len(got.Actions) != 6 || len(got.Split) != 2 || got.BackendPool != "" {
		t.Errorf("route = %+v", got)
	}
	// Sending the returned route back with PUT does not change it.
	doc, err := json.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	h.do(http.MethodPut, "/routes/s", string(doc)).want(http.StatusOK).into(&back)
	if d := cmp.Diff(got, back); d != "" {
		t.Errorf("PUT of what GET said changed it: %s", d)
	}
	back = api.Route{} // reset it, because decoding merges into existing maps
	h.do(http.MethodPatch, "/routes/s", `{"mirror":{"percent":10},"request_headers":{"set":{"X-Client":null,"X-New":"1"}},"rate_limit":null}`).
		want(http.StatusOK).into(&back)
	if back.Mirror != (api.Mirror{Pool: "m", Percent: 10}) || back.RateLimit.RequestsPerSecond != 0 || len(back.RequestHeaders.Set) != 1 || back.RequestHeaders.Set["X-New"] != "1" {
		t.Errorf("after the patch: %+v", back)
	}
	for _, pool := range []string{"a", "b", "m"} {
		h.do(http.MethodDelete, "/pools/"+pool, "").want(http.StatusConflict)
	}
	var list []api.Route
	h.do(http.MethodGet, "/routes?pool=b", "").want(http.StatusOK).into(&list)
	if len(list) != 1 {
		t.Errorf("routes of pool b: %+v, want the split one", list)
	}
	h.do(http.MethodPost, "/routes", `{"id":"r","redirect":{"status":308,"scheme":"https"}}`).want(http.StatusCreated)
}

// TestRouteAuth_roundTrip checks that a route from an API response, which omits password hashes, can be sent back with
// PUT.
func TestRouteAuth_roundTrip(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var got, back api.Route
	h.do(http.MethodPost, "/routes", `{"id":"s","backend_pool":"a","request_headers":{"set":{"X-User":"{user}"}},
		"auth":{"basic":{"users":[{"name":"a","password_hash":"$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"}]}}}`).want(http.StatusCreated).into(&got)
	doc, err := json.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	h.do(http.MethodPut, "/routes/s", string(doc)).want(http.StatusOK).into(&back)
	if d := cmp.Diff(got, back); d != "" {
		t.Errorf("PUT of what GET said changed it: %s", d)
	}
	h.do(http.MethodPost, "/apply", `{"routes":[`+string(doc)+`]}`).want(http.StatusOK)
	if r, _ := h.store.View().Route("s"); r.ModifyIndex != got.ModifyIndex || r.Auth.Basic.Users[0].PasswordHash == "" {
		t.Errorf("the stored route is %+v", r)
	}
	h.do(http.MethodPut, "/routes/copy", string(doc)).want(http.StatusBadRequest)
	h.do(http.MethodPost, "/routes", `{"id":"copy","backend_pool":"a","auth":{"basic":{"users":[{"name":"a"}]}}}`).want(http.StatusBadRequest).at("/auth/basic/users/0/password_hash", "must be there")
	h.do(http.MethodPatch, "/routes/s", `{"auth":null}`).want(http.StatusBadRequest).at("/request_headers/set/X-User", "auth")
}

// TestJWT_roundTrip checks that JWT settings are unchanged after they are read from the API and written back.
func TestJWT_roundTrip(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var r, back api.Route
	h.do(http.MethodPost, "/routes", `{"id":"s","backend_pool":"a","auth":{"jwt":{"jwks_url":"https://id.example/keys","audience":["shop"],"claims":{"role":"admin"},"claim_headers":{"X-Role":"role"}}}}`).want(http.StatusCreated).into(&r)
	want := &api.JWTAuth{JWKSURL: "https://id.example/keys", Audience: []string{"shop"}, Claims: map[string]string{"role": "admin"}, Header: "Authorization", ClaimHeaders: map[string]string{"X-Role": "role"}, UserClaim: "sub"}
	if d := cmp.Diff(want, r.Auth.JWT); d != "" {
		t.Errorf("auth.jwt: %s", d)
	}
	doc, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	h.do(http.MethodPut, "/routes/s", string(doc)).want(http.StatusOK).into(&back)
	if d := cmp.Diff(r, back); d != "" {
		t.Errorf("PUT of what GET said changed it: %s", d)
	}
	for _, tt := range []struct{ jwt, pointer, message string }{
		{`{}`, "/auth/jwt/jwks_url", "jwks.json"},
		{`{"jwks_url":"file:///etc/passwd"}`, "/auth/jwt/jwks_url", "must be the URL"},
		{`{"jwks_url":"https://id.example/keys","claim_headers":{"Host":"sub"}}`, "/auth/jwt/claim_headers/Host", "rewrite.host"},
		{`{"jwks_url":"https://id.example/keys","claim_headers":{"X-A":""}}`, "/auth/jwt/claim_headers/X-A", "must be the name of the claim"},
	} {
		h.do(http.MethodPost, "/routes", `{"id":"r","backend_pool":"a","auth":{"jwt":`+tt.jwt+`}}`).want(http.StatusBadRequest).at(tt.pointer, tt.message)
	}
}

// TestForwardAuth_roundTrip configures forward authentication on a route and a frontend, and checks that its pool then
// counts as in use.
func TestForwardAuth_roundTrip(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const auth = `"auth":{"forward":{"pool":"sso","path":"/verify?x=1","copy_headers":["Remote-User"]}}`
	var r, back api.Route
	h.do(http.MethodPost, "/routes", `{"id":"s","backend_pool":"a","request_headers":{"set":{"X-User":"{user}"}},`+auth+`}`).want(http.StatusCreated).into(&r)
	want := &api.ForwardAuth{Pool: "sso", Path: "/verify?x=1", CopyHeaders: []string{"Remote-User"}, Timeout: "10s"}
	if d := cmp.Diff(want, r.Auth.Forward); d != "" {
		t.Errorf("auth.forward: %s", d)
	}
	doc, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	h.do(http.MethodPut, "/routes/s", string(doc)).want(http.StatusOK).into(&back)
	if d := cmp.Diff(r, back); d != "" {
		t.Errorf("PUT of what GET said changed it: %s", d)
	}
	h.do(http.MethodDelete, "/pools/sso", "").want(http.StatusConflict)
	h.do(http.MethodDelete, "/routes/s", "").want(http.StatusNoContent)
	h.do(http.MethodPost, "/frontends", `{"id":"f","hosts":["a.example"],`+auth+`}`).want(http.StatusCreated)
	h.do(http.MethodDelete, "/pools/sso", "").want(http.StatusConflict)
	for _, tt := range []struct{ forward, pointer, message string }{
		{`{}`, "/auth/forward/pool", "must"},
		{`{"pool":"sso","path":"https://auth.example/verify"}`, "/auth/forward/path", "as a backend of the pool"},
		{`{"pool":"sso","path":"/a b"}`, "/auth/forward/path", "must be a path"},
		{`{"pool":"sso","copy_headers":["Remote-User","Host"]}`, "/auth/forward/copy_headers/1", "rewrite.host"},
		{`{"pool":"sso","timeout":"2m"}`, "/auth/forward/timeout", "1m"},
	} {
		h.do(http.MethodPost, "/routes", `{"id":"r","backend_pool":"a","auth":{"forward":`+tt.forward+`}}`).want(http.StatusBadRequest).at(tt.pointer, tt.message)
	}
}

func TestRouteShape_badInput(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for _, tt := range []struct{ body, pointer, message string }{
		{`{"backend_pool":"a","request_headers":{"set":{"X-A":"{clientip}"}}}`, "/request_headers/set/X-A", "{client_ip}"},
		{`{"backend_pool":"a","request_headers":{"sett":{}}}`, "/request_headers/sett", `did you mean "set"?`},
		{`{"backend_pool":"a","response_headers":{"add":{"Content-Length":"5"}}}`, "/response_headers/add/Content-Length", "the body's framing"},
		{`{"backend_pool":"a","redirect":{"status":200}}`, "/redirect/status", "301"},
		{`{"split":[{"pool":"a","wait":1}]}`, "/split/0/wait", "unknown field"},
		{`{"backend_pool":"a","rate_limit":{"requests_per_second":"5"}}`, "/rate_limit/requests_per_second", "must be a number"},
	} {
		h.do(http.MethodPost, "/routes", tt.body).want(http.StatusBadRequest).at(tt.pointer, tt.message)
	}
}

// TestWriteBack_olderNodes checks that sending a GET response back with PUT produces a command that 0.1.0 nodes
// understand, provided that the object uses no newer feature.
func TestWriteBack_olderNodes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for _, tt := range []struct {
		kind       state.Kind
		path, body string
	}{
		{state.KindPool, "/pools/a", `{}`},
		{state.KindBackend, "/backends/b", `{"address":"10.0.0.1:80","pool":"a"}`},
		{state.KindRoute, "/routes/r", `{"backend_pool":"a","rate_limit":{"requests_per_second":5}}`},
		{state.KindFrontend, "/frontends/f", `{"hosts":["a.example"]}`},
	} {
		value := json.RawMessage(h.do(http.MethodPut, tt.path, tt.body).want(http.StatusCreated).body)
		b, err := state.Encode(state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbPut, Kind: tt.kind, ID: "x", Value: value}}})
		if err != nil || state.Requires(b) > state.FirstProtocol {
			t.Errorf("%s written back needs protocol %d, %v: %s", tt.path, state.Requires(b), err, value)
		}
	}
}
