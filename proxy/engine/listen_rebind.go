package engine

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/graceful"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/ports"
)

// This file lets a port change between one address and all addresses without failing a connection. The new socket is
// bound while the old one is open.

// phaseOutTime is how long a replaced socket waits for the TCP handshakes that it has begun.
const phaseOutTime = time.Second

// overlapping returns the sockets that would prevent binding addr. The caller holds e.mu.
func (e *Engine) overlapping(addr netip.AddrPort) (sockets []listen.Controller) {
	for _, b := range slices.Concat(e.bindings, e.replaced) {
		if s := b.settings(); !s.Fixed && !b.kept && ports.Overlaps(s.Addr, addr) {
			sockets = append(sockets, b)
		}
	}
	return sockets
}

// Control implements [listen.Controller]. It calls f for each socket of a port from OpenPort.
func (b *binding) Control(f func(fd uintptr)) error {
	var errs []error
	for _, ln := range b.sockets {
		raw, err := ln.SyscallConn()
		if err == nil {
			err = raw.Control(f)
		}
		errs = append(errs, err)
	}
	if b.loop != nil {
		b.loop.call(func() {
			for _, ln := range b.loop.listeners {
				if ln.binding == b {
					f(uintptr(ln.fd))
				}
			}
		})
	}
	return errors.Join(errs...)
}

// phaseOut leaves new connections to the sockets that have replaced b, and closes b after its pending connections have
// been accepted. The caller holds e.mu.
func (e *Engine) phaseOut(b *binding) {
	var stopErr error
	err := b.Control(func(fd uintptr) { stopErr = errors.Join(stopErr, graceful.StopAcceptingFD(int(fd))) })
	if err != nil || stopErr != nil { // the system cannot do this
		e.removeBinding(b)
		return
	}
	e.bindings = slices.DeleteFunc(e.bindings, func(other *binding) bool { return other == b })
	e.replaced = append(e.replaced, b)
	time.AfterFunc(phaseOutTime, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.removeBinding(b)
	})
}
