package dns

import (
	"math/rand/v2"
	"strings"

	"github.com/miekg/dns"
)

// maxUDPSize is the maximum size of a UDP response in bytes. It avoids IP fragmentation on nearly all networks.
const maxUDPSize = 1232

// Answer returns the response to a query. If datagram is set, the response is truncated to fit in a UDP packet, and the
// client retries over TCP.
func (t *Table) Answer(q *dns.Msg, datagram bool) *dns.Msg {
	m := new(dns.Msg)
	m.SetReply(q)
	m.Compress = true
	size := dns.MinMsgSize
	if opt := q.IsEdns0(); opt != nil {
		m.SetEdns0(maxUDPSize, opt.Do())
		size = max(size, min(int(opt.UDPSize()), maxUDPSize))
		if opt.Version() != 0 {
			m.Rcode = dns.RcodeBadVers
			return m
		}
	}
	switch {
	case q.Opcode != dns.OpcodeQuery:
		m.Rcode = dns.RcodeNotImplemented
	case len(q.Question) != 1:
		m.Rcode = dns.RcodeFormatError
	default:
		t.fill(m, q.Question[0])
	}
	if datagram {
		fit(m, size)
	}
	return m
}

// fill adds the records and response code for one question to m.
func (t *Table) fill(m *dns.Msg, q dns.Question) {
	name := strings.ToLower(q.Name)
	z := t.zoneOf(name)
	if z == nil || q.Qclass != dns.ClassINET || q.Qtype == dns.TypeAXFR || q.Qtype == dns.TypeIXFR {
		m.Rcode = dns.RcodeRefused
		return
	}
	m.Authoritative = true
	records, exists := z.names[name]
	switch {
	case !exists:
		m.Rcode = dns.RcodeNameError
	case q.Qtype == dns.TypeANY: // minimal response to ANY queries (RFC 8482)
		m.Answer = []dns.RR{&dns.HINFO{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeHINFO, Class: dns.ClassINET, Ttl: stableTTL}, Cpu: "RFC8482"}}
	default:
		m.Answer = records[q.Qtype].pick(q.Name)
	}
	if len(m.Answer) == 0 && t.stale && (!exists || q.Qtype == dns.TypeTXT) && strings.Contains(name, challengeLabel) {
		m.Rcode, m.Authoritative = dns.RcodeServerFailure, false // makes the resolver ask another node
		return
	}
	if len(m.Answer) == 0 {
		soa := dns.Copy(z.soa)
		soa.Header().Name, soa.Header().Ttl = q.Name[len(q.Name)-len(z.apex):], negativeTTL
		m.Ns = []dns.RR{soa}
		return
	}
	for _, r := range m.Answer {
		target := ""
		switch r := r.(type) {
		case *dns.NS:
			target = r.Ns
		case *dns.SRV:
			target = r.Target
		}
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			m.Extra = append(m.Extra, z.names[target][kind].pick(target)...)
		}
	}
}

// zoneOf returns the zone that contains name, or nil. name must be in lower case.
func (t *Table) zoneOf(name string) *zone {
	for off, end := 0, false; !end; off, end = dns.NextLabel(name, off) {
		if z := t.zones[name[off:]]; z != nil {
			return z
		}
	}
	return nil
}

// pick returns up to maxRecords records in random order. They use name exactly as it was queried, because resolvers may
// randomize and check its case.
func (s set) pick(name string) []dns.RR {
	n := len(s.records)
	if s.maxRecords > 0 {
		n = min(n, s.maxRecords)
	}
	out := make([]dns.RR, n)
	for i, at := range rand.Perm(len(s.records))[:n] {
		out[i] = dns.Copy(s.records[at])
		out[i].Header().Name = name
	}
	return out
}

// fit shrinks m to size bytes. It drops the additional section first, which does not require the TC flag.
func fit(m *dns.Msg, size int) {
	if m.Len() <= size {
		return
	}
	opt := m.IsEdns0()
	m.Extra = nil
	if opt != nil {
		m.Extra = []dns.RR{opt}
	}
	m.Truncate(size)
	m.Compress = true
}
