package dns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"
)

// Errors returned by Update.Send.
var (
	// ErrBehind means that the name server has newer addresses than this node, so another node has become the leader.
	ErrBehind = errors.New("the name server has newer addresses from another node")
	// ErrForeign means that the name's records were not written by this cluster.
	ErrForeign = errors.New("the name is not managed by this cluster")
)

// updateTimeout is the timeout for one request to the name server.
const updateTimeout = 5 * time.Second

// Updater sends TSIG-signed dynamic updates (RFC 2136) to an external name server.
type Updater struct {
	Server, Key, Algorithm string
	Secret                 string // base64-encoded TSIG secret
}

// Update holds the addresses to publish for a zone on an external name server. They are written together with a marker:
// a TXT record at _lbnode.NAME with the cluster ID and log index. The name server checks the marker and replaces the
// records atomically, so a deposed leader cannot overwrite newer addresses.
type Update struct {
	Updater

	Name      string // without a trailing dot
	TTL       time.Duration
	Addresses []netip.Addr
	Cluster   string
	Former    []string // previous IDs of this cluster
	Index     uint64   // log index of the last change that affects the addresses
}

// Send updates the addresses on the name server, unless they are already up to date.
func (u Update) Send(ctx context.Context) error {
	has, err := u.read(ctx)
	if err != nil {
		return err
	}
	cluster, index, _ := parseMark(has.mark)
	switch {
	case cluster == u.Cluster && index > u.Index:
		return ErrBehind
	case cluster == u.Cluster && has.same(u):
		return nil
	case cluster != "" && cluster != u.Cluster && !slices.Contains(u.Former, cluster):
		return fmt.Errorf("%w: it was written by cluster %s, but this is cluster %s; delete the TXT record %s and the addresses of %s so that this cluster can write them", ErrForeign, cluster, u.Cluster, u.markName(), u.Name)
	}
	m := new(dns.Msg)
	m.SetUpdate(has.zone)
	name := dns.RR_Header{Name: u.Name + ".", Class: dns.ClassINET}
	sets := []dns.RR{&dns.A{Hdr: withType(name, dns.TypeA)}, &dns.AAAA{Hdr: withType(name, dns.TypeAAAA)}}
	if has.mark == "" {
		m.RRsetNotUsed(append([]dns.RR{u.markRecord(""), &dns.CNAME{Hdr: withType(name, dns.TypeCNAME)}}, sets...))
	} else {
		m.Used([]dns.RR{u.markRecord(has.mark)})
	}
	m.RemoveRRset(append([]dns.RR{u.markRecord("")}, sets...))
	m.Insert(append(u.records(), u.markRecord(fmt.Sprintf(markFormat, u.Cluster, u.Index))))
	answer, err := u.exchange(ctx, m)
	if err != nil {
		return err
	}
	switch answer.Rcode {
	case dns.RcodeSuccess:
		return nil
	case dns.RcodeYXRrset:
		return fmt.Errorf("%w: %s or %s has records that lbnode did not write; delete them first", ErrForeign, u.Name, u.markName())
	case dns.RcodeNXRrset:
		return ErrBehind
	}
	return u.rejected(u.Name, answer.Rcode)
}

// rejected returns the error for an update of name that failed with rcode.
func (u Updater) rejected(name string, rcode int) error {
	return fmt.Errorf("%s rejected the update of %s: %s; check that the key %q is allowed to change it", u.Server, name, dns.RcodeToString[rcode], u.Key)
}

// markFormat is the format of the TXT record that identifies the cluster and log index of the last dynamic DNS update.
const markFormat = "lbnode cluster=%s index=%d"

// parseMark parses a marker TXT record. ok is false if text is not in the marker format.
func parseMark(text string) (cluster string, index uint64, ok bool) {
	_, err := fmt.Sscanf(text, markFormat, &cluster, &index)
	return cluster, index, err == nil
}

func (u Update) markName() string { return "_lbnode." + u.Name }

func (u Update) markRecord(text string) dns.RR {
	r := &dns.TXT{Hdr: dns.RR_Header{Name: u.markName() + ".", Rrtype: dns.TypeTXT, Class: dns.ClassINET}}
	if text != "" {
		r.Txt = []string{text}
	}
	return r
}

func withType(h dns.RR_Header, kind uint16) dns.RR_Header {
	h.Rrtype = kind
	return h
}

func (u Update) records() []dns.RR {
	z := &zone{names: map[string]sets{}}
	name := u.Name + "."
	z.names[name] = sets{}
	z.addresses(name, u.Addresses, responseTTL(u.TTL), 0)
	out := slices.Concat(z.names[name][dns.TypeA].records, z.names[name][dns.TypeAAAA].records)
	for _, r := range out {
		r.Header().Name = name
	}
	return out
}

// serverRecords holds the records that the name server currently has for a name.
type serverRecords struct {
	zone    string // the zone that contains the name
	mark    string // text of the TXT record with the cluster ID and log index, or "" if there is none
	records []dns.RR
}

func (f serverRecords) same(u Update) bool {
	want := u.records()
	has := func(list []dns.RR) func(dns.RR) bool {
		return func(r dns.RR) bool {
			return slices.ContainsFunc(list, func(o dns.RR) bool { return dns.IsDuplicate(r, o) && r.Header().Ttl == o.Header().Ttl })
		}
	}
	return len(want) == len(f.records) && !slices.ContainsFunc(want, func(r dns.RR) bool { return !has(f.records)(r) })
}

// read queries the name server for the current marker and address records. If there is no marker, the addresses may
// have been synthesized from a wildcard (RFC 4592). In that case the update's prerequisites, which ignore wildcards,
// determine whether the name is unused.
func (u Update) read(ctx context.Context) (f serverRecords, err error) {
	name, markName := u.Name+".", u.markName()+"."
	if f.zone, _, err = findZone(ctx, u.query, name); err != nil {
		return f, err
	}
	resp, err := u.query(ctx, markName, dns.TypeTXT)
	if err != nil {
		return f, err
	}
	for _, text := range textsOf(resp, markName) {
		if _, _, ok := parseMark(text); ok {
			f.mark = text
		}
	}
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		if resp, err = u.query(ctx, name, kind); err != nil {
			return f, err
		}
		for _, r := range answersFor[dns.RR](resp, name) {
			if r.Header().Rrtype == kind {
				f.records = append(f.records, r)
			}
		}
	}
	return f, nil
}

// query sends a query to the primary name server and accepts only an authoritative response. It is a queryFunc.
func (u Updater) query(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	m := new(dns.Msg)
	m.SetQuestion(name, kind)
	m.RecursionDesired = false
	resp, err := u.exchange(ctx, m)
	switch {
	case err != nil:
		return nil, err
	case resp.Authoritative && aliasOf(resp, name) != "": // ignore the response code, which refers to the CNAME's target
	case resp.Rcode == dns.RcodeServerFailure:
		return nil, fmt.Errorf("%s returned SERVFAIL for %s: the zone is still loading or failed to load; check that server's log", u.Server, name)
	case resp.Rcode != dns.RcodeSuccess && resp.Rcode != dns.RcodeNameError || !resp.Authoritative:
		return nil, fmt.Errorf("%s is not authoritative for %s (%s); specify the primary server of the zone that contains it", u.Server, name, dns.RcodeToString[resp.Rcode])
	}
	return resp, nil
}

// exchange sends a TSIG-signed message over TCP and verifies the signature of the response.
func (u Updater) exchange(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	key := u.Key + "."
	m.SetTsig(key, u.Algorithm+".", 300, time.Now().Unix())
	c := dns.Client{Net: "tcp", Timeout: updateTimeout, TsigSecret: map[string]string{key: u.Secret}}
	answer, _, err := c.ExchangeContext(ctx, m, u.Server)
	if answer == nil {
		return nil, fmt.Errorf("cannot reach the name server %s: %w", u.Server, err)
	}
	signed := answer.IsTsig()
	if signed != nil && signed.Error != 0 || answer.Rcode == dns.RcodeNotAuth {
		why := map[uint16]string{
			dns.RcodeBadKey: "it does not know the key", dns.RcodeBadSig: "the secret or the algorithm is wrong",
			dns.RcodeBadTime: "its clock differs from this node's by more than five minutes",
		}
		code := uint16(0)
		if signed != nil {
			code = signed.Error
		}
		if text := why[code]; text != "" {
			return nil, fmt.Errorf("%s rejected the key %q: %s", u.Server, u.Key, text)
		}
		return nil, fmt.Errorf("%s rejected the key %q, or is not the primary server of the zone", u.Server, u.Key)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot reach the name server %s: %w", u.Server, err)
	case signed == nil:
		return nil, fmt.Errorf("the response of %s is not signed (%s)", u.Server, dns.RcodeToString[answer.Rcode])
	}
	return answer, nil
}
