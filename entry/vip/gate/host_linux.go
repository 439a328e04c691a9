package gate

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// host is the interfaces of this host and their addresses.
type host struct {
	route *netlink.Handle

	mu   sync.Mutex
	last view
}

// view is what the host's network was like at a moment. It does not change.
type view struct {
	links     []*netlink.LinkAttrs
	addresses []netlink.Addr
	at, took  time.Duration
}

// lookEvery is how old a view may be that answers a question. On hosts with thousands of interfaces it may be older, so
// that looking takes no more than a twentieth of a core.
const lookEvery = 100 * time.Millisecond

// look gives a recent view.
func (h *host) look() (view, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if Now()-h.last.at < max(lookEvery, 20*h.last.took) {
		return h.last, nil
	}
	return h.refresh()
}

// lookNow gives a view of this moment.
func (h *host) lookNow() (view, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.refresh()
}

func (h *host) refresh() (view, error) {
	begun := Now()
	links, err := h.route.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return view{}, fmt.Errorf("gate: list interfaces: %w", err)
	}
	addresses, err := h.route.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return view{}, fmt.Errorf("gate: list addresses: %w", err)
	}
	v := view{addresses: addresses, at: Now()}
	v.took = v.at - begun
	for _, l := range links {
		v.links = append(v.links, l.Attrs())
	}
	h.last = v
	return v, nil
}

// link gives an interface by its index.
func (v view) link(index int) *netlink.LinkAttrs {
	for _, l := range v.links {
		if l.Index == index {
			return l
		}
	}
	return nil
}

// sees gives the interfaces whose network has an address, the narrowest network first.
func (v view) sees(address netip.Addr) []*netlink.LinkAttrs {
	type match struct {
		link *netlink.LinkAttrs
		bits int
	}
	var matches []match
	for _, a := range v.addresses {
		network := prefixOf(a)
		if l := v.link(a.LinkIndex); l != nil && !network.IsSingleIP() && network.Contains(address) {
			matches = append(matches, match{l, network.Bits()})
		}
	}
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Compare(b.bits, a.bits) })
	var links []*netlink.LinkAttrs
	for _, m := range matches {
		if !slices.Contains(links, m.link) {
			links = append(links, m.link)
		}
	}
	return links
}

// owner is the interface that has an address as the host's own, not through this package; nil: none.
func (v view) owner(address netip.Addr) *netlink.LinkAttrs {
	for _, a := range v.addresses {
		if prefixOf(a).Addr() == address && !ours(a) {
			return v.link(a.LinkIndex)
		}
	}
	return nil
}

func prefixOf(a netlink.Addr) netip.Prefix {
	ip, _ := netip.AddrFromSlice(a.IP)
	bits, _ := a.Mask.Size()
	return netip.PrefixFrom(ip.Unmap(), bits)
}

// Find says by which interface an address would be held: the one with that name, or for "" the one whose network has
// the address. An error says why by none, in words for an operator.
func (g *Gate) Find(address netip.Addr, name string) (Link, error) {
	v, err := g.claimedView()
	if err != nil {
		return Link{}, err
	}
	return v.find(address, name)
}

// claimedView is what the host's network is like, once this process is the one that holds addresses here.
func (g *Gate) claimedView() (view, error) {
	if !g.claimed.Load() {
		g.changing.Lock()
		err := g.claim()
		g.changing.Unlock()
		if err != nil {
			return view{}, err
		}
	}
	return g.host.look()
}

func (v view) find(address netip.Addr, name string) (Link, error) {
	if l := v.owner(address); l != nil {
		return Link{}, fmt.Errorf("%s is this host's own address, on %s", address, l.Name)
	}
	if err := v.special(address); err != nil {
		return Link{}, err
	}
	candidates := v.sees(address)
	if name != "" {
		i := slices.IndexFunc(v.links, func(l *netlink.LinkAttrs) bool { return l.Name == name || slices.Contains(l.AltNames, name) })
		if i < 0 {
			return Link{}, fmt.Errorf("there is no interface %s", name)
		}
		candidates = v.links[i : i+1]
	}
	if len(candidates) == 0 {
		return Link{}, fmt.Errorf("no interface has a network with %s", address)
	}
	var first error
	for _, l := range candidates {
		err := usable(l)
		if err == nil {
			return Link{Name: l.Name, Index: l.Index, MAC: l.HardwareAddr}, nil
		}
		first = cmp.Or(first, err)
	}
	return Link{}, first
}

// special says that an address stands for a network, or for all hosts in it.
func (v view) special(address netip.Addr) error {
	for _, a := range v.addresses {
		network, l := prefixOf(a).Masked(), v.link(a.LinkIndex)
		if l == nil || !address.Is4() || !network.Contains(address) || network.Bits() > 30 {
			continue
		}
		if address == network.Addr() {
			return fmt.Errorf("%s is the number of the network %s on %s; choose one that a host can have", address, network, l.Name)
		}
		if next := address.Next(); !network.Contains(next) {
			return fmt.Errorf("%s is the broadcast address of the network %s on %s; choose one that a host can have", address, network, l.Name)
		}
	}
	return nil
}

// usable says why an interface cannot hold addresses now.
func usable(l *netlink.LinkAttrs) error {
	switch {
	case l.Flags&net.FlagLoopback != 0 || len(l.HardwareAddr) != 6:
		return fmt.Errorf("%s is not an Ethernet interface", l.Name)
	case l.Flags&net.FlagUp == 0:
		return fmt.Errorf("%s is down", l.Name)
	case l.RawFlags&unix.IFF_LOWER_UP == 0:
		return fmt.Errorf("%s has no carrier", l.Name)
	}
	return nil
}

// Lifetimes of addresses on interfaces, in whole seconds as the kernel has them. With the filter they only clean up
// after a process that died; without it they end permits.
const (
	lifetime      = 2 // the kernel takes up to half a second more
	shortLifetime = 1
)

// ours tells an address that this package has made, in this process or an earlier one: no other goes by itself within
// 2 seconds and is never the source of a connection.
func ours(a netlink.Addr) bool {
	return prefixOf(a).IsSingleIP() && a.PreferedLft == 0 && a.ValidLft > 0 && a.ValidLft <= lifetime
}

// putAddress puts an address on an interface for some seconds, or renews it there.
func (h *host) putAddress(address netip.Addr, link Link, seconds int) error {
	a := single(address)
	a.ValidLft = seconds
	// PreferedLft stays 0, so that the host takes it for no connection of its own.
	if address.Is6() {
		// Duplicate address detection takes a second, and fails for good while an earlier holder is still there.
		a.Flags = unix.IFA_F_NODAD
	}
	if err := h.route.AddrReplace(linkOf(link), a); err != nil {
		return fmt.Errorf("gate: put %s on %s: %w", address, link.Name, err)
	}
	return nil
}

// removeAddress takes an address off an interface. It may be gone already, and so may the interface.
func (h *host) removeAddress(address netip.Addr, link Link) error {
	err := h.route.AddrDel(linkOf(link), single(address))
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("gate: take %s off %s: %w", address, link.Name, err)
	}
	return nil
}

func single(address netip.Addr) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(address.BitLen(), address.BitLen())}}
}

func linkOf(l Link) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: l.Name, Index: l.Index}}
}
