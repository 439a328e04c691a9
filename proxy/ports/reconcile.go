package ports

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"syscall"

	"github.com/lbnode/lbnode/state"
)

// reconcile opens, updates and closes sockets to match k.wants, and publishes the outcome.
func (k *Keeper) reconcile() {
	if k.paused {
		return
	}
	k.status, k.failed, k.opened = map[string]Status{}, nil, nil
	groups := map[key][]Want{} // keyed by port, in the form of its wildcard address
	shared := make([][]Want, len(k.fixed))
	var permitted []Want
	for _, w := range append(fixedHTTP3Wants(k.fixed), k.wants...) {
		if k.shareFixed(w, shared) {
			continue
		}
		if err := k.checkPermitted(w); err != nil {
			k.record(w, netip.AddrPort{}, err)
			continue
		}
		permitted = append(permitted, w)
	}
	for _, w := range k.withinShare(permitted) {
		at := key{Addr("", int(w.Addr.Port())), w.Protocol.IsUDP()}
		groups[at] = append(groups[at], w)
	}
	var replaced []Socket // these stay open until the other sockets of their port accept connections
	for at, s := range k.open {
		switch group := groups[key{Addr("", int(at.addr.Port())), at.udp}]; {
		case s.Fixed || slices.ContainsFunc(group, func(w Want) bool { return w.Addr == at.addr }):
		case len(group) > 0 && !at.udp:
			replaced = append(replaced, s)
		default:
			k.closeSocket(s)
		}
	}
	for i, s := range k.fixed {
		k.recordAll(k.openSocket(s, shared[i]))
	}
	for at, wants := range groups {
		k.openGroup(at, wants)
	}
	for _, s := range replaced {
		k.closeSocket(s)
	}
	k.publish()
}

// shareFixed assigns w to each overlapping socket that the node's own settings have opened, by adding it to shared at
// that socket's index. It reports whether there was such a socket.
func (k *Keeper) shareFixed(w Want, shared [][]Want) (found bool) {
	for i, s := range k.fixed {
		if !w.Protocol.IsUDP() && Overlaps(s.Addr, w.Addr) {
			shared[i], found = append(shared[i], w), true
		}
	}
	return found
}

// checkPermitted returns an error if the node's settings do not let it open a socket for w.
func (k *Keeper) checkPermitted(w Want) error {
	port := w.Addr.Port()
	if w.Owner == HTTP3Setting {
		return nil
	}
	if !k.cfg.Allowed.Allows(port) {
		return fmt.Errorf("port %d is not in this node's --allowed-ports (%s); allow the port or choose another", port, k.cfg.Allowed)
	}
	for _, r := range k.cfg.Reserved {
		if Overlaps(Canonical(r.Addr), w.Addr) && (!r.TCPOnly || w.Protocol != UDP) {
			return fmt.Errorf("port %d is used by this node's %s; choose another port", port, r.Setting)
		}
	}
	return nil
}

// openGroup opens the sockets for all Wants with the same port. The Wants share the wildcard socket if any of them
// needs it.
//
// UDP streams are an exception. Their engine can bind overlapping addresses, so each address keeps its own socket and
// its sessions when another stream is added or deleted.
func (k *Keeper) openGroup(wildcard key, wants []Want) {
	shareWildcard := slices.ContainsFunc(wants, func(w Want) bool { return w.Protocol != UDP })
	var broad []Want
	byAddr := map[netip.AddrPort][]Want{}
	for _, w := range wants {
		if isWildcard(w.Addr) && shareWildcard {
			broad = append(broad, w)
		} else {
			byAddr[w.Addr] = append(byAddr[w.Addr], w)
		}
	}
	if len(broad) > 0 {
		err := k.makeRoomForWildcard(wildcard, broad, byAddr)
		if err == nil {
			out := k.openSocket(Socket{Addr: wildcard.addr}, wants)
			if err = out.err; err == nil {
				for addr := range byAddr {
					if s, open := k.open[key{addr, wildcard.udp}]; open {
						k.closeSocket(s)
					}
				}
				k.recordAll(out)
				return
			}
			if len(byAddr) > 0 && wildcard.udp {
				err = fmt.Errorf("%w. Other objects use this port on specific addresses; to retry, delete this object and add it again", err)
			}
		}
		for _, w := range broad {
			k.record(w, netip.AddrPort{}, err)
		}
	}
	for addr, wants := range byAddr {
		k.recordAll(k.openSocket(Socket{Addr: addr}, wants))
	}
}

// makeRoomForWildcard closes the HTTP/3 sockets with specific addresses that would prevent binding the wildcard address.
// Closing a socket drains its connections, so it must not happen on every retry: if binding has already failed and the
// Wants in broad are unchanged, the sockets stay open and the earlier error is returned.
func (k *Keeper) makeRoomForWildcard(wildcard key, broad []Want, byAddr map[netip.AddrPort][]Want) error {
	for addr := range byAddr {
		s, open := k.open[key{addr, wildcard.udp}]
		if !open || !wildcard.udp {
			continue
		}
		last := k.Report().Owners
		if !slices.ContainsFunc(broad, func(w Want) bool { return last[w.Owner].Version != w.Version || last[w.Owner].Error == "" }) {
			return errors.New(last[broad[0].Owner].Error)
		}
		k.closeSocket(s)
	}
	return nil
}

// outcome is the result of opening one socket.
type outcome struct {
	socket   Socket
	served   []Want
	rejected []Want // the Wants that need a different protocol than the socket has
	err      error
}

// openSocket opens s, or updates its settings, to serve the objects in wants.
func (k *Keeper) openSocket(s Socket, wants []Want) (out outcome) {
	for _, w := range wants {
		protocol, ok := s.Protocol.merge(w.Protocol)
		if w.exclusive && isWildcard(s.Addr) && (s.Protocol == HTTP || s.Protocol == HTTPS) {
			if s.StreamAddrs == nil {
				s.StreamAddrs = map[netip.Addr]bool{}
			}
			protocol, s.StreamAddrs[w.Addr.Addr()] = s.Protocol, true
		} else if !ok || s.Fixed && protocol != s.Protocol {
			out.rejected = append(out.rejected, w)
			continue
		}
		s.Protocol, out.served = protocol, append(out.served, w)
		for _, entry := range w.ProxyFrom {
			if p, err := state.ParseAddresses(entry); err == nil { // stored entries are always valid
				s.ProxyFrom = append(s.ProxyFrom, p)
			}
		}
		if w.listener != nil {
			s.Listeners = cmp.Or(s.Listeners, &Listeners{})
			s.Listeners.add(w.listener, s.Addr)
		}
	}
	out.socket = s
	if old, ok := k.open[s.key()]; ok && s.Protocol.IsUDP() && old.Protocol != s.Protocol { // UDP streams and HTTP/3 have separate sockets
		k.closeSocket(old)
	}
	if err := k.openPort(s); err != nil {
		out.err = explainBindError(s, err)
		return out
	}
	if _, was := k.open[s.key()]; !was && !s.Fixed {
		k.cfg.Logger.Info("opened a port", "addr", s.HostPort(), "protocol", s.Protocol)
	}
	k.open[s.key()] = s
	return out
}

func (k *Keeper) closeSocket(s Socket) {
	k.cfg.Engine.ClosePort(s)
	delete(k.open, s.key())
	if k.cfg.Budget != nil {
		k.cfg.Budget.ReleasePort()
	}
	k.cfg.Logger.Info("closed a port", "addr", s.HostPort(), "protocol", s.Protocol)
}

// explainBindError replaces common bind errors with messages that tell the operator how to fix them.
func explainBindError(s Socket, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE) && s.Protocol == HTTP3:
		return fmt.Errorf("another process is using port %d; after an upgrade or reload, wait for the old process's requests, and otherwise stop that process", s.Addr.Port())
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("another process is using port %d; stop it or choose another port", s.Addr.Port())
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("permission to open port %d was denied; give lbnode CAP_NET_BIND_SERVICE or choose a port above 1023", s.Addr.Port())
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("no interface on this host has the address %s; add it as a virtual IP or leave the address empty", s.Addr.Addr())
	}
	return err
}

func (k *Keeper) recordAll(out outcome) {
	for _, w := range out.served {
		k.record(w, out.socket.Addr, out.err)
	}
	for _, w := range out.rejected {
		k.record(w, netip.AddrPort{}, fmt.Errorf("this node already serves %s on port %d; choose another port", out.socket.Protocol, w.Addr.Port()))
	}
}

// record merges the result for w into the status of the object that requested the port. It keeps the lowest address and
// the first error in lexical order, so that the status does not depend on the order in which sockets are opened.
func (k *Keeper) record(w Want, addr netip.AddrPort, err error) {
	s := k.status[w.Owner]
	s.Version = w.Version
	if err != nil {
		k.failed = append(k.failed, failure{w, err})
	} else {
		k.opened = append(k.opened, w)
	}
	if err != nil && w.Protocol == HTTP3 {
		err = fmt.Errorf("the UDP port for HTTP/3 is not open, so clients use TCP: %w", err)
	}
	switch {
	case err != nil && (s.Error == "" || err.Error() < s.Error):
		s.Error = err.Error()
	case err == nil && (!s.Addr.IsValid() || addr.Compare(s.Addr) < 0):
		s.Addr = addr
	}
	k.status[w.Owner] = s
}

// publish stores a new report if anything has changed, and logs new failures.
func (k *Keeper) publish() {
	sockets := maps.Clone(k.open)
	k.sockets.Store(&sockets)
	k.failures.Store(new(k.failed))
	k.served.Store(new(k.opened))
	last := k.Report()
	next := &Report{Seq: last.Seq, Owners: k.status}
	for _, s := range k.Sockets() {
		switch s.Protocol {
		case HTTP:
			next.HTTP = append(next.HTTP, s.Addr)
		case HTTPS:
			next.HTTPS = append(next.HTTPS, s.Addr)
		default:
		}
	}
	if reflect.DeepEqual(last, next) {
		return
	}
	for owner, s := range next.Owners {
		if s.Error != "" && s.Error != last.Owners[owner].Error {
			k.cfg.Logger.Warn("cannot open a port; retrying in the background", "object", owner, "error", s.Error)
		}
	}
	next.Seq++
	k.report.Store(next)
	if k.cfg.Changed != nil {
		k.cfg.Changed()
	}
	select {
	case k.changes <- struct{}{}:
	default:
	}
}
