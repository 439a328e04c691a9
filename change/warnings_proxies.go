package change

import (
	"net/netip"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// maxProxyPairs limits the comparisons between one allow list and the trusted proxies.
const maxProxyPairs = 1 << 20

// adviseTrustedProxies warns if the change makes an allow list consist of trusted proxies. Access lists check the
// address that a trusted proxy reports, so such a list rejects everyone who comes through the proxies.
func (a *adviser) adviseTrustedProxies() {
	was := slices.Concat(a.change.OwnProxies, a.before.TrustedProxies())
	is := slices.Concat(a.change.OwnProxies, a.after.TrustedProxies())
	if len(is) == 0 {
		return
	}
	refs := a.refs
	editsNetwork := slices.ContainsFunc(refs, func(r Ref) bool { return r.Kind == state.KindNetwork })
	if editsNetwork || !slices.Equal(was, is) {
		refs = refsOfKinds(a.after, state.KindFrontend, state.KindRoute)
	}
	for _, p := range is {
		if p.Bits() == 0 && !slices.Contains(was, p) {
			a.add("trusted_proxies includes %s, so any client can forge its address and pass the allow lists; list only the proxies' networks", p)
		}
	}
	for _, r := range refs {
		if allowsOnly(a.after, r, is) && !allowsOnly(a.before, r, was) {
			a.add("%s %q allows only trusted proxies, so every visitor that they forward gets 403; "+
				"access.allow checks the visitor's address, so list the visitors, and restrict direct connections with a firewall or client_auth", r.Kind, a.names.Of(r.Kind, r.ID))
		}
	}
}

func refsOfKinds(v *state.View, kinds ...state.Kind) (refs []Ref) {
	for _, k := range kinds {
		for o := range v.All(k) {
			refs = append(refs, Ref{k, o.ObjectID()})
		}
	}
	return refs
}

// allowsOnly reports whether a frontend or a route has its own allow list, and proxies covers all of it.
func allowsOnly(v *state.View, r Ref, proxies []netip.Prefix) bool {
	var allowed []netip.Prefix
	switch o := v.Get(r.Kind, r.ID).(type) {
	case *state.Frontend:
		allowed = v.Prefixes(o.Access.Allow)
	case *state.Route:
		if o.Parent == "" || o.Overridden("access") {
			allowed = v.Prefixes(o.Access.Allow)
		}
	}
	if len(allowed) == 0 || len(allowed)*len(proxies) > maxProxyPairs {
		return false
	}
	return !slices.ContainsFunc(allowed, func(p netip.Prefix) bool { return !covers(proxies, p) })
}

// covers reports whether one of the ranges contains all of p.
func covers(ranges []netip.Prefix, p netip.Prefix) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Bits() <= p.Bits() && r.Contains(p.Addr()) })
}
