package tlsstore

import (
	"bytes"
	"encoding/pem"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/certparse"
)

// ErrPassphrase means that a private key is encrypted and must be decrypted before it can be stored.
var ErrPassphrase = errors.New("the private key has a passphrase: decrypt it first, with openssl pkey -in key.pem -out plain.pem")

const (
	certificateType = "CERTIFICATE"
	privateKeyType  = "PRIVATE KEY" // matched as a suffix, to include RSA PRIVATE KEY and EC PRIVATE KEY
)

// Tidy normalizes a PEM certificate chain and private key for storage. The returned chain contains only certificates,
// leaf first, and the returned key starts with its private key block. Tidy accepts combined certificate and key files,
// parameters before the key, a chain whose leaf is not first, and files concatenated without a newline. Input that is
// already normalized is returned unchanged, so uploading the same files again is a no-op. Other problems are left for
// [Parse] to report.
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
		_, err := certparse.KeyPair(pem.EncodeToMemory(b), []byte(key))
		return err == nil
	})
	if leaf <= 0 && !others {
		return chain, key, nil
	}
	return encodeChain(certs, max(leaf, 0)), key, nil
}

// glued matches two PEM blocks that were concatenated without a newline.
var glued = regexp.MustCompile(`(-----END [A-Z0-9 ]+-----)(-----BEGIN )`)

// separate removes byte order marks and starts each PEM block on a new line.
func separate(text string) string {
	if text = strings.TrimPrefix(text, "\ufeff"); strings.Contains(text, "\ufeff") {
		text = strings.ReplaceAll(text, "\ufeff", "\n")
	}
	if glued.MatchString(text) {
		text = glued.ReplaceAllString(text, "$1\n$2")
	}
	return text
}

// firstKey returns the first PEM private key in text, or "".
func firstKey(text string) string {
	for b, rest := pem.Decode([]byte(text)); b != nil; b, rest = pem.Decode(rest) {
		if strings.HasSuffix(b.Type, privateKeyType) {
			return string(pem.EncodeToMemory(b))
		}
	}
	return ""
}

// certificates returns the certificate blocks in a PEM chain. others reports whether the chain must be rewritten,
// because it contains a private key or has another block before the first certificate.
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

// encodeChain encodes certs starting with the leaf, each followed by its issuer. Unrelated certificates come last.
func encodeChain(certs []*pem.Block, leaf int) string {
	var out bytes.Buffer
	rest := slices.Clone(certs)
	for next := leaf; len(rest) > 0; {
		b := rest[next]
		rest = slices.Delete(rest, next, next+1)
		out.Write(pem.EncodeToMemory(&pem.Block{Type: certificateType, Bytes: b.Bytes}))
		next = 0
		if c, err := certparse.Certificate(b.Bytes); err == nil {
			next = max(0, slices.IndexFunc(rest, func(b *pem.Block) bool {
				issuer, err := certparse.Certificate(b.Bytes)
				return err == nil && bytes.Equal(issuer.RawSubject, c.RawIssuer)
			}))
		}
	}
	return out.String()
}

// Public returns the chain without any private keys, for use in API responses. Chains stored by older versions may
// contain keys.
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
