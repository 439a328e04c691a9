package node

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/entry/dns"
	"github.com/lbnode/lbnode/entry/vip"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// zones is this node's part in the cluster's own names.
type zones struct {
	server *dns.Server // nil = it answers nobody
	table  atomic.Pointer[dns.Table]
	left   atomic.Pointer[time.Time] // when the node was taken out of the answers; nil = it is in them

	updates updateCounts
}

func (n *Node) buildDNS() (err error) {
	n.zones.table.Store(n.answers(n.store.View(), nil))
	if len(n.cfg.DNSAddrs) == 0 {
		return nil
	}
	if n.zones.server, err = dns.Listen(n.cfg.DNSAddrs); err != nil {
		return err
	}
	n.zones.server.Update(n.zones.table.Load())
	n.cleanup.push(n.zones.server.Close)
	return nil
}

// DNSAddrs is where the node answers for the cluster's zones.
func (n *Node) DNSAddrs() []net.Addr {
	if n.zones.server == nil {
		return nil
	}
	return n.zones.server.Addrs()
}

// serveDNS answers until ctx ends: also while the node drains, as resolvers know it as a name server for longer than as a place to go.
func (n *Node) serveDNS(ctx context.Context) {
	if n.zones.server == nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = n.zones.server.Close() })()
	if err := n.zones.server.Serve(); err != nil {
		n.fail(err)
	}
}

// followZones puts what each view says about names into the answers.
func (n *Node) followZones(ctx context.Context) {
	views := n.store.WatchNow(ctx)
	look := time.NewTimer(leaderlessLook)
	defer look.Stop()
	var compiled uint64
	var without []string
	hadZones := true
	for {
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
		case <-look.C:
		case <-ctx.Done():
			return
		}
		v := n.store.View()
		if v.Len(state.KindZone) > 0 {
			look.Reset(leaderlessLook)
		}
		gen, gone := max(v.ConfigGen, v.StateGen), n.goneWithLeader(v)
		if gen == compiled && slices.Equal(gone, without) {
			continue
		}
		compiled, without = gen, gone
		if some := v.Len(state.KindZone) > 0; some || hadZones {
			n.zones.table.Store(n.answers(v, gone))
			hadZones = some
		}
		if n.zones.server != nil {
			n.zones.server.Update(n.zones.table.Load())
		}
		switch me, known := v.Node(n.ID()); {
		case !known || me.Usable:
			n.zones.left.Store(nil)
		case n.zones.left.Load() == nil:
			now := time.Now()
			n.zones.left.Store(&now)
		}
	}
}

// leaderlessLook is how often a node looks whether the leader has died.
const leaderlessLook = 100 * time.Millisecond

// goneWithLeader lists nodes that are silent while there is no leader to say so. The next one will, once it is elected; until then the answers
// leave them out already.
func (n *Node) goneWithLeader(v *state.View) []string {
	if v.Len(state.KindZone) == 0 {
		return nil
	}
	silent := n.vips.Silent()
	if len(silent) == 0 {
		return nil
	}
	if leader := n.cluster.Status().LeaderID; leader != "" && !slices.Contains(silent, leader) {
		return nil
	}
	return silent
}

// answers makes the answers of a view, in which some nodes are not usable any more. As long as the cluster has said nothing about any node, this one knows one address that works: its own.
func (n *Node) answers(v *state.View, gone []string) *dns.Table {
	c := dns.ClusterOf(v)
	for i := range c.Nodes {
		c.Nodes[i].Usable = c.Nodes[i].Usable && !slices.Contains(gone, c.Nodes[i].ID)
	}
	if !slices.ContainsFunc(c.Nodes, func(m dns.Node) bool { return len(m.Addresses) > 0 }) {
		e := n.entry()
		c.Nodes = []dns.Node{dns.NodeOf(state.Node{ID: n.ID(), Usable: true, Addresses: e.Addresses, HTTP: e.HTTP, HTTPS: e.HTTPS, DNS: e.DNS})}
	}
	return dns.Compile(c)
}

// entry is where clients reach this node from outside.
func (n *Node) entry() vip.Entry {
	e := vip.Entry{DNS: len(n.cfg.DNSAddrs) > 0, HTTP: firstPort(n.engine.Addrs()), HTTPS: firstPort(n.engine.TLSAddrs())}
	public := n.cfg.PublicAddrs
	if len(public) == 0 {
		host, _, _ := net.SplitHostPort(n.proxyAddr())
		public = []string{host}
	}
	for _, a := range public {
		if ip, err := netip.ParseAddr(a); err == nil { // a name can be no answer of DNS
			e.Addresses = append(e.Addresses, ip.Unmap().String())
		}
	}
	return e
}

func firstPort(addrs []net.Addr) uint16 {
	if len(addrs) == 0 {
		return 0
	}
	at, err := netip.ParseAddrPort(addrs[0].String())
	if err != nil {
		return 0
	}
	return at.Port()
}

const (
	// unnamedWithin is for the leader to take a node that stops out of the answers. It takes a moment if there is one.
	unnamedWithin = 3 * time.Second
	// longestTTL is for how long at most a node that stops waits for resolvers to forget it.
	longestTTL = 20 * time.Second
)

// leaveZones waits, while the node still accepts, until resolvers have forgotten its addresses.
func (n *Node) leaveZones() {
	ctx, cancel := context.WithTimeout(context.Background(), unnamedWithin)
	defer cancel()
	for v := range n.store.Watch(ctx) {
		ttl := namedFor(v, n.ID())
		if ttl == 0 {
			return
		}
		if me, _ := v.Node(n.ID()); me.Usable {
			continue
		}
		left := time.Now()
		if earlier := n.zones.left.Load(); earlier != nil {
			left = *earlier
		}
		<-time.After(time.Until(left.Add(min(ttl, longestTTL) + time.Second))) // a second, as TTLs are counted in whole ones
		return
	}
	n.log.Warn("no leader has taken this node out of the answers of DNS: clients go on coming until it is found dead")
}

// namedFor is for how long resolvers keep a node's address, 0 if it makes no difference: no zone leads to nodes, or there is no other node to go to.
func namedFor(v *state.View, id string) time.Duration {
	if _, known := v.Node(id); !known || !slices.ContainsFunc(v.Nodes(), func(m state.Node) bool { return m.Usable && m.ID != id }) {
		return 0
	}
	ttl := time.Duration(0)
	for z := range v.Zones() {
		if z.Point == state.PointNodes || v.Len(state.KindVIP) == 0 {
			ttl = max(ttl, time.Duration(z.TTL))
		}
	}
	return ttl
}

// zoneMetrics exports what the name server does.
type zoneMetrics struct{ z *zones }

// WriteMetrics implements [telemetry.Source].
func (m zoneMetrics) WriteMetrics(w *telemetry.Writer) {
	if w.Family("lb_dns_updates_total", "Answers of other name servers to the addresses that this node, as the leader, sent them.", telemetry.Counter) {
		for _, r := range []struct {
			result string
			count  uint64
		}{{"failed", m.z.updates.failed.Load()}, {"ok", m.z.updates.done.Load()}} {
			if !w.Of("result", r.result) {
				return
			}
			w.Count(r.count)
		}
	}
	if m.z.server == nil {
		return
	}
	c := m.z.server.Counts()
	if w.Family("lb_dns_answers_total", "Answers of the node's name server, by response code.", telemetry.Counter) {
		for _, code := range slices.Sorted(maps.Keys(c.Answers)) {
			if !w.Of("code", code) {
				return
			}
			w.Count(c.Answers[code])
		}
	}
	if w.Family("lb_dns_limited_total", "Answers that were shortened or left out, as one network asked for too many by UDP.", telemetry.Counter) && w.Of() {
		w.Count(c.Limited)
	}
	if w.Family("lb_dns_everyone", "1 while answers have all nodes, since none is usable.", telemetry.Gauge) && w.Of() {
		w.Set(boolGauge(m.z.table.Load().Everyone()))
	}
}
