package state

import (
	"encoding/pem"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Size limits of a certificate.
const (
	maxChain  = 128 << 10
	maxSealed = 64 << 10
	maxNames  = 100
)

// CertificateSpec is a TLS certificate that the proxy presents to clients or backends. The API checks that the key
// matches the certificate before proposing the change, because Apply must not depend on the behavior of a library that
// varies between versions.
type CertificateSpec struct {
	ID          string   `json:"id"`
	Certificate string   `json:"certificate"` // PEM, the leaf first and then the chain
	PrivateKey  string   `json:"private_key"` // encrypted with the cluster key
	Hosts       []string `json:"hosts"`       // additional host names to serve the certificate for, exact or *.suffix
	// HostsOnly serves the certificate only for Hosts, for which it takes precedence over other certificates.
	HostsOnly bool `json:"hosts_only,omitzero" since:"6"`
	// Listeners lists the IDs of the only listeners that present the certificate. The listeners need not exist.
	Listeners []string `json:"listeners,omitempty" since:"6"`
	// Fallback makes those listeners present the certificate for the names that have no other.
	Fallback bool `json:"fallback,omitzero" since:"6"`

	// Issuers lists the ACME issuers to try, in order, to obtain and renew a certificate for Names. Until one succeeds,
	// Certificate and PrivateKey are empty or keep their previous values. If Issuers is empty, the operator supplies
	// both.
	Issuers []string `json:"issuers,omitempty" since:"4"`
	Names   []string `json:"names,omitempty" since:"4"` // DNS names and IP addresses
	// KeyType is the key algorithm to use when ordering the certificate. The default is [KeyECDSA].
	KeyType KeyType `json:"key_type,omitempty" since:"5"`
	// Automatic reports that the leader created the certificate for the host of a route or frontend, and may delete it
	// when that host is removed.
	Automatic bool `json:"automatic,omitempty" since:"4"`
	// Until is the expiry time of a certificate obtained from an issuer.
	Until time.Time `json:"until,omitzero" since:"4"`
}

// KeyType is the algorithm of a certificate's key.
type KeyType string

// The supported key types.
const (
	KeyECDSA KeyType = "ecdsa" // P-256
	KeyRSA   KeyType = "rsa"   // 2048 bits
)

// Certificate is a stored certificate.
type Certificate struct {
	CertificateSpec
	Stamp
	Issuance *Issuance `json:"issuance,omitempty"` // nil if the operator supplies the certificate
}

// Kind implements [Spec] and [Object].
func (*CertificateSpec) Kind() Kind { return KindCertificate }

// ObjectID implements [Spec] and [Object].
func (s *CertificateSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *CertificateSpec) SetID(id string) { s.ID = id }

// Inherit implements [Spec]. It keeps the stored private key, because API responses omit it.
func (s *CertificateSpec) Inherit(old Object) {
	c, ok := old.(*Certificate)
	if !ok || s.PrivateKey != "" {
		return
	}
	s.Automatic = s.Automatic || c.Automatic && slices.Equal(s.Names, c.Names)
	s.PrivateKey = c.PrivateKey
	if len(s.Issuers) > 0 {
		s.Certificate, s.Until = c.CertificateSpec.Certificate, c.Until
	}
}

// Normalize implements [Spec].
func (s *CertificateSpec) Normalize() {
	s.Certificate = strings.TrimSpace(s.Certificate)
	hosts := make([]string, len(s.Hosts))
	for i, h := range s.Hosts {
		hosts[i] = strings.ToLower(strings.TrimSpace(h))
	}
	s.Hosts = sortedSet(hosts)
	if s.Listeners = sortedSet(s.Listeners); len(s.Listeners) == 0 {
		s.Listeners = nil
	}
	if len(s.Issuers) == 0 && len(s.Names) == 0 {
		s.Issuers, s.Names, s.KeyType, s.Until, s.Automatic = nil, nil, "", time.Time{}, false
		return
	}
	names := make([]string, len(s.Names))
	for i, n := range s.Names {
		names[i] = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(n)), ".")
		if ip, err := netip.ParseAddr(strings.Trim(names[i], "[]")); err == nil {
			names[i] = ip.Unmap().String()
		}
	}
	s.Names = sortedSet(names)
	issuers := make([]string, 0, len(s.Issuers)) // not sorted, because issuers are tried in order
	for _, id := range s.Issuers {
		if id = strings.TrimSpace(id); !slices.Contains(issuers, id) {
			issuers = append(issuers, id)
		}
	}
	s.Issuers = issuers
}

// Validate implements [Spec].
func (s *CertificateSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	pending := len(s.Issuers) > 0 && s.Certificate == "" && s.PrivateKey == ""
	if len(s.Issuers)+len(s.Names) > 0 {
		c.issuedNames(s)
	}
	if len(s.Certificate) > maxChain {
		c.add("/certificate", "must be at most %d bytes", maxChain)
	} else if b, _ := pem.Decode([]byte(s.Certificate)); !pending && (b == nil || b.Type != "CERTIFICATE") {
		c.add("/certificate", "must start with a PEM block of type CERTIFICATE")
	}
	switch {
	case pending:
	case s.PrivateKey == "":
		c.add("/private_key", "is required")
	case len(s.PrivateKey) > maxSealed:
		c.add("/private_key", "must be at most %d bytes", maxSealed)
	case strings.Contains(s.PrivateKey, "-----BEGIN"):
		c.add("/private_key", "must be encrypted with the cluster key before it is stored")
	}
	if s.HostsOnly && (len(s.Hosts) == 0 && !s.Fallback || len(s.Issuers) > 0) {
		c.add("/hosts_only", "requires hosts and an uploaded certificate; set hosts, or turn it off")
	}
	if s.Fallback && len(s.Listeners) == 0 {
		c.add("/fallback", "requires listeners; set listeners, or turn it off")
	}
	if len(s.Listeners) > maxTags || len(s.Listeners) > 0 && len(s.Issuers) > 0 {
		c.add("/listeners", "must have at most %d entries, and must be empty when issuers is set", maxTags)
	}
	for i, id := range s.Listeners {
		c.id(fmt.Sprintf("/listeners/%d", i), id)
	}
	if len(s.Hosts) > maxTags {
		c.add("/hosts", "must have at most %d entries, got %d", maxTags, len(s.Hosts))
	}
	for i, h := range s.Hosts {
		if !validHostPattern(h, true) {
			c.add(fmt.Sprintf("/hosts/%d", i), "must be a host name without a port, or a wildcard such as *.example.com, got %q", h)
		}
	}
	return c.errs
}

// issuedNames validates the issuers and names of an ACME certificate.
func (c *checks) issuedNames(s *CertificateSpec) {
	switch {
	case len(s.Issuers) == 0:
		c.add("/issuers", "is required when names is set: list the issuers to request the certificate from")
	case len(s.Issuers) > maxTags:
		c.add("/issuers", "must have at most %d entries, got %d", maxTags, len(s.Issuers))
	case len(s.Names) == 0:
		c.add("/names", "is required when issuers is set: list the names that the certificate covers")
	case len(s.Names) > maxNames:
		c.add("/names", "must have at most %d entries (the usual limit of CAs), got %d", maxNames, len(s.Names))
	}
	for i, n := range s.Names {
		ip, err := netip.ParseAddr(n)
		if err == nil && (ip.IsUnspecified() || ip.IsMulticast() || ip.Zone() != "") || !validHostPattern(n, true) || strings.Contains(n, "_") {
			c.add(fmt.Sprintf("/names/%d", i), "must be a DNS name such as www.example.com or *.example.com, or a unicast IP address, got %q", n)
		}
	}
	if s.KeyType != "" {
		oneOf(c, "/key_type", s.KeyType, []KeyType{KeyECDSA, KeyRSA})
	}
	if len(s.Issuers) > 0 && len(s.Hosts) > 0 {
		c.add("/hosts", "must be empty when issuers is set; use names instead")
	}
}

// Spec implements [Object].
func (c *Certificate) Spec() Spec { s := c.CertificateSpec; return &s }

// certificateRefs returns the pools, as kind/id, that use the certificate as their client certificate.
func (a *applier) certificateRefs(id string) []string {
	var refs []string
	for o := range a.t.all(KindPool) {
		if p := o.(*Pool); p.TLS.ClientCertificate == id {
			refs = append(refs, "pool/"+p.ID)
		}
	}
	return refs
}

func (s *CertificateSpec) stored(a *applier, stamp Stamp, old Object) Object {
	c := &Certificate{CertificateSpec: *s, Stamp: stamp}
	if len(s.Issuers) > 0 {
		was, _ := old.(*Certificate)
		c.initIssuance(a.index, was)
	}
	return c
}

// checkRefs rejects issuers that do not exist or whose challenge type cannot validate the names.
func (s *CertificateSpec) checkRefs(a *applier) *Refusal {
	var c checks
	wild := slices.ContainsFunc(s.Names, func(n string) bool { return strings.HasPrefix(n, "*.") })
	address := slices.ContainsFunc(s.Names, func(n string) bool { _, err := netip.ParseAddr(n); return err == nil })
	for i, id := range s.Issuers {
		switch issuer, ok := a.t.get(KindIssuer, id).(*Issuer); {
		case !ok:
			c.add(fmt.Sprintf("/issuers/%d", i), "there is no issuer %q; add it first", id)
		case issuer.IsLocal():
		case wild && issuer.Challenge != ChallengeDNS:
			c.add(fmt.Sprintf("/issuers/%d", i), "issuer %q has the challenge %s, and names with * need dns-01; use an issuer with --dns-zone, --dns-provider, --dns-server or --dns-webhook", id, issuer.Challenge)
		case address && issuer.Challenge == ChallengeDNS: // RFC 8738 does not allow dns-01 for IP addresses
			c.add(fmt.Sprintf("/issuers/%d", i), "issuer %q has the challenge %s, and addresses need http-01 or tls-alpn-01", id, issuer.Challenge)
		}
	}
	if len(c.errs) == 0 {
		return nil
	}
	return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("certificate %q cannot be ordered", s.ID), Errors: c.errs}
}

// Lists implements [Listed].
func (s *CertificateSpec) Lists() map[string][]string {
	return map[string][]string{"/hosts": slices.Clone(s.Hosts), "/names": slices.Clone(s.Names), "/listeners": slices.Clone(s.Listeners)}
}

// SecretFields implements [Secretive].
func (s *CertificateSpec) SecretFields() []SecretField {
	return []SecretField{{Name: "private_key", Pointer: "/private_key", Texts: []*string{&s.PrivateKey}, Sealed: true}}
}

// delete rejects the deletion of a client certificate that a pool uses, even if forced, because the pool's backends
// would reject the proxy's connections.
func (c *Certificate) delete(a *applier, op Op) (*OpResult, *Refusal) {
	refs := a.certificateRefs(op.ID)
	if len(refs) == 0 {
		return nil, a.checkNotOnListeners(op.ID)
	}
	return nil, &Refusal{
		Code: CodeInUse, Refs: refs,
		Message: fmt.Sprintf("certificate %q is shown to the backends of %s; change them first", op.ID, summarizeRefs(refs)),
	}
}
