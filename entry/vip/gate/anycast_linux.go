package gate

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// FindAnycast returns the interface for an anycast address: the named interface, or loopback if name is empty. Its
// errors are written for operators.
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
		return Link{}, fmt.Errorf("%w %s", ErrNoInterface, name)
	case found.Flags&net.FlagUp == 0:
		return Link{}, fmt.Errorf("%s is down", found.Name)
	}
	for _, l := range v.linksFor(address) {
		if l.Index != found.Index { // reject the address: Linux would answer ARP for it on this other interface
			return Link{}, fmt.Errorf("%s is in the network of %s, whose hosts would find several owners: choose an address of no network, or mode neighbour", address, l.Name)
		}
	}
	return Link{Name: found.Name, Index: found.Index}, nil
}

// placed records where an anycast address is configured on this host.
type placed struct {
	link   Link
	routed bool // Gate.Place has added a local route for the address
}

// Place configures an anycast address on this host according to p. It may block on netlink.
//
// An Announced address expires after 2 seconds unless Place is called again. A Served address is removed from its
// interface, so that routing daemons withdraw it, and a local route accepts the packets that still arrive.
func (g *Gate) Place(address netip.Addr, link Link, p Presence) error {
	g.changeMu.Lock()
	defer g.changeMu.Unlock()
	if p != Absent {
		if err := g.claim(); err != nil {
			return err
		}
	}
	was := g.placed[address]
	route := &netlink.Route{
		LinkIndex: link.Index, Dst: single(address).IPNet, Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL, Scope: unix.RT_SCOPE_HOST,
		Protocol: routeProtocol, Priority: 1, // distinct from the kernel's own route for the address, which has priority 0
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
			return fmt.Errorf("gate: remove the route to %s: %w", address, err)
		}
	}
	if p == Announced {
		g.placed[address] = placed{link, false}
		return nil
	}
	delete(g.placed, address)
	return g.host.removeAddress(address, link)
}

// routeProtocol marks the routes that this package creates; see rtm_protocol in rtnetlink(7).
const routeProtocol = 207

// sweepRoutes removes the routes that an earlier process left behind.
func (g *Gate) sweepRoutes() error {
	routes, err := g.route.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_LOCAL, Protocol: routeProtocol}, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("gate: list routes: %w", err)
	}
	for _, r := range routes {
		if err := g.route.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("gate: remove the route to %s: %w", r.Dst, err)
		}
	}
	return nil
}
