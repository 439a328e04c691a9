package jwks

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"errors"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

// rsaIssuer returns a key set with one RSA key, and a valid token that the set has already verified.
func rsaIssuer(t testing.TB) (k *Keys, p pair, token string) {
	t.Helper()
	p = pairs(t)["rsa"]
	k = known(t, set(t, jose.JSONWebKey{Key: p.priv.Public(), KeyID: "a"}))
	token = sign(t, p.alg, p.priv, "a", map[string]any{"sub": "alice"})
	if _, err := k.signedPayload(token); err != nil {
		t.Fatal(err)
	}
	return k, p, token
}

func TestKnownHeader_verifiesLaterTokens(t *testing.T) {
	t.Parallel()
	k, p, _ := rsaIssuer(t)
	payload, ok := k.header.Load().verify(sign(t, p.alg, p.priv, "a", map[string]any{"sub": "bob"}))
	if want := `{"sub":"bob"}`; !ok || string(payload) != want {
		t.Errorf("verify = %s, %v, want %s", payload, ok, want)
	}
}

func TestKnownHeader_endsWithItsKey(t *testing.T) {
	t.Parallel()
	k, _, token := rsaIssuer(t)
	k.keys, k.gen = known(t, set(t, jose.JSONWebKey{Key: pairs(t)["rsa"].priv.Public(), KeyID: "a"})).keys, k.gen+1
	if _, err := k.signedPayload(token); !errors.Is(err, ErrSignature) {
		t.Errorf("a token of the replaced key gives %v, want %v", err, ErrSignature)
	}
}

func TestKnownHeader_skipsExtensions(t *testing.T) {
	t.Parallel()
	k, p, _ := rsaIssuer(t)
	k.header.Store(nil)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: p.alg, Key: p.priv}, (&jose.SignerOptions{}).WithBase64(false))
	if err != nil {
		t.Fatal(err)
	}
	jws, err := signer.Sign([]byte("{}"))
	if err != nil {
		t.Fatal(err)
	}
	token, err := jws.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.signedPayload(token); err != nil || k.header.Load() != nil {
		t.Errorf("a token with b64=false gives %v and the known header %v, want neither", err, k.header.Load())
	}
}

// go-jose verifies the signature against the canonical encoding of the header, and the shortcut against the header as sent.
func TestKnownHeader_skipsOtherEncodings(t *testing.T) {
	t.Parallel()
	k, p, _ := rsaIssuer(t)
	const header = "eyJhbGciOiJSUzI1NiIgfQ" // {"alg":"RS256" }, whose last character has four unused bits
	signature := func(header string) string {
		sum := sha256.Sum256([]byte(header + ".e30"))
		b, err := p.priv.Sign(nil, sum[:], crypto.SHA256)
		if err != nil {
			t.Fatal(err)
		}
		return strictBase64.EncodeToString(b)
	}
	for _, variant := range []string{strings.TrimSuffix(header, "Q") + "R", header + "\n"} {
		if _, err := k.signedPayload(variant + ".e30." + signature(header)); err != nil {
			t.Fatalf("header %q: %v", variant, err)
		}
		if _, err := k.signedPayload(variant + ".e30." + signature(variant)); err == nil {
			t.Errorf("header %q: the shortcut accepts a token that go-jose rejects", variant)
		}
	}
}

// FuzzKnownHeader checks that the shortcut accepts only tokens that go-jose accepts, with the same payload.
func FuzzKnownHeader(f *testing.F) {
	k, p, token := rsaIssuer(f)
	h := k.header.Load()
	body, signature, _ := strings.Cut(strings.TrimPrefix(token, h.prefix), ".")
	forged := strings.TrimPrefix(sign(f, p.alg, pairs(f)["rsa"].priv, "a", map[string]any{"sub": "alice"}), h.prefix)
	for _, rest := range []string{
		body + "." + signature, forged, "e30." + signature, "." + signature, body, body + ".", body + "." + signature + ".",
		body + "\n." + signature, body + "." + signature + "=", body + ".." + signature,
	} {
		f.Add(rest)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		got, ok := h.verify(h.prefix + rest)
		if !ok {
			return
		}
		jws, err := jose.ParseSignedCompact(h.prefix+rest, anyAlgorithm)
		if err != nil {
			t.Fatalf("go-jose cannot parse the accepted token %q: %v", rest, err)
		}
		if want, err := jws.Verify(h.key); err != nil || !bytes.Equal(got, want) {
			t.Errorf("token %q has the payload %q, but go-jose returns %q, %v", rest, got, want, err)
		}
	})
}
