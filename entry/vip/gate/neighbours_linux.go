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

// Announce tells the network once that the address is here now. The filter lets that through only as long as the
// permit's Ask, so that a process that stood still does not announce what it has lost.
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
		return fmt.Errorf("it is not permitted now, or the interface is overloaded: %w", err)
	}
	return err
}

func networkOrder(v uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v))
}

// Asking whether somebody has an address: so many questions, and so long for each answer.
const (
	questions    = 3
	answerWithin = 250 * time.Millisecond
)

// Taken asks the network whether another host has an address, and gives its MAC; nil: nobody has answered. Call it
// before the address is held here for the first time; it takes 0.75 s if nobody has it.
func (g *Gate) Taken(ctx context.Context, address netip.Addr, link Link) (net.HardwareAddr, error) {
	if err := g.ears.open(g.heard, g.hurry); err != nil {
		return nil, err
	}
	answer := make(chan net.HardwareAddr, 1)
	g.ears.expect(answer, address)
	defer g.ears.unexpect(answer)
	next := time.NewTicker(answerWithin)
	defer next.Stop()
	for range questions {
		if err := g.send(question(address, link.MAC), link); err != nil {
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

// heard is told that a host says that it has an address.
func (g *Gate) heard(address netip.Addr, mac net.HardwareAddr, link int) {
	v, err := g.host.look()
	if err != nil {
		return
	}
	for _, l := range v.links {
		if bytes.Equal(l.HardwareAddr, mac) {
			return // this host itself
		}
	}
	g.ears.answer(address, mac)
	g.mu.Lock()
	h := g.held[address]
	conflict := h != nil && Now() < h.permit.Ask
	g.mu.Unlock()
	if conflict && g.cfg.Conflict != nil {
		g.cfg.Conflict(address, h.link, slices.Clone(mac))
	}
}

// ears hears what hosts on the network say about addresses, from the first time that somebody wants to know.
type ears struct {
	mu       sync.Mutex
	files    []*os.File
	reading  sync.WaitGroup
	closed   bool
	expected map[chan<- net.HardwareAddr]netip.Addr
}

// claims is told who says that it has which address, and by which interface. The MAC is only lent.
type claims func(address netip.Addr, mac net.HardwareAddr, link int)

// open begins to listen. removed is called when something has been taken away from an interface of this host.
func (e *ears) open(tell claims, removed func()) error {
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
		return fmt.Errorf("gate: hear ARP: %w", err)
	}
	e.read(arp, "arp", func(b, _ []byte, from unix.Sockaddr) {
		address, mac, ok := claimOfARP(b)
		if l, isLink := from.(*unix.SockaddrLinklayer); ok && isLink {
			tell(address, mac, l.Ifindex)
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
		return nil // a host without IPv6
	}
	if err != nil {
		return fmt.Errorf("gate: hear neighbour advertisements: %w", err)
	}
	e.read(icmp, "icmp6", func(b, control []byte, _ unix.Sockaddr) {
		address, mac, ok := claimOfAdvertisement(b)
		if link, near := origin(control); ok && near {
			tell(address, mac, link)
		}
	})
	return nil
}

// removals makes a socket that hears of changes to addresses and filters of interfaces.
func removals() (fd int, err error) {
	fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return -1, fmt.Errorf("gate: open netlink: %w", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_TC}); err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("gate: hear changes of interfaces: %w", err)
	}
	return fd, nil
}

// anyRemoval says whether one of the messages tells of something that is gone.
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

// advertisements makes a socket that gets neighbour advertisements and nothing else.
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

// origin reads by which interface a message came, and whether its sender is on the same network: a router would have
// lowered the hop limit.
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

// read hands each packet of a socket on until close.
func (e *ears) read(fd int, name string, packet func(b, control []byte, from unix.Sockaddr)) {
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
			if failed == nil { // an interface that went down is reported once, as an error
				packet(b[:n], control[:nc], from)
			}
		}
	})
}

func (e *ears) close() {
	e.mu.Lock()
	e.closed = true
	files := e.files
	e.mu.Unlock()
	for _, f := range files {
		f.Close()
	}
	e.reading.Wait()
}

func (e *ears) expect(answer chan<- net.HardwareAddr, address netip.Addr) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.expected == nil {
		e.expected = map[chan<- net.HardwareAddr]netip.Addr{}
	}
	e.expected[answer] = address
}

func (e *ears) unexpect(answer chan<- net.HardwareAddr) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.expected, answer)
}

// answer tells those who wait for it that a host has an address.
func (e *ears) answer(address netip.Addr, mac net.HardwareAddr) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for c, a := range e.expected {
		if a == address {
			select {
			case c <- slices.Clone(mac):
			default:
			}
		}
	}
}
