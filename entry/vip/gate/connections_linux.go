package gate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// States of TCP sockets that still have something to do for somebody.
const (
	tcpEstablished = 1
	tcpSynRecv     = 3
	tcpFinWait1    = 4
	tcpFinWait2    = 5
	tcpCloseWait   = 8
	tcpLastAck     = 9
	tcpClosing     = 11

	openStates = 1<<tcpEstablished | 1<<tcpSynRecv | 1<<tcpFinWait1 | 1<<tcpFinWait2 | 1<<tcpCloseWait | 1<<tcpLastAck | 1<<tcpClosing
)

// Connections counts the TCP connections of this host that use the address.
func (g *Gate) Connections(address netip.Addr) (int, error) {
	count := 0
	// A socket of IPv6 has connections of IPv4 too.
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		if family == unix.AF_INET && address.Is6() {
			continue
		}
		req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		req.AddRawData(socketsOf(family, address))
		err := req.ExecuteIter(unix.NETLINK_INET_DIAG, nl.SOCK_DIAG_BY_FAMILY, func(socket []byte) bool {
			if busy(socket) {
				count++
			}
			return true
		})
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return 0, fmt.Errorf("gate: count connections of %s: %w", address, err)
		}
	}
	return count, nil
}

// socketsOf asks for the TCP sockets whose own address is this one (struct inet_diag_req_v2, and a condition in the
// kernel's bytecode for such questions).
func socketsOf(family uint8, address netip.Addr) []byte {
	const (
		requestSize  = 56
		byteCode     = 1 // INET_DIAG_REQ_BYTECODE
		sourceEquals = 7 // INET_DIAG_BC_S_COND
		anyPort      = ^uint32(0)
	)
	b := make([]byte, requestSize, requestSize+32)
	b[0], b[1] = family, unix.IPPROTO_TCP
	binary.NativeEndian.PutUint32(b[4:], openStates)

	order := binary.NativeEndian
	ip := address.AsSlice()
	size := uint16(4 + 8 + len(ip)) // the operation, its condition, the address
	b = order.AppendUint16(b, 4+size)
	b = order.AppendUint16(b, byteCode)
	b = order.AppendUint16(append(b, sourceEquals, byte(size)), size+4) // true: to the end; false: past it
	conditionFamily := byte(unix.AF_INET)
	if address.Is6() {
		conditionFamily = unix.AF_INET6
	}
	b = order.AppendUint32(append(b, conditionFamily, byte(address.BitLen()), 0, 0), anyPort)
	return append(b, ip...)
}

// busy tells a socket that still matters to somebody from one that has sent everything and belongs to no process: its
// client just has not closed its side.
func busy(socket []byte) bool {
	const stateAt, inodeAt = 1, 68
	if len(socket) < inodeAt+4 {
		return false
	}
	return socket[stateAt] != tcpFinWait2 || binary.NativeEndian.Uint32(socket[inodeAt:]) != 0
}
