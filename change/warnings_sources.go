package change

import "github.com/lbnode/lbnode/state"

// checkSources warns if a source can receive the traffic of an object that the operator has written. Sources are checked
// against other owners only when they write, so an earlier object of a source stays in effect.
func (a *adviser) checkSources(o state.Object) {
	if o == nil || o.Stamps().Owner != nil || a.after.Len(state.KindSource) == 0 {
		return
	}
	a.checkHealthPorts(o)
	for _, id := range state.PoolsOf(o.Spec()) {
		if p, ok := a.after.Pool(id); ok && p.Owner != nil {
			a.add("%s %q uses pool %q, which source %q controls; if that is not intended, use another pool", o.Kind(), a.names.Object(o), a.names.Pool(id), p.OwnedBy())
		}
	}
	if o.Kind() == state.KindCertificate {
		return
	}
	for other := range a.after.SourceOverlaps(o) {
		if o.Kind() == state.KindFrontend && other.Kind() == state.KindRoute && !other.(*state.Route).Guarded() {
			continue // the frontend's settings apply to the route
		}
		a.add("%s %q shares a host with %s %q of source %q, which may take precedence; check the host with `lbctl explain`",
			o.Kind(), a.names.Object(o), other.Kind(), a.names.Object(other), other.Stamps().OwnedBy())
		return
	}
}

// checkHealthPorts warns if a change to a backend or to a source's limits leaves a pool of that source with health checks
// that the source could not set up now.
func (a *adviser) checkHealthPorts(o state.Object) {
	switch o := o.(type) {
	case *state.Backend:
		if p, ok := a.after.Pool(o.Pool); ok {
			a.checkHealthPort(p, o)
		}
	case *state.Source:
		for p := range a.after.Pools() {
			if p.OwnedBy() != o.ID || p.Health.Port == 0 {
				continue
			}
			for b := range a.after.PoolBackends(p.ID) {
				a.checkHealthPort(p, b)
			}
		}
	}
}

func (a *adviser) checkHealthPort(p *state.Pool, b *state.Backend) {
	s, ok := a.after.Source(p.OwnedBy())
	if !ok || !s.ProbesUnlistedHost(p, b) {
		return
	}
	at, _ := state.ParseAddress(b.Address) // the address has been validated
	at.Port = uint16(p.Health.Port)
	a.add("pool %q of source %q sends health checks to %s, which is outside the source's backend_addresses; move backend %s to another pool, or add its host to the source",
		a.names.Pool(p.ID), s.ID, at.HostPort(), a.quoteBackend(b))
}

// checkRevokedTokens warns if the deletion of a source has also deleted its tokens. The warning omits the token IDs,
// because only admins may list tokens.
func (a *adviser) checkRevokedTokens(source string) {
	for o := range a.before.All(state.KindToken) {
		if t := o.(*state.Token); t.Source == source && a.after.Get(state.KindToken, t.ID) == nil {
			a.add("the tokens of source %q are revoked along with the source; if you add the source again, create a new token", source)
		}
	}
}
