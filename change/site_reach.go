package change

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// A request that a site sends to the cluster's own port comes from a node's address, which other sites often trust.
// Addresses have many spellings and can change, but the request needs the other site's name in its Host header to get
// there. That header follows from the configuration. Only routes without a host, and streams, depend on the address alone.

// outgoing describes requests that a site sends to one backend.
type outgoing struct {
	to   state.Address // empty if the Host header counts for any backend
	host string        // the Host header, or "" if it is one of the site's
	// settings has what else decides the requests. Requests that an operator has set up stay allowed while it is the same.
	settings string
}

// outgoingOf returns what a site's health checks, routes, mirrors and logins send.
func outgoingOf(v *state.View, site string) map[outgoing]bool {
	s := senders{view: v, all: map[outgoing]bool{}}
	f, ok := v.Frontend(site)
	if !ok {
		return nil
	}
	for _, id := range v.SitePools(site) {
		p, _ := v.Pool(id)
		s.addPool(p)
	}
	s.addLogin(f.Auth.Forward)
	for r := range v.SiteRoutes(site) {
		s.addLogin(r.Auth.Forward)
		s.addRoute(r)
	}
	return s.all
}

type senders struct {
	view *state.View
	all  map[outgoing]bool
}

// addresses returns the addresses of a pool's backends.
func (s senders) addresses(pool string) (all []state.Address) {
	for b := range s.view.PoolBackends(pool) {
		if address, err := state.ParseAddress(b.Address); err == nil {
			all = append(all, address)
		}
	}
	return all
}

// add records requests to a pool and its fallback pools. host may be [state.HostBackend].
func (s senders) add(pool, host, settings string) {
	chain, _ := s.view.Fallbacks(pool)
	for _, id := range chain {
		for _, to := range s.addresses(id) {
			o := outgoing{to, host, settings}
			if host == state.HostBackend {
				o.host = to.Host
			}
			s.all[o] = true
		}
	}
}

func (s senders) addPool(p *state.Pool) {
	h := p.Health
	_, siteHost, _ := strings.Cut(h.Site, "://")
	host := cmp.Or(h.Host, siteHost)
	sendsHost := h.Type == state.CheckHTTP || h.Type == state.CheckGRPC
	if sendsHost && host != "" {
		s.all[outgoing{host: host}] = true
	}
	for _, to := range s.addresses(p.ID) {
		s.all[outgoing{to: to}] = true
		if sendsHost {
			to.Port = cmp.Or(uint16(h.Port), to.Port) //nolint:gosec // a stored port is valid
			s.all[outgoing{to, cmp.Or(host, to.Host), h.Path}] = true
		}
	}
}

func (s senders) addLogin(login *state.ForwardAuth) {
	if login == nil {
		return
	}
	settings := fmt.Sprint(login.Path, login.Headers)
	host := state.HostBackend
	for name, value := range login.Headers {
		if strings.EqualFold(name, "Host") {
			host = strings.TrimPrefix(value, "{host}") // the request's host is the site's
			s.all[outgoing{host: host, settings: login.Pool + " " + settings}] = true
		}
	}
	s.add(login.Pool, host, settings)
}

func (s senders) addRoute(r *state.Route) {
	sending := []string{state.SettingTarget, "mirror", "rewrite", "request_headers"}
	overridesSending := slices.ContainsFunc(r.Overrides, func(name string) bool {
		first, _, _ := strings.Cut(name, ".")
		return slices.Contains(sending, first)
	})
	if r.Parent != "" && !overridesSending {
		return // it sends a part of its parent's requests
	}
	host := r.Rewrite.Host
	if host == state.HostPreserve {
		host = ""
	}
	settings := fmt.Sprint(r.Match.PathType, r.Match.Path, r.Rewrite, r.RequestHeaders)
	for _, pool := range append(r.Destinations(), r.Mirror.Pool) {
		s.add(pool, host, settings)
	}
}

// NewWayIntoCluster returns an address or a host name by which a site's requests can newly reach the cluster's own
// ports, and thereby other sites or the admin API. It returns "" if there is none.
func (c *Change) NewWayIntoCluster(before, after *state.View, site string) string {
	a := &adviser{change: c, after: after, members: sync.OnceValue(c.Members), listeners: c.Listeners}
	sockets := sync.OnceValue(a.ownSockets)
	admin := sync.OnceValue(func() ownSockets { return a.adminSockets(sockets().hosts) })
	known := outgoingOf(before, site)
	var ways []string
	for o := range outgoingOf(after, site) {
		switch {
		case known[o]:
		case o.namesOtherSite(after, site, sockets()):
			ways = append(ways, cmp.Or(o.host, o.to.Host))
		case o.to.Host == "":
		case a.isOwnSocket(o.to, sockets()), a.isOwnSocket(o.to, admin()):
			ways = append(ways, o.to.HostPort())
		}
	}
	if len(ways) == 0 {
		return ""
	}
	return slices.Min(ways)
}

// namesOtherSite reports whether the requests would get to another site if their address were, or became, a node's.
func (o outgoing) namesOtherSite(v *state.View, site string, sockets ownSockets) bool {
	if o.to.Host == "" {
		return isOtherHost(v, site, o.host)
	}
	isFixed := net.ParseIP(o.to.Host) != nil
	if isFixed || !sockets.mayHavePort(o.to.Port) {
		return false
	}
	// A backend with a site's exact name counts whatever the Host header is, because two concurrent changes could
	// otherwise each add one half.
	f := v.FrontendListing(bareName(o.to.Host))
	hasSitesName := f != nil && f.ID != site
	return hasSitesName || isOtherHost(v, site, o.host)
}

// isOtherHost reports whether a frontend or a route outside a site names a host, exactly or with a wildcard.
func isOtherHost(v *state.View, site, host string) bool {
	host = bareName(host)
	if host == "" {
		return false
	}
	f, ok := v.FrontendForHost(host)
	if ok && f.ID != site {
		return true
	}
	if ok && slices.Contains(f.Hosts, host) {
		return false
	}
	for r := range v.RoutesOverlapping(state.Match{Host: host, Path: "/", PathType: state.PathPrefix}) {
		if r.Site != site && r.Match.Host != "" && hostname.Matches(r.Match.AllHosts(), host) {
			return true
		}
	}
	return false
}

// bareName returns the name in a Host header as routes match it.
func bareName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// adviseWaysIntoCluster warns if a site with a token already sends requests for a host that the change adds elsewhere.
func (a *adviser) adviseWaysIntoCluster() {
	if !addsHosts(a.before, a.after) {
		return
	}
	sites := map[string]*state.Frontend{}
	for t := range a.after.Tokens() {
		if f, ok := a.after.TokenSite(t); ok && t.Role != state.RoleViewer {
			sites[f.ID] = f
		}
	}
	sockets := sync.OnceValue(a.ownSockets)
	for _, site := range slices.Sorted(maps.Keys(sites)) {
		var hosts []string
		for o := range outgoingOf(a.before, site) {
			if o.host != "" && o.namesOtherSite(a.after, site, sockets()) && !o.namesOtherSite(a.before, site, sockets()) {
				hosts = append(hosts, bareName(o.host))
			}
		}
		if len(hosts) > 0 {
			a.addFirst(fmt.Sprintf("the site %s, which has its own token, sends requests for %s; if they reach a node, they come from a node's address and pass the access lists that allow it. If that is not intended, change that site's backends",
				sites[site].MainHost, slices.Min(hosts)))
		}
	}
}

// addsHosts reports whether a route or frontend is new or has other hosts than before.
func addsHosts(before, after *state.View) bool {
	for _, id := range after.Changed(before, state.KindFrontend) {
		was, existed := before.Frontend(id)
		if is, exists := after.Frontend(id); exists && (!existed || !slices.Equal(was.Hosts, is.Hosts)) {
			return true
		}
	}
	for _, id := range after.Changed(before, state.KindRoute) {
		was, existed := before.Route(id)
		if is, exists := after.Route(id); exists && is.Site == "" && (!existed || !slices.Equal(was.Match.AllHosts(), is.Match.AllHosts())) {
			return true
		}
	}
	return false
}
