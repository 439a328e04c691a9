package change

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// adviseTLSListener warns that a server certificate cannot be served if no node has an HTTPS port in the view v.
func (a *adviser) adviseTLSListener(v *state.View, cert *state.Certificate) {
	for l := range v.Listeners() {
		if l.Protocol == state.ListenHTTPS {
			return
		}
	}
	for s := range v.Streams() {
		if s.TerminateTLS {
			return
		}
	}
	for _, m := range a.members() {
		if s := a.change.Served(m.ID); s == nil || len(s.HTTPS) > 0 {
			return
		}
	}
	for p := range v.Pools() {
		if p.TLS.ClientCertificate == cert.ID {
			return
		}
	}
	a.add("no node has an HTTPS port, so certificate %q is not served to clients; run `lbctl add listener https --port 443`", a.names.Certificate(cert.ID))
}

// checkUnbound warns if a route has lost its listeners. Older clients drop the field when they read a route and write
// it back.
func (a *adviser) checkUnbound(r *state.Route) {
	if old, ok := a.before.Route(r.ID); ok && len(old.Listeners) > 0 && len(r.Listeners) == 0 {
		a.add("route %q now applies on every port; if you did not intend that, run `lbctl set route %s --listener %s`", a.names.Route(r.ID), a.names.RouteArg(r.ID), strings.Join(old.Listeners, ","))
	}
}

// shareListener reports whether two routes compete on equal terms on at least one port: either neither is restricted to
// specific listeners, or they have a listener in common.
func shareListener(a, b *state.Route) bool {
	return len(a.Listeners)+len(b.Listeners) == 0 || slices.ContainsFunc(a.Listeners, func(id string) bool { return slices.Contains(b.Listeners, id) })
}

// checkRebinding warns if a listener changes between one address and all addresses, whose HTTP/3 sockets cannot coexist.
func (a *adviser) checkRebinding(l *state.Listener) {
	if old, ok := a.before.Listener(l.ID); ok && old.HTTP3 && l.HTTP3 && old.Port == l.Port && (old.Address == "") != (l.Address == "") {
		a.add("the nodes may have to reopen UDP port %d for listener %q; until its HTTP/3 requests have ended, new clients must use TCP", l.Port, l.ID)
	}
}
