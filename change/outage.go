package change

import (
	"context"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/change/exposure"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// outageGuard finds what a change stops serving.
type outageGuard struct {
	forecast
	survey     *exposure.Survey // nil until it is needed
	stopSurvey context.CancelFunc
	checked    map[string]bool            // the pools that checkPool has seen
	dependents func() map[string][]string // maps each fallback pool to the pools that use it
}

// adviseOutages warns about everything that is served before the change and not after it.
func (a *adviser) adviseOutages() {
	g := &outageGuard{forecast: forecast{adviser: a, outlooks: map[outlookKey]outlook{}}, checked: map[string]bool{}}
	g.dependents = sync.OnceValue(func() map[string][]string {
		out := map[string][]string{}
		for p := range a.after.Pools() {
			if p.Fallback != "" {
				out[p.Fallback] = append(out[p.Fallback], p.ID)
			}
		}
		return out
	})
	refs := a.refs
	if slices.ContainsFunc(refs, func(r Ref) bool { return r.Kind == state.KindRollout || r.Kind == state.KindSource }) {
		refs = changedRefs(a.before, a.after) // these kinds change other objects
	}
	checkBoundRoutes := sync.OnceFunc(g.checkBoundRoutes)
	for _, r := range refs {
		old := a.before.Get(r.Kind, r.ID)
		if old == a.after.Get(r.Kind, r.ID) {
			continue
		}
		if r.Kind == state.KindListener {
			checkBoundRoutes()
		}
		g.checkObject(r, old)
	}
	g.reportRequests()
}

// checkObject looks for the outages that the change of one object causes. old is nil if the object is new.
func (g *outageGuard) checkObject(r Ref, old state.Object) {
	if r.Kind == state.KindRoute {
		g.checkRoute(r.ID)
	}
	if r.Kind == state.KindFrontend {
		g.checkFrontend(r.ID)
	}
	switch old := old.(type) {
	case *state.Backend:
		g.checkPool(old.Pool)
	case *state.Pool:
		g.checkPool(old.ID)
	case *state.Certificate:
		g.checkLostNames(old)
	case *state.Listener:
		g.checkLostListener(old)
	case *state.Stream:
		g.checkLostStream(old)
	case *state.VIP:
		g.checkLostAddress(old)
	case *state.Zone:
		if g.after.Get(r.Kind, r.ID) == nil {
			g.outage("DNS queries for %s are no longer answered", old.ID)
		}
	}
}

func (a *adviser) outage(format string, args ...any) {
	a.change.outage = true
	a.addFirst(fmt.Sprintf(format, args...))
}

// checkPool looks for outages among the users of a pool whose settings or backends have changed.
func (g *outageGuard) checkPool(pool string) {
	if g.checked[pool] {
		return
	}
	g.checked[pool] = true
	g.checkRejectedProtocol(pool)
	if g.replaces(pool, pool) {
		return
	}
	if !g.works(pool, nil) && g.worked(pool, nil) {
		g.lost[pool] = true
		for s := range g.after.PoolStreams(pool) {
			g.poolOutage(pool, fmt.Sprintf("clients of %s port %d (stream %q)", s.Protocol, s.Port, s.ID))
			break
		}
		if p, ok := g.after.Pool(pool); ok && p.IsBBB() {
			g.poolOutage(pool, "new meetings")
		}
	}
	for r := range g.after.PoolRoutes(pool) {
		g.requests().CheckRoute(r.ID)
	}
	if g.after.HasFrontendAuth() {
		for f := range g.after.Frontends() {
			if f.Auth.Forward != nil && f.Auth.Forward.Pool == pool {
				for _, host := range f.Hosts {
					g.requests().CheckHost(host)
				}
			}
		}
	}
	for _, id := range g.dependents()[pool] {
		g.checkPool(id)
	}
}

// replaces reports whether a pool serves, after the change, the requests that the pool old served before it, whatever
// tags they require. That is so if it has a working backend for the tags of each earlier backend, and for requests without
// tags, which may go to a fallback that the others cannot use.
func (g *outageGuard) replaces(pool, old string) bool {
	lost := func(tags []string) bool { return !g.works(pool, tags) && g.worked(old, tags) }
	for _, p := range chain(g.before, old) {
		samePool := pool == old && p.ID == pool && g.after.Get(state.KindPool, pool) == p
		for _, b := range candidates(g.before, p, nil) {
			untouched := samePool && g.after.Get(state.KindBackend, b.ID) == b
			if untouched {
				continue
			}
			if lost(b.Tags) || lost(nil) {
				return false
			}
		}
	}
	return true
}

// poolOutage warns that a pool loses its last working backend. users describes the pool's traffic.
func (g *outageGuard) poolOutage(pool, users string) {
	now := g.will(pool, nil)
	effect := "fail"
	if now.pool != "" {
		effect = fmt.Sprintf("go to the fallback pool %q", g.names.Pool(now.pool))
	}
	if now.failed != nil {
		effect += fmt.Sprintf("; the health check fails: %v", now.failed)
	}
	g.outage("pool %q loses its last working backend, %s, so %s %s", g.names.Pool(pool), g.quoteBackend(g.was(pool, nil).backend), users, effect)
}

// checkLostNames warns about the names that lose their certificate although a route still matches them.
func (g *outageGuard) checkLostNames(old *state.Certificate) {
	for _, name := range certificateNames(old) {
		covers := func(c *state.Certificate) bool { return hostname.Certified(certificateNames(c), name) }
		if c, ok := g.after.Certificate(old.ID); ok && (covers(c) || len(c.Issuers) > 0 && hostname.Certified(c.Names, name)) {
			continue
		}
		if g.requests().StillServes(name) && !anyOf(g.after.Certificates(), covers) {
			g.outage("%s loses its certificate %q, so HTTPS requests for it fail", name, g.names.Certificate(old.ID))
		}
	}
}

// certificateNames returns the names for which a certificate is served.
func certificateNames(c *state.Certificate) []string {
	leaf, err := tlsstore.Leaf([]byte(c.CertificateSpec.Certificate))
	if err != nil {
		return nil // it has not been issued yet
	}
	return tlsstore.ServedNames(leaf, &c.CertificateSpec)
}

// checkLostListener warns if a listener's port is closed, or no longer serves one of its hosts.
func (a *adviser) checkLostListener(old *state.Listener) {
	if slices.Contains(a.change.FixedPorts(), old.Port) {
		return // the node's own settings keep the port open
	}
	for _, host := range orAll(old.Hosts) {
		if !anyOf(a.after.Listeners(), func(l *state.Listener) bool {
			return l.Port == old.Port && l.Protocol == old.Protocol && (l.Address == "" || l.Address == old.Address) && (len(l.Hosts) == 0 || hostname.Matches(l.Hosts, host))
		}) {
			a.outage("%s is no longer served; listener %q served it", portText(string(old.Protocol), old.Address, old.Port, host), old.ID)
		}
	}
}

// checkLostStream warns about the first port of a stream that no stream serves any longer, for each server name.
func (g *outageGuard) checkLostStream(old *state.Stream) {
	worked := func(pool string) bool { return g.worked(pool, nil) }
	works := func(pool string) bool { return g.works(pool, nil) }
	first, last := old.Ports()
	for _, name := range orAll(old.SNI) {
		for port := first; port <= last && slices.ContainsFunc(old.Pools(), worked); port++ {
			replaces := func(s *state.Stream) bool {
				return s.Protocol == old.Protocol && s.HasPort(port) && (s.Address == "" || s.Address == old.Address) &&
					(hostname.Matches(s.SNI, name) || len(s.SNI) == 0 && (name == "" || s.ID == old.ID)) && slices.ContainsFunc(s.Pools(), works)
			}
			if s, ok := g.after.Stream(old.ID); (!ok || !replaces(s)) && !anyOf(g.after.Streams(), replaces) {
				g.outage("%s is no longer served; stream %q served it", portText(string(old.Protocol), old.Address, port, name), old.ID)
				break
			}
		}
	}
}

// checkLostAddress warns if a virtual IP that a node holds is removed, gets an interface that this node lacks, or
// becomes an anycast address within one of this node's subnets.
func (a *adviser) checkLostAddress(old *state.VIP) {
	unknownHolder := a.committedAt != 0 // the history omits the holder
	if old.Holder == "" && old.Mode != state.VIPAnycast && !unknownHolder {
		return
	}
	v, ok := a.after.VIP(old.ID)
	switch {
	case !anyOf(a.after.VIPs(), func(v *state.VIP) bool { return v.Address == old.Address }):
		a.outage("address %s is no longer served; vip %q provided it", old.Address, old.ID)
	case !ok:
	case !slices.Equal(v.Nodes, old.Nodes) && !slices.ContainsFunc(a.members(), func(m Member) bool { return v.Allows(m.ID) }):
		a.change.outage = true // adviseVIP has the warning
	case v.Mode == state.VIPAnycast && old.Mode != state.VIPAnycast && onLocalSubnet(v.IP()):
		a.outage("address %s is in a subnet of this node, where it cannot work as an anycast address; choose one outside the hosts' subnets, or run `lbctl set vip %s --mode neighbour`", v.Address, v.ID)
	case v.Interface != old.Interface && v.Interface != "" && slices.ContainsFunc(a.members(), func(m Member) bool { return m.Self && v.Allows(m.ID) }):
		if _, err := net.InterfaceByName(v.Interface); err != nil {
			a.outage("this node has no interface %q, so it cannot take address %s of vip %q; check the name with `ip link`", v.Interface, v.Address, v.ID)
		}
	}
}

// onLocalSubnet reports whether ip is in the subnet of one of this host's other addresses.
func onLocalSubnet(ip netip.Addr) bool {
	own, _ := net.InterfaceAddrs() // after an error, only the warning is missing
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr() != ip && p.Contains(ip)
	})
}

// portText describes a port for a warning. The address and the host may be empty.
func portText(protocol, address string, port int, host string) string {
	text := fmt.Sprintf("%s port %d", protocol, port)
	if address != "" {
		text += " of " + address
	}
	return strings.TrimPrefix(host+" on "+text, " on ")
}

// orAll returns the hosts, or the single host "" if the list is empty and so matches all hosts.
func orAll(hosts []string) []string {
	if len(hosts) == 0 {
		return []string{""}
	}
	return hosts
}

func anyOf[T any](values iter.Seq[T], f func(T) bool) bool {
	for v := range values {
		if f(v) {
			return true
		}
	}
	return false
}
