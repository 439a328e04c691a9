package change

import (
	"maps"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// clientGuards returns the guards that decide which clients may use a path.
func clientGuards() []string { return []string{state.SettingAccess, state.SettingAuth} }

// admission describes the clients that one guard lets in. The zero value admits all.
type admission struct {
	access state.Access // with the addresses of its networks
	grants []grant      // nil if no login is needed
}

// grant is one way to pass a login.
type grant struct {
	method string            // such as "user", or "login" and the provider
	name   string            // whom the method admits; empty for everyone whom it can identify
	claims map[string]string // those that a token must have
	secret string            // the hash of a password or key
}

// covers reports whether g admits everyone whom other admits.
func (g grant) covers(other grant) bool {
	for name, value := range g.claims {
		if required, ok := other.claims[name]; !ok || value != "*" && value != required {
			return false
		}
	}
	return g.method == other.method && (g.name == "" || g.name == other.name)
}

// siteAdmission returns whom a guard of a frontend admits.
func siteAdmission(v *state.View, f *state.Frontend, guard string) admission {
	return admissionOf(v, guard, f.Access, &f.Auth)
}

// pathAdmission returns whom a guard of a site's route admits. The site's guard applies if the route has none.
func pathAdmission(v *state.View, r *state.Route, guard string) admission {
	if f, ok := v.Frontend(r.Site); ok && !hasGuard(r, guard) {
		return siteAdmission(v, f, guard)
	}
	return admissionOf(v, guard, r.Access, &r.Auth)
}

// hasGuard reports whether a route has a value for a guard, own or inherited, that replaces its frontend's.
func hasGuard(r *state.Route, guard string) bool {
	if guard == state.SettingAccess {
		return r.Access.Restricts()
	}
	return r.Auth.Asks() || r.Auth.None
}

func admissionOf(v *state.View, guard string, access state.Access, auth *state.Auth) admission {
	if guard == state.SettingAccess {
		return admission{access: state.Access{Allow: withAddresses(v, access.Allow), Deny: withAddresses(v, access.Deny)}}
	}
	return admission{grants: grantsOf(v, auth)}
}

// withAddresses replaces the networks in an access list with their addresses. An empty network keeps its name, so that
// an allow list stays a restriction.
func withAddresses(v *state.View, entries []string) (out []string) {
	for _, entry := range entries {
		id, named := state.NetworkOf(entry)
		if n, ok := v.Network(id); named && ok && len(n.Addresses) > 0 {
			out = append(out, n.Addresses...)
		} else {
			out = append(out, entry)
		}
	}
	return out
}

func grantsOf(v *state.View, auth *state.Auth) (grants []grant) {
	if !auth.Asks() {
		return nil
	}
	grants = []grant{}
	add := func(method string, names ...string) {
		for _, name := range names {
			grants = append(grants, grant{method: method, name: name})
		}
	}
	if auth.Basic != nil {
		for _, u := range auth.Basic.Users {
			grants = append(grants, grant{method: "user", name: u.Name, secret: u.PasswordHash})
		}
	}
	if auth.Keys != nil {
		for _, k := range auth.Keys.Keys {
			grants = append(grants, grant{method: "key", name: k.Name, secret: k.Hash})
		}
	}
	if j := auth.JWT; j != nil {
		audiences := j.Audience
		if len(audiences) == 0 {
			audiences = []string{""}
		}
		claims := map[string]string{}
		if j.Issuer != "" {
			claims["iss"] = j.Issuer
		}
		maps.Copy(claims, j.Claims)
		for _, audience := range audiences {
			grants = append(grants, grant{method: "jwt " + j.JWKSURL, name: audience, claims: claims})
		}
	}
	if l := auth.Login; l != nil {
		for kind, names := range map[string][]string{"group ": l.Groups, "email ": l.Emails, "domain ": l.Domains} {
			for _, name := range names {
				add("login "+l.Provider, kind+name)
			}
		}
		if l.Everyone {
			add("login "+l.Provider, "")
		}
	}
	if auth.Forward != nil {
		add("forward", auth.Forward.Pool+" "+auth.Forward.Path)
	}
	if auth.Preflight {
		add("preflight", "")
	}
	add("trusted client", withAddresses(v, auth.TrustedClients)...)
	return grants
}

// admitsAll reports whether the guard rejects no client.
func (a admission) admitsAll() bool { return a.grants == nil && !a.access.Restricts() }

func (a admission) covers(g grant) bool {
	return a.grants == nil || slices.ContainsFunc(a.grants, func(own grant) bool { return own.covers(g) })
}

// exceeds reports whether a admits a client that other rejects.
func (a admission) exceeds(other admission) bool {
	switch {
	case reflect.DeepEqual(a, other):
		return false
	case other.grants == nil:
		return !atLeastAsStrict(a.access, other.access)
	}
	return a.grants == nil || slices.ContainsFunc(a.grants, func(g grant) bool { return !other.covers(g) })
}

// escapes reports whether a admits a client that another guard has begun to reject by changing from was to is. That
// includes a client with a replaced password or key.
func (a admission) escapes(was, is admission) bool {
	if was.grants == nil || is.grants == nil || a.grants == nil {
		return was.exceeds(is) && a.exceeds(is)
	}
	return slices.ContainsFunc(was.grants, func(g grant) bool {
		sameSecret := func(other grant) bool { return other.secret == g.secret && other.covers(g) }
		replaced := !slices.ContainsFunc(is.grants, sameSecret) && slices.ContainsFunc(a.grants, sameSecret)
		return !is.covers(g) && a.covers(g) || g.secret != "" && replaced
	})
}
