package tlsstore

import (
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// askers are the hosts whose clients are asked for a certificate: configurations by host, and by ".suffix".
type askers struct {
	exact, suffix map[string]*tls.Config
}

// updateAskers puts what a view's frontends ask for in force.
func (s *Store) updateAskers(v *state.View) {
	s.askMu.Lock()
	defer s.askMu.Unlock()
	same := s.asked != nil && len(v.Changed(s.asked, state.KindFrontend)) == 0
	if s.asked = v; same {
		return
	}
	next := &askers{map[string]*tls.Config{}, map[string]*tls.Config{}}
	asks, byCA := false, map[string]*tls.Config{}
	for f := range v.Frontends() {
		var cfg *tls.Config // nil = asks for none, though a wider pattern may
		if ca := f.ClientAuth.CA; ca != "" {
			if cfg = byCA[ca]; cfg == nil {
				cfg = s.asking(ca)
				byCA[ca] = cfg
			}
			asks = true
		}
		for _, h := range f.Hosts {
			if suffix, wild := strings.CutPrefix(h, "*"); wild {
				next.suffix[suffix] = cfg
			} else {
				next.exact[strings.TrimSuffix(h, ".")] = cfg
			}
		}
	}
	if !asks {
		next = nil
	}
	s.askers.Store(next)
}

// asking is the configuration for hosts whose clients need a certificate of an authority. One that is shown and does not fit ends the
// handshake; without any it goes on, so that the client can be told why it does not come in. No session is resumed: each connection shows
// its certificate, whatever another one, or an older authority, has let in.
func (s *Store) asking(ca string) *tls.Config {
	cfg := s.server.Clone()
	cfg.GetConfigForClient = nil
	cfg.ClientAuth, cfg.ClientCAs, cfg.SessionTicketsDisabled = tls.VerifyClientCertIfGiven, x509.NewCertPool(), true
	cfg.ClientCAs.AppendCertsFromPEM([]byte(ca)) // without any that can be read nobody comes in
	return cfg
}

// configFor fits [tls.Config.GetConfigForClient].
func (s *Store) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if c := s.challenges.Load(); c != nil && len(hello.SupportedProtos) == 1 && hello.SupportedProtos[0] == challengeProto {
		return c.config(hello)
	}
	a := s.askers.Load()
	if a == nil {
		return nil, nil //nolint:nilnil // the usual configuration
	}
	host := strings.ToLower(strings.TrimSuffix(hello.ServerName, "."))
	if cfg, ok := a.exact[host]; ok {
		return cfg, nil
	}
	for i := strings.IndexByte(host, '.'); i >= 0; {
		if cfg, ok := a.suffix[host[i:]]; ok {
			return cfg, nil // the longest comes first
		}
		k := strings.IndexByte(host[i+1:], '.')
		if k < 0 {
			break
		}
		i += 1 + k
	}
	return nil, nil //nolint:nilnil // the usual configuration
}
