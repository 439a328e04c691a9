package site

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

const (
	letsEncrypt        = "letsencrypt"
	letsEncryptStaging = "letsencrypt-staging"
	letsEncryptTerms   = "https://letsencrypt.org/repository/"
)

type certificateObject struct {
	Names   []string `json:"names"`
	Issuers []string `json:"issuers,omitempty"`
}

// CertificateNames returns hosts in the form that certificates use, in which IPv6 addresses have no brackets.
func CertificateNames(hosts []string) []string {
	out := make([]string, len(hosts))
	for i, host := range hosts {
		out[i] = strings.Trim(host, "[]")
	}
	return out
}

// planCertificate makes sure that a certificate covers the site's hosts. It reports whether the CA will connect to port
// 80.
func (p *Plan) planCertificate() (needsPort80 bool, _ error) {
	old, exists := p.View.Certificate(p.ID)
	names := CertificateNames(p.entry.Hosts)
	if exists && len(old.Issuers) > 0 {
		unused := slices.DeleteFunc(CertificateNames(p.Removed), p.neededByOthers)
		names = append(without(old.Names, unused), without(names, old.Names)...)
	}
	switch {
	case exists && len(old.Issuers) == 0 && p.entry.Issuer != "":
		return false, inUse("certificate/"+p.ID, "certificate %q was uploaded; delete it first to get one from an issuer", naming.Names{p.View}.Certificate(p.ID))
	case exists && len(old.Issuers) == 0:
		return false, nil
	case exists && (p.entry.Issuer == "" || p.entry.Issuer == old.Issuers[0]):
		if issuer, ok := p.View.Issuer(old.Issuers[0]); ok && !issuer.IsLocal() && p.entry.Issuer == "" {
			if i := slices.IndexFunc(p.added, hostname.IsPrivate); i >= 0 {
				return false, invalidAt("/issuer", "must be chosen explicitly, because public CAs cannot issue a certificate for %s; expose that name as a separate site", p.added[i])
			}
		}
		if !slices.Equal(names, old.Names) {
			p.push(api.OpPatch, state.KindCertificate, p.ID, jsontree.Of(certificateObject{Names: names}), "/hosts")
		}
		return false, nil
	case p.entry.Issuer == "" && p.certified(p.View, names):
		return false, nil
	}
	issuer, err := p.planIssuer()
	if err != nil {
		return false, err
	}
	verb := api.OpCreate
	if exists {
		verb = api.OpPatch
	}
	p.push(verb, state.KindCertificate, p.ID, jsontree.Of(certificateObject{Names: names, Issuers: []string{issuer.ID}}), "/hosts")
	return !issuer.IsLocal() && issuer.Challenge == state.ChallengeHTTP, nil
}

// CertificateFor returns a certificate for name that is renewed by an issuer or is still valid, or nil.
func CertificateFor(v *state.View, name string, now time.Time) *state.Certificate {
	for c := range v.Certificates() {
		if hostname.Certified(validNames(c, now), name) {
			return c
		}
	}
	return nil
}

func validNames(c *state.Certificate, now time.Time) []string {
	if len(c.Issuers) > 0 {
		return c.Names
	}
	leaf, err := tlsstore.Leaf([]byte(c.CertificateSpec.Certificate))
	if err != nil || leaf.NotAfter.Before(now) {
		return nil
	}
	return tlsstore.ServedNames(leaf, &c.CertificateSpec)
}

// certificateIndex holds the IDs of the certificates that have or had a name, so that many sites need not each search all.
type certificateIndex map[string][]string

func indexCertificates(v *state.View, now time.Time) certificateIndex {
	index := certificateIndex{}
	for c := range v.Certificates() {
		index.add(c, now)
	}
	return index
}

func (x certificateIndex) add(c *state.Certificate, now time.Time) {
	for _, name := range validNames(c, now) {
		x[name] = append(x[name], c.ID)
	}
}

// certified reports whether [CertificateFor] finds a certificate for each name.
func (p *Plan) certified(v *state.View, names []string) bool {
	if p.certificates == nil {
		p.certificates = indexCertificates(v, p.opt.Now)
	}
	for _, name := range names {
		covers := func(id string) bool {
			c, ok := v.Certificate(id)
			return ok && hostname.Certified(validNames(c, p.opt.Now), name)
		}
		if !slices.ContainsFunc(slices.Concat(p.certificates[name], p.certificates[hostname.Wildcard(name)]), covers) {
			return false
		}
	}
	return true
}

// planIssuer returns the issuer for the site's certificate, and creates the issuer if necessary.
func (p *Plan) planIssuer() (*state.IssuerSpec, error) {
	id := p.entry.Issuer
	if id == "" {
		var err error
		if id, err = defaultIssuer(p.View, p.entry.Hosts); err != nil {
			return nil, err
		}
	}
	spec := &state.IssuerSpec{ID: id, Directory: id, Challenge: state.ChallengeHTTP}
	old, exists := p.View.Issuer(id)
	if exists {
		spec = &old.IssuerSpec
	} else if id != state.DirectoryLocal && id != letsEncrypt && id != letsEncryptStaging {
		return nil, invalidAt("/issuer", "there is no issuer %q; use local or letsencrypt, or run `lbctl add issuer` first", id)
	}
	if problem := cannotIssue(spec, p.entry.Hosts); problem != "" {
		return nil, invalidAt("/issuer", "%s", problem)
	}
	switch {
	case exists:
	case spec.IsLocal():
		p.push(api.OpCreate, state.KindIssuer, id, jsontree.Of(api.IssuerInput{Directory: id}), "/issuer")
	case !p.opt.AgreeTOS:
		return nil, strictjson.Errors{{Pointer: "/agree_tos", Message: "is required to get certificates from Let's Encrypt; read its terms of service at " + letsEncryptTerms}}
	default:
		p.push(api.OpCreate, state.KindIssuer, id, jsontree.Of(api.IssuerInput{Directory: id, Email: p.opt.Email}), "/email")
	}
	return spec, nil
}

// cannotIssue explains why an issuer cannot issue a certificate for the hosts, or returns "".
func cannotIssue(s *state.IssuerSpec, hosts []string) string {
	for _, host := range hosts {
		_, isIP := HostIP(host)
		switch {
		case s.IsLocal():
		case s.IsPublic() && hostname.IsPrivate(host):
			return fmt.Sprintf("%s is a public CA and cannot issue a certificate for the private name %s; use the issuer \"local\"", s.ID, host)
		case strings.HasPrefix(host, "*.") && s.Challenge != state.ChallengeDNS:
			return fmt.Sprintf("%s cannot issue a certificate for %s, because wildcards need dns-01; add an issuer with --dns-zone, --dns-provider, --dns-server or --dns-webhook, or use the issuer \"local\"", s.ID, host)
		case isIP && (s.Challenge == state.ChallengeDNS || strings.HasPrefix(s.Directory, letsEncrypt) && s.Profile == ""):
			return fmt.Sprintf("%s cannot issue a certificate for the IP address %s; add an issuer with --profile shortlived and http-01, or use the issuer \"local\"", s.ID, host)
		}
	}
	return ""
}

// defaultIssuer returns the ID of the issuer for a site that specifies none. The issuer may not exist yet.
func defaultIssuer(v *state.View, hosts []string) (string, error) {
	private := hostname.IsPrivate(hosts[0])
	if i := slices.IndexFunc(hosts, func(h string) bool { return hostname.IsPrivate(h) != private }); i >= 0 {
		return "", invalidAt("/issuer", "is required, because %s and %s are a mix of public and private names; expose them as separate sites, or use the issuer \"local\"", hosts[0], hosts[i])
	}
	usual := letsEncrypt
	if private {
		usual = state.DirectoryLocal
	}
	var candidates []string
	for i := range v.Issuers() {
		if i.IsLocal() != private || i.Directory == letsEncryptStaging || cannotIssue(&i.IssuerSpec, hosts) != "" {
			continue
		}
		if i.Hosts || i.ID == usual {
			return i.ID, nil
		}
		candidates = append(candidates, i.ID)
	}
	switch len(candidates) {
	case 0:
		return usual, nil
	case 1:
		return candidates[0], nil
	}
	return "", invalidAt("/issuer", "is required, because there are several issuers; choose one of %s", strings.Join(candidates, ", "))
}

// neededByOthers reports whether a name in the site's certificate, usually a wildcard, covers a host of another frontend
// that has no certificate of its own.
func (p *Plan) neededByOthers(name string) bool {
	for f := range p.View.Frontends() {
		if f.ID != p.ID && p.View.Get(state.KindCertificate, f.ID) == nil &&
			slices.ContainsFunc(f.Hosts, func(h string) bool { return hostname.Matches([]string{name}, h) }) {
			return true
		}
	}
	return false
}

// coversOthers reports whether the site's certificate is also for hosts outside the site.
func (p *Plan) coversOthers(c *state.Certificate) bool {
	return len(without(c.Names, CertificateNames(p.Frontend.Hosts))) > 0 || slices.ContainsFunc(c.Names, p.neededByOthers)
}

// removeCertificate deletes the site's certificate, unless it was uploaded or something else depends on it.
func (p *Plan) removeCertificate() {
	c, ok := p.View.Certificate(p.ID)
	if !ok {
		return
	}
	shared := len(c.Issuers) == 0 || p.coversOthers(c)
	if shared || !p.optional(func() { p.delete(state.KindCertificate, p.ID, "/https") }) {
		p.Kept = append(p.Kept, "certificate/"+p.ID)
	}
}
