package enginetest

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// put stores an object and applies the new configuration.
func (w *world) put(k state.Kind, doc string) {
	w.t.Helper()
	w.views.Put(k, doc)
	if err := w.p.Update(w.views.View()); err != nil {
		w.t.Fatal(err)
	}
}

// heads returns a backend that responds with the request head that it received.
func heads(t testing.TB) *backend {
	return rawBackend(t, func(c *conn, _ int) {
		for {
			h := c.head()
			if h == "" {
				return
			}
			c.send(fmt.Sprintf("HTTP/1.1 200 OK\r\nServer: secret\r\nX-Old: 1\r\nContent-Length: %d\r\n\r\n%s", len(h), h))
		}
	})
}

func (c *conn) head200(req string) (*http.Response, string) {
	c.t.Helper()
	resp, body := c.send(req).answer("GET")
	if resp.StatusCode != 200 {
		c.t.Fatalf("%q = %d %q, want 200", req, resp.StatusCode, body)
	}
	return resp, body
}

func testHeaders(t *testing.T, mk New) {
	w := newWorld(t, mk, `,"request_headers":{"set":{"X-Who":"{client_ip} {route}/{backend} {{x}","User-Agent":"lb"},"add":{"X-Tag":"b"},"remove":["X-Debug"]},`+
		`"response_headers":{"set":{"X-Where":"{backend}{path}","x-old":"2"},"add":{"X-Id":"{request_id}"},"remove":["server"]}`, heads(t).addr)
	c := w.dial()
	for range 2 {
		resp, h := c.head200("GET /p?q=1 HTTP/1.1\r\nHost: a\r\nUser-Agent: x\r\nX-Tag: a\r\nx-debug: 1\r\nX-Who: me\r\n\r\n")
		for _, want := range []string{"X-Who: 127.0.0.1 r/b0 {x}\r\n", "User-Agent: lb\r\n", "X-Tag: a\r\n", "X-Tag: b\r\n"} {
			if strings.Count(strings.ToLower(h), strings.ToLower(want)) != 1 { // HTTP/2 header names are lower case
				t.Errorf("the backend got %q, want %q once", h, want)
			}
		}
		for _, bad := range []string{"ebug", "X-Who: me", "User-Agent: x"} {
			if strings.Contains(h, bad) {
				t.Errorf("the backend got %q in %q", bad, h)
			}
		}
		if resp.Header.Get("Server") != "" || resp.Header.Get("X-Where") != "b0/p" || len(resp.Header["X-Old"]) != 1 || resp.Header.Get("X-Old") != "2" {
			t.Errorf("the client got %v", resp.Header)
		}
		if id := resp.Header.Get("X-Id"); !regexp.MustCompile(`^[0-9a-f]{32}$`).MatchString(id) || !strings.Contains(h, "X-Request-Id: "+id+"\r\n") {
			t.Errorf("request id %q", id)
		}
	}
	// The header rules also apply to a request with a chunked body.
	c.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nX-Debug: 1\r\n\r\n")
	if resp, h := c.answer("POST"); resp.StatusCode != 200 || strings.Contains(h, "Debug") {
		t.Errorf("answer %d %q", resp.StatusCode, h)
	}
}

func testRewrite(t *testing.T, mk New) {
	b := heads(t)
	for _, tc := range []struct{ rewrite, path, want string }{
		{`"strip_prefix":"/api"`, "/api/x?q=a/b%2f", "/x?q=a/b%2f"},
		{`"strip_prefix":"/api"`, "/api", "/"},
		{`"strip_prefix":"/api"`, "/apix", "/apix"},
		{`"strip_prefix":"/api"`, "/api//x%20y//", "//x%20y//"},
		{`"strip_prefix":"/api"`, "/%61pi/x", "/x"},
		{`"replace_prefix":"/v2"`, "/x", "/v2/x"},
		{`"replace_prefix":"/v2/"`, "/", "/v2/"},
		{`"regex":"^/user/(\\d+)$","replacement":"/u/${1}/x"`, "/user/17", "/u/17/x"},
		{`"regex":"^/user/(\\d+)$","replacement":"/u/${1}"`, "/user/a", "/user/a"},
		{`"regex":"^/s(.*)$","replacement":"/d/$1"`, "/s../x", "400"},
		{`"strip_prefix":"/api"`, "/x/../api/y", "400"},
		{`"strip_prefix":"/api"`, "/api%2fx", "400"},
		{`"regex":"^/cut","replacement":"cut"`, "/cut", "400"},
	} {
		w := newWorld(t, mk, `,"rewrite":{`+tc.rewrite+`}`, b.addr)
		resp, h := w.dial().send("GET " + tc.path + " HTTP/1.1\r\nHost: a\r\n\r\n").answer("GET")
		if tc.want == "400" {
			if resp.StatusCode != 400 {
				t.Errorf("%s: %s = %d %q, want 400", tc.rewrite, tc.path, resp.StatusCode, h)
			}
			continue
		}
		if got, _, _ := strings.Cut(strings.TrimPrefix(h, "GET "), " "); got != tc.want {
			t.Errorf("%s: %s went on as %q, want %q", tc.rewrite, tc.path, got, tc.want)
		}
	}
	for host, want := range map[string]string{"preserve": "a.example:1", "backend": "", "x.example:81": "x.example:81"} {
		w := newWorld(t, mk, `,"rewrite":{"host":"`+host+`"}`, b.addr)
		if want == "" {
			want = w.reached(b.addr)
		}
		_, h := w.dial().head200("GET / HTTP/1.1\r\nHost: a.example:1\r\n\r\n")
		if !strings.Contains(h, "\r\nHost: "+want+"\r\n") || !strings.Contains(h, "X-Forwarded-Host: a.example:1\r\n") {
			t.Errorf("host %s: the backend got %q", host, h)
		}
	}
}

func testRedirect(t *testing.T, mk New) {
	w := newWorld(t, mk, "", heads(t).addr)
	own, other := w.scheme(), map[string]string{"http": "https", "https": "http"}[w.scheme()]
	for _, tc := range []struct{ redirect, path, host, want string }{
		{`"status":301,"scheme":"` + other + `"`, "/x?a=1", "a.example:8080", "301 " + other + "://a.example/x?a=1"},
		{`"status":308,"host":"new.example:8443"`, "//evil.example/x", "a", "308 " + own + "://new.example:8443//evil.example/x"},
		{`"status":302,"path":"/v2{path}","strip_query":true`, "/x?a=1", "a", "302 " + own + "://a/v2/x"},
		{`"status":303,"path":"/done"`, "/x", "[::1]:80", "303 " + own + "://[::1]:80/done"},
		{`"status":308,"scheme":"` + other + `","port":8443`, "/x", "a.example:8080", "308 " + other + "://a.example:8443/x"},
		{`"status":308,"host":"www.{host}"`, "/x", "a.example:8080", "308 " + own + "://www.a.example:8080/x"},
		{`"status":308,"host":"www.{host}"`, "/x", "www.a.example", "503 "}, // not redirected, because the result would be www.www.a.example
		{`"status":308,"path":"/v2{path}"`, "/v2/x", "a", "503 "},
		{`"status":307,"scheme":"` + own + `"`, "/x", "a", "503 "}, // the URL already equals the redirect target, and the route has no pool
		{`"status":307,"always":true`, "/x", "a", "307 " + own + "://a/x"},
	} {
		w.put(state.KindRoute, `{"id":"to","priority":1,"redirect":{`+tc.redirect+`}}`)
		c := w.dial()
		resp := c.send("GET "+tc.path+" HTTP/1.1\r\nHost: "+tc.host+"\r\n\r\n").want(0, "*")
		if got := fmt.Sprintf("%d %s", resp.StatusCode, resp.Header.Get("Location")); got != tc.want {
			t.Errorf("%s: %s = %q, want %q", tc.redirect, tc.path, got, tc.want)
		}
		c.send("HEAD " + tc.path + " HTTP/1.1\r\nHost: " + tc.host + "\r\n\r\n").answer("HEAD") // the connection stays open
	}
	w.put(state.KindRoute, `{"id":"to","priority":1,"redirect":{"status":301,"scheme":"`+own+`","host":"a"},"backend_pool":"web"}`)
	w.dial().head200(get) // the URL already equals the redirect target, so the request is proxied
	w.dial().send("GET / HTTP/1.1\r\nHost: b\r\n\r\n").want(301, "")
	w.put(state.KindRoute, `{"id":"old","priority":2,"match":{"host":"*.old.example"},"redirect":{"status":301,"host":"{subdomain}.new.example"}}`)
	if to := w.dial().send("GET /x HTTP/1.1\r\nHost: shop.old.example\r\n\r\n").want(301, "").Header.Get("Location"); to != own+"://shop.new.example/x" {
		t.Errorf("shop.old.example went to %s", to)
	}
	w.dial().send("POST / HTTP/1.1\r\nHost: b\r\nContent-Length: 5\r\n\r\nhello").want(301, "")
}

func testSplit(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, fixed("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\na")).addr)
	b := rawBackend(t, fixed("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nb"))
	w.views.Put(state.KindPool, `{"id":"canary","health":{"type":"none"}}`)
	w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"c0","address":%q,"pool":"canary"}`, b.addr))
	w.put(state.KindRoute, `{"id":"s","priority":1,"split":[{"pool":"web","weight":1},{"pool":"canary","weight":1}]}`)
	count := map[string]int{}
	c := w.dial()
	for range 100 {
		_, body := c.head200(get)
		count[body]++
	}
	if count["a"] < 15 || count["b"] < 15 { // 15 is 7 standard deviations below the expected 50
		t.Errorf("an even split of 100 requests gave %v", count)
	}
	w.put(state.KindRoute, `{"id":"s","priority":1,"split":[{"pool":"web","weight":1},{"pool":"canary","weight":1}],"split_by":"header:X-User"}`)
	seen := map[string]bool{}
	for i := range 20 {
		req := fmt.Sprintf("GET / HTTP/1.1\r\nHost: a\r\nX-User: %d\r\n\r\n", i)
		_, first := c.head200(req)
		_, again := w.dial().head200(req)
		if seen[first] = true; first != again {
			t.Errorf("user %d went to %s and %s", i, first, again)
		}
	}
	if len(seen) != 2 {
		t.Errorf("20 users went to %v alone", seen)
	}
	w.put(state.KindRoute, `{"id":"s","priority":1,"split":[{"pool":"web","weight":0},{"pool":"canary","weight":1}]}`)
	for range 20 {
		c.send(get).want(200, "b")
	}
}

// testSplitMixed splits traffic between a plain HTTP pool and an HTTPS pool. Both pools must get their share, even if
// each client sends only one request.
func testSplitMixed(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, fixed("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\na")).addr)
	secure := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "b") }))
	defer secure.Close()
	w.views.Put(state.KindPool, `{"id":"secure","health":{"type":"none"},"tls":{"skip_verify":true}}`)
	w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"s0","address":%q,"pool":"secure"}`, secure.URL))
	w.put(state.KindRoute, `{"id":"s","priority":1,"split":[{"pool":"web","weight":1},{"pool":"secure","weight":1}]}`)
	count := map[string]int{}
	for range 100 {
		c := w.dial()
		_, body := c.head200(get)
		count[body]++
		c.Close()
	}
	if count["a"] < 15 || count["b"] < 15 { // 15 is 7 standard deviations below the expected 50
		t.Errorf("an even split of 100 requests gave %v", count)
	}
}

func testMirror(t *testing.T, mk New) {
	var ids sync.Map // request ids of the mirrored copies, by path
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Id", r.Header.Get("X-Request-Id"))
		echo(w, r)
	}))
	got := make(chan string, 100)
	hang := make(chan struct{})
	shadow := httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		ids.Store(r.URL.Path, r.Header.Get("X-Request-Id"))
		got <- fmt.Sprintf("%s %s %s%s %d", r.Method, r.URL.Path, r.Header.Get("X-Lbnode-Shadow"), r.Header.Get("Authorization"), len(body))
		if r.URL.Path == "/hang" {
			<-hang
		}
		w.WriteHeader(500)
	})
	defer close(hang)
	w.views.Put(state.KindPool, `{"id":"shadow","health":{"type":"none"}}`)
	w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"m0","address":%q,"pool":"shadow"}`, shadow))
	w.put(state.KindRoute, `{"id":"m","priority":1,"backend_pool":"web","mirror":{"pool":"shadow"}}`)
	c := w.dial()
	wait := func(want string) {
		t.Helper()
		select {
		case s := <-got:
			if s != want {
				t.Errorf("the mirror got %q, want %q", s, want)
			}
		case <-time.After(testTimeout):
			t.Fatalf("the mirror did not get %q", want)
		}
	}
	resp := c.send("GET /x HTTP/1.1\r\nHost: a\r\n\r\n").want(200, "")
	wait("GET /x m 0")
	if id, _ := ids.Load("/x"); id == "" || id != resp.Header.Get("X-Id") {
		t.Errorf("the copy has the request id %q, want %q", id, resp.Header.Get("X-Id"))
	}
	c.send("POST /y HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc").want(200, "abc")
	wait("POST /y m 3")
	c.send("POST /z HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n").want(200, "abc")
	wait("POST /z m 3")
	c.send(as("/hang", "NTLM "+ntlm1)).want(200, "") // the request does not wait for the mirror, and NTLM is not mirrored
	wait("GET /hang m 0")
	large := strings.Repeat("x", 70_000)
	c.send(fmt.Sprintf("POST /large HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(large), large)).want(200, large)
	c.send("GET /after HTTP/1.1\r\nHost: a\r\n\r\n").want(200, "")
	wait("GET /after m 0") // the large request was not mirrored
	eventually(t, "copies are counted", func() bool {
		route, node := w.p.Stats().Route("m").Snapshot().Errors, w.p.Stats().Total().Snapshot().Errors
		return route[stats.Mirrored.String()] == 5 && route[stats.MirrorSkipped.String()] == 1 &&
			node[stats.Mirrored.String()] == 5 && node[stats.MirrorSkipped.String()] == 1
	})
	w.views.Delete(state.KindBackend, "m0")
	w.put(state.KindRoute, `{"id":"m","priority":1,"backend_pool":"web","mirror":{"pool":"shadow"},"retries":1}`)
	c.send(get).want(200, "") // a missing mirror does not fail the request
}

func testRateLimit(t *testing.T, mk New) {
	w := newWorld(t, mk, `,"rate_limit":{"requests_per_second":0.01,"burst":3}`, heads(t).addr)
	c := w.dial()
	for range 3 {
		c.head200(get)
	}
	resp := c.send(get).want(429, "*")
	if s := resp.Header.Get("Retry-After"); s != "100" && s != "99" && s != "98" {
		t.Errorf("Retry-After = %q, want about 100", s)
	}
	c.send(get).want(429, "*") // the connection stays open
	if n := w.p.Stats().Route("r").Snapshot().Errors[stats.RateLimited.String()]; n != 2 {
		t.Errorf("%d requests counted as limited, want 2", n)
	}
	// An unrelated configuration change does not reset the rate limit's token buckets, but changing the limit does.
	w.put(state.KindRoute, `{"id":"other","match":{"path":"/other"},"backend_pool":"web"}`)
	c.send(get).want(429, "*")
	w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","rate_limit":{"requests_per_second":0.01,"burst":1,"per":"header:X-Key","status":503}}`)
	for _, key := range []string{"a", "b"} {
		req := "GET / HTTP/1.1\r\nHost: a\r\nX-Key: " + key + "\r\n\r\n"
		c.head200(req)
		c.send(req).want(503, "*")
	}
}

// testRateLimitWho checks rate limits per frontend and per authenticated user.
func testRateLimitWho(t *testing.T, mk New) {
	w := newWorld(t, mk, "", heads(t).addr)
	const limit = `"rate_limit":{"requests_per_second":0.01,"burst":2,"scope":"cluster"`
	w.put(state.KindFrontend, `{"id":"f","hosts":["f"],`+limit+`}}`)
	w.put(state.KindRoute, `{"id":"x","match":{"path":"/x"},"backend_pool":"web"}`)
	c := w.dial()
	c.head200("GET / HTTP/1.1\r\nHost: f\r\n\r\n")
	c.head200("GET /x HTTP/1.1\r\nHost: f\r\n\r\n")
	w.put(state.KindFrontend, `{"id":"other","hosts":["other"]}`) // an unrelated change does not reset the buckets
	c.send("GET / HTTP/1.1\r\nHost: f\r\n\r\n").want(429, "*")
	c.head200(get) // other hosts are not rate limited

	w.put(state.KindRoute, `{"id":"u","priority":1,"match":{"path":"/u"},"backend_pool":"web",`+limit+`,"per":"user"},"auth":{"keys":{"keys":[`+
		`{"name":"a","hash":"sha256:`+fmt.Sprintf("%x", sha256.Sum256([]byte("k1")))+`"},{"name":"b","hash":"sha256:`+fmt.Sprintf("%x", sha256.Sum256([]byte("k2")))+`"}]}}}`)
	as := func(key string) string { return "GET /u HTTP/1.1\r\nHost: a\r\nX-Api-Key: " + key + "\r\n\r\n" }
	for range 3 {
		c.send(as("wrong")).want(401, "*") // a failed login does not count against the limit
	}
	for range 2 {
		c.head200(as("k1"))
	}
	c.send(as("k1")).want(429, "*")
	c.head200(as("k2"))
	if list := w.p.TakeDebits(); len(list) != 3 {
		t.Errorf("the other nodes hear of %v, want three buckets", list)
	}
}

// testAccess checks that access lists use the client address reported by a trusted proxy.
func testAccess(t *testing.T, mk New) {
	w := newConfigured(t, mk, func(c *proxy.Config) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} },
		`,"access":{"allow":["192.0.2.0/24","2001:db8::/32"],"deny":["192.0.2.7"]}`, heads(t).addr)
	from := func(client string) string {
		return "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: " + client + "\r\n\r\n"
	}
	c := w.dial()
	c.head200(from("192.0.2.8"))
	c.head200(from("2001:db8::1"))
	for _, client := range []string{"192.0.2.7", "198.51.100.1", "192.0.2.8, 198.51.100.1"} {
		if _, body := c.send(from(client)).answer("GET"); !strings.Contains(body, `"access_denied"`) { // each denied request leaves the connection open for the next one
			t.Errorf("%s got %q, want access_denied", client, body)
		}
	}
	w.dial().send(get).want(403, "*") // without X-Forwarded-For, the trusted proxy's own address is checked
	if n := w.p.Stats().Route("r").Snapshot().Errors[stats.Denied.String()]; n != 4 {
		t.Errorf("%d requests counted as denied, want 4", n)
	}
}

const (
	askAlice = `{"basic":{"users":[{"name":"alice","password_hash":"$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"}]}}`
	asAlice  = "Basic YWxpY2U6c2VjcmV0"
)

// testAuth checks passwords and API keys. The backend receives the authenticated user's name, which the client cannot
// forge.
func testAuth(t *testing.T, mk New) {
	log := make(entries, 16)
	w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, `,"request_headers":{"set":{"X-User":"{user}"}},"auth":{`+
		`"basic":{"users":[{"name":"alice","password_hash":"$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"}]},`+
		`"keys":{"keys":[{"name":"ci","hash":"sha256:`+fmt.Sprintf("%x", sha256.Sum256([]byte("k1")))+`"}]}}`, heads(t).addr)
	c := w.dial()
	for _, tc := range []struct{ field, who string }{
		{"X-None: 1", ""},
		{"Authorization: Basic YWxpY2U6c2VjcmV0", "alice"},
		{"Authorization: Basic YWxpY2U6c2VjcmV0", "alice"}, // cached
		{"Authorization: Basic YWxpY2U6d3Jvbmc=", ""},
		{"X-Api-Key: k1", "ci"},
		{"X-Api-Key: k2", ""},
	} {
		resp, h := c.send("GET / HTTP/1.1\r\nHost: a\r\nX-User: root\r\nX_User: root\r\nx-uSER: root\r\n" + tc.field + "\r\n\r\n").answer("GET")
		if tc.who == "" {
			if challenges := resp.Header["Www-Authenticate"]; resp.StatusCode != 401 || len(challenges) != 2 || challenges[0] != `Basic realm="r", charset="UTF-8"` {
				t.Errorf("%s: %d %v, want to be asked", tc.field, resp.StatusCode, challenges)
			}
		} else if resp.StatusCode != 200 || strings.Contains(h, "root") || strings.Count(strings.ToLower(h), "x-user: "+tc.who+"\r\n") != 1 {
			t.Errorf("%s: %d, the backend got %q, want %s", tc.field, resp.StatusCode, h, tc.who)
		}
		if e := log.next(t); e.User != tc.who || (e.Reason == "unauthorized") != (tc.who == "") {
			t.Errorf("%s: logged as %q, %s, want %q", tc.field, e.User, e.Reason, tc.who)
		}
	}
	if n := w.p.Stats().Route("r").Snapshot().Errors[stats.Unauthorized.String()]; n != 3 {
		t.Errorf("%d requests counted as unauthorized, want 3", n)
	}
}
