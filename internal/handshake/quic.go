package handshake

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/tls"
	"io"
	"time"
)

// ForQUIC returns a configuration that behaves like cfg, except that RSA signatures count against l. A handshake fails
// if it has waited for longer than timeout. completed reports whether the handshake with the given context has succeeded.
//
// A QUIC handshake has no [Conn] that could return a token while the client is slow, so only the signature is limited.
// With an RSA key, that is most of the work.
func (l *Limiter) ForQUIC(cfg *tls.Config, timeout time.Duration, completed func(context.Context) bool) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if l.Refuses() { // before the key exchange is computed
			return nil, ErrOverloaded
		}
		chosen := cfg
		if cfg.GetConfigForClient != nil {
			own, err := cfg.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			if own != nil {
				chosen = own
			}
		}
		limited := chosen.Clone()
		if chosen.GetCertificate != nil {
			limited.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
				cert, err := chosen.GetCertificate(hello)
				ctx := hello.Context()
				return l.limitRSA(ctx, cert, client{
					maxWait:  timeout,
					gone:     func() bool { return false }, // the connection reads no packets while it waits
					answered: func() bool { return completed(ctx) },
				}), err
			}
		}
		return limited, nil
	}}
}

// limitRSA returns a copy of cert whose signatures count against l, or cert itself if it has no RSA key.
func (l *Limiter) limitRSA(ctx context.Context, cert *tls.Certificate, c client) *tls.Certificate {
	if cert == nil {
		return nil
	}
	key, ok := cert.PrivateKey.(crypto.Signer)
	if !ok {
		return cert
	}
	if _, ok := key.Public().(*rsa.PublicKey); !ok {
		return cert
	}
	limited := *cert
	limited.PrivateKey = &limitedSigner{Signer: key, limiter: l, ctx: ctx, client: c}
	return &limited
}

// limitedSigner is the private key of one handshake.
type limitedSigner struct {
	crypto.Signer
	limiter *Limiter
	ctx     context.Context // context of the handshake
	client  client
}

// Sign implements [crypto.Signer].
func (s *limitedSigner) Sign(rand io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	l := s.limiter
	if err := l.entry.enter(s.ctx, s.client); err != nil {
		return nil, err
	}
	err := l.takeToken(s.ctx)
	l.entry.leave()
	if err != nil {
		return nil, err
	}
	defer l.returnToken()
	return s.Signer.Sign(rand, digest, opts)
}
