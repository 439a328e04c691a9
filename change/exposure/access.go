package exposure

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// addresses is a sorted list of disjoint networks.
type addresses []netip.Prefix

// addresses returns the addresses of an allow or deny list, including those of the networks that it names.
func (c *config) addresses(entries []string) addresses {
	key := strings.Join(entries, " ")
	if list, ok := c.lists[key]; ok {
		return list
	}
	var all addresses
	for _, entry := range entries {
		texts := []string{entry}
		if id, named := state.NetworkOf(entry); named {
			if n, ok := c.view.Network(id); ok {
				texts = n.Addresses
			}
		}
		for _, text := range texts {
			if p, err := state.ParseAddresses(text); err == nil {
				all = append(all, p)
			}
		}
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	list := all[:0]
	for _, p := range all {
		if len(list) == 0 || !list[len(list)-1].Contains(p.Addr()) {
			list = append(list, p)
		}
	}
	c.lists[key] = list
	return list
}

func (l addresses) contains(a netip.Addr) bool {
	i, found := slices.BinarySearchFunc(l, a, func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	return found || i > 0 && l[i-1].Contains(a)
}

// next returns the first address after the network p, or the zero Addr if p ends at the highest IPv4 or IPv6 address.
func next(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i := p.Bits(); i < len(b)*8; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	last, _ := netip.AddrFromSlice(b) // cannot fail, because b has the length of an address
	return last.Next()
}

// anyAddress reports whether f returns true for any IP address. It tests only the boundaries of the networks in lists,
// so f must be constant between those boundaries.
func anyAddress(f func(netip.Addr) bool, lists ...addresses) bool {
	if f(netip.IPv4Unspecified()) || f(netip.IPv6Unspecified()) {
		return true
	}
	return slices.ContainsFunc(lists, func(l addresses) bool {
		return slices.ContainsFunc(l, func(p netip.Prefix) bool {
			after := next(p)
			return f(p.Addr()) || after.IsValid() && f(after)
		})
	})
}

// filter is a compiled access list.
type filter struct {
	allow, deny addresses
	allowsAll   bool // true if there is no allow list
}

func (g guard) filter() filter {
	if g.owner == nil {
		return filter{allowsAll: true}
	}
	return filter{g.config.addresses(g.access.Allow), g.config.addresses(g.access.Deny), len(g.access.Allow) == 0}
}

func (f filter) admits(a netip.Addr) bool {
	return (f.allowsAll || f.allow.contains(a)) && !f.deny.contains(a)
}

// admitsMore reports whether f admits an address that old rejects.
func (f filter) admitsMore(old filter) bool {
	return anyAddress(func(a netip.Addr) bool { return f.admits(a) && !old.admits(a) }, f.allow, f.deny, old.allow, old.deny)
}

// admitsRevoked reports whether f admits an address that was admits and is rejects.
func (f filter) admitsRevoked(was, is filter) bool {
	escapes := func(a netip.Addr) bool { return f.admits(a) && was.admits(a) && !is.admits(a) }
	return anyAddress(escapes, f.allow, f.deny, was.allow, was.deny, is.allow, is.deny)
}

// allowsFamily reports whether g's allow list covers every IPv4 address or, if ipv4 is false, every IPv6 address.
func (g guard) allowsFamily(ipv4 bool) bool {
	return len(g.access.Allow) == 0 || g.config.addresses(g.access.Allow).hasFamily(ipv4)
}

// hasFamily reports whether l covers every IPv4 address or, if ipv4 is false, every IPv6 address.
func (l addresses) hasFamily(ipv4 bool) bool {
	return !anyAddress(func(a netip.Addr) bool { return a.Is4() == ipv4 && !l.contains(a) }, l)
}

// rejectsAll reports whether g's access list rejects every address.
func (g guard) rejectsAll() bool {
	f := g.filter()
	return !anyAddress(f.admits, f.allow, f.deny)
}

// keepsStrangersOut reports whether g protects content. A list that only denies some addresses does not.
func (g guard) keepsStrangersOut() bool {
	if g.owner == nil || g.kind != Access {
		return g.owner != nil
	}
	f := g.filter()
	return !f.allowsAll || f.deny.hasFamily(true) || f.deny.hasFamily(false)
}

// compareEditedAccess reports how an edit has weakened the access list of one route or frontend.
func compareEditedAccess(was, is guard) weakness {
	opened := func(ipv4 bool) bool { return is.allowsFamily(ipv4) && !was.allowsFamily(ipv4) }
	kept := slices.ContainsFunc(was.access.Deny, func(entry string) bool { return slices.Contains(is.access.Deny, entry) })
	switch {
	case (opened(true) || opened(false)) && is.filter().admitsMore(was.filter()):
		return allowsEveryone
	case len(was.access.Deny) > 0 && !kept && admitsDenied(was, is):
		return denyListDropped
	}
	return notWeaker
}

// admitsDenied reports whether the new access list (is) admits an address that the old one (was) denied. If the new
// list has no allow entries, removing a named network from the deny list counts even if that network is still empty.
func admitsDenied(was, is guard) bool {
	f, denied := is.filter(), was.config.addresses(was.access.Deny)
	lostNetwork := slices.ContainsFunc(was.access.Deny, func(entry string) bool {
		_, named := state.NetworkOf(entry)
		return named && (is.owner == nil || !slices.Contains(is.access.Deny, entry))
	})
	return lostNetwork && f.allowsAll && !is.rejectsAll() ||
		anyAddress(func(a netip.Addr) bool { return f.admits(a) && denied.contains(a) }, f.allow, f.deny, denied)
}

// compareReplacedAccess reports how an access list is weakened when it is replaced by the list of a different route or
// frontend, or by no list.
func compareReplacedAccess(was, is guard) weakness {
	switch {
	case !is.filter().admitsMore(was.filter()) && !admitsDenied(was, is):
		return notWeaker
	case is.owner == nil:
		return missing
	}
	return admitsOthers
}
