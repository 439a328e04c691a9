package httpapi_test

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/recent"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// sampleRequests returns finished requests with the ids a, b, c and d. Request a is the oldest.
func sampleRequests() []proxy.Entry {
	now := time.Now()
	return []proxy.Entry{
		{
			RequestID: "a", Start: now.Add(-time.Hour), Route: "shop", Pool: "web", Backend: "b1", Address: "10.0.0.1:80", Attempts: 1, Status: 502, Result: stats.ConnectFailed,
			Error: "connection refused", Host: "Shop.example:8443", Path: "/cart/7", Client: netip.MustParseAddr("192.0.2.7"), User: "alice", TraceID: "abc",
		},
		{RequestID: "b", Start: now.Add(-time.Minute), Status: 404, Result: stats.NoRoute, Host: "shop.example.org", Path: "/", Client: netip.MustParseAddr("2001:db8::1")},
		{RequestID: "c", Start: now.Add(-9 * time.Second), Route: "api", Pool: "api", Status: 401, Result: stats.Unauthorized, Error: "unknown user bob", Frontend: "f"},
		{
			RequestID: "d", Start: now.Add(-3 * time.Second), Duration: 2 * time.Second, Route: "shop", Pool: "web", Backend: "b2", Attempts: 2, Status: 200,
			Retried: proxy.Retried{Backend: "b1", Address: "10.0.0.1:80"},
		},
	}
}

func newRequestsHarness(t *testing.T) *harness {
	t.Helper()
	h := newHarness(t)
	for _, e := range sampleRequests() {
		h.fake.Requests.Retain(e)
	}
	return h
}

// requests returns the response to GET /requests and the concatenated ids of its requests.
func (h *harness) requests(query string, extra ...header) (out api.Requests, ids string) {
	h.t.Helper()
	h.do(http.MethodGet, "/requests?"+query, "", extra...).want(http.StatusOK).into(&out)
	for _, r := range out.Requests {
		ids += r.RequestID
	}
	return out, ids
}

func TestRequests_filters(t *testing.T) {
	t.Parallel()
	h := newRequestsHarness(t)
	for query, want := range map[string]string{
		"": "dcba", "limit=2": "dc", "route=shop": "da", "route=shop&status=5xx": "a", "status=404,5XX": "ba", "pool=api": "c", "frontend=f": "c",
		"backend=b2": "d", "backend=b1": "da", "backend=10.0.0.1:80&outcome=failed": "a", "host=shop.example": "a", "host=shop.example:443": "",
		"path=/cart": "a", "client=192.0.2.7": "a", "client=::ffff:192.0.2.7": "a", "client=2001:db8::/32": "b", "outcome=rejected,retried": "dcb",
		"result=no_route": "b", "min_duration=1s": "d", "since=10m": "dcb", "since=1d&until=30s": "ba", "until=2000-01-01T00:00:00Z": "", "request_id=b": "b", "trace_id=ABC": "a", "stream=db": "",
		"node=n1": "dcba", "backend=http://10.0.0.1": "da", "backend=https://10.0.0.1:80/app": "da", "backend=https://10.0.0.1": "",
		"route=api,shop": "dca", "route=api,": "c", "backend=b0,b2": "d", "backend=10.0.0.9:80,10.0.0.1:80": "da",
	} {
		if out, got := h.requests(query); got != want || out.More != (query == "limit=2") {
			t.Errorf("GET /requests?%s = %q, more %t, want %q", query, got, out.More, want)
		}
	}
	for _, query := range []string{"status=5x", "status=42", "status=10xx", "route=", "client=me", "path=cart", "path=/a%3Fb", "outcome=bad", "result=bad", "since=-1s", "until=03:00", "since=1h&until=2h", "min_duration=5", "limit=0", "node=n2", "host=*.example", "host=http://a"} {
		name, _, _ := strings.Cut(query, "=")
		if r := h.do(http.MethodGet, "/requests?"+query, "").want(http.StatusBadRequest); !strings.Contains(r.body, `parameter \"`+name) {
			t.Errorf("GET /requests?%s = %s, want an error that names the parameter", query, r.body)
		}
	}
}

func TestRequests_roles(t *testing.T) {
	t.Parallel()
	h := newRequestsHarness(t)
	viewer, bound := bearer(h.token("v", state.RoleViewer, "")), bearer(h.token("ci", state.RoleOperator, `,"pools":["web"]`))
	body := h.do(http.MethodGet, "/requests", "", viewer).want(http.StatusOK).body
	for _, private := range []string{"192.0.2.7", "/cart", "alice", "bob"} {
		if strings.Contains(body, private) {
			t.Errorf("a viewer sees %q in %s", private, body)
		}
	}
	if out, ids := h.requests("", viewer); ids != "dcba" || !out.Redacted || out.Requests[3].Error != "connection refused" {
		t.Errorf("a viewer gets %+v, want all requests with the backend's error", out)
	}
	if out, ids := h.requests("", bound); ids != "da" || out.Redacted || out.Requests[1].Path != "/cart/7" {
		t.Errorf("a token for pool web gets %+v, want the complete requests a and d", out)
	}
	if _, ids := h.requests("request_id=c", bound); ids != "" {
		t.Errorf("a token for pool web finds %q in another pool", ids)
	}
	for _, path := range []string{"/requests", "/requests/tail"} {
		h.do(http.MethodGet, path+"?client=192.0.2.7", "", viewer).problem(http.StatusForbidden, api.CodeForbidden)
		h.do(http.MethodGet, path+"?path=/cart", "", viewer).problem(http.StatusForbidden, api.CodeForbidden)
		h.do(http.MethodGet, path+"?pool=api", "", bound).problem(http.StatusForbidden, api.CodeForbidden)
	}
}

// tail starts a tail on a real server and reads its start event.
func (h *harness) tail(query, token string) *reading {
	h.t.Helper()
	srv := httptest.NewServer(h.srv)
	h.t.Cleanup(srv.Close)
	req, err := http.NewRequestWithContext(h.t.Context(), http.MethodGet, srv.URL+"/requests/tail?"+query, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := srv.Client().Do(req)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { resp.Body.Close() })
	r := &reading{h.t, bufio.NewScanner(resp.Body)}
	r.want(api.EventStart, "", `"nodes":["n1"]`)
	return r
}

func TestTail(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	viewer := h.tail("status=5xx", h.token("v", state.RoleViewer, ""))
	bound := h.tail("", h.token("ci", state.RoleOperator, `,"pools":["api"]`))
	for _, e := range sampleRequests() {
		h.fake.Requests.Publish(e)
	}
	viewer.want(api.EventRequest, "", `"client":"","method":"","host":"Shop.example:8443","path":""`)
	bound.want(api.EventRequest, "", `"request_id":"c"`)

	h.write(state.VerbDelete, state.KindToken, "v", "")
	viewer.want(api.EventEnd, "", "access was revoked")

	h.fake.Update(func(f *apitest.Fake) { f.Nodes = append(f.Nodes, httpapi.Member{ID: "n2", Status: "dead"}) })
	bound.want(api.EventMissing, "", `[{"node":"n2","reason":"the node is down"}]`)
	h.fake.Update(func(f *apitest.Fake) { f.Nodes = f.Nodes[:1] })
	bound.want(api.EventMissing, "", `{"missing":[]}`)

	h.srv.EndStreams(context.Background())
	bound.want(api.EventEnd, "", "shutting down")
	if h.fake.Requests.Tailed() {
		t.Error("the node still collects requests after all tails have ended")
	}
}

func TestRequests_nodeFilter(t *testing.T) {
	t.Parallel()
	h := newRequestsHarness(t)
	h.fake.Update(func(f *apitest.Fake) { f.Nodes = append(f.Nodes, httpapi.Member{ID: "n2", Status: "dead"}) })
	if out, ids := h.requests("node=n1"); ids != "dcba" || len(out.Missing) != 0 {
		t.Errorf("node n1 has the requests %q and the missing nodes %v, want all requests and no missing node", ids, out.Missing)
	}
	if out, ids := h.requests("node=n2"); ids != "" || len(out.Missing) != 1 {
		t.Errorf("node n2 has the requests %q and the missing nodes %v, want only a missing node", ids, out.Missing)
	}
	h.do(http.MethodGet, "/requests/tail?node=n3", "").want(http.StatusBadRequest)
}

func TestTail_reportsRestart(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	tail := h.tail("", h.token("v", state.RoleViewer, ""))
	h.fake.Update(func(f *apitest.Fake) { f.Requests = recent.New("n1") })
	tail.want(api.EventMissing, "", "the node has just started")
	tail.want(api.EventMissing, "", `{"missing":[]}`)
}
