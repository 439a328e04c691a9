// Package jwks checks JSON Web Tokens (RFC 7519) by the keys that their issuer publishes at a URL (RFC 7517).
//
// [Keys] are those of one URL. They are fetched when somebody asks for that, and the last good ones stay in use whatever becomes of the
// issuer. [Keys.Verify] computes for some 50 µs and never waits; [Keys.Fetch] waits for the issuer. The algorithm of a signature is the key's
// choice, never the token's, and keys that both sides would have to keep secret are not taken.
package jwks

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	maxSet  = 1 << 20 // bytes
	maxKeys = 100
	minRSA  = 2048 // bits

	fetchTimeout = 10 * time.Second
	// unknownGap is between two attempts that are made for a key that nobody knows: tokens can name any.
	unknownGap = time.Minute
	// failedGap is between two attempts while there are no keys at all.
	failedGap = 5 * time.Second
	freshFor  = 15 * time.Minute
)

// ErrUnknownKey says that no key of the issuer's has made a token, as far as its keys are known.
var ErrUnknownKey = errors.New("its key is none of the issuer's")

// Keys are the public keys of one issuer. All methods may be called by any number of goroutines.
type Keys struct {
	url    string
	client *http.Client

	mu    sync.Mutex // guards the rest
	keys  []jose.JSONWebKey
	gen   uint64    // grows with each change of keys; 0 = there were never any
	got   time.Time // the last good answer
	tried time.Time
	err   error         // of the last attempt
	busy  chan struct{} // closed when the attempt ends that runs; nil = none runs
}

// New knows no keys yet.
func New(url string) *Keys {
	return &Keys{url: url, client: &http.Client{Timeout: fetchTimeout, Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, ForceAttemptHTTP2: true}}}
}

// URL is where they are.
func (k *Keys) URL() string { return k.url }

// Gen tells one set of keys from another; 0 = there are none.
func (k *Keys) Gen() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.gen
}

// Stale says that it is time to look for new keys, and that nobody does.
func (k *Keys) Stale() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.busy == nil && time.Since(k.got) >= freshFor && time.Since(k.tried) >= unknownGap
}

// Fetch looks for other keys than those with the given number. It does not if that was tried a moment ago. Without an error there are some.
func (k *Keys) Fetch(ctx context.Context, gen uint64) error {
	for ctx.Err() == nil {
		k.mu.Lock()
		gap := unknownGap
		if k.gen == 0 {
			gap = failedGap
		}
		if k.gen != gen || k.busy == nil && !k.tried.IsZero() && time.Since(k.tried) < gap {
			defer k.mu.Unlock()
			if k.gen == 0 {
				return k.err
			}
			return nil
		}
		if k.busy == nil {
			k.busy = make(chan struct{})
			k.mu.Unlock()
			k.fetch(ctx)
			continue
		}
		busy := k.busy
		k.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// fetch makes one attempt. The caller has set busy.
func (k *Keys) fetch(ctx context.Context) {
	keys, err := k.ask(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.busy)
	k.busy, k.err, k.tried = nil, err, time.Now()
	switch {
	case err != nil && ctx.Err() != nil && k.gen == 0: // the one who asked has gone; others may try at once, unless there are keys
		k.tried = time.Time{}
	case err == nil:
		k.got = k.tried
		if !sameKeys(k.keys, keys) {
			k.keys = keys
			k.gen++
		}
	}
}

func sameKeys(a, b []jose.JSONWebKey) bool {
	x, err := json.Marshal(a)
	y, err2 := json.Marshal(b)
	return err == nil && err2 == nil && string(x) == string(y)
}

func (k *Keys) ask(ctx context.Context) ([]jose.JSONWebKey, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, k.url, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Accept", "application/json")
	resp, err := k.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxSet+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", k.url, err)
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s answers %s", k.url, resp.Status)
	case len(b) > maxSet:
		return nil, fmt.Errorf("%s has more than %d bytes", k.url, maxSet)
	}
	keys, err := parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", k.url, err)
	}
	return keys, nil
}

// parse reads a set of keys. Those that cannot verify a signature are left out.
func parse(b []byte) ([]jose.JSONWebKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(b, &set); err != nil {
		return nil, fmt.Errorf("is no set of keys: %w", err)
	}
	var out []jose.JSONWebKey
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || !key.IsPublic() || key.Use != "" && key.Use != "sig" || len(algorithms(&key)) == 0 {
			continue
		}
		if out = append(out, key); len(out) == maxKeys {
			break
		}
	}
	if len(out) == 0 {
		return nil, errors.New("has no public key for signatures")
	}
	return out, nil
}

// algorithms are those in which a key signs.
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
