package dns

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// stableTTL is the TTL in seconds of records that change only with the cluster's membership, such as NS records and
// node addresses.
const stableTTL = 3600

// negativeTTL is how many seconds resolvers may cache a negative response.
const negativeTTL = 5

// maxServers limits a zone's NS records, so that they fit in one response together with their addresses.
const maxServers = 13

// Cluster holds the data from which the DNS records are generated.
type Cluster struct {
	Zones  []Zone
	Nodes  []Node
	VIPs   []netip.Addr
	Serial uint32 // SOA serial number; increases with each change

	Challenges []Challenge
}

// Zone is a DNS zone that the cluster serves.
type Zone struct {
	Name    string        // in lower case, without a trailing dot
	TTL     time.Duration // TTL of the zone's address records
	Answers int           // maximum number of addresses in one response
	VIPs    bool          // resolve to the virtual IPs instead of the nodes, if there are any
}

// Node describes where clients can reach a node and whether it can take traffic.
type Node struct {
	ID          string
	Addresses   []netip.Addr
	Usable      bool
	HTTP, HTTPS uint16 // ports, or 0 if the node has no such listener
	DNS         bool   // the node runs a name server
}

// Table holds the records of all zones. It is immutable.
type Table struct {
	zones      map[string]*zone // by zone name, with a trailing dot
	noneUsable bool
	stale      bool // this node has no leader, so it may lack the latest challenges
}

type zone struct {
	apex   string
	soa    dns.RR
	names  map[string]sets // all existing names, including empty non-terminals
	served bool            // at least one node runs a name server
}

type sets map[uint16]set

// set holds the records of one name and type. They are shuffled for each response.
type set struct {
	records    []dns.RR
	maxRecords int // limit per response; 0 means no limit
}

// NoUsableNode reports whether no node is usable, in which case responses fall back to listing all nodes.
func (t *Table) NoUsableNode() bool { return t.noneUsable }

// Compile builds the Table for a cluster.
func Compile(c Cluster) *Table {
	c.Nodes = slices.SortedFunc(slices.Values(c.Nodes), func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n Node) bool { return len(n.Addresses) == 0 })
	t := &Table{zones: map[string]*zone{}, noneUsable: len(c.Nodes) > 0 && !slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Usable })}
	for _, z := range c.Zones {
		t.zones[z.Name+"."] = c.compile(z)
	}
	for _, challenge := range c.Challenges {
		t.addChallenge(challenge)
	}
	return t
}

func (c Cluster) compile(z Zone) *zone {
	apex := z.Name + "."
	out := &zone{apex: apex, names: map[string]sets{apex: {}}, served: slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.DNS })}
	servers := filterOr(c.Nodes, func(n Node) bool { return n.DNS })
	servers = servers[:min(len(servers), maxServers)]
	first := apex
	for _, n := range c.Nodes {
		out.addresses(n.ID+"."+apex, n.Addresses, stableTTL, 0)
	}
	for i, n := range servers {
		if i == 0 {
			first = n.ID + "." + apex
		}
		out.add(apex, &dns.NS{Hdr: header(dns.TypeNS, stableTTL), Ns: n.ID + "." + apex}, 0)
	}
	out.soa = &dns.SOA{
		Hdr: header(dns.TypeSOA, stableTTL), Ns: first, Mbox: "hostmaster." + apex, Serial: c.Serial,
		Refresh: 3600, Retry: 600, Expire: 7 * 24 * 3600, Minttl: negativeTTL,
	}
	out.add(apex, out.soa, 0)

	ttl := responseTTL(z.TTL)
	if z.VIPs && len(c.VIPs) > 0 {
		out.addresses(apex, c.VIPs, ttl, z.Answers)
	} else {
		out.addresses(apex, c.targets(), ttl, z.Answers)
	}
	for _, s := range []struct {
		name string
		port func(Node) uint16
	}{{"_http._tcp.", func(n Node) uint16 { return n.HTTP }}, {"_https._tcp.", func(n Node) uint16 { return n.HTTPS }}} {
		serving := slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return s.port(n) == 0 })
		for _, n := range filterOr(serving, func(n Node) bool { return n.Usable }) {
			srv := &dns.SRV{Hdr: header(dns.TypeSRV, ttl), Weight: 1, Port: s.port(n), Target: n.ID + "." + apex}
			if z.VIPs && len(c.VIPs) > 0 {
				srv.Target = apex
			}
			if !slices.ContainsFunc(out.names[s.name+apex][dns.TypeSRV].records, func(r dns.RR) bool { return dns.IsDuplicate(r, srv) }) {
				out.add(s.name+apex, srv, z.Answers)
			}
		}
	}
	return out
}

// targets returns the addresses of the usable nodes. If an address family has no usable node, it returns all addresses
// of that family, because an address that may be down is better than none.
func (c Cluster) targets() []netip.Addr {
	var out []netip.Addr
	for _, family := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		reached := slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return !slices.ContainsFunc(n.Addresses, family) })
		for _, n := range filterOr(reached, func(n Node) bool { return n.Usable }) {
			for _, a := range n.Addresses {
				if family(a) {
					out = append(out, a)
				}
			}
		}
	}
	return out
}

// filterOr returns the nodes for which fits returns true, or all nodes if none match.
func filterOr(nodes []Node, fits func(Node) bool) []Node {
	if out := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !fits(n) }); len(out) > 0 {
		return out
	}
	return nodes
}

// responseTTL returns the TTL to send so that resolvers cache a record for no longer than ttl. It subtracts one second,
// because Unbound keeps records up to a second past their TTL. The minimum is 1, because 0 would disable caching.
func responseTTL(ttl time.Duration) uint32 { return max(uint32(ttl/time.Second)-1, 1) }

func header(kind uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

func (z *zone) addresses(name string, addrs []netip.Addr, ttl uint32, most int) {
	for _, a := range addrs {
		if a.Is4() {
			z.add(name, &dns.A{Hdr: header(dns.TypeA, ttl), A: a.AsSlice()}, most)
		} else {
			z.add(name, &dns.AAAA{Hdr: header(dns.TypeAAAA, ttl), AAAA: a.AsSlice()}, most)
		}
	}
}

// add adds a record to a name. It also creates the empty non-terminals between the name and the apex (RFC 8020).
func (z *zone) add(name string, r dns.RR, most int) {
	for at := name; z.names[at] == nil; _, at, _ = strings.Cut(at, ".") {
		z.names[at] = sets{}
	}
	s := z.names[name][r.Header().Rrtype]
	z.names[name][r.Header().Rrtype] = set{append(s.records, r), most}
}
