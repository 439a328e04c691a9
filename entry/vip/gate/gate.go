// Package gate is the kernel's side of virtual addresses: it puts them on an interface of this host, tells the
// network, and ends their use on time whatever becomes of the process.
//
// A Permit says until when an address may be used. The kernel keeps to it by itself: an eBPF filter on the interface
// drops what answers for the address later than that. So a process that is killed, frozen or starved stops holding an
// address at the same moment as one that is well. Where the kernel refuses eBPF, the lifetimes of addresses do it, by
// whole seconds: see Gate.Exact.
//
// Package vip decides who holds which address, and calls this one. This package knows nothing of clusters, and touches
// nothing but the addresses that it is given and filters of its own. It works on Linux; elsewhere Open says so.
package gate

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"
)

// Link is a network interface.
type Link struct {
	Name  string
	Index int
	MAC   net.HardwareAddr
}

// Permit says how far an address may be used. Its times are deadlines on the clock of Now; zero is long over.
type Permit struct {
	// Ask is until when this host answers who asks for the address by ARP or neighbour discovery.
	Ask time.Duration
	// Use is until when packets to and from the address pass. Once it is over, the address is taken away.
	Use time.Duration
	// New is until when connections may begin. It is earlier than Use, so that a frozen process accepts fewer of them.
	New time.Duration
	// Second is until when TCP packets that belong to no connection of this host go on to MAC, the last holder, which
	// still serves the connections that it had.
	Second time.Duration
	MAC    [6]byte
}

// Presence is what a host does with an anycast address, which routers send to several hosts.
type Presence int

// The presences.
const (
	Absent    Presence = iota
	Served             // packets for it are taken, but no routing daemon announces it any more
	Announced          // it is on an interface, for a routing daemon to announce
)

// Config is what a Gate needs. The zero value works.
type Config struct {
	// Logger hears what an operator should know; nil: nobody does.
	Logger *slog.Logger
	// Conflict is called when another host announces an address that this one holds; nil: nobody is. It must not
	// block, and must not call the Gate.
	Conflict func(address netip.Addr, link Link, other net.HardwareAddr)
}

var (
	// ErrUnsupported means that this system cannot hold addresses at all.
	ErrUnsupported = errors.New("gate: virtual addresses need Linux")
	// ErrPrivileges means that the process may not hold addresses. Its text says what to add to the unit.
	ErrPrivileges = errors.New("gate: this process may not hold virtual addresses")
)
