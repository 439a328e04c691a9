package enginetest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// loginService is a fake of a third-party forward authentication service, based on that service's documentation.
type loginService struct {
	name, path, copied string // path and copied are the route's auth.forward.path and copy_headers
	answer             func(w http.ResponseWriter, r *http.Request, user string)
}

// asked returns the original URL that the service is asked to authorize.
func asked(r *http.Request) string {
	return r.Header.Get("X-Forwarded-Proto") + "://" + r.Header.Get("X-Forwarded-Host") + r.Header.Get("X-Forwarded-Uri")
}

func loginServices() []loginService {
	return []loginService{
		{"authelia", "/api/authz/forward-auth", `"Remote-User","Remote-Groups"`, func(w http.ResponseWriter, r *http.Request, user string) {
			switch {
			case r.Header.Get("X-Forwarded-Method") == "":
				w.WriteHeader(http.StatusBadRequest)
			case user != "":
				w.Header().Set("Remote-User", user)
				w.Header().Set("Remote-Groups", "admins,dev")
			case !strings.Contains(r.Header.Get("Accept"), "text/html"):
				w.WriteHeader(http.StatusUnauthorized)
				_, _ = io.WriteString(w, "401 Unauthorized")
			default:
				to := "https://auth.example.com/?rd=" + url.QueryEscape(asked(r)) + "&rm=" + r.Header.Get("X-Forwarded-Method")
				w.Header().Set("Location", to)
				w.Header().Set("Content-Type", "text/html; charset=utf-8")
				w.WriteHeader(http.StatusFound)
				_, _ = io.WriteString(w, `<a href="`+to+`">302 Found</a>`)
			}
		}},
		{"authentik", "/outpost.goauthentik.io/auth/traefik", `"X-authentik-username"`, func(w http.ResponseWriter, r *http.Request, user string) {
			if user != "" {
				w.Header().Set("X-authentik-username", user)
				return
			}
			http.SetCookie(w, &http.Cookie{Name: "authentik_proxy", Value: "begun"})
			http.SetCookie(w, &http.Cookie{Name: "other", Value: "2"})
			http.Redirect(w, r, r.Header.Get("X-Forwarded-Proto")+"://"+r.Header.Get("X-Forwarded-Host")+"/outpost.goauthentik.io/start?rd="+url.QueryEscape(asked(r)), http.StatusFound)
		}},
		{"oauth2-proxy", "/", `"X-Auth-Request-User"`, func(w http.ResponseWriter, _ *http.Request, user string) {
			if user != "" {
				http.SetCookie(w, &http.Cookie{Name: "_oauth2_proxy", Value: "renewed"})
				w.Header().Set("X-Auth-Request-User", user)
				w.WriteHeader(http.StatusAccepted)
				return
			}
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "<title>Sign In</title>")
		}},
	}
}

// serve starts the service. A session is a cookie that holds the user's name.
func (s *loginService) serve(t testing.TB) string {
	return httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path != s.path || r.ContentLength != 0 || r.Header.Get("Content-Type") != "" {
			t.Errorf("%s was asked by %s %s with %v, want GET %s without a body", s.name, r.Method, r.URL, r.Header, s.path)
		}
		own := strings.Trim(strings.Split(s.copied, ",")[0], `"`)
		for _, name := range []string{"Connection", "Upgrade", "X-Forwarded-Prefix", "Forwarded", own, strings.ReplaceAll(own, "-", "_")} {
			if v := r.Header.Get(name); v != "" && v != "keep-alive" {
				t.Errorf("%s was told %s: %s", s.name, name, v)
			}
		}
		user := ""
		if c, err := r.Cookie("session"); err == nil {
			user = c.Value
		}
		s.answer(w, r, user)
	})
}

// decided adds a pool named "auth" whose backend is the authentication service at addr.
func (w *world) decided(addr string) {
	w.views.Put(state.KindPool, `{"id":"auth","health":{"type":"none"}}`)
	w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"auth0","address":%q,"pool":"auth"}`, addr))
}

// testForwardAuth checks forward authentication with each fake auth service. Clients receive the service's redirects
// and cookies, and backends receive the user's name.
func testForwardAuth(t *testing.T, mk New) {
	const faked = "Remote-User: root\r\nremote_user: root\r\nX-authentik-username: root\r\nX_Auth_Request_User: root\r\nX-Forwarded-Prefix: /x\r\nX-Forwarded-Host: evil.example\r\nForwarded: host=evil.example\r\n"
	for _, s := range loginServices() {
		log := make(entries, 16)
		w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, `,"response_headers":{"set":{"X-Who":"{user}"}},"auth":{"forward":{"pool":"auth","path":"`+s.path+`","copy_headers":[`+s.copied+`]}}`, heads(t).addr)
		w.decided(s.serve(t))
		w.update()
		c := w.dial()
		ask := func(head string) (*http.Response, string) {
			return c.send("GET /private/x?a=1&b=%2F HTTP/1.1\r\nHost: app.example.com\r\n" + faked + head + "\r\n").answer("GET")
		}
		resp, body := ask("Accept: text/html\r\n")
		cookies := len(resp.Cookies())
		to, _ := url.Parse(resp.Header.Get("Location"))
		rd, here := to.Query().Get("rd"), w.scheme()+"://app.example.com/private/x?a=1&b=%2F"
		switch s.name {
		case "authelia":
			if resp.StatusCode != 302 || to.Host != "auth.example.com" || rd != here || !strings.Contains(body, "302 Found") {
				t.Errorf("authelia: %d to %s %q, want to log in and come back to %s", resp.StatusCode, to, body, here)
			}
			if resp, body := ask("Accept: */*\r\n"); resp.StatusCode != 401 || body != "401 Unauthorized" {
				t.Errorf("authelia: a program got %d %q", resp.StatusCode, body)
			}
			log.next(t)
		case "authentik":
			if resp.StatusCode != 302 || to.Host != "app.example.com" || rd != here || cookies != 2 {
				t.Errorf("authentik: %d to %s with %d cookies, want to log in and come back to %s", resp.StatusCode, to, cookies, here)
			}
		default:
			if resp.StatusCode != 403 || body != "<title>Sign In</title>" || resp.Header.Get("Content-Type") != "text/html; charset=utf-8" {
				t.Errorf("oauth2-proxy: %d %q, want its page", resp.StatusCode, body)
			}
		}
		if e := log.next(t); e.Reason != "auth_refused" || e.User != "" || e.Backend != "" {
			t.Errorf("%s: logged as %+v", s.name, e)
		}
		resp, body = ask("Cookie: session=alice\r\n")
		field := strings.ToLower(strings.Trim(strings.Split(s.copied, ",")[0], `"`))
		if lower := strings.ToLower(body); resp.StatusCode != 200 || strings.Count(lower, field+": alice\r\n") != 1 || strings.Count(lower, field+":") != 1 {
			t.Errorf("%s: alice gets %d, the backend %q", s.name, resp.StatusCode, body)
		}
		if strings.Contains(body, "x-auth-request-user: root") || s.name == "authelia" && (strings.Contains(strings.ToLower(body), "remote_user") || !strings.Contains(strings.ToLower(body), "remote-groups: admins,dev")) {
			t.Errorf("%s: the backend got %q", s.name, body)
		}
		if got := resp.Header.Get("Set-Cookie"); (got == "_oauth2_proxy=renewed") != (s.name == "oauth2-proxy") {
			t.Errorf("%s: the answer sets the cookie %q", s.name, got)
		}
		if e := log.next(t); e.User != "alice" || resp.Header.Get("X-Who") != "alice" {
			t.Errorf("%s: logged as %q, X-Who %q, want alice", s.name, e.User, resp.Header.Get("X-Who"))
		}
		c.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Type: text/plain\r\nCookie: session=alice\r\nContent-Length: 3\r\n\r\nabc")
		if resp, h := c.answer("POST"); resp.StatusCode != 200 || !strings.Contains(h, "POST / ") {
			t.Errorf("%s: a POST got %d %q", s.name, resp.StatusCode, h)
		}
	}
}

// testForwardAuthSpoofed checks that a client cannot spoof headers such as X-Original-URL or Remote-User, even by
// spelling them with underscores or dots.
func testForwardAuthSpoofed(t *testing.T, mk New) {
	service := httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.Header {
			if strings.Contains(strings.Join(values, ","), "spoofed") {
				t.Errorf("the auth service received %s: %q", name, values)
			}
		}
		if r.Header.Get("X-Tenant") != "shop" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	w := newWorld(t, mk, `,"auth":{"forward":{"pool":"auth","copy_headers":["Remote-User"]}}`, heads(t).addr)
	w.decided(service)
	w.update()
	head := "GET / HTTP/1.1\r\nHost: a\r\nX-Tenant: shop\r\n"
	for _, name := range []string{
		"X-Original-URL", "X-Original-URI", "X-Original-Method", "X-Original-Forwarded-For", "X-Rewrite-URL", "X-Request-URI", "X-Scheme",
		"X-Envoy-Original-Path", "X-Auth-Request-Redirect", "X-Forwarded-Uri", "X-Forwarded-Method", "X-Real-IP", "Remote-User",
	} {
		for _, separator := range []string{"-", "_", "."} {
			head += strings.ReplaceAll(name, "-", separator) + ": spoofed\r\n"
		}
	}
	resp, received := w.dial().send(head + "\r\n").answer("GET")
	if resp.StatusCode != 200 || strings.Contains(strings.ToLower(received), "remote") {
		t.Errorf("status %d, and the backend received %q; want 200 and no Remote-User", resp.StatusCode, received)
	}
}

// testForwardAuthFails checks that requests are rejected whenever the authentication service fails, regardless of the
// kind of failure.
func testForwardAuthFails(t *testing.T, mk New) {
	hang := make(chan struct{})
	service := httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		switch uri := r.Header.Get("X-Forwarded-Uri"); uri {
		case "/hang":
			select {
			case <-hang:
			case <-r.Context().Done():
			}
		case "/reset":
			panic(http.ErrAbortHandler)
		case "/500":
			w.WriteHeader(500)
		case "/large":
			w.WriteHeader(403)
			_, _ = io.WriteString(w, strings.Repeat("x", 1<<20))
		}
	})
	defer close(hang)
	w := newWorld(t, mk, `,"auth":{"forward":{"pool":"auth","timeout":"1m"}}`, heads(t).addr)
	setTimeout := func(d string) {
		w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","auth":{"forward":{"pool":"auth","timeout":"`+d+`"}}}`)
	}
	c := w.dial()
	wantCode(t, c.send(get), 503, "auth_unavailable") // the pool has no backend
	w.decided(service)
	w.update()
	c.head200(get)
	setTimeout("100ms") // use a short timeout only for the request that is meant to time out
	wantCode(t, c.send("GET /hang HTTP/1.1\r\nHost: a\r\n\r\n"), 503, "auth_unavailable")
	setTimeout("1m")
	for _, path := range []string{"/reset", "/500", "/large"} {
		wantCode(t, c.send("GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n"), 503, "auth_unavailable")
	}
	// Requests still succeed if one of two auth backends is down, or if the auth backend is at its connection limit.
	w.put(state.KindBackend, fmt.Sprintf(`{"id":"auth1","address":%q,"pool":"auth"}`, deadHost+":1"))
	for range 4 {
		c.head200(get)
	}
	w.views.Delete(state.KindBackend, "auth1")
	w.put(state.KindPool, `{"id":"auth","health":{"type":"none"},"max_connections":1,"queue":{"size":10,"timeout":"1m"}}`)
	clients := make([]*conn, 8)
	for i := range clients {
		clients[i] = w.dial().send(get)
	}
	for _, c := range clients {
		c.want(200, "*")
	}
	w.put(state.KindBackend, fmt.Sprintf(`{"id":"auth0","address":%q,"pool":"auth","admin_state":"stopped"}`, service))
	wantCode(t, c.send(get), 503, "auth_unavailable")
	if n := w.p.Stats().Route("r").Snapshot().Errors[stats.NoBackend.String()]; n != 6 {
		t.Errorf("%d requests counted, want 6", n)
	}
}

// testForwardAuthBeside combines basic authentication and forward authentication on a frontend. The auth service is
// consulted for clients without a valid password.
func testForwardAuthBeside(t *testing.T, mk New) {
	s := loginServices()[0]
	w := newWorld(t, mk, "", heads(t).addr)
	w.decided(s.serve(t))
	w.put(state.KindFrontend, `{"id":"f","hosts":["a"],"auth":{"preflight":true,"basic":{"users":[{"name":"bob","password_hash":"$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"}]},`+
		`"forward":{"pool":"auth","path":"`+s.path+`","copy_headers":["Remote-User"]}}}`)
	c := w.dial()
	for _, tc := range []struct {
		head   string
		status int
		who    string
	}{
		{"Authorization: Basic Ym9iOnNlY3JldA==", 200, ""}, // bob:secret
		{"Authorization: Basic Ym9iOndyb25n", 401, ""},
		{"Authorization: Basic Ym9iOndyb25n\r\nCookie: session=alice", 200, "remote-user: alice\r\n"},
		{"Cookie: session=alice", 200, "remote-user: alice\r\n"},
		{"X-None: 1", 401, ""},
	} {
		resp, h := c.send("GET / HTTP/1.1\r\nHost: a\r\nRemote-User: root\r\n" + tc.head + "\r\n\r\n").answer("GET")
		h = strings.ToLower(h)
		if resp.StatusCode != tc.status || strings.Contains(h, "root") || tc.who != "" && !strings.Contains(h, tc.who) {
			t.Errorf("%s: %d %q, want %d %s", tc.head, resp.StatusCode, h, tc.status, tc.who)
		}
	}
	c.send("OPTIONS / HTTP/1.1\r\nHost: a\r\nRemote-User: root\r\nOrigin: https://b.example\r\nAccess-Control-Request-Method: PUT\r\n\r\n")
	if resp, h := c.answer("OPTIONS"); resp.StatusCode != 200 || strings.Contains(h, "root") {
		t.Errorf("a preflight got %d %q, want it to pass", resp.StatusCode, h)
	}
	c.send("GET / HTTP/1.1\r\nHost: b\r\n\r\n").want(200, "*") // other hosts need no authentication
	// Removing the auth settings takes effect.
	w.put(state.KindFrontend, `{"id":"f","hosts":["a"]}`)
	c.send(get).want(200, "*")
	w.put(state.KindRoute, `{"id":"s","priority":1,"backend_pool":"web","auth":{"forward":{"pool":"auth","path":"`+s.path+`"}}}`)
	c.send(get).want(401, "*")
}

// testForwardAuthSocket checks forward authentication for WebSockets.
func testForwardAuthSocket(t *testing.T, mk New) {
	s := loginServices()[0]
	w := newWorld(t, mk, `,"auth":{"forward":{"pool":"auth","path":"`+s.path+`","copy_headers":["Remote-User"]}}`, httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		c, err := websocket.Accept(w, r, nil)
		if err != nil {
			t.Errorf("accept: %v", err)
			return
		}
		_ = c.Close(websocket.StatusNormalClosure, r.Header.Get("Remote-User"))
	}))
	w.decided(s.serve(t))
	w.update()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	tr := &http.Transport{TLSClientConfig: w.tls, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, w.addr)
	}}
	defer tr.CloseIdleConnections()
	url := "ws://a.example/ws"
	if w.tls != nil {
		url = "wss://a.example/ws"
	}
	dial := func(cookie string) (*websocket.Conn, *http.Response, error) {
		return websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: &http.Client{Transport: tr}, HTTPHeader: http.Header{"Cookie": {cookie}}})
	}
	if _, resp, err := dial("session="); err == nil || resp == nil || resp.StatusCode != 401 {
		t.Errorf("a stranger's socket: %v, want 401", err)
	}
	c, _, err := dial("session=alice")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.CloseNow() }()
	_, _, err = c.Read(ctx)
	if err == nil || !strings.Contains(err.Error(), `"alice"`) {
		t.Errorf("the socket ended with %v, want alice's name", err)
	}
}

// grpcDecided checks forward authentication for gRPC calls.
func grpcDecided(ctx context.Context, t *testing.T, w *grpcWorld) {
	service := httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Authorization") {
		case "Bearer alice":
		case "":
			http.Redirect(w, r, "https://auth.example.com/", http.StatusFound)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	})
	w.decided(service)
	w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","auth":{"forward":{"pool":"auth"}}}`)
	defer w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web"}`)
	for token, want := range map[string]codes.Code{"": codes.Unauthenticated, "Bearer bob": codes.PermissionDenied, "Bearer alice": codes.OK} {
		if _, err := w.tc.EmptyCall(metadata.AppendToOutgoingContext(ctx, "authorization", token), &testgrpc.Empty{}); status.Code(err) != want {
			t.Errorf("a call with %q: %v, want %s", token, err, want)
		}
	}
}

// testForwardAuthSecretUser checks that a credential is not logged as the user if it is the first copied header.
func testForwardAuthSecretUser(t *testing.T, mk New) {
	for name, value := range map[string]string{
		"Authorization": "Bearer abc", "X-Auth-Request-Access-Token": "abc", "X-Identity": "eyJhbGciOiJIUzI1NiJ9.e30.c2ln",
	} {
		log := make(entries, 1)
		w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, `,"auth":{"forward":{"pool":"auth","copy_headers":["`+name+`"]}}`, heads(t).addr)
		service := httpBackend(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set(name, value) })
		w.views.Put(state.KindPool, `{"id":"auth","health":{"type":"none"}}`)
		w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"auth","address":%q,"pool":"auth"}`, service))
		w.update()
		_, received := w.dial().send(get).answer("GET")
		if e := log.next(t); e.User != "REDACTED" || !strings.Contains(received, value) {
			t.Errorf("%s: the logged user is %q and the backend received %q; want REDACTED and the header", name, e.User, received)
		}
	}
}
