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

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

var (
	// ErrNoCertificate says that there is nothing to show for a name.
	ErrNoCertificate = errors.New("no certificate for this name")
	// ErrMismatch says that a private key is not that of the certificate.
	ErrMismatch = errors.New("the private key does not belong to the certificate")
)

// DefaultID is the certificate that is shown for names that have none, if there is none from files.
const DefaultID = "default"

// Purpose is what the private key of a certificate is sealed for.
func Purpose(id string) string { return seal.CertificateKey(id) }

// Config is what a Store is made of.
type Config struct {
	Default func() *tls.Certificate      // from files; nil, or what it returns is nil: none
	Box     func() (*seal.Keyring, bool) // the current cluster keys, and whether they are the well-known ones of a lab
	Logger  *slog.Logger
	// Order has a certificate that could not be had so far ordered once more, and says whether that was worth it. nil = never.
	Order func(ctx context.Context, id string) bool
}

// Store picks certificates. Its methods may be called concurrently; Update by one goroutine at a time.
type Store struct {
	cfg    Config
	server *tls.Config
	table  atomic.Pointer[table]

	challenges atomic.Pointer[challenges] // nil = there are none

	askers atomic.Pointer[askers] // nil = nobody is asked for a certificate
	askMu  sync.Mutex             // guards asked
	asked  *state.View            // that askers are of

	orders  atomic.Pointer[orders]
	waiting chan struct{} // holds a value for each handshake that waits for a certificate
	newsMu  sync.Mutex    // guards news
	news    chan struct{} // closed with the next update; nil = nobody waits

	mu       sync.Mutex
	complain map[string]version // of certificates that were complained about, by id
}

// New returns a store without certificates of the state.
func New(cfg Config) *Store {
	s := &Store{cfg: cfg, complain: map[string]version{}, waiting: make(chan struct{}, maxWaiting)}
	s.table.Store(&table{})
	s.orders.Store(&orders{})
	s.server = &tls.Config{
		MinVersion: tls.VersionTLS12, // with Go's cipher suites for it: no RC4, no 3DES, no CBC without need
		NextProtos: []string{"h2", "http/1.1"}, DynamicRecordSizingDisabled: true, GetCertificate: s.Certificate,
		GetConfigForClient: s.configFor,
	}
	return s
}

// Server is the configuration for clients. It is one for all listeners, and must not be copied, so that the keys of
// tickets stay the same for all.
func (s *Store) Server() *tls.Config { return s.server }

// entry is a certificate of the state that could be read.
type entry struct {
	id      string
	version version

	cert  *tls.Certificate
	names []string
}

// version tells apart what a certificate of the state was.
type version struct{ modified, pair uint64 }

func versionOf(c *state.Certificate) version {
	if c.Issuance == nil {
		return version{modified: c.ModifyIndex}
	}
	return version{c.ModifyIndex, c.Issuance.Pair}
}

// table is immutable.
type table struct {
	byID   map[string]*entry
	byName map[string][]*entry // exact, or *.suffix; in order of preference
	byIP   []*entry            // those with addresses, likewise
}

// Update puts the certificates of a view in force. One that cannot be read is left out and complained about once.
func (s *Store) Update(v *state.View) {
	s.updateAskers(v)
	s.challenges.Store(challengesOf(v))
	defer s.updateOrders(v)
	old, keyring := s.table.Load(), (*seal.Keyring)(nil)
	next := &table{byID: map[string]*entry{}, byName: map[string][]*entry{}}
	same := true
	for c := range v.Certificates() {
		if c.PrivateKey == "" { // no issuer has given one yet
			continue
		}
		if e := old.byID[c.ID]; e != nil && e.version == versionOf(c) {
			next.byID[c.ID] = e
			continue
		}
		same = false
		if keyring == nil {
			keyring, _ = s.cfg.Box()
		}
		e, err := read(c, keyring)
		if err != nil {
			s.report(c, err)
			continue
		}
		next.byID[c.ID] = e
	}
	if same && len(next.byID) == len(old.byID) {
		return
	}
	for _, e := range next.byID {
		for _, n := range e.names {
			next.byName[n] = append(next.byName[n], e)
		}
		if len(e.cert.Leaf.IPAddresses) > 0 {
			next.byIP = append(next.byIP, e)
		}
	}
	for name, list := range next.byName {
		sortByPreference(list, name)
	}
	sortByPreference(next.byIP, "")
	s.table.Store(next)
}

func (s *Store) report(c *state.Certificate, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.complain[c.ID] == versionOf(c) {
		return
	}
	s.complain[c.ID] = versionOf(c)
	s.cfg.Logger.Error("a certificate cannot be used on this node", "certificate", c.ID, "error", err)
}

func read(c *state.Certificate, keyring *seal.Keyring) (*entry, error) {
	if keyring == nil {
		return nil, errors.New("there is no cluster key")
	}
	key, err := keyring.Open(Purpose(c.ID), c.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("its private key: %w", err)
	}
	cert, err := Parse([]byte(c.CertificateSpec.Certificate), key)
	if err != nil {
		return nil, err
	}
	return &entry{id: c.ID, version: versionOf(c), cert: cert, names: Names(cert.Leaf, c.Hosts)}, nil
}

// Parse makes a certificate of its chain and key, both PEM. Errors hold nothing of the key.
func Parse(chain, key []byte) (*tls.Certificate, error) {
	if _, err := Leaf(chain); err != nil {
		return nil, err
	}
	if b, _ := pem.Decode(key); b == nil || !strings.HasSuffix(b.Type, "PRIVATE KEY") {
		return nil, errors.New("the private key is not PEM of a type such as PRIVATE KEY; one with a passphrase must be decrypted first")
	}
	c, err := tls.X509KeyPair(chain, key)
	if err != nil {
		if strings.Contains(err.Error(), "does not match") {
			return nil, ErrMismatch
		}
		return nil, fmt.Errorf("the certificate or its key cannot be used: %w", err)
	}
	return &c, nil
}

// Leaf is the first certificate of a chain in PEM.
func Leaf(chain []byte) (*x509.Certificate, error) {
	b, _ := pem.Decode(chain)
	if b == nil || b.Type != "CERTIFICATE" {
		return nil, errors.New("the chain does not start with a certificate in PEM")
	}
	c, err := x509.ParseCertificate(b.Bytes)
	if err != nil {
		return nil, fmt.Errorf("the certificate cannot be read: %w", err)
	}
	return c, nil
}

// Names are what a certificate is shown for, in order: the names and addresses in it, and further ones.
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

// Covers says whether a certificate is for all of some names, in lower case.
func Covers(leaf *x509.Certificate, names []string) bool {
	has := Names(leaf, nil)
	return !slices.ContainsFunc(names, func(n string) bool { _, ok := slices.BinarySearch(has, n); return !ok })
}

// Leaves yields what is at hand on this node of the state's certificates, by id and in no order, without their chains.
func (s *Store) Leaves() iter.Seq2[string, *x509.Certificate] {
	return func(yield func(string, *x509.Certificate) bool) {
		for id, e := range s.table.Load().byID {
			if !yield(id, e.cert.Leaf) {
				return
			}
		}
	}
}

// ByID returns a certificate of the state, to be shown to backends.
func (s *Store) ByID(id string) (*tls.Certificate, error) {
	if e := s.table.Load().byID[id]; e != nil {
		return e.cert, nil
	}
	return nil, fmt.Errorf("certificate %q is not at hand on this node", id)
}
