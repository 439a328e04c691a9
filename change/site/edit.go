package site

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// Verb says how an [Edit] treats the site or path that it names.
type Verb int

// The verbs.
const (
	Set    Verb = iota // it must exist
	Add                // it must be new, or already match the edit
	Expose             // the entry lists all hosts of a site, which may exist
	Delete
)

// Edit is a change of a site or of one path. Every request other than a file becomes an Edit.
type Edit struct {
	Verb Verb
	Ref  Ref
	Entry

	// See api.SiteInput for these.
	mainHost               string
	aliases, removeAliases []string
	redirect               *string
	agreeTOS               bool
	email                  string
	keys                   value // the request's entry
}

// Plan returns the operations that make the edit.
func (e Edit) Plan(v *state.View, opt Options) (*Plan, error) {
	opt.AgreeTOS = e.agreeTOS
	opt.Email = e.email
	f, err := Find(v, e.Ref.Host)
	switch {
	case e.Verb == Expose, e.Verb == Add && err != nil && !e.Ref.IsPath():
		return e.planSite(v, nil, opt)
	case err != nil:
		return nil, err
	case e.Verb == Delete:
		return e.planRemoval(v, f)
	case e.Ref.IsPath():
		return e.planPath(v, f, opt)
	case !e.splitsOff(f):
		return e.planned(e.planSite(v, f, opt))
	case e.Verb == Add || e.movesWithinSite(f):
		return e.splitOff(v, f, opt)
	}
	return nil, inUse("frontend/"+f.ID, "%s is an alias of %s; to redirect only the alias, use `lbctl add site %[1]s`, or to redirect the whole site, use `lbctl set site %[2]s`", e.Ref.Host, PrimaryHost(f))
}

// planned returns the plan for a site or a path that exists, unless the edit was meant to add it.
func (e Edit) planned(p *Plan, err error) (*Plan, error) {
	if e.Verb == Add && (err != nil || p.changes()) {
		return nil, &state.Refusal{Code: state.CodeExists, Op: -1, Message: fmt.Sprintf("%s exists and is different; change it with `lbctl set site %[1]s`", e.Ref)}
	}
	return p, err
}

// newPlan returns an empty plan with a copy of the entry, which has the given hosts.
func (e Edit) newPlan(v *state.View, hosts []string, opt Options) (*Plan, *Path) {
	path := *e.Paths[0]
	p := &Plan{View: v, entry: e.Entry, opt: opt}
	p.entry.Hosts = hosts
	p.entry.Paths = []*Path{&path}
	return p, &path
}

// planSite plans a change of a whole site. f is nil for a new site, and if the hosts identify the site.
func (e Edit) planSite(v *state.View, f *state.Frontend, opt Options) (*Plan, error) {
	hosts, err := e.editedHosts(f)
	if err != nil {
		return nil, err
	}
	p, root := e.newPlan(v, hosts, opt)
	if err := p.useSite(f, e.Verb); err != nil {
		return nil, err
	}
	keepsEntrance := f != nil && !e.changesEntrance(f)
	p.listed = map[string]bool{"certificate/" + p.ID: keepsEntrance}
	if err := e.chooseRootTarget(p, keepsEntrance); err != nil {
		return nil, err
	}
	if f != nil {
		if e.mainHost != "" && hosts[0] != f.MainHost {
			p.entry.Frontend = p.entry.Frontend.WithDefault(jsontree.Of(hosts[0]), "main_host")
		}
		if hosts[0] != PrimaryHost(f) {
			p.formerMain = PrimaryHost(f)
		}
		p.entry.Frontend = p.removeAccounts(p.entry.Frontend, &f.Auth, Routes(v, f))
	}
	if old, ok := v.Route(p.ID); ok && old.Auth.None && e.resetsAuthNone() {
		root.Route = root.Route.WithDefault(jsontree.Null(), "auth", "none")
	}
	if p.Frontend == nil && e.keys.Has("client_auth") && p.lacksClientCA() {
		p.bad("/frontend/client_auth/ca", "%s", change.MissingClientCA)
	}
	if err := cmp.Or(p.err(), p.checkSources(p.ID)); err != nil {
		return nil, err
	}
	if err := p.planEntrance(p.hadHTTPS()); err != nil {
		return nil, err
	}
	if p.Frontend == nil && root.ownPool && !root.Backends.Given() {
		return nil, invalidAt("/backends", "must list at least one address for a new site, such as 10.0.1.15:8080")
	}
	err = e.finish(p)
	if e.Verb != Expose {
		p.Removed = nil // the request has named them
	}
	return p, err
}

// planPath plans a change of a path, or its creation.
func (e Edit) planPath(v *state.View, f *state.Frontend, opt Options) (*Plan, error) {
	routes, missing := FindPath(v, f, e.Ref.Path)
	id := pathID(f.ID, e.Ref.Path)
	switch {
	case missing != nil && e.Verb == Set:
		for _, r := range OtherRoutes(v, f) {
			if r.Match.Path == e.Ref.Path && opt.Site == "" {
				return nil, notFound("%s is served by route %q, which is not part of the site; change it with `lbctl set route %[2]s`", e.Ref, r.ID)
			}
		}
		return nil, missing
	case e.mainHost != "" || e.changesEntrance(f):
		return nil, invalidAt("", "hosts and certificates belong to the whole site; use `lbctl set site %s`", PrimaryHost(f))
	case missing == nil:
		return e.planned(e.planRoute(v, f, routes, opt))
	case slices.ContainsFunc(Routes(v, f), func(r *state.Route) bool { return r.Match.Path == e.Ref.Path }):
		return e.planned(nil, missing)
	case strings.Contains(e.Ref.Path, "*"):
		return nil, invalidAt("", "the path must be a prefix such as /api, without wildcards, got %q", e.Ref.Path)
	case v.Get(state.KindRoute, id) != nil:
		return nil, inUse("route/"+id, "the path needs the ID %q, but a route already has it; delete that route first", id)
	}
	return e.planRoute(v, f, []*state.Route{{}}, opt)
}

// planRoute plans the first of routes, which is empty for a new path. The others inherit from it.
func (e Edit) planRoute(v *state.View, f *state.Frontend, routes []*state.Route, opt Options) (*Plan, error) {
	old := routes[0]
	p, path := e.newPlan(v, hostsOf(f), opt)
	p.Path = path.Prefix
	path.routeID = old.ID
	path.ownPool = path.Backends.Given() || path.Pool.Present()
	if err := p.useSite(f, e.Verb); err != nil {
		return nil, err
	}
	if err := e.retarget(p, old); err != nil {
		return nil, err
	}
	if auth := path.Route.Get("auth"); isPublic(auth) { // it replaces the inherited login
		path.Route = path.Route.With("auth", jsontree.Difference(jsontree.Of(old.Auth), auth))
	} else if old.Auth.None && auth.Without("remove").WithoutNulls().Len() > 0 {
		path.Route = path.Route.WithDefault(jsontree.Null(), "auth", "none")
	}
	path.Route = p.removeAccounts(path.Route, &old.Auth, routes[1:])
	if err := p.checkSources(p.Pool()); err != nil && path.ownPool {
		return nil, err
	}
	return p, e.finish(p)
}

// finish expands the plan's entry, and examines the result.
func (e Edit) finish(p *Plan) error {
	if e.keys.Present() {
		newFile(p.View, p.opt).resolvePools(p)
	}
	p.expand(p.entry.Paths)
	p.moveChecks()
	p.Ops = append(p.Ops, p.removals...)
	next, res := p.try()
	f, ok := next.Frontend(p.ID)
	if len(p.errs) > 0 || res.Refusal != nil || !ok { // validation reports the refusal at the field that caused it
		return p.err()
	}
	routes, err := FindPath(next, f, e.Ref.Path)
	if err != nil && e.Verb == Expose { // the site's route has left the site
		return nil
	} else if err != nil {
		return err
	}
	p.noteUnreached(next, routes)
	p.noteKeptTarget(routes[0])
	p.noteReusedPool(next, routes[0])
	if e.redirects() {
		return e.checkRedirect(p, Routes(next, f), routes)
	}
	return nil
}
