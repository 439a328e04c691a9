package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// This file has the steps of TestOperator_sites that send the requests of a site's page in the dashboard.

// editOnPage sends an edit of a site or one of its paths.
func (o *siteOperator) editOnPage(method string, s *wantedSite, path, body string) {
	o.send(method, "/sites/"+url.PathEscape(o.routeID(s, "/")+path), body)
}

// pageOutline is the response of GET /dashboard/site.
type pageOutline struct {
	URL      string
	OldHosts []struct{ ID, To string } `json:"old_hosts"`
	Paths    []struct {
		Path      string
		Overrides []string
	}
}

func (o *siteOperator) readPage(s *wantedSite) (page pageOutline) {
	o.n.read("/dashboard/site?id="+o.routeID(s, "/"), &page)
	return page
}

// changeHostOnPage adds, removes or redirects a host.
func (o *siteOperator) changeHostOnPage(s *wantedSite) bool {
	if host := o.freeHost(); host != "" && o.oneIn(2) {
		o.editOnPage(http.MethodPatch, s, "", fmt.Sprintf(`{"aliases": [%q]}`, host))
		s.hosts = append(s.hosts, host)
		return true
	}
	if len(s.hosts) == 1 {
		return false
	}
	host := o.pick(s.hosts[1:]...)
	page := o.readPage(s)
	origin := strings.TrimSuffix(page.URL, "/")
	_, authority, _ := strings.Cut(origin, "://")
	for _, old := range page.OldHosts {
		if old.To == host {
			o.send(http.MethodPatch, "/sites/"+old.ID, fmt.Sprintf(`{"route": {"redirect": {"host": %q}}}`, authority))
		}
	}
	if o.oneIn(2) {
		o.editOnPage(http.MethodPatch, s, "", fmt.Sprintf(`{"remove_aliases": [%q]}`, host))
	} else {
		o.send(http.MethodPost, "/sites/"+host, fmt.Sprintf(`{"redirect": %q}`, origin))
		o.sites = append(o.sites, redirectSite(host, s.hosts[0]))
	}
	s.hosts = slices.DeleteFunc(s.hosts, func(other string) bool { return other == host })
	return true
}

// changePathOnPage adds a path with a login, or changes or removes a path.
func (o *siteOperator) changePathOnPage(s *wantedSite) bool {
	path := o.pick(sitePaths...)
	own, exists := s.paths[path]
	if !exists {
		o.editOnPage(http.MethodPost, s, path, fmt.Sprintf(`{"route": {"auth": {"basic": {"users": [{"name": "olga", "password_hash": %q}]}}}}`, o.hash))
		s.paths[path] = rules{users: "olga"}
		return true
	}
	switch {
	case own.lists("bob"):
		for inner, r := range s.paths {
			if encloses(path, inner) {
				r.users = withoutUser(r, "bob").users
				s.paths[inner] = r
			}
		}
		o.editOnPage(http.MethodPatch, s, path, `{"route": {"auth": {"remove": {"users": ["bob"]}}}}`)
	case own.users != "":
		own.users = ""
		s.paths[path] = own
		o.inheritOnPage(s, path, "auth")
	case own.allow != "":
		own.allow = ""
		s.paths[path] = own
		o.inheritOnPage(s, path, "access")
	default:
		delete(s.paths, path)
		o.editOnPage(http.MethodDelete, s, path, "")
	}
	return true
}

// inheritOnPage makes a path inherit a setting again.
func (o *siteOperator) inheritOnPage(s *wantedSite, path, setting string) {
	for _, p := range o.readPage(s).Paths {
		if p.Path != path {
			continue
		}
		overrides, err := json.Marshal(slices.DeleteFunc(p.Overrides, func(name string) bool { return name == setting }))
		if err != nil {
			o.t.Fatal(err)
		}
		o.editOnPage(http.MethodPatch, s, path, fmt.Sprintf(`{"route": {"overrides": %s}}`, overrides))
		return
	}
	o.t.Fatalf("the page of %s lacks %s", s.hosts[0], path)
}
