package enginetest

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

const acceptsHTML = "Accept: text/html,application/xhtml+xml,*/*;q=0.8\r\n"

// overloadedWorld is a world whose pool has overload protection. Its backend responds with the request's cookies, and holds
// each request for /hold until release receives a value. Caches may keep all responses but that of /dynamic.
type overloadedWorld struct {
	*world
	guard   *upstream.Guard
	release chan struct{}
}

func newOverloadedWorld(t *testing.T, mk New) *overloadedWorld {
	w := &overloadedWorld{release: make(chan struct{})}
	backend := httpBackend(t, func(out http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hold" {
			select {
			case <-w.release:
			case <-t.Context().Done():
			}
		}
		if r.URL.Path != "/dynamic" {
			out.Header().Set("Cache-Control", "public, max-age=60")
		}
		_, _ = io.WriteString(out, r.Header.Get("Cookie"))
	})
	w.world = newWorld(t, mk, "", backend).pool(`,"overload_protection":"on"`)
	w.guard = w.p.Set().Pool("web").Guard()
	return w
}

// decide delivers another node's decision on a limit of one request, as if the given time had passed.
func (w *overloadedWorld) decide(phase admission.Phase, later time.Duration) {
	const history = 6 * time.Second / admission.Tick
	d := &admission.Decision{Phase: phase, Limit: 1, Target: 600} // no request waits too long in real time
	w.guard.Receive("other", admission.Report{History: make([]admission.Counts, history), Decision: d}, w.guard.Now()+later)
}

func (w *overloadedWorld) get(path, header string) *conn {
	return w.dial().send("GET " + path + " HTTP/1.1\r\nHost: a\r\n" + header + "\r\n")
}

// occupy sends a request that holds the only slot.
func (w *overloadedWorld) occupy() *conn {
	eventually(w.t, "the backend is idle", func() bool { return w.p.Set().InFlight("b0") == 0 })
	c := w.get("/hold", "")
	eventually(w.t, "the slot is taken", func() bool { return w.p.Set().InFlight("b0") == 1 })
	return c
}

func (w *overloadedWorld) awaitQueued(n int) {
	w.t.Helper()
	eventually(w.t, "the requests wait", func() bool { return w.guard.Waiting() == n })
}

// passIn returns a Cookie header with the pass that a response sets, and checks that no cache may store the response.
func passIn(t testing.TB, resp *http.Response) string {
	t.Helper()
	cookies := resp.Cookies()
	if len(cookies) != 1 || cookies[0].Name != "lbnode_pass" || !cookies[0].HttpOnly || cookies[0].MaxAge <= 0 {
		t.Fatalf("the response sets %q, want a pass", resp.Header["Set-Cookie"])
	}
	control := resp.Header["Cache-Control"]
	if len(control) != 1 || !strings.Contains(control[0], "no-store") || resp.Header.Get("Cdn-Cache-Control") != "" {
		t.Errorf("a cache may store the pass: %v", resp.Header)
	}
	return "Cookie: own=1; lbnode_pass=" + cookies[0].Value + "\r\n"
}

func wantUnchanged(t testing.TB, resp *http.Response) {
	t.Helper()
	if len(resp.Cookies()) > 0 || resp.Header.Get("Cache-Control") != "public, max-age=60" {
		t.Errorf("the response was changed: %v", resp.Header)
	}
}

// A pass is set only while requests are refused. It lets its owner past the queue, on its own host.
func testOverloadPass(t *testing.T, mk New) {
	w := newOverloadedWorld(t, mk)
	wantUnchanged(t, w.get("/", "").want(200, ""))
	w.decide(admission.Limiting, 0)
	if cookies := w.get("/dynamic", "").want(200, "").Cookies(); len(cookies) > 0 {
		t.Errorf("a limit that refuses nothing sets %v", cookies)
	}
	w.decide(admission.Shedding, 0)
	wantUnchanged(t, w.get("/", "").want(200, ""))
	pass := passIn(t, w.get("/dynamic", "").want(200, ""))

	w.occupy()
	wantUnchanged(t, w.get("/", pass).want(200, "own=1"))
	elsewhere := w.dial().send("GET / HTTP/1.1\r\nHost: b\r\n" + pass + "\r\n")
	w.awaitQueued(1)
	w.decide(admission.Off, 0)
	wantUnchanged(t, elsewhere.want(200, "own=1"))
}

// Only a browser's navigation gets the waiting page.
func testOverloadRefusals(t *testing.T, mk New) {
	w := newOverloadedWorld(t, mk)
	w.decide(admission.Shedding, 0)
	w.occupy()
	browser := w.get("/", acceptsHTML)
	others := map[string]*conn{
		"program": w.get("/", ""),
		"script":  w.get("/", acceptsHTML+"Sec-Fetch-Mode: cors\r\n"),
		"form":    w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n" + acceptsHTML + "\r\nx"),
	}
	w.awaitQueued(4)
	w.decide(admission.Shedding, time.Hour)

	resp, page := browser.answer("GET")
	passIn(t, resp)
	reloads := resp.Header.Get("Refresh") == "1" && resp.Header.Get("Retry-After") == "1"
	if resp.StatusCode != 503 || !reloads || !strings.Contains(page, "One moment") {
		t.Errorf("the browser got %d %v %s", resp.StatusCode, resp.Header, page)
	}
	for name, c := range others {
		resp, body := c.answer("GET")
		isPlain := resp.Header.Get("Refresh") == "" && len(resp.Cookies()) == 0
		if resp.StatusCode != 503 || resp.Header.Get("Retry-After") == "" || !isPlain || !strings.Contains(body, "overloaded") {
			t.Errorf("the %s got %d %v %s", name, resp.StatusCode, resp.Header, body)
		}
	}
}

// A form, and a browser that returns from the waiting page, go ahead of earlier requests. A client that leaves frees its place.
func testOverloadOrder(t *testing.T, mk New) {
	w := newOverloadedWorld(t, mk)
	w.decide(admission.Shedding, 0)
	first := w.occupy()
	browser := w.get("/", acceptsHTML)
	w.awaitQueued(1)
	w.decide(admission.Shedding, time.Hour)
	resp, _ := browser.answer("GET")
	ticket := passIn(t, resp)

	gone := w.get("/hold", "")
	w.awaitQueued(1)
	gone.Close()
	w.awaitQueued(0)
	w.get("/hold", "")
	w.awaitQueued(1)
	browser = w.get("/dynamic", acceptsHTML+ticket)
	w.awaitQueued(2)
	w.get("/hold", "")
	w.awaitQueued(3)
	form := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n" + asBrowser + "\r\nx")
	w.awaitQueued(4)
	w.release <- struct{}{}
	first.want(200, "")
	form.want(200, "")
	passIn(t, browser.want(200, "own=1"))
}

// A refusal is not retried, and is no failure. It reaches no backend, so neither ejection nor a rollout can count it.
func testOverloadBlamesNobody(t *testing.T, mk New) {
	const refusals = 10
	w := newOverloadedWorld(t, mk)
	w.decide(admission.Shedding, 0)
	held := w.occupy()
	var clients []*conn
	for range refusals {
		clients = append(clients, w.get("/", ""))
	}
	w.awaitQueued(refusals)
	w.decide(admission.Shedding, time.Hour)
	for _, c := range clients {
		if resp, _ := c.answer("GET"); resp.StatusCode != 503 {
			t.Errorf("status %d, want 503", resp.StatusCode)
		}
	}
	w.release <- struct{}{}
	held.want(200, "")
	eventually(t, "all requests are counted", func() bool { return w.p.Stats().Route("r").Snapshot().Requests() == refusals+1 })
	if route := w.p.Stats().Route("r").Snapshot(); route.Errors[stats.Retry.String()] > 0 {
		t.Errorf("the route has the errors %v", route.Errors)
	}
	if b := w.p.Stats().Backend("b0").Snapshot(); b.Requests() > 1 || len(b.Errors) > 0 {
		t.Errorf("the backend has %d requests and the errors %v, want one request", b.Requests(), b.Errors)
	}
}

// A retry keeps the request's slot. With a limit of one, it would otherwise wait for itself, or block the next request.
func testOverloadRetries(t *testing.T, mk New) {
	backend := httpBackend(t, func(http.ResponseWriter, *http.Request) {})
	w := &overloadedWorld{world: newWorld(t, mk, `,"retries":1`, deadHost+":1", backend).pool(`,"overload_protection":"on"`)}
	w.guard = w.p.Set().Pool("web").Guard()
	w.decide(admission.Limiting, 0)
	for range 4 {
		w.get("/", "").want(200, "")
	}
	if w.p.Stats().Route("r").Snapshot().Errors[stats.Retry.String()] == 0 {
		t.Error("no request was retried")
	}
}

// A browser also gets the waiting page if the auth service is overloaded.
func testOverloadAuthService(t *testing.T, mk New) {
	service := httpBackend(t, func(http.ResponseWriter, *http.Request) {
		<-t.Context().Done()
		panic(http.ErrAbortHandler) // an admitted request would reach the backend while that closes
	})
	w := &overloadedWorld{world: newWorld(t, mk, "", heads(t).addr)}
	w.decided(service)
	w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","auth":{"forward":{"pool":"auth","timeout":"1m"}}}`)
	w.guard = w.p.Set().Pool("auth").Guard()
	w.decide(admission.Shedding, 0)
	w.get("/", "")
	eventually(t, "the slot is taken", func() bool { return w.p.Set().InFlight("auth0") == 1 })
	browser := w.get("/", acceptsHTML)
	form := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n" + acceptsHTML + "\r\nx")
	w.awaitQueued(2)
	w.decide(admission.Shedding, time.Hour)

	resp, page := browser.answer("GET")
	if resp.Header.Get("Refresh") == "" || len(resp.Cookies()) > 0 || !strings.Contains(page, "One moment") {
		t.Errorf("the browser got %d %v %s", resp.StatusCode, resp.Header, page)
	}
	resp, _ = form.answer("POST")
	if resp.StatusCode != 503 || resp.Header.Get("Refresh") != "" {
		t.Errorf("the form got %d %v", resp.StatusCode, resp.Header)
	}
}
