package tlsstore

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/handshake"
	"github.com/lbnode/lbnode/state"
)

// Certificate selects the certificate for a client. It has the signature of [tls.Config.GetCertificate].
//
// The candidates are the certificates for the exact name, then wildcards, then the default certificate from files if it
// contains the name. A client that sends no name is matched by the IP address it connected to. If the store has no
// certificate for the name, the candidates are the listener's fallbacks, or else the defaults and, for a client without
// a name, all certificates for IP addresses (the node may be behind NAT).
func (s *Store) Certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	t, name := s.table.Load(), strings.ToLower(strings.TrimSuffix(hello.ServerName, "."))
	unnamed := name == ""
	if unnamed && len(t.byIP) > 0 {
		name = localIP(hello)
	}
	var l *state.Listener
	if s.cfg.Listener != nil {
		if l = s.cfg.Listener(hello); l != nil && len(l.Certificates) > 0 {
			return t.certificateAmong(l, name, hello)
		}
	}
	candidates := appendCertificates(nil, l, t.named(name)...)
	if len(candidates) == 0 && !unnamed && s.hasOrder(name) && !s.defaultServes(name) {
		if err := handshake.Wait(hello.Context(), func() { s.awaitCertificate(hello.Context(), name) }); err != nil {
			return nil, err
		}
		t = s.table.Load()
		candidates = appendCertificates(nil, l, t.named(name)...)
	}
	if len(candidates) == 0 && len(t.fallbacks) > 0 && !s.defaultServes(name) {
		candidates = appendCertificates(nil, l, t.fallbacks...)
	}
	useDefaults := len(candidates) == 0
	if s.cfg.Default != nil {
		if c := s.cfg.Default(); c != nil && (useDefaults || c.Leaf != nil && c.Leaf.VerifyHostname(name) == nil) {
			candidates = append(candidates, c)
		}
	}
	if e, ok := t.byID.Get(DefaultID); useDefaults && ok {
		candidates = appendCertificates(candidates, l, e)
	}
	if useDefaults && unnamed {
		candidates = appendCertificates(candidates, l, t.byIP...)
	}
	if len(candidates) == 0 {
		return nil, ErrNoCertificate
	}
	return choose(candidates, *hello, time.Now()), nil
}

// defaultServes reports whether the default certificate from files contains name and is currently valid.
func (s *Store) defaultServes(name string) bool {
	if s.cfg.Default == nil {
		return false
	}
	c := s.cfg.Default()
	return c != nil && c.Leaf != nil && validAt(c.Leaf, time.Now()) && c.Leaf.VerifyHostname(name) == nil
}

func validAt(c *x509.Certificate, now time.Time) bool {
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

// localIP returns the IP address that the client connected to, or "" if it is unknown.
func localIP(hello *tls.ClientHelloInfo) string {
	if hello.Conn == nil {
		return ""
	}
	a, err := netip.ParseAddrPort(hello.Conn.LocalAddr().String())
	if err != nil {
		return ""
	}
	return a.Addr().Unmap().WithZone("").String()
}

// appendCertificates appends the certificates that a listener, which may be nil, can present.
func appendCertificates(list []*tls.Certificate, l *state.Listener, entries ...*entry) []*tls.Certificate {
	for _, e := range entries {
		if e.servesOn(l) {
			list = append(list, e.cert)
		}
	}
	return list
}

// choose returns the first candidate that the client supports and that is valid at now. Failing that, it returns the first
// that the client supports, so that the client can report why it rejects the certificate.
func choose(candidates []*tls.Certificate, hello tls.ClientHelloInfo, now time.Time) *tls.Certificate {
	if len(candidates) == 1 {
		return candidates[0]
	}
	hello.ServerName = "" // skip the name check: a certificate can be configured for hosts that it does not list
	var supported *tls.Certificate
	for _, c := range candidates {
		if hello.SupportsCertificate(c) != nil {
			continue
		}
		if c.Leaf == nil || validAt(c.Leaf, now) {
			return c
		}
		supported = cmp.Or(supported, c)
	}
	return cmp.Or(supported, candidates[0])
}

// sortByPreference orders the certificates for name: first those that are served only for their hosts, then those that
// contain the name, then those with a key other than RSA (which takes far longer to sign with), then by latest expiry.
func sortByPreference(list []*entry, name string) {
	rank := func(e *entry) (n int) {
		if !e.hostsOnly {
			n += 4
		}
		if !Covers(e.cert.Leaf, []string{name}) {
			n += 2
		}
		if e.cert.Leaf.PublicKeyAlgorithm == x509.RSA {
			n++
		}
		return n
	}
	slices.SortFunc(list, func(a, b *entry) int {
		return cmp.Or(rank(a)-rank(b), b.cert.Leaf.NotAfter.Compare(a.cert.Leaf.NotAfter), strings.Compare(a.id, b.id))
	})
}
