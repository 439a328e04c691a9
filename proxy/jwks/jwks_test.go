package jwks

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

func sign(t testing.TB, alg jose.SignatureAlgorithm, key any, kid string, claims any) string {
	t.Helper()
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: key}, (&jose.SignerOptions{}).WithHeader("kid", kid))
	if err != nil {
		t.Fatal(err)
	}
	out, err := jwt.Signed(s).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func set(t testing.TB, keys ...jose.JSONWebKey) []byte {
	t.Helper()
	b, err := json.Marshal(jose.JSONWebKeySet{Keys: keys})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func known(t testing.TB, doc []byte) *Keys {
	t.Helper()
	keys, err := parse(doc)
	if err != nil {
		t.Fatal(err)
	}
	return &Keys{keys: keys, gen: 1}
}

type pair struct {
	alg  jose.SignatureAlgorithm
	priv crypto.Signer
}

func pairs(t testing.TB) map[string]pair {
	t.Helper()
	r, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	e, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	_, d, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return map[string]pair{"rsa": {jose.RS256, r}, "ec": {jose.ES256, e}, "ed": {jose.EdDSA, d}}
}

func TestVerify(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_800_000_000, 0)
	all := pairs(t)
	var public []jose.JSONWebKey
	for kid, p := range all {
		public = append(public, jose.JSONWebKey{Key: p.priv.Public(), KeyID: kid})
	}
	k := known(t, set(t, append(public, jose.JSONWebKey{Key: []byte("shared secret that is long enough for all"), KeyID: "oct"})...))
	if len(k.keys) != 3 {
		t.Fatalf("%d keys are taken, want 3", len(k.keys))
	}
	say := func(more map[string]any) map[string]any {
		out := map[string]any{"iss": "https://id.example", "aud": []string{"shop", "x"}, "exp": now.Add(time.Hour).Unix(), "sub": "alice", "role": "admin", "realm_access": map[string]any{"roles": []string{"a", "b"}}, "scope": "read write"}
		for name, v := range more {
			out[name] = v
		}
		return out
	}
	want := &Want{Issuer: "https://id.example", Audience: []string{"shop"}, Claims: map[string]string{"role": "admin", "realm_access.roles": "b", "scope": "write", "sub": "*"}}
	for kid, p := range all {
		claims, err := k.Verify(sign(t, p.alg, p.priv, kid, say(nil)), want, now)
		if err != nil || claims.Text("sub") != "alice" || claims.Text("realm_access.roles") != "a,b" || !claims.Expiry().Equal(now.Add(time.Hour)) {
			t.Errorf("%s: %v, %v", kid, claims, err)
		}
		if _, err := k.Verify(sign(t, p.alg, p.priv, "", say(nil)), want, now); err != nil {
			t.Errorf("%s without a name: %v", kid, err)
		}
	}
	ec := all["ec"]
	good := sign(t, ec.alg, ec.priv, "ec", say(nil))
	for _, tc := range []struct{ name, token, why string }{
		{"expired", sign(t, ec.alg, ec.priv, "ec", say(map[string]any{"exp": now.Add(-2 * time.Minute).Unix()})), "expired"},
		{"early", sign(t, ec.alg, ec.priv, "ec", say(map[string]any{"nbf": now.Add(2 * time.Minute).Unix()})), "not valid yet"},
		{"issuer", sign(t, ec.alg, ec.priv, "ec", say(map[string]any{"iss": "https://evil.example"})), "wrong issuer"},
		{"audience", sign(t, ec.alg, ec.priv, "ec", say(map[string]any{"aud": "other"})), "wrong audience"},
		{"claim", sign(t, ec.alg, ec.priv, "ec", say(map[string]any{"role": "administrator"})), "role"},
		{"claim in a list", sign(t, ec.alg, ec.priv, "ec", say(map[string]any{"realm_access": 1})), "realm_access.roles"},
		{"key", sign(t, ec.alg, ec.priv, "new", say(nil)), ErrUnknownKey.Error()},
		{"another's key", sign(t, ec.alg, ec.priv, "rsa", say(nil)), ErrUnknownKey.Error()},
		{"PS256 with a key of RSA", sign(t, jose.PS256, all["rsa"].priv, "rsa", say(nil)), ""},
		{"HMAC with the public key", sign(t, jose.HS256, set(t, public[0]), "rsa", say(nil)), "not a signed"},
		{"changed", good[:len(good)-8] + "AAAAAAAA", "signature"},
		{"unsigned", "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.", "not a signed"},
		{"text", "alice", "not a signed"},
		{"long", strings.Repeat("a", MaxToken+1), "too long"},
	} {
		_, err := k.Verify(tc.token, want, now)
		if tc.why == "" && err != nil || tc.why != "" && (err == nil || !strings.Contains(err.Error(), tc.why)) {
			t.Errorf("%s: %v, want %q", tc.name, err, tc.why)
		}
	}
	bound := known(t, set(t, jose.JSONWebKey{Key: all["rsa"].priv.Public(), KeyID: "rsa", Algorithm: "RS256"}))
	if _, err := bound.Verify(sign(t, jose.PS256, all["rsa"].priv, "rsa", say(nil)), want, now); !errors.Is(err, ErrUnknownKey) {
		t.Errorf("a key of RS256 takes PS256: %v", err)
	}
}

// issuer serves a key set in memory, so that tests can use fake time.
type issuer struct {
	doc   atomic.Pointer[[]byte] // if nil, requests fail
	asked atomic.Int32
}

func (i *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	i.asked.Add(1)
	select {
	case <-time.After(time.Second):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	if doc := i.doc.Load(); doc != nil {
		_, _ = w.Write(*doc)
	} else {
		w.WriteHeader(http.StatusBadGateway)
	}
	return w.Result(), nil
}

// TestFetch checks key rotation and issuer failures.
func TestFetch(t *testing.T) {
	t.Parallel()
	all := pairs(t)
	one := set(t, jose.JSONWebKey{Key: all["ec"].priv.Public(), KeyID: "1"})
	two := set(t, jose.JSONWebKey{Key: all["ed"].priv.Public(), KeyID: "2"})
	synctest.Test(t, func(t *testing.T) {
		i := &issuer{}
		k := new(Store).Of(Source{URL: "https://id.example/keys"})
		k.client.Transport = i
		asked := func(want int32) {
			t.Helper()
			if n := i.asked.Load(); n != want {
				t.Errorf("the issuer was asked %d times, want %d", n, want)
			}
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		_ = k.Fetch(gone, 0)
		if err := k.Fetch(t.Context(), 0); err == nil || !strings.Contains(err.Error(), "502") {
			t.Errorf("Fetch = %v, want the answer of the issuer", err)
		}
		before := i.asked.Load()
		_ = k.Fetch(t.Context(), 0) // makes no request, because the last fetch was too recent
		asked(before)
		i.doc.Store(&one)
		time.Sleep(failedGap)
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				if err := k.Fetch(t.Context(), 0); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		asked(before + 1)
		if k.Gen() != 1 || k.Stale() {
			t.Errorf("gen %d, stale %t", k.Gen(), k.Stale())
		}
		for range 100 { // simulate tokens with unknown key ids
			time.Sleep(time.Second)
			_ = k.Fetch(t.Context(), 1)
		}
		asked(before + 2)
		i.doc.Store(nil)
		time.Sleep(freshFor)
		if !k.Stale() {
			t.Error("the keys are as good as new")
		}
		if err := k.Fetch(t.Context(), 1); err != nil || k.Gen() != 1 {
			t.Errorf("the last good keys are gone: %v", err)
		}
		i.doc.Store(&two)
		time.Sleep(unknownGap)
		if err := k.Fetch(t.Context(), 1); err != nil || k.Gen() != 2 || k.keys[0].KeyID != "2" {
			t.Errorf("after a change: %v, gen %d", err, k.Gen())
		}
	})
}

// Any client can start a fetch with an unknown key ID and then disconnect. That must not delay the next fetch.
func TestFetch_canceledFetchDoesNotCount(t *testing.T) {
	t.Parallel()
	all := pairs(t)
	one := set(t, jose.JSONWebKey{Key: all["ec"].priv.Public(), KeyID: "1"})
	two := set(t, jose.JSONWebKey{Key: all["ed"].priv.Public(), KeyID: "2"})
	synctest.Test(t, func(t *testing.T) {
		i := &issuer{}
		k := new(Store).Of(Source{URL: "https://id.example/keys"})
		k.client.Transport = i
		i.doc.Store(&one)
		k.Refresh(t.Context())
		i.doc.Store(&two)
		time.Sleep(freshFor)
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		k.Refresh(impatient)
		if !k.Stale() {
			t.Error("a canceled fetch postponed the refresh")
		}
		if err := k.Fetch(t.Context(), 1); err != nil || k.Gen() != 2 {
			t.Errorf("Fetch() after a canceled fetch = %v with generation %d, want the new keys", err, k.Gen())
		}
	})
}

func TestKeys_quick(t *testing.T) {
	t.Parallel()
	rsaKey := func(bits uint) jose.JSONWebKey {
		return jose.JSONWebKey{Key: &rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), bits-1), E: 65537}}
	}
	ecKey := func(c elliptic.Curve) jose.JSONWebKey { return jose.JSONWebKey{Key: &ecdsa.PublicKey{Curve: c}} }
	for _, tc := range []struct {
		name string
		keys []jose.JSONWebKey
		want bool
	}{
		{"no keys", nil, false},
		{"common keys", []jose.JSONWebKey{rsaKey(2048), rsaKey(4096), ecKey(elliptic.P256())}, true},
		{"RSA-8192", []jose.JSONWebKey{rsaKey(2048), rsaKey(8192)}, false},
		{"P-384", []jose.JSONWebKey{ecKey(elliptic.P384())}, false},
		{"many keys", slices.Repeat([]jose.JSONWebKey{rsaKey(2048)}, 9), false},
	} {
		if got := (&Keys{keys: tc.keys}).Quick(); got != tc.want {
			t.Errorf("%s: Quick() = %t, want %t", tc.name, got, tc.want)
		}
	}
}
