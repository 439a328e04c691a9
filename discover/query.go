package discover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/miekg/dns"
)

// query tries each candidate name in order and returns the first response with records of the given type. It tries the
// next name server after a failure, but not after a negative response.
func (q question) query(ctx context.Context, kind uint16) (answer *dns.Msg, err error) {
	for _, name := range q.names {
		answer, err = q.queryAliases(ctx, name, kind)
		if !isNoRecords(err) {
			break
		}
	}
	return answer, err
}

// queryAliases is like queryName, but follows CNAME records that arrive without the records of their target (RFC 1034
// §5.3.3). The response includes the CNAME records, whose TTL also counts.
func (q question) queryAliases(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	var aliases []dns.RR
	asked := name
	for range maxAliases + 1 {
		m, err := q.queryName(ctx, asked, kind)
		if err == nil {
			m.Answer = append(m.Answer, aliases...)
			return m, nil
		}
		target := ""
		if isNoRecords(err) && m.Rcode == dns.RcodeSuccess {
			target = aliasTarget(m.Answer, asked)
		}
		switch {
		case target != "":
			aliases, asked = append(aliases, m.Answer...), target
		case asked != name:
			return nil, fmt.Errorf("%s is an alias: %w", strings.TrimSuffix(name, "."), err)
		default:
			return nil, err
		}
	}
	return nil, fmt.Errorf("the CNAME records of %s form a loop or a chain longer than %d", strings.TrimSuffix(name, "."), maxAliases)
}

// aliasTarget returns the end of the CNAME chain that starts at name, or "" if name is not an alias.
func aliasTarget(records []dns.RR, name string) (target string) {
	for _, rr := range records {
		if c, ok := rr.(*dns.CNAME); ok && strings.EqualFold(c.Hdr.Name, cmp.Or(target, name)) {
			target = c.Target
		}
	}
	return target
}

func hasType(records []dns.RR, kind uint16) bool {
	return slices.ContainsFunc(records, func(rr dns.RR) bool { return rr.Header().Rrtype == kind })
}

func (q question) queryName(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	var first error
	for _, server := range q.servers {
		m := new(dns.Msg)
		m.SetQuestion(name, kind)
		m.SetEdns0(udpSize, false)
		answer, err := q.exchange(ctx, m, server)
		if err == nil {
			err = responseError(answer, server, name, kind)
		}
		if err == nil || isNoRecords(err) || ctx.Err() != nil {
			return answer, err
		}
		if first == nil {
			first = err
		}
	}
	return nil, first
}

// responseError returns an error if m has no usable records, including the name server's own explanation.
func responseError(m *dns.Msg, server, name string, kind uint16) error {
	said := ""
	if opt := m.IsEdns0(); opt != nil {
		for _, o := range opt.Option {
			if e, ok := o.(*dns.EDNS0_EDE); ok { // Extended DNS Errors, RFC 8914
				said += fmt.Sprintf(" (%s)", strings.Trim(dns.ExtendedErrorCodeToString[e.InfoCode]+": "+sanitize(e.ExtraText), ": "))
			}
		}
	}
	name = strings.TrimSuffix(name, ".")
	code := cmp.Or(dns.RcodeToString[m.Rcode], fmt.Sprint("error ", m.Rcode))
	switch {
	case m.Rcode == dns.RcodeNameError:
		return noRecordsError(fmt.Sprintf("%s says %s for %s%s", server, code, name, said))
	case m.Rcode != dns.RcodeSuccess:
		return fmt.Errorf("%s says %s for %s%s", server, code, name, said)
	case hasType(m.Answer, kind):
		return nil
	case m.Truncated:
		return fmt.Errorf("%s truncated its response for %s", server, name)
	case len(m.Answer) == 0 && !m.Authoritative && hasType(m.Ns, dns.TypeNS) && !hasType(m.Ns, dns.TypeSOA): // a referral rather than a negative response (RFC 2308 §2.2)
		return fmt.Errorf("%s refers to other name servers for %s; use a recursive resolver", server, name)
	case kind == dns.TypeAAAA: // AAAA is queried only after the A query found no records
		return noRecordsError(fmt.Sprintf("%s has no A or AAAA records for %s%s", server, name, said))
	}
	return noRecordsError(fmt.Sprintf("%s has no %s records for %s%s", server, dns.TypeToString[kind], name, said))
}

// sanitize removes control characters and invalid UTF-8 from a name server's text, and truncates it to 200 bytes.
func sanitize(s string) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	return s[:min(len(s), 200)]
}

// exchange sends a query over TCP, because many name servers drop records that do not fit in a UDP packet, sometimes
// without setting the truncation flag. It falls back to UDP if the connection fails.
func (q question) exchange(ctx context.Context, m *dns.Msg, server string) (*dns.Msg, error) {
	var err error
	for _, network := range []string{"tcp", "udp"} {
		c := dns.Client{Net: network, Timeout: q.timeout}
		var conn *dns.Conn
		if conn, err = c.DialContext(ctx, server); err != nil {
			continue
		}
		stop := context.AfterFunc(ctx, func() { conn.Close() })
		var answer *dns.Msg
		answer, _, err = c.ExchangeWithConnContext(ctx, m, conn)
		stop()
		conn.Close()
		if err == nil {
			return answer, nil
		}
		break
	}
	return nil, fmt.Errorf("%s %s", server, describeError(err))
}

// describeError returns a stable description of err. The errors of package net include the local port, which changes on
// every attempt.
func describeError(err error) string {
	var code syscall.Errno
	var op *net.OpError
	var timeout net.Error
	switch {
	case errors.Is(err, net.ErrClosed), errors.As(err, &timeout) && timeout.Timeout(): // the connection is closed (ErrClosed) when the whole lookup times out
		return "does not answer"
	case errors.As(err, &code):
		return "cannot be reached: " + code.Error()
	case errors.As(err, &op):
		err = op.Err
	}
	return "does not answer: " + err.Error()
}
