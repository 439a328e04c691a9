package state

import (
	"fmt"
	"net/netip"
	"slices"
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

// allowsBackend reports whether the source may forward to a host. A name must be listed, because it can resolve to any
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

// checkBackend rejects a backend of a source that would bypass the protection of another owner's routes, or disturb a
// rollout.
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
	if rival := a.backendRival(s, b); rival != nil {
		return &Refusal{
			Code: CodeOwned, Refs: []string{refOf(rival).String()}, Message: fmt.Sprintf("address %s is used by backend %q of %s", b.Address, rival.ID, ownerText(rival)),
			Errors: []FieldError{{"/address", fmt.Sprintf("must be another value, unless the operator adds pool/%s to the uses of source %q", rival.Pool, s.ID)}},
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

// backendRival returns a backend of another owner that has b's host and port and whose pool the source may not use, or nil.
func (a *applier) backendRival(s *SourceSpec, b *Backend) *Backend {
	at, _ := ParseAddress(b.Address) // the address has been validated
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
