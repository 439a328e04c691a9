package tlsstore

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"

	"github.com/lbnode/lbnode/internal/textfile"
)

// Pair is a certificate chain and its key in two PEM files. The methods may be called concurrently.
type Pair struct {
	CertFile, KeyFile string

	cert atomic.Pointer[tls.Certificate]
}

// Load reads the files. On error what was read before stays.
func (p *Pair) Load() error {
	c, err := ReadPair(p.CertFile, p.KeyFile)
	if err != nil {
		return fmt.Errorf("%s and %s: %w", p.CertFile, p.KeyFile, err)
	}
	p.cert.Store(&c)
	return nil
}

// Certificate is what was read last; nil before the first success.
func (p *Pair) Certificate() *tls.Certificate { return p.cert.Load() }

// ReadPair reads a chain and its key in every form that [Tidy] takes. The two files may be the same.
func ReadPair(certFile, keyFile string) (none tls.Certificate, _ error) {
	chain, err := textfile.ReadPEM(certFile)
	if err != nil {
		return none, err
	}
	key, err := textfile.ReadPEM(keyFile)
	if err != nil {
		return none, err
	}
	if chain, key, err = Tidy(chain, key); err != nil {
		return none, err
	}
	return tls.X509KeyPair([]byte(chain), []byte(key))
}
