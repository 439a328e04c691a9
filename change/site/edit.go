package site

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Add returns the operations that create a site or a path. If it exists, Add reports that, and plans like [Edit]. The
// exception is an alias that gets a redirect, which becomes a site of its own.
func Add(v *state.View, ref Ref, in api.SiteInput, opt Options) (p *Plan, exists bool, err error) {
	f, err := Find(v, ref.Host)
	switch {
	case err != nil && ref.IsPath():
		return nil, false, err
	case err != nil:
		p, err = editSite(v, nil, ref.Host, in, opt)
		return p, false, err
	case ref.IsPath():
		return editPath(v, f, ref.Path, in, opt)
	case SplitsOff(f, ref.Host, in):
		p, err = splitOff(v, f, ref.Host, in, opt)
		return p, false, err
	}
	p, err = editSite(v, f, ref.Host, in, opt)
	return p, true, err
}

// Edit returns the operations that change what in names for an existing site or path.
func Edit(v *state.View, ref Ref, in api.SiteInput, opt Options) (*Plan, error) {
	f, err := Find(v, ref.Host)
	switch {
	case err != nil:
		return nil, err
	case ref.IsPath():
		if _, err := FindPath(v, f, ref.Path); err != nil {
			return nil, err
		}
		p, _, err := editPath(v, f, ref.Path, in, opt)
		return p, err
	case movesWithinSite(f, ref.Host, in):
		return splitOff(v, f, ref.Host, in, opt)
	case redirects(in) && isAlias(f, ref.Host):
		return nil, inUse("frontend/"+f.ID, "%s is an alias of %s; to redirect only the alias, use `lbctl add site %[1]s`, or to redirect the whole site, use `lbctl set site %[2]s`", ref.Host, PrimaryHost(f))
	}
	return editSite(v, f, ref.Host, in, opt)
}

// SplitsOff reports whether in redirects only one host of a site.
func SplitsOff(f *state.Frontend, host string, in api.SiteInput) bool {
	redirectsAlias := redirects(in) && isAlias(f, host)
	return redirectsAlias || movesWithinSite(f, host, in)
}

func isAlias(f *state.Frontend, host string) bool {
	return host != PrimaryHost(f) && slices.Contains(f.Hosts, host)
}

// ChangesEntrance reports whether in adds or removes hosts, or changes how the site gets its certificate.
func ChangesEntrance(f *state.Frontend, in api.SiteInput) bool {
	addsMainHost := in.MainHost != "" && !slices.Contains(f.Hosts, NormalizeHost(in.MainHost))
	return addsMainHost || len(in.Aliases)+len(in.RemoveAliases) > 0 || in.HTTPS != nil || in.Issuer != ""
}

func invalidAt(pointer, format string, args ...any) error {
	return strictjson.Errors{{Pointer: pointer, Message: fmt.Sprintf(format, args...)}}
}

// editSite plans a change of a whole site. f is nil for a new site, which gets the given host.
func editSite(v *state.View, f *state.Frontend, host string, in api.SiteInput, opt Options) (*Plan, error) {
	hosts := []string{host}
	if f != nil {
		hosts = hostsOf(f)
	}
	hosts, err := editedHosts(hosts, in)
	if err != nil {
		return nil, err
	}
	p := &Plan{View: v, opt: opt, in: exposeInput(hosts, in)}
	if err := p.checkInput(); err != nil {
		return nil, err
	}
	if err := p.useSite(f); err != nil {
		return nil, err
	}
	if f != nil && in.MainHost != "" && hosts[0] != f.MainHost {
		p.in.Frontend = withDefault(p.in.Frontend, []string{"main_host"}, encode(hosts[0]))
	}
	if f != nil && hosts[0] != PrimaryHost(f) {
		p.formerMain = PrimaryHost(f)
	}
	keepsEntrance := f != nil && !ChangesEntrance(f, in)
	p.listed = map[string]bool{"certificate/" + p.ID: keepsEntrance}
	root, _ := p.View.Route(p.ID)
	if p.in.Route, err = p.retarget(root, "/", in); err != nil {
		return nil, err
	}
	switch {
	case len(in.Backends) > 0 || in.Pool != nil:
	case f == nil:
		p.keepsPool = replacesPool(p.in.Route)
	default:
		p.keepsPool = keepsEntrance || p.View.Get(state.KindPool, p.ID) == nil
	}
	var removals []Op
	if f != nil {
		if p.in.Frontend, removals, err = p.removeAccounts(p.in.Frontend, &f.Auth, Routes(v, f)); err != nil {
			return nil, err
		}
	}
	if err := p.plan(); err != nil {
		return nil, err
	}
	p.Ops = append(p.Ops, removals...)
	p.Removed = nil // the request has named them
	return p, p.examine("/", in)
}

// hostsOf returns the hosts of a site, starting with its main host.
func hostsOf(f *state.Frontend) []string {
	main := []string{PrimaryHost(f)}
	return append(main, without(f.Hosts, main)...)
}

// editedHosts returns the hosts of a site after a change. The main host comes first in both lists.
func editedHosts(hosts []string, in api.SiteInput) ([]string, error) {
	hosts = slices.Clone(hosts)
	if in.MainHost != "" {
		main := []string{NormalizeHost(in.MainHost)}
		hosts = append(main, without(hosts, main)...)
	}
	for _, alias := range in.Aliases {
		hosts = append(hosts, without([]string{NormalizeHost(alias)}, hosts)...)
	}
	for _, alias := range in.RemoveAliases {
		alias = NormalizeHost(alias)
		switch slices.Index(hosts, alias) {
		case -1:
			return nil, invalidAt("/remove_aliases", "must be among the site's hosts, %s, got %q", strings.Join(hosts, ", "), alias)
		case 0:
			return nil, invalidAt("/remove_aliases", "cannot remove the main host %s; choose another main host too, or delete the site", alias)
		}
		hosts = without(hosts, []string{alias})
	}
	return hosts, nil
}

func exposeInput(hosts []string, in api.SiteInput) api.ExposeInput {
	return api.ExposeInput{
		Hosts: hosts, Backends: in.Backends, HTTPS: in.HTTPS, Issuer: in.Issuer, AgreeTOS: in.AgreeTOS, Email: in.Email,
		Frontend: in.Frontend, Route: in.Route, Pool: in.Pool,
	}
}

// useSite makes the plan apply to the site with frontend f, or to a new site if f is nil. It rejects the hosts of other
// frontends.
func (p *Plan) useSite(f *state.Frontend) error {
	for _, host := range p.in.Hosts {
		switch other := p.View.FrontendListing(host); {
		case other == nil || other == f:
		case other.Owner != nil:
			return servedBySource(other, host)
		case Is(p.View, other):
			return inUse("frontend/"+other.ID, "%s belongs to the site %s; remove it there first", host, PrimaryHost(other))
		default:
			return inUse("frontend/"+other.ID, "%s belongs to frontend %q; remove it there first", host, other.ID)
		}
	}
	if f == nil {
		return p.findSite()
	}
	if p.opt.Related {
		p.View = Adopted(p.View, f.ID)
	}
	p.ID = f.ID
	p.Frontend, _ = p.View.Frontend(f.ID)
	p.added = without(p.in.Hosts, f.Hosts)
	p.Removed = without(f.Hosts, p.in.Hosts)
	return nil
}

// editPath plans a change of a path, or its creation, and reports whether it exists.
func editPath(v *state.View, f *state.Frontend, path string, in api.SiteInput, opt Options) (_ *Plan, exists bool, err error) {
	if in.MainHost != "" || ChangesEntrance(f, in) {
		return nil, false, invalidAt("", "hosts and certificates belong to the whole site; use `lbctl set site %s`", PrimaryHost(f))
	}
	p := &Plan{View: v, Path: path, opt: opt, in: exposeInput(hostsOf(f), in)}
	if err := cmp.Or(p.checkInput(), p.useSite(f)); err != nil {
		return nil, false, err
	}
	if in.Route, err = withGuards(in.Route, in.Frontend); err != nil {
		return nil, false, err
	}
	routes, err := FindPath(v, f, path)
	if !slices.ContainsFunc(Routes(v, f), func(r *state.Route) bool { return r.Match.Path == path }) {
		return p, false, p.addPath(in)
	}
	if err != nil {
		return nil, true, err
	}
	old := routes[0]
	patch, err := p.retarget(old, path, in)
	if err != nil {
		return nil, true, err
	}
	if guards, _ := decode[Guards](patch); guards.isPublic() { // it replaces the inherited login
		patch = withMember(patch, "auth", difference(encode(old.Auth), membersOf(patch)["auth"]))
	}
	patch, removals, err := p.removeAccounts(patch, &old.Auth, routes[1:])
	if err := cmp.Or(err, p.planPathPool()); err != nil {
		return nil, true, err
	}
	p.push(api.OpPatch, state.KindRoute, old.ID, patch, "/route")
	p.Ops = append(p.Ops, removals...)
	return p, true, p.examine(path, in)
}

// addPath plans a new path, whose route stores only what in names.
func (p *Plan) addPath(in api.SiteInput) error {
	id := pathID(p.ID, p.Path)
	if strings.Contains(p.Path, "*") {
		return invalidAt("", "the path must be a prefix such as /api, without wildcards, got %q", p.Path)
	}
	if p.View.Get(state.KindRoute, id) != nil {
		return inUse("route/"+id, "the path needs the ID %q, but a route already has it; delete that route first", id)
	}
	patch, err := p.retarget(nil, p.Path, in)
	if err := cmp.Or(err, p.planPathPool()); err != nil {
		return err
	}
	route := routeObject{Site: p.ID, Match: matchObject{Path: p.Path}, Overrides: statedSettings("", in.Route)}
	p.push(api.OpCreate, state.KindRoute, id, withoutNulls(merged(encode(route), patch)), "/route")
	return p.examine(p.Path, in)
}

// planPathPool plans the pool of the path and its backends, if the request names either.
func (p *Plan) planPathPool() error {
	if len(p.in.Backends) == 0 && p.in.Pool == nil {
		return nil
	}
	pool := &Plan{View: p.View, ID: p.Pool(), Frontend: p.Frontend, in: p.in, opt: p.opt}
	if err := cmp.Or(pool.checkSources(), pool.planPool(UsesHTTPS(p.View, p.Frontend))); err != nil {
		return err
	}
	p.Ops = append(p.Ops, pool.Ops...)
	p.Kept = pool.Kept
	return nil
}

// withGuards returns a patch for a path's route that also has the guards in a patch for a frontend.
func withGuards(route, frontend json.RawMessage) (json.RawMessage, error) {
	for name, value := range membersOf(frontend) {
		if !slices.Contains(namesOf[Guards](), name) {
			return nil, invalidAt("/frontend/"+strictjson.Escape(name), "applies to the whole site, so it must be omitted for a path")
		}
		if membersOf(route)[name] != nil {
			return nil, invalidAt("/frontend/"+name, "must be omitted, because route has it too")
		}
		route = withMember(route, name, value)
	}
	return route, nil
}

// withMember returns a JSON object, which may be nil, with one member replaced. A nil value removes the member.
func withMember(object []byte, name string, value []byte) []byte {
	all := membersOf(object)
	if all == nil {
		all = members{}
	}
	all[name] = value
	if value == nil {
		delete(all, name)
	}
	return encode(all)
}

// RemovePath returns the operations that remove a path and its own pool. The paths below it then follow its parent.
func RemovePath(v *state.View, f *state.Frontend, path string) (*Plan, error) {
	routes, err := FindPath(v, f, path)
	if err != nil {
		return nil, err
	}
	p := &Plan{View: Adopted(v, f.ID), ID: f.ID, Path: path, Frontend: f}
	p.push(api.OpDelete, state.KindRoute, routes[0].ID, nil, "")
	if id := p.Pool(); id == routes[0].ID || v.Get(state.KindRoute, id) == nil {
		p.removeRoutes([]string{id})
	}
	return p, nil
}
