package dns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/miekg/dns"
)

const (
	propagationPause = time.Second
	queryTimeout     = 2 * time.Second
	resolvConf       = "/etc/resolv.conf"
)

// Propagation waits until TXT records have reached all authoritative name servers of their zones. It asks those servers
// directly, because a resolver would cache the absence of a record. It is not safe for concurrent use.
type Propagation struct {
	// Resolver is the host:port of the resolver that finds the name servers. The default is the system's resolvers.
	Resolver string
	// Primary, if set, is the server that accepted the records. It is asked for zones and their NS records instead of
	// the resolver.
	Primary *Updater

	port    string                  // lets tests override port 53 for the name servers
	servers map[string][]nameServer // cached by record name and by zone
}

// nameServer is an authoritative server of a zone.
type nameServer struct {
	name  string
	query queryFunc
}

// Await blocks until all name servers have the TXT values, which are keyed by record name. If ctx is done first, it
// returns an error that describes the first record it could not confirm.
func (p *Propagation) Await(ctx context.Context, texts map[string][]string) error {
	p.servers = map[string][]nameServer{}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		var cause error
		for {
			err := p.check(ctx, dns.Fqdn(name), texts[name], maxAliases)
			if err == nil {
				break
			}
			if end, ok := ctx.Deadline(); cause == nil || !ok || time.Now().Before(end) { // do not replace an informative error with the timeout of the last query
				cause = err
			}
			select {
			case <-time.After(propagationPause):
			case <-ctx.Done():
				return cause
			}
		}
	}
	return nil
}

// check returns nil if every name server has the TXT values at name, or has a CNAME to a name that has them. CNAMEs are
// not cached, because a wildcard CNAME matches name only until the TXT record arrives.
func (p *Propagation) check(ctx context.Context, name string, texts []string, aliases int) error {
	servers, err := p.serversFor(ctx, name)
	if err != nil {
		return fmt.Errorf("cannot find the name servers for %s: %w", name, err)
	}
	confirmed := "" // CNAME target already verified to have the TXT values
	for _, s := range servers {
		resp, err := s.query(ctx, name, dns.TypeTXT)
		if err != nil {
			return fmt.Errorf("cannot ask %s for %s: %w", s.name, name, err)
		}
		has, target := textsOf(resp, name), aliasOf(resp, name)
		switch {
		case target != "" && aliases > 0:
			if target == confirmed {
				continue
			}
			if err := p.check(ctx, target, texts, aliases-1); err != nil {
				return fmt.Errorf("%s has a CNAME for %s, and %w", s.name, name, err)
			}
			confirmed = target
		case slices.ContainsFunc(texts, func(t string) bool { return !slices.Contains(has, t) }):
			return fmt.Errorf("%s does not have the TXT record %s", s.name, name)
		}
	}
	return nil
}

// serversFor returns the name servers of the zone that contains name.
func (p *Propagation) serversFor(ctx context.Context, name string) ([]nameServer, error) {
	if servers, ok := p.servers[name]; ok {
		return servers, nil
	}
	source := nameServer{p.Resolver, p.resolve}
	if p.Primary != nil {
		source = nameServer{p.Primary.Server, p.Primary.query}
	}
	zone, _, err := findZone(ctx, source.query, name)
	if err != nil {
		return nil, err
	}
	if p.servers[zone] == nil {
		if p.servers[zone], err = p.zoneServers(ctx, source, zone); err != nil {
			delete(p.servers, zone)
			return nil, err
		}
	}
	p.servers[name] = p.servers[zone]
	return p.servers[zone], nil
}

// zoneServers asks source for the name servers of a zone. If the zone has no NS records, it returns source itself.
func (p *Propagation) zoneServers(ctx context.Context, source nameServer, zone string) ([]nameServer, error) {
	resp, err := source.query(ctx, zone, dns.TypeNS)
	if err != nil {
		return nil, err
	}
	sourceHost, _, _ := net.SplitHostPort(source.name) // empty for the system's resolvers
	var servers []nameServer
	for _, ns := range answersFor[*dns.NS](resp, zone) {
		hosts := hostsIn(slices.DeleteFunc(slices.Clone(resp.Extra), func(r dns.RR) bool { return r.Header().Name != ns.Ns }))
		if len(hosts) == 0 {
			if hosts, err = p.lookupHost(ctx, ns.Ns); err != nil {
				return nil, err
			}
		}
		if slices.Contains(hosts, sourceHost) { // this is the server that was just queried, so reuse its port and TSIG key
			servers = append(servers, nameServer{ns.Ns, source.query})
			continue
		}
		addrs := joinPort(hosts, cmp.Or(p.port, "53"))
		servers = append(servers, nameServer{ns.Ns, func(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
			return queryAny(ctx, addrs, name, kind, false)
		}})
	}
	if len(servers) == 0 {
		servers = append(servers, nameServer{cmp.Or(source.name, "the resolver"), source.query})
	}
	return servers, nil
}

// lookupHost returns the IPv4 and IPv6 addresses of a name server.
func (p *Propagation) lookupHost(ctx context.Context, name string) (hosts []string, err error) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		var resp *dns.Msg
		if resp, err = p.resolve(ctx, name, kind); err == nil {
			hosts = append(hosts, hostsIn(resp.Answer)...)
		}
	}
	if len(hosts) == 0 {
		return nil, cmp.Or(err, fmt.Errorf("%s has no address", name))
	}
	return hosts, nil
}

// resolve sends a recursive query to p.Resolver or, by default, to the system's resolvers. It is a queryFunc.
func (p *Propagation) resolve(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	if p.Resolver != "" {
		return queryAny(ctx, []string{p.Resolver}, name, kind, true)
	}
	conf, err := dns.ClientConfigFromFile(resolvConf)
	if err != nil {
		return nil, err
	}
	return queryAny(ctx, joinPort(conf.Servers, conf.Port), name, kind, true)
}

// queryAny returns the first usable response from addrs. It moves the address that responded to the front of addrs, so
// that an unreachable address delays only one query.
func queryAny(ctx context.Context, addrs []string, name string, kind uint16, recursive bool) (*dns.Msg, error) {
	m := new(dns.Msg)
	m.SetQuestion(name, kind)
	m.RecursionDesired = recursive
	last := errors.New("no name server is configured")
	for i, addr := range addrs {
		c := dns.Client{Timeout: queryTimeout}
		resp, _, err := c.ExchangeContext(ctx, m, addr)
		if resp != nil && resp.Truncated {
			c.Net = "tcp"
			resp, _, err = c.ExchangeContext(ctx, m, addr)
		}
		switch {
		case err != nil:
			last = err
		case resp.Rcode != dns.RcodeSuccess && resp.Rcode != dns.RcodeNameError:
			last = fmt.Errorf("%s returned %s for %s", addr, dns.RcodeToString[resp.Rcode], name)
		default:
			addrs[0], addrs[i] = addrs[i], addrs[0]
			return resp, nil
		}
	}
	return nil, last
}

// hostsIn returns the addresses in the A and AAAA records.
func hostsIn(records []dns.RR) (hosts []string) {
	for _, r := range records {
		if a := addressOf(r); a.IsValid() {
			hosts = append(hosts, a.Unmap().String())
		}
	}
	return hosts
}

func joinPort(hosts []string, port string) (addrs []string) {
	for _, h := range hosts {
		addrs = append(addrs, net.JoinHostPort(h, port))
	}
	return addrs
}
