package e2e

import (
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// TestJWT_privateCA checks that when a node cannot fetch JWT keys from an issuer with a private CA, the failure appears
// in its log, in the explain output, and in another node's status. The test then adds the CA, and restarts the node
// while the issuer is down.
func TestJWT_privateCA(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key := jose.JSONWebKey{Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	issuer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	}))
	defer issuer.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	check(os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}), 0o600))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	check(err)
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: "ann"}).Serialize()
	check(err)

	c := newCluster(t, 3)
	n, other := c.nodes[1], c.nodes[2]
	n.must(2, http.MethodPut, "/pools/web", `{"health":{"type":"none"}}`)
	n.must(2, http.MethodPut, "/backends/b1", fmt.Sprintf(`{"address":%q,"pool":"web"}`, newBackend(t, "b1").addr))
	l := n.ctl(t)
	l.run(0, "add", "route", "api", "--pool", "web", "--jwks-url", issuer.URL, "--jwt-query", "access_token")
	responds := func(want int) {
		t.Helper()
		eventually(t, formTime, fmt.Sprint("a token gets status ", want), func() error {
			if a, err := n.get("/?access_token=" + token); err != nil || a.status != want || strings.Contains(a.String(), "x509") {
				return fmt.Errorf("got %s, %v", a, err)
			}
			return nil
		})
	}

	const cause = "certificate signed by unknown authority"
	responds(http.StatusServiceUnavailable)
	n.logged(formTime, "cannot fetch", cause)
	statusShows(t, other, "CRITICAL", "route api responds to tokens with 503", issuer.URL, cause, "--jwks-ca-file")
	if a := n.must(200, http.MethodGet, "/explain?url=/", nil); !strings.Contains(a.String(), cause) {
		t.Errorf("explain does not report the cause: %s", a)
	}

	l.run(0, "set", "route", "api", "--jwks-ca-file", ca)
	responds(http.StatusOK)
	if out, _ := l.run(0, "status"); strings.Contains(out, cause) {
		t.Errorf("status still reports the failure:\n%s", out)
	}

	issuer.Close()
	n.kill()
	n.start()
	responds(http.StatusOK)
	statusShows(t, other, "route api uses outdated keys", "connection refused")
	if strings.Contains(n.log(), token) {
		t.Error("the node's log contains the token")
	}
}
