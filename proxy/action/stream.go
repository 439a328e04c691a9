package action

import (
	"net/netip"

	"github.com/lbnode/lbnode/state"
)

// Filter accepts or rejects the connections of a stream by client address. The zero value accepts all clients.
type Filter struct{ access Action }

// CompileFilter returns the Filter for an access list.
func CompileFilter(a state.Access, env *Env) Filter {
	return Filter{compileAccess(&state.RouteSpec{Access: a}, nil, env)}
}

// Empty reports whether the filter has no rules.
func (f Filter) Empty() bool { return f.access == nil }

// Admits reports whether the filter accepts the client.
func (f Filter) Admits(client netip.Addr) bool {
	return f.access == nil || f.access.Do(&Request{Vars: Vars{Client: client}}) == nil
}

// Filter returns the access list of the site's frontend. s may be nil.
func (s *Site) Filter() Filter {
	if s != nil {
		for _, step := range s.Before {
			if a, ok := step.Action.(*access); ok {
				return Filter{a}
			}
		}
	}
	return Filter{}
}

// Authenticates reports whether the site's frontend asks for a login or a client certificate. s may be nil.
func (s *Site) Authenticates() bool { return s != nil && len(s.Auth) > 0 }
