package httpapi_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/state"
)

const nodeSocket = "/var/lib/lbnode/api.sock"

// from sends a local request, either over the node's Unix socket or over loopback.
func (h *harness) from(socket bool, method, path string, headers ...header) *httptest.ResponseRecorder {
	h.t.Helper()
	body := ""
	if method == http.MethodPatch {
		body = `{"weight":2}`
	}
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.RemoteAddr, r.Host = "127.0.0.1:40000", "localhost"
	if socket {
		r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, net.Addr(&net.UnixAddr{Name: nodeSocket, Net: "unix"})))
	}
	for _, e := range headers {
		name, value, _ := strings.Cut(string(e), ": ")
		r.Header.Add(name, value)
	}
	rec := httptest.NewRecorder()
	h.srv.ServeHTTP(rec, r)
	return rec
}

// TestLocal checks access for each combination of node settings, transport and credentials.
func TestLocal(t *testing.T) {
	t.Parallel()
	const never, always, unguarded = "never", "always", "unguarded"
	right := auth.Mint("root")
	ways := []struct {
		name                     string
		socket, forwarded, wrong bool   // if wrong is set, the request carries an unknown token
		want                     string // when access is granted: always, never, or only while no token or secret exists
	}{
		{name: "loopback", want: unguarded},
		{name: "loopback, wrong token", wrong: true, want: unguarded},
		{name: "forwarded", forwarded: true, want: never},
		{name: "forwarded, wrong token", forwarded: true, wrong: true, want: never},
		{name: "socket", socket: true, want: always},
		{name: "socket, wrong token", socket: true, wrong: true, want: never},
		{name: "socket, forwarded", socket: true, forwarded: true, want: never},
	}
	worlds := []struct {
		name                     string
		secret, token, bootstrap bool
	}{{name: "nothing"}, {name: "secret", secret: true}, {name: "token", token: true}, {name: "both", secret: true, token: true}, {name: "token in a file", bootstrap: true}}
	for _, w := range worlds {
		h := newHarness(t, func(c *httpapi.Config) {
			c.Access.Secret, c.Access.Socket, c.Access.Listens = w.secret, nodeSocket, "127.0.0.1:9080"
			if w.bootstrap {
				c.Access.Bootstrap = func() string { return "the-token-of-an-operator-in-a-file" }
			}
		})
		put := state.Op{Verb: state.VerbPut, Kind: state.KindBackend, ID: "b1", Value: []byte(`{"address":"h:1","pool":"p"}`)}
		if _, err := h.store.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{put}}); err != nil {
			t.Fatal(err)
		}
		if w.token {
			h.tokenOf("root", state.RoleAdmin, right, "")
		}
		for _, way := range ways {
			let := way.want == always || way.want == unguarded && w.name == "nothing"
			var headers []header
			if way.forwarded {
				headers = append(headers, "X-Forwarded-For: 203.0.113.7")
			}
			with := func(token string) []header { return append(slices.Clone(headers), bearer(token)) }
			sent := headers
			if way.wrong {
				sent = with(auth.Mint("root"))
			}
			for _, e := range []string{"GET /pools", "GET /metrics", "GET /whoami", "PATCH /backends/b1", "GET /snapshot", "GET /tokens"} {
				method, path, _ := strings.Cut(e, " ")
				rec := h.from(way.socket, method, path, sent...)
				if rec.Code != http.StatusOK && rec.Code != http.StatusUnauthorized && rec.Code != http.StatusTooManyRequests || let != (rec.Code == http.StatusOK) {
					t.Errorf("%s; %s: %s = %d %s, want it let in: %v", w.name, way.name, e, rec.Code, rec.Body, let)
				}
				if named := rec.Header().Get(api.HeaderSocket); (named == nodeSocket) != (way.name == "loopback" && !let) {
					t.Errorf("%s; %s: %s names the socket %q", w.name, way.name, e, named)
				}
				if at := rec.Header().Get(api.HeaderListens); (at == "127.0.0.1:9080") != way.socket {
					t.Errorf("%s; %s: %s says that the API listens at %q", w.name, way.name, e, at)
				}
			}
			if rec := h.from(way.socket, http.MethodGet, "/livez", sent...); rec.Code != http.StatusOK {
				t.Errorf("%s; %s: GET /livez = %d, want it open", w.name, way.name, rec.Code)
			}
			if w.token {
				if rec := h.from(way.socket, http.MethodGet, "/snapshot", with(right)...); rec.Code != http.StatusOK {
					t.Errorf("%s; %s with the right token: GET /snapshot = %d", w.name, way.name, rec.Code)
				}
			}
		}
	}
}

// A 401 response explains why a token is required and how to get one.
func TestLocal_refusalHelps(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		secret  bool
		token   bool
		headers []header
		says    []string
	}{
		{"secret", true, false, nil, []string{"b3scale API secret", "lbctl token create", "as root"}},
		{"forwarded", false, false, []header{"X-Forwarded-Proto: https", "X-Forwarded-For: 203.0.113.7"}, []string{"the X-Forwarded-For header", "/bbb/ and /api/v1", "lbctl token create"}},
		{"token", false, true, nil, []string{"Authorization: Bearer TOKEN", "lbctl needs no token when run as root or as the user that runs lbnode"}},
		{"token, forwarded", false, true, []header{"Forwarded: for=203.0.113.7"}, []string{"Authorization: Bearer TOKEN"}},
	} {
		h := newHarness(t, func(c *httpapi.Config) { c.Access.Secret, c.Access.Socket = tt.secret, nodeSocket })
		if tt.token {
			h.token("root", state.RoleAdmin, "")
		}
		rec := h.from(false, http.MethodGet, "/pools", tt.headers...)
		for _, part := range tt.says {
			if rec.Code != http.StatusUnauthorized || !strings.Contains(rec.Body.String(), part) {
				t.Errorf("%s: GET /pools = %d %s, want 401 and %q", tt.name, rec.Code, rec.Body, part)
			}
		}
	}
}

// Every header that identifies a proxy is detected, and ordinary client headers are not.
func TestLocal_proxyHeaders(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for name, want := range map[string]int{
		"Forwarded": 401, "Via": 401, "X-Forwarded-For": 401, "X-Forwarded-Proto": 401, "X-Forwarded-Client-Cert": 401, "x-real-ip": 401, "X-Envoy-External-Address": 401,
		"CF-Connecting-IP": 401, "X-Original-URL": 401,
		"User-Agent": 200, "Accept": 200, "X-Request-Id": 200, "Traceparent": 200, "Cookie": 200, "Origin": 200,
	} {
		if rec := h.from(false, http.MethodGet, "/pools", header(name+": x")); rec.Code != want {
			t.Errorf("GET /pools with %s = %d %s, want %d", name, rec.Code, rec.Body, want)
		}
	}
}

// With --insecure, proxied requests need no token, unless a b3scale secret is set or a token exists.
func TestLocal_insecure(t *testing.T) {
	t.Parallel()
	forwarded := header("X-Forwarded-For: 203.0.113.7")
	h := newHarness(t, func(c *httpapi.Config) { c.Access.Insecure = true })
	h.do(http.MethodGet, "/pools", "", forwarded).want(http.StatusOK)
	h.token("root", state.RoleAdmin, "")
	h.do(http.MethodGet, "/pools", "", forwarded).want(http.StatusUnauthorized)
	h = newHarness(t, func(c *httpapi.Config) { c.Access.Insecure, c.Access.Secret = true, true })
	h.do(http.MethodGet, "/pools", "").want(http.StatusUnauthorized)
}

// The change history records requests on the Unix socket as made by "local", like loopback requests without a token.
// Socket requests keep working once tokens exist.
func TestLocal_actor(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *httpapi.Config) { c.Access.Secret = true })
	h.do(http.MethodPost, "/backends", `{"id":"b1","address":"h:1"}`).want(http.StatusUnauthorized)
	h.token("root", state.RoleAdmin, "")
	if rec := h.from(true, http.MethodDelete, "/tokens/root?force=true"); rec.Code != http.StatusNoContent {
		t.Fatalf("DELETE /tokens/root = %d %s", rec.Code, rec.Body)
	}
	if ch, _ := h.store.View().Change(h.store.View().Index); ch.Actor != "local" {
		t.Errorf("actor = %q, want local", ch.Actor)
	}
	if rec := h.from(true, http.MethodGet, "/whoami"); !strings.Contains(rec.Body.String(), `"actor":"local","role":"admin"`) {
		t.Errorf("GET /whoami = %s", rec.Body)
	}
}
