package change

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// withFollowers returns refs and the routes that have changed because they inherit from those objects.
func withFollowers(refs []Ref, before, after *state.View) []Ref {
	listed := map[string]bool{}
	sites := map[string]bool{}
	for _, ref := range refs {
		if ref.Kind == state.KindFrontend {
			sites[ref.ID] = true
		}
		if ref.Kind != state.KindRoute {
			continue
		}
		listed[ref.ID] = true
		for _, v := range []*state.View{before, after} {
			if r, ok := v.Route(ref.ID); ok && r.Site != "" {
				sites[r.Site] = true
			}
		}
	}
	refs = slices.Clip(refs)
	for _, site := range slices.Sorted(maps.Keys(sites)) {
		for r := range after.SiteRoutes(site) {
			was, existed := before.Route(r.ID)
			if existed && was != r && !listed[r.ID] && !sameValues(was.RouteSpec, r.RouteSpec) {
				refs = append(refs, Ref{state.KindRoute, r.ID})
			}
		}
	}
	return refs
}

// sameValues reports whether two routes have the same effective values.
func sameValues(a, b state.RouteSpec) bool {
	a.Site = b.Site
	a.Overrides = b.Overrides
	return reflect.DeepEqual(a, b)
}

// advisePaths warns about the routes of changed sites whose own settings open what their parents protect.
func (a *adviser) advisePaths() {
	sites := map[string]bool{}
	for _, id := range a.after.Changed(a.before, state.KindRoute) {
		r, ok := a.after.Route(id)
		if !ok {
			continue
		}
		if r.Site != "" {
			sites[r.Site] = true
		} else {
			a.checkLeftSite(r)
		}
	}
	a.checkStatedRoutes()
	for _, id := range a.after.Changed(a.before, state.KindFrontend) {
		a.checkSiteAccounts(id)
	}
	for _, site := range slices.Sorted(maps.Keys(sites)) {
		for r := range a.after.SiteRoutes(site) {
			if parent, ok := a.after.Route(r.Parent); ok {
				a.checkOverrides(r, parent)
			}
		}
	}
}

// checkLeftSite warns if a change of a route's hosts has removed it from its site.
func (a *adviser) checkLeftSite(r *state.Route) {
	was, ok := a.before.Route(r.ID)
	if !ok || was.Site == "" || a.change.Writer&edits == 0 {
		return
	}
	f, ok := a.after.Frontend(was.Site)
	if ok && !slices.Equal(slices.Sorted(slices.Values(r.Match.AllHosts())), f.Hosts) {
		a.warnOwnHosts(r, f)
	}
}

func (a *adviser) warnOwnHosts(r *state.Route, f *state.Frontend) {
	a.add("route %q has its own hosts, so it does not share hosts or settings with the site %s; give it exactly the site's hosts in the file, or run `lbctl set route %s --site %s`",
		a.names.Route(r.ID), cmp.Or(f.MainHost, f.ID), a.names.RouteArg(r.ID), f.ID)
}

// checkStatedRoutes checks the routes that the change writes with all their values, as an export has them. Such values
// take precedence over the relation, which an operator who has edited only the parent or the frontend does not expect.
func (a *adviser) checkStatedRoutes() {
	if a.change.Writer&edits == 0 {
		return
	}
	for _, op := range a.change.Command.Ops {
		if op.Kind != state.KindRoute {
			continue
		}
		r, ok := a.after.Route(op.ID)
		if !ok {
			continue
		}
		if r.Site == "" && !statesSite(op) {
			continue
		}
		given, ok := state.GivenSpec(op).(*state.RouteSpec)
		if !ok || len(given.Match.AllHosts()) == 0 {
			continue
		}
		if f, ok := a.after.Frontend(given.Site); ok && r.Site == "" && len(f.Hosts) > 0 {
			a.warnOwnHosts(r, f)
		}
		parent, ok := a.after.Route(r.Parent)
		if !ok || op.Verb == state.VerbPatch {
			continue
		}
		if kept := a.unlistedOverrides(given, r); len(kept) > 0 {
			a.addFirst(fmt.Sprintf("%s%s (route %q) keeps the %s that it lists, and does not follow %s; make the same edit there, or edit the output of `lbctl export --sites` instead",
				r.Match.Host, r.Match.Path, a.names.Route(r.ID), strings.Join(kept, ", "), parent.Match.Path))
		}
	}
}

// unlistedOverrides returns the settings that r overrides although the write has neither listed nor changed them.
func (a *adviser) unlistedOverrides(given *state.RouteSpec, r *state.Route) []string {
	names := slices.DeleteFunc(slices.Clone(r.Overrides), given.Overridden)
	was, existed := a.before.Route(r.ID)
	if !existed || was.Site == "" {
		if given.Site == "" {
			return nil
		}
		return names
	}
	changed := r.Differences(&was.RouteSpec)
	return slices.DeleteFunc(names, func(name string) bool { return was.Overridden(name) || slices.Contains(changed, name) })
}

// checkOverrides warns about each protection of parent that r lacks, unless r lacked it before the change too.
func (a *adviser) checkOverrides(r, parent *state.Route) {
	var known []string
	was, existed := a.before.Route(r.ID)
	wasParent, parentExisted := a.before.Route(parent.ID)
	if existed && parentExisted && was.Match.Path == r.Match.Path {
		known = a.openings(a.before, was, wasParent)
	}
	found := a.openings(a.after, r, parent)
	for above := parent; above != nil; above, _ = a.after.Route(above.Parent) {
		old, ok := a.before.Route(above.ID)
		// A route that only inherits its login has lost the account along with an enclosing one.
		if ok && hasOwnAuth(above) {
			found = append(found, keptAccounts(r, &old.Auth, &above.Auth, above.Match.Path)...)
		}
	}
	for _, text := range found {
		if !slices.Contains(known, text) {
			a.warnPath(r, a.pathLabel(r), text)
		}
	}
}

// warnPath adds a warning about a route's own setting. text starts with "has its own" and the setting's name.
func (a *adviser) warnPath(r *state.Route, label, text string) {
	a.addFirst(label + " " + text)
	if a.namedPaths == nil {
		a.namedPaths = map[namedPath]bool{}
	}
	for _, guard := range clientGuards() {
		if strings.HasPrefix(text, "has its own "+guard) {
			a.namedPaths[namedPath{r.ID, guard}] = true
		}
	}
}

// pathLabel returns the host and path of a site's route, and its ID unless that is derived from them.
func (a *adviser) pathLabel(r *state.Route) string {
	if r.ID == state.PathID(r.Site, r.Match.Path) {
		return r.Match.Host + r.Match.Path
	}
	return fmt.Sprintf("%s%s (route %q)", r.Match.Host, r.Match.Path, a.names.Route(r.ID))
}

// checkSiteAccounts warns about the routes whose own logins admit an account that was removed from their site's login.
func (a *adviser) checkSiteAccounts(id string) {
	was, existed := a.before.Frontend(id)
	f, exists := a.after.Frontend(id)
	if !existed || !exists || !f.MayBeSite() || len(f.Hosts) == 0 || !f.Auth.Asks() {
		return
	}
	all := state.Match{Host: f.Hosts[0], Hosts: f.Hosts, Path: "/", PathType: state.PathPrefix}
	for r := range a.after.GuardedRoutesOverlapping(all) {
		for _, text := range keptAccounts(r, &was.Auth, &f.Auth, "the site") {
			a.warnPath(r, fmt.Sprintf("%s%s (route %q)", r.Match.Host, r.Match.Path, a.names.Route(r.ID)), text)
		}
	}
}

func hasOwnAuth(r *state.Route) bool { return r.Parent == "" || r.Overridden("auth") }

// keptAccounts describes the accounts that r's own login admits, although an enclosing login has lost them.
func keptAccounts(r *state.Route, was, is *state.Auth, place string) (out []string) {
	if !hasOwnAuth(r) {
		return nil
	}
	remaining := accountsOf(is)
	own := accountsOf(&r.Auth)
	for _, name := range accountsOf(was) {
		if !slices.Contains(remaining, name) && slices.Contains(own, name) {
			out = append(out, fmt.Sprintf("has its own auth, so it still admits the %s that was removed from %s; remove it there too", name, place))
		}
	}
	return out
}

// openings describes the protections of parent that r lacks.
func (a *adviser) openings(v *state.View, r, parent *state.Route) (out []string) {
	access := r.Access
	asks := r.Auth.Asks()
	if f, ok := v.FrontendForHost(r.Match.Host); ok {
		if !access.Restricts() {
			access = f.Access
		}
		asks = asks || f.Auth.Asks()
	}
	above := parent.Match.Path
	if !atLeastAsStrict(access, parent.Access) {
		out = append(out, fmt.Sprintf("has its own access setting, so it admits clients that %s rejects; repeat the lists of %s there, or remove the setting", above, above))
	}
	if parent.Auth.Asks() && !asks && !r.Auth.None {
		out = append(out, fmt.Sprintf("has its own auth setting, so it lacks the login of %s; remove the setting, or write auth: {none: true} if the path is public", above))
	}
	onOtherPort := len(r.Listeners) == 0 || slices.ContainsFunc(r.Listeners, func(id string) bool { return !slices.Contains(parent.Listeners, id) })
	if len(parent.Listeners) > 0 && onOtherPort {
		out = append(out, fmt.Sprintf("has its own listeners, so it is served on ports where %s is not; bind it to the same listeners", above))
	}
	switch {
	case !inMaintenance(parent, a.now):
	case !inMaintenance(r, a.now):
		out = append(out, fmt.Sprintf("has its own maintenance setting, so it stays online while %s is in maintenance; start its maintenance too", above))
	case r.Maintenance.EndsBefore(parent.Maintenance):
		out = append(out, fmt.Sprintf("has its own maintenance setting, so it returns online before %s does; extend its maintenance if that is not intended", above))
	}
	for _, header := range parent.RequestHeaders.Remove {
		same := func(name string) bool { return strings.EqualFold(name, header) }
		replaced := slices.ContainsFunc(slices.Collect(maps.Keys(r.RequestHeaders.Set)), same)
		if !replaced && !slices.ContainsFunc(r.RequestHeaders.Remove, same) {
			out = append(out, fmt.Sprintf("has its own request_headers, so it forwards the header %s that %s removes; remove the header there too", header, above))
		}
	}
	return out
}

// atLeastAsStrict reports whether own rejects all clients that other rejects, as far as single entries show.
func atLeastAsStrict(own, other state.Access) bool {
	if len(other.Allow) > 0 && (len(own.Allow) == 0 || !allWithin(own.Allow, other.Allow)) {
		return false
	}
	return !slices.ContainsFunc(other.Deny, func(denied string) bool {
		mayAllow := len(own.Allow) == 0 || slices.ContainsFunc(own.Allow, func(allowed string) bool { return mayOverlap(allowed, denied) })
		return mayAllow && !allWithin([]string{denied}, own.Deny)
	})
}

// allWithin reports whether each entry of an access list lies within one of the outer entries.
func allWithin(entries, outer []string) bool {
	for _, entry := range entries {
		inner, err := state.ParseAddresses(entry)
		encloses := func(text string) bool {
			p, outerErr := state.ParseAddresses(text)
			return cmp.Or(err, outerErr) == nil && p.Bits() <= inner.Bits() && p.Contains(inner.Addr())
		}
		if !slices.Contains(outer, entry) && !slices.ContainsFunc(outer, encloses) {
			return false
		}
	}
	return true
}

// mayOverlap reports whether two entries of access lists can match the same client. A named network can match any.
func mayOverlap(a, b string) bool {
	p, err := state.ParseAddresses(a)
	q, otherErr := state.ParseAddresses(b)
	return err != nil || otherErr != nil || p.Overlaps(q)
}

// accountsOf returns the users and keys of a login, as in "user bob".
func accountsOf(auth *state.Auth) (names []string) {
	if auth.Basic != nil {
		for _, u := range auth.Basic.Users {
			names = append(names, "user "+u.Name)
		}
	}
	if auth.Keys != nil {
		for _, k := range auth.Keys.Keys {
			names = append(names, "key "+k.Name)
		}
	}
	return names
}
