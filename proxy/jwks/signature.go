package jwks

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// signedPayload returns the payload of a token if one of the keys signed the token.
func (k *Keys) signedPayload(token string) ([]byte, error) {
	k.mu.Lock()
	keys, gen := k.keys, k.gen
	k.mu.Unlock()
	if h := k.header.Load(); h != nil && h.gen == gen {
		if payload, ok := h.verify(token); ok {
			return payload, nil
		}
	}
	jws, err := jose.ParseSignedCompact(token, anyAlgorithm)
	if err != nil || len(jws.Signatures) != 1 {
		return nil, errors.New("it is not a signed JSON Web Token")
	}
	head := &jws.Signatures[0].Header
	err = ErrUnknownKey
	for i := range keys {
		key := &keys[i]
		if head.KeyID != "" && key.KeyID != head.KeyID || !slices.Contains(algorithms(key), jose.SignatureAlgorithm(head.Algorithm)) {
			continue
		}
		if payload, err := jws.Verify(key.Key); err == nil {
			encoded, _, _ := strings.Cut(token, ".")
			if pub, ok := key.Key.(*rsa.PublicKey); ok && isPlainRS256(head) && isCanonical(encoded) {
				k.header.Store(&knownHeader{encoded + ".", pub, gen})
			}
			return payload, nil
		}
		if head.KeyID != "" { // report a bad signature only if the token names this key by its key id
			err = ErrSignature
		}
	}
	return nil, err
}

// isPlainRS256 reports whether a header selects RS256 and has no extension that changes how a token is signed.
func isPlainRS256(h *jose.Header) bool {
	_, critical := h.ExtraHeaders["crit"]
	_, unencoded := h.ExtraHeaders["b64"]
	return h.Algorithm == string(jose.RS256) && !critical && !unencoded
}

// isCanonical reports whether a header is in canonical base64. go-jose encodes any other header again before it checks
// the signature.
func isCanonical(header string) bool {
	_, err := strictBase64.DecodeString(header)
	return err == nil && !strings.ContainsAny(header, "\r\n")
}

// knownHeader is the header of an RS256 token that go-jose has verified. An issuer's tokens usually have identical
// headers, so later tokens need only their signature checked.
type knownHeader struct {
	prefix string // the encoded header and the dot after it
	key    *rsa.PublicKey
	gen    uint64 // the generation of the key set that contains key
}

// verify returns the payload of a token that has this header and was signed with its key. Other tokens may still be
// valid, and are left to go-jose.
func (h *knownHeader) verify(token string) (payload []byte, ok bool) {
	rest, ok := strings.CutPrefix(token, h.prefix)
	if !ok || strings.ContainsAny(rest, "\r\n") { // package base64 would skip line breaks
		return nil, false
	}
	body, tail, _ := strings.Cut(rest, ".")
	signature, err := strictBase64.DecodeString(tail)
	if err != nil {
		return nil, false
	}
	sum := sha256.Sum256([]byte(token[:len(h.prefix)+len(body)]))
	if rsa.VerifyPKCS1v15(h.key, crypto.SHA256, sum[:], signature) != nil {
		return nil, false
	}
	payload, err = strictBase64.DecodeString(body)
	return payload, err == nil
}

var strictBase64 = base64.RawURLEncoding.Strict()
