package httpapi

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// nameWait is how long a change waits to learn whether the names of its backends mean a node, however many they are.
const nameWait = 300 * time.Millisecond

// proxyAt is the node whose proxy listens at an address, by whatever name or address of the node; "" = none does, as far as can be told.
func (a *adviser) proxyAt(addr state.Address) string {
	self, members := "", a.members()
	hostPort, wanted := addr.HostPort(), portOf(addr)
	for _, m := range members {
		if m.Proxy == hostPort {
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
		return "" // nothing has to be looked up
	}
	ips := a.addressesOf(addr.Host)
	for _, l := range own {
		if slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip == l.Addr().Unmap() || l.Addr().IsUnspecified() && isOwn(ip) }) {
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

// addressesOf looks a host up, as long as there is time for that.
func (a *adviser) addressesOf(host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap().WithZone("")}
	}
	if a.until.IsZero() {
		a.until = time.Now().Add(nameWait)
	}
	if !time.Now().Before(a.until) {
		return nil
	}
	ctx, cancel := context.WithDeadline(context.Background(), a.until)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // without an answer there is nothing to warn of
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	return ips
}

// isOwn says that an address is one of this host's.
func isOwn(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	own, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(own, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr().Unmap() == ip
	})
}
