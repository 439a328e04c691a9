package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/internal/oidctest"
	"github.com/lbnode/lbnode/state"
)

// Each request of the dashboard has the same status for a person as for a token with the same role.
func TestSession_worksLikeToken(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	const site = `{"hosts":["shop.test"],"backends":["10.0.0.1:80"]}`
	h.do(http.MethodPost, "/expose", site, h.root)
	requests := map[string]string{
		"POST /sites/shop.test%2Fapi?dry_run=true":                           `{}`,
		"POST /dashboard/preview?of=PATCH+/pools/{id}&id=site-shop.test":     `{"algorithm":"random"}`,
		"POST /dashboard/preview?of=PATCH+/frontends/{id}&id=site-shop.test": `{"auth":{"login":{"provider":"company","everyone":true}}}`,
		"POST /dashboard/preview?of=POST+/txn":                               `{"ops":[{"op":"delete","kind":"route","id":"site-shop.test"}]}`,
		"POST /dashboard/manifest":                                           `{"text":"pools: [{id: p}]"}`,
		"POST /dashboard/mint":                                               "",
		"POST /apply?dry_run=true":                                           `{"pools":[{"id":"p"}]}`,
	}
	for _, target := range strings.Fields(`/dashboard/status /dashboard/defaults /dashboard/export /dashboard/rows?kind=site /dashboard/rows?kind=token
		/dashboard/rows?kind=provider /dashboard/rows?kind=change /dashboard/site?id=site-shop.test /dashboard/path?kind=site&id=shop.test
		/dashboard/object?kind=pool&id=site-shop.test /history /tokens /snapshot /cluster/keys`) {
		requests["GET "+target] = ""
	}
	for role, group := range map[state.Role]string{state.RoleViewer: "staff", state.RoleOperator: "ops", state.RoleAdmin: "admins"} {
		person := bearer(h.logIn(group))
		token := bearer(h.token(group, role, ""))
		for request, body := range requests {
			method, target, _ := strings.Cut(request, " ")
			got := h.do(method, target, body, person)
			want := h.do(method, target, body, token)
			if got.status != want.status || role == state.RoleAdmin && got.status != http.StatusOK {
				t.Errorf("%s as %s: a person gets %d %s, and a token gets %d", request, role, got.status, got.body, want.status)
			}
		}
	}
}

func TestSession_reportsFailures(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	h.provider.Set(func(s *oidctest.Settings) { s.Secret = "other" })
	h.begin().finish(h.harness).want(http.StatusServiceUnavailable)
	if got := fmt.Sprint(h.srv.LoginFailures()); !strings.Contains(got, "--client-secret-file") {
		t.Errorf("LoginFailures = %s", got)
	}
}
