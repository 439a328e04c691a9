package site

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// checkProtectedPaths rejects adding a host to a site if a route that protects part of the site does not match that
// host. The site's own route would then serve the protected path to everyone under the new name.
func (p *Plan) checkProtectedPaths() error {
	if p.Frontend == nil || len(p.added) == 0 {
		return nil
	}
	var protecting []*state.Route
	for r := range p.View.Routes() {
		if r.ID != p.ID && r.Site != p.ID && (p.listed["route/"+r.ID] || !p.handles(state.KindRoute, r.ID)) && change.ProtectsPool(r, p.ID) {
			protecting = append(protecting, r)
		}
	}
	for _, r := range protecting {
		hosts := r.Match.AllHosts()
		if !slices.ContainsFunc(p.Frontend.Hosts, func(h string) bool { return hostname.Matches(hosts, h) }) {
			continue
		}
		if open := change.UnprotectedHosts(protecting, r, p.added); len(open) > 0 {
			return inUse("route/"+r.ID, "route %q protects %s but does not match %s, where that path would be unprotected; run `lbctl set route %s --host '%s'` first",
				r.ID, r.Match.Path, strings.Join(open, ", "), r.ID, strings.Join(slices.Concat(hosts, open), ","))
		}
	}
	return nil
}

// checkOtherRoutes rejects adding a host if another route already serves all of its requests. It also rejects removing
// a host that another route refers to, because that route would lose the frontend's login, redirect and certificate.
func (p *Plan) checkOtherRoutes() error {
	var routes []*state.Route
	for _, host := range slices.Concat(p.added, p.Removed) {
		routes = slices.AppendSeq(routes, p.View.RoutesOverlapping(state.Match{Host: host, Path: "/", PathType: state.PathPrefix}))
	}
	for _, r := range routes {
		m := &r.Match
		if r.ID == p.ID || r.Site == p.ID || p.handles(state.KindRoute, r.ID) {
			continue
		}
		whole := m.Path == "/" && m.PathType == state.PathPrefix && m.Method == "" && m.Scheme != "http" && len(m.Headers)+len(m.Query)+len(m.Clients)+len(r.Listeners) == 0
		for _, host := range m.AllHosts() {
			if whole && slices.Contains(p.added, host) {
				if r.Owner != nil {
					return servedBySource(r, host)
				}
				return inUse("route/"+r.ID, "route %q already serves %s; delete that route first, or keep managing the host with `lbctl set`", r.ID, host)
			}
			if !hostname.Matches(p.Removed, host) || hostname.Matches(p.entry.Hosts, host) {
				continue
			}
			if f := p.View.FrontendListing(host); f == nil || f.ID == p.ID {
				return inUse("route/"+r.ID, "route %q also serves %s and would lose the site's HTTPS and access settings; delete that route first", r.ID, host)
			}
		}
	}
	return nil
}

// checkSources rejects a site if a source owns an object with the ID of the site or a path, because the source would get the site's traffic.
func (p *Plan) checkSources(id string) error {
	for _, k := range []state.Kind{state.KindFrontend, state.KindRoute, state.KindPool, state.KindCertificate} {
		if o := p.View.Get(k, id); o != nil && o.Stamps().Owner != nil {
			return inUse(string(k)+"/"+id, "the site needs %s %q, which belongs to source %q; remove it on the source's platform first", k, id, o.Stamps().OwnedBy())
		}
	}
	return nil
}

// servedBySource returns the error for a host that a source's object already serves.
func servedBySource(o state.Object, host string) error {
	return inUse(string(o.Kind())+"/"+o.ObjectID(), "%s %q of source %q already serves %s; remove the host on the source's platform first", o.Kind(), o.ObjectID(), o.Stamps().OwnedBy(), host)
}

func inUse(ref, format string, args ...any) error {
	return &state.Refusal{Code: state.CodeInUse, Refs: []string{ref}, Message: fmt.Sprintf(format, args...)}
}
