package textfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/internal/certparse"
)

// pkcs7 is the DER prefix of the content type OIDs in PKCS #7 and PKCS #12 (1.2.840.113549.1.7).
const pkcs7 = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07"

// DecodePEM converts certificates and keys to PEM text that encoding/pem can parse completely. It accepts DER, any
// encoding that [Decode] accepts, arbitrary bytes between blocks, and concatenated files with byte order marks or
// missing newlines.
func DecodePEM(b []byte) (string, error) {
	if certs, err := certparse.Certificates(b); err == nil && len(certs) > 0 {
		var out []byte
		for _, c := range certs {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
		}
		return string(out), nil
	}
	if key := derKey(b); key != "" {
		return string(pem.EncodeToMemory(&pem.Block{Type: key, Bytes: b})), nil
	}
	if bytes.Contains(b[:min(len(b), 32)], []byte(pkcs7)) {
		return "", errors.New("this is PKCS #12 or #7, not PEM: convert it with openssl pkcs12 -nodes -in FILE.pfx, or openssl pkcs7 -inform der -print_certs -in FILE.p7b")
	}
	text, err := Decode(b)
	if err != nil {
		text = strings.ToValidUTF8(string(b), "?")
	}
	return strings.NewReplacer("\ufeff", "\n", "----------BEGIN ", "-----\n-----BEGIN ").Replace(text), nil
}

// derKey returns the PEM block type for a DER private key, or "" if b is not one.
func derKey(b []byte) string {
	if _, err := x509.ParsePKCS8PrivateKey(b); err == nil {
		return "PRIVATE KEY"
	}
	if _, err := x509.ParsePKCS1PrivateKey(b); err == nil {
		return "RSA PRIVATE KEY"
	}
	if _, err := x509.ParseECPrivateKey(b); err == nil {
		return "EC PRIVATE KEY"
	}
	return ""
}

// ReadPEM reads a file and decodes it with [DecodePEM].
func ReadPEM(path string) (string, error) { return (*Copies)(nil).ReadPEM(path) }

// ReadPEM is like the function [ReadPEM].
func (c *Copies) ReadPEM(path string) (string, error) { return c.read(path, DecodePEM) }

// Authorities reads a file of CA certificates.
func Authorities(path string) (*x509.CertPool, error) { return (*Copies)(nil).Authorities(path) }

// Authorities is like the function [Authorities].
func (c *Copies) Authorities(path string) (*x509.CertPool, error) {
	text, err := c.ReadPEM(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(text)) {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return pool, nil
}
