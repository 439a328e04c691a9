package site

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/state"
)

// Outline holds the settings of a site that its page in the dashboard shows.
type Outline struct {
	ID          string    `json:"id"`
	Version     uint64    `json:"version"`        // for If-Match; see [Version]
	File        bool      `json:"file,omitempty"` // the site comes from a file
	Hosts       []string  `json:"hosts"`          // the main host comes first
	OldHosts    []OldHost `json:"old_hosts"`
	Site        Section   `json:"site"` // the guards of the whole site
	Paths       []Section `json:"paths"`
	OtherRoutes []Section `json:"other_routes"` // see [OtherRoutes]
	// Overload holds the overload protection of each pool of the site's paths.
	Overload map[string]state.OverloadProtection `json:"overload"`
}

// OldHost is another site that only redirects to this one.
type OldHost struct {
	ID   string `json:"id"`
	Host string `json:"host"`
	To   string `json:"to"` // the host of this site that it redirects to
}

// Section describes a route that serves a site, or the guards of the whole site.
type Section struct {
	Route  string `json:"route,omitempty"`
	Path   string `json:"path,omitempty"`
	Parent string `json:"parent,omitempty"` // the parent's path
	// Plain reports whether the route has no condition other than its path prefix.
	Plain bool `json:"plain,omitempty"`
	// Addressable reports whether HOST/PATH selects this route, and not another one with the same path.
	Addressable bool     `json:"addressable,omitempty"`
	Overrides   []string `json:"overrides,omitempty"`
	Hosts       []string `json:"hosts,omitempty"` // only for a route outside the site

	Target Destination `json:"target"`
	Login  Login       `json:"login"`
	Access AllowList   `json:"access"`
}

// Destination describes where the requests of a path go. In this type, Login and AllowList, From is the path that a value
// is inherited from, or [FromSite]. It is empty for a section's own value.
type Destination struct {
	From     string   `json:"from,omitempty"`
	Backends []string `json:"backends,omitempty"`
	Redirect string   `json:"redirect,omitempty"`
	Status   int      `json:"status,omitempty"` // of a fixed response
	Files    string   `json:"files,omitempty"`  // the directory that is served
	Fallback string   `json:"fallback,omitempty"`
	Pools    []string `json:"pools,omitempty"`
}

// Login describes who may log in.
type Login struct {
	From    string       `json:"from,omitempty"`
	Users   []string     `json:"users,omitempty"`
	Company *state.Login `json:"company,omitempty"`
	Rule    string       `json:"rule,omitempty"`   // the rule of Company, in words
	Others  []string     `json:"others,omitempty"` // the other methods, such as "API keys"
	Public  bool         `json:"public,omitempty"` // the path is exempt from the site's login
}

// AllowList describes the addresses that may connect.
type AllowList struct {
	From  string   `json:"from,omitempty"`
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}

// FromSite marks a guard that a path gets from the site's frontend.
const FromSite = "site"

// OutlineOf returns the outline of the site with the given ID, which must exist.
func OutlineOf(v *state.View, id string) Outline {
	f, _ := v.Frontend(id)
	out := Outline{ID: id, Version: Version(v, f), OldHosts: []OldHost{}, OtherRoutes: []Section{}, Overload: map[string]state.OverloadProtection{}}
	out.File = change.HasFile(v, id)
	v = Adopted(v, id)
	f, _ = v.Frontend(id)
	out.Hosts = f.SiteHosts()
	out.Site = siteSection(f)
	out.Paths = pathSections(v, f)
	for _, path := range out.Paths {
		for _, poolID := range path.Target.Pools {
			if pool, ok := v.Pool(poolID); ok {
				out.Overload[poolID] = pool.OverloadProtection
			}
		}
	}
	for _, r := range OtherRoutes(v, f) {
		s := pathSection(v, f, r)
		s.Hosts = r.Match.AllHosts()
		out.OtherRoutes = append(out.OtherRoutes, s)
	}
	for _, r := range redirectsTo(v, f) {
		out.OldHosts = append(out.OldHosts, OldHost{ID: r.ID, Host: r.Match.Host, To: redirectHost(r.Redirect.Host)})
	}
	return out
}

// pathSections returns the paths of a site, each before the paths that it encloses.
func pathSections(v *state.View, f *state.Frontend) []Section {
	routesAt := map[string]int{}
	for r := range v.SiteRoutes(f.ID) {
		routesAt[r.Match.Path]++
	}
	out := []Section{}
	for r := range v.SiteRoutes(f.ID) {
		s := pathSection(v, f, r)
		isSelected := routesAt[s.Path] == 1 || r.ID == state.PathID(f.ID, s.Path)
		s.Addressable = isSelected && ParseRef(f.ID+s.Path).Path == s.Path
		s.Overrides = r.Overrides
		out = append(out, s)
	}
	slices.SortStableFunc(out, func(a, b Section) int {
		return slices.Compare(strings.Split(a.Path, "/"), strings.Split(b.Path, "/"))
	})
	return out
}

// redirectsTo returns the routes with which other sites redirect all their requests to a host of f.
func redirectsTo(v *state.View, f *state.Frontend) (out []*state.Route) {
	for r := range v.Routes() {
		if r.Redirect.Host == "" || r.ID == f.ID || len(r.Destinations()) > 0 || r.ServesFiles() {
			continue
		}
		if r.ID == Of(v, r) && slices.Contains(f.Hosts, redirectHost(r.Redirect.Host)) {
			out = append(out, r)
		}
	}
	return out
}

func siteSection(f *state.Frontend) Section {
	return Section{Login: loginOf(&f.Auth), Access: AllowList{Allow: f.Access.Allow, Deny: f.Access.Deny}}
}

func pathSection(v *state.View, f *state.Frontend, r *state.Route) Section {
	m := &r.Match
	s := Section{Route: r.ID, Path: m.Path, Target: destinationOf(v, r), Login: loginOf(&r.Auth), Access: AllowList{Allow: r.Access.Allow, Deny: r.Access.Deny}}
	s.Plain = m.PathType == state.PathPrefix && m.Method == "" && m.Scheme == "" && len(m.Headers)+len(m.Query)+len(m.Clients) == 0
	if parent, ok := v.Route(r.Parent); ok {
		s.Parent = parent.Match.Path
	}
	s.Target.From = inheritedFrom(v, r, state.SettingTarget)
	s.Login.From = inheritedFrom(v, r, "auth")
	s.Access.From = inheritedFrom(v, r, "access")
	if !r.Auth.Asks() && !r.Auth.None {
		s.Login = loginOf(&f.Auth)
		s.Login.From = FromSite
	}
	if !r.Access.Restricts() {
		s.Access = AllowList{From: FromSite, Allow: f.Access.Allow, Deny: f.Access.Deny}
	}
	return s
}

// inheritedFrom returns the path of the route from which r inherits a setting, or "" if the setting is its own.
func inheritedFrom(v *state.View, r *state.Route, setting string) (path string) {
	for !r.Overridden(setting) {
		parent, ok := v.Route(r.Parent)
		if !ok {
			break
		}
		r = parent
		path = parent.Match.Path
	}
	return path
}

func destinationOf(v *state.View, r *state.Route) Destination {
	d := Destination{Pools: r.Destinations(), Status: r.Respond.Status, Files: r.Files.Root, Fallback: r.Files.Fallback}
	if len(d.Pools) == 0 && r.Redirect.Status != 0 {
		d.Redirect = redirectURL(r.Redirect)
	}
	if r.BackendPool == "" {
		return d
	}
	for b := range v.PoolBackends(r.BackendPool) {
		current := !b.Replaced && b.AdminState != state.AdminDecommissioned && b.Canary.Rollout == ""
		if current && ownsBackend(r.BackendPool, b) {
			d.Backends = append(d.Backends, strings.TrimPrefix(b.Address, "http://"))
		}
	}
	slices.Sort(d.Backends)
	return d
}

// redirectURL is the inverse of redirectTo.
func redirectURL(r state.Redirect) string {
	url := r.Host
	if r.Port != 0 {
		url += ":" + strconv.Itoa(r.Port)
	}
	if r.Scheme != "" {
		url = r.Scheme + "://" + url
	}
	return cmp.Or(url+r.Path, "{path}")
}

func loginOf(a *state.Auth) Login {
	l := Login{Public: a.None}
	if a.Basic != nil {
		for _, u := range a.Basic.Users {
			l.Users = append(l.Users, u.Name)
		}
	}
	if a.Login != nil {
		l.Company = a.Login
		l.Rule = a.Login.Rule().String()
	}
	if a.Forward != nil {
		l.Others = append(l.Others, "single sign-on")
	}
	if a.JWT != nil {
		l.Others = append(l.Others, "JWTs")
	}
	if a.Keys != nil {
		l.Others = append(l.Others, "API keys")
	}
	return l
}
