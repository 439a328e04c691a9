package state

import (
	"encoding/json"
	"strings"
	"testing"
)

const (
	hashA = "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"
	hashB = "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0b"
)

var hashKey = KeyHashPrefix + strings.Repeat("0a", 32)

// TestAuth checks that accounts keep their stored credential hashes when an update omits the hashes.
func TestAuth(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	hashes := func() string {
		var out []string
		r, _ := l.view.Route("r")
		r.Auth.eachHash(func(_, name string, hash *string) { out = append(out, name+" "+(*hash)[len(*hash)-1:]) })
		return strings.Join(out, ", ")
	}
	for _, tc := range []struct{ op, want string }{
		{`put route r {"backend_pool":"web","auth":{"basic":{"users":[{"name":"a","password_hash":"` + hashA + `"},{"name":"b","password_hash":"` + hashB + `"}]},` +
			`"keys":{"keys":[{"name":"a","hash":"` + hashKey + `"}]}}}`, "user a a, user b b, key a a"},
		{`put route r {"backend_pool":"web","auth":{"basic":{"users":[{"name":"b"},{"name":"a"}]},"keys":{"header":"x-api-key","keys":[{"name":"a"}]}}}`, "user b b, user a a, key a a"},
		{`patch route r {"auth":{"basic":{"users":[{"name":"a"},{"name":"c","password_hash":"` + hashB + `"}]}}}`, "user a a, user c b, key a a"},
		{`patch route r {"auth":{"basic":null}}`, "key a a"},
		{`patch route r {"priority":1}`, "key a a"},
		{`put route r {"backend_pool":"web"}`, ""},
	} {
		l.must(parse(t, tc.op))
		if got := hashes(); got != tc.want {
			t.Errorf("after %s: %s, want %s", tc.op, got, tc.want)
		}
	}
	res := l.do(Command{Type: TypeTxn, Ops: []Op{parse(t, `put route r {"backend_pool":"web","auth":{"basic":{"users":[{"name":"a"}]}}}`)}})
	if res.Refusal == nil || len(res.Refusal.Errors) != 1 || res.Refusal.Errors[0].Pointer != "/auth/basic/users/0/password_hash" {
		t.Errorf("a user without a hash = %+v, want it refused", res.Refusal)
	}
}

// TestAuth_secret checks that changing the secrets of a copy does not affect the original.
func TestAuth_secret(t *testing.T) {
	t.Parallel()
	spec, errs := DecodeSpec(KindRoute, json.RawMessage(`{"id":"r","backend_pool":"web","auth":{"basic":{"users":[{"name":"a","password_hash":"`+hashA+`"}]}}}`), nil)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	copied := Clone(spec)
	f := SecretsOf(copied)
	if len(f) != 1 || len(f[0].Texts) != 1 || *f[0].Texts[0] != hashA {
		t.Fatalf("secrets = %+v, want the hash", f)
	}
	*f[0].Texts[0] = "sealed"
	if got := spec.(*RouteSpec).Auth.Basic.Users[0].PasswordHash; got != hashA {
		t.Errorf("the original has %s", got)
	}
	if got := copied.(*RouteSpec).Auth.Basic.Users[0].PasswordHash; got != "sealed" {
		t.Errorf("the copy has %s", got)
	}
}
