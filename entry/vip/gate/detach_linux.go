package gate

import (
	"errors"
	"fmt"
	"time"

	"github.com/vishvananda/netlink"
)

// Detach closes the gate but leaves its addresses and filters in the kernel, for a new process to list in
// Config.Inherited. The filter keeps enforcing the permits. An address that no process inherits is removed when its
// permit ends, or after MaxDetached.
func (g *Gate) Detach() error {
	g.stop()
	g.done.Wait()
	g.changeMu.Lock()
	defer g.changeMu.Unlock()
	defer g.release()
	var errs []error
	for address, h := range g.holdings() {
		left := min(g.end(h.permit)-Now(), MaxDetached)
		if h.expired || left <= 0 {
			errs = append(errs, g.remove(address, h))
			continue
		}
		errs = append(errs, g.host.putAddress(address, h.current, max(shortLifetime, int(left/time.Second))))
	}
	for address, at := range g.placed {
		if !at.routed {
			errs = append(errs, g.host.putAddress(address, at.link, maxLifetime))
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.held) // the addresses are no longer this gate's to remove
	clear(g.placed)
	g.claimed.Store(false)
	return errors.Join(errs...)
}

// inherit takes over the addresses in Config.Inherited without interrupting their traffic, and returns the interfaces
// that now have this process's filter. The caller must hold g.changeMu.
func (g *Gate) inherit(v view) (guarded map[int]bool, err error) {
	guarded = map[int]bool{}
	for _, d := range g.cfg.Inherited {
		if d.Anycast {
			g.placed[d.Address] = placed{link: d.Link}
			continue
		}
		h := &holding{link: d.Link, current: d.Link, permit: d.Permit}
		if g.filter != nil {
			h.current = v.interfaceFor(d.Address, h)
			guarded[d.Link.Index] = true
			for _, l := range v.linksFor(d.Address) {
				guarded[l.Index] = true
			}
		}
		g.mu.Lock()
		g.held[d.Address] = h
		g.mu.Unlock()
		if err := g.filter.permit(d.Address, d.Permit); err != nil {
			return nil, err
		}
	}
	g.cfg.Inherited = nil
	for link := range guarded {
		if err := g.filter.replace(g.route, link); err != nil {
			return nil, err
		}
	}
	if len(g.holdings()) == 0 {
		return guarded, nil
	}
	g.wakeUp()
	return guarded, g.listener.open(g.onClaim, g.wakeUp)
}

// replace attaches the filter to an interface. If an earlier process has attached its own, the two are swapped
// atomically.
func (f *filter) replace(route *netlink.Handle, link int) error {
	if err := f.attach(route, link); err != nil {
		return err
	}
	in, out := f.hooks(link)
	if err := errors.Join(route.FilterReplace(in), route.FilterReplace(out)); err != nil {
		return fmt.Errorf("gate: replace the filter on interface %d: %w", link, err)
	}
	return nil
}
