package tlsstore

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/netip"
	"time"
)

const (
	localLifetime = 90 * 24 * time.Hour
	localBackdate = time.Hour // allows for clients whose clocks are behind
)

// LocalCA is a certificate authority whose key the cluster holds.
type LocalCA struct {
	// Root is the self-signed certificate that clients must trust.
	Root *x509.Certificate
	key  crypto.Signer
}

// NewLocalCA returns the CA for a PEM private key. The root certificate depends only on the key, so every node derives
// the same root and only the key has to be stored. Changing the root's subject would break the clients that trust it.
func NewLocalCA(keyPEM []byte) (*LocalCA, error) {
	key, err := ParseKey(keyPEM)
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(public)
	root := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(sum[:16]),
		SubjectKeyId: sum[:20],
		Subject:      pkix.Name{CommonName: fmt.Sprintf("lbnode local CA %x", sum[:4])},
		NotBefore:    time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:     time.Date(2075, time.January, 1, 0, 0, 0, 0, time.UTC),
		KeyUsage:     x509.KeyUsageCertSign | x509.KeyUsageCRLSign,

		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, root, root, key.Public(), deterministicSigner{key})
	if err != nil {
		return nil, fmt.Errorf("create the root certificate: %w", err)
	}
	if root, err = x509.ParseCertificate(der); err != nil {
		return nil, err
	}
	return &LocalCA{Root: root, key: key}, nil
}

// deterministicSigner signs without a source of randomness, which makes ECDSA use RFC 6979.
type deterministicSigner struct{ crypto.Signer }

// Sign implements [crypto.Signer].
func (s deterministicSigner) Sign(_ io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	return s.Signer.Sign(nil, digest, opts)
}

// RootPEM returns the root certificate in PEM format.
func (ca *LocalCA) RootPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Root.Raw})
}

// Issue returns a PEM certificate for the given DNS names, wildcards and IP addresses. The certificate is valid for
// both servers and clients, so that a pool can also present it to backends.
func (ca *LocalCA) Issue(names []string, key crypto.PublicKey, now time.Time) ([]byte, error) {
	leaf := &x509.Certificate{
		Subject:     pkix.Name{Organization: []string{"lbnode"}},
		NotBefore:   now.Add(-localBackdate),
		NotAfter:    now.Add(localLifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},

		BasicConstraintsValid: true,
	}
	for _, name := range names {
		if ip, err := netip.ParseAddr(name); err == nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip.AsSlice())
		} else {
			leaf.DNSNames = append(leaf.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, ca.Root, key, ca.key)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// ParseKey parses a PEM private key in SEC 1, PKCS #1 or PKCS #8 form.
func ParseKey(text []byte) (crypto.Signer, error) {
	b, _ := pem.Decode(text)
	if b == nil {
		return nil, errors.New("the key is not in PEM format")
	}
	if key, err := x509.ParseECPrivateKey(b.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(b.Bytes); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(b.Bytes)
	if err != nil {
		return nil, fmt.Errorf("the key cannot be read: %w", err)
	}
	if s, ok := key.(crypto.Signer); ok {
		return s, nil
	}
	return nil, fmt.Errorf("a key of type %T cannot sign", key)
}
