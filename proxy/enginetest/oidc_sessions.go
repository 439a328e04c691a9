package enginetest

import (
	"crypto/rand"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/internal/oidctest"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// logIn opens a page that sends the browser to the provider, and returns the address at which the login ends, without
// its scheme.
func (b *loginBrowser) logIn(target string) string {
	b.t.Helper()
	resp, _ := b.open(b.begin(target), http.StatusSeeOther)
	_, address, _ := strings.Cut(resp.Header.Get("Location"), "://")
	return address
}

// testLoginCaching checks that only the route can let a shared cache store what a session has admitted.
func testLoginCaching(t *testing.T, mk New) {
	b := newLoginBrowser(t, mk, httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "public, max-age=60")
		w.Header().Set("Cdn-Cache-Control", "max-age=600")
		w.Header().Set("X-Accel-Expires", "0")
	}))
	b.logIn("/staff")
	const login = `"auth":{"login":{"provider":"company","everyone":true}}`
	const forward = `"auth":{"forward":{"pool":"web","path":"/auth"}}`
	for _, c := range []struct{ route, want string }{
		{`"backend_pool":"web"`, "[public, max-age=60] [max-age=600] []"},
		{`"backend_pool":"web",` + login, "[private, max-age=60] [] [Cookie]"},
		{`"backend_pool":"web","response_headers":{"remove":["cache-control"]},` + login, "[private] [] [Cookie]"},
		{`"backend_pool":"web","response_headers":{"set":{"cache-control":"public"}},` + login, "[public] [] []"},
		{`"backend_pool":"web","response_headers":{"add":{"cache-control":"no-transform"}},` + login, "[private, max-age=60, no-transform] [] [Cookie]"},
		{`"backend_pool":"web","response_headers":{"set":{"cache-control":"max-age=9","cdn-cache-control":"max-age=9"}},` + login, "[private, max-age=9] [] [Cookie]"},
		{`"backend_pool":"web","response_headers":{"set":{"cdn-cache-control":"no-store"}},` + login, "[private, max-age=60] [no-store] [Cookie]"},
		{`"backend_pool":"web",` + forward, "[public, max-age=60] [max-age=600] []"},
		{`"backend_pool":"web","response_headers":{"remove":["cache-control"]},` + forward, "[private] [max-age=600] []"},
		{`"respond":{"status":200,"body":"secret"},` + login, "[private] [] [Cookie]"},
		{`"respond":{"status":200,"headers":{"Cache-Control":"max-age=5"}},` + login, "[private, max-age=5] [] [Cookie]"},
		{`"respond":{"status":200,"headers":{"Cache-Control":"s-maxage=5"}},` + login, "[s-maxage=5] [] []"},
	} {
		b.put(state.KindRoute, `{"id":"page","match":{"path":"/page"},`+c.route+`}`)
		resp, _ := b.open("/page", http.StatusOK)
		if got := fmt.Sprint(resp.Header["Cache-Control"], resp.Header["Cdn-Cache-Control"], resp.Header["Vary"]); got != c.want {
			t.Errorf("the route with %s sends %s, want %s", c.route, got, c.want)
		}
		if strings.Contains(c.route, "backend_pool") && resp.Header.Get("X-Accel-Expires") != "0" {
			t.Errorf("the route with %s drops a header that forbids caching", c.route)
		}
	}

	b.put(state.KindFrontend, `{"id":"a","hosts":["a"],"main_host":"a"}`)
	b.put(state.KindRoute, `{"id":"a","site":"a","backend_pool":"web","response_headers":{"set":{"Cache-Control":"public, max-age=600"}}}`)
	b.put(state.KindRoute, `{"id":"team","site":"a","match":{"path":"/team"},`+login+`}`)
	b.put(state.KindRoute, `{"id":"below","site":"a","match":{"path":"/team/below"}}`)
	b.put(state.KindRoute, `{"id":"office","site":"a","match":{"path":"/office"},"access":{"allow":["127.0.0.0/8"]}}`)
	for path, want := range map[string]string{"/": "public", "/team": "private", "/team/below": "private", "/office": "private"} {
		resp := b.dial().send(b.head("a", path, "Accept: */*\r\n")).want(http.StatusOK, "*")
		if resp.Header.Get("Cache-Control") != want+", max-age=600" || resp.Header.Get("Vary") != "" {
			t.Errorf("a script at %s has the headers %v, want %s and no Vary", path, resp.Header, want)
		}
	}

	if resp, page := b.open("/.lbnode/logout", http.StatusOK); resp.Header.Get("Clear-Site-Data") != "" || !strings.Contains(page, "/.lbnode/logout?again") {
		t.Errorf("the logout's page has the headers %v: %s", resp.Header, page)
	}
	if resp := b.dial().send(b.head("a", "/.lbnode/logout?again", "")).want(http.StatusOK, "*"); resp.Header.Get("Clear-Site-Data") != `"cache"` {
		t.Errorf("the logout's second request gets the headers %v", resp.Header)
	}
}

// testLoginHeaderSize checks that a login's responses fit into the buffer of nginx, along with the key for its cache.
func testLoginHeaderSize(t *testing.T, mk New) {
	b := newLoginBrowser(t, mk, heads(t).addr)
	open := func(target string, status int) (location string) {
		t.Helper()
		resp, _ := b.open(target, status)
		var head strings.Builder
		_ = resp.Header.Write(&head) // a Builder does not fail
		size := head.Len()
		if status == http.StatusFound {
			size += len(target)
		}
		if size > 3700 { // the cache's record takes about 350 bytes
			t.Errorf("the response to a URL of %d bytes has %d bytes of headers", len(target), head.Len())
		}
		return resp.Header.Get("Location")
	}
	returnsWhole := func(query string) bool {
		t.Helper()
		clear(b.cookies)
		callback, err := b.idp.Authorize(open("/staff?"+query, http.StatusFound))
		if err != nil {
			t.Fatal(err)
		}
		_, address, _ := strings.Cut(open(callback.RequestURI(), http.StatusSeeOther), "://")
		b.open("/staff", http.StatusOK)
		if address != "a/staff" && address != "a/staff?"+query {
			t.Errorf("the login ends at %.80s", address)
		}
		return address != "a/staff"
	}
	var random, filters string
	for i := range 120 {
		random += rand.Text()
		filters += fmt.Sprintf("var-host=web%d.example.com&", i)
	}
	for _, c := range []struct {
		query string
		whole bool
	}{
		{random[:1000], true}, {random[:1300], true}, {filters[:2000], true}, {random[:2000], false}, {filters[:2900], false},
	} {
		if whole := returnsWhole(c.query); whole != c.whole {
			t.Errorf("the query %.20s of %d bytes is kept: %t", c.query, len(c.query), whole)
		}
	}

	groups := []string{"staff"}
	for i := range 400 {
		groups = append(groups, fmt.Sprint("g", i))
	}
	b.idp.Set(func(s *oidctest.Settings) {
		s.User["groups"] = groups
		s.User["sub"] = random[:255]
		s.User["preferred_username"] = random[:255]
	})
	if !returnsWhole(random[:100]) || returnsWhole(random[:1000]) {
		t.Error("beside the largest session, only a short query must be kept")
	}
}

// testLoginLinks follows the link of each refusal to the provider and back.
func testLoginLinks(t *testing.T, mk New) {
	b := newLoginBrowser(t, mk, heads(t).addr)
	linkIn := func(page string) string {
		t.Helper()
		m := regexp.MustCompile(`href="(/\.lbnode/login[^"]*)"`).FindStringSubmatch(page)
		if m == nil {
			t.Fatalf("no link to a login in %s", page)
		}
		return html.UnescapeString(m[1])
	}
	wantReturn := func(from, to string) {
		t.Helper()
		clear(b.cookies)
		if got := b.logIn(from); got != "a"+to {
			t.Errorf("the login from %.80s ends at %.80s, want %.80s", from, got, to)
		}
	}
	const target = "/staff/a%2Fb?x=1&y=%26;z"
	long := target + strings.Repeat("a", 2000)
	wantReturn(long, long)
	if len(b.cookies) != 1 {
		t.Errorf("the login leaves the cookies %v", b.cookies)
	}
	b.admit("board")
	_, denied := b.open(target, http.StatusForbidden)
	wantReturn(linkIn(denied), target)

	b.put(state.KindFrontend, `{"id":"f","hosts":["a"],"error_pages":{"pages":{"4xx":"<p>Sorry"}}}`)
	_, page := b.dial().send("GET " + target + " HTTP/1.1\r\nHost: a\r\nAccept: text/html\r\nSec-Fetch-Mode: cors\r\n\r\n").answer("GET")
	wantReturn(linkIn(page), target)
	_, page = b.dial().send("POST /staff HTTP/1.1\r\nHost: a\r\nAccept: text/html\r\nContent-Length: 0\r\n\r\n").answer("POST")
	wantReturn(linkIn(page), "/.lbnode/login?done")
	b.open("/.lbnode/login?done", http.StatusOK)

	for from, to := range map[string]string{
		"": "/", "https://other.example/": "/", "@other.example": "/", ".other.example": "/", "/\r\nX: 1": "/",
		"//other.example/": "//other.example/", `/\other.example`: `/\other.example`, // these are paths, because they follow the origin
	} {
		wantReturn("/.lbnode/login?provider=unknown&return="+url.QueryEscape(from), to)
	}

	clear(b.cookies)
	x := b.p.Explain(proxy.Question{URL: "http://a/staff", Headers: []string{"Accept: text/html"}})
	if x.Redirect == nil || x.Redirect.Status != http.StatusFound || x.Redirect.Get("Location") != b.idp.Issuer+oidctest.AuthorizePath {
		t.Errorf("a page load is explained with %+v and %+v", x.Redirect, x.Refusal)
	}
	if x := b.p.Explain(proxy.Question{URL: "http://a/staff"}); x.Refusal == nil || x.Refusal.Status != http.StatusUnauthorized {
		t.Errorf("a program's request is explained with %+v", x.Refusal)
	}

	tokens := fmt.Sprintf(`"jwt":{"jwks_url":%q,"cookie":"token"}`, b.idp.Issuer+oidctest.KeysPath)
	b.put(state.KindRoute, `{"id":"both","match":{"path":"/both"},"backend_pool":"web","auth":{"login":{"provider":"company","everyone":true},`+tokens+`}}`)
	b.cookies["token"] = "expired"
	b.open("/both", http.StatusFound)

	// The provider has listed the scope groups, but rejects it. One further attempt is made.
	b.idp.Set(func(s *oidctest.Settings) { s.Scopes = []string{"openid", "email", "profile"} })
	if got := b.logIn(b.begin(long)); got != "a"+long {
		t.Errorf("without the scope groups, the login ends at %.80s", got)
	}
	clear(b.cookies)
	b.idp.Set(func(s *oidctest.Settings) { s.Scopes = []string{"openid"} })
	_, page = b.open(b.begin(b.begin(target)), http.StatusBadGateway)
	linkIn(page)
}

// testLoginEnded checks that the end of all sessions closes their WebSockets and streams, and no others.
func testLoginEnded(t *testing.T, mk New) {
	waiting := make(chan struct{}, 1)
	b := newLoginBrowser(t, mk, rawBackend(t, func(c *conn, _ int) {
		switch head := c.head(); {
		case strings.Contains(head, "/events"):
			c.send("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
		case strings.Contains(head, "/poll"):
			waiting <- struct{}{}
		default:
			c.send(upgraded(head, ""))
		}
		_, _ = io.Copy(c, c.r)
	}).addr)
	b.logIn("/staff")
	_, upgrade, _ := strings.Cut(strings.TrimSuffix(handshake, "\r\n"), "Host: a\r\n")
	socket := b.dial().send(b.head("a", "/staff", upgrade))
	socket.want(http.StatusSwitchingProtocols, "")
	public := b.dial().send(b.head("a", "/public", upgrade))
	public.want(http.StatusSwitchingProtocols, "")
	events, err := http.ReadResponse(b.dial().send(b.head("a", "/staff/events", "")).r, nil)
	if err != nil {
		t.Fatal(err)
	}
	poll := b.dial().send(b.head("a", "/staff/poll", ""))
	<-waiting
	echoes := func(c *conn) error {
		_, err := c.send("x").r.ReadByte()
		return err
	}

	b.putProvider(`,"groups_claim":"roles"`)
	b.e.CutOffBlocked()
	if err := echoes(socket); err != nil {
		t.Fatalf("another change of the provider has ended the WebSocket: %v", err)
	}
	b.sessionKey = b.sealed("session_key")
	b.putProvider("")
	b.e.CutOffBlocked()
	if _, err := socket.r.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the WebSocket is still open")
	}
	if _, err := io.ReadAll(events.Body); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the event stream ended with %v, want a reset", err)
	}
	poll.want(http.StatusUnauthorized, "*")
	if err := echoes(public); err != nil {
		t.Errorf("the WebSocket without a login has ended: %v", err)
	}
}
