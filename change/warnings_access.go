package change

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/change/exposure"
	"github.com/lbnode/lbnode/internal/password"
	"github.com/lbnode/lbnode/state"
)

// network warns if an empty network leaves a route with no allowed clients.
func (a *adviser) network(n *state.Network) {
	if len(n.Addresses) > 0 {
		return
	}
	for r := range a.after.Routes() {
		if slices.Contains(r.Networks(), n.ID) {
			a.checkEmptyAllowList(r)
		}
	}
}

// checkEmptyAllowList warns if a route's allow list consists only of empty networks.
func (a *adviser) checkEmptyAllowList(r *state.Route) {
	for _, entry := range r.Access.Allow {
		id, named := state.NetworkOf(entry)
		if n, ok := a.after.Network(id); !named || ok && len(n.Addresses) > 0 {
			return
		}
	}
	if len(r.Access.Allow) > 0 {
		a.add("route %q denies all clients because %s has no addresses", a.names.Route(r.ID), strings.Join(r.Access.Allow, ", "))
	}
}

// weakHashes warns about password hashes that are easy to crack.
func (a *adviser) weakHashes(o state.Object, auth *state.Auth) {
	if auth.Basic == nil {
		return
	}
	n, first := 0, ""
	for _, u := range auth.Basic.Users {
		if password.Weak(u.PasswordHash) {
			if n++; n == 1 {
				first = u.Name
			}
		}
	}
	if n > 0 {
		a.add("%s %q uses MD5 or SHA-1 password hashes, which are easy to crack (%d in total, starting with user %q); create stronger hashes with `lbctl hash NAME`", o.Kind(), a.names.Object(o), n, first)
	}
}

// looseJWT warns about JWT settings that accept tokens from other issuers or for other services.
func (a *adviser) looseJWT(o state.Object, j *state.JWTAuth) {
	if j == nil {
		return
	}
	if j.Issuer == "" {
		a.add("%s %q accepts tokens from any issuer, and providers such as Entra ID sign tokens for all their tenants with the same keys: set auth.jwt.issuer (--jwt-issuer)", o.Kind(), a.names.Object(o))
	}
	if len(j.Audience)+len(j.Claims) == 0 {
		a.add("%s %q accepts tokens that were issued for other services: set auth.jwt.audience (--jwt-audience)", o.Kind(), a.names.Object(o))
	}
}

// checkJWKSCA warns about a CA that has no effect because the keys are fetched without TLS.
func (a *adviser) checkJWKSCA(o state.Object, j *state.JWTAuth) {
	if j != nil && j.CA != "" && strings.HasPrefix(j.JWKSURL, "http://") {
		a.add("%s %q fetches its keys without TLS, so auth.jwt.ca has no effect; use an https URL in auth.jwt.jwks_url", o.Kind(), a.names.Object(o))
	}
}

// checkSignInLoop warns if a route protects its own sign-in page, so that clients are redirected to it again and again.
func (a *adviser) checkSignInLoop(r *state.Route) {
	if r.Auth.Forward == nil || r.Auth.Forward.SignInURL == "" || r.Match.PathType != state.PathPrefix {
		return
	}
	base, _, _ := strings.Cut(r.Auth.Forward.SignInURL, "?")
	u, err := url.Parse(base)
	if err != nil {
		return
	}
	host := cmp.Or(strings.ToLower(u.Hostname()), r.Match.Host)
	if u.Host != "" && !slices.Contains(r.Match.AllHosts(), host) {
		return
	}
	page, prefix := path.Join("/", u.Path), strings.TrimSuffix(r.Match.Path, "/")
	if !strings.HasPrefix(page+"/", prefix+"/") {
		return
	}
	for p := page; p != "/" && p != prefix; p = path.Dir(p) {
		for _, spelling := range []string{p, p + "/"} {
			for other := range a.after.RoutesAt(state.Match{Host: host, Path: spelling}) {
				if !other.Auth.Asks() {
					return
				}
			}
		}
	}
	a.add("route %q also protects its sign-in page %s, which causes a redirect loop unless the authentication service allows that page; add a route without auth for it", a.names.Route(r.ID), page)
}

// checkFrontendAuthPool warns if a frontend starts to ask a service whose pool cannot serve.
func (a *adviser) checkFrontendAuthPool(f *state.Frontend) {
	service := f.Auth.Forward
	if service == nil || a.isUsable(service.Pool) {
		return
	}
	if was, ok := a.before.Frontend(f.ID); !ok || was.Auth.Forward == nil || was.Auth.Forward.Pool != service.Pool {
		a.add("frontend %q uses pool %q for forward authentication, but that pool has %s, so requests get 503", a.names.Frontend(f.ID), a.names.Pool(service.Pool), unusableReason(a.after, service.Pool))
	}
}

// checkFrontendSignInLoop is like checkSignInLoop for a frontend, whose login also covers routes without auth.
func (a *adviser) checkFrontendSignInLoop(f *state.Frontend) {
	if f.Auth.Forward == nil || f.Auth.Forward.SignInURL == "" {
		return
	}
	base, _, _ := strings.Cut(f.Auth.Forward.SignInURL, "?")
	u, err := url.Parse(base)
	if err != nil {
		return
	}
	page := path.Join("/", u.Path)
	for _, host := range f.Hosts {
		if (u.Host == "" || strings.EqualFold(u.Hostname(), host)) && !a.isExempt(host, page) {
			a.add("frontend %q also protects its sign-in page %s%s, which causes a redirect loop unless the authentication service allows that page; give the page a route with auth.none (--auth-none)", a.names.Frontend(f.ID), host, page)
			return
		}
	}
}

// isExempt reports whether a route for the page or one of its parents is exempt from its frontend's login.
func (a *adviser) isExempt(host, page string) bool {
	for _, spelling := range []string{page, page + "/"} {
		for r := range a.after.RoutesAt(state.Match{Host: host, Path: spelling}) {
			if r.Auth.None {
				return true
			}
		}
	}
	return page != "/" && a.isExempt(host, path.Dir(page))
}

// storedMaintenance returns the maintenance that an object had before the change, or nil.
func (a *adviser) storedMaintenance(o state.Object) *state.Maintenance {
	switch old := a.before.Get(o.Kind(), o.ObjectID()).(type) {
	case *state.Route:
		return old.Maintenance
	case *state.Frontend:
		return old.Maintenance
	case *state.Settings:
		return old.Maintenance
	}
	return nil
}

// maintenance warns if maintenance is switched on with an end time in the past. One that has ended as planned stays
// stored, and is no reason to warn about later changes.
func (a *adviser) maintenance(o state.Object, m *state.Maintenance) {
	old := a.storedMaintenance(o)
	hasEnded := m != nil && old != nil && old.Until.Equal(m.Until)
	if r, ok := o.(*state.Route); ok && r.Parent != "" && !r.Overridden(state.SettingMaintenance) {
		hasEnded = true // or else the parent gets the warning
	}
	if m != nil && m.On && m.Over(a.now) && !hasEnded {
		a.add("%s %q is not in maintenance mode, because its end time (until: %s) has passed", o.Kind(), a.names.Object(o), m.Until.Format(time.RFC3339))
	}
	if m != nil && m.On && m.Until.IsZero() && len(m.Allow) == 0 && o.Kind() != state.KindSettings {
		a.checkLockout(o)
	}
}

// adviseMasks warns about CIDR ranges with host bits set, such as 10.1.2.3/8, where a single address may have been
// intended. It inspects the operations because the stored ranges are already masked.
func (a *adviser) adviseMasks() {
	for _, op := range a.change.Command.Ops {
		for _, entry := range entriesOf(op) {
			if p, err := netip.ParsePrefix(strings.TrimSpace(entry)); err == nil && p != p.Masked() {
				a.add("%s %q: %s matches all of %s; for a single address, remove /%d", op.Kind, a.names.Of(op.Kind, op.ID), entry, p.Masked(), p.Bits())
			}
		}
	}
}

// entriesOf returns the IP addresses and CIDR ranges in an operation, exactly as the client wrote them.
func entriesOf(op state.Op) []string {
	if op.Kind == state.KindBackend { // backends are numerous, and have no such lists
		return nil
	}
	spec := state.GivenSpec(op)
	if s, ok := spec.(*state.NetworkSpec); ok {
		return slices.Concat(s.Addresses, s.Add)
	}
	return state.AccessEntries(spec)
}

// adviseEmptyAllow warns about an access list that consists of an empty allow list, as a template without addresses
// produces. An object that was read from the API also has a deny list, and a patch may be meant to clear the list.
func (a *adviser) adviseEmptyAllow() {
	for _, op := range a.change.Command.Ops {
		var given struct{ Access state.Access }
		if op.Verb == state.VerbPatch || json.Unmarshal(op.Value, &given) != nil {
			continue
		}
		if list := given.Access; list.Allow != nil && len(list.Allow) == 0 && list.Deny == nil {
			a.add("the empty access.allow of %s %q rejects no client; list the clients, or deny 0.0.0.0/0 and ::/0 to reject all", op.Kind, a.names.Of(op.Kind, op.ID))
		}
	}
}

// checkOpenRewrite warns if a route with auth.none rewrites its prefix to a path that needs a login, which the proxy
// does not allow.
func (a *adviser) checkOpenRewrite(r *state.Route) {
	if !r.Auth.None || r.Match.PathType != state.PathPrefix || r.Rewrite.ReplacePrefix+r.Rewrite.StripPrefix == "" {
		return
	}
	for _, m := range r.Match.PerHost() {
		m.Path = path.Join("/", cmp.Or(r.Rewrite.ReplacePrefix, strings.TrimPrefix(m.Path, strings.TrimRight(r.Rewrite.StripPrefix, "/"))))
		to := exposure.RouteAt(a.after, r, m)
		if to == nil || to.Auth.None || !slices.ContainsFunc(to.Destinations(), func(pool string) bool { return slices.Contains(r.Destinations(), pool) }) {
			continue
		}
		if f, ok := a.after.FrontendForHost(m.Host); to.Auth.Asks() || ok && f.Auth.Asks() {
			a.add("route %q has auth.none, but rewrites requests to %s%s, which needs a login, so they get 403; remove the rewrite, or give that path auth.none too", a.names.Route(r.ID), m.Host, m.Path)
			return
		}
	}
}
