package httpapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/api"
)

// withoutWarnings removes the warnings member, which the types in package api do not have, from a response body.
func withoutWarnings(body string) string {
	if i := strings.LastIndex(body, `,"warnings":[`); i >= 0 {
		return body[:i] + "}"
	}
	return body
}

func TestWarnings_inBody(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	created := h.do(http.MethodPost, "/routes", `{"id":"r","backend_pool":"empty"}`).want(http.StatusCreated)
	for _, req := range []struct{ method, target, body string }{
		{http.MethodPut, "/routes/r", created.body},
		{http.MethodPatch, "/routes/r", `{"priority":1,"warnings":["old"]}`},
		{http.MethodPost, "/apply", `{"routes":[` + created.body + `]}`},
		{http.MethodPost, "/txn", `{"ops":[{"op":"put","kind":"route","id":"r","value":` + created.body + `}]}`},
	} {
		rec := httptest.NewRecorder() // h.do would reject the request, because the input schemas have no read-only fields
		h.srv.ServeHTTP(rec, httptest.NewRequest(req.method, req.target, strings.NewReader(req.body)))
		var body struct{ Warnings []string }
		must(t, json.Unmarshal(rec.Body.Bytes(), &body))
		if diff := cmp.Diff(api.Warnings(rec.Header()), body.Warnings); diff != "" || len(body.Warnings) == 0 {
			t.Errorf("%s %s = %s, want warnings (-header +body):\n%s", req.method, req.target, rec.Body, diff)
		}
	}
	if !strings.Contains(created.body, `"warnings":["route \"r\" sends requests to pool`) {
		t.Errorf("POST /routes = %s, want a warning", created.body)
	}
	for _, path := range []string{"/routes/r", "/apply", "/history"} {
		if got := h.do(http.MethodGet, path, "").want(http.StatusOK).body; strings.Contains(got, "warnings") {
			t.Errorf("GET %s = %s, want no warnings", path, got)
		}
	}
}

// If a route points to an empty pool and a backend was added without a pool, the status and GET /explain mention that
// backend as the likely fix.
func TestStrayBackend_inStatusAndExplain(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/backends", `{"id":"users-v1","address":"10.0.1.15:8080"}`).want(http.StatusCreated)
	h.do(http.MethodPost, "/routes", `{"match":{"path":"/users"},"backend_pool":"users-service"}`).want(http.StatusCreated)
	x := explained("n1", true)
	x.Pool = &api.ExplainedPool{ID: "users-service", Backends: []api.ExplainedBackend{}}
	h.fake.SetExplanations(x)
	for _, path := range []string{"/health", "/explain?url=/users"} {
		if got := h.do(http.MethodGet, path, "").want(http.StatusOK).body; !strings.Contains(got, "lbctl set backend users-v1 --pool users-service") {
			t.Errorf("GET %s = %s, want the command that moves users-v1", path, got)
		}
	}
}
