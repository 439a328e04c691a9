package certparse

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
)

func decode(t *testing.T, text string) []byte {
	t.Helper()
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		t.Fatalf("no PEM block in %q", text)
	}
	return block.Bytes
}

func TestKeyPair(t *testing.T) {
	ca := certtest.New(t, "ca")
	root := decode(t, ca.PEM())
	for _, mapped := range []bool{false, true} {
		t.Run(fmt.Sprint("mapped=", mapped), func(t *testing.T) {
			leaf := ca.Issue(certtest.Options{Until: time.Hour, Mapped: mapped}, "shop.example", "192.0.2.1", "2001:db8::1", "192.0.2.2")
			der := decode(t, leaf.Cert)
			if _, err := x509.ParseCertificate(der); mapped && err == nil {
				t.Error("crypto/x509 accepts a mapped address, so this package is not needed")
			}

			pair, err := KeyPair([]byte(leaf.Key+leaf.Cert+ca.PEM()), []byte(leaf.Key))
			if err != nil {
				t.Fatal(err)
			}
			if !slices.EqualFunc(pair.Certificate, [][]byte{der, root}, bytes.Equal) || !bytes.Equal(pair.Leaf.Raw, der) {
				t.Error("the chain differs from the one that was issued")
			}
			const want = "[shop.example] [192.0.2.1 2001:db8::1 192.0.2.2]"
			if got := fmt.Sprint(pair.Leaf.DNSNames, pair.Leaf.IPAddresses); got != want {
				t.Errorf("names = %s, want %s", got, want)
			}
			if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: ca.Pool(), DNSName: "192.0.2.1"}); err != nil {
				t.Errorf("Verify: %v", err)
			}
			if _, err := KeyPair([]byte(leaf.Cert), []byte(ca.Leaf("other.example").Key)); err == nil {
				t.Error("KeyPair accepted the key of another certificate")
			}
		})
	}
}

func TestCertificates(t *testing.T) {
	ca := certtest.New(t, "ca")
	leaf := decode(t, ca.Issue(certtest.Options{Until: time.Hour, Mapped: true}, "192.0.2.1").Cert)
	root := decode(t, ca.PEM())

	certs, err := Certificates(slices.Concat(leaf, root))
	if err != nil {
		t.Fatal(err)
	}
	if len(certs) != 2 || !bytes.Equal(certs[0].Raw, leaf) || !bytes.Equal(certs[1].Raw, root) {
		t.Errorf("got %d certificates, want the leaf and the root, unchanged", len(certs))
	}
	for n := 1; n < len(leaf); n++ {
		if _, err := Certificate(leaf[:n]); err == nil {
			t.Errorf("Certificate accepted the first %d of %d bytes", n, len(leaf))
		}
		if _, err := Certificates(slices.Concat(root, leaf[:n])); err == nil {
			t.Errorf("Certificates accepted the first %d of %d bytes", n, len(leaf))
		}
	}
}
