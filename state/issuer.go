package state

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"time"
)

// IssuerSpec is the configuration of an ACME certificate authority (RFC 8555) or a local CA.
type IssuerSpec struct {
	ID        string    `json:"id"`
	Directory string    `json:"directory"` // an https URL, a key of [Directories], or [DirectoryLocal]
	Email     string    `json:"email"`     // optional contact address for the CA
	CA        string    `json:"ca"`        // PEM roots for verifying the ACME server; defaults to the system roots
	Profile   string    `json:"profile"`   // certificate profile offered by the CA; empty for its default
	Challenge Challenge `json:"challenge"` // method for proving control of the names
	EAB       IssuerEAB `json:"eab,omitzero"`
	DNS       IssuerDNS `json:"dns,omitzero"`
	Hosts     bool      `json:"hosts,omitempty"` // automatically obtain certificates for route and frontend hosts that lack one
	// AccountKey is the ACME account key, or the signing key of a local CA, in PEM and encrypted with the cluster key.
	// The leader generates a key if the field is empty.
	AccountKey string `json:"account_key"`
}

// IssuerEAB holds the External Account Binding credentials that link the ACME account to an existing account at the CA.
type IssuerEAB struct {
	KeyID   string `json:"kid"`
	HMACKey string `json:"hmac_key"` // base64url, encrypted with the cluster key
}

// IssuerDNS configures how dns-01 records are published: in one of the cluster's zones, through a DNS provider's API,
// by dynamic DNS updates (RFC 2136) or through a webhook.
type IssuerDNS struct {
	Server    string `json:"server"` // host:port
	Key       string `json:"key"`
	Algorithm string `json:"algorithm"`
	Webhook   string `json:"webhook"` // URL to call instead of using Server, Key and Algorithm
	Secret    string `json:"secret"`  // TSIG secret, API token or webhook bearer token, encrypted with the cluster key

	// Zone is the ID of the zone in which the nodes serve the records. Apply does not require it to exist, because
	// transactions write zones after issuers.
	Zone string `json:"zone,omitempty" since:"6"`
	// Provider is the DNS provider whose API creates the records.
	Provider string `json:"provider,omitempty" since:"6"`

	// Resolver is the host:port of the resolver that finds a zone's name servers. The default is the leader's system
	// resolver.
	Resolver string `json:"resolver,omitempty" since:"5"`
	// Wait limits how long an order waits for the name servers to have the records. Zero means [DefaultDNSWait].
	Wait Duration `json:"wait,omitzero" since:"5"`
}

// ProviderCloudflare is the only value of [IssuerDNS.Provider].
const ProviderCloudflare = "cloudflare"

// The default and the maximum of [IssuerDNS.Wait].
const (
	DefaultDNSWait = Duration(time.Minute)
	maxDNSWait     = Duration(time.Hour)
)

// Issuer is a stored issuer.
type Issuer struct {
	IssuerSpec
	Stamp
}

// Challenge is an ACME challenge type, which proves control of a name to the CA.
type Challenge string

// The supported challenge types.
const (
	ChallengeHTTP Challenge = "http-01"     // the CA connects to any node on port 80
	ChallengeTLS  Challenge = "tls-alpn-01" // the CA connects to any node on port 443
	ChallengeDNS  Challenge = "dns-01"      // the CA queries DNS; required for wildcard names
)

// Directories returns the directory URLs of well-known CAs, keyed by short name.
func Directories() map[string]string {
	return map[string]string{
		"letsencrypt":         "https://acme-v02.api.letsencrypt.org/directory",
		"letsencrypt-staging": "https://acme-staging-v02.api.letsencrypt.org/directory",
		"zerossl":             "https://acme.zerossl.com/v2/DV90",
		"google":              "https://dv.acme-v02.api.pki.goog/directory",
	}
}

// DirectoryURL returns the URL of the CA's ACME directory.
func (s *IssuerSpec) DirectoryURL() string {
	if u := Directories()[s.Directory]; u != "" {
		return u
	}
	return s.Directory
}

// Kind implements [Spec] and [Object].
func (*IssuerSpec) Kind() Kind { return KindIssuer }

// ObjectID implements [Spec] and [Object].
func (s *IssuerSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *IssuerSpec) SetID(id string) { s.ID = id }

// Spec implements [Object].
func (i *Issuer) Spec() Spec { s := i.IssuerSpec; return &s }

// Inherit implements [Spec]. It keeps the stored secrets, because API responses omit them.
func (s *IssuerSpec) Inherit(old Object) {
	i, ok := old.(*Issuer)
	if !ok {
		return
	}
	keep := func(text *string, was string, wanted bool) {
		if *text == "" && wanted {
			*text = was
		}
	}
	keep(&s.AccountKey, i.AccountKey, true)
	keep(&s.EAB.HMACKey, i.EAB.HMACKey, s.EAB.KeyID != "")
	sameMethod := (s.DNS.Webhook == "") == (i.DNS.Webhook == "") && s.DNS.Provider == i.DNS.Provider && s.DNS.Zone == ""
	keep(&s.DNS.Secret, i.DNS.Secret, s.DNS != IssuerDNS{} && sameMethod)
}

// Normalize implements [Spec].
func (s *IssuerSpec) Normalize() {
	for _, text := range []*string{&s.Directory, &s.Email, &s.CA, &s.Profile, &s.EAB.KeyID, &s.DNS.Webhook} {
		*text = strings.TrimSpace(*text)
	}
	s.DNS.Server, s.DNS.Key, s.DNS.Algorithm = normalizeUpdater(s.DNS.Server, s.DNS.Key, s.DNS.Algorithm)
	s.DNS.Zone = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(s.DNS.Zone)), ".")
	s.DNS.Resolver, _, _ = normalizeUpdater(s.DNS.Resolver, "", "")
	if s.DNS != (IssuerDNS{}) {
		setDefault(&s.Challenge, ChallengeDNS)
	}
	setDefault(&s.Challenge, ChallengeHTTP)
}

// Validate implements [Spec].
func (s *IssuerSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	if u, err := url.Parse(s.Directory); Directories()[s.Directory] == "" && !s.IsLocal() && (err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil) {
		c.add("/directory", "must be the https URL of an ACME directory, or one of %s, local, got %q", strings.Join(sortedKeys(Directories()), ", "), s.Directory)
	}
	if local, domain, ok := strings.Cut(s.Email, "@"); s.Email != "" && (!ok || local == "" || len(s.Email) > maxDescription || checkHost(domain) != nil || strings.ContainsAny(local, " ,:?\"<>")) {
		c.add("/email", "must be a single email address such as ops@example.com, got %q", s.Email)
	}
	if b, _ := pem.Decode([]byte(s.CA)); s.CA != "" && (len(s.CA) > maxCA || b == nil || b.Type != "CERTIFICATE") {
		c.add("/ca", "must be at most %d bytes and start with a PEM block of type CERTIFICATE", maxCA)
	}
	if s.Profile != "" && !tagPattern.MatchString(s.Profile) {
		c.add("/profile", "must be a profile name from the CA's directory, got %q", s.Profile)
	}
	oneOf(&c, "/challenge", s.Challenge, []Challenge{ChallengeHTTP, ChallengeTLS, ChallengeDNS})
	if len(s.AccountKey) > maxSealed {
		c.add("/account_key", "must be at most %d bytes", maxSealed)
	}
	if (s.EAB.KeyID == "" && s.EAB.HMACKey != "") || len(s.EAB.KeyID) > maxPattern || strings.ContainsFunc(s.EAB.KeyID, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		c.add("/eab/kid", "must be the key ID that the CA provided, got %q", s.EAB.KeyID)
	}
	if len(s.EAB.HMACKey) > maxSealed {
		c.add("/eab/hmac_key", "must be at most %d bytes", maxSealed)
	}
	c.issuerDNS(s)
	return c.errs
}

func (c *checks) issuerDNS(s *IssuerSpec) {
	d := s.DNS
	if a, err := ParseAddress(d.Resolver); d.Resolver != "" && (err != nil || strings.Contains(d.Resolver, "/") || a.Port == 0) {
		c.add("/dns/resolver", "must be the address of a DNS resolver, such as 192.0.2.53:53, got %q", d.Resolver)
	}
	if d.Wait < 0 || d.Wait > maxDNSWait {
		c.add("/dns/wait", "must be between 0s and %s, got %s", maxDNSWait, d.Wait)
	}
	switch {
	case d == (IssuerDNS{}):
		if s.Challenge == ChallengeDNS {
			c.add("/dns", "must have a zone, a provider, a server or a webhook when challenge is dns-01")
		}
	case d == (IssuerDNS{Resolver: d.Resolver, Wait: d.Wait}):
		c.add("/dns", "needs a zone, a provider, a server or a webhook, because resolver and wait apply only to dns-01")
	case d.Zone != "":
		if d != (IssuerDNS{Zone: d.Zone, Resolver: d.Resolver, Wait: d.Wait}) {
			c.add("/dns/zone", "cannot be combined with provider, server, key, algorithm, webhook or secret; remove them")
		} else if len((&ZoneSpec{ID: d.Zone, TTL: minZoneTTL, Point: PointNodes, Answers: 1}).Validate()) > 0 {
			c.add("/dns/zone", "must be the name of one of the cluster's zones, such as lb.example.com, got %q", d.Zone)
		}
	case d.Provider != "":
		oneOf(c, "/dns/provider", d.Provider, []string{ProviderCloudflare})
		if d.Server+d.Key+d.Algorithm+d.Webhook != "" {
			c.add("/dns/provider", "cannot be combined with server, key, algorithm or webhook; remove them")
		}
		if len(d.Secret) > maxSealed {
			c.add("/dns/secret", "must be at most %d bytes", maxSealed)
		}
	case d.Webhook != "" && (d.Server != "" || d.Key != ""):
		c.add("/dns/webhook", "cannot be combined with server or key; use either a webhook or dynamic updates")
	case d.Webhook != "":
		if u, err := url.Parse(d.Webhook); err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" {
			c.add("/dns/webhook", "must be a URL, got %q", d.Webhook)
		}
		if len(d.Secret) > maxSealed {
			c.add("/dns/secret", "must be at most %d bytes", maxSealed)
		}
	default:
		c.updater("/dns", d.Server, d.Key, d.Algorithm, d.Secret)
	}
}

func (s *IssuerSpec) stored(_ *applier, stamp Stamp, old Object) Object {
	out := &Issuer{IssuerSpec: *s, Stamp: stamp}
	if s.AccountKey == "" && holdsRoot(old) { // neither a patch nor a rollback may remove the key of a local CA
		out.AccountKey = old.(*Issuer).AccountKey
	}
	return out
}

// check rejects an EAB key, TSIG key or DNS provider without a secret. Validate cannot do this, because the secret may be inherited from
// the stored issuer.
func (s *IssuerSpec) check(*applier, Object) *Refusal {
	var c checks
	if s.EAB.KeyID != "" && s.EAB.HMACKey == "" {
		c.add("/eab/hmac_key", "is required: the HMAC key that the CA provided with the key ID")
	}
	if s.DNS.Server != "" && s.DNS.Secret == "" {
		c.add("/dns/secret", "is required: the secret of the TSIG key in base64")
	}
	if s.DNS.Provider != "" && s.DNS.Secret == "" {
		c.add("/dns/secret", "is required: an API token that may edit the zone's DNS records")
	}
	if len(c.errs) == 0 {
		return nil
	}
	return &Refusal{Code: CodeInvalid, Message: "a key lacks its secret", Errors: c.errs}
}

// CheckSecret implements [SecretChecker].
func (s *IssuerSpec) CheckSecret(pointer, text string) string {
	switch pointer {
	case "/dns/secret":
		if s.DNS.Server != "" {
			return checkTSIG(text)
		}
		if s.DNS.Provider != "" && strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '"' }) {
			return "must be only the API token, without spaces, quotes or line breaks"
		}
	case "/eab/hmac_key":
		if b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "=")); err != nil || len(b) == 0 {
			return fmt.Sprintf("must be encoded in base64url, as provided by the CA; the given %d bytes are not valid base64url", len(text))
		}
	case "/account_key":
		if b, _ := pem.Decode([]byte(text)); b == nil || !strings.HasSuffix(b.Type, "PRIVATE KEY") {
			return "must be an unencrypted PEM private key; omit it to have the cluster generate one"
		}
	}
	return ""
}

// SecretFields implements [Secretive].
func (s *IssuerSpec) SecretFields() []SecretField {
	return []SecretField{
		{Name: "account key", Pointer: "/account_key", Texts: []*string{&s.AccountKey}, Sealed: true},
		{Name: "eab key", Pointer: "/eab/hmac_key", Texts: []*string{&s.EAB.HMACKey}, Sealed: true},
		{Name: "dns secret", Pointer: "/dns/secret", Texts: []*string{&s.DNS.Secret}, Sealed: true},
	}
}

// delete rejects the deletion of an issuer that certificates use, even if forced, because they could not be renewed.
func (i *Issuer) delete(a *applier, op Op) (*OpResult, *Refusal) {
	var refs []string
	for o := range a.t.all(KindCertificate) {
		if c := o.(*Certificate); slices.Contains(c.Issuers, op.ID) {
			refs = append(refs, "certificate/"+c.ID)
		}
	}
	if len(refs) == 0 {
		return nil, i.protectRoot(op)
	}
	return nil, &Refusal{Code: CodeInUse, Refs: refs, Message: fmt.Sprintf("issuer %q renews %s; change them first", i.ID, summarizeRefs(refs))}
}

// Issuer returns an issuer by id.
func (v *View) Issuer(id string) (*Issuer, bool) { return get[*Issuer](v, KindIssuer, id) }

// Issuers yields all issuers in id order.
func (v *View) Issuers() iter.Seq[*Issuer] { return all[*Issuer](v, KindIssuer) }
