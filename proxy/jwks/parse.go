package jwks

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

const (
	maxKeys = 100
	minRSA  = 2048 // minimum RSA key size, in bits
)

// parse decodes a JSON Web Key Set. It skips keys that cannot verify signatures, and fails if no key is left.
func parse(b []byte) ([]jose.JSONWebKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(b, &set); err != nil {
		return nil, fmt.Errorf("the response is not a JSON Web Key Set: %w", err)
	}
	var out []jose.JSONWebKey
	var skipped error
	for _, raw := range set.Keys {
		key, err := parseKey(raw)
		if err != nil {
			skipped = cmp.Or(skipped, err)
			continue
		}
		if out = append(out, key); len(out) == maxKeys {
			break
		}
	}
	switch {
	case len(out) > 0:
		return out, nil
	case skipped != nil:
		return nil, fmt.Errorf("the key set has no usable key; its first key %w", skipped)
	}
	return nil, errors.New(`the response has no keys; use the jwks_uri from the issuer's /.well-known/openid-configuration`)
}

// parseKey decodes a public signing key. It tolerates what real issuers publish and go-jose rejects: padded or standard base64, and
// invalid certificates or thumbprints. Certificates are not needed, because the key set's URL is what makes a key trusted.
func parseKey(raw []byte) (key jose.JSONWebKey, err error) {
	var members map[string]any
	if err := json.Unmarshal(raw, &members); err != nil {
		return key, errors.New("is not a JSON object")
	}
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}
	toBase64URL := strings.NewReplacer("=", "", "+", "-", "/", "_")
	for _, name := range []string{"n", "e", "x", "y"} {
		if s, ok := members[name].(string); ok {
			members[name] = toBase64URL.Replace(s)
		}
	}
	if raw, err = json.Marshal(members); err == nil {
		err = key.UnmarshalJSON(raw)
	}
	switch {
	case err != nil:
		return key, fmt.Errorf("is invalid: %w", err)
	case !key.IsPublic():
		return key, errors.New("is not a public key")
	case key.Use != "" && key.Use != "sig":
		return key, errors.New("is not for signatures")
	case len(algorithms(&key)) == 0:
		return key, fmt.Errorf("has an unsupported algorithm, or is an RSA key shorter than %d bits", minRSA)
	}
	return key, nil
}

// algorithms returns the signature algorithms that are allowed for a key.
func algorithms(key *jose.JSONWebKey) []jose.SignatureAlgorithm {
	var all []jose.SignatureAlgorithm
	switch pub := key.Key.(type) {
	case *rsa.PublicKey:
		if pub.N.BitLen() >= minRSA {
			all = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
		}
	case *ecdsa.PublicKey:
		switch pub.Curve.Params().BitSize {
		case 256:
			all = []jose.SignatureAlgorithm{jose.ES256}
		case 384:
			all = []jose.SignatureAlgorithm{jose.ES384}
		case 521:
			all = []jose.SignatureAlgorithm{jose.ES512}
		}
	case ed25519.PublicKey:
		all = []jose.SignatureAlgorithm{jose.EdDSA}
	}
	if key.Algorithm != "" {
		all = slices.DeleteFunc(all, func(a jose.SignatureAlgorithm) bool { return string(a) != key.Algorithm })
	}
	return all
}
