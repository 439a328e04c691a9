package action

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/state"
)

// A JWT is accepted after its issuer has replaced its signing key but kept the same key ID.
func TestTokens_reusedKeyID(t *testing.T) {
	t.Parallel()
	var current atomic.Pointer[jose.JSONWebKey]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{current.Load().Public()}})
	}))
	defer server.Close()
	synctest.Test(t, func(t *testing.T) {
		env := &Env{Logins: NewLogins(), Keys: new(jwks.Store), Background: func(func(context.Context)) bool { return false }}
		a := compileAuth(&state.RouteSpec{Auth: state.Auth{JWT: &state.JWTAuth{JWKSURL: server.URL}}}, nil, env)
		for seed := range byte(2) {
			key := &jose.JSONWebKey{KeyID: "1", Key: ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))}
			current.Store(key)
			signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
			if err != nil {
				t.Fatal(err)
			}
			token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: "ann"}).Serialize()
			if err != nil {
				t.Fatal(err)
			}
			q := &Request{Parts: parts{"Authorization": "Bearer " + token}}
			f := a.Do(q)
			for f == Undecided {
				f = q.Task(t.Context())(q)
			}
			if f != nil {
				t.Errorf("the first token of key %d was rejected: %s", seed, f.Detail)
			}
			time.Sleep(time.Minute)
		}
	})
}

// A source's routes have their own copy of a key set. The generations of two copies are unrelated, so a cached result for
// one copy says nothing about the other.
func TestTokens_copiesOfKeySetShareNoResults(t *testing.T) {
	t.Parallel()
	keyOf := func(seed byte) *jose.JSONWebKey {
		return &jose.JSONWebKey{KeyID: "1", Key: ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))}
	}
	var current atomic.Pointer[jose.JSONWebKey]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{current.Load().Public()}})
	}))
	defer server.Close()
	env := Env{Logins: NewLogins(), Keys: new(jwks.Store), Background: func(func(context.Context)) bool { return false }}
	spec := &state.RouteSpec{Auth: state.Auth{JWT: &state.JWTAuth{JWKSURL: server.URL}}}
	operator := compileAuth(spec, nil, new(env))
	env.NoKeyRedirects = true
	source := compileAuth(spec, nil, new(env))
	accepts := func(a Action, key *jose.JSONWebKey) bool {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
		if err != nil {
			t.Fatal(err)
		}
		token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: "ann"}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		q := &Request{Parts: parts{"Authorization": "Bearer " + token}}
		f := a.Do(q)
		for f == Undecided {
			f = q.Task(t.Context())(q)
		}
		return f == nil
	}
	for seed, a := range []Action{operator, source} {
		if current.Store(keyOf(byte(seed))); !accepts(a, current.Load()) {
			t.Fatalf("the token of key %d was rejected", seed)
		}
	}
	if accepts(source, keyOf(0)) {
		t.Error("the source's route accepts a token of the replaced key")
	}
}

// A query is rejected if splitting it at semicolons yields a different token. Some backends split it that way, and
// would read a token that was not verified.
func TestTokens_semicolonInQuery(t *testing.T) {
	t.Parallel()
	j := compileTokens(&state.JWTAuth{Query: "t"}, &Env{Keys: new(jwks.Store)})
	for _, query := range []string{"t=good&a=1;t=other", "t=good&t=;other"} {
		q := &Request{Parts: parts{}}
		q.Query = query
		if token, err := j.token(q); !errors.Is(err, errSeveralTokens) {
			t.Errorf("query %q: token = %q, %v; want %v", query, token, err, errSeveralTokens)
		}
	}
}

func TestAuth_signInURLOmitsToken(t *testing.T) {
	t.Parallel()
	a := compileAuth(&state.RouteSpec{Auth: state.Auth{
		JWT: &state.JWTAuth{Query: "t"}, Forward: &state.ForwardAuth{SignInURL: "/start?rd={url}"},
	}}, nil, &Env{Keys: new(jwks.Store)}).(*auth)
	for query, want := range map[string]string{
		"t=secret":                "",
		"a=%26&t=secret&tt=1;b":   "?a=%26&tt=1;b",
		"%74=secret&a=1;t=secret": "?a=1",
		"a=t&&b":                  "?a=t&&b",
	} {
		q := &Request{Parts: parts{}}
		q.Scheme, q.Host, q.Path, q.Query = "https", "a.example", "/p", query
		got := a.forward.signInRedirect(q, &Verdict{}).Header.Get("Location")
		if want = "/start?rd=" + url.QueryEscape("https://a.example/p"+want); got != want {
			t.Errorf("query %q: Location %q, want %q", query, got, want)
		}
	}
}
