package change

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// lookupTimeout limits the total time that a change spends resolving backend names to detect proxy loops.
const lookupTimeout = 300 * time.Millisecond

// proxyAt returns the ID of the node whose proxy listens at addr, or "" if none is found. It resolves host names on a
// best-effort basis.
func (a *adviser) proxyAt(addr state.Address) string {
	self, members := "", a.members()
	hostPort, wanted := addr.HostPort(), portOf(addr)
	if a.served == nil {
		a.served = map[string]*api.Served{}
		for _, m := range members {
			a.served[m.ID] = a.change.Served(m.ID)
		}
	}
	for _, m := range members {
		if m.Proxy == hostPort {
			return m.ID
		}
		if s := a.served[m.ID]; s != nil && (slices.Contains(s.HTTP, hostPort) || slices.Contains(s.HTTPS, hostPort)) {
			return m.ID
		}
		if m.Self {
			self = m.ID
		}
	}
	own := slices.DeleteFunc(a.listeners(), func(l netip.AddrPort) bool { return l.Port() != addr.Port })
	others := slices.DeleteFunc(slices.Clone(members), func(m Member) bool {
		_, port, err := net.SplitHostPort(m.Proxy)
		return err != nil || port != wanted
	})
	if len(own)+len(others) == 0 {
		return "" // no proxy uses this port, so skip the DNS lookup
	}
	ips := a.addressesOf(addr.Host)
	for _, l := range own {
		if slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip == l.Addr().Unmap() || l.Addr().IsUnspecified() && isLocalAddr(ip) }) {
			return self
		}
	}
	for _, m := range others {
		host, _, _ := net.SplitHostPort(m.Proxy)
		if ip, err := netip.ParseAddr(host); err == nil && slices.Contains(ips, ip.Unmap()) {
			return m.ID
		}
	}
	return ""
}

func portOf(addr state.Address) string {
	_, port, _ := net.SplitHostPort(addr.HostPort())
	return port
}

// addressesOf resolves a host name. It returns nil once lookupTimeout is used up.
func (a *adviser) addressesOf(host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap().WithZone("")}
	}
	if a.lookupDeadline.IsZero() {
		a.lookupDeadline = time.Now().Add(lookupTimeout)
	}
	if !time.Now().Before(a.lookupDeadline) {
		return nil
	}
	ctx, cancel := context.WithDeadline(context.Background(), a.lookupDeadline)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // a failed lookup just means no warning
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	return ips
}

// isLocalAddr reports whether ip belongs to this host.
func isLocalAddr(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	own, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(own, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr().Unmap() == ip
	})
}
