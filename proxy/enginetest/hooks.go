package enginetest

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// hookAction is a test-only route action. It rejects /api/private, echoes the request's Origin in every response, edits
// the backend's Location header and filters the body.
type hookAction struct{}

func (hookAction) Do(q *action.Request) *reply.Refusal {
	if q.Path == "/api/private" {
		return reply.New(401, "unauthorized", "log in first", stats.BadRequest)
	}
	return nil
}

func (hookAction) Prepare(q *action.Request) action.ResponseHook {
	origins := q.Parts.Values("Origin")
	if len(origins) == 0 {
		return nil
	}
	origin := strings.Clone(origins[0])
	return func(r *action.Response) {
		r.Header.Add("Access-Control-Allow-Origin", origin)
		if to := r.Header.Values("Location"); len(to) == 1 {
			r.Header.Remove("Location")
			r.Header.Add("Location", strings.TrimSuffix(r.Request.Path, r.Request.To)+to[0])
		}
		r.FilterBody(shout{})
	}
}

// shout is a body filter that converts to upper case and appends an exclamation mark.
type shout struct{}

func (shout) Append(dst, piece []byte, last bool) []byte {
	if dst = append(dst, bytes.ToUpper(piece)...); last {
		dst = append(dst, '!')
	}
	return dst
}

// Flush implements action.BodyFilter.
func (shout) Flush(dst []byte) []byte { return dst }

// testResponseHooks checks that an action unknown to the engine can change the responses of backends and of the node itself.
func testResponseHooks(t *testing.T, mk New) {
	large := strings.Repeat("abc", 50_000)
	b := answering(t, map[string]string{
		"/sized":   "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi",
		"/chunked": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks(large, 5000) + "\r\n",
		"/close":   "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nbye",
		"/moved":   "HTTP/1.1 302 Found\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n",
		"/broken":  "nonsense\r\n\r\n",
	})
	w := newConfigured(t, mk, func(c *proxy.Config) {
		c.Actions = func(*state.RouteSpec) []action.Step { return []action.Step{{Name: "hook", Action: hookAction{}}} }
	}, `,"rewrite":{"strip_prefix":"/api"},"rate_limit":{"requests_per_second":0.001,"burst":7}`, b.addr)

	w.dial().send("GET /api/sized HTTP/1.1\r\nHost: a\r\n\r\n").want(200, "hi") // without an Origin header, the action leaves the response unchanged
	for _, tc := range []struct {
		path           string
		status         int
		body, location string
	}{
		{"/sized", http.StatusOK, "HI!", ""},
		{"/chunked", http.StatusOK, strings.ToUpper(large) + "!", ""},
		{"/close", http.StatusOK, "BYE!", ""},
		{"/moved", http.StatusFound, "", "/api/login"},
		{"/private", http.StatusUnauthorized, "*", ""},
		{"/broken", http.StatusBadGateway, "*", ""},
		{"/sized", http.StatusTooManyRequests, "*", ""}, // rejected by the rate limit, which runs before hookAction
	} {
		h := w.dial().send("GET /api"+tc.path+" HTTP/1.1\r\nHost: a\r\nOrigin: https://app.example\r\n\r\n").want(tc.status, tc.body).Header
		if h.Get("Access-Control-Allow-Origin") != "https://app.example" || h.Get("Location") != tc.location {
			t.Errorf("%s with status %d: header = %v, want the origin and Location %q", tc.path, tc.status, h, tc.location)
		}
	}
}
