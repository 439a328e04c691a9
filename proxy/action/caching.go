package action

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// Caching is what the headers that a route sets say to shared caches.
type Caching struct {
	// Public means that the route's Cache-Control has public or s-maxage.
	Public bool
	// Inherited means that the route only inherits that value, and has a guard besides those of its site. The value was
	// meant for the enclosing path.
	Inherited bool

	cdnHeaders []string // those that may let a shared cache store the response; see OverridesCacheControl
}

// CachingOf returns the Caching of a route in the effective form.
func CachingOf(r *state.RouteSpec) (c Caching) {
	isRoot := r.Match.PathType == state.PathPrefix && r.Match.Path == "/"
	mayInherit := r.Site != "" && !isRoot
	var isOwn bool
	read := func(setting string, headers map[string]string) {
		for name, value := range headers {
			switch {
			case OverridesCacheControl(name) && !ForbidsSharedCaches(value):
				c.cdnHeaders = append(c.cdnHeaders, name)
			case isAnyOf(name, "Cache-Control") && saysPublic(value):
				c.Public = true
				isOwn = isOwn || !mayInherit || r.Overridden(setting)
			}
		}
	}
	read("response_headers.set.cache-control", r.ResponseHeaders.Set)
	read("response_headers.add.cache-control", r.ResponseHeaders.Add)
	read(state.SettingTarget, r.Respond.Headers)
	hasGuard := len(r.Access.Allow) > 0 || r.Auth.Asks() || GuardsFilesByMatch(r)
	c.Inherited = c.Public && !isOwn && hasGuard
	return c
}

func saysPublic(cacheControl string) bool {
	return slices.ContainsFunc(listElements([]string{cacheControl}), allowsSharedCaches)
}

// GuardsFilesByMatch reports whether a route serves files only to certain clients, or only for certain headers.
func GuardsFilesByMatch(r *state.RouteSpec) bool {
	return r.ServesFiles() && len(r.Match.Clients)+len(r.Match.Headers) > 0
}

// IgnoresPublic reports whether the route with plan p allows shared caches with a value that was not meant for the guards
// that the request must pass. s may be nil.
func (s *Site) IgnoresPublic(p *Plan) bool {
	if !p.caching.Public {
		return false
	}
	borrowsGuard := s != nil && s.borrows && s.HasGuard(p)
	return p.caching.Inherited || borrowsGuard
}

// OverridesCacheControl reports whether some shared caches obey a header instead of Cache-Control.
func OverridesCacheControl(name string) bool {
	name = strings.ToLower(name)
	return strings.HasSuffix(name, "-cache-control") || name == "surrogate-control" || name == "edge-control" || name == "x-accel-expires"
}

// ForbidsSharedCaches reports whether the value of a header that overrides Cache-Control keeps the response out of the cache.
func ForbidsSharedCaches(value string) bool {
	forbids := func(directive string) bool {
		return isAnyOf(directive, "0", "no-store", "private", "max-age=0", "no-cache")
	}
	directives := listElements([]string{value})
	return len(directives) > 0 && len(slices.DeleteFunc(directives, forbids)) == 0
}
