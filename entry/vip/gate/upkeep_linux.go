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

// maintainLoop renews held addresses and removes expired ones. It runs shortly after each Set and whenever a permit
// expires.
func (g *Gate) maintainLoop(ctx context.Context) {
	over := time.NewTimer(time.Hour)
	defer over.Stop()
	rested := time.NewTimer(0)
	defer rested.Stop()
	var wake chan struct{} // nil during the pause between runs, so that a burst of Gate.Set calls causes one run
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
		over.Reset(g.maintain())
		rested.Reset(viewMaxAge)
	}
}

// maintain renews or removes each held address and returns the maximum delay until its next run.
func (g *Gate) maintain() time.Duration {
	g.changeMu.Lock()
	defer g.changeMu.Unlock()
	held := g.holdings()
	if len(held) == 0 {
		return time.Hour
	}
	v, err := g.host.currentView()
	if err != nil {
		g.cfg.Logger.Error("failed to renew the virtual addresses", "error", err)
		return time.Second
	}
	next := lifetime * time.Second / 4
	guarded := map[int]bool{}
	for address, h := range held {
		g.mu.Lock()
		now, end := Now(), g.end(h.permit)
		h.expired = h.expired || end <= now // an expired address is never renewed; a later Gate.Set adds it from scratch
		over := h.expired
		g.mu.Unlock()
		if over {
			if err := g.remove(address, h); err != nil {
				g.cfg.Logger.Error("failed to remove a virtual address", "error", err)
				next = min(next, time.Second)
			}
			continue
		}
		next = min(next, end-now)
		err := g.ensure(v, address, h, guarded)
		g.mu.Lock()
		h.err = err
		g.mu.Unlock()
	}
	return next
}

// end returns when an address with permit p must be removed.
func (g *Gate) end(p Permit) time.Duration {
	if !g.Exact() {
		return min(p.AnswerUntil, p.UseUntil) // without the filter, only removing the address stops ARP replies
	}
	return p.UseUntil
}

// ensure puts an address on its interface, and attaches the filter to every interface that may receive ARP or NDP
// requests for it. guarded holds the interfaces that already have the filter. The caller must hold g.changeMu.
func (g *Gate) ensure(v view, address netip.Addr, h *holding, guarded map[int]bool) error {
	links := []int{h.link.Index}
	for _, l := range v.linksFor(address) {
		links = append(links, l.Index) // Linux responds to ARP on any interface for all of the host's addresses
	}
	for _, l := range links {
		if !guarded[l] {
			if err := g.filter.attach(g.route, l); err != nil {
				return err
			}
			guarded[l] = true
		}
		g.verifyFilter(v, testPath{l, address.Is6()})
	}
	g.mu.Lock()
	end, target := g.end(h.permit), v.interfaceFor(address, h)
	g.mu.Unlock()
	reorder := v.precedesOwnAddress(address, h.current)
	if reorder { // remove and re-add the virtual IP to put it after the host's own addresses
		if err := g.host.removeAddress(address, h.current); err != nil {
			return err
		}
	}
	if g.Exact() {
		if reorder || !v.fresh(address, target) {
			if err := g.host.putAddress(address, target, lifetime); err != nil {
				return err
			}
		}
		if target.Index != h.current.Index {
			if err := g.host.removeAddress(address, h.current); err != nil {
				return err
			}
			h.current = target
		}
		return nil
	}
	if err := g.host.putAddress(address, h.link, min(max(shortLifetime, int((end-Now())/time.Second)), lifetime)); err != nil {
		return err
	}
	if Now() >= end { // the permit expired while the address was being added
		return g.remove(address, h)
	}
	return nil
}

// interfaceFor returns the interface that should have the address, which is normally h.link. An IPv6 address that only
// serves existing connections moves to loopback. Linux then uses another source address in neighbor solicitations, so
// they do not redirect clients to this host. The caller must hold g.mu.
func (v view) interfaceFor(address netip.Addr, h *holding) Link {
	if usesLoopback(address, h.permit) {
		for _, l := range v.links {
			if l.Flags&net.FlagLoopback != 0 {
				return Link{Name: l.Name, Index: l.Index}
			}
		}
	}
	return h.link
}

func usesLoopback(address netip.Addr, p Permit) bool { return address.Is6() && p.AnswerUntil <= Now() }

// fresh reports whether an address is on the interface and has most of its lifetime left.
func (v view) fresh(address netip.Addr, link Link) bool {
	return slices.ContainsFunc(v.addresses, func(a netlink.Addr) bool {
		return a.LinkIndex == link.Index && a.ValidLft == lifetime && prefixOf(a).Addr() == address
	})
}

// precedesOwnAddress reports whether an IPv4 virtual IP comes before all of the host's own addresses on an interface.
// That happens when the host's address is removed and added again. For routes without a preferred source, Linux uses
// the first address as the source of outgoing connections, even if it is deprecated.
func (v view) precedesOwnAddress(address netip.Addr, link Link) bool {
	found := false
	for _, a := range v.addresses {
		ip := prefixOf(a).Addr()
		switch {
		case a.LinkIndex != link.Index || !ip.Is4() || a.Scope != unix.RT_SCOPE_UNIVERSE:
		case ip == address:
			found = true
		case !isManaged(a):
			return found
		}
	}
	return false
}

// errBusy means that another process manages this host's virtual IPs.
var errBusy = errors.New("another lbnode on this host holds its virtual addresses")

// claim acquires the host-wide lock on virtual IPs and removes whatever an earlier process left behind. The caller must
// hold g.changeMu.
func (g *Gate) claim() error {
	if g.claimed.Load() {
		return nil
	}
	// Only one process per network namespace can bind an abstract socket name, and the kernel frees the name when the
	// process exits.
	switch err := unix.Bind(g.lock, lockName()); {
	case errors.Is(err, unix.EADDRINUSE):
		if mayHold(lockOwner()) {
			return errBusy
		}
		g.cfg.Logger.Warn("an unprivileged process holds the lock socket for virtual addresses; continuing without the lock")
	case err != nil && !errors.Is(err, unix.EINVAL): // EINVAL means that this socket is already bound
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

// lockOwner returns the PID of the process that holds the lock socket, or 0 if it is unknown.
func lockOwner() int32 {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	if err := unix.Connect(fd, lockName()); err != nil { // fails if the lock owner's backlog is full, since it never calls accept
		return 0
	}
	owner, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0
	}
	return owner.Pid
}

// mayHold reports whether a process has the privileges to hold virtual IPs. Any user can bind the lock socket, but an
// unprivileged process that does so must not block lbnode.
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

// sweep removes the addresses, routes and filters that an earlier process left behind, except for those in
// Config.Inherited. It removes the addresses first, because the kernel would respond for them once the filters are gone.
func (g *Gate) sweep() error {
	v, err := g.host.currentView()
	if err != nil {
		return err
	}
	inherited := func(a netip.Addr) bool {
		return slices.ContainsFunc(g.cfg.Inherited, func(d Detached) bool { return d.Address == a })
	}
	for _, a := range v.addresses {
		if l := v.link(a.LinkIndex); l != nil && isManaged(a) && !inherited(prefixOf(a).Addr()) {
			if err := g.host.removeAddress(prefixOf(a).Addr(), Link{Name: l.Name, Index: l.Index}); err != nil {
				return err
			}
		}
	}
	if err := g.sweepRoutes(); err != nil {
		return err
	}
	guarded, err := g.inherit(v)
	if err != nil {
		return err
	}
	for _, l := range v.links {
		if l.Flags&net.FlagLoopback == 0 && !guarded[l.Index] {
			detach(g.route, l.Index)
		}
	}
	return nil
}
