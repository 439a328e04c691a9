package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	ca "github.com/mholt/acmez/v3/acme"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/downgrade"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

const requestTimeout = 30 * time.Second

// session is an ACME client for one issuer.
type session struct {
	*ca.Client
	issuer  *state.Issuer
	account ca.Account
	limits  *rateLimitTransport
}

// newSession returns a session for the issuer. It does not contact the CA.
func (l *Leader) newSession(issuer *state.Issuer) (*session, error) {
	t := http.DefaultTransport.(*http.Transport).Clone()
	if issuer.CA != "" {
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM([]byte(issuer.CA)) {
			return nil, errors.New("the issuer's ca contains no valid certificate. Fix: set its --ca-file to the root certificate of the ACME server")
		}
		t.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	}
	lim := &rateLimitTransport{next: downgrade.New(t)}
	return &session{
		Client: &ca.Client{Directory: issuer.DirectoryURL(), HTTPClient: &http.Client{Transport: lim, Timeout: requestTimeout}, UserAgent: "lbnode"},
		issuer: issuer, limits: lim,
	}, nil
}

func (s *session) close() { s.HTTPClient.CloseIdleConnections() }

// login looks up the ACME account for the issuer's key, and registers the account if it does not exist.
func (l *Leader) login(ctx context.Context, s *session) error {
	text, err := l.issuerKey(ctx, s.issuer)
	if err != nil {
		return local(err)
	}
	key, err := tlsstore.ParseKey(text)
	if err != nil {
		return local(err)
	}
	account := ca.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if s.issuer.Email != "" {
		account.Contact = []string{"mailto:" + s.issuer.Email}
	}
	found, err := s.GetAccount(ctx, account)
	var problem ca.Problem
	if errors.As(err, &problem) && problem.Type == ca.ProblemTypeAccountDoesNotExist {
		if s.issuer.EAB.KeyID != "" {
			mac, err := l.cfg.Box().Open(seal.Purpose(string(state.KindIssuer), s.issuer.ID, "eab/hmac_key"), s.issuer.EAB.HMACKey)
			if err != nil {
				return fmt.Errorf("the issuer's eab.hmac_key: %w", err)
			}
			if err := account.SetExternalAccountBinding(ctx, s.Client, ca.EAB{KeyID: s.issuer.EAB.KeyID, MACKey: strings.TrimRight(string(mac), "=")}); err != nil {
				return err
			}
		}
		found, err = s.NewAccount(ctx, account)
	}
	if err != nil {
		return err
	}
	found.PrivateKey = key
	s.account = found
	return nil
}

// issuerKey returns the issuer's private key in PEM format, generating and committing it on first use.
func (l *Leader) issuerKey(ctx context.Context, issuer *state.Issuer) ([]byte, error) {
	purpose := seal.Purpose(string(state.KindIssuer), issuer.ID, "account_key")
	if issuer.AccountKey == "" {
		key, err := newKey(state.KeyECDSA)
		if err != nil {
			return nil, err
		}
		sealed, err := sealKey(l.cfg.Box(), purpose, key)
		if err != nil {
			return nil, err
		}
		if _, err := l.do(ctx, state.Command{Accounts: []state.AccountChange{{ID: issuer.ID, Key: sealed}}}); err != nil {
			return nil, local(err)
		}
		now, ok := l.cfg.Store.View().Issuer(issuer.ID)
		if !ok || now.AccountKey == "" {
			return nil, errChanged
		}
		issuer = now // use the committed key, which a concurrent order may have generated
	}
	text, err := l.cfg.Box().Open(purpose, issuer.AccountKey)
	if err != nil {
		return nil, fmt.Errorf("decrypt the issuer's account key: %w", err)
	}
	return text, nil
}

// rateLimitTransport is an http.RoundTripper that records the Retry-After time of 429 and 503 responses.
type rateLimitTransport struct {
	next http.RoundTripper

	mu    sync.Mutex // guards until
	until time.Time
}

// RoundTrip implements [http.RoundTripper].
func (l *rateLimitTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := l.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode != http.StatusServiceUnavailable {
		return resp, err
	}
	at := earliest(retryAfter(resp.Header.Get("Retry-After"), time.Now()), time.Now().Add(maxRetryAfter))
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.After(l.until) {
		l.until = at
	}
	return resp, nil
}

// CloseIdleConnections is called by [http.Client.CloseIdleConnections].
func (l *rateLimitTransport) CloseIdleConnections() {
	if t, ok := l.next.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
}

// retryAfter parses a Retry-After header. It returns the zero time if the header is missing or invalid.
func retryAfter(text string, now time.Time) time.Time {
	if n, err := strconv.ParseUint(text, 10, 31); err == nil {
		return now.Add(time.Duration(n) * time.Second)
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return time.Time{}
	}
	return at
}

// limitError is an error with the CA's Retry-After time.
type limitError struct {
	error
	until time.Time
}

func (e *limitError) Unwrap() error { return e.error }

// withRetryAfter wraps err in a limitError if the CA has sent a Retry-After time that is still in the future.
func (s *session) withRetryAfter(err error) error {
	s.limits.mu.Lock()
	defer s.limits.mu.Unlock()
	if err == nil || !s.limits.until.After(time.Now()) {
		return err
	}
	return &limitError{err, s.limits.until}
}
