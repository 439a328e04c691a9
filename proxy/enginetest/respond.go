package enginetest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// testRespond checks the framing of a route's fixed responses, and that the route's other actions run first.
func testRespond(t *testing.T, mk New) {
	b := rawBackend(t, fixed(hello))
	w := newWorld(t, mk, "", b.addr)
	large := strings.Repeat("x", 64<<10)
	for id, fields := range map[string]string{
		"text":    `"respond":{"status":200,"body":"{host}","headers":{"x-fixed":"1"}},"response_headers":{"set":{"Cache-Control":"max-age=5"}}`,
		"large":   `"respond":{"status":503,"body":"` + large + `"},"error_pages":{"pages":{"5xx":"<p>sorry"}}`,
		"204":     `"respond":{"status":204}`,
		"304":     `"respond":{"status":304}`,
		"denied":  `"respond":{"status":200},"access":{"deny":["127.0.0.0/8"]}`,
		"login":   `"respond":{"status":200},"auth":` + askAlice,
		"limited": `"respond":{"status":200},"rate_limit":{"requests_per_second":0.001,"burst":1}`,
	} {
		w.put(state.KindRoute, fmt.Sprintf(`{"id":"r%s","match":{"path":"/%s"},%s}`, id, id, fields))
	}
	c := w.dial()
	request := func(method, path string) *conn { return c.send(method + " " + path + " HTTP/1.1\r\nHost: a\r\n\r\n") }
	h := request("GET", "/text").want(200, "{host}").Header
	if h.Get("X-Fixed") != "1" || h.Get("Content-Type") != "text/plain; charset=utf-8" || h.Get("Cache-Control") != "max-age=5" {
		t.Errorf("the fixed response has the headers %v", h)
	}
	if resp, _ := request("HEAD", "/text").answer("HEAD"); resp.ContentLength != 6 {
		t.Errorf("HEAD has Content-Length %d, want 6", resp.ContentLength)
	}
	for _, status := range []int{204, 304} {
		if h := request("GET", fmt.Sprint("/", status)).want(status, "").Header; h.Get("Content-Length") != "" {
			t.Errorf("%d has the headers %v, want no Content-Length", status, h)
		}
	}
	if h := request("GET", "/large").want(503, large).Header; h.Get("Retry-After") != "" {
		t.Errorf("the fixed 503 has the headers %v, want no Retry-After", h)
	}
	eventually(t, "the fixed 503 is counted like a maintenance page, not as a failure", func() bool {
		return w.p.Stats().Route("rlarge").Snapshot().Errors[stats.Maintenance.String()] == 1
	})
	request("GET", "/denied").want(403, "*")
	request("GET", "/login").want(401, "*")
	request("GET", "/limited").want(200, "")
	request("GET", "/limited").want(429, "*")

	// An unread body must not be parsed as the next request.
	c.send(fmt.Sprintf("POST /text HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(get), get)).want(200, "{host}")
	if w.direct() {
		if c.wantEnd(); b.conns() != 0 {
			t.Errorf("the backend got %d connections, want none", b.conns())
		}
	}

	w.put(state.KindRoute, `{"id":"r","split":[{"pool":"web","weight":1},{"respond":true,"weight":1}],"split_by":"header:X-User","respond":{"status":500,"body":"fixed"}}`)
	c, got := w.dial(), map[string]int{}
	for i := range 40 {
		resp, body := c.send(fmt.Sprintf("GET / HTTP/1.1\r\nHost: a\r\nX-User: %d\r\n\r\n", i)).answer(http.MethodGet)
		got[fmt.Sprint(resp.StatusCode, " ", body)]++
	}
	if len(got) != 2 || got["200 hello"] < 10 || got["500 fixed"] < 10 {
		t.Errorf("an even split with a fixed response gave %v", got)
	}
}
