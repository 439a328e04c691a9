package tlsstore

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"

	"github.com/lbnode/lbnode/internal/certparse"
	"github.com/lbnode/lbnode/internal/textfile"
)

// Pair is a certificate chain and its private key, loaded from PEM files. Its methods are safe for concurrent use.
type Pair struct {
	CertFile, KeyFile string
	Files             *textfile.Copies // reads the files; may be nil

	cert atomic.Pointer[tls.Certificate]
}

// Load reads the files. On error, the previously loaded certificate stays in use.
func (p *Pair) Load() error {
	c, err := readPair(p.Files, p.CertFile, p.KeyFile)
	if err != nil {
		return fmt.Errorf("%s and %s: %w", p.CertFile, p.KeyFile, err)
	}
	p.cert.Store(&c)
	return nil
}

// Certificate returns the last certificate that was loaded successfully, or nil.
func (p *Pair) Certificate() *tls.Certificate { return p.cert.Load() }

// ReadPair reads a certificate chain and its key in any form that [Tidy] accepts. Both may be in the same file.
func ReadPair(certFile, keyFile string) (tls.Certificate, error) {
	return readPair(nil, certFile, keyFile)
}

func readPair(files *textfile.Copies, certFile, keyFile string) (none tls.Certificate, _ error) {
	chain, err := files.ReadPEM(certFile)
	if err != nil {
		return none, err
	}
	key, err := files.ReadPEM(keyFile)
	if err != nil {
		return none, err
	}
	if chain, key, err = Tidy(chain, key); err != nil {
		return none, err
	}
	return certparse.KeyPair([]byte(chain), []byte(key))
}
