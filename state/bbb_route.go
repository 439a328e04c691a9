package state

import "strings"

// builtIn begins the ids of routes that nobody has made. No other id can begin so.
const builtIn = "built-in:"

// IsBuiltIn says that a route is one of [View.BuiltInRoutes].
func (s *RouteSpec) IsBuiltIn() bool { return strings.HasPrefix(s.ID, builtIn) }

// BuiltInRoutes are the routes that lead tenants to BigBlueButton servers without an operator's word. They are there as
// soon as there is a pool of such servers and a frontend with a secret: /bbb, and /bigbluebutton/api at the hosts of those
// frontends. An operator's route comes first wherever it is as specific.
func (v *View) BuiltInRoutes() []*Route {
	pool := ""
	for p := range v.Pools() {
		if p.IsBBB() {
			pool = p.ID
			break
		}
	}
	if pool == "" {
		return nil
	}
	var out []*Route
	add := func(id string, m Match) {
		r := &Route{RouteSpec: *NewSpec(KindRoute).(*RouteSpec)} //nolint:forcetypeassert // it is that kind's
		r.ID, r.Match, r.BackendPool = builtIn+id, m, pool
		r.Normalize()
		out = append(out, r)
	}
	for f := range v.Frontends() {
		if len(f.AllSecrets()) == 0 {
			continue // a site, and no tenant: nobody can sign for it
		}
		if out == nil {
			add("bbb", Match{Path: "/bbb", PathType: PathPrefix})
		}
		for _, h := range f.Hosts {
			add("bbb:"+h, Match{Host: h, Path: "/bigbluebutton/api", PathType: PathPrefix})
		}
	}
	return out
}
