package exposure

import (
	"fmt"
	"slices"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// CompareStreams returns warnings about the TCP streams that bypass a route or frontend in the view after, but did not
// in the view before. sharesHTTPS reports whether a stream shares its port with the cluster's own HTTPS.
func CompareStreams(before, after *state.View, sharesHTTPS func(*state.Stream) bool) []string {
	all := newRules()
	names := naming.Names{after, before} // the same for both views, so that renaming a site repeats no warning
	warnings := streamCheck{newConfig(after, all), names}.streamWarnings(sharesHTTPS)
	if len(warnings) == 0 {
		return nil
	}
	old := map[string]bool{}
	for _, text := range (streamCheck{newConfig(before, all), names}).streamWarnings(sharesHTTPS) {
		old[text] = true
	}
	return slices.DeleteFunc(warnings, func(text string) bool { return old[text] })
}

// streamCheck examines the streams of one configuration.
type streamCheck struct {
	*config
	names naming.Names
}

func (c streamCheck) streamWarnings(sharesHTTPS func(*state.Stream) bool) (out []string) {
	guarded := c.view.HasGuardedRoutes() || c.view.HasGuardedFrontends()
	byPool := map[string][]guard{}
	for s := range c.view.Streams() {
		if s.Protocol != state.StreamTCP {
			continue
		}
		shared := s.CanShareHTTPS() && sharesHTTPS(s)
		if shared {
			out = append(out, c.takenRoutes(s)...)
		}
		if !guarded {
			continue
		}
		for _, pool := range c.reachablePools(s) {
			if _, ok := byPool[pool]; !ok {
				byPool[pool] = c.poolGuards(pool)
			}
			for _, g := range byPool[pool] {
				if text := c.bypassWarning(s, shared, pool, g); text != "" {
					out = append(out, text)
				}
			}
		}
	}
	return out
}

// reachablePools returns the pools of a stream, their fallback pools, and the pools that share a backend address with
// one of those.
func (c *config) reachablePools(s *state.Stream) []string {
	pools := s.Pools()
	for _, id := range s.Pools() {
		chain, _ := c.view.Fallbacks(id)
		pools = append(pools, chain...)
	}
	slices.Sort(pools)
	pools = slices.Compact(pools)
	for _, id := range pools {
		for b := range c.view.PoolBackends(id) {
			for _, same := range c.view.FindBackends(b.Address) {
				pools = append(pools, same.Pool)
			}
		}
	}
	slices.Sort(pools)
	return slices.Compact(pools)
}

// poolGuards returns the access lists, logins and client certificate requirements that apply to HTTP requests for a
// pool.
func (c *config) poolGuards(pool string) (out []guard) {
	seen := map[[2]string]bool{}
	for r := range c.rules.eachHost(c.view.PoolRoutes(pool)) {
		if r.Redirect.Status != 0 || !slices.Contains(r.Destinations(), pool) { // the pool may only be the route's authentication service
			continue
		}
		for _, host := range append([]string{sampleHost(r.Match.Host)}, c.frontendHostsWithin(r.Match.Host)...) {
			for _, kind := range guards() {
				g := c.guard(kind, r, c.frontend(host))
				if key := [2]string{string(kind), name(g.owner)}; g.owner != nil && !seen[key] {
					seen[key], out = true, append(out, g)
				}
			}
		}
	}
	return out
}

// bypassWarning returns a warning if stream s admits clients to a pool that the protection g would reject, and ""
// otherwise. A stream cannot authenticate clients, so its allow list is accepted as a replacement for a login.
func (c streamCheck) bypassWarning(s *state.Stream, sharesHTTPS bool, pool string, g guard) string {
	for _, own := range c.streamAccess(s, sharesHTTPS) {
		switch noun := (&Finding{Guard: g.kind}).noun(); {
		case g.kind == Access && own.filter().admitsMore(g.filter()):
			return fmt.Sprintf("stream %q lets clients reach pool %q although the access list of %s rejects them. If that is not intended, give the stream the same access list", s.ID, c.names.Pool(pool), label(c.names, g.owner))
		case g.kind != Access && (own.owner == nil || own.allowsFamily(true) || own.allowsFamily(false)):
			return fmt.Sprintf("stream %q lets clients reach pool %q without the %s of %s. If that is not intended, limit the stream's clients with access.allow", s.ID, c.names.Pool(pool), noun, label(c.names, g.owner))
		}
	}
	return ""
}

// streamAccess returns the access lists that can apply to the connections of a stream. On an HTTPS port, a stream
// without its own list uses the list of each server name's frontend.
func (c *config) streamAccess(s *state.Stream, sharesHTTPS bool) (out []guard) {
	switch {
	case s.Access.Restricts():
		return []guard{{kind: Access, owner: s, config: c, access: &s.Access}}
	case !sharesHTTPS || len(s.SNI) == 0:
		return []guard{{kind: Access, config: c}}
	}
	for _, pattern := range s.SNI {
		out = append(out, c.guard(Access, nil, c.frontend(sampleHost(pattern))))
	}
	return out
}

// takenRoutes returns a warning for each server name of s that takes the HTTPS traffic of a route for the same host.
func (c streamCheck) takenRoutes(s *state.Stream) (out []string) {
	if !s.CarriesHTTP() {
		return nil
	}
	for _, pattern := range s.SNI {
		if f := c.frontendsByHost()[sampleHost(pattern)]; f != nil && (f.Auth.Asks() || f.ClientAuth.Required()) {
			continue // the frontend keeps the host
		}
		for r := range c.rules.eachHost(c.view.RoutesOverlapping(state.Match{Host: pattern, Path: "/", PathType: state.PathPrefix})) {
			if sampleHost(r.Match.Host) == sampleHost(pattern) && r.Match.Scheme != "http" && r.Redirect.Status == 0 {
				out = append(out, fmt.Sprintf("stream %q gets the HTTPS connections for %s, so route %q does not apply to them. If that is not intended, remove the name from the stream's sni", s.ID, pattern, c.names.Route(r.ID)))
				break
			}
		}
	}
	return out
}
