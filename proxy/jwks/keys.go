// Package jwks verifies JSON Web Tokens (RFC 7519) with the keys that their issuer publishes at a URL (RFC 7517).
//
// [Keys] caches the key set of one URL. It is fetched on demand, and the last good set stays in use while the issuer is
// unreachable, also after a restart. [Keys.Verify] takes about 50 µs and does no I/O, whereas [Keys.Fetch] blocks on the network. The key,
// not the token, determines which signature algorithms are allowed. Symmetric keys are ignored.
package jwks

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/lbnode/lbnode/internal/downgrade"
)

const (
	maxSet = 1 << 20 // maximum size of a key set, in bytes

	fetchTimeout = 10 * time.Second
	// unknownGap is the minimum time between key set fetches that are triggered by an unknown key ID. Any client can
	// send such an ID, so these fetches must be rate limited.
	unknownGap = time.Minute
	// failedGap is the minimum time between attempts to fetch the key set while no keys have been loaded.
	failedGap = 5 * time.Second
	freshFor  = 15 * time.Minute
	// usableFor is how long after the last attempt to fetch them the keys may be used without waiting for a new attempt.
	usableFor = 2 * freshFor
)

// Source specifies where to fetch a key set.
type Source struct {
	URL string
	CA  string // trusted roots in PEM; if empty, the system roots are used

	NoRedirects bool // treat a redirect as a failed fetch
}

// Keys caches the public keys of one issuer. It is safe for concurrent use.
type Keys struct {
	Source
	id     string
	client *http.Client
	log    *slog.Logger
	file   savedSet
	saving sync.Mutex // held while file is written
	logged time.Time  // when a failure was last logged; only the running fetch uses it
	header atomic.Pointer[knownHeader]

	mu      sync.Mutex // guards the fields below
	keys    []jose.JSONWebKey
	gen     uint64        // incremented when the keys change; 0 until keys have been loaded
	fetched time.Time     // time of the last successful fetch
	tried   time.Time     // end of the last fetch that was not canceled
	err     error         // error of the last fetch that was not canceled
	busy    chan struct{} // closed when the running fetch ends; nil if none is running
}

func newKeys(src Source, log *slog.Logger) *Keys {
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, ForceAttemptHTTP2: true}
	if src.CA != "" {
		t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		t.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(src.CA)) // if no certificate parses, no server is trusted
	}
	client := &http.Client{Timeout: fetchTimeout, Transport: downgrade.New(t)}
	if src.NoRedirects {
		client.CheckRedirect = func(*http.Request, []*http.Request) error {
			return errors.New("the server redirected the request; set jwks_url to the final URL")
		}
	}
	return &Keys{Source: src, id: rand.Text(), log: log.With("url", src.URL), client: client}
}

// Err returns the reason why the last fetch failed. It returns nil if that fetch succeeded, or if there has been none.
func (k *Keys) Err() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}

// ID returns a unique name for k. Generations are comparable only if they have the same ID, because a [Store] may drop
// the Keys of a source and create them again.
func (k *Keys) ID() string { return k.id }

// Gen returns a number that changes whenever the keys change. It is 0 until keys have been loaded.
func (k *Keys) Gen() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.gen
}

// Stale reports whether the keys are due for a refresh and no fetch is running.
func (k *Keys) Stale() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.busy == nil && time.Since(k.fetched) >= freshFor && time.Since(k.tried) >= unknownGap
}

// Outdated reports whether the caller must call Fetch before it trusts the keys. This happens after an idle period,
// because only tokens trigger a refresh. It is false after a fetch, even if the fetch failed.
func (k *Keys) Outdated() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.gen != 0 && time.Since(k.tried) >= usableFor
}

// Fetch refreshes the keys, unless their generation already differs from gen or a fetch was attempted recently.
// Concurrent calls share one request. If it returns nil, keys are available.
func (k *Keys) Fetch(ctx context.Context, gen uint64) error {
	return k.fetchAfter(ctx, gen, time.Time{})
}

// FetchNow is like Fetch, but ignores the attempts that ended before the call. Use it only for a token that came from
// the issuer itself.
func (k *Keys) FetchNow(ctx context.Context, gen uint64) error {
	return k.fetchAfter(ctx, gen, time.Now())
}

// fetchAfter implements Fetch. Attempts that ended before since do not count as recent.
func (k *Keys) fetchAfter(ctx context.Context, gen uint64, since time.Time) error {
	for ctx.Err() == nil {
		k.mu.Lock()
		gap := unknownGap
		if k.gen == 0 {
			gap = failedGap
		}
		triedRecently := !k.tried.IsZero() && !k.tried.Before(since) && time.Since(k.tried) < gap
		isResting := k.busy == nil && triedRecently
		if k.gen != gen || isResting {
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

// Refresh is like Fetch, for callers that do not wait for the keys. A failure is logged and reported by Err.
func (k *Keys) Refresh(ctx context.Context) { _ = k.Fetch(ctx, k.Gen()) }

// fetch downloads the keys once and stores the result. The caller must have set busy.
func (k *Keys) fetch(ctx context.Context) {
	keys, err := k.download(ctx)
	canceled := err != nil && ctx.Err() != nil
	var fileErr error
	switch {
	case canceled:
	case err == nil:
		fileErr = k.save(keys)
		if k.Err() != nil {
			k.log.Info("fetched the JWT issuer's keys after an earlier failure")
		}
	default:
		if k.Err() == nil || time.Since(k.logged) >= unknownGap {
			k.logged = time.Now()
			k.log.Warn("cannot fetch the JWT issuer's keys", "error", err)
		}
		if k.Gen() == 0 {
			keys, fileErr = k.file.load()
		}
	}
	if fileErr != nil {
		k.log.Warn("cannot access the saved copy of the JWT issuer's keys", "error", fileErr)
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.busy)
	k.busy = nil
	if canceled { // not an attempt, or clients that disconnect could block all fetches
		return
	}
	k.tried = time.Now()
	if k.err = err; err == nil {
		k.fetched = k.tried
	}
	if keys != nil && !sameKeys(k.keys, keys) {
		k.keys = keys
		k.gen++
	}
}

// saveTimeout limits how long new keys, and the requests that need them, wait for the disk.
const saveTimeout = 500 * time.Millisecond

// save writes the keys to the file. After saveTimeout, the write continues in the background.
func (k *Keys) save(keys []jose.JSONWebKey) error {
	if !k.saving.TryLock() {
		return errors.New("the previous write has not finished")
	}
	done := make(chan error, 1)
	go func() {
		err := k.file.save(keys)
		k.saving.Unlock()
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(saveTimeout):
		return fmt.Errorf("the disk did not respond within %v", saveTimeout)
	}
}

func sameKeys(a, b []jose.JSONWebKey) bool {
	x, err := json.Marshal(a)
	y, err2 := json.Marshal(b)
	return err == nil && err2 == nil && string(x) == string(y)
}

// download requests and parses the key set. Its errors do not include the URL.
func (k *Keys) download(ctx context.Context) ([]jose.JSONWebKey, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, k.URL, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Accept", "application/json")
	resp, err := k.client.Do(r)
	if err != nil {
		return nil, describeRequestError(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxSet+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the response: %w", err)
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("the server responded with status %d", resp.StatusCode)
	case len(b) > maxSet:
		return nil, fmt.Errorf("the response is larger than %d bytes", maxSet)
	}
	return parse(b)
}

// describeRequestError removes the URL from an error of the HTTP client, and adds the fix for an untrusted certificate.
func describeRequestError(err error) error {
	if inner, ok := errors.AsType[*url.Error](err); ok {
		err = inner.Err
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w; set auth.jwt.ca (--jwks-ca-file) to the issuer's CA", err)
	}
	return err
}
