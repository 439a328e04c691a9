package change

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// maxNamedPaths limits the paths in one warning, because it is sent as a header.
const maxNamedPaths = 50

// adviseInheritedGuards names the paths that a wider guard opens along with their parent or site, and those that a
// stricter guard does not reach.
func (a *adviser) adviseInheritedGuards() {
	sites := a.sitesWithChangedGuards()
	before := withRelation(a.before, sites)
	after := withRelation(a.after, sites)
	var compare comparer
	for _, id := range sites {
		for _, guard := range clientGuards() {
			g := guardChange{&compare, before, after, guard}
			var opened, missed []*state.Route
			for r := range after.SiteRoutes(id) {
				if g.opens(r) {
					opened = append(opened, r)
				}
				if g.misses(r) && !a.namedPaths[namedPath{r.ID, guard}] {
					missed = append(missed, r)
				}
			}
			if len(opened) > 0 { // admitting another client is routine, and a guard that stops protecting has its own warning
				a.pendingNotes = append(a.pendingNotes, fmt.Sprintf("this change also lets more clients into the paths that inherit the %s: %s; to keep a path closed, give it its own",
					guardName(guard), a.pathList(opened)))
			}
			if len(missed) > 0 {
				a.addFirst(fmt.Sprintf("the stricter %s does not reach the paths that replace it: %s; restrict them too, unless they must stay open",
					guardName(guard), a.pathList(missed)))
			}
		}
	}
}

// namedPath is a route that a warning has already named because of one of its guards.
type namedPath struct{ route, guard string }

func guardName(guard string) string {
	if guard == state.SettingAccess {
		return "access list"
	}
	return "login"
}

func (a *adviser) pathList(routes []*state.Route) string {
	var names []string
	for _, r := range routes {
		names = append(names, a.pathLabel(r))
	}
	slices.Sort(names)
	if more := len(names) - maxNamedPaths; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedPaths], ", "), more)
	}
	return strings.Join(names, ", ")
}

// sitesWithChangedGuards returns the IDs of the sites whose frontends, routes or networks may have changed.
func (a *adviser) sitesWithChangedGuards() []string {
	sites := map[string]bool{}
	for _, id := range a.after.Changed(a.before, state.KindFrontend) {
		sites[id] = true
	}
	for _, id := range a.after.Changed(a.before, state.KindRoute) {
		for _, v := range []*state.View{a.before, a.after} {
			r, ok := v.Route(id)
			if !ok {
				continue
			}
			if f := v.FrontendListing(r.Match.Host); f != nil {
				sites[f.ID] = true
			}
		}
	}
	if len(a.after.Changed(a.before, state.KindNetwork)) > 0 {
		for f := range a.after.Frontends() {
			sites[f.ID] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(sites)), func(id string) bool {
		f, exists := a.after.Frontend(id)
		return !exists || !f.MayBeSite() || a.before.Get(state.KindFrontend, id) == nil
	})
}

// withRelation returns a view in which the routes of the sites have parents, also if the sites are not yet adopted.
func withRelation(v *state.View, sites []string) *state.View {
	var adoptions []state.Adoption
	for _, id := range sites {
		if f, ok := v.Frontend(id); ok && f.MainHost == "" && len(f.Hosts) > 0 {
			main := f.Hosts[0]
			if root, ok := v.Route(id); ok {
				main = root.Match.Host
			}
			adoptions = append(adoptions, state.Adoption{Site: id, MainHost: main, Routes: append(v.PathsOf(id), id)})
		}
	}
	return v.Adopted(adoptions)
}

// guardChange compares one guard in two views.
type guardChange struct {
	*comparer
	before, after *state.View
	guard         string
}

// opens reports whether r is a path that inherits the guard, and now admits more clients.
func (g guardChange) opens(r *state.Route) bool {
	was, existed := g.before.Route(r.ID)
	isRoot := r.Match.Path == "/" && r.Parent == ""
	if !existed || isRoot || g.owns(was) || g.owns(r) {
		return false
	}
	if r.Overridden(g.guard) && !was.Overridden(g.guard) { // it has stopped inheriting
		return false
	}
	return g.exceeds(pathAdmission(g.after, r, g.guard), pathAdmission(g.before, was, g.guard))
}

// owns reports whether r has the guard neither from its parent nor from its site.
func (g guardChange) owns(r *state.Route) bool { return r.Overridden(g.guard) && hasGuard(r, g.guard) }

// misses reports whether r still admits clients that its site or an enclosing path has begun to reject.
func (g guardChange) misses(r *state.Route) bool {
	old, existed := g.before.Route(r.ID)
	if !existed {
		return false
	}
	own := pathAdmission(g.after, r, g.guard)
	// A public path is an exception from a login, whoever its users are.
	public := g.guard == state.SettingAuth && r.Auth.None
	escapes := func(was, is admission) bool { return (!public || was.admitsAll()) && g.escapes(own, was, is) }
	for above, ok := g.after.Route(r.Parent); ok; above, ok = g.after.Route(above.Parent) {
		was, existed := g.before.Route(above.ID)
		if !existed { // it takes the place of the former parent
			was, existed = g.before.Route(old.Parent)
		}
		if existed && escapes(pathAdmission(g.before, was, g.guard), pathAdmission(g.after, above, g.guard)) {
			return true
		}
	}
	was, _ := g.before.Frontend(r.Site)
	is, _ := g.after.Frontend(r.Site)
	return escapes(siteAdmission(g.before, was, g.guard), siteAdmission(g.after, is, g.guard))
}
