package change

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// adviseAliases warns about protected paths that are open under another name of the same backends.
func (a *adviser) adviseAliases() {
	guards := map[string]*state.Route{}
	for _, id := range a.after.Changed(a.before, state.KindRoute) {
		r, ok := a.after.Route(id)
		if !ok || r.Owner != nil || r.Match.Host == "" {
			continue
		}
		guards[r.ID] = r
		was, existed := a.before.Route(id)
		if len(r.Match.Hosts) > 0 && (!existed || !slices.Equal(was.Match.Hosts, r.Match.Hosts)) {
			for other := range a.after.RoutesOverlapping(r.Match) {
				guards[other.ID] = other
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(guards)) {
		r := guards[id]
		open := openAliases(a.after, r)
		if was, existed := a.before.Route(id); existed && len(open) > 0 && was.Match.Path == r.Match.Path {
			known := openAliases(a.before, was)
			open = slices.DeleteFunc(open, func(host string) bool { return slices.Contains(known, host) })
		}
		if len(open) > 0 {
			a.addFirst(fmt.Sprintf("route %q protects %s on %s, but that path is open on %s; run `lbctl set route %s --host '%s'`",
				a.names.Route(r.ID), r.Match.Path, r.Match.Host, strings.Join(open, ", "), a.names.RouteArg(r.ID), strings.Join(slices.Concat(r.Match.AllHosts(), open), ",")))
		}
	}
}

// isGuard reports whether a route restricts access, or blocks requests with a fixed error response.
func isGuard(r *state.Route) bool {
	return r.Access.Restricts() || r.Auth.Asks() || len(r.Destinations()) == 0 && r.Respond.Status >= http.StatusBadRequest
}

// hasContent reports whether a route leads to backends or files.
func hasContent(r *state.Route) bool { return len(r.Destinations()) > 0 || r.ServesFiles() }

// openAliases returns the hosts of r's frontend on which another route serves the path that r protects, without
// protection.
func openAliases(v *state.View, r *state.Route) (open []string) {
	if r.Site != "" || r.Owner != nil || !isGuard(r) {
		return nil
	}
	f := v.FrontendListing(r.Match.Host)
	if f == nil {
		return nil
	}
	for _, host := range f.Hosts {
		if hostname.Matches(r.Match.AllHosts(), host) {
			continue
		}
		other := routeAt(v, host, r.Match)
		if other == nil || isGuard(other) || other.Redirect.Host != "" || !slices.Contains(other.Match.AllHosts(), r.Match.Host) {
			continue
		}
		if hasContent(other) && (!hasContent(r) || shareBackend(v, r, v, other)) {
			open = append(open, host)
		}
	}
	return open
}

// routeAt returns the route for a host that has the path of m, or else the longest prefix of it. It ignores routes with
// further conditions that m lacks.
func routeAt(v *state.View, host string, m state.Match) (best *state.Route) {
	m.Host = host
	m.Hosts = nil
	for r := range v.RoutesOverlapping(m) {
		n := r.Match
		same := n.Path == m.Path && n.PathType == m.PathType
		encloses := n.PathType == state.PathPrefix && (n.Path == "/" || strings.HasPrefix(m.Path+"/", n.Path+"/"))
		narrower := n.Method != "" && n.Method != m.Method || len(n.Headers)+len(n.Query)+len(n.Clients) > len(m.Headers)+len(m.Query)+len(m.Clients)
		if !hostname.Matches(n.AllHosts(), host) || narrower || !same && !encloses {
			continue
		}
		if best == nil || len(n.Path) > len(best.Match.Path) || len(n.Path) == len(best.Match.Path) && isGuard(r) {
			best = r
		}
	}
	return best
}

// shareBackend reports whether two routes, each in its own view, send requests to the same pool or address.
func shareBackend(v *state.View, r *state.Route, otherView *state.View, other *state.Route) bool {
	if r.SharesFiles(&other.RouteSpec) {
		return true
	}
	addresses := map[string]bool{}
	for _, pool := range r.Destinations() {
		if slices.Contains(other.Destinations(), pool) {
			return true
		}
		for b := range v.PoolBackends(pool) {
			addresses[b.Address] = true
		}
	}
	for _, pool := range other.Destinations() {
		for b := range otherView.PoolBackends(pool) {
			if addresses[b.Address] {
				return true
			}
		}
	}
	return false
}
