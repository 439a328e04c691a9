package dns

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/state"
)

// ClusterOf extracts the data for the DNS records from a view.
func ClusterOf(v *state.View) Cluster {
	c := Cluster{Serial: uint32(max(v.ConfigGen, v.StateGen)), Challenges: challengesOf(v)}
	for z := range v.Zones() {
		c.Zones = append(c.Zones, Zone{Name: z.ID, TTL: time.Duration(z.TTL), Answers: z.Answers, VIPs: z.Point == state.PointVIPs})
	}
	var unheld []netip.Addr
	for vip := range v.VIPs() {
		if vip.Holder == "" && vip.Mode != state.VIPAnycast {
			unheld = append(unheld, vip.IP())
			continue
		}
		c.VIPs = append(c.VIPs, vip.IP())
	}
	if len(c.VIPs) == 0 { // no virtual IP is available, so return addresses that may be down rather than none
		c.VIPs = unheld
	}
	for _, n := range v.Nodes() {
		c.Nodes = append(c.Nodes, NodeOf(n))
	}
	return c
}

// NodeOf converts a node in the replicated state to a Node.
func NodeOf(n state.Node) Node {
	out := Node{ID: n.ID, Usable: n.Usable, HTTP: n.HTTP, HTTPS: n.HTTPS, DNS: n.DNS}
	for _, a := range n.Addresses {
		if ip, err := netip.ParseAddr(a); err == nil {
			out.Addresses = append(out.Addresses, ip.Unmap())
		}
	}
	return out
}

// Addresses returns all current addresses of a zone, sorted. A single response may contain fewer.
func (t *Table) Addresses(name string) []string {
	var all []netip.Addr
	if z := t.zones[name+"."]; z != nil {
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			for _, r := range z.names[z.apex][kind].records {
				all = append(all, addressOf(r))
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	out := make([]string, len(all))
	for i, a := range all {
		out[i] = a.String()
	}
	return out
}

func addressOf(r dns.RR) netip.Addr {
	var a netip.Addr
	switch r := r.(type) {
	case *dns.A:
		a, _ = netip.AddrFromSlice(r.A)
	case *dns.AAAA:
		a, _ = netip.AddrFromSlice(r.AAAA)
	}
	return a
}

// Delegation returns the NS and glue records that the parent zone needs, in zone file format. The result is empty if no
// node serves the zone.
func (t *Table) Delegation(name string) []string {
	out := []string{}
	z := t.zones[name+"."]
	if z == nil || !z.served {
		return out
	}
	line := func(owner string, r dns.RR) {
		r = dns.Copy(r)
		r.Header().Name = owner
		out = append(out, strings.ReplaceAll(r.String(), "\t", " "))
	}
	servers := z.names[z.apex][dns.TypeNS].records
	for _, r := range servers {
		line(z.apex, r)
	}
	for _, r := range servers {
		target := r.(*dns.NS).Ns
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			for _, a := range z.names[target][kind].records {
				line(target, a)
			}
		}
	}
	return out
}
