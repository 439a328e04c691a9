//go:build !linux

package gate

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// started is where the clock of Now begins.
var started = time.Now()

// Now is the time since the process began, which no change of the date moves. It may stand still while the machine
// sleeps: who grants leases by it then waits longer than it must, which is the safe side.
func Now() time.Duration { return time.Since(started) }

// Gate does not exist on this system.
type Gate struct{}

// Open says that this system cannot hold addresses.
func Open(Config) (*Gate, error) { return nil, ErrUnsupported }

func (*Gate) Find(netip.Addr, string) (Link, error)        { return Link{}, ErrUnsupported }
func (*Gate) Set(netip.Addr, Link, Permit) error           { return ErrUnsupported }
func (*Gate) FindAnycast(netip.Addr, string) (Link, error) { return Link{}, ErrUnsupported }
func (*Gate) Place(netip.Addr, Link, Presence) error       { return ErrUnsupported }
func (*Gate) Announce(netip.Addr, Link) error              { return ErrUnsupported }
func (*Gate) Connections(netip.Addr) (int, error)          { return 0, ErrUnsupported }
func (*Gate) Exact() bool                                  { return false }
func (*Gate) Inexact() error                               { return ErrUnsupported }
func (*Gate) Close() error                                 { return nil }
func (*Gate) Taken(context.Context, netip.Addr, Link) (net.HardwareAddr, error) {
	return nil, ErrUnsupported
}
