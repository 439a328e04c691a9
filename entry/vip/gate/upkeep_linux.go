package gate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// lookAfter renews what is held and takes away what is over, soon after each Set and when a permit ends.
func (g *Gate) lookAfter(ctx context.Context) {
	over := time.NewTimer(time.Hour)
	defer over.Stop()
	rested := time.NewTimer(0)
	defer rested.Stop()
	var wake chan struct{} // nil while it rests: many calls of Set at a time are one reason to look
	for {
		select {
		case <-rested.C:
			wake = g.wake
			continue
		case <-wake:
		case <-over.C:
		case <-ctx.Done():
			return
		}
		wake = nil
		over.Reset(g.tend())
		rested.Reset(lookEvery)
	}
}

// tend looks at everything that is held, and says when to do so again at the latest.
func (g *Gate) tend() time.Duration {
	g.changing.Lock()
	defer g.changing.Unlock()
	held := g.holdings()
	if len(held) == 0 {
		return time.Hour
	}
	v, err := g.host.lookNow()
	if err != nil {
		g.cfg.Logger.Error("virtual addresses cannot be renewed", "error", err)
		return time.Second
	}
	next := lifetime * time.Second / 4
	guarded := map[int]bool{}
	for address, h := range held {
		g.mu.Lock()
		now, end := Now(), g.end(h.permit)
		h.over = h.over || end <= now // from here on a Set begins anew
		over := h.over
		g.mu.Unlock()
		if over {
			if err := g.remove(address, h); err != nil {
				g.cfg.Logger.Error("a virtual address cannot be taken away", "error", err)
				next = min(next, time.Second)
			}
			continue
		}
		next = min(next, end-now)
		err := g.keep(v, address, h, guarded)
		g.mu.Lock()
		h.err = err
		g.mu.Unlock()
	}
	return next
}

// end is when an address has to be gone.
func (g *Gate) end(p Permit) time.Duration {
	if g.filter == nil {
		return min(p.Ask, p.Use) // nothing else keeps the kernel from answering for it
	}
	return p.Use
}

// keep sees to it that an address is on its interface, and the filter on each that may hear questions for it. guarded
// has the interfaces that are done. g.changing is held.
func (g *Gate) keep(v view, address netip.Addr, h *holding, guarded map[int]bool) error {
	links := []int{h.link.Index}
	for _, l := range v.sees(address) {
		links = append(links, l.Index) // Linux answers by any interface for the addresses of all
	}
	for _, l := range links {
		if guarded[l] {
			continue
		}
		if err := g.filter.attach(g.route, l); err != nil {
			return err
		}
		guarded[l] = true
	}
	g.mu.Lock()
	end, seat := g.end(h.permit), v.seat(address, h)
	g.mu.Unlock()
	if g.filter != nil {
		if !v.fresh(address, seat) {
			if err := g.host.putAddress(address, seat, lifetime); err != nil {
				return err
			}
		}
		if seat.Index != h.seat.Index {
			if err := g.host.removeAddress(address, h.seat); err != nil {
				return err
			}
			h.seat = seat
		}
		return nil
	}
	if err := g.host.putAddress(address, h.link, max(shortLifetime, int((end-Now())/time.Second))); err != nil {
		return err
	}
	if Now() >= end { // the process stood still meanwhile
		return g.remove(address, h)
	}
	return nil
}

// seat is the interface that has an address. It is that of the holding, but for an IPv6 address that only serves older
// connections it is the loopback interface: Linux then asks for the MACs of their clients in the name of another
// address, and not in one that the clients should find elsewhere. g.mu is held.
func (v view) seat(address netip.Addr, h *holding) Link {
	if seatsElsewhere(address, h.permit) {
		for _, l := range v.links {
			if l.Flags&net.FlagLoopback != 0 {
				return Link{Name: l.Name, Index: l.Index}
			}
		}
	}
	return h.link
}

func seatsElsewhere(address netip.Addr, p Permit) bool { return address.Is6() && p.Ask <= Now() }

// fresh says whether an address is on its interface with most of its lifetime.
func (v view) fresh(address netip.Addr, link Link) bool {
	return slices.ContainsFunc(v.addresses, func(a netlink.Addr) bool {
		return a.LinkIndex == link.Index && a.ValidLft >= lifetime && prefixOf(a).Addr() == address
	})
}

// errBusy means that another process has the addresses of this host.
var errBusy = errors.New("another lbnode on this host holds its virtual addresses")

// claim makes this process the one that holds addresses on this host, and takes away what an earlier one has left.
// g.changing is held.
func (g *Gate) claim() error {
	if g.claimed.Load() {
		return nil
	}
	// The name can have only one process of a network namespace, and is free again when that has ended, however it did.
	switch err := unix.Bind(g.lock, lockName()); {
	case errors.Is(err, unix.EADDRINUSE):
		if mayHold(lockOwner()) {
			return errBusy
		}
		g.cfg.Logger.Warn("a process without privileges has taken the name by which nodes exclude each other; this one goes on without it")
	case err != nil && !errors.Is(err, unix.EINVAL): // EINVAL: it has the name already
		return fmt.Errorf("gate: claim the addresses of this host: %w", err)
	default:
		if err := unix.Listen(g.lock, 1); err != nil {
			return fmt.Errorf("gate: claim the addresses of this host: %w", err)
		}
	}
	if err := g.sweep(); err != nil {
		return err
	}
	g.claimed.Store(true)
	return nil
}

func lockName() unix.Sockaddr { return &unix.SockaddrUnix{Name: "@lbnode/vip"} }

// lockOwner is the process that has the name; 0: it cannot be told.
func lockOwner() int32 {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	if err := unix.Connect(fd, lockName()); err != nil { // nobody accepts: it works for the first who ask
		return 0
	}
	owner, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0
	}
	return owner.Pid
}

// mayHold says whether a process could hold addresses. Any user can take a name, and must not keep nodes from their work
// by that.
func mayHold(pid int32) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return true
	}
	_, rest, _ := strings.Cut(string(b), "\nCapEff:\t")
	line, _, _ := strings.Cut(rest, "\n")
	capabilities, err := strconv.ParseUint(line, 16, 64)
	return err != nil || capabilities&(1<<unix.CAP_NET_ADMIN) != 0
}

// sweep takes away addresses and filters that an earlier process has left; the addresses first, as nothing would keep
// the kernel from answering for them.
func (g *Gate) sweep() error {
	v, err := g.host.lookNow()
	if err != nil {
		return err
	}
	for _, a := range v.addresses {
		if l := v.link(a.LinkIndex); l != nil && ours(a) {
			if err := g.host.removeAddress(prefixOf(a).Addr(), Link{Name: l.Name, Index: l.Index}); err != nil {
				return err
			}
		}
	}
	if err := g.sweepRoutes(); err != nil {
		return err
	}
	for _, l := range v.links {
		if l.Flags&net.FlagLoopback == 0 {
			detach(g.route, l.Index)
		}
	}
	return nil
}
