package site

import (
	"slices"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// planRemoval removes a site, or a path and its own pool. The paths below a path then follow its parent. Issuers and
// listeners are shared by all sites, so they stay.
func (e Edit) planRemoval(v *state.View, f *state.Frontend) (*Plan, error) {
	if !e.Ref.IsPath() {
		if host := e.Ref.Host; !IsName(f, host) && host != f.ID {
			return nil, inUse("frontend/"+f.ID, "%s is part of the site %s; remove the whole site with `lbctl delete site %[2]s`, or only the alias with `lbctl set site %[2]s --remove-alias %[1]s`", host, PrimaryHost(f))
		}
		p := &Plan{View: v, ID: f.ID, Frontend: f, Removed: f.Hosts}
		return p, p.remove(v)
	}
	routes, err := FindPath(v, f, e.Ref.Path)
	if err != nil {
		return nil, err
	}
	p := &Plan{View: Adopted(v, f.ID), ID: f.ID, Path: e.Ref.Path, Frontend: f}
	p.delete(state.KindRoute, routes[0].ID, "")
	if id := p.Pool(); id == routes[0].ID || v.Get(state.KindRoute, id) == nil {
		p.removeRoutes([]string{id})
	}
	return p, nil
}

// remove deletes the objects of the site that still exist. before is a view that has all of them.
func (p *Plan) remove(before *state.View) error {
	ids := append(pathsOf(before, p.ID), p.ID)
	for _, id := range ids {
		if r, ok := p.View.Route(id); ok && !p.handles(state.KindRoute, id) {
			if others := without(r.Match.AllHosts(), p.Removed); len(others) > 0 {
				return inUse("route/"+id, "route %q also serves %s, which is not a host of the site; remove that host from the route first", naming.Names{p.View}.Route(id), others[0])
			}
		}
	}
	if p.View.Get(state.KindFrontend, p.ID) != nil {
		p.delete(state.KindFrontend, p.ID, "")
	}
	for r := range before.SiteRoutes(p.ID) {
		if !slices.Contains(ids, r.ID) && p.View.Get(state.KindRoute, r.ID) != nil && !p.handles(state.KindRoute, r.ID) {
			p.delete(state.KindRoute, r.ID, "")
		}
	}
	p.removeRoutes(ids)
	if !p.handles(state.KindCertificate, p.ID) {
		p.removeCertificate()
	}
	return p.checkOtherRoutes()
}

// removeRoutes deletes the routes and the pools with the given IDs, unless the document lists them. It keeps a pool
// that something else uses.
func (p *Plan) removeRoutes(ids []string) {
	remains := func(k state.Kind, id string) bool { return p.View.Get(k, id) != nil && !p.handles(k, id) }
	for _, id := range ids {
		if remains(state.KindRoute, id) {
			p.delete(state.KindRoute, id, "")
		}
	}
	for _, id := range ids {
		removePool := func() {
			for b := range p.View.PoolBackends(id) {
				if ownsBackend(id, b) && !p.handles(state.KindBackend, b.ID) { // a draining backend would keep the pool from being deleted; in-flight requests finish either way
					p.delete(state.KindBackend, b.ID, "")
					p.Ops[len(p.Ops)-1].Force = true
				}
			}
			p.delete(state.KindPool, id, "")
		}
		if remains(state.KindPool, id) && !p.optional(removePool) {
			p.Kept = append(p.Kept, "pool/"+id)
		}
	}
}
