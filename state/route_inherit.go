package state

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A route of a site has two forms. The short form has no hosts, and only the settings that Overrides names. Snapshots
// and backups hold that form, and [Route.Spec] returns it. The effective form adds the site's hosts
// and the parent's settings; see [RouteSpec.Resolve]. A [Route] in a view is always in the effective form.

// Names in RouteSpec.Overrides that stand for several fields.
const (
	// SettingTarget stands for backend_pool, split, redirect, respond and files.
	SettingTarget = "target"
	// SettingRewritePath stands for the fields of rewrite that change the path or depend on that change.
	SettingRewritePath = "rewrite.path"
)

const maxOverrides = 1000

// setting is a part of a route that a path either inherits or overrides as a whole.
type setting struct {
	name  string
	equal func(a, b *RouteSpec) bool
	copy  func(to, from *RouteSpec)
}

// settingOf returns the setting that consists of the fields.
func settingOf(name string, fields ...specField) setting {
	return setting{
		name: name,
		equal: func(a, b *RouteSpec) bool {
			for i := range fields {
				if !fields[i].equal(a, b) {
					return false
				}
			}
			return true
		},
		copy: func(to, from *RouteSpec) {
			for i := range fields {
				fields[i].copy(to, from)
			}
		},
	}
}

// settingTable holds the settings that the "inherit" tags of RouteSpec define.
type settingTable struct {
	fixed    []setting // all settings except those of single headers
	target   setting
	backends []setting // inherited only along with the target
	guards   []setting
}

var routeSettings = sync.OnceValue(func() *settingTable {
	var t settingTable
	groups := map[string][]specField{}
	t.add(wholeSpec(KindRoute), groups)
	t.target = settingOf(SettingTarget, groups[SettingTarget]...)
	t.backends = append(t.backends, settingOf(SettingRewritePath, groups[SettingRewritePath]...))
	t.fixed = slices.Clip(slices.Concat(t.fixed, t.guards, t.backends, []setting{t.target}))
	return &t
})

// add adds the settings for the fields of a struct. It collects the fields that share a setting in groups.
func (t *settingTable) add(parent specField, groups map[string][]specField) {
	for _, f := range parent.nested() {
		switch how := f.decision("inherit", "never", "headers", "fields", "guard", "backends", SettingTarget, SettingRewritePath); how {
		case "":
			t.fixed = append(t.fixed, settingOf(f.name, f))
		case "guard":
			t.guards = append(t.guards, settingOf(f.name, f))
		case "backends":
			t.backends = append(t.backends, settingOf(f.name, f))
		case "fields":
			t.add(f, groups)
		case SettingTarget, SettingRewritePath:
			groups[how] = append(groups[how], f)
		}
	}
}

// settingsOf returns the fixed settings, and one setting for each header that the routes set, add or remove.
func settingsOf(routes ...*RouteSpec) []setting {
	out := routeSettings().fixed
	for _, r := range routes {
		out = appendHeaderSettings(out, r, "request_headers", func(s *RouteSpec) *HeaderOps { return &s.RequestHeaders })
		out = appendHeaderSettings(out, r, "response_headers", func(s *RouteSpec) *HeaderOps { return &s.ResponseHeaders })
	}
	return out
}

func appendHeaderSettings(out []setting, r *RouteSpec, name string, of func(*RouteSpec) *HeaderOps) []setting {
	for header := range of(r).Set {
		out = append(out, headerValue(name+".set", header, func(s *RouteSpec) *map[string]string { return &of(s).Set }))
	}
	for header := range of(r).Add {
		out = append(out, headerValue(name+".add", header, func(s *RouteSpec) *map[string]string { return &of(s).Add }))
	}
	for _, header := range of(r).Remove {
		out = append(out, headerRemoval(name+".remove", header, func(s *RouteSpec) *[]string { return &of(s).Remove }))
	}
	return out
}

// headerValue returns the setting for one entry of HeaderOps.Set or HeaderOps.Add.
func headerValue(prefix, header string, of func(*RouteSpec) *map[string]string) setting {
	entry := func(s *RouteSpec) map[string]string {
		found := map[string]string{}
		for name, value := range *of(s) {
			if strings.EqualFold(name, header) {
				found[name] = value
			}
		}
		return found
	}
	return setting{
		name:  prefix + "." + strings.ToLower(header),
		equal: func(a, b *RouteSpec) bool { return maps.Equal(entry(a), entry(b)) },
		copy: func(to, from *RouteSpec) {
			values := entry(from)
			for name, value := range *of(to) {
				if !strings.EqualFold(name, header) {
					values[name] = value
				}
			}
			if len(values) == 0 {
				values = nil
			}
			*of(to) = values
		},
	}
}

// headerRemoval returns the setting for one entry of HeaderOps.Remove.
func headerRemoval(prefix, header string, of func(*RouteSpec) *[]string) setting {
	same := func(name string) bool { return strings.EqualFold(name, header) }
	entry := func(s *RouteSpec) []string {
		return slices.DeleteFunc(slices.Clone(*of(s)), func(name string) bool { return !same(name) })
	}
	return setting{
		name:  prefix + "." + strings.ToLower(header),
		equal: func(a, b *RouteSpec) bool { return slices.Equal(entry(a), entry(b)) },
		copy: func(to, from *RouteSpec) {
			others := slices.DeleteFunc(slices.Clone(*of(to)), same)
			*of(to) = setOrNil(append(others, entry(from)...))
		},
	}
}

// setOrNil returns the sorted distinct entries of list, or nil if there are none.
func setOrNil(list []string) []string {
	if len(list) == 0 {
		return nil
	}
	return sortedSet(list)
}

// defaultRoute returns a route whose settings all have their default values. It must not be modified.
var defaultRoute = sync.OnceValue(func() *RouteSpec {
	s := &RouteSpec{Retries: unset, Mirror: Mirror{Percent: unset}}
	s.normalizeFields()
	return s
})

// differences returns the sorted names of the settings in which two routes differ.
func differences(a, b *RouteSpec) []string {
	var names []string
	for _, f := range settingsOf(a, b) {
		if !f.equal(a, b) {
			names = append(names, f.name)
		}
	}
	return setOrNil(names)
}

// Differences returns the sorted names of the settings in which s differs from other.
func (s *RouteSpec) Differences(other *RouteSpec) []string { return differences(s, other) }

// isShort reports whether the route belongs to a site and is in the short form.
func (s *RouteSpec) isShort() bool {
	return s.Site != "" && s.Match.Host == "" && len(s.Match.Hosts) == 0
}

// isRoot reports whether the route matches all paths. Such a route has no parent.
func (s *RouteSpec) isRoot() bool { return s.Match.PathType == PathPrefix && s.Match.Path == "/" }

// Overridden reports whether Overrides has the named setting, or a name that encloses it, such as timeouts for
// timeouts.total.
func (s *RouteSpec) Overridden(name string) bool {
	first, rest, _ := strings.Cut(name, ".")
	second, _, _ := strings.Cut(rest, ".")
	enclosing := name[:min(len(first)+1+len(second), len(name))]
	return contains(s.Overrides, name) || contains(s.Overrides, first) || contains(s.Overrides, enclosing)
}

// override adds settings to Overrides.
func (s *RouteSpec) override(names ...string) {
	added := slices.DeleteFunc(slices.Clone(names), s.Overridden)
	s.Overrides = setOrNil(append(added, s.Overrides...))
}

// normalizeOverrides completes Overrides. The short form overrides every setting that does not have its default value.
func (s *RouteSpec) normalizeOverrides() {
	if s.Site == "" || s.isRoot() {
		s.Overrides = nil
		return
	}
	var names []string
	for _, name := range s.Overrides {
		names = append(names, strings.ToLower(strings.TrimSpace(name)))
	}
	s.Overrides = setOrNil(names)
	if s.isShort() && len(names) <= maxOverrides {
		s.override(differences(s, defaultRoute())...)
	}
}

// site validates the fields that relate a route to its site.
func (c *checks) site(s *RouteSpec) {
	if s.Site != "" {
		c.id("/site", s.Site)
	}
	if len(s.Overrides) > maxOverrides {
		c.add("/overrides", "must have at most %d entries, got %d", maxOverrides, len(s.Overrides))
		return
	}
	for _, name := range s.Overrides {
		if !IsSetting(name) {
			c.unknownSetting(name)
		}
	}
}

func (c *checks) unknownSetting(name string) {
	c.add("/overrides", "must list settings such as access, timeouts.total or request_headers.set.NAME, got %q", name)
}

// IsSetting reports whether RouteSpec.Overrides accepts a name.
func IsSetting(name string) bool {
	parts := strings.SplitN(name, ".", 3)
	if parts[0] == "request_headers" || parts[0] == "response_headers" {
		return len(parts) == 1 || parts[1] == "set" || parts[1] == "add" || parts[1] == "remove"
	}
	return slices.ContainsFunc(routeSettings().fixed, func(f setting) bool { return f.name == name || strings.HasPrefix(f.name, name+".") })
}

// IsSettingGroup reports whether a name, such as timeouts, encloses other settings.
func IsSettingGroup(name string) bool {
	isHeader := strings.Count(name, ".") > 1
	return IsSetting(name) && !isHeader && !slices.ContainsFunc(routeSettings().fixed, func(f setting) bool { return f.name == name })
}

// Resets returns the names in Overrides under which the route has only default values.
func (s *RouteSpec) Resets() []string {
	set := differences(s, defaultRoute())
	return slices.DeleteFunc(slices.Clone(s.Overrides), func(name string) bool {
		return slices.ContainsFunc(set, (&RouteSpec{Overrides: []string{name}}).Overridden)
	})
}

// short returns the short form of a route of a site.
func (s *RouteSpec) short() RouteSpec {
	out := *s
	out.Match.Host = ""
	out.Match.Hosts = nil
	out.Subpath = ""
	if s.isRoot() {
		return out
	}
	for _, f := range settingsOf(s) {
		if !s.Overridden(f.name) {
			f.copy(&out, defaultRoute())
		}
	}
	return out
}

// detached returns the route with its effective values, but outside any site.
func (s *RouteSpec) detached() *RouteSpec {
	out := *s
	out.Site = ""
	out.Overrides = nil
	out.Subpath = ""
	return &out
}

// Resolve returns the effective form of a route of a site. hosts holds the site's hosts. parent is the effective form of
// the route's parent, or nil if it has none.
func (s *RouteSpec) Resolve(hosts []string, parent *RouteSpec) RouteSpec {
	out := s.short()
	out.Match.Hosts = hosts
	out.Match.normalizeHosts()
	if parent == nil {
		return out
	}
	from := s.inheritable(parent)
	for _, f := range settingsOf(from) {
		if !s.Overridden(f.name) {
			f.copy(&out, from)
		}
	}
	if !s.Overridden(SettingRewritePath) {
		out.Subpath = from.Subpath
	}
	return out
}

// inheritable returns the values that the route gets from parent, which may be nil, where it does not override them.
func (s *RouteSpec) inheritable(parent *RouteSpec) *RouteSpec {
	if parent == nil {
		return defaultRoute()
	}
	from := *parent
	if from.ServesFiles() { // the directory keeps its place in the URL space
		from.Files.Prefix = parent.FilesPrefix()
	}
	switch {
	case s.Overridden(SettingTarget):
		for _, f := range routeSettings().backends {
			f.copy(&from, defaultRoute())
		}
		from.Subpath = ""
	case from.Rewrite.ReplacePrefix != "" && s.Match.PathType != PathRegex: // it replaces the route's own, longer path
		below := strings.TrimRight(strings.TrimPrefix(s.Match.Path, strings.TrimRight(parent.Match.Path, "/")), "/")
		if below != "" {
			from.Rewrite.ReplacePrefix = strings.TrimRight(from.Rewrite.ReplacePrefix, "/") + below
			from.Subpath += below
		}
	}
	return &from
}

// keep makes a route in the effective form override those of the selected settings that it would otherwise lose.
func (s *RouteSpec) keep(parent *RouteSpec, selected func(name string) bool) {
	if s.isRoot() {
		return
	}
	if selected(SettingTarget) && !routeSettings().target.equal(s, s.inheritable(parent)) { // it decides what else is inherited
		s.override(SettingTarget)
	}
	differing := differences(s, s.inheritable(parent))
	s.override(slices.DeleteFunc(differing, func(name string) bool { return !selected(name) })...)
}

func allSettings(string) bool { return true }

// EffectiveSpec is like o.Spec, but returns a route of a site in the effective form.
func EffectiveSpec(o Object) Spec {
	r, ok := o.(*Route)
	if !ok {
		return o.Spec()
	}
	s := r.RouteSpec
	s.Subpath = ""
	return &s
}

// Describes reports whether spec equals the configuration of o. A route of a site may be given in either form.
func Describes(spec Spec, o Object) bool {
	given, ok := spec.(*RouteSpec)
	stored, isRoute := o.(*Route)
	if !ok || !isRoute || given.Site == "" || given.isShort() {
		return reflect.DeepEqual(o.Spec(), spec)
	}
	s := *given
	s.Match.Host = stored.Match.Host
	s.Match.Hosts = stored.Match.Hosts
	return sameHosts(given.Match.AllHosts(), stored.Match.AllHosts()) && reflect.DeepEqual(EffectiveSpec(o), &s)
}

// Restates reports whether a put of spec would leave o as it is, provided that nothing else changes. Unlike [Describes], it
// considers that the values and hosts of a route in the effective form take precedence over its overrides and its site.
func (v *View) Restates(spec Spec, o Object) bool {
	given, ok := spec.(*RouteSpec)
	stored, isRoute := o.(*Route)
	if !ok || !isRoute || given.Site == "" || given.isShort() {
		return Describes(spec, o)
	}
	if f, ok := v.Frontend(given.Site); !ok || !sameHosts(given.Match.AllHosts(), f.Hosts) {
		return Describes(given.detached(), o)
	}
	var parent *RouteSpec
	if p, ok := v.Route(stored.Parent); ok {
		parent = &p.RouteSpec
	}
	s := *given
	s.keep(parent, allSettings)
	return Describes(&s, o)
}

// sameHosts reports whether two lists have the same hosts, in any order.
func sameHosts(a, b []string) bool { return slices.Equal(sortedSet(a), sortedSet(b)) }

// inheritedError describes a field that is invalid in the effective form of a route.
func inheritedError(s *RouteSpec, e FieldError) string {
	return fmt.Sprintf("route %q would be invalid with what it gets from its site: %s %s", s.ID, e.Pointer, e.Message)
}
