package main

import (
	"bufio"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"
)

const (
	tokenIssuer   = "bench"
	tokenAudience = "api"
	tokensPerConn = 12 // tokens that one connection sends in a turn
)

// issuer signs RS256 tokens and publishes its key. All proxies get the same tokens, but each gets a token only once.
type issuer struct {
	KeyFile string           // the public key as PEM, for HAProxy
	server  *httptest.Server // serves the public key as a JWKS
	key     *rsa.PrivateKey
	tokens  []string
	used    map[*running]int // number of tokens that each proxy has been sent
}

func newIssuer(dir string) (*issuer, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return nil, err
	}
	is := &issuer{KeyFile: filepath.Join(dir, "issuer.pem"), key: key, used: map[*running]int{}}
	if err := os.WriteFile(is.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600); err != nil {
		return nil, err
	}
	is.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"k1","alg":"RS256","use":"sig","e":"AQAB","n":%q}]}`, base64.RawURLEncoding.EncodeToString(key.N.Bytes()))
	}))
	return is, nil
}

// take returns n tokens that r has not seen, and signs more if necessary.
func (is *issuer) take(r *running, n int) ([]string, error) {
	encode, from := base64.RawURLEncoding.EncodeToString, is.used[r]
	for i, now := len(is.tokens), time.Now().Unix(); i < from+n; i++ {
		claims := fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":"user-%d","iat":%d,"exp":%d,"scope":"read write"}`, tokenIssuer, tokenAudience, i, now, now+86400)
		signed := encode([]byte(`{"alg":"RS256","typ":"JWT","kid":"k1"}`)) + "." + encode(claims)
		sum := sha256.Sum256([]byte(signed))
		signature, err := rsa.SignPKCS1v15(nil, is.key, crypto.SHA256, sum[:])
		if err != nil {
			return nil, err
		}
		is.tokens = append(is.tokens, signed+"."+encode(signature))
	}
	is.used[r] += n
	return is.tokens[from : from+n], nil
}

// newTokens is a client that sends a different token with each request. It first checks that a forged token is rejected.
func newTokens(ctx context.Context, r *running) (operation, error) {
	first := r.site.Issuer.used[r] == 0
	tokens, err := r.site.Issuer.take(r, tokensPerConn)
	if err != nil {
		return nil, err
	}
	conn, err := connect(ctx, r.site.HTTP)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	in := bufio.NewReader(conn)
	send := func(token string) (int64, error) {
		_, n, err := fetch(conn, in, smallPath, "Authorization: Bearer "+token+"\r\n")
		return n, err
	}
	if first {
		const tail = 8 // characters to take from another token's signature
		if _, err := send(tokens[0][:len(tokens[0])-tail] + tokens[1][len(tokens[1])-tail:]); err == nil {
			return nil, errors.New("a forged token was accepted")
		}
	}
	return func() (int64, error) {
		if len(tokens) == 0 {
			return 0, errTurnOver
		}
		token := tokens[0]
		tokens = tokens[1:]
		return send(token)
	}, nil
}
