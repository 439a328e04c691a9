package state

import "slices"

// Adoption relates the objects of a site that was stored before protocol 7, when each of its routes held a copy of the
// hosts and of the inherited settings.
type Adoption struct {
	Site     string   `json:"site"` // the id of the frontend
	MainHost string   `json:"main_host"`
	Routes   []string `json:"routes,omitempty"`
}

// Adopted returns a copy of the view in which the sites are adopted, as [Command.Adopt] with KeepGuards would do.
func (v *View) Adopted(sites []Adoption) *View { return v.adopted(sites, true) }

// GuardsKeptBy returns the guards that the paths of the sites get as their own only with [Command.KeepGuards].
func (v *View) GuardsKeptBy(sites []Adoption) (claims []GuardClaim) {
	with := v.adopted(sites, true)
	without := v.adopted(sites, false)
	for _, site := range sites {
		for r := range with.SiteRoutes(site.Site) {
			plain, _ := without.Route(r.ID)
			if own := slices.DeleteFunc(slices.Clone(r.Overrides), plain.Overridden); len(own) > 0 {
				claims = append(claims, GuardClaim{Route: r.ID, Own: own})
			}
		}
	}
	return claims
}

func (v *View) adopted(sites []Adoption, keepGuards bool) *View {
	if len(sites) == 0 {
		return v
	}
	a := applier{t: v.txn()}
	a.adopt(sites, keepGuards)
	return a.t.commit()
}

// adopt turns the copies into a relation. No effective value changes, so the objects keep their modify indexes and the
// history has no entry. It skips whatever no longer fits the adoption.
func (a *applier) adopt(sites []Adoption, keepGuards bool) {
	for _, site := range sites {
		old, ok := a.t.get(KindFrontend, site.Site).(*Frontend)
		if !ok || old.MainHost != "" || old.Owner != nil || !contains(old.Hosts, site.MainHost) {
			continue
		}
		f := *old
		f.MainHost = site.MainHost
		a.t.put(&f)
		a.config = true
		a.adoptRoutes(&f, site.Routes, keepGuards)
	}
}

func (a *applier) adoptRoutes(f *Frontend, ids []string, keepGuards bool) {
	var routes []*Route
	for _, id := range sortedSet(ids) {
		r, ok := a.t.get(KindRoute, id).(*Route)
		if ok && r.Site == "" && r.Owner == nil && sameHosts(r.Match.AllHosts(), f.Hosts) {
			routes = append(routes, r)
		}
	}
	for id := range a.t.index.ids(routesBySite + f.ID + "\x00") { // their parents may change, but not their values
		routes = append(routes, a.t.get(KindRoute, id).(*Route))
	}
	parents := Parents{}
	for _, r := range parentsFirst(routes) {
		own := r.RouteSpec
		own.Site = f.ID
		parent := parents.Of(&own)
		own.keep(parent, allSettings)
		isStated := r.Site == "" && parent != nil && parent.isRoot() // guards were only ever copied from other paths
		if keepGuards && isStated {
			own.override(own.ActiveGuards()...)
		}
		if own.Rewrite.ReplacePrefix != "" && own.Subpath == "" && !own.isRoot() { // an inherited prefix translates responses differently
			own.override(SettingRewritePath)
		}
		next := &Route{RouteSpec: own.Resolve(f.SiteHosts(), parent), Stamp: r.Stamp, Settled: r.Settled}
		if parent != nil {
			next.Parent = parent.ID
		}
		a.t.put(next)
		parents.Add(&next.RouteSpec)
	}
}
