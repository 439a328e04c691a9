package tlsstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/lbnode/lbnode/internal/certparse"
	"github.com/lbnode/lbnode/internal/handshake"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

var (
	// ErrNoCertificate means that there is no certificate for the requested server name.
	ErrNoCertificate = handshake.ErrNoCertificate
	// ErrMismatch means that a private key does not match the certificate.
	ErrMismatch = errors.New("the private key does not belong to the certificate")
)

// DefaultID is the ID of the fallback certificate, which is used for server names that no other certificate covers. A
// default certificate loaded from files takes precedence.
const DefaultID = "default"

// Purpose returns the label under which a certificate's private key is encrypted.
func Purpose(id string) string { return seal.CertificateKey(id) }

// Config configures [New].
type Config struct {
	Listener func(*tls.ClientHelloInfo) *state.Listener // returns the listener of a handshake; may be nil or return nil
	Default  func() *tls.Certificate                    // returns the default certificate from files; may be nil or return nil
	Box      func() (*seal.Keyring, bool)               // returns the current keyring, and whether it holds the built-in, publicly known key
	Logger   *slog.Logger
	// Order, if set, retries a failed certificate order and reports whether a retry was started.
	Order func(ctx context.Context, id string) bool
}

// Store selects certificates for TLS handshakes. Its methods are safe for concurrent use, but calls to Update must not
// overlap.
type Store struct {
	cfg    Config
	server *tls.Config
	table  atomic.Pointer[table]

	challenges atomic.Pointer[challenges] // nil if no challenge is pending

	clientAuth     atomic.Pointer[clientAuthHosts] // nil if no host requests client certificates
	clientAuthMu   sync.Mutex                      // guards clientAuthView
	clientAuthView *state.View                     // the view that clientAuth was built from

	waiting   chan struct{} // semaphore that limits the handshakes waiting for a certificate
	updatedMu sync.Mutex    // guards updated
	updated   chan struct{} // closed by the next Update; nil if there are no waiters

	mu       sync.Mutex
	reported map[string]version // versions of the unusable certificates that were already logged, by ID
}

// New returns a Store that is empty until Update is called.
func New(cfg Config) *Store {
	s := &Store{cfg: cfg, reported: map[string]version{}, waiting: make(chan struct{}, maxWaiting)}
	s.table.Store(&table{view: state.NewView()})
	s.server = &tls.Config{
		MinVersion: tls.VersionTLS12, // TLS 1.2 uses Go's default cipher suites, which exclude RC4 and 3DES
		NextProtos: []string{"h2", "http/1.1"}, DynamicRecordSizingDisabled: true, GetCertificate: s.Certificate,
		GetConfigForClient: s.configFor,
	}
	return s
}

// Server returns the TLS configuration for client connections. All listeners must share it without cloning, so that
// they get updated session ticket keys.
func (s *Store) Server() *tls.Config { return s.server }

// Unusable returns the errors of the certificates that this node cannot load, by ID. The result must not be modified.
func (s *Store) Unusable() map[string]error { return s.table.Load().unusable }

// Lacks reports whether there is neither a usable certificate nor an order for a host name in lower case.
func (s *Store) Lacks(name string) bool {
	_, ordered := s.table.Load().order(name)
	return !ordered && len(s.table.Load().named(name)) == 0 && !s.defaultServes(name)
}

func (s *Store) report(c *state.Certificate, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reported[c.ID] == versionOf(c) {
		return
	}
	s.reported[c.ID] = versionOf(c)
	s.cfg.Logger.Error("a certificate cannot be used on this node", "certificate", c.ID, "error", err)
}

func read(c *state.Certificate, keyring *seal.Keyring) (*entry, error) {
	if keyring == nil {
		return nil, errors.New("there is no cluster key")
	}
	key, err := keyring.Open(Purpose(c.ID), c.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("decrypt the private key: %w", err)
	}
	cert, err := Parse([]byte(c.CertificateSpec.Certificate), key)
	if err != nil {
		return nil, err
	}
	return &entry{
		id: c.ID, version: versionOf(c), cert: cert, names: ServedNames(cert.Leaf, &c.CertificateSpec),
		hostsOnly: c.HostsOnly, listeners: c.Listeners, fallback: c.Fallback, owner: c.OwnedBy(),
	}, nil
}

// Parse parses a PEM certificate chain and private key. Its errors never contain key material.
func Parse(chain, key []byte) (*tls.Certificate, error) {
	if _, err := Leaf(chain); err != nil {
		return nil, err
	}
	if b, _ := pem.Decode(key); b == nil || !strings.HasSuffix(b.Type, "PRIVATE KEY") {
		return nil, errors.New("the private key is not a PEM block of type PRIVATE KEY or similar; if the key has a passphrase, decrypt it first")
	}
	c, err := certparse.KeyPair(chain, key)
	if err != nil {
		if strings.Contains(err.Error(), "does not match") {
			return nil, ErrMismatch
		}
		return nil, fmt.Errorf("the certificate or its key cannot be used: %w", err)
	}
	return &c, nil
}

// Leaf parses the first certificate of a PEM chain.
func Leaf(chain []byte) (*x509.Certificate, error) {
	b, _ := pem.Decode(chain)
	if b == nil || b.Type != "CERTIFICATE" {
		return nil, errors.New("the chain does not start with a PEM-encoded certificate")
	}
	c, err := certparse.Certificate(b.Bytes)
	if err != nil {
		return nil, fmt.Errorf("the certificate cannot be read: %w", err)
	}
	return c, nil
}

// ServedNames returns the sorted names that the certificate c, whose leaf is given, is served for.
func ServedNames(leaf *x509.Certificate, c *state.CertificateSpec) []string {
	if c.HostsOnly {
		return slices.Clone(c.Hosts)
	}
	return Names(leaf, c.Hosts)
}

// Names returns the DNS names and IP addresses in a certificate, plus the names in more, in sorted order.
func Names(leaf *x509.Certificate, more []string) []string {
	names := slices.Clone(more)
	for _, n := range leaf.DNSNames {
		names = append(names, strings.ToLower(n))
	}
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Covers reports whether a certificate contains all the given names, which must be in lower case.
func Covers(leaf *x509.Certificate, names []string) bool {
	has := Names(leaf, nil)
	return !slices.ContainsFunc(names, func(n string) bool { _, ok := slices.BinarySearch(has, n); return !ok })
}

// Satisfies reports whether leaf, which may be nil, has the names and the key type that c asks its issuers for.
func Satisfies(leaf *x509.Certificate, c *state.Certificate) bool {
	if leaf == nil || !Covers(leaf, hostname.WithoutCovered(c.Names)) {
		return false
	}
	if c.KeyType == "" && (c.Issuance == nil || c.Issuance.Issuer == "") { // an uploaded certificate may have any key type unless one is configured
		return true
	}
	return (leaf.PublicKeyAlgorithm == x509.RSA) == (c.KeyType == state.KeyRSA)
}

// Leaves yields the ID and leaf of each certificate that this node has loaded.
func (s *Store) Leaves() iter.Seq2[string, *x509.Certificate] {
	return func(yield func(string, *x509.Certificate) bool) {
		for id, e := range s.table.Load().byID.Ascend("") {
			if !yield(id, e.cert.Leaf) {
				return
			}
		}
	}
}

// ByID returns the certificate with the given ID, for use as a client certificate toward backends.
func (s *Store) ByID(id string) (*tls.Certificate, error) {
	if e, ok := s.table.Load().byID.Get(id); ok {
		return e.cert, nil
	}
	return nil, fmt.Errorf("certificate %q is not available on this node", id)
}
