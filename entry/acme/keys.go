package acme

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

const rsaBits = 2048

// newKey generates a private key of the given type.
func newKey(t state.KeyType) (crypto.Signer, error) {
	if t == state.KeyRSA {
		return rsa.GenerateKey(rand.Reader, rsaBits)
	}
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

// encodeKey returns key in PKCS #8 PEM form.
func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

func sealKey(box *seal.Keyring, purpose string, key crypto.Signer) (string, error) {
	text, err := encodeKey(key)
	if err != nil {
		return "", err
	}
	return box.Seal(purpose, text)
}

func openKey(box *seal.Keyring, id, sealed string) (crypto.Signer, error) {
	text, err := box.Open(seal.CertificateKey(id), sealed)
	if err != nil {
		return nil, err
	}
	return tlsstore.ParseKey(text)
}
