package action

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
)

// hashSecret is the bcrypt hash of "secret".
const hashSecret = "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"

// parts implements Parts with a map of headers.
type parts map[string]string

func (parts) Part(state.HashKey) string { return "" }

func (p parts) Values(name string) []string {
	if v, ok := p[name]; ok {
		return []string{v}
	}
	return nil
}

func (p parts) Fields() http.Header {
	h := http.Header{}
	for name, v := range p {
		h.Set(name, v)
	}
	return h
}

func credentials(name, secret string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+secret))
}

func routeWithAuth(header string) *state.RouteSpec {
	sum := sha256.Sum256([]byte("k1"))
	return &state.RouteSpec{ID: "r", Auth: state.Auth{
		Basic: &state.BasicAuth{Realm: `a "b"`, Users: []state.AuthUser{{Name: "alice", PasswordHash: hashSecret}, {Name: "bob", PasswordHash: "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0b"}}},
		Keys:  &state.KeyAuth{Header: header, Keys: []state.AuthKey{{Name: "ci", Hash: state.KeyHashPrefix + hex.EncodeToString(sum[:])}}},
	}}
}

// ask runs an action on a request. later reports whether a worker was needed.
func ask(a Action, method string, p parts) (who string, later bool) {
	q := &Request{Method: method, Parts: p}
	f := a.Do(q)
	if f == Undecided {
		later = true
		f = q.Task(context.Background())(q)
	}
	if f != nil {
		return fmt.Sprint(f.Status), later
	}
	return q.User, later
}

func TestAuth(t *testing.T) {
	t.Parallel()
	r := routeWithAuth("")
	a := compileAuth(r, nil, &Env{Logins: NewLogins()})
	bearer := compileAuth(routeWithAuth("authorization"), nil, &Env{Logins: NewLogins()})
	preflight := parts{"Origin": "https://a.example", "Access-Control-Request-Method": "GET"}
	for _, tc := range []struct {
		a      Action
		method string
		p      parts
		want   string
	}{
		{a, "GET", nil, "401"},
		{a, "GET", parts{"Authorization": credentials("alice", "secret")}, "alice"},
		{a, "GET", parts{"Authorization": credentials("alice", "Secret")}, "401"},
		{a, "GET", parts{"Authorization": credentials("bob", "secret")}, "401"},
		{a, "GET", parts{"Authorization": credentials("carol", "secret")}, "401"},
		{a, "GET", parts{"Authorization": credentials("", "")}, "401"},
		{a, "GET", parts{"Authorization": "Basic !"}, "401"},
		{a, "GET", parts{"Authorization": "Basic"}, "401"},
		{a, "GET", parts{"Authorization": "Bearer k1"}, "401"},
		{a, "GET", parts{"X-Api-Key": "k1"}, "ci"},
		{a, "GET", parts{"X-Api-Key": "k2"}, "401"},
		{a, "GET", parts{"X-Api-Key": ""}, "401"},
		{a, "GET", parts{"X-Api-Key": "k2", "Authorization": credentials("alice", "secret")}, "alice"},
		{a, "OPTIONS", preflight, "401"},
		{bearer, "GET", parts{"Authorization": "bearer k1"}, "ci"},
		{bearer, "GET", parts{"Authorization": "k1"}, "401"},
		{bearer, "GET", parts{"Authorization": credentials("alice", "secret")}, "alice"},
	} {
		for range 2 { // the second iteration uses the cached result
			if got, _ := ask(tc.a, tc.method, tc.p); got != tc.want {
				t.Errorf("%s with %v = %s, want %s", tc.method, tc.p, got, tc.want)
			}
		}
	}
	r.Auth.Preflight = true
	a = compileAuth(r, nil, &Env{Logins: NewLogins()})
	for method, want := range map[string]string{"OPTIONS": "", "GET": "401"} {
		if got, _ := ask(a, method, preflight); got != want {
			t.Errorf("%s as a preflight = %q, want %q", method, got, want)
		}
	}
	if got, want := a.(*auth).refusal.Get("Www-Authenticate"), `Basic realm="a \"b\"", charset="UTF-8"`; got != want {
		t.Errorf("challenge = %s, want %s", got, want)
	}
}

// TestAuth_remembers checks that password checks are cached until they expire or the stored hash changes.
func TestAuth_remembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, env := routeWithAuth(""), &Env{Logins: NewLogins()}
		a := compileAuth(r, nil, env)
		right, wrong, unknown := parts{"Authorization": credentials("alice", "secret")}, parts{"Authorization": credentials("alice", "no")}, parts{"Authorization": credentials("x", "never")}
		want := func(p parts, who string, later bool) {
			t.Helper()
			if got, computed := ask(a, "GET", p); got != who || computed != later {
				t.Errorf("%v = %s, computed: %t, want %s, %t", p, got, computed, who, later)
			}
		}
		for _, later := range []bool{true, false} {
			want(right, "alice", later)
			want(wrong, "401", later)
			want(unknown, "401", later)
		}
		time.Sleep(invalidTTL + time.Second)
		want(right, "alice", false)
		want(wrong, "401", true)
		want(unknown, "401", true)
		time.Sleep(validTTL)
		want(right, "alice", true)

		r.Auth.Basic.Users[0].PasswordHash = "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0c"
		a = compileAuth(r, a, env)
		want(right, "401", true)
	})
}

func TestLogins_bounded(t *testing.T) {
	t.Parallel()
	l := NewLogins()
	right := l.key("hash", "right")
	l.remember(right, true)
	for i := range 2 * MaxLogins {
		l.remember(loginKey{byte(i), byte(i >> 8), byte(i >> 16)}, false)
	}
	n := 0
	for i := range l.shards {
		n += len(l.shards[i].known)
	}
	if n > MaxLogins {
		t.Errorf("%d passwords are remembered, want at most %d", n, MaxLogins)
	}
	if _, ok := l.recall(right); !ok {
		t.Error("wrong passwords made it forget a right one")
	}
}

func BenchmarkAuth_remembered(b *testing.B) {
	a := compileAuth(routeWithAuth(""), nil, &Env{Logins: NewLogins()})
	p := parts{"Authorization": credentials("alice", "secret")}
	ask(a, "GET", p)
	q := &Request{Method: "GET", Parts: p}
	b.ReportAllocs()
	for b.Loop() {
		a.Do(q)
	}
}
