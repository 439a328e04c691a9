package plan

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Words splits a command line at its spaces. Two double quotes are an empty argument.
func Words(line string) []string {
	words := strings.Fields(line)
	for i, word := range words {
		if word == `""` {
			words[i] = ""
		}
	}
	return words
}

// WayFor returns the way in which an edit of s is sent, given the way that its step asks for.
func (s Site) WayFor(e Edit, wanted Way) Way {
	patch := e.fields()
	// Elsewhere, null gives a path the default value instead of the inherited one (docs/reference/fields.md, overrides).
	inheritsAgain := e.Unset != "" && s.Apply(e).Effective(e.Path).Has(e.Unset) && s.Apply(e).Owner(e.Path, e.Unset) != e.Path
	isSiteGuard := slices.Contains(guardGroups, e.Unset) && s.Apply(e).Owner(e.Path, e.Unset) == "/"
	needsOmission := inheritsAgain && !isSiteGuard
	onlyFiles := e.Second != nil || e.Rebuild != "" || patch["sticky"] == "true" || needsOmission
	changesOneObject := !e.Create && !patch.Has("files.root") && (len(e.Settings) == 1 || e.Unset != "")
	// Only a site's health path makes the check stricter, and not a pool's (docs/guides/health-checks.md).
	changesOneObject = changesOneObject && patch.Has("health.path") == patch.Has("health.statuses")
	_, hasForm := s.Form(e)
	switch {
	case onlyFiles:
		return File
	case e.ByHand:
	case wanted == File && s.editsRouteByHand(e):
	case wanted == File:
		after := s.Apply(e)
		if after.Exists() && after.FitsFile() && s.FitsFile() {
			return File
		}
	case wanted == Object && changesOneObject, wanted == Dashboard && (hasForm || changesOneObject), wanted == API, wanted == Keys:
		return wanted
	case wanted == Expose:
		namesHosts := cmp.Or(e.MainHost, e.RemoveAlias, e.OldHost) != ""
		// expose only warns about the paths that still admit a removed account.
		removes := strings.HasPrefix(e.Account, "remove") && len(s.Prefixes()) > 1
		if !namesHosts && !removes && e.Redirect == nil && !patch.Has("auth.none", "respond") {
			return Expose
		}
	}
	return Command
}

// editsRouteByHand reports whether an edit concerns a route that files leave alone.
func (s Site) editsRouteByHand(e Edit) bool {
	after := s.Apply(e)
	return slices.ContainsFunc(s.Prefixes(), func(prefix string) bool {
		changes := after.Paths[prefix] != nil && !maps.Equal(after.Paths[prefix].Fields, s.Paths[prefix].Fields)
		return s.Paths[prefix].ByHand && (prefix == e.Path || changes)
	})
}

// FitsFile reports whether a file can describe the site. It cannot list backends next to a redirect or files.
func (s Site) FitsFile() bool { return len(s.UnusedPools()) == 0 }

// Document returns a file with the lane's sites.
func (s Site) Document() string {
	sites := map[string]string{}
	for host, target := range s.Moved {
		sites[host] = object(map[string]string{"redirect": encode(target)})
	}
	switch s.Second {
	case "files":
		sites[s.SecondHost()] = object(map[string]string{"files": encode(s.Directory("current"))})
	case "pool":
		sites[s.SecondHost()] = object(map[string]string{"backend_pool": encode(s.Hosts[0])})
	}
	if s.Exists() {
		sites[s.Hosts[0]] = s.entry().JSON()
	}
	return object(map[string]string{"sites": object(sites)})
}

func (s Site) entry() Fields {
	entry := s.Paths["/"].entry()
	if len(s.Hosts) > 1 {
		entry["aliases"] = encode(s.Hosts[1:])
	}
	if !s.HTTPS {
		entry["https"] = "false"
	}
	for _, prefix := range s.Prefixes()[1:] {
		if !s.Paths[prefix].ByHand {
			entry["paths."+prefix] = s.Paths[prefix].entry().JSON()
		}
	}
	return entry
}

func (p *Path) entry() Fields {
	entry := maps.Clone(p.Fields)
	if len(p.Backends) > 0 {
		entry["backends"] = encode(append([]string{}, p.Listed()...))
	}
	return entry
}

// Command returns the arguments of lbctl for an edit of s, in the ways Command, Keys, Expose and Object.
func (s Site) Command(e Edit, way Way) []string {
	after := s.Apply(e)
	name := s.Name(e.Path)
	if e.Create {
		name = after.Name(e.Path)
	}
	var args []string
	switch {
	case way == Object:
		return s.objectCommand(e)
	case e.ByHand:
		args = []string{"add", "route", string(s.Lane) + strings.ReplaceAll(e.Path, "/", "-"), "--site", s.Hosts[0], "--path", e.Path}
		for _, v := range e.Settings {
			args = append(args, Words(v.Args)...)
		}
		return args
	case e.Delete && way == Expose:
		return []string{"unexpose", name}
	case e.Delete:
		return []string{"delete", "site", name}
	case e.OldHost != "":
		return []string{"set", "site", e.OldHost, "--redirect", after.Moved[e.OldHost]}
	case way == Expose && e.Path == "/":
		args = []string{"expose", strings.Join(after.Hosts, ",")}
	case way == Expose:
		args = []string{"expose", name}
	case e.Create:
		args = []string{"add", "site", name}
	default:
		args = []string{"set", "site", name}
	}
	args = append(args, e.Backends...)
	add := func(flag, value string) {
		if value != "" {
			args = append(args, flag, value)
		}
	}
	if way != Expose {
		add("--alias", e.Alias)
	}
	add("--remove-alias", e.RemoveAlias)
	add("--main-host", e.MainHost)
	if e.Redirect != nil {
		args = append(args, "--redirect", *e.Redirect)
	}
	if e.HTTPS != nil {
		args = append(args, "--https="+strconv.FormatBool(*e.HTTPS))
	}
	if e.Create && e.Path == "/" {
		add("--issuer", "local")
	}
	if e.Account != "" {
		_, a := e.account()
		if hash := a.PasswordHash + a.Hash; strings.HasPrefix(e.Account, "add") {
			a.Name += ":" + hash
		}
		add("--"+e.Account, a.Name)
	}
	if way != Keys {
		return append(args, e.flags()...)
	}
	fields := e.fields()
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if !e.Create || fields[key] != null { // there is nothing to reset yet
			add("--set", key+"="+fields[key])
		}
	}
	return args
}

// flags returns the flags for the edit's fields. Those that sites have no flag for are sent as JSON.
func (e Edit) flags() (args []string) {
	rest := Edit{Unset: e.Unset}
	for _, v := range e.Settings {
		if v.ObjectFlags || v.Args == "" {
			rest.Settings = append(rest.Settings, v)
		} else {
			args = append(args, Words(v.Args)...)
		}
	}
	if patch := rest.fields(); len(patch) > 0 {
		args = append(args, "--opts", patch.byObject().JSON())
	}
	return args
}

// Patch returns the kind of the one object that an edit changes, and the merge patch for it.
func (e Edit) Patch() (kind, patch string) {
	fields := e.fields()
	kind = objectOf(slices.Min(slices.Collect(maps.Keys(fields))))
	if kind == "frontend" && e.Path != "/" {
		kind = "route"
	}
	return kind, fields.JSON()
}

func (s Site) objectCommand(e Edit) []string {
	kind, patch := e.Patch()
	args := []string{"set", kind, s.Name(e.Path)}
	if len(e.Settings) == 0 || e.Settings[0].Args == "" {
		return append(args, "--opts", patch)
	}
	return append(args, Words(e.Settings[0].Args)...)
}

// Request returns the API request for an edit of s.
func (s Site) Request(e Edit) (method, path, body string) {
	after := s.Apply(e)
	name := s.Name(e.Path)
	method = http.MethodPatch
	in := e.fields().byObject()
	switch {
	case e.Delete:
		return http.MethodDelete, "/sites/" + url.PathEscape(name), ""
	case e.Create:
		method = http.MethodPost
		maps.DeleteFunc(in, func(_, value string) bool { return value == null }) // there is nothing to reset yet
		name = after.Name(e.Path)
	case e.OldHost != "":
		name = e.OldHost
		in["redirect"] = encode(after.Moved[e.OldHost])
	case e.Redirect != nil:
		in["redirect"] = encode(*e.Redirect)
	case e.HTTPS != nil:
		in["https"] = encode(*e.HTTPS)
	case e.Alias != "":
		in["aliases"] = encode([]string{e.Alias})
	case e.RemoveAlias != "":
		in["remove_aliases"] = encode([]string{e.RemoveAlias})
	case e.MainHost != "":
		in["main_host"] = encode(e.MainHost)
	case e.Account != "":
		verb, noun, _ := strings.Cut(e.Account, "-")
		_, a := e.account()
		value := encode([]string{a.Name})
		if verb == "add" {
			value = encode([]account{a})
		}
		in["frontend.auth."+verb+"."+noun+"s"] = value
	}
	if len(e.Backends) > 0 {
		in["backends"] = encode(e.Backends)
	}
	return method, "/sites/" + url.PathEscape(name), in.JSON()
}

// A Form is the request that the dashboard's page for a site sends for an edit.
type Form struct {
	Method, Path, Body string
	Replaces           bool // the request has the site's version in If-Match
}

// Form returns the dashboard's request for an edit. It reports false if the site's page has no such form.
func (s Site) Form(e Edit) (Form, bool) {
	guards := "route."
	if e.Path == "/" {
		guards = "frontend."
	}
	in := Fields{}
	patch := e.fields()
	if allow := patch["access.allow"]; allow != "" && !s.Effective(e.Path).Has("access.deny") {
		in[guards+"access.allow"] = allow
		delete(patch, "access.allow")
	}
	if len(e.Backends) > 0 {
		in["backends"] = encode(e.Backends)
	}
	if len(patch) > 0 || e.Path == "/" && (e.Create || e.Delete) {
		return Form{}, false
	}
	form := Form{Method: http.MethodPatch, Path: "/sites/" + url.PathEscape(s.Name(e.Path)), Replaces: len(in) > 0}
	_, a := e.account()
	switch {
	case e.Create:
		form.Method = http.MethodPost
		form.Replaces = in.Has("route.access")
	case e.Delete:
		return Form{Method: http.MethodDelete, Path: form.Path, Replaces: true}, true
	case e.Alias != "":
		in["aliases"] = encode([]string{e.Alias})
	case e.RemoveAlias != "":
		in["remove_aliases"] = encode([]string{e.RemoveAlias})
	case e.OldHost != "":
		form.Method = http.MethodPost
		form.Path = "/sites/" + e.OldHost
		in["redirect"] = encode(s.Apply(e).Moved[e.OldHost])
	case e.Account == "add-user":
		in[guards+"auth.add.users"] = encode([]account{a})
	case e.Account == "remove-user":
		in[guards+"auth.remove.users"] = encode([]string{a.Name})
	}
	form.Body = in.JSON()
	return form, e.Create || len(in) > 0
}
