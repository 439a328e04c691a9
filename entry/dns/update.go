package dns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// Errors of Update.Send.
var (
	// ErrBehind says that the name server has newer addresses than this node knows: another one leads by now.
	ErrBehind = errors.New("the name server has newer addresses, which another node has written")
	// ErrForeign says that the addresses are not this cluster's to change.
	ErrForeign = errors.New("the name belongs to somebody else")
)

// updateTimeout bounds one question to the name server.
const updateTimeout = 5 * time.Second

// Updater is another name server that takes signed updates.
type Updater struct {
	Server, Key, Algorithm string
	Secret                 string // in base64

	port string // of the zone's other name servers; "" = 53. For tests
}

// Update is what another name server should have for a zone. The addresses come with a mark, a TXT record at _lbnode below the name, that says
// which cluster has written them and as of which index. The name server checks the mark and replaces all in one step, so that a node which
// believes that it still leads changes nothing.
type Update struct {
	Updater

	Name      string // without the dot at its end
	TTL       time.Duration
	Addresses []netip.Addr
	Cluster   string
	Former    []string // ids that the cluster had before
	Index     uint64   // of the last change that the addresses come from
}

// Send has the name server take the addresses, if it does not have them already.
func (u Update) Send(ctx context.Context) error {
	has, err := u.read(ctx)
	if err != nil {
		return err
	}
	cluster, index := "", uint64(0)
	if has.mark != "" {
		if _, err := fmt.Sscanf(has.mark, markFormat, &cluster, &index); err != nil {
			return fmt.Errorf("%w: the TXT record %s is %q; delete it, and the addresses of %s, to let this cluster write them", ErrForeign, u.markName(), has.mark, u.Name)
		}
	}
	switch {
	case cluster == u.Cluster && index > u.Index:
		return ErrBehind
	case cluster == u.Cluster && has.same(u):
		return nil
	case cluster != "" && cluster != u.Cluster && !slices.Contains(u.Former, cluster):
		return fmt.Errorf("%w: cluster %s has written it, this is %s; delete the TXT record %s and the addresses of %s to let this one write them", ErrForeign, cluster, u.Cluster, u.markName(), u.Name)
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
	answer, err := u.ask(ctx, m)
	if err != nil {
		return err
	}
	switch answer.Rcode {
	case dns.RcodeSuccess:
		return nil
	case dns.RcodeYXRrset:
		return fmt.Errorf("%w: %s has records that lbnode did not write; delete them first", ErrForeign, u.Name)
	case dns.RcodeNXRrset:
		return ErrBehind
	}
	return fmt.Errorf("%s refuses the update of %s: %s; is the key %q allowed to change it?", u.Server, u.Name, dns.RcodeToString[answer.Rcode], u.Key)
}

// markFormat is the text of the mark.
const markFormat = "lbnode cluster=%s index=%d"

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
	z.addresses(name, u.Addresses, told(u.TTL), 0)
	out := slices.Concat(z.names[name][dns.TypeA].records, z.names[name][dns.TypeAAAA].records)
	for _, r := range out {
		r.Header().Name = name
	}
	return out
}

// found is what the name server has.
type found struct {
	zone    string // that the name is in
	mark    string // "" = none
	records []dns.RR
}

func (f found) same(u Update) bool {
	want := u.records()
	has := func(list []dns.RR) func(dns.RR) bool {
		return func(r dns.RR) bool {
			return slices.ContainsFunc(list, func(o dns.RR) bool { return dns.IsDuplicate(r, o) && r.Header().Ttl == o.Header().Ttl })
		}
	}
	return len(want) == len(f.records) && !slices.ContainsFunc(want, func(r dns.RR) bool { return !has(f.records)(r) })
}

func (u Update) read(ctx context.Context) (f found, err error) {
	for _, q := range []struct {
		name string
		kind uint16
	}{{u.Name, dns.TypeSOA}, {u.markName(), dns.TypeTXT}, {u.Name, dns.TypeA}, {u.Name, dns.TypeAAAA}} {
		m := new(dns.Msg)
		m.SetQuestion(q.name+".", q.kind)
		answer, err := u.ask(ctx, m)
		if err != nil {
			return f, err
		}
		if answer.Rcode == dns.RcodeServerFailure {
			return f, fmt.Errorf("%s has trouble with %s (SERVFAIL): it may still load the zone, or have failed to: its log says", u.Server, u.Name)
		}
		if answer.Rcode != dns.RcodeSuccess && answer.Rcode != dns.RcodeNameError || !answer.Authoritative {
			return f, fmt.Errorf("%s does not answer for %s (%s): name the primary server of the zone above", u.Server, u.Name, dns.RcodeToString[answer.Rcode])
		}
		for _, r := range slices.Concat(answer.Answer, answer.Ns) {
			switch r := r.(type) {
			case *dns.SOA:
				f.zone = r.Hdr.Name
			case *dns.TXT:
				f.mark = strings.Join(r.Txt, "")
			case *dns.A, *dns.AAAA:
				f.records = append(f.records, r)
			}
		}
	}
	if f.zone == "" {
		return f, fmt.Errorf("%s does not say which zone %s is in", u.Server, u.Name)
	}
	return f, nil
}

// ask sends a signed message by TCP. Answers that matter are signed, too.
func (u Updater) ask(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	key := u.Key + "."
	m.SetTsig(key, u.Algorithm+".", 300, time.Now().Unix())
	c := dns.Client{Net: "tcp", Timeout: updateTimeout, TsigSecret: map[string]string{key: u.Secret}}
	answer, _, err := c.ExchangeContext(ctx, m, u.Server)
	if answer == nil {
		return nil, fmt.Errorf("ask the name server %s: %w", u.Server, err)
	}
	signed := answer.IsTsig()
	if signed != nil && signed.Error != 0 || answer.Rcode == dns.RcodeNotAuth {
		why := map[uint16]string{
			dns.RcodeBadKey: "it does not know the key", dns.RcodeBadSig: "the secret or the algorithm is another one",
			dns.RcodeBadTime: "its clock and that of this node differ by more than five minutes",
		}
		code := uint16(0)
		if signed != nil {
			code = signed.Error
		}
		if text := why[code]; text != "" {
			return nil, fmt.Errorf("%s refuses the key %q: %s", u.Server, u.Key, text)
		}
		return nil, fmt.Errorf("%s refuses the key %q, or is not the primary server of the zone", u.Server, u.Key)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("ask the name server %s: %w", u.Server, err)
	case signed == nil:
		return nil, fmt.Errorf("the answer of %s is not signed (%s)", u.Server, dns.RcodeToString[answer.Rcode])
	}
	return answer, nil
}
