package health

import (
	"crypto/tls"

	"github.com/lbnode/lbnode/state"
)

// withCertificate wraps build so that TLS checks present the pool's client certificate, as the proxy does.
func withCertificate(build func(*state.Backend, *state.Pool, string) check, find func(string) (*tls.Certificate, error)) func(*state.Backend, *state.Pool, string) check {
	return func(b *state.Backend, p *state.Pool, version string) check {
		c := build(b, p, version)
		id := p.TLS.ClientCertificate
		if config := tlsOf(c); config != nil && id != "" && find != nil {
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return find(id) }
		}
		return c
	}
}

// tlsOf returns the TLS configuration of c, or nil if c has none.
func tlsOf(c check) *tls.Config {
	switch c := c.(type) {
	case *httpCheck:
		return c.tls
	case *grpcCheck:
		return c.tls
	case *serviceCheck:
		return c.tls
	}
	return nil
}
