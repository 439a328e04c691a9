package tlsstore

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"regexp"
	"slices"
	"strings"
)

// ErrPassphrase says that a private key must be decrypted before it can be stored.
var ErrPassphrase = errors.New("the private key has a passphrase: decrypt it first, with openssl pkey -in key.pem -out plain.pem")

const (
	certificateType = "CERTIFICATE"
	privateKeyType  = "PRIVATE KEY" // or what ends so
)

// Tidy makes what tools write into PEM files a chain and a key as they are stored: the leaf first, nothing but certificates
// in the chain, and the key first in its text. It takes a certificate and its key in one file, as the chain, the key or both,
// parameters before a key, chains in another order, and files that were put together without a line's end. Text that is
// already right stays as it is, so that the same files again are the same certificate. What cannot be mended is left for
// [Parse] to refuse.
func Tidy(chain, key string) (tidyChain, tidyKey string, err error) {
	chain, key = separate(chain), separate(key)
	if key == "" {
		key = firstKey(chain)
	}
	if b, _ := pem.Decode([]byte(key)); b == nil || !strings.HasSuffix(b.Type, privateKeyType) {
		if k := firstKey(key); k != "" {
			key = k
		}
	}
	if b, _ := pem.Decode([]byte(key)); b != nil && (b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED")) {
		return chain, key, ErrPassphrase
	}
	certs, others := certificates(chain)
	if len(certs) == 0 {
		return chain, key, nil
	}
	leaf := slices.IndexFunc(certs, func(b *pem.Block) bool {
		_, err := tls.X509KeyPair(pem.EncodeToMemory(b), []byte(key))
		return err == nil
	})
	if leaf <= 0 && !others {
		return chain, key, nil
	}
	return ordered(certs, max(leaf, 0)), key, nil
}

// glued matches where one block ends and the next one begins in the same line.
var glued = regexp.MustCompile(`(-----END [A-Z0-9 ]+-----)(-----BEGIN )`)

// separate gives every block lines of its own.
func separate(text string) string {
	if text = strings.TrimPrefix(text, "\ufeff"); strings.Contains(text, "\ufeff") {
		text = strings.ReplaceAll(text, "\ufeff", "\n")
	}
	if glued.MatchString(text) {
		text = glued.ReplaceAllString(text, "$1\n$2")
	}
	return text
}

// firstKey is the first private key in a text, "" for none.
func firstKey(text string) string {
	for b, rest := pem.Decode([]byte(text)); b != nil; b, rest = pem.Decode(rest) {
		if strings.HasSuffix(b.Type, privateKeyType) {
			return string(pem.EncodeToMemory(b))
		}
	}
	return ""
}

// certificates lists those of a chain, and says whether it must be written again since there is something else in it that
// does not belong there: anything before them, or a private key.
func certificates(chain string) (certs []*pem.Block, others bool) {
	for b, rest := pem.Decode([]byte(chain)); b != nil; b, rest = pem.Decode(rest) {
		switch {
		case b.Type == certificateType:
			certs = append(certs, b)
		case len(certs) == 0, strings.HasSuffix(b.Type, privateKeyType):
			others = true
		}
	}
	return certs, others
}

// ordered writes a chain from the leaf on, each certificate before that of its issuer, and then the others.
func ordered(certs []*pem.Block, leaf int) string {
	var out bytes.Buffer
	rest := slices.Clone(certs)
	for next := leaf; len(rest) > 0; {
		b := rest[next]
		rest = slices.Delete(rest, next, next+1)
		out.Write(pem.EncodeToMemory(&pem.Block{Type: certificateType, Bytes: b.Bytes}))
		next = 0
		if c, err := x509.ParseCertificate(b.Bytes); err == nil {
			next = max(0, slices.IndexFunc(rest, func(b *pem.Block) bool {
				issuer, err := x509.ParseCertificate(b.Bytes)
				return err == nil && bytes.Equal(issuer.RawSubject, c.RawIssuer)
			}))
		}
	}
	return out.String()
}

// Public is a chain without private keys, for answers: one that was stored by an older version may hold them.
func Public(chain string) string {
	if !strings.Contains(chain, privateKeyType) {
		return chain
	}
	var out bytes.Buffer
	certs, _ := certificates(chain)
	for _, b := range certs {
		out.Write(pem.EncodeToMemory(b))
	}
	return strings.TrimSpace(out.String())
}
