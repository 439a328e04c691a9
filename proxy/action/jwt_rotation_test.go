package action

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/state"
)

// rotatingIssuer publishes one key at a time.
type rotatingIssuer struct {
	spec    *state.RouteSpec // a route that accepts the issuer's tokens
	current atomic.Pointer[jose.JSONWebKey]
	down    atomic.Bool
}

func newRotatingIssuer(t *testing.T) *rotatingIssuer {
	i := new(rotatingIssuer)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if i.down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{i.current.Load().Public()}})
	}))
	t.Cleanup(server.Close)
	i.spec = &state.RouteSpec{Auth: state.Auth{JWT: &state.JWTAuth{JWKSURL: server.URL}}}
	return i
}

// rotate replaces the issuer's key with a new one that has the same key ID, and returns a token signed with it.
func (i *rotatingIssuer) rotate(t *testing.T) string {
	t.Helper()
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	key := &jose.JSONWebKey{KeyID: "1", Key: private}
	i.current.Store(key)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: "ann"}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func acceptsToken(t *testing.T, a Action, token string) bool {
	q := &Request{Parts: parts{"Authorization": "Bearer " + token}}
	f := a.Do(q)
	for f == Undecided {
		f = q.Task(t.Context())(q)
	}
	return f == nil
}

// The keys are refreshed even if every request has a cached token.
func TestTokens_cachedTokenRefreshesKeys(t *testing.T) {
	t.Parallel()
	issuer := newRotatingIssuer(t)
	synctest.Test(t, func(t *testing.T) {
		env := &Env{Logins: NewLogins(), Keys: new(jwks.Store), Background: func(f func(context.Context)) bool { f(t.Context()); return true }}
		a, token := compileAuth(issuer.spec, nil, env), issuer.rotate(t)
		if !acceptsToken(t, a, token) {
			t.Fatal("a valid token was rejected")
		}
		issuer.rotate(t)
		time.Sleep(15 * time.Minute)
		acceptsToken(t, a, token) // starts the refresh
		if acceptsToken(t, a, token) {
			t.Error("a token is still accepted 15 minutes after its key was removed")
		}
	})
}

// Only tokens trigger a refresh, so the keys can be very old when the first token arrives after an idle period.
func TestTokens_firstTokenAfterIdlePeriod(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                  string
		idle                  time.Duration
		removed, down, accept bool
	}{
		{name: "removed key, cached token", idle: 30 * time.Minute, removed: true},
		{name: "removed key", idle: 48 * time.Hour, removed: true},
		{name: "same key", idle: 48 * time.Hour, accept: true},
		{name: "issuer is down", idle: 48 * time.Hour, down: true, accept: true},
	} {
		issuer := newRotatingIssuer(t)
		synctest.Test(t, func(t *testing.T) {
			env := &Env{Logins: NewLogins(), Keys: new(jwks.Store), Background: func(func(context.Context)) bool { return false }}
			a, token := compileAuth(issuer.spec, nil, env), issuer.rotate(t)
			if !acceptsToken(t, a, token) {
				t.Fatal("a valid token was rejected")
			}
			if tt.removed {
				issuer.rotate(t)
			}
			issuer.down.Store(tt.down)
			time.Sleep(tt.idle)
			if got := acceptsToken(t, a, token); got != tt.accept {
				t.Errorf("%s: accepted = %t, want %t", tt.name, got, tt.accept)
			}
		})
	}
}

// The store drops a key set when its last route is deleted. If the route returns, for example in a rollback, the results
// for the dropped key set no longer apply.
func TestTokens_droppedKeySetLeavesNoResults(t *testing.T) {
	t.Parallel()
	issuer := newRotatingIssuer(t)
	env := &Env{Logins: NewLogins(), Keys: new(jwks.Store), Background: func(func(context.Context)) bool { return false }}
	old := issuer.rotate(t)
	if !acceptsToken(t, compileAuth(issuer.spec, nil, env), old) {
		t.Fatal("a valid token was rejected")
	}
	env.Keys = new(jwks.Store)
	restored := compileAuth(issuer.spec, nil, env)
	if !acceptsToken(t, restored, issuer.rotate(t)) {
		t.Fatal("the token of the new key was rejected")
	}
	if acceptsToken(t, restored, old) {
		t.Error("the restored route accepts a token of the replaced key")
	}
}
