package dns

import (
	"math/rand/v2"
	"strings"

	"github.com/miekg/dns"
)

// largest is how many bytes an answer by UDP may have: it then passes every network whole.
const largest = 1232

// Answer answers one message. An answer that must fit into a datagram says so if it lacks something, and is then asked for by TCP.
func (t *Table) Answer(q *dns.Msg, datagram bool) *dns.Msg {
	m := new(dns.Msg)
	m.SetReply(q)
	m.Compress = true
	size := dns.MinMsgSize
	if opt := q.IsEdns0(); opt != nil {
		m.SetEdns0(largest, opt.Do())
		size = max(size, min(int(opt.UDPSize()), largest))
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

// fill answers a question.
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
	case q.Qtype == dns.TypeANY: // RFC 8482
		m.Answer = []dns.RR{&dns.HINFO{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeHINFO, Class: dns.ClassINET, Ttl: stable}, Cpu: "RFC8482"}}
	default:
		m.Answer = records[q.Qtype].pick(q.Name)
	}
	if len(m.Answer) == 0 {
		soa := dns.Copy(z.soa)
		soa.Header().Name, soa.Header().Ttl = q.Name[len(q.Name)-len(z.apex):], negative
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

// zoneOf returns the zone that a name in lower case is in, or nil.
func (t *Table) zoneOf(name string) *zone {
	for off, end := 0, false; !end; off, end = dns.NextLabel(name, off) {
		if z := t.zones[name[off:]]; z != nil {
			return z
		}
	}
	return nil
}

// pick returns the records in random order, as many as one answer has, under the name that was asked for: resolvers compare its letters.
func (s set) pick(name string) []dns.RR {
	n := len(s.records)
	if s.most > 0 {
		n = min(n, s.most)
	}
	out := make([]dns.RR, n)
	for i, at := range rand.Perm(len(s.records))[:n] {
		out[i] = dns.Copy(s.records[at])
		out[i].Header().Name = name
	}
	return out
}

// fit leaves out what does not fit. What was not asked for can go without a word.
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
