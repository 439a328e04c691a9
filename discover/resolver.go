package discover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

const (
	queryTimeout      = 3 * time.Second // timeout of one query
	maxTargets        = 256             // maximum number of SRV targets whose addresses are looked up
	targetConcurrency = 8               // number of concurrent lookups of SRV targets
	maxAliases        = 8               // maximum number of follow-up queries for CNAME records
	udpSize           = 1232            // UDP payload size that avoids fragmentation (DNS Flag Day 2020)
)

// Resolver looks up the servers of pools in DNS.
type Resolver struct {
	Config string // path of resolv.conf, used for pools that do not set a name server

	port    string        // overrides the name servers' port in tests
	timeout time.Duration // overrides queryTimeout in tests
}

// Answer is the result of a pool's DNS lookup.
type Answer struct {
	Servers []Server      // sorted by address, without duplicates
	TTL     time.Duration // how long the result is valid
	Partial bool          // the list may be incomplete
	Remark  string        // why the list is incomplete or empty, or which SRV target has no address
}

// Server is one server found in DNS.
type Server struct {
	Addr   netip.AddrPort
	Weight int  // from 1 to [state.MaxWeight]
	Backup bool // another SRV record has a lower (more preferred) priority value
}

// noRecordsError reports that a lookup succeeded but returned no usable records.
type noRecordsError string

func (e noRecordsError) Error() string { return string(e) }

// isNoRecords reports whether err means that the name server definitively has no usable records.
func isNoRecords(err error) bool { return errors.As(err, new(noRecordsError)) }

// question is a DNS query with the name servers to try, in order.
type question struct {
	servers []string
	names   []string // fully qualified candidates; the first that has records is used
	timeout time.Duration
}

// Lookup returns the servers of a pool. It returns an error if there are none.
func (r Resolver) Lookup(ctx context.Context, d state.Discover) (Answer, error) {
	q, err := r.question(d)
	if err != nil {
		return Answer{}, err
	}
	var a Answer
	if d.SRV != "" {
		a, err = q.services(ctx)
	} else {
		a, err = q.hosts(ctx, uint16(d.Port))
	}
	switch {
	case err != nil || len(a.Servers) > 0:
	case a.Partial:
		err = errors.New(a.Remark)
	default:
		err = noRecordsError(cmp.Or(a.Remark, fmt.Sprintf("the records of %s name no server", d.Asked())))
	}
	slices.SortFunc(a.Servers, func(x, y Server) int {
		return cmp.Or(x.Addr.Compare(y.Addr), compareBackups(x, y), y.Weight-x.Weight)
	})
	a.Servers = slices.CompactFunc(a.Servers, func(x, y Server) bool { return x.Addr == y.Addr })
	return a, err
}

// compareBackups sorts backups last.
func compareBackups(x, y Server) int {
	switch {
	case x.Backup == y.Backup:
		return 0
	case y.Backup:
		return -1
	}
	return 1
}

// question returns the name servers and names to query for d. The host's search domains apply only to names without a
// dot, because some search domains resolve every name.
func (r Resolver) question(d state.Discover) (q question, err error) {
	q.names, q.timeout = []string{dns.Fqdn(d.Asked())}, cmp.Or(r.timeout, queryTimeout)
	if d.Server != "" {
		q.servers = []string{d.Server}
		return q, nil
	}
	conf, err := dns.ClientConfigFromFile(r.Config)
	if err != nil {
		return q, fmt.Errorf("this node does not know its name servers: %w; name one as server", err)
	}
	for _, s := range conf.Servers {
		q.servers = append(q.servers, net.JoinHostPort(s, cmp.Or(r.port, conf.Port)))
	}
	if len(q.servers) == 0 {
		return q, fmt.Errorf("%s names no name server; name one as server", r.Config)
	}
	if !strings.Contains(d.Asked(), ".") {
		q.names = conf.NameList(d.Asked())
	}
	return q, nil
}

// hosts returns a server with the given port for each address of the name.
func (q question) hosts(ctx context.Context, port uint16) (a Answer, err error) {
	addrs, ttl, partial, err := q.addresses(ctx)
	for _, ip := range addrs {
		a.Servers = append(a.Servers, Server{Addr: netip.AddrPortFrom(ip, port), Weight: 1})
	}
	if a.TTL = ttl; partial {
		a.markPartial(truncatedText)
	}
	return a, err
}

const truncatedText = "the name server truncated its response"

// markPartial records that the list of servers may be incomplete, and why.
func (a *Answer) markPartial(why string) { a.Partial, a.Remark = true, why }

// addresses returns the name's IPv4 addresses or, if there are none, its IPv6 addresses. Using both would list a
// dual-stack server twice.
func (q question) addresses(ctx context.Context) (addrs []netip.Addr, ttl time.Duration, partial bool, err error) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		var m *dns.Msg
		m, err = q.query(ctx, kind)
		if isNoRecords(err) {
			continue
		} else if err != nil {
			return nil, 0, false, err
		}
		for _, rr := range m.Answer {
			if ip := addressIn(rr); ip.IsValid() {
				addrs = append(addrs, ip)
			}
		}
		if len(addrs) > 0 {
			return addrs, ttlOf(m.Answer), m.Truncated, nil
		}
		err = noRecordsError(fmt.Sprintf("no server can have the addresses of %s", strings.TrimSuffix(q.names[0], ".")))
	}
	return nil, 0, false, err
}

// addressIn returns the address in an A or AAAA record. It returns the zero Addr for other records, and for
// unspecified, multicast and broadcast addresses.
func addressIn(rr dns.RR) netip.Addr {
	var ip net.IP
	switch rr := rr.(type) {
	case *dns.A:
		ip = rr.A
	case *dns.AAAA:
		ip = rr.AAAA
	}
	a, _ := netip.AddrFromSlice(ip)
	if a = a.Unmap(); a.IsUnspecified() || a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255}) {
		return netip.Addr{}
	}
	return a
}

func ttlOf(records []dns.RR) time.Duration {
	ttl := uint32(1<<32 - 1)
	for _, rr := range records {
		if rr.Header().Rrtype != dns.TypeOPT {
			ttl = min(ttl, rr.Header().Ttl)
		}
	}
	return time.Duration(ttl) * time.Second
}

// services looks up the SRV records, and the addresses of any targets that the response does not include.
func (q question) services(ctx context.Context) (a Answer, err error) {
	m, err := q.query(ctx, dns.TypeSRV)
	if err != nil {
		return a, err
	}
	known := map[string][]netip.Addr{}
	for _, rr := range m.Extra {
		if ip := addressIn(rr); ip.IsValid() {
			name := dns.CanonicalName(rr.Header().Name)
			known[name] = append(known[name], ip)
		}
	}
	var records []*dns.SRV
	var unknown []string
	for _, rr := range m.Answer {
		s, ok := rr.(*dns.SRV)
		if !ok || s.Target == "." || s.Port == 0 { // a target of "." means that the service is unavailable (RFC 2782)
			continue
		}
		records = append(records, s)
		if name := dns.CanonicalName(s.Target); known[name] == nil && !slices.Contains(unknown, name) {
			unknown = append(unknown, name)
		}
	}
	a.TTL = min(ttlOf(m.Answer), ttlOf(m.Extra))
	switch failed, stale := q.targets(ctx, unknown[:min(len(unknown), maxTargets)], known); {
	case failed != nil:
		a.markPartial(failed.Error())
	case m.Truncated:
		a.markPartial(truncatedText)
	case len(unknown) > maxTargets:
		a.markPartial(fmt.Sprintf("more than %d SRV targets came without their addresses", maxTargets))
	case stale != nil:
		a.Remark = "an SRV target has no address: " + stale.Error()
	}
	weights := weigh(records)
	for i, s := range records {
		addrs := known[dns.CanonicalName(s.Target)]
		if slices.ContainsFunc(addrs, netip.Addr.Is4) {
			addrs = slices.DeleteFunc(slices.Clone(addrs), netip.Addr.Is6)
		}
		for _, ip := range addrs {
			a.Servers = append(a.Servers, Server{Addr: netip.AddrPortFrom(ip, s.Port), Weight: weights[i].Weight, Backup: weights[i].Backup})
		}
	}
	return a, nil
}

// targets resolves the SRV target names and stores their addresses in known. failed is non-nil if a lookup failed or
// was incomplete. stale is non-nil if a target has no address records.
func (q question) targets(ctx context.Context, names []string, known map[string][]netip.Addr) (failed, stale error) {
	type found struct {
		name  string
		addrs []netip.Addr
		err   error
	}
	slots, results := make(chan struct{}, targetConcurrency), make(chan found, len(names))
	for _, name := range names {
		slots <- struct{}{}
		go func() {
			defer func() { <-slots }()
			var addrs []netip.Addr
			var partial bool
			var err error
			if p := contain.Call(func() { addrs, _, partial, err = question{q.servers, []string{name}, q.timeout}.addresses(ctx) }); p != nil {
				err = p
			}
			if err == nil && partial {
				err = fmt.Errorf("the addresses of %s are not all in one answer", name)
			}
			results <- found{name, addrs, err}
		}()
	}
	for range names {
		f := <-results
		known[f.name] = f.addrs
		first := &failed
		if isNoRecords(f.err) {
			first = &stale
		}
		if f.err != nil && (*first == nil || f.err.Error() < (*first).Error()) { // choose the error deterministically
			*first = f.err
		}
	}
	return failed, stale
}

// weigh converts SRV priorities and weights to backend weights and backup flags. It reduces the weights to their
// smallest ratio, because some name servers rescale all weights whenever a record is added or removed. Equal weights
// therefore always become 1.
func weigh(records []*dns.SRV) []Server {
	out := make([]Server, len(records))
	if len(records) == 0 {
		return out
	}
	first := slices.MinFunc(records, func(x, y *dns.SRV) int { return cmp.Compare(x.Priority, y.Priority) }).Priority
	for _, backup := range []bool{false, true} {
		divisor, most, idle := 0, 0, false
		for _, s := range records {
			if (s.Priority != first) == backup {
				divisor, most, idle = gcd(divisor, int(s.Weight)), max(most, int(s.Weight)), idle || s.Weight == 0
			}
		}
		factor := 1
		if idle && most > 0 { // RFC 2782: if other records have nonzero weights, weight 0 gets a very small share
			factor = 100
		}
		for i, s := range records {
			if (s.Priority != first) != backup {
				continue
			}
			w := 1
			if s.Weight > 0 {
				w = int(s.Weight) / divisor * factor
				if top := most / divisor * factor; top > state.MaxWeight {
					w = max(1, w*state.MaxWeight/top)
				}
			}
			out[i] = Server{Weight: w, Backup: backup}
		}
	}
	return out
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
