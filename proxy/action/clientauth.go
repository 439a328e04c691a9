package action

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

var (
	noCertificate = reply.New(403, "certificate_required", "the host asks for a client's certificate, and the connection has none", stats.Unauthorized)
	// misdirected has clients open a connection for this host alone (RFC 9110 §15.5.20): browsers use one for several hosts.
	misdirected = reply.New(421, "certificate_not_asked", "the connection was made for another host, which asks for no certificate or for another one: use a new one", stats.Unauthorized)
)

// Link is a client's TLS connection. A [tls.Conn] is one.
type Link interface{ ConnectionState() tls.ConnectionState }

// ClientAuth lets clients in by the certificate that they showed in their handshake, which has verified it. It does not rely on the
// handshake having been for this host.
type ClientAuth struct {
	ca       string
	anchors  map[string]bool // the authorities, as DER
	optional bool
}

func compileClientAuth(a state.ClientAuth) *ClientAuth {
	if a.CA == "" {
		return nil
	}
	out := &ClientAuth{ca: a.CA, anchors: map[string]bool{}, optional: a.Mode == state.CertificateOptional}
	for rest := []byte(a.CA); ; {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			return out
		}
		out.anchors[string(b.Bytes)] = true
	}
}

// Do implements [Action].
func (a *ClientAuth) Do(q *Request) *reply.Refusal {
	if q.Link == nil {
		return a.without()
	}
	s := q.Link.ConnectionState()
	for _, chain := range s.VerifiedChains {
		if a.anchors[string(chain[len(chain)-1].Raw)] {
			q.Cert = &Cert{leaf: chain[0], sent: s.PeerCertificates}
			return nil
		}
	}
	if asked := q.Asks(s.ServerName); asked == nil || asked.ca != a.ca {
		return misdirected
	}
	return a.without()
}

// without is for clients that have no certificate.
func (a *ClientAuth) without() *reply.Refusal {
	if a.optional {
		return nil
	}
	return noCertificate
}

// Cert is a client's certificate, which has been verified.
type Cert struct {
	leaf *x509.Certificate
	sent []*x509.Certificate // the leaf first
}

// Field is the value of Client-Cert (RFC 9440).
func (c *Cert) Field() string { return byteSequence(c.leaf.Raw) }

// ChainField is the value of Client-Cert-Chain, "" if the client sent nothing but its own certificate.
func (c *Cert) ChainField() string {
	var parts []string
	for _, cert := range c.sent[1:] {
		parts = append(parts, byteSequence(cert.Raw))
	}
	return strings.Join(parts, ", ")
}

// byteSequence is that of RFC 8941 §3.3.5.
func byteSequence(b []byte) string { return ":" + base64.StdEncoding.EncodeToString(b) + ":" }

// expand is the value of a variable, "" for a client without a certificate.
func (c *Cert) expand(v state.Variable) string {
	if c == nil {
		return ""
	}
	switch v {
	case state.VarCertSubject:
		return formatSubject(c.leaf.RawSubject)
	case state.VarCertFingerprint:
		sum := sha256.Sum256(c.leaf.Raw)
		return hex.EncodeToString(sum[:])
	case state.VarCertSerial:
		return c.leaf.SerialNumber.Text(16)
	case state.VarCertDNS:
		// crypto/x509 accepts a name with a comma, which a backend would read as two names.
		hasComma := func(name string) bool { return strings.Contains(name, ",") }
		return strings.Join(slices.DeleteFunc(slices.Clone(c.leaf.DNSNames), hasComma), ",")
	}
	return ""
}
