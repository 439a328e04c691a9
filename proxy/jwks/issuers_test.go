package jwks

import (
	"bytes"
	"crypto/rsa"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// TestVerify_claimsOfRealIssuers uses claims shaped like those of Entra ID, Keycloak, Auth0 and Kubernetes.
func TestVerify_claimsOfRealIssuers(t *testing.T) {
	t.Parallel()
	ec := pairs(t)["ec"]
	k := known(t, set(t, jose.JSONWebKey{Key: ec.priv.Public()}))
	type object = map[string]any
	token := sign(t, ec.alg, ec.priv, "", object{
		"scp": "Orders.Read Orders.Write", "name": "Ann Admin",
		"kubernetes.io":           object{"namespace": "shop"},
		"kubernetes":              object{"other": 1},
		"resource_access":         object{"shop.example": object{"roles": []string{"admin"}}},
		"https://example.com/app": object{"plan": "pro"},
	})
	for _, tc := range []struct {
		claims map[string]string
		why    string
		scope  bool
	}{
		{claims: map[string]string{"scp": "Orders.Write"}},
		{claims: map[string]string{"kubernetes.io.namespace": "shop"}},
		{claims: map[string]string{"resource_access.shop.example.roles": "admin"}},
		{claims: map[string]string{"https://example.com/app.plan": "pro"}},
		{claims: map[string]string{"name": "Admin"}, why: "name claim"},
		{claims: map[string]string{"scp": "Orders"}, why: "scope Orders", scope: true},
		{claims: map[string]string{"scope": "read"}, why: "scope read", scope: true},
		{claims: map[string]string{"scp": "Orders", "tid": "1"}, why: "tid claim"},
	} {
		_, err := k.Verify(token, &Want{Claims: tc.claims}, time.Now())
		_, scope := errors.AsType[*ScopeError](err)
		if (err == nil) != (tc.why == "") || scope != tc.scope || !strings.Contains(fmt.Sprint(err), tc.why) {
			t.Errorf("requiring %v: error %v, want %q with ScopeError %t", tc.claims, err, tc.why, tc.scope)
		}
	}
	for claim, value := range map[string]any{"sub": 42, "jti": 7, "exp": "soon"} {
		_, err := k.Verify(sign(t, ec.alg, ec.priv, "", object{claim: value}), &Want{}, time.Now())
		if err == nil || !strings.Contains(err.Error(), claim) {
			t.Errorf("%s of the wrong type: error %v, want one that names the claim", claim, err)
		}
	}
}

func TestParse_unusualKeys(t *testing.T) {
	t.Parallel()
	r := pairs(t)["rsa"]
	n := r.priv.Public().(*rsa.PublicKey).N.Bytes()
	plain := `"n":"` + base64.RawURLEncoding.EncodeToString(n) + `"`
	token := sign(t, r.alg, r.priv, "", map[string]any{"sub": "ann"})
	for members, why := range map[string]string{
		`"n":"` + base64.URLEncoding.EncodeToString(n) + `"`: "",
		`"n":"` + base64.StdEncoding.EncodeToString(n) + `"`: "",
		plain + `,"x5c":["MIIB"]`:                            "",
		plain + `,"x5t":"AB:CD","x5t#S256":"AAAA"`:           "",
		plain + `,"use":"enc"`:                               "not for signatures",
		plain + `,"alg":"RSA-OAEP"`:                          "unsupported algorithm",
		`"n":"!"`:                                            "is invalid",
	} {
		keys, err := parse([]byte(`{"keys":[{"kty":"RSA","e":"AQAB",` + members + `}]}`))
		if err == nil {
			_, err = (&Keys{keys: keys}).Verify(token, &Want{}, time.Now())
		}
		if (err == nil) != (why == "") || !strings.Contains(fmt.Sprint(err), why) {
			t.Errorf("a key with %s: error %v, want %q", members, err, why)
		}
	}
}

// TestStore_privateCAAndRestart fetches keys from a server with a private CA, and then restarts while that server fails.
func TestStore_privateCAAndRestart(t *testing.T) {
	t.Parallel()
	doc := set(t, jose.JSONWebKey{Key: pairs(t)["ec"].priv.Public()})
	var down atomic.Bool
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
		}
		_, _ = w.Write(doc)
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	trusted := Source{URL: server.URL, CA: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))}
	dir := t.TempDir()
	restart := func(name string, src Source, wantKeys bool, cause string) {
		t.Helper()
		var log bytes.Buffer
		k := (&Store{Dir: dir, Logger: slog.New(slog.NewTextHandler(&log, nil))}).Of(src)
		if err := k.Fetch(t.Context(), 0); (err == nil) != wantKeys {
			t.Errorf("%s: Fetch = %v, want keys: %t", name, err, wantKeys)
		}
		if err := k.Err(); (err == nil) != (cause == "") || !strings.Contains(fmt.Sprint(err), cause) || !strings.Contains(log.String(), cause) {
			t.Errorf("%s: Err = %v and the log has %q, want %q in both", name, err, &log, cause)
		}
	}
	restart("with the CA", trusted, true, "")
	restart("without the CA", Source{URL: server.URL}, false, "--jwks-ca-file")
	down.Store(true)
	restart("with saved keys", trusted, true, "status 502")
	old := time.Now().Add(-maxSavedAge - time.Minute)
	if err := os.Chtimes(string(savedSetIn(dir, trusted)), old, old); err != nil {
		t.Fatal(err)
	}
	restart("with outdated saved keys", trusted, false, "status 502")
}

func TestStore_deletesOutdatedFiles(t *testing.T) {
	t.Parallel()
	doc := set(t, jose.JSONWebKey{Key: pairs(t)["ec"].priv.Public()})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(doc) }))
	defer server.Close()
	store := &Store{Dir: t.TempDir()}
	fetch := func(path string) (file string) {
		k := store.Of(Source{URL: server.URL + path})
		if err := k.Fetch(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		return string(k.file)
	}
	outdated, recent := fetch("/outdated"), fetch("/recent")
	old := time.Now().Add(-maxSavedAge - time.Minute)
	if err := os.Chtimes(outdated, old, old); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]bool{outdated: false, recent: true, fetch("/new"): true} {
		if _, err := os.Stat(file); (err == nil) != want {
			t.Errorf("Stat(%s) = %v, want the file to exist: %t", file, err, want)
		}
	}
}
