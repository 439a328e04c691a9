package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// In the change history, only admins see a token's role, pools and description. Other roles see only that the token
// changed.
func TestHistory_tokensAreForAdmins(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	srv := httptest.NewServer(h.srv)
	defer srv.Close()
	defer h.srv.EndStreams(t.Context())
	tokens := map[state.Role]header{}
	for _, role := range state.Roles() {
		tokens[role] = bearer(h.token(string(role), role, ""))
	}
	h.token("ci", state.RoleOperator, "")
	h.do(http.MethodPatch, "/tokens/ci", `{"description":"canary"}`, tokens[state.RoleAdmin], "Idempotency-Key: k").want(http.StatusOK)
	index := h.store.View().Index
	for role, token := range tokens {
		seen := map[string]string{}
		for _, path := range []string{"/history", "/history?kind=token", fmt.Sprint("/history/", index), "/history/diff?from=1", "/dashboard/rows?kind=change"} {
			seen[path] = h.do(http.MethodGet, path, "", token).want(http.StatusOK).body
		}
		watch := h.open(srv, fmt.Sprint("from=", index-1), token)
		watch.next()
		_, _, seen["/watch"] = watch.next()
		if role != state.RoleViewer {
			seen["a replayed apply"] = h.do(http.MethodPost, "/apply", "{}", token, "Idempotency-Key: k").want(http.StatusOK).body
		}
		for where, text := range seen {
			if strings.Contains(text, "canary") != (role == state.RoleAdmin) || !strings.Contains(text, "ci") {
				t.Errorf("%s shows the role %s: %s", where, role, text)
			}
		}
	}
}
