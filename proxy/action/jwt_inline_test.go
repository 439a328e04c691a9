package action

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/state"
)

// New tokens are checked on the event loop, but a forged token moves the checks of all routes to the workers.
func TestTokens_forgedTokensGoToWorkers(t *testing.T) {
	t.Parallel()
	newKey := func(seed byte) *jose.JSONWebKey {
		return &jose.JSONWebKey{KeyID: "1", Key: ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))}
	}
	issuer, forger := newKey(0), newKey(1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{issuer.Public()}})
	}))
	defer server.Close()
	synctest.Test(t, func(t *testing.T) {
		refreshes := 0
		env := &Env{Logins: NewLogins(), Keys: new(jwks.Store), Background: func(func(context.Context)) bool { refreshes++; return true }}
		spec := &state.RouteSpec{Auth: state.Auth{JWT: &state.JWTAuth{JWKSURL: server.URL}}}
		first, second := compileAuth(spec, nil, env), compileAuth(spec, nil, env)
		for i, step := range []struct {
			name   string
			after  time.Duration
			route  Action
			key    *jose.JSONWebKey
			pad    int
			insert string // added to the signature
			worker bool
		}{
			{name: "before the keys are loaded", route: first, key: issuer, worker: true},
			{name: "valid", route: first, key: issuer},
			{name: "long", route: first, key: issuer, pad: maxInlineToken, worker: true},
			{name: "valid after a long token", route: first, key: issuer},
			{name: "with a line break", route: first, key: issuer, insert: "\n", worker: true},
			{name: "forged", route: first, key: forger, worker: true},
			{name: "valid after a forged token", route: second, key: issuer, worker: true},
			{name: "valid after the pause", after: minInlinePause, route: second, key: issuer},
			{name: "valid with stale keys", after: 15 * time.Minute, route: first, key: issuer},
		} {
			time.Sleep(step.after)
			signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: step.key}, nil)
			if err != nil {
				t.Fatal(err)
			}
			user := strconv.Itoa(i)
			token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: user, ID: strings.Repeat("x", step.pad)}).Serialize()
			if err != nil {
				t.Fatal(err)
			}
			token = token[:len(token)-1] + step.insert + token[len(token)-1:]
			q := &Request{Parts: parts{"Authorization": "Bearer " + token}}
			f := step.route.Do(q)
			if worker := f == Undecided; worker != step.worker {
				t.Errorf("%s: used a worker = %t, want %t", step.name, worker, step.worker)
			}
			for f == Undecided {
				f = q.Task(t.Context())(q)
			}
			if accepted := f == nil && q.User == user; accepted != (step.key == issuer) {
				t.Errorf("%s: accepted = %t", step.name, accepted)
			}
		}
		if refreshes != 1 {
			t.Errorf("the keys were refreshed %d times, want 1", refreshes)
		}
	})
}

// A flood of checks that fail or panic takes a small share of the caller's time.
func TestInlineGate_limitsFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const cost, flood = time.Millisecond, time.Second
		var g inlineGate
		checks := 0
		for start := time.Now(); time.Since(start) < flood; time.Sleep(cost) {
			if g.try(func() bool {
				time.Sleep(cost)
				if checks++; checks%2 == 0 {
					panic("malformed token")
				}
				return false
			}) {
				t.Fatal("a failed check succeeded")
			}
		}
		if want := int(flood / cost / inlinePauseFactor); checks != want {
			t.Errorf("%d checks ran, want %d", checks, want)
		}
	})
}
