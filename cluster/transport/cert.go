package transport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"time"
)

// validity returns the fixed validity period of all certificates and the fixed time at which they are verified. The
// local clock is ignored, so that a clock jump cannot disconnect a node from its cluster.
func validity() (from, verifyAt, to time.Time) {
	return time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC),
		time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
}

// credentials holds the CA certificate and this node's leaf certificate for each cluster key. It is immutable; SetKeys
// replaces it.
//
// The first key is preferred, but a peer that missed a rotation may have only an older key. So the client indicates its
// key in the TLS server name, the server lists the CAs it accepts, and each side presents a leaf certificate that the
// other can verify.
type credentials struct {
	keys      []Key
	leaves    []*tls.Certificate  // this node's certificate for each key, in the order of keys
	roots     []*x509.Certificate // the CA certificate for each key, in the order of keys
	pools     []*x509.CertPool    // one pool per CA certificate, to tell which key signed a peer's certificate
	clientCAs *x509.CertPool      // pool with the CA certificates of all cluster keys
}

func newCredentials(keys []Key, nodeID string) (*credentials, error) {
	switch {
	case len(keys) > MaxKeys:
		return nil, fmt.Errorf("cluster keys: %d given, the limit is %d", len(keys), MaxKeys)
	case len(keys) == 0:
		keys = []Key{LabKey()}
	}
	c := &credentials{keys: append([]Key(nil), keys...), clientCAs: x509.NewCertPool()}
	for _, k := range c.keys {
		root, err := authorityCert(k)
		if err != nil {
			return nil, fmt.Errorf("cluster key %s: %w", k.Fingerprint(), err)
		}
		pool := x509.NewCertPool()
		pool.AddCert(root)
		c.roots = append(c.roots, root)
		c.pools = append(c.pools, pool)
		c.clientCAs.AddCert(root)
		leaf, err := issueLeaf(k, root, nodeID)
		if err != nil {
			return nil, fmt.Errorf("issue leaf certificate: %w", err)
		}
		c.leaves = append(c.leaves, &leaf)
	}
	return c, nil
}

// serverName returns the TLS server name that asks the server for a certificate signed by k.
func serverName(k Key) string { return k.Fingerprint() + ".key.lbnode" }

// leafFor returns the leaf certificate for the requested server name. It defaults to the first key's certificate.
func (c *credentials) leafFor(name string) *tls.Certificate {
	for i, k := range c.keys {
		if serverName(k) == name {
			return c.leaves[i]
		}
	}
	return c.leaves[0]
}

// leafAmong returns a leaf certificate issued by one of the CAs that the server accepts. It defaults to the first key's
// certificate.
func (c *credentials) leafAmong(authorities [][]byte) *tls.Certificate {
	for i, root := range c.roots {
		for _, subject := range authorities {
			if bytes.Equal(subject, root.RawSubject) {
				return c.leaves[i]
			}
		}
	}
	return c.leaves[0]
}

// authorityCert derives the CA certificate from a cluster key. Every node computes the same certificate.
func authorityCert(k Key) (*x509.Certificate, error) {
	from, _, to := validity()
	priv := k.authority()
	tmpl := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "lbnode cluster " + k.Fingerprint()},
		NotBefore:             from,
		NotAfter:              to,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, priv.Public(), priv)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// issueLeaf issues a certificate for this process. The private key is kept only in memory.
func issueLeaf(k Key, root *x509.Certificate, nodeID string) (tls.Certificate, error) {
	pub, priv, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return tls.Certificate{}, err
	}
	from, _, to := validity()
	tmpl := &x509.Certificate{
		SerialNumber: serial.Add(serial, big.NewInt(1)),
		Subject:      pkix.Name{CommonName: nodeID},
		NotBefore:    from,
		NotAfter:     to,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, root, pub, k.authority())
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: priv, Leaf: leaf}, nil
}

// verify returns the cluster key whose CA signed the peer's certificate, or ErrWrongKey.
func (c *credentials) verify(leaf *x509.Certificate) (Key, error) {
	_, at, _ := validity()
	for i, pool := range c.pools {
		_, err := leaf.Verify(x509.VerifyOptions{
			Roots:         pool,
			Intermediates: x509.NewCertPool(),
			CurrentTime:   at,
			KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		})
		if err == nil {
			return c.keys[i], nil
		}
	}
	return Key{}, ErrWrongKey
}

func (c *credentials) holds(k Key) bool {
	for _, have := range c.keys {
		if have == k {
			return true
		}
	}
	return false
}

// serverConfig returns the TLS configuration for inbound connections.
func (m *Mux) serverConfig() *tls.Config {
	cfg := m.tlsConfig()
	cfg.NextProtos = []string{ProtoRaft, ProtoRPC, ProtoGossip, ProtoFeed}
	base := cfg.Clone()
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if c := m.guestConfig(hello); c != nil {
			return c, nil
		}
		c := base.Clone()
		c.ClientCAs = m.creds.Load().clientCAs
		return c, nil
	}
	return cfg
}

// tlsConfig returns the TLS configuration shared by client and server. It selects certificates through callbacks, so
// that SetKeys takes effect on a running listener.
func (m *Mux) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// Skip the standard checks of host names and dates. The VerifyConnection callback verifies the peer against the
		// cluster keys instead.
		InsecureSkipVerify: true,
		ClientAuth:         tls.RequireAnyClientCert,
		// Disable session tickets. A client that only writes and then closes would leave them unread, which makes its
		// kernel reset the connection.
		SessionTicketsDisabled: true,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return m.creds.Load().leafFor(hello.ServerName), nil
		},
		GetClientCertificate: func(req *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return m.creds.Load().leafAmong(req.AcceptableCAs), nil
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) == 0 {
				return errors.New("no peer certificate")
			}
			_, err := m.creds.Load().verify(cs.PeerCertificates[0])
			return err
		},
	}
}
