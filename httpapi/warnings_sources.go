package httpapi

import "github.com/lbnode/lbnode/state"

// checkSources warns if a source can receive the traffic of an object that the operator has written. Sources are checked
// against other owners only when they write, so an earlier object of a source stays in effect.
func (a *adviser) checkSources(o state.Object) {
	if o == nil || o.Stamps().Owner != nil || a.after.Len(state.KindSource) == 0 {
		return
	}
	for _, id := range state.PoolsOf(o.Spec()) {
		if p, ok := a.after.Pool(id); ok && p.Owner != nil {
			a.add("%s %q uses pool %q, which source %q controls; if that is not intended, use another pool", o.Kind(), o.ObjectID(), id, p.OwnedBy())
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
			o.Kind(), o.ObjectID(), other.Kind(), other.ObjectID(), other.Stamps().OwnedBy())
		return
	}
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
