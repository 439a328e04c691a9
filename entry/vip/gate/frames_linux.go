package gate

import (
	"encoding/binary"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

var (
	broadcast = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	nobody    = net.HardwareAddr{0, 0, 0, 0, 0, 0}
	allNodes  = netip.MustParseAddr("ff02::1")
)

// frame is an Ethernet frame, and its type for the socket that sends it.
type frame struct {
	bytes     []byte
	etherType uint16
}

// announcements are the frames that tell the network where an address is now. For IPv4 they are two, as some devices
// learn only from requests and others only from replies.
func announcements(address netip.Addr, mac net.HardwareAddr) []frame {
	if address.Is4() {
		return []frame{
			arp(arpRequest, mac, address, nobody, address),
			arp(arpReply, mac, address, mac, address),
		}
	}
	const override = 0x20 // what the neighbours know is out of date
	message := append([]byte{136, 0, 0, 0, override, 0, 0, 0}, address.AsSlice()...)
	message = append(append(message, optionTargetMAC, 1), mac...)
	return []frame{icmp6(mac, address, allNodes, message)}
}

// question asks who has an address, in the name of nobody, so that no neighbour learns anything from it (RFC 5227,
// RFC 4862).
func question(address netip.Addr, mac net.HardwareAddr) frame {
	if address.Is4() {
		return arp(arpRequest, mac, netip.IPv4Unspecified(), nobody, address)
	}
	group := address.As16()
	copy(group[:], []byte{0xff, 0x02, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff}) // the solicited-node group: ff02::1:ff and 3 bytes
	message := append([]byte{135, 0, 0, 0, 0, 0, 0, 0}, address.AsSlice()...)
	return icmp6(mac, netip.IPv6Unspecified(), netip.AddrFrom16(group), message)
}

const arpRequest, arpReply = 1, 2

func arp(operation byte, from net.HardwareAddr, sender netip.Addr, to net.HardwareAddr, target netip.Addr) frame {
	b := ethernet(broadcast, from, unix.ETH_P_ARP)
	b = append(b, 0, 1, 8, 0, 6, 4, 0, operation) // Ethernet and IPv4
	b = append(append(b, from...), sender.AsSlice()...)
	b = append(append(b, to...), target.AsSlice()...)
	return frame{b, unix.ETH_P_ARP}
}

// icmp6 completes a message for a multicast group.
func icmp6(mac net.HardwareAddr, from, to netip.Addr, message []byte) frame {
	group := to.As16()
	b := ethernet(append(net.HardwareAddr{0x33, 0x33}, group[12:]...), mac, unix.ETH_P_IPV6)
	b = append(b, 0x60, 0, 0, 0, 0, byte(len(message)), unix.IPPROTO_ICMPV6, 255)
	addresses := append(from.AsSlice(), to.AsSlice()...)
	pseudo := append(addresses, 0, 0, 0, byte(len(message)), 0, 0, 0, unix.IPPROTO_ICMPV6)
	binary.BigEndian.PutUint16(message[2:], checksum(append(pseudo, message...)))
	return frame{append(append(b, addresses...), message...), unix.ETH_P_IPV6}
}

func ethernet(to, from net.HardwareAddr, etherType uint16) []byte {
	b := make([]byte, 0, 96)
	return binary.BigEndian.AppendUint16(append(append(b, to...), from...), etherType)
}

// checksum is that of RFC 1071, for an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// claimOfARP reads who an ARP packet says has which address. ok is false for one that claims nothing.
func claimOfARP(b []byte) (address netip.Addr, mac net.HardwareAddr, ok bool) {
	if len(b) < 28 || [6]byte(b[:6]) != [6]byte{0, 1, 8, 0, 6, 4} {
		return address, nil, false
	}
	address = netip.AddrFrom4([4]byte(b[14:18]))
	return address, net.HardwareAddr(b[8:14]), !address.IsUnspecified()
}

const optionTargetMAC = 2

// claimOfAdvertisement reads the same from a neighbour advertisement. An advertisement need not name a MAC: nobody.
func claimOfAdvertisement(b []byte) (address netip.Addr, mac net.HardwareAddr, ok bool) {
	if len(b) < 24 || b[0] != 136 {
		return address, nil, false
	}
	mac = nobody
	for o := b[24:]; len(o) >= 8 && o[1] > 0 && len(o) >= 8*int(o[1]); o = o[8*int(o[1]):] {
		if o[0] == optionTargetMAC {
			mac = net.HardwareAddr(o[2:8])
		}
	}
	return netip.AddrFrom16([16]byte(b[8:24])), mac, true
}
