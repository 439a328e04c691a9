package plan

import (
	"maps"
	"slices"
	"strings"
)

// An Edit is a change of a site that can be sent in several ways.
type Edit struct {
	Path     string
	Create   bool
	ByHand   bool // see Path.ByHand
	Delete   bool
	Backends []string
	Settings []Variant // with their placeholders filled
	Unset    string    // a group of fields

	MainHost, Alias, RemoveAlias string
	OldHost                      string  // starts to redirect to the main host
	Redirect                     *string // a URL, or empty to return to the backends
	HTTPS                        *bool
	Second                       *string // see Site.Second
	// Rebuild is the host of a new site with the same backends and no guards. The old host starts to redirect to it.
	Rebuild string

	Account string // "add-user", "remove-user", "add-key" or "remove-key"
}

// fields returns the merge patch of the edit.
func (e Edit) fields() Fields {
	f := Fields{}
	for _, v := range e.Settings {
		maps.Copy(f, ParseFields(v.Fields))
	}
	if e.Unset != "" {
		f[e.Unset] = null
	}
	return f
}

// Scheme returns the scheme of the site's URL.
func (s Site) Scheme() string {
	if s.HTTPS {
		return "https"
	}
	return "http"
}

// Apply returns the site after an edit.
func (s Site) Apply(e Edit) Site {
	s = s.Clone()
	switch {
	case e.Delete && e.Path == "/":
		s.Hosts = nil
		maps.DeleteFunc(s.Paths, func(path string, _ *Path) bool { return !IsStream(path) })
		return s
	case e.Delete:
		delete(s.Paths, e.Path)
		return s
	case e.Create && e.Path == "/":
		s.Hosts = []string{s.freeHost()}
		s.HTTPS = true
	}
	if e.Rebuild != "" {
		e.OldHost = s.Hosts[0]
		e.MainHost = e.Rebuild
		s.removeGuards()
	}
	if e.Create {
		s.Paths[e.Path] = &Path{Fields: Fields{}, ByHand: e.ByHand}
	}
	s.applyHosts(e)
	s.applyFields(e)
	s.applyAccount(e)
	p := s.Paths[e.Path]
	if e.Redirect != nil {
		p.Redirect = *e.Redirect
	}
	if len(e.Backends) > 0 && !e.Create { // the path keeps what it has inherited with its former backends
		maps.Copy(p.Fields, s.Effective(e.Path).Under(targetGroups...))
	}
	if len(e.Backends) > 0 {
		s.Made += len(e.Backends)
		p.Fields.remove("files")
		p.replaceBackends(e.Backends)
	}
	return s
}

func (s *Site) removeGuards() {
	for _, prefix := range s.Prefixes() {
		s.Paths[prefix].Fields.remove("access")
		s.Paths[prefix].Fields.remove("auth")
	}
}

// freeHost returns a host that the lane does not use, or "".
func (s Site) freeHost() string {
	for _, host := range s.PossibleHosts() {
		if s.Moved[host] == "" && !slices.Contains(s.Hosts, host) {
			return host
		}
	}
	return ""
}

func (s *Site) applyHosts(e Edit) {
	s.Hosts = slices.DeleteFunc(s.Hosts, func(host string) bool {
		return host == e.RemoveAlias || host == e.OldHost || host == e.MainHost
	})
	if e.MainHost != "" {
		s.Hosts = slices.Insert(s.Hosts, 0, e.MainHost)
	}
	if e.Alias != "" {
		s.Hosts = append(s.Hosts, e.Alias)
	}
	if e.HTTPS != nil {
		s.HTTPS = *e.HTTPS
	}
	if e.OldHost != "" {
		s.Moved[e.OldHost] = s.Scheme() + "://" + s.Hosts[0]
	}
	if e.Second != nil {
		s.Second = *e.Second
	}
}

func (s *Site) applyFields(e Edit) {
	patch := e.fields()
	for _, g := range guardGroups {
		if patch.Has(g) && e.Unset != g && !e.Create {
			s.takeOver(e.Path, g)
		}
	}
	own := s.Paths[e.Path].Fields
	if patch.Has(pathRewrites...) && !e.Create { // the command edits the inherited rewrite
		maps.Copy(own, s.Effective(e.Path).Under(pathCompanions...))
	}
	if patch.Has("auth.none") {
		own.remove("auth")
	} else if patch.Has("auth") {
		own.remove("auth.none")
	}
	own.Patch(patch)
}

// takeOver makes a guard that a path inherits from another path its own. It does not copy the guard of the whole site,
// which a path's guard replaces (docs/guides/advanced.md, "Set defaults for a host").
func (s *Site) takeOver(path, guard string) {
	if owner := s.Owner(path, guard); owner != "" && owner != "/" {
		maps.Copy(s.Paths[path].Fields, s.Paths[owner].Fields.Under(guard))
	}
}

// The account that the operation "account" adds and removes.
func (e Edit) account() (key string, a account) {
	if strings.HasSuffix(e.Account, "-user") {
		return usersKey, account{Name: Bob, PasswordHash: "%password%"}
	}
	return keysKey, account{Name: "deploy", Hash: "%otherkey%"}
}

func (s *Site) applyAccount(e Edit) {
	if e.Account == "" {
		return
	}
	key, a := e.account()
	if strings.HasPrefix(e.Account, "add") {
		own := s.Paths[e.Path].Fields
		own[key] = encode(append(decode[[]account](own, key), a))
		return
	}
	// A removal also applies to the paths with their own logins (docs/guides/change-sites.md).
	for _, prefix := range s.Prefixes() {
		if own := s.Paths[prefix].Fields; Encloses(e.Path, prefix) && own.lists(key, a.Name) {
			own[key] = encode(slices.DeleteFunc(decode[[]account](own, key), func(other account) bool { return other.Name == a.Name }))
		}
	}
}

// replaceBackends replaces the listed backends. Those from `lbctl add backend` stay (docs/guides/sites.md).
func (p *Path) replaceBackends(addresses []string) {
	p.Replaced = nil
	for i, b := range p.Backends {
		if !b.Added && b.State < Leaving {
			p.Backends[i].State = Leaving
		}
	}
	for _, address := range addresses {
		p.Backends = append(p.Backends, Backend{Address: address})
	}
}

// Filed returns the site after its file was applied.
func (s Site) Filed() Site {
	s = s.Clone()
	for _, prefix := range s.Prefixes() {
		for i, b := range s.Paths[prefix].Backends {
			if b.Weightless && b.State == Draining && !b.Added {
				s.Paths[prefix].Backends[i] = Backend{Address: b.Address, Tagged: b.Tagged}
			}
		}
	}
	return s
}

// HasAnywhere reports whether the site or one of its paths has one of the fields.
func (s Site) HasAnywhere(fields ...string) bool {
	return slices.ContainsFunc(s.Prefixes(), func(prefix string) bool { return s.Paths[prefix].Fields.Has(fields...) })
}

// Reapplied returns the site after the file of an earlier state was applied again. It reports false if more than
// settings and additional paths have changed since.
func (s Site) Reapplied(filed Site) (Site, bool) {
	same := slices.Equal(s.Hosts, filed.Hosts) && maps.Equal(s.Moved, filed.Moved) && s.HTTPS == filed.HTTPS && s.Second == filed.Second
	if !same || !s.Exists() || !s.FitsFile() {
		return s, false
	}
	out := s.Clone()
	maps.DeleteFunc(out.Paths, func(path string, p *Path) bool { return !IsStream(path) && !p.ByHand && filed.Paths[path] == nil })
	for _, prefix := range filed.Prefixes() {
		p := out.Paths[prefix]
		if filed.Paths[prefix].ByHand && p != nil && p.ByHand {
			continue
		}
		if p == nil || p.ByHand != filed.Paths[prefix].ByHand || !p.keepsBackends(filed.Paths[prefix]) || p.Fields.Has(keptByFiles...) {
			return s, false
		}
		p.Fields = maps.Clone(filed.Paths[prefix].Fields)
	}
	return out.Filed(), true
}

// keepsBackends reports whether the file of an earlier state leaves the path's backends as they are. A file never undoes
// a deployment (docs/guides/deploy.md).
func (p *Path) keepsBackends(filed *Path) bool {
	weightless := slices.ContainsFunc(p.Backends, func(b Backend) bool { return b.Weightless })
	listed := filed.Listed()
	allReplaced := len(listed) > 0 && !slices.ContainsFunc(listed, func(address string) bool { return !slices.Contains(p.Replaced, address) })
	if allReplaced {
		return !weightless
	}
	return slices.Equal(p.Listed(), listed)
}

// keptByFiles lists the fields that keep their values if a file omits them (docs/guides/sites.md, docs/guides/changes.md).
var keptByFiles = []string{"omit_via", "health.site", "health.authorization", "overload_protection"}

// accepts reports whether a setting makes sense for a path.
func (s Site) accepts(path string, v Variant) bool {
	own := s.Paths[path].Fields
	patch := ParseFields(v.Fields)
	target := s.Paths[s.Target(path)]
	isRoot := path == "/"
	switch {
	case v.Needs != "" && !own.Has(strings.Fields(v.Needs)...):
		return false
	case patch.Has(hostGroups...):
		return isRoot && s.HTTPS
	case patch.Has("auth.login") && s.Effective(path).Has("auth.forward"), patch.Has("auth.forward") && s.Effective(path).Has("auth.login"):
		return false
	case patch.Has("auth.none"):
		return !isRoot && !own.Has("auth") && s.Effective(path).NeedsLogin()
	case patch.Has(pathRewrites...):
		staysInside := !isRoot || patch["rewrite.regex"] != null
		return staysInside && (target.forwards() || target.Fields.Has("files")) && !s.Effective(path).Has("files.prefix")
	case patch.Has("files.prefix"):
		return !s.Effective(path).Has(pathRewrites...)
	case patch.Has(targetGroups...):
		return target.forwards()
	case patch.Has("protocol"):
		return s.Paths[path].forwards() && !own.Has("tls", "proxy_protocol")
	case patch.Has("health.host", "health.site"):
		return s.Paths[path].forwards() && !own.Has("tls")
	case patch.byObject().Has("pool"):
		return s.Paths[path].forwards()
	}
	return true
}

func (s Site) fill(v Variant, path string) Variant {
	v.Args = s.Fill(v.Args, path)
	v.Fields = s.Fill(v.Fields, path)
	return v
}

// The functions below return the edit of a step, and whether it applies to the site.

func createEdit(s Site, step Step, v Variant) (Edit, bool) {
	e := Edit{Path: step.Path, Create: true, ByHand: v.Name == "route"}
	isRoot := step.Path == "/"
	if s.Paths[step.Path] != nil || isRoot == s.Exists() {
		return e, false
	}
	needsParent := v.Name == "inherit" || v.Name == "respond" || e.ByHand
	if isRoot && (needsParent || s.freeHost() == "") {
		return e, false
	}
	if v.Fields != "" {
		e.Settings = []Variant{s.fill(v, step.Path)}
	}
	count := map[string]int{"backend": 1, "backends": 2, "tls": 2}[v.Name]
	e.Backends = s.Apply(e).NewAddresses(step.Path, count)
	if setting, ok := find(Settings, step.And); ok && s.Apply(e).accepts(step.Path, setting) && (setting.Args != "" || !e.ByHand) {
		e.Settings = append(e.Settings, s.fill(setting, step.Path))
	}
	return e, true
}

func setEdit(s Site, step Step, v Variant) (Edit, bool) {
	e := Edit{Path: step.Path, Settings: []Variant{s.fill(v, step.Path)}}
	if s.Paths[step.Path] == nil || !s.accepts(step.Path, v) {
		return e, false
	}
	// A command that restates an inherited default changes nothing (docs/guides/change-sites.md).
	if e.fields().Has("omit_via") && s.StatesInherited(e) {
		return e, false
	}
	// Version 0.5.0 does not let a path keep a value that equals the inherited one. Only a file can show and repair that.
	repairable := s.FitsFile() && !s.Paths[step.Path].ByHand
	return e, repairable || !s.StatesInherited(e)
}

// OnlyAdds reports whether an edit adds a path or settings, and uses no group of fields that the site has already.
func (s Site) OnlyAdds(e Edit) bool {
	for key := range e.fields() {
		if s.HasAnywhere(group(key)) {
			return false
		}
	}
	return e.Create || len(e.Settings) > 0
}

// StatesInherited reports whether an edit gives a path a value that it inherits already.
func (s Site) StatesInherited(e Edit) bool {
	inherited := s.Effective(e.Path)
	own := s.Paths[e.Path]
	for key, value := range e.fields().Under(slices.Concat(mergedGroups, targetGroups)...) {
		if inherited[key] == value && (own == nil || own.Fields[key] == "") {
			return true
		}
	}
	return false
}

func unsetEdit(s Site, step Step, v Variant) (Edit, bool) {
	p := s.Paths[step.Path]
	return Edit{Path: step.Path, Unset: v.Name}, p != nil && !p.ByHand && p.Fields.Has(v.Name)
}

func replaceEdit(s Site, step Step, _ Variant) (Edit, bool) {
	p := s.Paths[step.Path]
	applies := p != nil && !p.ByHand && p.Redirect == "" && !p.Fields.Has("respond")
	// An inherited replace_prefix has been extended by the path, and would stay so.
	applies = applies && (p.Fields.Has("rewrite.replace_prefix") || !s.Effective(step.Path).Has("rewrite.replace_prefix"))
	// A command keeps a backend that was added by hand and then deployed, but a file replaces it.
	applies = applies && !slices.ContainsFunc(p.Backends, func(b Backend) bool { return b.Tagged && b.State < Leaving })
	return Edit{Path: step.Path, Backends: s.NewAddresses(step.Path, 2)}, applies
}

// filesEdit makes a path with backends serve files instead. The backends stay.
func filesEdit(s Site, step Step, _ Variant) (Edit, bool) {
	p := s.Paths[step.Path]
	files, _ := find(targets, "files")
	applies := p != nil && p.forwards() && s.Second != "pool" && !p.Fields.Has("mirror", "rewrite")
	return Edit{Path: step.Path, Settings: []Variant{s.fill(files, step.Path)}}, applies
}

func deleteEdit(s Site, step Step, _ Variant) (Edit, bool) {
	shared := step.Path == "/" && s.Second == "pool"
	// A pool with backends that were added by hand stays, and a later site would find it (docs/guides/change-sites.md).
	keepsPool := slices.ContainsFunc(s.Prefixes(), func(prefix string) bool {
		byHand := slices.ContainsFunc(s.Paths[prefix].Backends, func(b Backend) bool { return b.Added || b.Tagged })
		if step.Path == "/" {
			return byHand || s.Paths[prefix].ByHand
		}
		return byHand && prefix == step.Path
	})
	return Edit{Path: step.Path, Delete: true}, s.Paths[step.Path] != nil && !shared && !keepsPool
}

func hostsEdit(s Site, _ Step, v Variant) (Edit, bool) {
	e := Edit{Path: "/"}
	if !s.Exists() {
		return e, false
	}
	hasAlias := len(s.Hosts) > 1
	last := s.Hosts[len(s.Hosts)-1]
	switch v.Name {
	case "alias":
		e.Alias = s.freeHost()
		return e, e.Alias != ""
	case "move":
		e.MainHost = s.freeHost()
		return e, e.MainHost != ""
	case "swap":
		e.MainHost = last
	case "remove":
		e.RemoveAlias = last
	case "redirect":
		e.OldHost = last
		return e, hasAlias && s.HTTPS && !s.Paths["/"].Fields.Has("https") // a command copies those, and a file does not
	case "scheme":
		e.HTTPS = new(!s.HTTPS)
		return e, !s.HasAnywhere("health.site") && !s.Paths["/"].Fields.Has(hostGroups...)
	}
	return e, hasAlias
}

// rebuildEdit moves a site as a careless operator would. It needs a site that a file describes completely.
func rebuildEdit(s Site, _ Step, _ Variant) (Edit, bool) {
	e := Edit{Path: "/", Rebuild: s.freeHost()}
	special := slices.ContainsFunc(s.Prefixes(), func(prefix string) bool {
		p := s.Paths[prefix]
		odd := slices.ContainsFunc(p.Backends, func(b Backend) bool { return b != Backend{Address: b.Address} })
		return odd || p.ByHand || p.Maintenance != 0 || p.Fields.Has(keptByFiles...)
	})
	return e, len(s.Hosts) == 1 && s.HTTPS && s.Second == "" && e.Rebuild != "" && !special
}

// needed lists the fields without which a guard cannot work.
var needed = []string{"client_auth.ca", "auth.jwt.jwks_url", "auth.forward.pool"}

// Incomplete returns the site without one of those fields. It reports false if the site has none.
func (s Site) Incomplete() (Site, bool) {
	s = s.Clone()
	for _, prefix := range s.Prefixes() {
		for _, key := range needed {
			if p := s.Paths[prefix]; p.Fields.Has(key) && !p.ByHand {
				delete(p.Fields, key)
				return s, true
			}
		}
	}
	return s, false
}

func redirectEdit(s Site, step Step, _ Variant) (Edit, bool) {
	p := s.Paths[step.Path]
	if p == nil || len(p.Backends) == 0 || p.Fields.Has("files") {
		return Edit{}, false
	}
	e := Edit{Path: step.Path, Redirect: new("https://elsewhere.test")}
	if p.Redirect != "" {
		e.Redirect = new("")
	}
	return e, s.Second != "pool"
}

func accountEdit(s Site, step Step, v Variant) (Edit, bool) {
	e := Edit{Path: step.Path, Account: v.Name}
	key, a := e.account()
	p := s.Paths[step.Path]
	return e, p != nil && p.Fields.Has(key) && p.Fields.lists(key, a.Name) != strings.HasPrefix(v.Name, "add")
}

func secondEdit(s Site, _ Step, v Variant) (Edit, bool) {
	applies := s.Exists() && s.Second == "" && (v.Name == "files" || s.Paths["/"].forwards())
	return Edit{Path: "/", Second: &v.Name}, applies
}
