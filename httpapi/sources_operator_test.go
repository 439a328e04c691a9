package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func TestSources_tokensEndWithSource(t *testing.T) {
	t.Parallel()
	l := newSourceLab(t)
	admin := bearer(l.token("admin", state.RoleAdmin, ""))
	l.do("PUT", "/sources/other", `{}`, admin).want(201)
	saved := l.do("GET", "/snapshot", "", admin).want(200).body
	l.do("PUT", "/sources/new", `{}`, admin).want(201)
	tokens := map[string]string{}
	for _, source := range []string{"s", "other", "new"} {
		var token api.TokenSecret
		l.do("POST", "/tokens", fmt.Sprintf(`{"id":%q,"source":%[1]q}`, source), admin).want(201).into(&token)
		tokens[source] = token.Text
	}
	want := func(source string, status int) {
		t.Helper()
		if r := l.do("GET", "/whoami", "", bearer(tokens[source])); r.status != status {
			t.Errorf("with the token of source %s, GET /whoami = %d, want %d", source, r.status, status)
		}
	}

	if r := l.do("DELETE", "/sources/s", "", admin).want(204); !strings.Contains(fmt.Sprint(r.header), "revoked") {
		t.Errorf("response headers = %v, want a warning about the token", r.header)
	}
	want("s", 401)
	l.do("POST", fmt.Sprintf("/history/%d/rollback", l.store.View().Index), "", admin).want(200)
	want("s", 200)
	l.do("DELETE", "/sources/s", "", admin).want(204)
	l.do("PUT", "/sources/s", `{}`, admin).want(201)
	want("s", 401)

	l.do("PUT", "/snapshot?keep=token", saved, noType, ofBackup, admin).want(200)
	want("new", 401)
	want("other", 200)
}
