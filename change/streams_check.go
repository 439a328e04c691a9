package change

import (
	"net/netip"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// opensPort reports whether op creates or changes a stream or a listener.
func opensPort(op state.Op) bool {
	return op.Verb != state.VerbDelete && (op.Kind == state.KindStream || op.Kind == state.KindListener)
}

// checkPorts rejects operations that would create a port conflict. It checks only the final state, because a later
// operation may undo an earlier one. If all members support it, state.Apply repeats the check, which stops a race.
func (c *Change) checkPorts() error {
	err := c.checkResults(opensPort, func(next *state.View, op state.Op) []state.FieldError {
		return next.NewPortConflicts(c.from, next.Get(op.Kind, op.ID))
	})
	c.Command.CheckPorts = slices.ContainsFunc(c.Command.Ops, opensPort) && c.Supports(6)
	return err
}

// advisePorts warns about port conflicts that were already stored, or that a backup contains.
func (a *adviser) advisePorts() {
	for _, r := range a.refs {
		for _, e := range a.after.PortConflicts(a.after.Get(r.Kind, r.ID)) {
			a.add("%s %q has a port conflict: %s", r.Kind, a.names.Of(r.Kind, r.ID), e.Message)
		}
	}
}

// stream warns about the settings of a stream that cannot work.
func (a *adviser) stream(s *state.Stream) {
	for _, id := range s.Pools() {
		if !a.isUsable(id) {
			a.add("stream %q forwards to pool %q, which has %s, so clients cannot be served", s.ID, a.names.Pool(id), unusableReason(a.after, id))
		}
		if p, ok := a.after.Pool(id); ok {
			a.streamPool(s, p)
		}
		for b := range a.after.PoolBackends(id) {
			a.checkStreamLoop(s, b)
		}
	}
	if s.TerminateTLS && a.after.Len(state.KindCertificate) == 0 {
		a.add("stream %q terminates TLS, but the cluster has no certificate; add one with `lbctl add certificate`", s.ID)
	}
	if s.Protocol == state.StreamTCP && !s.CanShareHTTPS() {
		a.streamOnProxyPort(s)
	}
	a.checkDelayedGreeting(s)
}

// checkDelayedGreeting warns if s shares a well-known port on which the server speaks first, so that clients without
// TLS must wait until the node stops expecting a ClientHello.
func (a *adviser) checkDelayedGreeting(s *state.Stream) {
	for _, port := range []int{21, 25, 110, 143, 587, 3306} { // FTP, SMTP, POP3, IMAP, mail submission and MySQL
		if s.Protocol == state.StreamTCP && s.HasPort(port) && anyOf(a.after.Streams(), func(o *state.Stream) bool {
			return o.Protocol == s.Protocol && o.HasPort(port) && o.IP() == s.IP() && o.MatchesHello() != s.MatchesHello()
		}) {
			a.add("stream %q shares port %d, so clients without TLS get the server's greeting only after --header-timeout; move the stream that has sni or alpn to another port", s.ID, port)
		}
	}
}

// streamOnProxyPort warns if a stream uses a port on which this node serves HTTP or HTTPS.
func (a *adviser) streamOnProxyPort(s *state.Stream) {
	i := slices.IndexFunc(a.listeners(), func(l netip.AddrPort) bool {
		return s.HasPort(int(l.Port())) && (s.Address == "" || l.Addr().IsUnspecified() || l.Addr().Unmap() == s.IP())
	})
	if i >= 0 {
		a.add("stream %q cannot open port %d, because this node serves HTTP or HTTPS on it; use another port, or set sni to share an HTTPS port", s.ID, a.listeners()[i].Port())
	}
}

// streamPool warns about the settings of a pool that do not work with a stream that uses it.
func (a *adviser) streamPool(s *state.Stream, p *state.Pool) {
	if s.Protocol == state.StreamUDP && p.ProxyProtocol == state.ProxyProtocolV1 {
		a.add("stream %q sends PROXY protocol v2 to pool %q, because v1 is not defined for UDP; set the pool's proxy_protocol to v2", s.ID, a.names.Pool(p.ID))
	}
	routed := false
	for range a.after.PoolRoutes(p.ID) {
		routed = true
		break
	}
	if p.Sticky.Cookie != "" && !routed {
		a.add("stream %q ignores the sticky cookie of pool %q; use the algorithm ip_hash to keep a client on one backend", s.ID, a.names.Pool(p.ID))
	}
}

// sharesHTTPS returns a function that reports whether a stream's port is also a port of this node's proxy or of an
// HTTPS listener in v.
func (a *adviser) sharesHTTPS(v *state.View) func(*state.Stream) bool {
	var ports []int
	for _, at := range a.listeners() {
		ports = append(ports, int(at.Port()))
	}
	for l := range v.Listeners() {
		if l.Protocol == state.ListenHTTPS {
			ports = append(ports, l.Port)
		}
	}
	return func(s *state.Stream) bool { return slices.ContainsFunc(ports, s.HasPort) }
}
