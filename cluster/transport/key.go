package transport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
)

// MaxKeys is the maximum number of keys that can be valid at the same time. A rotation needs two, and the rest leave
// room for an interrupted rotation.
const MaxKeys = 4

// maxKeyFile is the maximum size of a key file in bytes. It helps to detect a wrong path early.
const maxKeyFile = 64 << 10

// Key is a cluster key, the secret that all nodes of a cluster share. It is never used directly; separate keys are
// derived from it for each purpose.
type Key [32]byte

// NewKey returns a random key.
func NewKey() Key {
	var k Key
	_, _ = rand.Read(k[:]) // rand.Read never returns an error
	return k
}

// LabKey returns the publicly known key that is used if no key is configured. It provides no security, but avoids a
// separate unencrypted code path.
func LabKey() Key {
	return sha256.Sum256([]byte("lbnode: no cluster key configured, loopback lab only"))
}

// ParseKeys parses a key file, which has one to four lines, each with 32 bytes in standard base64. Empty lines and
// lines that start with # are skipped. The first key is the primary key. Errors include the line number but never the
// line's content.
func ParseKeys(data []byte) ([]Key, error) {
	if len(data) > maxKeyFile {
		return nil, fmt.Errorf("key file: its size (%d bytes) exceeds the limit of %d: check the path (`lbnode keygen` generates a key)", len(data), maxKeyFile)
	}
	data = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))
	var keys []Key
	n := 0
	for line := range bytes.Lines(data) {
		n++
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		k, err := parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("key file line %d: %w (`lbnode keygen` generates a valid key)", n, err)
		}
		for _, other := range keys {
			if other == k {
				return nil, fmt.Errorf("key file line %d: duplicate key", n)
			}
		}
		if len(keys) == MaxKeys {
			return nil, fmt.Errorf("key file line %d: more than %d keys", n, MaxKeys)
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, errors.New("key file: no key found (`lbnode keygen` generates one)")
	}
	return keys, nil
}

func parseKey(line []byte) (Key, error) {
	var k Key
	raw, err := base64.StdEncoding.Strict().AppendDecode(nil, line)
	if err != nil {
		return k, errors.New("not standard base64")
	}
	if len(raw) != len(k) {
		return k, fmt.Errorf("%d bytes, want %d", len(raw), len(k))
	}
	copy(k[:], raw)
	if k == (Key{}) {
		return k, errors.New("the key is all zeros")
	}
	return k, nil
}

// String returns the secret key in key file format. To identify a key without revealing it, use Fingerprint.
func (k Key) String() string { return base64.StdEncoding.EncodeToString(k[:]) }

// LogValue implements slog.LogValuer. It logs only the fingerprint.
func (k Key) LogValue() slog.Value { return slog.StringValue("key:" + k.Fingerprint()) }

// Fingerprint returns 8 hex digits that identify the key without revealing it.
func (k Key) Fingerprint() string {
	return hex.EncodeToString(k.derive("lbnode/1 fingerprint", 4))
}

// Gossip derives the AES-256 key for gossip encryption.
func (k Key) Gossip() []byte { return k.derive("lbnode/1 gossip", 32) }

// Datagram derives the 32-byte key for package datagram.
func (k Key) Datagram() []byte { return k.derive("lbnode/1 datagram", 32) }

// Sticky derives the 32-byte key that signs sticky session cookies.
func (k Key) Sticky() []byte { return k.derive("lbnode/1 sticky cookie", 32) }

// authority derives the private key of the cluster's certificate authority.
func (k Key) authority() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(k.derive("lbnode/1 certificate authority", ed25519.SeedSize))
}

func (k Key) derive(purpose string, n int) []byte {
	out, err := hkdf.Key(sha256.New, k[:], nil, purpose, n)
	if err != nil {
		panic("hkdf: " + err.Error()) // hkdf fails only if n exceeds 255 times the hash size
	}
	return out
}
