package site

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// Version returns the number in a site's ETag. It changes with the site's frontend, routes, pools and backends, also if
// one of them is deleted. It is not 0, and JavaScript can hold it exactly.
func Version(v *state.View, f *state.Frontend) uint64 {
	const bits = 48
	h := fnv.New64a()
	for _, o := range Objects(v, f) {
		fmt.Fprintln(h, o.Kind(), o.ObjectID(), o.Stamps().ModifyIndex)
	}
	return h.Sum64()%(1<<bits) + 1
}

// Exclusive returns the operations to append so that only one of several plans for the same [Version] can commit, on
// whichever nodes. next is the plan's result.
//
// No precondition notices an object that another plan has added, so each plan must require and advance the modify_index of
// the route for /. If the plan leaves that route as it is, the operations change a field and restore it. The transaction is
// atomic, so neither requests nor the history see the other value. The frontend is unsuitable, because a new index would
// prevent the undo of its earlier changes.
func (p *Plan) Exclusive(next *state.View) []Op {
	was, existed := p.View.Route(p.ID)
	is, exists := next.Route(p.ID)
	staysUnchanged := existed && exists && is.ModifyIndex == was.ModifyIndex
	if !staysUnchanged || is.Parent != "" { // below a parent, the field would become an override
		return nil
	}
	setOmitVia := func(on bool, ifMatch uint64) Op {
		patch := jsontree.Object().With("omit_via", jsontree.Of(on))
		return Op{api.TxnOp{Op: api.OpPatch, Kind: string(state.KindRoute), ID: p.ID, IfMatch: ifMatch, Value: patch.JSON()}, "/route"}
	}
	return []Op{setOmitVia(!was.OmitVia, was.ModifyIndex), setOmitVia(was.OmitVia, 0)}
}

// Objects returns the frontend and the routes of a site, and the pools and backends that it has created.
func Objects(v *state.View, f *state.Frontend) []state.Object {
	out := []state.Object{f}
	for _, r := range Routes(v, f) {
		out = append(out, v.Get(state.KindRoute, r.ID))
		if pool, ok := v.Pool(r.ID); ok {
			out = append(out, pool)
		}
		for b := range v.PoolBackends(r.ID) {
			if ownsBackend(r.ID, b) && b.AdminState != state.AdminDecommissioned {
				out = append(out, b)
			}
		}
	}
	return out
}

// OtherRoutes returns the routes outside a site that can get requests for its hosts, sorted by path.
func OtherRoutes(v *state.View, f *state.Frontend) (out []*state.Route) {
	root, hasRoot := v.Route(f.ID)
	isOwn := func(host string) bool {
		listing := v.FrontendListing(host)
		return hostname.Matches(f.Hosts, host) && (listing == nil || listing.ID == f.ID)
	}
	for r := range v.RoutesOverlapping(state.Match{Host: f.Hosts[0], Hosts: f.Hosts, Path: "/", PathType: state.PathPrefix}) {
		outranksSite := !hasRoot || r.Priority > root.Priority
		if Of(v, r) != f.ID && (outranksSite || slices.ContainsFunc(r.Match.AllHosts(), isOwn)) {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b *state.Route) int {
		return cmp.Or(cmp.Compare(a.Match.Path, b.Match.Path), cmp.Compare(a.ID, b.ID))
	})
	return out
}
