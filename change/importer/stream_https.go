package importer

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// outerPort is a TCP port that forwards connections to an HTTPS port of the same proxy. A node needs no such loop,
// because its HTTPS can share a port with streams.
type outerPort struct {
	host string
	listener
	guards []rule // the access rules of the TCP port
}

// localAddress returns a canonical form of an address at which a proxy can connect to itself: the port for a loopback
// or wildcard address, and the name for a socket. It returns "" for any other address.
func localAddress(address string) string {
	if path, ok := strings.CutPrefix(strings.Replace(address, "unix:", "unix@", 1), "unix@"); ok {
		return "unix@" + path
	}
	if strings.HasPrefix(address, "/") {
		return "unix@" + address
	}
	if strings.HasPrefix(address, "abns") && strings.Contains(address, "@") {
		return address
	}
	k := strings.LastIndexByte(address, ':')
	switch strings.Trim(strings.TrimPrefix(address[:max(k, 0)], "ipv4@"), "[]") {
	case "", "*", "0.0.0.0", "::", "127.0.0.1", "::1", "localhost":
		if port := number(address[k+1:]); port > 0 {
			return strconv.Itoa(port)
		}
	}
	return ""
}

// isInternal reports whether only local clients can connect to a listen address.
func isInternal(address string) bool {
	k := strings.LastIndexByte(address, ':')
	return number(localAddress(address)) == 0 || k > 0 && reachOf(address[:k]) == loopback
}

// shareWithHTTPS handles the classes that loop back to the proxy's own HTTPS. It records that the HTTPS site moves to
// the port p, and returns the classes that still need a stream.
func (b *builder) shareWithHTTPS(p *streamPort, classes []streamClass) []streamClass {
	loops := func(c streamClass) bool { return c.to != nil && c.to.https != "" }
	if !slices.ContainsFunc(classes, loops) {
		return classes
	}
	outer := &outerPort{host: cmp.Or(p.in.Address, "0.0.0.0"), listener: listener{true, p.in.Port}}
	var inner []string
	admitted := allClients()
	specific := specificHellos(classes)
	for _, c := range classes {
		b.spend(costItem + len(inner))
		switch {
		case loops(c):
			if !slices.Contains(inner, c.to.https) {
				inner = append(inner, c.to.https)
			}
			b.add(Differs, c.to.at, "nodes serve this HTTPS site directly on port %d, alongside the streams", p.in.Port)
			if first := classes[slices.IndexFunc(classes, loops)]; !slices.Equal(c.from.list, first.from.list) {
				b.add(LeftOut, p.at, "the server names that lead to HTTPS admit different clients, so the routes admit only the clients that all names admit. Set access on each route")
			}
			admitted = b.inBoth(admitted, c.from)
			for _, l := range c.locks {
				outer.guards = append(outer.guards, rule{at: l.at, lock: l})
			}
			if !c.isDefault() && slices.ContainsFunc(classes, func(o streamClass) bool { return !loops(o) && o.catches(c) }) {
				b.add(LeftOut, c.to.at, "a stream with a wildcard also matches this name. To serve the name as HTTPS, give it a route with that host")
			}
			if slices.ContainsFunc(classes, func(o streamClass) bool { return !loops(o) && o.catchesByProtocol(c, specific) }) {
				b.add(LeftOut, c.to.at, "a stream gets some of these connections, depending on their ALPN protocols. Narrow that stream's sni or alpn so that they reach HTTPS")
			}
		case c.isDefault() && c.to != nil:
			b.add(LeftOut, c.to.at, "on a port with HTTPS, a stream gets only the names that it lists. Run lbctl add stream ID --port %d --sni NAME --pool %s", p.in.Port, c.to.in.BackendPool)
			b.keptPools[c.to.in.BackendPool] = true
		}
	}
	switch {
	case admitted.isEmpty():
		outer.guards = append(outer.guards, rejectRule(p.at))
	case !admitted.isAll():
		outer.guards = append(outer.guards, rejectRule(p.at, literal{not: !admitted.not, from: admitted.list}))
	}
	if len(p.in.ProxyProtocolFrom) > 0 {
		outer.guards = append(outer.guards, rule{at: p.at, change: func(d *draft) { d.proxied = &p.at }})
		b.add(OnNodes, p.at, proxyProtocolAdvice)
	}
	for _, address := range inner {
		b.outerPorts[address] = append(b.outerPorts[address], outer)
	}
	return slices.DeleteFunc(classes, func(c streamClass) bool { return loops(c) || c.isDefault() && c.to != nil })
}

// closeUnreachedHTTPS handles the HTTPS ports to which p would forward if its rules admitted any client. Their routes
// must reject all clients, because routes also apply to the public ports of a node.
func (b *builder) closeUnreachedHTTPS(p *streamPort) {
	for _, rules := range p.phases {
		for _, r := range rules {
			b.spendAt(r.at, costVisit)
			if r.to != nil && r.to.https != "" && b.outerPorts[r.to.https] == nil {
				b.outerPorts[r.to.https] = []*outerPort{{cmp.Or(p.in.Address, "0.0.0.0"), listener{true, p.in.Port}, []rule{rejectRule(p.at)}}}
			}
		}
	}
}

// catches reports whether a wildcard of c matches a server name of other.
func (c streamClass) catches(other streamClass) bool {
	return slices.ContainsFunc(c.names, func(pattern string) bool {
		return pattern[0] == '*' && slices.ContainsFunc(other.names, func(name string) bool { return strings.HasSuffix(name, pattern[1:]) })
	})
}

// catchesByProtocol reports whether c would get connections of other, from which it differs in its ALPN protocols, if
// other had no stream. specific is the result of specificHellos for their port.
func (c streamClass) catchesByProtocol(other streamClass, specific map[hello]bool) bool {
	for _, name := range other.names {
		switch {
		case len(c.protocols) == 0:
			if len(other.protocols) > 0 && slices.Contains(c.names, name) {
				return true
			}
		case len(c.names) == 0:
			for _, protocol := range c.protocols {
				isLeftToOther := len(other.protocols) == 0 && !specific[hello{true, name, protocol}]
				if isLeftToOther || slices.Contains(other.protocols, protocol) {
					return true
				}
			}
		}
	}
	return false
}

// specificHellos returns the pairs of a server name and an ALPN protocol that have a class of their own.
func specificHellos(classes []streamClass) map[hello]bool {
	specific := map[hello]bool{}
	for _, c := range classes {
		for _, name := range c.names {
			for _, protocol := range c.protocols {
				specific[hello{true, name, protocol}] = true
			}
		}
	}
	return specific
}

const proxyProtocolAdvice = "start each node with --proxy-protocol-from ADDRESS, listing the load balancers that send PROXY headers"
