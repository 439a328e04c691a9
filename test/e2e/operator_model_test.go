package e2e

import (
	"maps"
	"slices"
	"strings"
)

// This file has the operator's idea of the sites, as docs/guides/sites.md describes them. It shares no code with lbnode.

// The client networks.
const (
	officeNet = "10.1.0.0/16"
	labNet    = "10.2.0.0/16"
	publicNet = "10.3.0.0/16"
)

// clientKind is a user and a network. A user who is on no list stands for a removed user.
type clientKind struct{ user, network string }

var stranger = clientKind{network: publicNet}

// visit is one request.
type visit struct {
	page
	clientKind
}

// The outcomes of a visit, other than the address of a backend.
const (
	denied     = "denied"
	redirected = "redirected"
	unserved   = "not served"
)

func isServed(outcome string) bool {
	return outcome != denied && outcome != redirected && outcome != unserved
}

// rules holds what a site or a path sets itself. An empty field is inherited.
type rules struct {
	users   string // sorted, and separated by commas
	allow   string
	backend string
	added   bool // the path is a route that was added by hand, which files leave alone
}

// over returns r with its empty fields taken from outer.
func (r rules) over(outer rules) rules {
	if r.users == "" {
		r.users = outer.users
	}
	if r.allow == "" {
		r.allow = outer.allow
	}
	if r.backend == "" {
		r.backend = outer.backend
	}
	return r
}

func (r rules) lists(user string) bool { return slices.Contains(strings.Split(r.users, ","), user) }

func (r rules) admits(v clientKind) bool {
	known := r.users == "" || r.lists(v.user)
	allowed := r.allow == "" || r.allow == v.network
	return known && allowed
}

// wantedSite is a site as the operator has asked for it.
type wantedSite struct {
	id       string   // set if the operator has chosen one
	hosts    []string // starts with the main host
	redirect string   // the host that it redirects to, if any
	guards   rules    // the rules of the whole site
	paths    map[string]rules
}

func encloses(outer, path string) bool {
	return outer == "/" || strings.HasPrefix(path+"/", outer+"/")
}

// prefixes returns the site's paths, each after those that enclose it.
func (s *wantedSite) prefixes() []string { return slices.Sorted(maps.Keys(s.paths)) }

// inherited returns the rules that a path gets from the paths that enclose it.
func (s *wantedSite) inherited(path string) (r rules) {
	for _, outer := range s.prefixes() {
		if outer != path && encloses(outer, path) {
			r = s.paths[outer].over(r)
		}
	}
	return r
}

// effective returns the rules of a path, without those of the whole site.
func (s *wantedSite) effective(path string) rules { return s.paths[path].over(s.inherited(path)) }

// set gives a path its own guards, also if they equal the inherited ones.
func (s *wantedSite) set(path string, r rules) {
	r.added = s.paths[path].added
	s.paths[path] = r.over(s.paths[path])
}

// keep writes the guards of a path as an export lists them. The path goes on inheriting those that equal its parent's.
func (s *wantedSite) keep(path string, r rules) {
	own := s.paths[path]
	outer := s.inherited(path)
	if r.users != "" && (own.users != "" || r.users != outer.users) {
		own.users = r.users
	}
	if r.allow != "" && (own.allow != "" || r.allow != outer.allow) {
		own.allow = r.allow
	}
	s.paths[path] = own
}

// list makes the site what its entry in a file means. An entry has no guards for / alone.
func (s *wantedSite) list() { s.paths["/"] = rules{backend: s.paths["/"].backend} }

// wantedSites holds all sites.
type wantedSites []*wantedSite

func (all wantedSites) clone() (out wantedSites) {
	for _, s := range all {
		c := *s
		c.hosts = slices.Clone(s.hosts)
		c.paths = maps.Clone(s.paths)
		out = append(out, &c)
	}
	return out
}

func (all wantedSites) without(s *wantedSite) wantedSites {
	return slices.DeleteFunc(slices.Clone(all), func(other *wantedSite) bool { return other == s })
}

func (all wantedSites) of(host string) *wantedSite {
	for _, s := range all {
		if slices.Contains(s.hosts, host) {
			return s
		}
	}
	return nil
}

// expects returns the outcomes that a visit may have.
func (all wantedSites) expects(v visit) []string {
	s := all.of(v.host)
	if s == nil {
		return []string{unserved}
	}
	r := s.effective(v.path).over(s.guards)
	switch {
	case r.admits(v.clientKind) && r.backend != "":
		return []string{r.backend}
	case r.admits(v.clientKind):
		return []string{redirected}
	case r.backend == "": // a redirect reveals nothing, so it may precede the guards
		return []string{denied, redirected}
	}
	return []string{denied}
}
