package dns

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// stable is the TTL of what changes with the members only: who serves the zone, and where.
const stable = 3600

// negative is for how many seconds resolvers may remember that something is not there.
const negative = 5

// maxServers is how many name servers a zone names: as many as fit into one answer with their addresses.
const maxServers = 13

// Cluster is what the answers are made of.
type Cluster struct {
	Zones  []Zone
	Nodes  []Node
	VIPs   []netip.Addr
	Serial uint32 // grows with each change
}

// Zone is a name that clients use, with all names below it.
type Zone struct {
	Name    string        // in lower case, without the dot at its end
	TTL     time.Duration // of the addresses
	Answers int           // addresses in one answer, at most
	VIPs    bool          // clients go to the virtual addresses rather than to the nodes; if there are none, to the nodes
}

// Node is where clients reach one node, and whether they should.
type Node struct {
	ID          string
	Addresses   []netip.Addr
	Usable      bool
	HTTP, HTTPS uint16 // ports; 0 = it has none
	DNS         bool   // it serves the zones
}

// Table holds all answers. It never changes.
type Table struct {
	zones    map[string]*zone // by name, with the dot at its end
	everyone bool
}

type zone struct {
	apex   string
	soa    dns.RR
	names  map[string]sets // those that exist; some have no records
	served bool            // by a node
}

type sets map[uint16]set

// set is the records of one type. Each answer has them in another order.
type set struct {
	records []dns.RR
	most    int // in one answer; 0 = all
}

// Everyone says that no node is usable, so that answers have all of them.
func (t *Table) Everyone() bool { return t.everyone }

// Compile makes the table of a cluster.
func Compile(c Cluster) *Table {
	c.Nodes = slices.SortedFunc(slices.Values(c.Nodes), func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n Node) bool { return len(n.Addresses) == 0 })
	t := &Table{zones: map[string]*zone{}, everyone: len(c.Nodes) > 0 && !slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Usable })}
	for _, z := range c.Zones {
		t.zones[z.Name+"."] = c.compile(z)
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
		out.addresses(n.ID+"."+apex, n.Addresses, stable, 0)
	}
	for i, n := range servers {
		if i == 0 {
			first = n.ID + "." + apex
		}
		out.add(apex, &dns.NS{Hdr: header(dns.TypeNS, stable), Ns: n.ID + "." + apex}, 0)
	}
	out.soa = &dns.SOA{
		Hdr: header(dns.TypeSOA, stable), Ns: first, Mbox: "hostmaster." + apex, Serial: c.Serial,
		Refresh: 3600, Retry: 600, Expire: 7 * 24 * 3600, Minttl: negative,
	}
	out.add(apex, out.soa, 0)

	ttl := told(z.TTL)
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

// targets lists the addresses of the usable nodes. If of one family none is usable, it has all of that family: an address that may not answer
// is better than none.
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

// filterOr returns the nodes that fit, or all if none does.
func filterOr(nodes []Node, fits func(Node) bool) []Node {
	if out := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !fits(n) }); len(out) > 0 {
		return out
	}
	return nodes
}

// told is the TTL that answers have, so that resolvers keep them no longer than a zone says. They count in whole seconds, and unbound keeps
// an answer for up to a second longer than it is told. 0 would have them ask for each client.
func told(ttl time.Duration) uint32 { return max(uint32(ttl/time.Second)-1, 1) }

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

// add puts a record under a name. The names between it and the zone's exist, too (RFC 8020).
func (z *zone) add(name string, r dns.RR, most int) {
	for at := name; z.names[at] == nil; _, at, _ = strings.Cut(at, ".") {
		z.names[at] = sets{}
	}
	s := z.names[name][r.Header().Rrtype]
	z.names[name][r.Header().Rrtype] = set{append(s.records, r), most}
}
