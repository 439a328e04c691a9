package gate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Now is the time since this machine has booted, also while it slept, which no change of the date moves. The kernel
// compares permits with the same clock.
func Now() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic("CLOCK_BOOTTIME cannot be read: " + err.Error()) // every kernel since 2.6.39 has it
	}
	return time.Duration(t.Nano())
}

// Gate holds virtual addresses on the interfaces of this host. Its methods may be called concurrently; calls for one
// address take effect in their order.
//
// Renewing a permit is a write to the kernel's map and never waits. Addresses and filters are changed by netlink, which
// waits for whoever else changes the host's network, for seconds at worst. So a goroutine looks after what is held:
// it renews lifetimes, and puts back what somebody has removed.
type Gate struct {
	cfg     Config
	route   *netlink.Handle
	sender  int // a packet socket that only sends
	filter  *filter
	inexact error // why there is no filter
	host    host
	ears    ears

	stop context.CancelFunc
	done sync.WaitGroup
	wake chan struct{}

	// changing is held while addresses and filters change. It is taken before mu.
	changing sync.Mutex
	lock     int // a socket whose name says that this process holds the addresses of this host
	claimed  atomic.Bool

	placed map[netip.Addr]placed // anycast addresses; changing guards it

	mu   sync.Mutex
	held map[netip.Addr]*holding
}

// holding is an address that this host has.
type holding struct {
	link   Link
	seat   Link // what has the address now: see view.seat. Gate.changing guards it
	permit Permit
	over   bool  // it is being taken away; a later Set begins anew
	err    error // of the last attempt to renew it
}

// Open makes a Gate, and takes away what an earlier process has left. It needs CAP_NET_ADMIN and CAP_NET_RAW; with
// CAP_BPF as well it is exact.
func Open(cfg Config) (_ *Gate, err error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	g := &Gate{cfg: cfg, sender: -1, lock: -1, wake: make(chan struct{}, 1), held: map[netip.Addr]*holding{}, placed: map[netip.Addr]placed{}}
	defer func() {
		if err != nil {
			g.release()
		}
	}()
	if g.sender, err = privileged(); err != nil {
		return nil, err
	}
	if g.route, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return nil, fmt.Errorf("gate: open netlink: %w", err)
	}
	g.host.route = g.route
	if g.lock, err = unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0); err != nil {
		return nil, fmt.Errorf("gate: make a socket: %w", err)
	}
	if g.filter, g.inexact = loadFilter(); g.inexact != nil {
		cfg.Logger.Warn("the kernel refuses eBPF: virtual addresses move more slowly, and planned moves break connections",
			"error", g.inexact, "fix", "CAP_BPF for the process, and Linux 5.8 or newer")
	}
	if err := g.claim(); err != nil && !errors.Is(err, errBusy) {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	g.stop = stop
	g.done.Go(func() { g.lookAfter(ctx) })
	return g, nil
}

// Exact says whether the kernel ends permits to the millisecond. Otherwise lifetimes of addresses do it: an address
// may be there for up to 1.3 s longer than Permit.Use says, and goes at once when Ask is over, with the connections
// that it has.
func (g *Gate) Exact() bool { return g.filter != nil }

// Inexact is why Exact is false, or nil.
func (g *Gate) Inexact() error { return g.inexact }

// Set says how far an address may be used. The first call puts it on the interface and returns when it is there;
// later ones renew the permit and do not wait, except where Ask begins or ends. Once Use is over, the address is taken away, whether or not Set is
// called again; with a permit that is over already, it is gone when Set returns.
//
// An error means that the address may not work, not that it is not there.
func (g *Gate) Set(address netip.Addr, link Link, p Permit) error {
	over := g.end(p) <= Now()
	g.mu.Lock()
	h := g.held[address]
	if h != nil && !h.over && h.link.Index == link.Index {
		reseat := g.filter != nil && seatsElsewhere(address, h.permit) != seatsElsewhere(address, p)
		h.permit, h.over = p, over
		err := errors.Join(g.filter.permit(address, p), h.err)
		if !over {
			g.mu.Unlock()
			if reseat {
				return errors.Join(err, g.reseat(address, h))
			}
			g.hurry()
			return err
		}
	}
	g.mu.Unlock()
	g.changing.Lock()
	defer g.changing.Unlock()
	if over {
		return g.remove(address, h)
	}
	defer g.hurry() // to notice when the permit ends
	return g.put(address, &holding{link: link, seat: link, permit: p})
}

// reseat changes the interface that has an address, as its permit now wants.
func (g *Gate) reseat(address netip.Addr, h *holding) error {
	g.changing.Lock()
	defer g.changing.Unlock()
	g.mu.Lock()
	over := h.over // the goroutine was faster
	g.mu.Unlock()
	if over {
		return nil
	}
	v, err := g.host.lookNow()
	if err != nil {
		return err
	}
	return g.keep(v, address, h, map[int]bool{})
}

// hurry lets the goroutine look at what is held.
func (g *Gate) hurry() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// put begins to hold an address. g.changing is held.
func (g *Gate) put(address netip.Addr, h *holding) error {
	if err := g.claim(); err != nil {
		return err
	}
	g.mu.Lock()
	old := g.held[address]
	g.mu.Unlock()
	if err := g.remove(address, old); err != nil {
		return err
	}
	if err := g.ears.open(g.heard, g.hurry); err != nil {
		g.cfg.Logger.Warn("cannot hear whether other hosts use virtual addresses", "error", err)
	}
	v, err := g.host.look()
	if err != nil {
		return err
	}
	// The filter knows the address before the interface has it.
	g.mu.Lock()
	g.held[address] = h
	err = g.filter.permit(address, h.permit)
	g.mu.Unlock()
	if err == nil {
		err = g.keep(v, address, h, map[int]bool{})
	}
	if err != nil {
		return errors.Join(err, g.remove(address, h))
	}
	return nil
}

// remove ends a holding, unless there is a newer one by now. g.changing is held.
func (g *Gate) remove(address netip.Addr, h *holding) error {
	g.mu.Lock()
	current := h != nil && g.held[address] == h
	if current {
		h.over = true
	}
	g.mu.Unlock()
	if !current {
		return nil
	}
	if err := g.host.removeAddress(address, h.seat); err != nil {
		return err // the filter goes on dropping what is for it
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.held, address)
	return g.filter.forget(address)
}

// Close takes the addresses and filters away.
func (g *Gate) Close() error {
	g.stop()
	g.done.Wait()
	g.changing.Lock()
	defer g.changing.Unlock()
	var errs []error
	for address, h := range g.holdings() {
		errs = append(errs, g.remove(address, h))
	}
	for address, at := range g.placed {
		errs = append(errs, g.host.removeAddress(address, at.link))
	}
	if g.claimed.Swap(false) {
		errs = append(errs, g.sweep())
	}
	g.release()
	return errors.Join(errs...)
}

// release gives back what Open took.
func (g *Gate) release() {
	g.ears.close()
	g.filter.close()
	if g.route != nil {
		g.route.Close()
	}
	for _, fd := range []int{g.sender, g.lock} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
	g.sender, g.lock = -1, -1
}

// holdings is a copy of the table of what is held. Its entries are not: g.mu guards them.
func (g *Gate) holdings() map[netip.Addr]*holding {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.held)
}
