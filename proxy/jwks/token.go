package jwks

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// MaxToken is how long a token may be, in bytes.
const MaxToken = 16 << 10

// anyAlgorithm is all that some key may sign in; which one it is the key itself decides.
var anyAlgorithm = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

var errSignature = errors.New("its signature is wrong")

// Want is what a token must say beside being signed.
type Want struct {
	Issuer   string            // "" = any
	Audience []string          // one of them; none = any
	Claims   map[string]string // "*" = it must be there
}

// Verify gives the claims of a token that one of the keys has signed and that is valid now. The error is for people, and says why not.
func (k *Keys) Verify(token string, want *Want, now time.Time) (Claims, error) {
	if len(token) > MaxToken {
		return nil, errors.New("it is too long")
	}
	t, err := jwt.ParseSigned(token, anyAlgorithm)
	if err != nil || len(t.Headers) != 1 {
		return nil, errors.New("it is no signed JSON Web Token")
	}
	var std jwt.Claims
	claims := Claims{}
	if err := k.claims(t, &std, &claims); err != nil {
		return nil, err
	}
	err = std.Validate(jwt.Expected{Issuer: want.Issuer, AnyAudience: want.Audience, Time: now})
	switch {
	case errors.Is(err, jwt.ErrExpired):
		return nil, errors.New("it has expired")
	case errors.Is(err, jwt.ErrInvalidIssuer):
		return nil, errors.New("it is of another issuer")
	case errors.Is(err, jwt.ErrInvalidAudience):
		return nil, errors.New("it is for another audience")
	case err != nil:
		return nil, errors.New("it is not valid yet")
	}
	for name, value := range want.Claims {
		if !claims.Has(name, value) {
			return nil, fmt.Errorf("its claim %s is not as it must be", name)
		}
	}
	return claims, nil
}

// claims reads what a token says, if a key has signed it.
func (k *Keys) claims(t *jwt.JSONWebToken, dest ...any) error {
	head := t.Headers[0]
	k.mu.Lock()
	keys := k.keys
	k.mu.Unlock()
	err := ErrUnknownKey
	for i := range keys {
		key := &keys[i]
		if head.KeyID != "" && key.KeyID != head.KeyID || !slices.Contains(algorithms(key), jose.SignatureAlgorithm(head.Algorithm)) {
			continue
		}
		if t.Claims(key.Key, dest...) == nil {
			return nil
		}
		if head.KeyID != "" { // else any other may have made it
			err = errSignature
		}
	}
	return err
}
