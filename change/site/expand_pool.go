package site

import (
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// CookieCheckProtocol is the command protocol from which new sites get the cookie check.
const CookieCheckProtocol = 8

// poolObject holds the fields of a pool that a plan derives.
type poolObject struct {
	Initial   state.Initial   `json:"initial,omitempty"`
	Algorithm state.Algorithm `json:"algorithm,omitempty"`
	Health    *healthObject   `json:"health,omitempty"`

	OverloadProtection state.OverloadProtection `json:"overload_protection,omitempty"`
}

// newPool returns the fields in which the pool of a new site differs from other pools. Its backends start as up, or
// replacing all of them later would cause 503s until they are probed.
func (p *Plan) newPool(id string, given value) poolObject {
	pool := poolObject{Initial: state.InitialUp, Algorithm: state.LeastConnections}
	if p.opt.HealthSite {
		pool.Health = p.siteCheck(id, state.HealthCheck{}, given)
	}
	if p.opt.CookieCheck && (id == p.ID || p.rootChecksCookies()) {
		pool.OverloadProtection = state.OverloadProtectionCookie
	}
	return pool
}

// rootChecksCookies reports whether the site's own pool will have the cookie check. If not, new paths do not get it either.
func (p *Plan) rootChecksCookies() bool {
	for _, path := range p.entry.Paths {
		if given := path.Pool.Get("overload_protection"); path.Prefix == "/" && given.Present() {
			return state.OverloadProtection(given.Text()).ChecksCookies()
		}
	}
	root, exists := p.View.Pool(p.ID)
	return !exists || root.OverloadProtection.ChecksCookies()
}

// poolFields returns the fields that the path states for its pool, which has the given ID.
func (p *Path) poolFields(id string) value {
	return p.Pool.With("sticky", stickyOf(p.Pool.Get("sticky"), id))
}

// expandPool adds the pool of a path, and its backends.
func (p *Plan) expandPool(path *Path) {
	id := pathID(p.ID, path.Prefix)
	given := path.poolFields(id)
	var derived poolObject
	switch old, exists := p.View.Pool(id); {
	case !exists:
		derived = p.newPool(id, given)
	case p.whole:
		derived = p.newPool(id, given)
		derived.OverloadProtection = old.OverloadProtection
		if old.Health.Site == "" && !given.Get("health").Has("site") { // an older pool keeps its check
			derived.Health = nil
		}
	case old.Health.Site != "":
		derived.Health = p.siteCheck(id, old.Health, given)
	}
	if p.Frontend == nil {
		derived.Initial = state.InitialUp
	}
	p.write(state.KindPool, id, jsontree.Of(derived), given, path.pointer)

	backends := p.backendsOf(path, id)
	if !p.whole && len(backends) > 0 {
		p.replaceBackends(id, backends)
		return
	}
	for _, b := range backends {
		p.objects = append(p.objects, Object{state.KindBackend, b.id, b.fields.With("id", jsontree.Of(b.id)).JSON(), b.pointer})
	}
}

// listedBackend is a backend of a path.
type listedBackend struct {
	id      string
	address state.Address
	fields  value
	pointer string
}

func (p *Plan) backendsOf(path *Path, pool string) (out []listedBackend) {
	for i, given := range path.backendList() {
		pointer := fmt.Sprintf("%s/backends/%d", path.pointer, i)
		if !given.IsObject() {
			given = jsontree.Object().With("address", given)
		}
		text, ok := jsontree.As[string](given.Get("address"))
		a, err := state.ParseAddress(hostname.ToASCII(strings.TrimSpace(text)))
		switch {
		case !ok:
			p.bad(pointer, "must be an address such as 10.0.1.15:8080, or an object with an address")
		case err != nil:
			p.bad(pointer, "%v", err)
		case given.Has("id", "pool"):
			p.bad(pointer, "must not have an id or a pool, because both are derived from the site")
		default:
			out = append(out, listedBackend{siteBackendID(pool, a), a, given.With("pool", jsontree.Of(pool)), pointer})
		}
	}
	return out
}

// replaceBackends adds the backends that a pool lacks, and drains the site's backends that are no longer listed.
func (p *Plan) replaceBackends(pool string, backends []listedBackend) {
	present := map[state.Address]string{}
	for b := range p.View.PoolBackends(pool) {
		if a, err := state.ParseAddress(b.Address); err == nil && b.AdminState != state.AdminDecommissioned {
			present[a] = b.ID
		}
	}
	patches := map[string]value{}
	for _, b := range backends {
		if id := present[b.address]; id != "" {
			patches[id] = b.fields.Without("address", "pool")
			continue
		}
		verb := api.OpCreate
		if old, ok := p.View.Backend(b.id); ok && ownsBackend(pool, old) { // the backend is draining or has another address
			verb = api.OpPut
		}
		p.push(verb, state.KindBackend, b.id, b.fields, b.pointer)
		present[b.address] = b.id
		patches[b.id] = jsontree.Object()
	}
	for b := range p.View.PoolBackends(pool) {
		patch, listed := patches[b.ID]
		if listed && b.Replaced {
			patch = patch.WithDefault(jsontree.Of(state.AdminReady), "admin_state")
		}
		switch {
		case patch.Len() > 0:
			p.push(api.OpPatch, state.KindBackend, b.ID, patch, "/backends")
		case listed, b.AdminState == state.AdminDecommissioned, p.View.Managed(b, nil), b.Canary.Rollout != "":
		case ownsBackend(pool, b):
			p.delete(state.KindBackend, b.ID, "/backends")
		default:
			p.Kept = append(p.Kept, "backend/"+b.ID)
		}
	}
}
