package acme

import (
	"context"
	"time"

	ca "github.com/mholt/acmez/v3/acme"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/state"
)

// signLocally gets the certificate from a local CA, which needs no order and no challenge.
func (f *issuanceRun) signLocally(ctx context.Context, issuer *state.Issuer) error {
	text, err := f.l.issuerKey(ctx, issuer)
	if err != nil {
		return err
	}
	authority, err := tlsstore.NewLocalCA(text)
	if err != nil {
		return err
	}
	key, err := newKey(f.cert.KeyType)
	if err != nil {
		return err
	}
	leaf, err := authority.Issue(f.cert.Names, key.Public(), time.Now())
	if err != nil {
		return err
	}
	return f.install(ctx, issuer, ca.Certificate{ChainPEM: leaf}, key)
}

// createLocalKeys generates the key of each new local CA, so that its root can be distributed before the first
// certificate is issued. It returns when ctx is done.
func (l *Leader) createLocalKeys(ctx context.Context) {
	views := l.cfg.Store.Watch(ctx)
	for {
		var retry <-chan time.Time
		for issuer := range l.cfg.Store.View().Issuers() {
			if !issuer.IsLocal() || issuer.AccountKey != "" {
				continue
			}
			if _, err := l.issuerKey(ctx, issuer); err != nil && ctx.Err() == nil {
				l.cfg.Log.Warn("failed to create the key of a local CA", "issuer", issuer.ID, "error", err)
				retry = time.After(storePause)
			}
		}
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}
