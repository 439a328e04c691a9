package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// This file has the steps of TestOperator_sites. Each step changes both the node and o.sites. It returns false, and changes
// nothing, if it does not suit the present sites.

// step takes a random step.
func (o *siteOperator) step() {
	steps := []func(*wantedSite) bool{
		o.exposeSite, o.changeHosts, o.changeHosts, o.guardSite, o.unexpose,
		o.addRoute, o.addRoute, o.guardRoute, o.guardRoute, o.removeUser, o.removeUser, o.deleteRoute,
		o.setPath, o.setPath, o.deletePath, o.removeUserEverywhere, o.setHosts, o.setHosts,
		o.changeHostOnPage, o.changePathOnPage, o.changePathOnPage,
		o.editFile, o.editFile, o.editFile, o.renameInFile, o.redirectInFile, o.moveInFile,
		o.repeatGuard, o.repeatGuard, o.widenGuard, o.widenGuard, o.writeBack,
		o.export, o.applyOldExport, o.editExport, o.rollBack, o.rollBack, o.backUp, o.restore,
	}
	for {
		forwarding := slices.DeleteFunc(slices.Clone(o.sites), func(s *wantedSite) bool { return s.redirect != "" })
		if len(forwarding) == 0 {
			if !o.exposeSite(nil) {
				o.unexpose(o.sites[0])
			}
			return
		}
		if steps[o.rng.IntN(len(steps))](forwarding[o.rng.IntN(len(forwarding))]) {
			return
		}
	}
}

func (o *siteOperator) oneIn(n int) bool { return o.rng.IntN(n) == 0 }

// freeHost returns a host that no site has, or "".
func (o *siteOperator) freeHost() string {
	free := slices.DeleteFunc(slices.Clone(siteHosts), func(host string) bool { return o.sites.of(host) != nil })
	if len(free) == 0 {
		return ""
	}
	return o.pick(free...)
}

// someGuard returns a login or an allow list.
func (o *siteOperator) someGuard() rules {
	if o.oneIn(3) {
		return rules{allow: o.pick(officeNet, labNet)}
	}
	return rules{users: o.pick("bob,eve,olga", "bob,olga", "eve,olga", "olga")}
}

// guardFlags returns the flags of lbctl that set one guard.
func (o *siteOperator) guardFlags(r rules) string {
	if r.allow != "" {
		return "--allow " + r.allow
	}
	return "--users-file " + o.write(strings.ReplaceAll(r.users+",", ",", ":"+o.hash+"\n"))
}

// guardFields returns the members of a JSON object that set the guards.
func (o *siteOperator) guardFields(r rules) (fields []string) {
	if r.allow != "" {
		fields = append(fields, fmt.Sprintf(`"access": {"allow": [%q]}`, r.allow))
	}
	if r.users == "" {
		return fields
	}
	var users []string
	for name := range strings.SplitSeq(r.users, ",") {
		users = append(users, fmt.Sprintf(`{"name": %q, "password_hash": %q}`, name, o.hash))
	}
	return append(fields, fmt.Sprintf(`"auth": {"basic": {"users": [%s]}}`, strings.Join(users, ", ")))
}

func jsonObject(fields ...string) string { return "{" + strings.Join(fields, ", ") + "}" }

func jsonList(items []string) string {
	if len(items) == 0 {
		return "[]"
	}
	return `["` + strings.Join(items, `", "`) + `"]`
}

// routeID looks up the route of a path, as an operator does with `lbctl show routes`.
func (o *siteOperator) routeID(s *wantedSite, path string) string {
	var routes []api.Route
	o.n.read("/routes", &routes)
	for _, r := range routes {
		if r.Match.Path == path && slices.Contains(s.hosts, r.Match.Host) {
			return r.ID
		}
	}
	o.t.Fatalf("there is no route for %s%s", s.hosts[0], path)
	return ""
}

// startWithCopies adds a site with the objects that version 0.4.0 stores, and saves a backup of them.
func (o *siteOperator) startWithCopies() {
	backend := o.newServer()
	login := rules{users: "bob,eve,olga"}
	s := &wantedSite{hosts: siteHosts[:2:2], paths: map[string]rules{"/": {backend: backend}, "/admin": login, "/admin/up": {}}}
	var routes []string
	for _, path := range s.prefixes() {
		id := strings.TrimSuffix("site-a.test_"+strings.ReplaceAll(path[1:], "/", "."), "_")
		fields := fmt.Sprintf(`"id": %q, "match": {"hosts": %s, "path": %q}, "backend_pool": "site-a.test"`, id, jsonList(s.hosts), path)
		routes = append(routes, jsonObject(append(o.guardFields(s.effective(path)), fields)...))
	}
	o.send(http.MethodPost, "/apply", fmt.Sprintf(`{"frontends": [{"id": "site-a.test", "hosts": %s}], "routes": [%s],
		"pools": [{"id": "site-a.test", "initial": "up"}], "backends": [{"id": "site-a.test_%s", "pool": "site-a.test", "address": %q}]}`,
		jsonList(s.hosts), strings.Join(routes, ", "), strings.ReplaceAll(backend, ":", "-"), backend))
	o.sites = wantedSites{s}.clone()
	o.backUp(nil)
}

func (o *siteOperator) exposeSite(*wantedSite) bool {
	host := o.freeHost()
	if host == "" || len(o.sites) > 2 {
		return false
	}
	backend := o.newServer()
	s := &wantedSite{hosts: []string{host}, paths: map[string]rules{"/": {backend: backend}}}
	o.sites = append(o.sites, s)
	switch o.rng.IntN(3) {
	case 0:
		o.lbctl("expose %s %s --https=false --wait=false", host, backend)
	case 1: // the dashboard's "Add site"
		o.send(http.MethodPost, "/expose", fmt.Sprintf(`{"hosts": [%q], "backends": [%q], "https": false}`, host, backend))
	case 2:
		s.id = "own" + strconv.Itoa(o.requests)
		o.applyFile(nil)
	}
	return true
}

// changeHosts adds or removes an alias.
func (o *siteOperator) changeHosts(s *wantedSite) bool {
	host := o.freeHost()
	switch {
	case len(s.hosts) > 1 && (host == "" || o.oneIn(2)):
		s.hosts = s.hosts[:len(s.hosts)-1]
	case host != "":
		s.hosts = append(s.hosts, host)
	default:
		return false
	}
	hosts := strings.Join(s.hosts, ",")
	switch o.rng.IntN(4) {
	case 0:
		o.lbctl("expose %s --force --wait=false", hosts)
	case 1:
		o.lbctl("set frontend %s --host %s", s.hosts[0], hosts)
	case 2: // the dashboard's "Edit site"
		o.send(http.MethodPost, "/expose", fmt.Sprintf(`{"hosts": %s}`, jsonList(s.hosts)))
	case 3:
		o.applyFile(s)
	}
	return true
}

func (o *siteOperator) guardSite(s *wantedSite) bool {
	guard := o.someGuard()
	s.guards = guard.over(s.guards)
	o.lbctl(o.pick("expose %s %s --wait=false", "set frontend %s %s"), o.pick(s.hosts...), o.guardFlags(guard))
	return true
}

// unexpose removes a redirect, or else s.
func (o *siteOperator) unexpose(s *wantedSite) bool {
	if i := slices.IndexFunc(o.sites, func(s *wantedSite) bool { return s.redirect != "" }); i >= 0 {
		s = o.sites[i]
	} else if len(o.sites) == 1 {
		return false
	}
	o.sites = o.sites.without(s)
	o.lbctl("unexpose %s --yes", s.hosts[0])
	return true
}

func (o *siteOperator) addRoute(s *wantedSite) bool {
	path := o.pick(sitePaths...)
	if _, exists := s.paths[path]; exists {
		return false
	}
	guard := o.someGuard()
	o.expectWider(s, path, guard)
	id := "route" + strconv.Itoa(o.requests)
	if o.oneIn(2) {
		o.lbctl("add route %s --site %s --path %s %s", id, o.pick(s.hosts...), path, o.guardFlags(guard))
	} else { // the dashboard's route form
		fields := fmt.Sprintf(`"id": %q, "site": %q, "match": {"path": %q}`, id, o.routeID(s, "/"), path)
		o.send(http.MethodPost, "/routes", jsonObject(append(o.guardFields(guard), fields)...))
	}
	guard.added = true
	s.paths[path] = guard
	return true
}

// expectWider expects a warning if a new allow list of a path admits clients that the enclosing path rejects.
func (o *siteOperator) expectWider(s *wantedSite, path string, guard rules) {
	outer := s.inherited(path).allow
	if guard.allow != "" && outer != "" && guard.allow != outer && guard.allow != s.effective(path).allow {
		o.mustWarn = append(o.mustWarn, path)
	}
}

func (o *siteOperator) guardRoute(s *wantedSite) bool {
	path := o.pick(s.prefixes()...)
	guard := o.someGuard()
	o.expectWider(s, path, guard)
	s.set(path, guard)
	switch {
	case o.oneIn(2): // the dashboard's route form
		o.send(http.MethodPatch, "/routes/"+o.routeID(s, path), jsonObject(o.guardFields(guard)...))
	case path == "/":
		o.lbctl("set route %s %s", o.pick(s.hosts...), o.guardFlags(guard))
	default:
		o.lbctl("set route %s %s", o.routeID(s, path), o.guardFlags(guard))
	}
	return true
}

// repeatGuard gives a path the guard that it inherits.
func (o *siteOperator) repeatGuard(s *wantedSite) bool {
	path := o.pick(s.prefixes()...)
	guard := rules{users: s.inherited(path).users}
	if guard.users == "" {
		guard.allow = s.inherited(path).allow
	}
	if guard == (rules{}) {
		return false
	}
	s.set(path, guard)
	switch o.rng.IntN(3) {
	case 0:
		o.lbctl("set route %s %s", o.routeID(s, path), o.guardFlags(guard))
	case 1:
		o.lbctl("set site %s%s %s --wait=false", s.hosts[0], path, o.guardFlags(guard))
	case 2:
		o.send(http.MethodPatch, "/routes/"+o.routeID(s, path), jsonObject(o.guardFields(guard)...))
	}
	return true
}

// widenGuard lets other clients into a path that encloses another one.
func (o *siteOperator) widenGuard(s *wantedSite) bool {
	path := o.pick(s.prefixes()...)
	own := s.paths[path]
	guard := rules{users: "bob,eve,olga"}
	if own.allow != "" {
		guard = rules{allow: map[string]string{officeNet: labNet, labNet: officeNet}[own.allow]}
	}
	isParent := slices.ContainsFunc(s.prefixes(), func(inner string) bool { return inner != path && encloses(path, inner) })
	if !isParent || own.allow == "" && (own.users == "" || own.users == guard.users) {
		return false
	}
	s.set(path, guard)
	o.lbctl("set route %s %s", o.routeID(s, path), o.guardFlags(guard))
	return true
}

// writeBack reads each route of a site and writes it back, which must not change who owns its guards.
func (o *siteOperator) writeBack(s *wantedSite) bool {
	for _, path := range s.prefixes() {
		var route json.RawMessage
		url := "/routes/" + o.routeID(s, path)
		o.n.read(url, &route)
		o.send(http.MethodPut, url, string(route))
	}
	return true
}

// withoutUser returns a login that lacks the user.
func withoutUser(r rules, user string) rules {
	return rules{users: strings.Replace(r.users, user+",", "", 1)}
}

// expectKeptUser expects a warning about each path below a prefix whose own login still admits a removed user.
func (o *siteOperator) expectKeptUser(s *wantedSite, prefix, user string) {
	for _, path := range s.prefixes() {
		if path != prefix && encloses(prefix, path) && s.paths[path].lists(user) && !s.inherited(path).lists(user) {
			o.mustWarn = append(o.mustWarn, path)
		}
	}
}

func (o *siteOperator) removeUser(s *wantedSite) bool {
	path := o.pick(s.prefixes()...)
	user := o.pick("bob", "eve")
	switch {
	case s.effective(path).lists(user):
		s.set(path, withoutUser(s.effective(path), user))
		o.expectKeptUser(s, path, user)
		o.lbctl("set route %s --remove-user %s", o.routeID(s, path), user)
	case s.guards.lists(user):
		s.guards.users = withoutUser(s.guards, user).users
		o.expectKeptUser(s, "/", user)
		o.lbctl("set frontend %s --remove-user %s", o.pick(s.hosts...), user)
	default:
		return false
	}
	return true
}

func (o *siteOperator) deleteRoute(s *wantedSite) bool {
	path := o.pick(s.prefixes()...)
	if path == "/" {
		return false
	}
	o.lbctl("delete route %s", o.routeID(s, path))
	delete(s.paths, path)
	return true
}

// applyFile writes all sites to a file, and applies it. The entry of deployed, which may be nil, leaves the site's backends to
// deployments.
func (o *siteOperator) applyFile(deployed *wantedSite) {
	text := "sites:\n"
	for _, s := range o.sites {
		fields := append(o.guardFields(s.guards), `"https": false`, `"aliases": `+jsonList(s.hosts[1:]))
		if s.id != "" {
			fields = append(fields, `"id": `+s.id)
		}
		if s.redirect != "" {
			fields = append(fields, fmt.Sprintf(`"redirect": "http://%s"`, s.redirect))
		} else if s != deployed {
			fields = append(fields, fmt.Sprintf(`"backends": %q`, s.paths["/"].backend))
		}
		var paths []string
		for _, path := range s.prefixes()[1:] {
			r := s.paths[path]
			own := append(o.guardFields(r), `"max_body": 1000`)
			if r.backend != "" {
				own = append(own, fmt.Sprintf(`"backends": %q`, r.backend))
			}
			if !r.added {
				paths = append(paths, fmt.Sprintf("%q: %s", path, jsonObject(own...)))
			}
		}
		text += fmt.Sprintf("  %s: %s\n", s.hosts[0], jsonObject(append(fields, `"paths": `+jsonObject(paths...))...))
		s.list()
	}
	file := o.write(text)
	o.lbctl("apply --prune -f %s", file)
	if o.oneIn(3) {
		o.run(64, "plan", "--prune", "-f", file)
	}
}

// editFile changes the guards of a site, or adds, replaces or removes a path.
func (o *siteOperator) editFile(s *wantedSite) bool {
	path := o.pick(sitePaths...)
	if s.paths[path].added {
		return false
	}
	switch o.rng.IntN(6) {
	case 0:
		s.guards = rules{}
	case 1:
		delete(s.paths, path)
	case 2:
		s.paths[path] = rules{}
	case 3:
		s.paths[path] = rules{backend: o.newServer()}
	default:
		s.paths[path] = o.someGuard()
	}
	o.applyFile(nil)
	return true
}

// renameInFile lists a site under a new host, with the old one as an alias.
func (o *siteOperator) renameInFile(s *wantedSite) bool {
	host := o.freeHost()
	if host == "" {
		return false
	}
	s.hosts = slices.Insert(s.hosts, 0, host)
	o.applyFile(s)
	return true
}

func redirectSite(host, to string) *wantedSite {
	return &wantedSite{hosts: []string{host}, redirect: to, paths: map[string]rules{"/": {}}}
}

// redirectInFile turns one host of a site into a redirect to the others.
func (o *siteOperator) redirectInFile(s *wantedSite) bool {
	if len(s.hosts) == 1 {
		return false
	}
	i := o.rng.IntN(len(s.hosts))
	old := s.hosts[i]
	s.hosts = slices.Delete(s.hosts, i, i+1)
	o.sites = append(o.sites, redirectSite(old, s.hosts[0]))
	o.applyFile(s)
	return true
}

// moveInFile lists a new site with the backends of s, and forgets the guards. The old site redirects to it, or is removed.
func (o *siteOperator) moveInFile(s *wantedSite) bool {
	host := o.freeHost()
	if host == "" {
		return false
	}
	o.sites = append(o.sites, &wantedSite{hosts: []string{host}, paths: map[string]rules{"/": {backend: s.paths["/"].backend}}})
	if o.oneIn(3) {
		o.sites = o.sites.without(s)
	}
	s.redirect = host
	for path, r := range s.paths {
		if !r.added {
			delete(s.paths, path)
		}
	}
	s.paths["/"] = rules{}
	o.applyFile(nil)
	return true
}

// export checks that both kinds of export match the configuration, and saves the plain one.
func (o *siteOperator) export(*wantedSite) bool {
	var file string
	for _, line := range []string{"export --sites", "export"} {
		text, _ := o.run(0, strings.Fields(line)...)
		file = o.write(text)
		o.run(64, "apply", "--prune", "-f", file)
	}
	var routes []api.Route
	o.n.read("/routes", &routes)
	if !slices.ContainsFunc(routes, func(r api.Route) bool { return r.Site == "" }) { // copies do not say who owns a guard
		o.exports = append(o.exports, savedSites{file, o.sites.clone()})
	}
	return true
}

// applyOldExport may be rejected, because exports lack passwords, and lists of frontends cannot exchange hosts.
func (o *siteOperator) applyOldExport(*wantedSite) bool {
	if len(o.exports) == 0 {
		return false
	}
	saved := o.exports[len(o.exports)-1]
	if o.attempt("apply --prune -f %s", saved.file) {
		o.sites = saved.sites.clone()
	}
	return true
}

// editExport removes a user from one route of an export. The enclosed paths list that user too, and so keep the user.
func (o *siteOperator) editExport(s *wantedSite) bool {
	prefix := o.pick(s.prefixes()...)
	user := o.pick("bob", "eve")
	if !s.paths[prefix].lists(user) {
		return false
	}
	var export struct {
		Routes []map[string]json.RawMessage `json:"routes"`
	}
	o.n.read("/apply", &export)
	id := strconv.Quote(o.routeID(s, prefix))
	login := withoutUser(s.paths[prefix], user)
	for _, route := range export.Routes {
		if string(route["id"]) == id {
			route["auth"] = []byte(strings.TrimPrefix(o.guardFields(login)[0], `"auth": `))
		}
	}
	was := wantedSites{s}.clone()[0]
	s.set(prefix, login)
	for _, path := range s.prefixes() {
		if path != prefix {
			s.keep(path, rules{users: was.effective(path).users})
		}
	}
	o.expectKeptUser(s, prefix, user)
	text, err := json.Marshal(export)
	if err != nil {
		o.t.Fatal(err)
	}
	o.lbctl("apply -f %s", o.write(string(text)))
	return true
}

// rollBack undoes the last change. That is rejected if one of its backends has finished draining since.
func (o *siteOperator) rollBack(*wantedSite) bool {
	if o.change == 0 {
		return false
	}
	if o.attempt("rollback %d", o.change) {
		o.sites = o.previous.clone()
	}
	return true
}

func (o *siteOperator) backUp(*wantedSite) bool {
	file := filepath.Join(o.dir, "backup-"+strconv.Itoa(len(o.backups)))
	o.lbctl("snapshot save %s", file)
	o.backups = append(o.backups, savedSites{file, o.sites.clone()})
	return true
}

func (o *siteOperator) restore(*wantedSite) bool {
	saved := o.backups[o.rng.IntN(len(o.backups))]
	o.lbctl("snapshot restore --yes %s", saved.file)
	o.sites = saved.sites.clone()
	return true
}
