package tlsstore

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"
)

func TestLocalCA(t *testing.T) {
	t.Parallel()
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), bytes.Repeat([]byte{1}, 32))
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	var cas [2]*LocalCA
	for i := range cas {
		if cas[i], err = NewLocalCA(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(cas[0].RootPEM(), cas[1].RootPEM()) {
		t.Error("the same key gave two different roots")
	}
	if got, want := cas[0].Root.Subject.String(), "CN=lbnode local CA f857ae4e"; got != want {
		t.Errorf("the subject is %q, but clients trust %q", got, want)
	}
	now := time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC)
	chain, err := cas[0].Issue([]string{"*.shop.test", "wiki", "10.0.0.1", "fd00::1"}, key.Public(), now)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := Leaf(chain)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(cas[1].Root)
	for name, valid := range map[string]bool{"www.shop.test": true, "wiki": true, "10.0.0.1": true, "fd00::1": true, "shop.test": false} {
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: now}); (err == nil) != valid {
			t.Errorf("%s: %v, want valid = %t", name, err, valid)
		}
	}
}
