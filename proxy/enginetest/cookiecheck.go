package enginetest

import (
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

const asBrowser = "User-Agent: Mozilla/5.0\r\n" + acceptsHTML

// newCheckedWorld returns a world whose cookie check is active, and has no free place.
func newCheckedWorld(t *testing.T, mk New) *overloadedWorld {
	w := newOverloadedWorld(t, mk)
	w.pool(`,"overload_protection":"cookie"`)
	const waiting = 8
	for range waiting {
		w.get("/hold", asBrowser)
	}
	eventually(t, "the page loads wait", func() bool { return w.p.Set().InFlight("b0") == waiting })
	pool := w.p.Set().Pool("web")
	if place := pool.CookieCheck().Enter(0, pool.At(time.Now().Add(4*time.Second))); place.Held() {
		t.Fatal("the check has not begun after 4 s")
	}
	return w
}

// wantCheck requests a page, and returns the Cookie header that the check's page asks for.
func (w *overloadedWorld) wantCheck(path string) string {
	w.t.Helper()
	resp, page := w.get(path, asBrowser).answer("GET")
	reloads := resp.Header.Get("Refresh") != "" && resp.Header.Get("Content-Security-Policy") == ""
	if resp.StatusCode != 503 || !reloads || !strings.Contains(page, "One moment") {
		w.t.Fatalf("the browser got %d %v %s", resp.StatusCode, resp.Header, page)
	}
	return passIn(w.t, resp)
}

// wantBotsJudgedApart checks that a named bot is refused only after its own page loads have piled up.
func (w *overloadedWorld) wantBotsJudgedApart() {
	w.t.Helper()
	const crawler = "User-Agent: Mozilla/5.0 (compatible; ExampleBot/1.0)\r\n"
	w.get("/other", crawler).want(200, "")
	pool := w.p.Set().Pool("web")
	refused := func() uint64 { return pool.CookieCheck().Status(pool.At(time.Now())).Refused }
	before := refused()
	for range 16 {
		w.get("/hold", crawler)
	}
	eventually(w.t, "the crawler is refused", func() bool { return refused() > before })
	if resp, _ := w.get("/other", crawler).answer("GET"); resp.StatusCode != 503 {
		w.t.Errorf("the crawler got %d", resp.StatusCode)
	}
	w.get("/other", acceptsHTML+"User-Agent: Mozilla/5.0 (compatible; Monitor/2)\r\n").want(200, "")
}

// Only a page load without a cookie is checked, and neither the backend nor a cache notices the check.
func testCookieCheck(t *testing.T, mk New) {
	w := newCheckedWorld(t, mk)
	wantUnchanged(t, w.get("/other", asBrowser+w.wantCheck("/")).want(200, "own=1"))
	for _, header := range []string{
		acceptsHTML + "User-Agent: monitor\r\n",
		"User-Agent: Mozilla/5.0\r\nAccept: image/*\r\n",
		asBrowser + "Sec-Fetch-Mode: cors\r\n",
		asBrowser + "Sec-Fetch-Site: cross-site\r\n",
		asBrowser + "Authorization: Bearer x\r\n",
	} {
		wantUnchanged(t, w.get("/other", header).want(200, ""))
	}
	w.get("/other", asBrowser+"Cookie: own=1\r\n").want(200, "own=1")
	w.dial().send("POST /form HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n"+asBrowser+"\r\nx").want(200, "")
	w.get("/robots.txt", asBrowser).want(200, "")
	w.wantBotsJudgedApart()
	w.pool(`,"overload_protection":"off"`)
	w.get("/other", asBrowser).want(200, "")
}

// A browser that loses the cookie gets its page with the reload.
func testCookieCheckWithoutCookies(t *testing.T, mk New) {
	w := newCheckedWorld(t, mk)
	w.wantCheck("/a?b")
	w.get("/a?b", asBrowser).want(200, "")
	w.wantCheck("/a?b")
	w.get("/c?d", asBrowser+"Referer: https://cdn.test/c?d\r\n").want(200, "")
}

func testCookieCheckIgnoresRouteSettings(t *testing.T, mk New) {
	w := newCheckedWorld(t, mk)
	w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","error_pages":{"pages":{"503":"down"}},"response_headers":{"set":{
		"Cache-Control":"public","CDN-Cache-Control":"max-age=60","Content-Security-Policy":"default-src 'none'"},"remove":["Set-Cookie"]}}`)
	w.wantCheck("/")
}
