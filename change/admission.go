package change

import (
	"maps"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/change/exposure"
	"github.com/lbnode/lbnode/state"
)

// clientGuards returns the guards that decide which clients may use a path.
func clientGuards() []string { return []string{state.SettingAccess, state.SettingAuth} }

// admission describes the clients that one guard lets in.
type admission struct {
	// addresses holds the clients that need no login. For an access list, those are all that it admits.
	addresses exposure.List
	login     bool    // the guard is a login
	grants    []grant // the ways to pass the login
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
		return admission{addresses: exposure.List{Access: access, View: v}}
	}
	if !auth.Asks() {
		return admission{}
	}
	trusted := state.Access{Allow: auth.TrustedClients}
	if len(trusted.Allow) == 0 {
		trusted.Deny = []string{"0.0.0.0/0", "::/0"}
	}
	return admission{addresses: exposure.List{Access: trusted, View: v}, login: true, grants: grantsOf(auth)}
}

func grantsOf(auth *state.Auth) (grants []grant) {
	add := func(method, kind string, names ...string) {
		for _, name := range names {
			grants = append(grants, grant{method: method, name: kind + name})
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
		method := "login " + l.Provider
		add(method, "group ", l.Groups...)
		add(method, "email ", l.Emails...)
		add(method, "domain ", l.Domains...)
		if l.Everyone {
			grants = append(grants, grant{method: method})
		}
	}
	if auth.Forward != nil {
		grants = append(grants, grant{method: "forward " + auth.Forward.Pool + " " + auth.Forward.Path})
	}
	if auth.Preflight {
		grants = append(grants, grant{method: "preflight"})
	}
	return grants
}

// admitsAll reports whether there is no guard.
func (a admission) admitsAll() bool { return !a.addresses.Restricts() }

func (a admission) covers(g grant) bool {
	return !a.login || slices.ContainsFunc(a.grants, func(own grant) bool { return own.covers(g) })
}

// accepts is like covers, but also compares the password or key.
func (a admission) accepts(g grant) bool {
	return !a.login || slices.ContainsFunc(a.grants, func(own grant) bool { return own.secret == g.secret && own.covers(g) })
}

// comparer compares the admissions of guards of the same type. The zero value is ready for use.
type comparer struct{ lists exposure.Lists }

// exceeds reports whether a admits a client that other rejects.
func (c *comparer) exceeds(a, other admission) bool {
	if c.lists.AdmitsMore(a.addresses, other.addresses) {
		return true
	}
	return !reflect.DeepEqual(a.grants, other.grants) && slices.ContainsFunc(a.grants, func(g grant) bool { return !other.covers(g) })
}

// escapes reports whether a admits a client that another guard has begun to reject by changing from was to is. That
// includes a client with a replaced password or key.
func (c *comparer) escapes(a, was, is admission) bool {
	if was.admitsAll() {
		return c.exceeds(was, is) && c.exceeds(a, is)
	}
	if c.lists.AdmitsMore(was.addresses, is.addresses) && c.lists.AdmitsRevoked(a.addresses, was.addresses, is.addresses) {
		return true
	}
	if reflect.DeepEqual(was.grants, is.grants) || reflect.DeepEqual(a.grants, is.grants) {
		return false
	}
	return slices.ContainsFunc(was.grants, func(g grant) bool {
		return !is.covers(g) && a.covers(g) || !is.accepts(g) && a.accepts(g)
	})
}
