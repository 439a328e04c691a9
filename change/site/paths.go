package site

import (
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func pathID(site, path string) string { return state.PathID(site, path) }

// pathsOf returns the IDs of the routes that were created for the paths of a site in a file.
func pathsOf(v *state.View, site string) []string { return v.PathsOf(site) }

// followHosts gives the site's new hosts to the routes outside the site that match exactly its old hosts. It skips a route if
// another route already has its path on a new host.
func (p *Plan) followHosts() {
	if p.Frontend == nil || len(p.added)+len(p.Removed) == 0 {
		return
	}
	var paths []*state.Route
	taken := map[string]bool{}
	for r := range p.View.Routes() {
		switch hosts := r.Match.AllHosts(); {
		case r.ID == p.ID || r.Site != "" || p.handles(state.KindRoute, r.ID):
		case r.Owner == nil && slices.Equal(slices.Sorted(slices.Values(hosts)), p.Frontend.Hosts):
			paths = append(paths, r)
		case len(without(hosts, p.added)) < len(hosts):
			taken[r.Match.Path] = true
		}
	}
	for _, r := range paths {
		if !taken[r.Match.Path] {
			p.push(api.OpPatch, state.KindRoute, r.ID, p.hostsPatch(r), "/hosts")
		}
	}
}

// handles reports whether the plan changes an object, or the document that is being applied lists it.
func (p *Plan) handles(k state.Kind, id string) bool {
	return p.listed[string(k)+"/"+id] || slices.ContainsFunc(p.Ops, func(op Op) bool { return op.Kind == string(k) && op.ID == id })
}
