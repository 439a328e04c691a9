// Package oidc logs users in at OpenID Connect providers, with the authorization code flow and PKCE.
//
// [Providers] follows the replicated state. [Provider.Begin] returns the address at which a browser logs in. When the
// browser returns, [Providers.Resume] recognizes the login, and [Pending.Finish] exchanges the code for a verified [User].
// [Provider.SealSession] turns that user into the value of a cookie.
//
// Nodes share nothing but the provider's configuration. A login in progress and a session are encrypted with the
// provider's session key and kept by the browser, so every node can continue them without a leader. The package knows
// nothing about the proxy, and its errors are of type [*Error].
package oidc

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/state"
)

// Config configures [Providers].
type Config struct {
	Keyring func() *seal.Keyring // returns the cluster keys; if nil, no provider works
	Keys    *jwks.Store          // may be nil
	Log     *slog.Logger         // may be nil
	Now     func() time.Time     // may be nil
}

// Providers holds the providers of a cluster. It is safe for concurrent use.
type Providers struct {
	cfg  Config
	list atomic.Pointer[[]*Provider] // in id order
	view atomic.Pointer[state.View]  // nil without providers
	used usedLogins
}

// Provider is one version of a provider's configuration, with its decrypted secrets and its discovery document.
type Provider struct {
	Spec  *state.ProviderSpec
	Epoch *Epoch

	all    *Providers
	secret string
	box    *seal.Keyring // derived from the session key
	salt   [32]byte      // derived from the session key; see groupHash
	broken *Error        // the reason why the secrets are not available, or nil
	client *http.Client

	discovery discovery
	slots     slots
	health    *health
	seen      *seenClaims
}

// NewProviders returns an empty set of providers.
func NewProviders(cfg Config) *Providers {
	cfg.Keys = cmp.Or(cfg.Keys, new(jwks.Store))
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	ps := &Providers{cfg: cfg}
	ps.list.Store(new([]*Provider))
	return ps
}

// Update applies a view. Call it also when the cluster keys have changed, but never concurrently.
func (ps *Providers) Update(v *state.View) {
	if v.Len(state.KindProvider) == 0 && len(ps.All()) == 0 {
		return
	}
	var list []*Provider
	for stored := range v.Providers() {
		p := ps.find(stored.ID)
		if p == nil || p.Spec != &stored.ProviderSpec || p.broken != nil {
			p = ps.newProvider(stored, p)
		}
		list = append(list, p)
	}
	defer endEpochs(ps.All(), EpochsOf(v)) // after the swap, so that a new login gets a session that is valid
	ps.view.Store(v)
	if list == nil {
		ps.view.Store(nil) // no later Update would release the view
	}
	ps.list.Store(&list)
}

// All returns the providers in id order. The caller must not modify the result.
func (ps *Providers) All() []*Provider { return *ps.list.Load() }

func (ps *Providers) find(id string) *Provider {
	for _, p := range ps.All() {
		if p.Spec.ID == id {
			return p
		}
	}
	return nil
}

// Get returns a provider that is ready for use.
func (ps *Providers) Get(id string) (*Provider, error) {
	p := ps.find(id)
	switch {
	case p == nil:
		return nil, &Error{Status: http.StatusServiceUnavailable, Code: CodeUnavailable, Text: fmt.Sprintf("There is no provider %q.", id)}
	case p.broken != nil:
		return nil, p.broken
	}
	return p, nil
}

// newProvider returns the version of a provider that follows old, which may be nil.
func (ps *Providers) newProvider(stored *state.Provider, old *Provider) *Provider {
	spec := &stored.ProviderSpec
	p := &Provider{Spec: spec, Epoch: &Epoch{id: epochID(stored)}, all: ps, client: newClient(spec.CA), seen: &seenClaims{}, health: &health{}}
	if old != nil && old.Epoch.id == p.Epoch.id {
		p.Epoch = old.Epoch
	}
	if old != nil && getsSameClaims(old.Spec, spec) {
		p.seen = old.seen
	} else if old != nil {
		p.seen.since.Store(ps.cfg.Now().Unix())
	}
	if err := p.openSecrets(stored.Epoch); err != nil {
		fix := fmt.Sprintf("give the node the cluster key, or run `lbctl set provider %s --client-secret-file FILE --end-sessions`", spec.ID)
		p.broken = operatorError(http.StatusServiceUnavailable, "the provider's secrets cannot be decrypted", fix, err)
	}
	if old != nil && p.isResealed(old) {
		p.health = old.health
	}
	return p
}

// isResealed reports whether p differs from old only in the encryption of its secrets.
func (p *Provider) isResealed(old *Provider) bool {
	spec := *p.Spec
	spec.ClientSecret = old.Spec.ClientSecret
	spec.SessionKey = old.Spec.SessionKey
	return p.secret == old.secret && reflect.DeepEqual(&spec, old.Spec)
}

func (p *Provider) openSecrets(epoch string) error {
	if p.all.cfg.Keyring == nil {
		return errors.New("there are no cluster keys")
	}
	keyring := p.all.cfg.Keyring()
	secret, err := OpenSecret(keyring, p.Spec.ID, "client_secret", p.Spec.ClientSecret)
	if err != nil {
		return err
	}
	sessionKey, err := OpenSecret(keyring, p.Spec.ID, "session_key", p.Spec.SessionKey)
	if err != nil {
		return err
	}
	// Another issuer or client has other users, so it must not inherit the sessions.
	derive := func(use string) [32]byte {
		return sha256.Sum256(fmt.Appendf(nil, "lbnode/1 login %s %q %q %q %q %q", use, p.Spec.ID, p.Spec.Issuer, p.Spec.ClientID, epoch, sessionKey))
	}
	key := derive("encryption")
	p.secret = secret
	p.salt = derive("groups")
	p.box, err = seal.New(key[:])
	return err
}

// OpenSecret decrypts a secret field of a provider.
func OpenSecret(keyring *seal.Keyring, id, field, sealed string) (string, error) {
	plain, err := keyring.Open(seal.Purpose(string(state.KindProvider), id, field), sealed)
	if err != nil {
		return "", fmt.Errorf("%s: %w", field, err)
	}
	return string(plain), nil
}

// Seal encrypts a value for a purpose. The result is safe in a cookie, a header and a URL. Every node can open it until
// the provider gets another session key, issuer or client ID.
func (p *Provider) Seal(purpose string, plain []byte) (string, error) {
	return p.box.Seal(purpose, plain)
}

// Open decrypts the result of Seal.
func (p *Provider) Open(purpose, sealed string) ([]byte, error) { return p.box.Open(purpose, sealed) }
