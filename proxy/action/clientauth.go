package action

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/certname"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

var (
	noCertificate = reply.New(403, "certificate_required", "this host requires a client certificate", stats.Unauthorized)
	// misdirected is the 421 response that makes a client open a separate connection for this host (RFC 9110 §15.5.20).
	// It is needed because browsers reuse one connection for several hosts.
	misdirected = reply.New(421, "certificate_not_asked", "this connection was opened for a host with different client certificate requirements; open a new connection", stats.Unauthorized)
	// askedLater is the same for a connection that is older than the requirement, and so of no use for this host.
	askedLater = &reply.Refusal{
		Status: misdirected.Status, Code: misdirected.Code, Kind: misdirected.Kind, Close: true,
		Detail: "this connection was opened before the host asked for this client certificate; open a new connection",
	}
)

// Link is a client's TLS connection. It is implemented by [tls.Conn].
type Link interface{ ConnectionState() tls.ConnectionState }

// ClientAuth is the action that authenticates clients by the certificate verified in the TLS handshake. It checks the
// CA again, because the handshake may have been for another host.
type ClientAuth struct {
	ca       string
	anchors  map[string]bool // DER encodings of the trusted CA certificates
	optional bool
	byIP     bool      // one of the frontend's hosts is an IP address
	since    time.Time // earlier handshakes may have asked for no certificate, or for one of another CA
}

func compileClientAuth(a state.ClientAuth, hosts []string) *ClientAuth {
	if a.CA == "" {
		return nil
	}
	out := &ClientAuth{ca: a.CA, anchors: map[string]bool{}, optional: a.Mode == state.CertificateOptional, since: time.Now()}
	out.byIP = slices.ContainsFunc(hosts, func(h string) bool { _, err := netip.ParseAddr(strings.Trim(h, "[]")); return err == nil })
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
		return a.withoutCertificate()
	}
	s := q.Link.ConnectionState()
	for _, chain := range s.VerifiedChains {
		if a.anchors[string(chain[len(chain)-1].Raw)] {
			q.Cert = &Cert{leaf: chain[0], sent: s.PeerCertificates}
			return nil
		}
	}
	if !a.optional && !q.Linked.IsZero() && q.Linked.Before(a.since) {
		return askedLater
	}
	if s.ServerName == "" && a.byIP { // clients send no SNI for an IP address, so reconnecting would not help
		return a.withoutCertificate()
	}
	if asked := q.ClientAuthFor(s.ServerName); asked == nil || asked.ca != a.ca {
		return misdirected
	}
	return a.withoutCertificate()
}

// withoutCertificate returns the result for a client without a certificate.
func (a *ClientAuth) withoutCertificate() *reply.Refusal {
	if a.optional {
		return nil
	}
	return noCertificate
}

// Cert is a verified client certificate.
type Cert struct {
	leaf *x509.Certificate
	sent []*x509.Certificate // the chain that the client sent, leaf first
}

// Field returns the value of the Client-Cert header (RFC 9440).
func (c *Cert) Field() string { return byteSequence(c.leaf.Raw) }

// ChainField returns the value of the Client-Cert-Chain header, or "" if the client sent only its leaf certificate.
func (c *Cert) ChainField() string {
	var parts []string
	for _, cert := range c.sent[1:] {
		parts = append(parts, byteSequence(cert.Raw))
	}
	return strings.Join(parts, ", ")
}

// byteSequence encodes b as a structured field byte sequence (RFC 8941 §3.3.5).
func byteSequence(b []byte) string { return ":" + base64.StdEncoding.EncodeToString(b) + ":" }

// expand returns the value of a certificate template variable, or "" if c is nil.
func (c *Cert) expand(v state.Variable) string {
	if c == nil {
		return ""
	}
	switch v {
	case state.VarCertSubject:
		return formatSubject(c.leaf.RawSubject)
	case state.VarCertSubjectLegacy:
		return certname.Format(c.leaf.Subject)
	case state.VarCertFingerprint:
		sum := sha256.Sum256(c.leaf.Raw)
		return hex.EncodeToString(sum[:])
	case state.VarCertSerial:
		return c.leaf.SerialNumber.Text(16)
	case state.VarCertDNS:
		// Omit DNS names that contain a comma. crypto/x509 accepts them, but a backend would read each as two names.
		hasComma := func(name string) bool { return strings.Contains(name, ",") }
		return strings.Join(slices.DeleteFunc(slices.Clone(c.leaf.DNSNames), hasComma), ",")
	}
	return ""
}
