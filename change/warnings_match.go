package change

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// checkLostConditions warns if a route has lost its list of hosts or clients. Clients older than version 0.3.0 drop
// these fields when they read a route and write it back.
func (a *adviser) checkLostConditions(r *state.Route) {
	old, ok := a.before.Route(r.ID)
	if !ok {
		return
	}
	site := cmp.Or(r.Site, naming.SiteOf(a.before, old), r.ID)
	if hosts := old.Match.Hosts; len(hosts) > 0 && len(r.Match.Hosts) == 0 && r.Match.Host == hosts[0] && !a.siteLostHost(site, hosts[len(hosts)-1]) {
		a.add("route %q no longer matches %s; if you did not intend that, run `lbctl set route %s --host '%s'`", a.names.Route(r.ID), strings.Join(hosts[1:], ", "), a.names.RouteArg(r.ID), strings.Join(hosts, ","))
	}
	if clients := old.Match.Clients; len(clients) > 0 && len(r.Match.Clients) == 0 {
		a.add("route %q matched only some clients and now matches all clients; if you did not intend that, run `lbctl set route %s --client %s`", a.names.Route(r.ID), a.names.RouteArg(r.ID), strings.Join(clients, ","))
	}
}

// checkLostRedirect warns if a frontend no longer redirects to HTTPS, which exposes its logins to plain HTTP.
func (a *adviser) checkLostRedirect(f *state.Frontend) {
	if old, ok := a.before.Frontend(f.ID); ok && old.HTTPS.Redirect && !f.HTTPS.Redirect {
		fix := "run `lbctl set frontend " + a.names.Arg(state.KindFrontend, f.ID) + " --https-redirect`"
		if a.before.Get(state.KindCertificate, f.ID) != nil && a.after.Get(state.KindCertificate, f.ID) == nil {
			fix = "roll back this change" // a redirect without the certificate would make the site unreachable
		}
		a.add("frontend %q no longer redirects to HTTPS; if you did not intend that, %s", a.names.Frontend(f.ID), fix)
	}
}

// siteLostHost reports whether the change also removed a host from the frontend with the given ID, as `lbctl expose` does.
func (a *adviser) siteLostHost(id, host string) bool {
	lists := func(v *state.View) bool {
		f, ok := v.Frontend(id)
		return ok && slices.Contains(f.Hosts, host)
	}
	return lists(a.before) && !lists(a.after)
}

// checkAddedHosts warns if r has gained a host under which it serves a path that another route protects only under r's
// previous hosts.
func (a *adviser) checkAddedHosts(r *state.Route) {
	old, ok := a.before.Route(r.ID)
	if !ok {
		return
	}
	previous := old.Match.AllHosts()
	added := slices.DeleteFunc(slices.Clone(r.Match.AllHosts()), func(host string) bool { return hostname.Matches(previous, host) })
	everyHost := len(r.Match.AllHosts()) == 0
	if len(previous) == 0 || len(added) == 0 && !everyHost {
		return
	}
	var protecting []*state.Route
	for other := range a.after.Routes() {
		if other.ID != r.ID && mayServePath(r, other) && slices.ContainsFunc(r.Destinations(), func(pool string) bool { return ProtectsPool(other, pool) }) {
			protecting = append(protecting, other)
		}
	}
	for _, other := range protecting {
		hosts := other.Match.AllHosts()
		if !slices.ContainsFunc(previous, func(host string) bool { return hostname.Matches(hosts, host) }) {
			continue
		}
		const format = "route %q protects %s but does not match %s, where route %q now serves that path; run `lbctl set route %s --host '%s'`"
		if everyHost {
			a.addFirst(fmt.Sprintf(format, a.names.Route(other.ID), other.Match.Path, "other hosts", a.names.Route(r.ID), a.names.RouteArg(other.ID), ""))
		} else if open := UnprotectedHosts(protecting, other, added); len(open) > 0 {
			a.addFirst(fmt.Sprintf(format, a.names.Route(other.ID), other.Match.Path, strings.Join(open, ", "), a.names.Route(r.ID), a.names.RouteArg(other.ID), strings.Join(slices.Concat(hosts, open), ",")))
		}
	}
}

// mayServePath reports whether r may match the path of other. Regular expressions are assumed to match.
func mayServePath(r, other *state.Route) bool {
	return r.Match.PathType == state.PathRegex || other.Match.PathType == state.PathRegex || strings.HasPrefix(other.Match.Path, r.Match.Path)
}

// UnprotectedHosts returns the hosts on which none of the protecting routes matches the path of r.
func UnprotectedHosts(protecting []*state.Route, r *state.Route, hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		return slices.ContainsFunc(protecting, func(other *state.Route) bool {
			return other.Match.Path == r.Match.Path && other.Match.PathType == r.Match.PathType && hostname.Matches(other.Match.AllHosts(), host)
		})
	})
}

// ProtectsPool reports whether r restricts access to a pool, or blocks requests with a fixed error response.
func ProtectsPool(r *state.Route, pool string) bool {
	if len(r.Destinations()) == 0 {
		return r.Respond.Status >= http.StatusBadRequest
	}
	return (r.Access.Restricts() || r.Auth.Asks()) && slices.Contains(r.Destinations(), pool)
}
