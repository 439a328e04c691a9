package state

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// validBackendEntry reports whether entry is valid in [SourceSpec.BackendAddresses].
func validBackendEntry(entry string) bool {
	if _, _, ok := addressRange(entry); ok {
		return true
	}
	topLevel := entry[strings.LastIndexByte(entry, '.')+1:]
	return validHostPattern(entry, true) && strings.Trim(topLevel, "0123456789-") != "" // a mistyped address is not a host name
}

// allowsBackend reports whether the source may make the nodes connect to a host. A name must be listed, because it can resolve to any
// address.
func (s *SourceSpec) allowsBackend(host string) bool {
	ip, err := netip.ParseAddr(host)
	switch ip = ip.Unmap(); {
	case err != nil:
		return slices.ContainsFunc(s.BackendAddresses, func(allowed string) bool { return covers(allowed, bareHost(host)) })
	case len(s.BackendAddresses) == 0:
		return ip.IsGlobalUnicast()
	}
	return inRanges(s.BackendAddresses, ip.WithZone(""))
}

// ProbesUnlistedHost reports whether the health.port of p, a pool of the source, directs health checks to another owner's
// backend on a host that the source may not connect to.
func (s *SourceSpec) ProbesUnlistedHost(p *Pool, b *Backend) bool {
	if p.Health.Port == 0 || b.OwnedBy() == s.ID {
		return false
	}
	at, _ := ParseAddress(b.Address) // the address has been validated
	return !s.allowsBackend(at.Host)
}

// healthPortErrors returns an error if o is a pool whose health.port exceeds the limits of its source. It is not part of
// limitErrors, because a backend that the operator adds later must not block changes to the source.
func (a *applier) healthPortErrors(s *SourceSpec, o Object) []FieldError {
	p, ok := o.(*Pool)
	if !ok || p.Health.Port == 0 {
		return nil
	}
	for _, b := range a.poolBackends(p.ID) {
		if s.ProbesUnlistedHost(p, b) {
			return []FieldError{{"/health/port", fmt.Sprintf(
				"source %q may not connect to the host of backend %q of %s; omit the port, or add the host to the source's backend_addresses", s.ID, b.ID, ownerText(b))}}
		}
	}
	return nil
}

// Destination is an address to which the nodes connect because of an object.
type Destination struct {
	Address
	Pointer string // JSON Pointer of the object's field that determines the address
}

// Destinations returns the addresses to which an object makes the nodes connect: a backend's address, the health check
// addresses of a backend or pool, and the key set server of a route or frontend.
func (v *View) Destinations(o Object) (out []Destination) {
	add := func(pointer string, b *Backend, port int) {
		at, _ := ParseAddress(b.Address) // the address has been validated
		if port != 0 {
			at.Port = uint16(port)
		}
		out = append(out, Destination{at, pointer})
	}
	switch o := o.(type) {
	case *Backend:
		add("/address", o, 0)
		if p, ok := v.Pool(o.Pool); ok && p.Health.Port != 0 {
			add("/address", o, p.Health.Port)
		}
	case *Pool:
		if o.Health.Port != 0 {
			for b := range v.PoolBackends(o.ID) {
				add("/health/port", b, o.Health.Port)
			}
		}
	default:
		if d, ok := keySetServer(o); ok {
			out = append(out, d)
		}
	}
	return out
}

// keySetServer returns the server in the jwks_url of a route or frontend, and reports whether o has such a URL.
func keySetServer(o Object) (Destination, bool) {
	var jwt *JWTAuth
	switch o := o.(type) {
	case *Route:
		jwt = o.Auth.JWT
	case *Frontend:
		jwt = o.Auth.JWT
	}
	if jwt == nil {
		return Destination{}, false
	}
	u, err := url.Parse(jwt.JWKSURL)
	if err != nil { // the URL has been validated
		return Destination{}, false
	}
	at := Address{Scheme: u.Scheme, Host: strings.ToLower(u.Hostname()), Port: 80}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); err == nil {
		at.Port = uint16(port)
	} else if u.Scheme == "https" {
		at.Port = 443
	}
	return Destination{at, "/auth/jwt/jwks_url"}, true
}

// checkDestinations rejects an object of a source that would make the nodes connect to another owner's backend, which
// would bypass the protection of that owner's routes.
func (a *applier) checkDestinations(s *SourceSpec, o Object) *Refusal {
	for _, d := range a.t.commit().Destinations(o) {
		if rival := a.backendRival(s, d.Address); rival != nil {
			return &Refusal{
				Code: CodeOwned, Refs: []string{refOf(rival).String()}, Message: fmt.Sprintf("address %s is used by backend %q of %s", d.HostPort(), rival.ID, ownerText(rival)),
				Errors: []FieldError{{d.Pointer, fmt.Sprintf("must be another value, unless the operator adds pool/%s to the uses of source %q", rival.Pool, s.ID)}},
			}
		}
	}
	return nil
}

// checkBackend rejects a backend of a source that would authenticate another owner's clients, or disturb a rollout.
func (a *applier) checkBackend(s *SourceSpec, b *Backend) *Refusal {
	if a.activeRollout(b.Pool) != nil {
		return &Refusal{Code: CodeInUse, Message: fmt.Sprintf("pool %q has an unfinished rollout; try again after it has ended", b.Pool)}
	}
	if user := a.forwardAuthUser(s, b.Pool); user != nil {
		return &Refusal{
			Code: CodeOwned, Refs: []string{refOf(user).String()},
			Message: fmt.Sprintf("pool %q authenticates the clients of %s %q of %s", b.Pool, user.Kind(), user.ObjectID(), ownerText(user)),
			Errors:  []FieldError{{"/pool", "must be another pool"}},
		}
	}
	return nil
}

// forwardAuthUser returns a route or frontend of another owner that uses a pool for forward authentication, or nil. It
// ignores the source's own pools.
func (a *applier) forwardAuthUser(s *SourceSpec, pool string) Object {
	if p := a.t.get(KindPool, pool); p == nil || p.Stamps().OwnedBy() == s.ID {
		return nil
	}
	for id := range a.t.index.ids(authRoutesByPool + pool + "\x00") {
		if r := a.t.get(KindRoute, id).(*Route); r.OwnedBy() != s.ID && r.Auth.pool() == pool {
			return r
		}
	}
	for id := range a.t.index.ids(authFrontends) {
		if f := a.t.get(KindFrontend, id).(*Frontend); f.OwnedBy() != s.ID && f.Auth.pool() == pool {
			return f
		}
	}
	return nil
}

// backendRival returns a backend of another owner that has the host and port of at and whose pool the source may not use, or nil.
func (a *applier) backendRival(s *SourceSpec, at Address) *Backend {
	if ip, err := netip.ParseAddr(at.Host); err == nil {
		at.Host = ip.Unmap().WithZone("").String()
	}
	at.Host = bareHost(at.Host)
	for _, scheme := range []string{"http://", "https://"} {
		for _, end := range []string{"\x00", "/"} { // without and with a base path
			for id := range a.t.index.ids(backendsByAddress + scheme + at.HostPort() + end) {
				if other := a.t.get(KindBackend, id).(*Backend); other.OwnedBy() != s.ID && !contains(s.Uses, "pool/"+other.Pool) {
					return other
				}
			}
		}
	}
	return nil
}
