package tlsstore

import (
	"crypto/tls"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// certificateAmong selects a certificate for name from those that a listener lists. If none of them covers the name, it
// falls back to any of them, so that a listener always presents one of its own certificates.
func (t *table) certificateAmong(l *state.Listener, name string, hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	var allowed []*tls.Certificate
	for _, id := range l.Certificates {
		if e, ok := t.byID.Get(id); ok {
			allowed = appendCertificates(allowed, l, e)
		}
	}
	candidates := slices.DeleteFunc(appendCertificates(nil, l, t.named(name)...), func(c *tls.Certificate) bool { return !slices.Contains(allowed, c) })
	if len(candidates) == 0 {
		candidates = slices.DeleteFunc(appendCertificates(nil, l, t.fallbacks...), func(c *tls.Certificate) bool { return !slices.Contains(allowed, c) })
	}
	if len(candidates) == 0 {
		candidates = allowed
	}
	if len(candidates) == 0 {
		return nil, ErrNoCertificate
	}
	return choose(candidates, *hello, time.Now()), nil
}
