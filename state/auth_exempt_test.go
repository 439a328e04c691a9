package state

import (
	"encoding/json"
	"strings"
	"testing"
)

// patchRoute applies a merge patch to route r on behalf of an API token that is restricted to the given pools.
func patchRoute(v *View, verb Verb, value string, scope ...string) (*View, *Refusal) {
	value = strings.ReplaceAll(value, "HASH", KeyHashPrefix+strings.Repeat("0", 64))
	op := Op{Verb: verb, Kind: KindRoute, ID: "r", Value: json.RawMessage(value)}
	next, res := Apply(v, v.Index+1, 1, Command{Type: TypeTxn, Ops: []Op{op}, Scope: scope, Protocol: CommandProtocol})
	return next, res.Refusal
}

func TestApply_scopedTokenCannotExempt(t *testing.T) {
	t.Parallel()
	const (
		plain    = `{"backend_pool":"p"}`
		open     = `{"backend_pool":"p","match":{"path":"/open"},"auth":{"none":true}}`
		trusting = `{"backend_pool":"p","auth":{"keys":{"keys":[{"name":"k","hash":"HASH"}]},"trusted_clients":["10.0.0.0/8"]}}`
	)
	for _, tt := range []struct {
		route, patch string
		allowed      bool
	}{
		{plain, open, false},
		{plain, trusting, false},
		{open, `{"match":{"path":"/"}}`, false},
		{open, `{"priority":1}`, false},
		{open, `{"rewrite":{"strip_prefix":"/open"}}`, false},
		{trusting, `{"auth":{"trusted_clients":["0.0.0.0/0"]}}`, false},
		{open, `{"retries":1}`, true},
		{open, `{"rewrite":{"location":"all"}}`, true},
		{open, `{"auth":null}`, true},
		{trusting, `{"auth":{"add":{"keys":[{"name":"l","hash":"HASH"}]}}}`, true},
	} {
		v, refusal := patchRoute(NewView(), VerbPut, tt.route)
		if refusal != nil {
			t.Fatal(refusal)
		}
		if _, refusal = patchRoute(v, VerbPatch, tt.patch, "p"); (refusal == nil) != tt.allowed || refusal != nil && refusal.Code != CodeForbidden {
			t.Errorf("patch %s of %s: refusal %v, want allowed = %t", tt.patch, tt.route, refusal, tt.allowed)
		}
	}
	if _, refusal := patchRoute(NewView(), VerbPut, open, "p"); refusal == nil {
		t.Error("a bound token has created an open route")
	}
}

func TestApply_scopedTokenAndRouteWithoutPool(t *testing.T) {
	t.Parallel()
	_, refusal := patchRoute(NewView(), VerbPut, `{"respond":{"status":200}}`, "p")
	if refusal == nil || !strings.Contains(refusal.Message, "has no backend_pool") {
		t.Errorf("refusal %+v, want a message about the missing backend_pool", refusal)
	}
}

func TestApply_editAccounts(t *testing.T) {
	t.Parallel()
	v, refusal := patchRoute(NewView(), VerbPut, `{"backend_pool":"p"}`)
	if refusal != nil {
		t.Fatal(refusal)
	}
	const sha1 = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="
	for _, tt := range []struct{ auth, changes, problem string }{
		{auth: `{"add":{"keys":[{"name":"a","hash":"HASH"}]}}`, changes: "added key a"},
		{auth: `{"add":{"keys":[{"name":"b","hash":"HASH"}],"users":[{"name":"u","password_hash":"` + sha1 + `"}]}}`, changes: "added user u, added key b"},
		{auth: `{"add":{"keys":[{"name":"a","hash":"sha256:` + strings.Repeat("1", 64) + `"}]}}`, changes: "changed the secret of key a"},
		{auth: `{"add":{"users":[{"name":"v"}]}}`, problem: "/auth/basic/users/1/password_hash"},
		{auth: `{"remove":{"keys":["a","typo"]}}`, problem: "/auth/remove/keys"},
		{auth: `{"remove":{"keys":["a"],"users":["u"]}}`, changes: "removed user u, removed key a"},
		{auth: `{"remove":{"keys":["b"]}}`, problem: "/auth/remove/keys"},
		{auth: `{"none":true}`, problem: "/auth/none"},
		{auth: `{"keys":null,"trusted_clients":["10.0.0.1"]}`, problem: "/auth/trusted_clients"},
	} {
		next, refusal := patchRoute(v, VerbPatch, `{"auth":`+tt.auth+`}`)
		if refusal != nil || tt.problem != "" {
			if refusal == nil || refusal.Errors[0].Pointer != tt.problem {
				t.Fatalf("%s: refusal %+v, want an error at %q", tt.auth, refusal, tt.problem)
			}
			continue
		}
		was, _ := v.Route("r")
		is, _ := next.Route("r")
		if got := strings.Join(AccountChanges(was.Spec(), is.Spec()), ", "); got != tt.changes || is.Auth.Add != nil || is.Auth.Remove != nil {
			t.Fatalf("%s: changes %q and auth %+v, want %q and no stored edits", tt.auth, got, is.Auth, tt.changes)
		}
		v = next
	}
}
