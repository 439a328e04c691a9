package fdlimit

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// ErrNoPort means that the node's connections to one address have used up its source ports.
var ErrNoPort = errors.New("this node has no free source port for the backend; widen net.ipv4.ip_local_port_range, or give the backend more addresses")

// NameNoPort adds [ErrNoPort] to the error of a connection that failed for lack of source ports, and returns other errors
// unchanged. to is the peer's address. It may be invalid if the error is from package net, which includes the address.
func NameNoPort(err error, to netip.Addr) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		if tcp, ok := op.Addr.(*net.TCPAddr); ok {
			to = tcp.AddrPort().Addr()
		}
	}
	noTCPPort := errors.Is(err, syscall.EADDRNOTAVAIL) && hasSourceAddress(to)
	if errors.Is(err, ErrNoPort) || !noTCPPort && !noUDPPort(err) {
		return err
	}
	return fmt.Errorf("%w: %w", err, ErrNoPort)
}

// OutOfPorts reports whether a connection failed for lack of source ports. err must be from package net or [NameNoPort].
func OutOfPorts(err error) bool { return errors.Is(NameNoPort(err, netip.Addr{}), ErrNoPort) }

// noUDPPort reports whether connecting a UDP socket failed, because Linux found no port to bind it to.
func noUDPPort(err error) bool {
	call, ok := errors.AsType[*os.SyscallError](err)
	return ok && call.Syscall == "connect" && call.Err == syscall.EAGAIN
}

// hasSourceAddress reports whether the host has an address from which to reach to. Without one, an IPv6 connection fails
// with the same error as without a port. Connecting a UDP socket sends no packet.
func hasSourceAddress(to netip.Addr) bool {
	if to = to.Unmap(); !to.Is6() {
		return to.IsValid()
	}
	const anyPort = 9
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, anyPort)))
	if err == nil {
		conn.Close()
	}
	return err == nil
}
