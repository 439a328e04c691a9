// Package seal encrypts ("seals") the secrets in backups and in the replicated state. A [Keyring] holds the cluster
// keys. It is created by package node and by commands that read files offline, and it never stores, logs or sends a
// key.
//
// A sealed secret is a string of the form `lb1.KEYID.BASE64`, where the last part is a random nonce and the AES-256-GCM
// ciphertext in URL-safe base64. The AES key and the key id are derived from the cluster key with HKDF-SHA256, so they
// are independent of the cluster key's other uses. A purpose string, such as "backup frontend users secret", is
// authenticated, so a secret that is copied to another field fails to decrypt. The ciphertext reveals the length of the
// plaintext, but not whether two plaintexts are equal.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Errors returned by Open.
var (
	// ErrMalformed indicates that the text is not a sealed secret.
	ErrMalformed = errors.New("not an encrypted secret")
	// ErrUnknownKey indicates that the secret was sealed with a key that is not in the keyring. The wrapping error
	// gives the key's id.
	ErrUnknownKey = errors.New("encrypted with an unknown key")
	// ErrDamaged indicates that the secret was modified or was sealed for another purpose.
	ErrDamaged = errors.New("the encrypted secret is damaged or was encrypted for a different field")
)

// KeySize is the length of a cluster key in bytes.
const KeySize = 32

const (
	prefix = "lb1."
	idLen  = 8 // length of a key id in hex digits
)

// A Keyring encrypts with its first key and decrypts with any of its keys. It is immutable and safe for concurrent use.
type Keyring struct {
	keys []derived
}

type derived struct {
	id   string
	aead cipher.AEAD
}

// New returns a Keyring for one or more keys of [KeySize] bytes. The first key is used for encryption. New does not
// retain the keys.
func New(keys ...[]byte) (*Keyring, error) {
	if len(keys) == 0 {
		return nil, errors.New("seal: no key")
	}
	b := &Keyring{}
	for i, k := range keys {
		if len(k) != KeySize {
			return nil, fmt.Errorf("seal: key %d has %d bytes, want %d", i+1, len(k), KeySize)
		}
		d, err := derive(k)
		if err != nil {
			return nil, fmt.Errorf("seal: key %d: %w", i+1, err)
		}
		b.keys = append(b.keys, d)
	}
	return b, nil
}

// derive computes the key id and the AES key. The HKDF labels are part of the stored format.
func derive(key []byte) (derived, error) {
	id, err := hkdf.Key(sha256.New, key, nil, "lbnode/1 seal key id", idLen/2)
	if err != nil {
		return derived{}, err
	}
	secret, err := hkdf.Key(sha256.New, key, nil, "lbnode/1 seal aes-256-gcm", 32)
	if err != nil {
		return derived{}, err
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return derived{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return derived{id: hex.EncodeToString(id), aead: aead}, err
}

// KeyID returns the id of the encryption key. The id is 8 hex digits and reveals nothing about the key.
func (b *Keyring) KeyID() string { return b.keys[0].id }

// Opens reports whether the keyring has the key with the given id.
func (b *Keyring) Opens(keyID string) bool {
	return slices.ContainsFunc(b.keys, func(d derived) bool { return d.id == keyID })
}

// Seal encrypts plaintext with a random nonce. It fails only if the plaintext exceeds GCM's limit of 64 GiB.
func (b *Keyring) Seal(purpose string, plaintext []byte) (string, error) {
	if uint64(len(plaintext)) > 1<<36-32 {
		return "", fmt.Errorf("seal: plaintext of %d bytes is too large", len(plaintext))
	}
	k := b.keys[0]
	return prefix + k.id + "." + base64.RawURLEncoding.EncodeToString(k.aead.Seal(nil, nil, plaintext, aad(k.id, purpose))), nil
}

// Open decrypts a secret that was sealed for the same purpose. The error wraps [ErrMalformed], [ErrUnknownKey] or
// [ErrDamaged], and never contains the secret.
func (b *Keyring) Open(purpose, sealed string) ([]byte, error) {
	id, body, err := parse(sealed)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(b.keys, func(d derived) bool { return d.id == id })
	if i < 0 {
		return nil, fmt.Errorf("%w: key %s", ErrUnknownKey, id)
	}
	plain, err := b.keys[i].aead.Open(nil, nil, body, aad(id, purpose))
	if err != nil {
		return nil, ErrDamaged
	}
	return plain, nil
}

// KeyOf returns the id of the key that sealed a text.
func KeyOf(sealed string) (string, error) {
	id, _, err := parse(sealed)
	return id, err
}

// Is reports whether s has the form of a sealed secret.
func Is(s string) bool { _, _, err := parse(s); return err == nil }

func parse(sealed string) (keyID string, body []byte, err error) {
	rest, ok := strings.CutPrefix(sealed, prefix)
	id, text, dot := strings.Cut(rest, ".")
	if !ok || !dot || len(id) != idLen || strings.Trim(id, "0123456789abcdef") != "" {
		return "", nil, ErrMalformed
	}
	body, err = base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || strings.ContainsAny(text, "\r\n") || len(body) < 12+16 { // the sizes of the GCM nonce and tag
		return "", nil, ErrMalformed
	}
	return id, body, nil
}

// aad returns the additional authenticated data for AES-GCM, which binds the format version, key id and purpose to the
// ciphertext.
func aad(keyID, purpose string) []byte { return []byte(prefix + keyID + "." + purpose) }

// Purpose returns the purpose string for a secret field of an object in the replicated state.
func Purpose(kind, id, field string) string { return kind + " " + id + " " + field }

// CertificateKey returns the [Purpose] of a certificate's private key.
func CertificateKey(id string) string { return Purpose("certificate", id, "private_key") }

// NotifierURL returns the purpose of a notifier's URL.
func NotifierURL(id string) string { return Purpose("notifier", id, "url") }
