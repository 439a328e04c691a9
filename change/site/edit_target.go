package site

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func redirects(in api.SiteInput) bool { return in.Redirect != nil && *in.Redirect != "" }

// redirectHost returns the host of a redirect's URL without its port, or "" if the URL has only a path.
func redirectHost(url string) string {
	host := redirectTo(url).Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return NormalizeHost(host)
}

// replacesPool reports whether a patch gives a route a redirect, a fixed response, files or a split.
func replacesPool(patch json.RawMessage) bool {
	target, _ := decode[Target](patch)
	return target.Redirect.given() || target.Respond.given() || target.Files.given() || target.Split.given()
}

// retarget returns the patch for the route of a site or a path, in which new backends, a redirect or a fixed response
// replace the previous target. old is nil for a new route. No pool or backend is deleted.
func (p *Plan) retarget(old *state.Route, path string, in api.SiteInput) (json.RawMessage, error) {
	if old == nil {
		old = &state.Route{}
	}
	pool := pathID(p.ID, path)
	hasPool := p.View.Get(state.KindPool, pool) != nil
	usesPool := slices.Contains(old.Destinations(), pool)
	patch := in.Route
	if patch == nil {
		patch = json.RawMessage("{}")
	}
	if redirects(in) {
		if strings.ContainsAny(*in.Redirect, "?#") || strings.Trim(*in.Redirect, "0123456789") == "" {
			return nil, invalidAt("/redirect", "must be a URL without a query or fragment, such as https://shop.example.com, got %q", *in.Redirect)
		}
		patch = withMember(patch, "redirect", difference(encode(old.Redirect), encode(redirectTo(*in.Redirect))))
	}
	given, _ := decode[Target](patch)
	addsRedirect := given.Redirect.given() && old.Redirect.Status == 0
	addsResponse := given.Respond.given() && old.Respond.Status == 0
	files, _ := decode[state.Files](given.Files)
	addsFiles := files.Root != "" && !old.ServesFiles()
	responds := redirects(in) || addsRedirect || addsResponse || addsFiles
	hasNoPool := !usesPool && (!hasPool || len(old.Destinations()) > 0)
	splits := given.Split.given()
	endsRedirect := in.Redirect != nil && !redirects(in) && old.Redirect.Status != 0
	hasBackends := len(in.Backends) > 0
	switch {
	case in.Pool != nil && !hasBackends && hasNoPool:
		return nil, invalidAt("/pool", "applies to backends, and %s has none of its own; list them too, or change the pool that it uses", Ref{p.in.Hosts[0], path})
	case files.Root != "" && hasBackends:
		return nil, invalidAt("/backends", "must be omitted with files; add a path such as /api for the backends")
	case responds && hasBackends && !splits:
		return nil, invalidAt("/backends", "must be omitted with a redirect or a fixed response")
	case responds || splits:
		return withoutOtherTargets(patch, old), nil
	case endsRedirect && len(old.Destinations()) > 0 && !hasBackends:
		return withMember(patch, "redirect", []byte(null)), nil
	case hasBackends && !usesPool, endsRedirect && hasPool:
		return withoutOtherTargets(withMember(patch, "backend_pool", encode(pool)), old), nil
	case endsRedirect && old.Parent != "" && old.Overridden(state.SettingTarget):
		return withMember(patch, "overrides", encode(append([]string{}, without(old.Overrides, []string{state.SettingTarget})...))), nil
	case endsRedirect:
		return nil, invalidAt("/backends", "must list at least one address, because %s has no backends to return to", Ref{p.in.Hosts[0], path})
	}
	return patch, nil
}

// switchFiles lets a request of Expose replace backends with files, or files with backends. A site that serves files
// gets no pool.
func (p *Plan) switchFiles() (err error) {
	root, _ := p.View.Route(p.ID)
	given, _ := decode[Target](p.in.Route)
	servesFiles := root != nil && root.ServesFiles()
	if !servesFiles && !given.Files.given() {
		return nil
	}
	p.keepsPool = len(p.in.Backends) == 0 && p.in.Pool == nil
	p.in.Route, err = p.retarget(root, "/", api.SiteInput{Backends: p.in.Backends, Route: p.in.Route, Pool: p.in.Pool})
	return err
}

// withoutOtherTargets extends a patch so that it removes the targets of old that it does not mention.
func withoutOtherTargets(patch json.RawMessage, old *state.Route) json.RawMessage {
	given := membersOf(patch)
	for name, has := range map[string]bool{
		"backend_pool": true,
		"split":        len(old.Split) > 0,
		"split_by":     old.SplitBy != "" && given["split"] == nil,
		"redirect":     old.Redirect.Status != 0,
		"respond":      old.Respond.Status != 0,
		"files":        old.ServesFiles(),
	} {
		if has && given[name] == nil {
			patch = withMember(patch, name, []byte(null))
		}
	}
	return patch
}

// movesWithinSite reports whether in redirects host to another host of the same site.
func movesWithinSite(f *state.Frontend, host string, in api.SiteInput) bool {
	if !redirects(in) {
		return false
	}
	hosts, _ := editedHosts(hostsOf(f), in) // planning reports the error
	to := redirectHost(*in.Redirect)
	return to != host && slices.Contains(hosts, host) && slices.Contains(hosts, to)
}

// splitOff plans to move one host of a site to a new site that only redirects. The site keeps its ID, paths and backends.
func splitOff(v *state.View, f *state.Frontend, host string, in api.SiteInput, opt Options) (*Plan, error) {
	if !opt.Related {
		return nil, fmt.Errorf("redirecting one host of a site needs version 0.5.0 on all nodes: %w", state.ErrOldMember)
	}
	if len(in.Backends) > 0 || in.Frontend != nil || in.Route != nil || in.Pool != nil {
		return nil, invalidAt("/redirect", "makes %s a site of its own, so change other settings in a second step", host)
	}
	stays := in
	stays.Redirect = nil
	stays.RemoveAliases = append(slices.Clip(in.RemoveAliases), host)
	if in.MainHost == "" && host == PrimaryHost(f) {
		stays.MainHost = redirectHost(*in.Redirect)
	}
	p, err := editSite(v, f, host, stays, opt)
	if err != nil {
		return nil, err
	}
	next, res := p.try()
	if res.Refusal != nil {
		return nil, res.Refusal
	}
	leaves := api.SiteInput{Redirect: in.Redirect, HTTPS: new(UsesHTTPS(v, f)), AgreeTOS: in.AgreeTOS, Email: in.Email}
	if f.HTTPS != (state.HTTPS{}) {
		leaves.Frontend = withMember(nil, "https", encode(f.HTTPS))
	}
	if c, ok := v.Certificate(f.ID); ok && len(c.Issuers) > 0 { // a lapsed domain must not keep the site's certificate from renewing
		leaves.Issuer = c.Issuers[0]
	}
	old, err := editSite(next, nil, host, leaves, opt)
	if err != nil {
		return nil, err
	}
	opensPort := func(op Op) bool { return op.Kind == string(state.KindListener) }
	return &Plan{View: p.View, ID: old.ID, Ops: append(p.Ops, slices.DeleteFunc(old.Ops, opensPort)...), Kept: p.Kept}, nil
}

// examine tries the plan for a site or a path. It rejects a redirect to itself, and notes the paths that the change does
// not reach.
func (p *Plan) examine(path string, in api.SiteInput) error {
	next, res := p.try()
	f, ok := next.Frontend(p.ID)
	if res.Refusal != nil || !ok {
		return nil //nolint:nilerr // validation reports the refusal at the field that caused it
	}
	routes, err := FindPath(next, f, path)
	if err != nil {
		return err
	}
	if !redirects(in) {
		return nil
	}
	for _, r := range routes[1:] {
		if r.Redirect.Status == 0 && r.Overridden(state.SettingTarget) {
			p.note("%s is not redirected, because it has its own backends or response; redirect or delete that path too", Ref{PrimaryHost(f), r.Match.Path})
		}
	}
	redirect := routes[0].Redirect
	to := strings.ReplaceAll(cmp.Or(redirect.Path, "{path}"), "{path}", strings.TrimSuffix(path, "/"))
	parents := state.Parents{}
	for _, r := range Routes(next, f) {
		parents.Add(&r.RouteSpec)
	}
	target := parents.Of(&state.RouteSpec{Match: state.Match{Path: cmp.Or(to, "/"), PathType: state.PathExact}})
	staysInSite := redirect.Host == "" || slices.Contains(f.Hosts, redirectHost(*in.Redirect))
	if staysInSite && target != nil && target.Redirect == redirect {
		return invalidAt("/redirect", "would redirect %s to itself; name another host or path", Ref{PrimaryHost(f), path})
	}
	return nil
}

func (p *Plan) note(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}
