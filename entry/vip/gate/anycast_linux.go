package gate

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// FindAnycast says which interface would have an address that routers send to several hosts: the one with that name, or for "" the
// loopback interface. An error says why none, in words for an operator.
func (g *Gate) FindAnycast(address netip.Addr, name string) (Link, error) {
	v, err := g.claimedView()
	if err != nil {
		return Link{}, err
	}
	return v.findAnycast(address, name)
}

func (v view) findAnycast(address netip.Addr, name string) (Link, error) {
	if l := v.owner(address); l != nil {
		return Link{}, fmt.Errorf("%s is this host's own address, on %s", address, l.Name)
	}
	var found *netlink.LinkAttrs
	for _, l := range v.links {
		if l.Name == name || name == "" && l.Flags&net.FlagLoopback != 0 {
			found = l
		}
	}
	switch {
	case found == nil:
		return Link{}, fmt.Errorf("there is no interface %s", name)
	case found.Flags&net.FlagUp == 0:
		return Link{}, fmt.Errorf("%s is down", found.Name)
	}
	for _, l := range v.sees(address) {
		if l.Index != found.Index { // Linux answers there for the addresses of all interfaces
			return Link{}, fmt.Errorf("%s is in the network of %s, whose hosts would find several owners: choose an address of no network, or mode neighbour", address, l.Name)
		}
	}
	return Link{Name: found.Name, Index: found.Index}, nil
}

// placed is where this host has an anycast address.
type placed struct {
	link   Link
	routed bool // by a route of ours
}

// Place has an anycast address on an interface for the next 2 seconds, or takes it away. It may wait for whoever else changes the host's network.
//
// An address that is Served is on no interface, so that routing daemons withdraw it. Packets that still come are taken by a local route.
func (g *Gate) Place(address netip.Addr, link Link, p Presence) error {
	g.changing.Lock()
	defer g.changing.Unlock()
	if p != Absent {
		if err := g.claim(); err != nil {
			return err
		}
	}
	was := g.placed[address]
	route := &netlink.Route{
		LinkIndex: link.Index, Dst: single(address).IPNet, Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL, Scope: unix.RT_SCOPE_HOST,
		Protocol: routeProtocol, Priority: 1, // the kernel's own, which comes and goes with the address, has 0
	}
	switch p {
	case Announced:
		g.placed[address] = placed{link, was.routed}
		if err := g.host.putAddress(address, link, lifetime); err != nil || !was.routed {
			return err
		}
	case Served:
		if err := g.route.RouteReplace(route); err != nil {
			return fmt.Errorf("gate: route %s to this host: %w", address, err)
		}
		g.placed[address] = placed{link, true}
		return g.host.removeAddress(address, link)
	}
	if was.routed {
		if err := g.route.RouteDel(route); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("gate: take the route to %s away: %w", address, err)
		}
	}
	if p == Announced {
		g.placed[address] = placed{link, false}
		return nil
	}
	delete(g.placed, address)
	return g.host.removeAddress(address, link)
}

// routeProtocol marks routes of this package (rtnetlink(7), rtm_protocol).
const routeProtocol = 207

// sweepRoutes takes away routes that an earlier process has left.
func (g *Gate) sweepRoutes() error {
	routes, err := g.route.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_LOCAL, Protocol: routeProtocol}, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("gate: list routes: %w", err)
	}
	for _, r := range routes {
		if err := g.route.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("gate: take the route to %s away: %w", r.Dst, err)
		}
	}
	return nil
}
