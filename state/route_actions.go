package state

import (
	"slices"
	"strings"
)

// Pools returns every pool that the route refers to, without duplicates.
func (s *RouteSpec) Pools() []string {
	var out []string
	add := func(id string) {
		if id != "" && !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	for _, id := range s.Destinations() {
		add(id)
	}
	add(s.Mirror.Pool)
	add(s.Auth.pool())
	return out
}

// Destinations returns the pools that serve the route's requests.
func (s *RouteSpec) Destinations() []string {
	var out []string
	if s.BackendPool != "" {
		out = append(out, s.BackendPool)
	}
	for _, p := range s.Split {
		if !p.Respond {
			out = append(out, p.Pool)
		}
	}
	return out
}

// KeyOf parses "client_ip", "header:NAME" or "cookie:NAME", and reports whether s is valid.
func KeyOf(s string) (HashKey, bool) {
	source, name, named := strings.Cut(s, ":")
	k := HashKey{Source: HashSource(source), Name: name}
	switch k.Source {
	case HashClientIP:
		return k, !named
	case HashHeader, HashCookie:
		return k, validToken(name)
	}
	return HashKey{}, false
}

// newValues implements protocolChecked. It rejects route settings that are valid only in a newer protocol version than
// the given one.
func (s *RouteSpec) newValues(protocol uint8) []FieldError {
	var c checks
	if protocol < 4 && strings.Contains(s.Redirect.Host, "{") {
		c.add("/redirect/host", "must be a host with or without port, got %q", s.Redirect.Host)
	}
	if protocol < 4 && s.RateLimit.Per == PerUser {
		c.add("/rate_limit/per", "must be route, client_ip or header:NAME, got %q", s.RateLimit.Per)
	} else {
		c.userLimit(s, protocol)
	}
	for _, name := range s.Overrides {
		if protocol < FieldProtocol("route.overrides="+name) {
			c.unknownSetting(name)
		}
	}
	s.variables(func(at string, v Variable) {
		if protocol < 4 && slices.Contains(newVariables(), v) && (v != VarUser || !s.Auth.Asks()) || protocol < 6 && v == VarCertSubjectLegacy {
			c.add(at, "has the unknown variable {%s}", v)
		}
	})
	return c.errs
}
