//go:build linux

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/lbnode/lbnode/test/explore/plan"
)

const (
	password  = "correct horse"
	apiKey    = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	sorryPage = "<h1>Sorry</h1>"
)

// secrets holds the credentials of a lab. One key and certificate serve as the CA, and for all backends and clients.
type secrets struct {
	key         *ecdsa.PrivateKey
	certificate tls.Certificate
	roots       *x509.CertPool // the lab's CA, and the cluster's
	adminToken  string
	jwt         string
	placeholder *strings.Replacer // fills the plan's placeholders for credentials in JSON text
}

// newSecrets creates the credentials, and writes the files that commands refer to.
func newSecrets() (*secrets, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "explore"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true,
		KeyUsage:    x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		DNSNames:    []string{"backend.test"},
		IPAddresses: []net.IP{net.IPv4(10, 1, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	s := &secrets{key: key, certificate: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, roots: x509.NewCertPool()}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	s.roots.AppendCertsFromPEM(ca)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	hash, hashErr := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err := errors.Join(keyErr, hashErr); err != nil {
		return nil, err
	}
	keyHash := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(apiKey)))
	s.placeholder = strings.NewReplacer("%password%", string(hash), "%key%", keyHash, "%otherkey%", fmt.Sprintf("sha256:%x", sha256.Sum256(nil)),
		"%ca%", strings.ReplaceAll(string(ca), "\n", `\n`), "%sorry%", sorryPage)
	for name, text := range map[string]string{
		"ca.pem":      string(ca),
		"proxy.pem":   string(ca),
		"proxy.key":   string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})),
		"alice.users": fmt.Sprintf("alice:%s\n", hash),
		"both.users":  fmt.Sprintf("alice:%s\nbob:%s\n", hash, hash),
		"ci.keys":     "ci:" + keyHash + "\n",
		"sorry.html":  sorryPage,
		"secret.txt":  "the client secret\n",
		"hook.txt":    plan.HookURL + "/unused\n",
		"nobody.txt":  "192.0.2.1\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	s.jwt, err = s.sign(claimsOf(plan.Alice, "app", ""))
	return s, err
}

// certificateFor returns a certificate of the lab's CA for a backend that is asked for a name.
func (s *secrets) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if hello.ServerName == "" || hello.ServerName == "backend.test" {
		return &s.certificate, nil
	}
	ca, err := x509.ParseCertificate(s.certificate.Certificate[0])
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{NotBefore: ca.NotBefore, NotAfter: ca.NotAfter, DNSNames: []string{hello.ServerName}}
	der, err := x509.CreateCertificate(rand.Reader, template, ca, s.key.Public(), s.key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: s.key}, err
}
