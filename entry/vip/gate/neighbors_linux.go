package gate

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Announce sends a gratuitous ARP or neighbor advertisement for the address. The filter drops it after Permit.AnswerUntil, so a
// process that was paused cannot announce an address it has lost.
func (g *Gate) Announce(address netip.Addr, link Link) error {
	for _, f := range announcements(address, link.MAC) {
		if err := g.send(f, link); err != nil {
			return fmt.Errorf("gate: announce %s on %s: %w", address, link.Name, err)
		}
	}
	return nil
}

func (g *Gate) send(f frame, link Link) error {
	to := &unix.SockaddrLinklayer{Protocol: networkOrder(f.etherType), Ifindex: link.Index, Halen: 6}
	copy(to.Addr[:], f.bytes)
	err := unix.Sendto(g.sender, f.bytes, 0, to)
	if errors.Is(err, unix.ENOBUFS) && g.filter != nil {
		return fmt.Errorf("the lease has expired or the interface is overloaded: %w", err)
	}
	return err
}

func networkOrder(v uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v))
}

// The number of probes that Taken sends, and how long it waits for a response to each.
const (
	probeCount   = 3
	probeTimeout = 250 * time.Millisecond
)

// Taken probes the network for another host that has the address. It returns that host's MAC address, or nil after 0.75
// s without a response. Call it before holding an address for the first time.
func (g *Gate) Taken(ctx context.Context, address netip.Addr, link Link) (net.HardwareAddr, error) {
	if err := g.listener.open(g.onClaim, g.wakeUp); err != nil {
		return nil, err
	}
	answer := make(chan net.HardwareAddr, 1)
	g.listener.expect(answer, func(c claim) bool { return c.address == address })
	defer g.listener.unexpect(answer)
	next := time.NewTicker(probeTimeout)
	defer next.Stop()
	for range probeCount {
		if err := g.send(probeFrame(address, link.MAC), link); err != nil {
			return nil, fmt.Errorf("gate: ask on %s who has %s: %w", link.Name, address, err)
		}
		select {
		case mac := <-answer:
			return mac, nil
		case <-next.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, nil
}

// claim is an ARP packet or neighbor advertisement in which a host states that it has an address.
type claim struct {
	address netip.Addr
	mac     net.HardwareAddr // valid only until the callback returns
	link    int              // receiving interface
	reply   bool             // the packet is a reply to a request from this host
}

// onClaim handles an ARP packet or neighbor advertisement from another host. It notifies waiting Taken and Ping calls,
// and calls Config.Conflict if this host holds the advertised address.
func (g *Gate) onClaim(c claim) {
	v, err := g.host.recentView()
	if err != nil {
		return
	}
	for _, l := range v.links {
		if bytes.Equal(l.HardwareAddr, c.mac) {
			return // ignore packets that this host sent itself
		}
	}
	g.listener.answer(c)
	g.mu.Lock()
	h := g.held[c.address]
	conflict := h != nil && Now() < h.permit.AnswerUntil
	g.mu.Unlock()
	if conflict && g.cfg.Conflict != nil {
		g.cfg.Conflict(c.address, h.link, slices.Clone(c.mac))
	}
}

// listener receives ARP packets, neighbor advertisements and netlink notifications. Its sockets are opened on first
// use.
type listener struct {
	mu       sync.Mutex
	files    []*os.File
	reading  sync.WaitGroup
	closed   bool
	expected map[chan<- net.HardwareAddr]func(claim) bool
}

// open starts listening, unless it has already started. removed is called when an address, qdisc or filter is removed
// from an interface.
func (e *listener) open(tell func(claim), removed func()) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return os.ErrClosed
	}
	if e.files != nil {
		return nil
	}
	arp, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, int(networkOrder(unix.ETH_P_ARP)))
	if err != nil {
		return fmt.Errorf("gate: listen for ARP: %w", err)
	}
	e.read(arp, "arp", func(b, _ []byte, from unix.Sockaddr) {
		address, mac, ok := claimOfARP(b)
		if l, isLink := from.(*unix.SockaddrLinklayer); ok && isLink {
			tell(claim{address, mac, l.Ifindex, b[7] == arpReply && l.Pkttype == unix.PACKET_HOST})
		}
	})
	changes, err := removals()
	if err != nil {
		return err
	}
	e.read(changes, "netlink", func(b, _ []byte, _ unix.Sockaddr) {
		if anyRemoval(b) {
			removed()
		}
	})
	icmp, err := advertisements()
	if errors.Is(err, unix.EAFNOSUPPORT) {
		return nil // the host has no IPv6 support
	}
	if err != nil {
		return fmt.Errorf("gate: listen for neighbor advertisements: %w", err)
	}
	e.read(icmp, "icmp6", func(b, control []byte, _ unix.Sockaddr) {
		address, mac, ok := claimOfAdvertisement(b)
		if link, near := origin(control); ok && near {
			const solicited = 0x40
			tell(claim{address, mac, link, b[4]&solicited != 0})
		}
	})
	return nil
}

// removals opens a netlink socket that receives changes to addresses and tc filters.
func removals() (fd int, err error) {
	fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return -1, fmt.Errorf("gate: open netlink: %w", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_TC}); err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("gate: listen for interface changes: %w", err)
	}
	return fd, nil
}

// anyRemoval reports whether any of the netlink messages in b is about a removed address, qdisc or filter.
func anyRemoval(b []byte) bool {
	for len(b) >= unix.SizeofNlMsghdr {
		length, kind := binary.NativeEndian.Uint32(b), binary.NativeEndian.Uint16(b[4:])
		if kind == unix.RTM_DELADDR || kind == unix.RTM_DELQDISC || kind == unix.RTM_DELTFILTER {
			return true
		}
		b = b[min(max(int(length+3)&^3, unix.SizeofNlMsghdr), len(b)):]
	}
	return false
}

// advertisements opens an ICMPv6 socket that receives only neighbor advertisements.
func advertisements() (fd int, err error) {
	fd, err = unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_ICMPV6)
	if err != nil {
		return -1, err
	}
	var block unix.ICMPv6Filter
	for i := range block.Data {
		block.Data[i] = ^uint32(0)
	}
	block.Data[136/32] &^= 1 << (136 % 32)
	err = errors.Join(
		unix.SetsockoptICMPv6Filter(fd, unix.IPPROTO_ICMPV6, unix.ICMPV6_FILTER, &block),
		unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1),
		unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVHOPLIMIT, 1),
	)
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// origin returns the interface on which a message arrived. near reports whether the sender is on the same link, which
// is the case if the hop limit is still 255.
func origin(control []byte) (link int, near bool) {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return 0, false
	}
	for _, m := range messages {
		switch {
		case m.Header.Type == unix.IPV6_PKTINFO && len(m.Data) >= 20:
			link = int(binary.NativeEndian.Uint32(m.Data[16:]))
		case m.Header.Type == unix.IPV6_HOPLIMIT && len(m.Data) >= 4:
			near = binary.NativeEndian.Uint32(m.Data) == 255
		}
	}
	return link, near
}

// read starts a goroutine that passes each packet from fd to the packet function until the listener is closed.
func (e *listener) read(fd int, name string, packet func(b, control []byte, from unix.Sockaddr)) {
	f := os.NewFile(uintptr(fd), name)
	e.files = append(e.files, f)
	e.reading.Go(func() {
		conn, err := f.SyscallConn()
		if err != nil {
			return
		}
		b, control := make([]byte, 1500), make([]byte, 128)
		for {
			var n, nc int
			var from unix.Sockaddr
			var failed error
			err := conn.Read(func(fd uintptr) bool {
				n, nc, _, from, failed = unix.Recvmsg(int(fd), b, control, 0)
				return failed != unix.EAGAIN
			})
			if err != nil {
				return
			}
			if failed == nil { // ignore read errors, such as the one that occurs when an interface goes down
				packet(b[:n], control[:nc], from)
			}
		}
	})
}

func (e *listener) close() {
	e.mu.Lock()
	e.closed = true
	files := e.files
	e.mu.Unlock()
	for _, f := range files {
		f.Close()
	}
	e.reading.Wait()
}

// expect makes the listener send the MAC address from each matching ARP packet or neighbor advertisement to the answer
// channel.
func (e *listener) expect(answer chan<- net.HardwareAddr, matches func(claim) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.expected == nil {
		e.expected = map[chan<- net.HardwareAddr]func(claim) bool{}
	}
	e.expected[answer] = matches
}

func (e *listener) unexpect(answer chan<- net.HardwareAddr) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.expected, answer)
}

// answer sends the MAC address in c to the Taken and Ping calls that are waiting for a matching ARP packet or neighbor
// advertisement.
func (e *listener) answer(c claim) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for answer, matches := range e.expected {
		if matches(c) {
			select {
			case answer <- slices.Clone(c.mac):
			default:
			}
		}
	}
}
