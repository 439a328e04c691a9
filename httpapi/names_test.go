package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func TestNames_keyOfMissingSecret(t *testing.T) {
	t.Parallel()
	const key = `"route/site-shop.test_admin/auth/basic/users/olga/password_hash"`
	sites := func(admin string) string {
		return `"sites":{"shop.test":{"https":false,"backends":["10.0.0.1:80"],"paths":{"/admin":` + admin + `}}}`
	}
	h := newHarness(t)
	h.do(http.MethodPost, "/apply", `{`+sites(`{"access":{"allow":["10.0.0.0/8"]}}`)+`}`).want(http.StatusOK)
	withUser := sites(`{"auth":{"basic":{"users":[{"name":"olga"}]}}}`)
	p := h.do(http.MethodPost, "/apply", `{`+withUser+`}`).problem(http.StatusBadRequest, api.CodeInvalid)
	if len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Message, key) {
		t.Errorf("errors = %q, want the key %s", p.Errors, key)
	}
	h.do(http.MethodPost, "/apply", `{`+withUser+`,"secrets":{`+key+`:"{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}`).want(http.StatusOK)
}

func TestNames_refusedOperation(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/apply", `{"sites":{"shop.test":{"https":false,"backends":["10.0.0.1:80"]}}}`).want(http.StatusOK)
	p := h.do(http.MethodPost, "/txn", `{"ops":[{"op":"delete","kind":"pool","id":"site-shop.test"}]}`).problem(http.StatusConflict, api.CodeInUse)
	if want := `nothing was changed: delete pool "shop.test": `; !strings.HasPrefix(p.Detail, want) {
		t.Errorf("detail = %q, want the prefix %q", p.Detail, want)
	}
}
