package enginetest

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// browser is Chromium's Accept header.
const browser = "text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8"

func (c *conn) accepts(method, host, accept string) (status int, contentType, body string) {
	c.t.Helper()
	resp, body := c.send(method + " /x HTTP/1.1\r\nHost: " + host + "\r\nX-Request-Id: q7<\r\nAccept: " + accept + "\r\n\r\n").answer(method)
	contentType, _, _ = strings.Cut(resp.Header.Get("Content-Type"), ";")
	return resp.StatusCode, contentType, body
}

// testErrorPages checks content negotiation for errors, and custom error pages.
func testErrorPages(t *testing.T, mk New) {
	w := newWorld(t, mk, "", heads(t).addr)
	w.views.Delete(state.KindRoute, "r")
	failing := rawBackend(t, fixed("HTTP/1.1 500 Internal Server Error\r\nContent-Length: 4\r\n\r\noops"))
	w.views.Put(state.KindPool, `{"id":"bad","health":{"type":"none"}}`)
	w.views.Put(state.KindBackend, `{"id":"bad0","address":"`+failing.addr+`","pool":"bad"}`)
	w.views.Put(state.KindFrontend, `{"id":"f","hosts":["*.site.example"],"error_pages":{"pages":{"5xx":"<p>site","404":"<p>lost"},"backend_errors":true}}`)
	w.views.Put(state.KindRoute, `{"id":"bad","match":{"host":"a.site.example"},"backend_pool":"bad"}`)
	w.views.Put(state.KindRoute, `{"id":"plain","match":{"host":"plain.example"},"backend_pool":"bad"}`)
	w.views.Put(state.KindRoute, `{"id":"r","match":{"host":"r.example"},"backend_pool":"none","error_pages":{"pages":{"503":"<p>soon {status} {request_id}"}}}`)
	w.put(state.KindRoute, `{"id":"bare","match":{"host":"bare.example"},"backend_pool":"none"}`)
	c := w.dial()
	for _, tc := range []struct {
		host, accept string
		status       int
		kind, inside string
	}{
		{"bare.example", browser, 503, "text/html", "Site unavailable"},
		{"bare.example", "*/*", 503, "application/problem+json", `"code":"no_backend"`},
		{"bare.example", "application/json, text/html;q=0.5", 503, "application/problem+json", `"code":"no_backend"`},
		{"bare.example", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2", 503, "application/problem+json", `"code":"no_backend"`},
		{"bare.example", "text/plain, application/json, application/*+json, */*", 503, "application/problem+json", `"code":"no_backend"`},
		{"bare.example", "text/plain", 503, "text/plain", "request q7<\n"},
		{"r.example", browser, 503, "text/html", "<p>soon 503 q7&lt;"},
		{"r.example", "*/*", 503, "text/html", "<p>soon 503 q7&lt;"},
		{"r.example", "application/json", 503, "application/problem+json", `"code":"no_backend"`},
		{"nobody.example", browser, 404, "text/html", "Page not found"},
		{"b.site.example", browser, 404, "text/html", "<p>lost"},
		{"a.site.example", browser, 500, "text/html", "<p>site"},
		{"a.site.example", "application/json", 500, "", "oops"},
		{"plain.example", browser, 500, "", "oops"},
	} {
		if status, kind, body := c.accepts("GET", tc.host, tc.accept); status != tc.status || kind != tc.kind || !strings.Contains(body, tc.inside) {
			t.Errorf("%s for %s: %d %s %q, want %d %s with %q", tc.host, tc.accept, status, kind, body, tc.status, tc.kind, tc.inside)
		}
	}
	if status, kind, body := c.accepts("HEAD", "r.example", browser); status != 503 || kind != "text/html" || body != "" {
		t.Errorf("HEAD: %d %s %q", status, kind, body)
	}
	if n := w.p.Stats().Route("bad").Snapshot().Errors[stats.BackendReset.String()]; n != 0 {
		t.Errorf("%d errors of the backend were counted as resets", n)
	}
}

// testMaintenance turns maintenance on and off for routes, frontends and the cluster. In-flight requests are
// unaffected.
func testMaintenance(t *testing.T, mk New) {
	hold, came := make(chan struct{}), make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		for {
			h := c.head()
			if h == "" {
				return
			}
			if strings.Contains(h, "/slow") {
				close(came)
				<-hold
			}
			c.send(hello)
		}
	})
	w := newWorld(t, mk, "", b.addr)
	w.put(state.KindFrontend, `{"id":"f","hosts":["f.example"],"error_pages":{"pages":{"maintenance":"<p>back at nine"}}}`)
	slow, c := w.dial(), w.dial()
	slow.send("GET /slow HTTP/1.1\r\nHost: f.example\r\n\r\n")
	<-came
	ask := func(host string, want int) {
		t.Helper()
		resp, body := c.send("GET / HTTP/1.1\r\nHost: " + host + "\r\nAccept: " + browser + "\r\n\r\n").answer("GET")
		if resp.StatusCode != want || (resp.Header.Get("Retry-After") == "") != (want == 200) {
			t.Errorf("%s: %d, Retry-After %q, %q, want %d", host, resp.StatusCode, resp.Header.Get("Retry-After"), body, want)
		}
		if want == 503 && strings.Contains(body, "back at nine") != (host == "f.example") {
			t.Errorf("%s got the page %q", host, body)
		}
	}
	const on = `"maintenance":{"on":true}`
	for _, step := range []struct {
		kind     state.Kind
		doc      string
		f, other int
	}{
		{state.KindFrontend, `{"id":"f","hosts":["f.example"],"error_pages":{"pages":{"maintenance":"<p>back at nine"}},` + on + `}`, 503, 200},
		{state.KindFrontend, `{"id":"f","hosts":["f.example"],"error_pages":{"pages":{"maintenance":"<p>back at nine"}},"maintenance":{"on":true,"allow":["127.0.0.0/8"]}}`, 200, 200},
		{state.KindSettings, `{"id":"cluster",` + on + `}`, 503, 503},
		{state.KindSettings, `{"id":"cluster","maintenance":{"on":false}}`, 200, 200},
		{state.KindRoute, `{"id":"r","backend_pool":"web",` + on + `}`, 503, 503},
		{state.KindRoute, `{"id":"r","backend_pool":"web","maintenance":{"on":true,"until":"2024-01-01T00:00:00Z"}}`, 200, 200},
	} {
		w.put(step.kind, step.doc)
		ask("f.example", step.f)
		ask("other.example", step.other)
	}
	close(hold)
	slow.want(200, "hello")
	if n := w.p.Stats().Route("r").Snapshot().Errors[stats.Maintenance.String()]; n != 5 {
		t.Errorf("%d requests counted, want 5", n)
	}
}

// testFrontendDefaults checks that a frontend's access list and authentication apply to routes that do not configure
// these settings themselves.
func testFrontendDefaults(t *testing.T, mk New) {
	w := newWorld(t, mk, `,"request_headers":{"set":{"X-Who":"{client_ip}"}}`, heads(t).addr)
	w.views.Put(state.KindFrontend, `{"id":"f","hosts":["f.example"],"auth":`+askAlice+`}`, `{"id":"g","hosts":["g.example"],"access":{"allow":["192.0.2.1"]}}`)
	w.views.Put(state.KindRoute, `{"id":"who","match":{"path":"/who"},"backend_pool":"web","request_headers":{"set":{"X-User":"{user}"}}}`)
	w.put(state.KindRoute, `{"id":"open","match":{"path":"/open"},"backend_pool":"web","access":{"allow":["0.0.0.0/0"]}}`)
	c := w.dial()
	for _, tc := range []struct {
		host, path, fields string
		want               int
		inside             string
	}{
		{"f.example", "/", "", 401, `"unauthorized"`},
		{"f.example", "/who", "X_User: root\r\nAuthorization: " + asAlice + "\r\n", 200, "ser: alice\r\n"},
		{"f.example", "/open", "", 401, `"unauthorized"`},
		{"g.example", "/", "", 403, `"access_denied"`},
		{"g.example", "/open", "", 200, ""},
		{"other.example", "/who", "X-User: root\r\n", 200, ""},
	} {
		resp, body := c.send("GET " + tc.path + " HTTP/1.1\r\nHost: " + tc.host + "\r\n" + tc.fields + "\r\n").answer("GET")
		if resp.StatusCode != tc.want || !strings.Contains(body, tc.inside) || strings.Contains(body, "root") {
			t.Errorf("%s%s: %d %q, want %d with %q", tc.host, tc.path, resp.StatusCode, body, tc.want, tc.inside)
		}
	}
}
