// Package clientid defines which IP addresses count as one client. Every limit, judgment and report that concerns a
// single client uses this definition.
//
// A client is an IPv4 address or an IPv6 /64, because one subscriber has at least a /64 (RFC 6177). The exception is a
// NAT64 translator, which gives all IPv4 clients addresses in one prefix. Each of those addresses is a client.
package clientid

import (
	"encoding/binary"
	"net/netip"
)

// The lengths of the prefixes by which addresses are grouped.
const (
	clientBits6    = 64
	networkBits4   = 24
	networkBits6   = 48
	translatorBits = 96 // the longest prefix of a translator; an IPv4 address follows it
)

// The prefixes that are reserved for NAT64 translators. A translator with another prefix cannot be recognized.
var (
	wellKnown = netip.MustParsePrefix("64:ff9b::/96")   // RFC 6052
	localUse  = netip.MustParsePrefix("64:ff9b:1::/48") // RFC 8215; the IPv4 address has no fixed position
)

// ID identifies a client. IDs are comparable, and the zero ID stands for an unknown client.
type ID struct{ addr netip.Addr }

// Of returns the client that uses an address. It does not allocate.
func Of(a netip.Addr) ID {
	a = a.Unmap().WithZone("")
	if !a.Is6() || localUse.Contains(a) {
		return ID{a}
	}
	b := a.As16()
	if wellKnown.Contains(a) {
		return ID{netip.AddrFrom4([4]byte(b[12:]))}
	}
	clear(b[clientBits6/8:])
	return ID{netip.AddrFrom16(b)}
}

// As16 returns the ID as an IPv6 address. Nodes of different versions must get the same result.
func (id ID) As16() [16]byte { return id.addr.As16() }

// Hash returns a number that is 0 only for the zero ID. Nodes of different versions must get the same result.
func (id ID) Hash() uint64 {
	if !id.addr.IsValid() {
		return 0
	}
	b := id.addr.As16()
	return (binary.BigEndian.Uint64(b[:8])*0x9E3779B97F4A7C15^binary.BigEndian.Uint64(b[8:]))<<1 | 1
}

// Key returns the ID as raw bytes, for tables that also have other keys. Nodes exchange it for rate limits and split
// traffic by it, so it must not change between versions.
func (id ID) Key() string {
	b := id.addr.As16()
	switch {
	case !id.addr.IsValid():
		return ""
	case id.addr.Is4():
		return string(b[12:])
	case localUse.Contains(id.addr):
		return string(b[:])
	}
	return string(b[:clientBits6/8])
}

// Range returns the addresses of the client that uses a, in the form in which they arrive. A block of that range stops
// the client and no other.
func Range(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	if a.Is4() || a.IsLoopback() || Translated(a) {
		return netip.PrefixFrom(a, a.BitLen())
	}
	return netip.PrefixFrom(a, clientBits6).Masked()
}

// Network is like [Range] for the client and its neighbors: an IPv4 /24, also behind a translator, or an IPv6 /48.
func Network(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	bits := networkBits6
	switch {
	case a.Is4():
		bits = networkBits4
	case a.IsLoopback():
		bits = a.BitLen()
	case Translated(a):
		bits = translatorBits + networkBits4
	}
	return netip.PrefixFrom(a, bits).Masked()
}

// Translated reports whether a is the address of an IPv4 client behind a NAT64 translator.
func Translated(a netip.Addr) bool { return wellKnown.Contains(a) || localUse.Contains(a) }

// CoversTranslator reports whether p is wide enough to contain all IPv4 clients of a NAT64 translator.
func CoversTranslator(p netip.Prefix) bool {
	return p.Bits() <= translatorBits && (p.Overlaps(wellKnown) || p.Overlaps(localUse))
}
