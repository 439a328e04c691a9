package translate

import (
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// The ranks of groups, in the order in which to write the groups.
const (
	rankPools = iota
	rankBackends
	rankCertificates
	// Groups that name an address precede the groups that need one allocated. Otherwise the cluster could allocate an
	// address that a Service still has from its previous load balancer.
	rankNamedAddress
	rankListeners
	// Routes that deny requests precede the routes that would otherwise get those requests.
	rankRestrictive
	rankOpen
	// Ingress hosts are ranked by descending length, because a wildcard would get the requests for a missing host.
	rankShortestHost = rankOpen + 256
)

// Rank returns the position of the group in the order of writes. Write groups with a lower rank first.
func (g *Group) Rank() int {
	switch {
	case len(g.Pools) > 0:
		return rankPools
	case len(g.Backends) > 0:
		return rankBackends
	case len(g.Certificates) > 0:
		return rankCertificates
	case slices.ContainsFunc(g.VIPs, func(v api.VIPInput) bool { return strings.ContainsAny(v.Address, ".:") }):
		return rankNamedAddress
	case len(g.VIPs) > 0, len(g.Listeners) > 0:
		return rankListeners
	case len(g.ingresses) > 0:
		return rankShortestHost - g.hostLength
	case len(g.Routes) > 0 && !g.restrictive:
		return rankOpen
	}
	return rankRestrictive
}

// Withdraws reports whether g denies requests, and has only routes that previous had on the same or more listeners and
// hosts. Such a group protects nothing new, so write it after the other groups. previous may be nil.
func (g *Group) Withdraws(previous *Group) bool {
	if previous == nil || g.Rank() != rankRestrictive || len(g.Routes) == 0 {
		return false
	}
	for _, r := range g.Routes {
		if !slices.ContainsFunc(previous.Routes, func(old api.RouteInput) bool { return r.ID == old.ID && narrows(r, old) }) {
			return false
		}
	}
	return true
}

// narrows reports whether r equals old, except that r may have fewer listeners and hosts.
func narrows(r, old api.RouteInput) bool {
	if !isSubset(r.Listeners, old.Listeners) || !isSubset(r.Match.Hosts, old.Match.Hosts) {
		return false
	}
	r.Listeners, r.Match.Hosts = old.Listeners, old.Match.Hosts
	return reflect.DeepEqual(r, old)
}

// isSubset reports whether all values of list are in of. An empty list stands for all values.
func isSubset(list, of []string) bool {
	return len(of) == 0 || len(list) > 0 && !slices.ContainsFunc(list, func(v string) bool { return !slices.Contains(of, v) })
}
