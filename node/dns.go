package node

import (
	"context"
	"net"
	"net/netip"

	"github.com/lbnode/lbnode/entry/dns"
	"github.com/lbnode/lbnode/entry/vip"
	"github.com/lbnode/lbnode/state"
)

func (n *Node) buildDNS() (err error) {
	if len(n.cfg.DNSAddrs) > 0 {
		if n.dnsServer, err = dns.Listen(n.cfg.DNSAddrs); err != nil {
			return err
		}
		n.cleanup.push(n.dnsServer.Close)
	}
	n.zones = dns.NewService(dns.ServiceConfig{
		NodeID: n.ID(), Store: n.store, Server: n.dnsServer, Silent: n.vips.Silent, Keyring: n.keyring, Log: n.log,
		Leader: func() string { return n.cluster.Status().LeaderID },
		Self: func() state.Node {
			e := n.publicEntry()
			return state.Node{ID: n.ID(), Usable: true, Addresses: e.Addresses, HTTP: e.HTTP, HTTPS: e.HTTPS, DNS: e.DNS}
		},
	})
	return nil
}

// DNSAddrs returns the addresses of the node's name server, or nil if it has none.
func (n *Node) DNSAddrs() []net.Addr {
	if n.dnsServer == nil {
		return nil
	}
	return n.dnsServer.Addrs()
}

// serveDNS runs the name server until ctx is done. It keeps running while the node drains, because resolvers cache the
// node as a name server for longer than they cache its address records.
func (n *Node) serveDNS(ctx context.Context) {
	if n.dnsServer == nil {
		return
	}
	n.dnsServer.Log = n.log
	defer context.AfterFunc(ctx, func() { _ = n.dnsServer.Close() })()
	if err := n.dnsServer.Serve(); err != nil {
		n.fail(err)
	}
}

// publicEntry returns the addresses and ports at which clients reach this node.
func (n *Node) publicEntry() vip.Entry {
	e := vip.Entry{DNS: len(n.cfg.DNSAddrs) > 0, HTTP: firstPort(n.engine.Addrs()), HTTPS: firstPort(n.engine.TLSAddrs())}
	public := n.cfg.PublicAddrs
	if len(public) == 0 {
		host, _, _ := net.SplitHostPort(n.proxyAddr())
		public = []string{host}
	}
	for _, a := range public {
		if ip, err := netip.ParseAddr(a); err == nil { // only IP addresses can go into A and AAAA records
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
