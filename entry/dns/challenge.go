package dns

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/state"
)

const (
	challengeLabel = "_acme-challenge."
	maxName        = 254 // with the trailing dot

	// ChallengeCacheTime is how long a resolver may keep a challenge record of the cluster's zones, or its absence.
	ChallengeCacheTime = (negativeTTL + 1) * time.Second
)

// Challenge is a dns-01 response that the nodes serve.
type Challenge struct {
	Zone, Name string // without a trailing dot or "*."
	Text       string
}

// challengesOf returns the dns-01 responses of the running orders whose issuers use one of the cluster's zones.
func challengesOf(v *state.View) (out []Challenge) {
	if !slices.ContainsFunc(slices.Collect(v.Issuers()), func(i *state.Issuer) bool { return i.DNS.Zone != "" }) {
		return nil
	}
	for c := range v.Certificates() {
		if c.Issuance == nil || c.Issuance.Order == nil || c.Issuance.Order.Challenge != state.ChallengeDNS {
			continue
		}
		if issuer, ok := v.Issuer(c.Issuance.Order.Issuer); ok && issuer.DNS.Zone != "" {
			for _, t := range c.Issuance.Order.Tokens {
				sum := sha256.Sum256([]byte(t.Answer)) // RFC 8555 §8.4
				out = append(out, Challenge{issuer.DNS.Zone, t.Name, base64.RawURLEncoding.EncodeToString(sum[:])})
			}
		}
	}
	return out
}

// challengeNames returns the name that the CA queries to validate a domain, and the name at which the nodes serve the
// response. They are equal if the domain is in one of the cluster's zones. Each domain has its own target, so that
// responses stay small in large orders. Users have these names in their CNAMEs, so the format must not change.
func (t *Table) challengeNames(zone, domain string) (queried, served string) {
	domain = strings.TrimPrefix(domain, "*.")
	queried, served = challengeLabel+domain+".", domain+"."+challengeLabel+zone+"."
	if t.zoneOf(queried) != nil {
		return queried, queried
	}
	if len(served) > maxName {
		sum := sha256.Sum256([]byte(domain))
		served = fmt.Sprintf("%x.%s%s.", sum[:16], challengeLabel, zone)
	}
	return queried, served
}

func (t *Table) addChallenge(c Challenge) {
	_, name := t.challengeNames(c.Zone, c.Name)
	if z := t.zoneOf(name); z != nil {
		z.add(name, &dns.TXT{Hdr: header(dns.TypeTXT, negativeTTL), Txt: []string{c.Text}}, 0)
	}
}

func aliasRecord(name, target string) string { return name + " 3600 IN CNAME " + target }

// Setup returns the records that other zones need so that the nodes can respond to dns-01 challenges for the names in
// zone: one CNAME per domain, and the zone's delegation.
func (t *Table) Setup(zone string, names []string) (records []string) {
	for _, name := range names {
		if queried, served := t.challengeNames(zone, name); queried != served && !slices.Contains(records, aliasRecord(queried, served)) {
			records = append(records, aliasRecord(queried, served))
		}
	}
	return append(records, t.Delegation(zone)...)
}

// CheckSetup describes which records of [Table.Setup] are missing or wrong, and for each problem what to set. err is
// the first lookup that failed; such a lookup is not a problem.
//
// It does not ask a resolver for a record that may be missing, because the resolver would cache the absence, often for
// an hour after the record was added.
func (p *Propagation) CheckSetup(ctx context.Context, t *Table, zone string, names []string) (problems, records []string, err error) {
	p.servers = map[string][]nameServer{}
	for _, name := range names {
		queried, served := t.challengeNames(zone, name)
		record := strconv.Quote(aliasRecord(queried, served))
		if queried == served || slices.Contains(records, record) {
			continue
		}
		server, resp, failed := p.findDissent(ctx, queried, dns.TypeCNAME, func(m *dns.Msg) bool { return strings.EqualFold(aliasOf(m, queried), served) })
		if err = cmp.Or(err, failed); resp == nil {
			continue
		}
		problem := fmt.Sprintf("%s has no CNAME for %s", server, strings.TrimSuffix(queried, "."))
		if target := aliasOf(resp, queried); target != "" {
			problem = fmt.Sprintf("%s points %s to %s", server, strings.TrimSuffix(queried, "."), strings.TrimSuffix(target, "."))
		}
		problems, records = append(problems, problem), append(records, record)
	}
	apex := zone + "."
	server, resp, failed := p.findDissent(ctx, apex, dns.TypeNS, func(m *dns.Msg) bool {
		return slices.ContainsFunc(slices.Concat(m.Answer, m.Ns), func(r dns.RR) bool {
			return r.Header().Rrtype == dns.TypeNS && strings.EqualFold(r.Header().Name, apex)
		})
	})
	if resp != nil {
		// The resolver of a private CA may know the zone without a delegation.
		if m, err := p.resolve(ctx, apex, dns.TypeNS); err != nil || len(answersFor[*dns.NS](m, apex)) == 0 {
			problems, records = append(problems, server+" does not delegate "+zone+" to the nodes"), append(records, "the delegation that `lbctl show zone "+zone+"` prints")
		}
	}
	return problems, records, cmp.Or(err, failed)
}

// findDissent queries the name servers of the zone above name, and returns the first server whose response is not ok.
// resp is nil if there is no such server.
func (p *Propagation) findDissent(ctx context.Context, name string, kind uint16, ok func(*dns.Msg) bool) (server string, resp *dns.Msg, err error) {
	_, parent, _ := strings.Cut(name, ".")
	servers, err := p.serversFor(ctx, cmp.Or(parent, "."))
	for _, s := range servers {
		m, failed := s.query(ctx, name, kind)
		if failed == nil && !ok(m) {
			return strings.TrimSuffix(s.name, "."), m, nil
		}
		err = errors.Join(err, failed)
	}
	return "", nil, err
}
