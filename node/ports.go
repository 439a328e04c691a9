package node

import (
	"net"
	"net/netip"

	"github.com/lbnode/lbnode/proxy/ports"
)

// buildPorts creates the components that open ports at run time and report their state to the other nodes.
func (n *Node) buildPorts() {
	n.ports = ports.NewKeeper(ports.Config{Allowed: n.cfg.AllowedPorts, Reserved: n.reservedPorts(), Logger: n.log})
	n.portReports = &portReports{cluster: n.cluster, keeper: n.ports, started: n.startedAt.UnixMilli(), byNode: map[string]nodePorts{}}
	handleJSON(n.cluster, portsMethod, n.portReports.receive)
}

// reservedPorts returns the addresses of the node's servers other than the proxy.
func (n *Node) reservedPorts() (out []ports.Reserved) {
	add := func(setting string, addrs ...string) {
		for _, addr := range addrs {
			_, text, _ := net.SplitHostPort(addr) // an unset address has no port and is skipped below
			at, err := netip.ParseAddrPort(addr)
			if err != nil { // the host is a name or empty, so reserve the port on all addresses
				at, err = netip.ParseAddrPort("[::]:" + text)
			}
			if err == nil {
				out = append(out, ports.Reserved{Addr: at, Setting: setting})
			}
		}
	}
	add("--api-addr", n.apiAddr.Addr().String())
	add("--cluster-addr", n.cfg.ClusterAddr)
	add("--dns-addr", n.cfg.DNSAddrs...)
	add("--bbb-addr", n.cfg.BBBAddr)
	return out
}
