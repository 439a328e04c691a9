// Package certtest issues certificates for tests. An [Authority] is a private CA.
package certtest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority issues certificates.
type Authority struct {
	t    testing.TB
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
	last int64 // last serial number
}

// Leaf is a certificate and its key, in PEM.
type Leaf struct {
	Cert, Key string
}

// New creates a CA.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &Authority{t: t, key: key, cert: cert, last: 1}
}

// PEM returns the CA's certificate.
func (a *Authority) PEM() string { return block("CERTIFICATE", a.cert.Raw) }

// Pool returns a certificate pool that trusts the CA.
func (a *Authority) Pool() *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(a.cert)
	return p
}

// Leaf issues a certificate for servers and clients with these names and addresses, valid for an hour.
func (a *Authority) Leaf(names ...string) Leaf { return a.LeafFor(time.Hour, names...) }

// LeafFor is like Leaf, with the given validity. A negative value yields an expired certificate.
func (a *Authority) LeafFor(valid time.Duration, names ...string) Leaf {
	a.t.Helper()
	return a.Issue(Options{From: -2 * time.Hour, Until: valid}, names...)
}

// Options describe a certificate for [Authority.Issue].
type Options struct {
	From, Until time.Duration // validity period, relative to now
	RSA         bool          // use an RSA-2048 key instead of ECDSA P-256
	Mapped      bool          // write IPv4 addresses in the form ::ffff:192.0.2.1, which crypto/x509 cannot parse
}

func newKey(o Options) (crypto.Signer, error) {
	if o.RSA {
		return rsa.GenerateKey(rand.Reader, 2048)
	}
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

// Issue is like Leaf, with a choice of validity period and key type.
func (a *Authority) Issue(o Options, names ...string) Leaf {
	a.t.Helper()
	key, err := newKey(o)
	if err != nil {
		a.t.Fatal(err)
	}
	a.last++
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(a.last), NotBefore: time.Now().Add(o.From), NotAfter: time.Now().Add(o.Until),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for i, n := range names {
		if i == 0 {
			tmpl.Subject.CommonName = n
		}
		if ip := net.ParseIP(n); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, n)
		}
	}
	if o.Mapped {
		tmpl.ExtraExtensions = []pkix.Extension{a.mappedNames(tmpl)}
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, a.cert, key.Public(), a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	return Leaf{Cert: block("CERTIFICATE", der), Key: block("PRIVATE KEY", raw)}
}

// mappedNames returns the extension for the names in tmpl, with 16 bytes for every address.
func (a *Authority) mappedNames(tmpl *x509.Certificate) pkix.Extension {
	a.t.Helper()
	const tagDNSName, tagIPAddress = 2, 7
	var names []asn1.RawValue
	for _, name := range tmpl.DNSNames {
		names = append(names, asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tagDNSName, Bytes: []byte(name)})
	}
	for _, ip := range tmpl.IPAddresses {
		names = append(names, asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tagIPAddress, Bytes: ip.To16()})
	}
	value, err := asn1.Marshal(names)
	if err != nil {
		a.t.Fatal(err)
	}
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: value}
}

// TLS returns the leaf as a tls.Certificate.
func (l Leaf) TLS(t testing.TB) tls.Certificate {
	t.Helper()
	c, err := tls.X509KeyPair([]byte(l.Cert), []byte(l.Key))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Files writes the leaf to two files in a directory.
func (l Leaf) Files(t testing.TB, dir string) (cert, key string) {
	t.Helper()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for path, text := range map[string]string{cert: l.Cert, key: l.Key} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}

func block(typ string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: typ, Bytes: der}))
}
