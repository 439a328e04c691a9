package site

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

const (
	maxSiteHosts    = 64
	maxSiteBackends = 256
)

// Options holds what a plan depends on besides the view and the request.
type Options struct {
	Own        api.Served // the addresses that the node already serves
	Now        time.Time
	Force      bool // allow an update that drops the primary host
	HealthSite bool // whether all nodes support health.site and omit_via
	Related    bool // whether all nodes support RelationProtocol; otherwise, routes hold copies of hosts and settings
	AllFields  bool // whether the readers of an export support AllFieldsProtocol

	// Offline means that the view is empty because no cluster is asked, so unknown hosts may still be sites.
	Offline bool

	// AgreeTOS and Email apply to all sites of a document. See [api.ExposeInput].
	AgreeTOS bool
	Email    string
	// Pools holds the pools that the sender of a document is restricted to, if any.
	Pools []string
	// ListsPool reports whether the lists of a document have a pool with the given ID. It may be nil.
	ListsPool func(id string) bool
}

// Plan holds the operations that create, update or remove a site.
type Plan struct {
	View     *state.View
	ID       string
	Ops      []Op
	Kept     []string        // objects that the plan leaves in place, as kind/id
	Frontend *state.Frontend // nil for a new site
	Removed  []string        // the hosts that the site loses
	Path     string          // the path that the plan is about, or "" for the whole site
	Warnings []string        // what the request does not achieve

	keepsPool bool // the plan neither creates nor changes the site's pool

	in    api.ExposeInput
	opt   Options
	added []string // the hosts that the site gains
	// formerMain is the main host so far, if the plan chooses another one.
	formerMain string
	listed     map[string]bool // the objects of the document that is being applied, as kind/id
}

// Guarded reports whether the plan updates an existing site without force, and so must not take the site down.
func (p *Plan) Guarded() bool { return p.Frontend != nil && len(p.in.Hosts) > 0 && !p.opt.Force }

// Pool returns the ID of the own pool of the site or path.
func (p *Plan) Pool() string { return pathID(p.ID, cmp.Or(p.Path, "/")) }

// Changes reports whether the plan would change an object or be rejected.
func (p *Plan) Changes() bool {
	_, res := p.try()
	return res.Refusal != nil || slices.ContainsFunc(res.Ops, func(op state.OpResult) bool { return op.Effect != state.EffectUnchanged })
}

// Op is an operation together with the part of the request that caused it.
type Op struct {
	api.TxnOp
	Pointer string
}

// Locate converts a JSON pointer that is relative to op into the corresponding pointer in the request body.
func (op Op) Locate(pointer string) string {
	if op.Pointer != "/"+op.Kind || op.Kind == string(state.KindIssuer) {
		return op.Pointer
	}
	return op.Pointer + strings.TrimPrefix(pointer, "/value")
}

// Expose returns the operations that make the configuration match a site's description.
func Expose(v *state.View, in api.ExposeInput, opt Options) (*Plan, error) {
	p := &Plan{View: v, in: in, opt: opt}
	if err := p.checkInput(); err != nil {
		return nil, err
	}
	if opt.Related {
		p.View = Adopted(v, frontendsOf(v, p.in.Hosts)...)
	}
	if err := p.findSite(); err != nil {
		return nil, err
	}
	if err := p.switchFiles(); err != nil {
		return nil, err
	}
	if err := p.plan(); err != nil {
		return nil, err
	}
	return p, nil
}

// plan adds the operations for p.in. The site must have been identified.
func (p *Plan) plan() error {
	if err := p.checkSources(); err != nil {
		return err
	}
	p.followHosts()
	if err := p.checkOtherRoutes(); err != nil {
		return err
	}
	if err := p.checkProtectedPaths(); err != nil {
		return err
	}
	in := p.in
	was := p.Frontend != nil && UsesHTTPS(p.View, p.Frontend)
	https := was || p.Frontend == nil || in.Issuer != ""
	if in.HTTPS != nil {
		https = *in.HTTPS
	}
	if err := p.planEntrance(https, was); err != nil {
		return err
	}
	if !p.keepsPool {
		if err := p.planPool(https); err != nil {
			return err
		}
	}
	// A plain site that has kept its certificate counts as HTTPS already.
	startsRedirect := in.HTTPS != nil && https && was && !p.Frontend.HTTPS.Redirect
	if len(p.Removed) > 0 || p.formerMain != "" || https != was || startsRedirect {
		p.moveChecks(https)
	}
	frontend := frontendObject{Hosts: p.in.Hosts}
	if p.opt.Related && (p.Frontend == nil || slices.Contains(p.Removed, p.Frontend.MainHost)) {
		frontend.MainHost = p.in.Hosts[0]
	}
	if https && (!was || in.HTTPS != nil) {
		frontend.HTTPS = []byte(redirectToHTTPS)
	} else if was && !https {
		frontend.HTTPS = []byte(null)
	}
	p.write(state.KindFrontend, encode(frontend), in.Frontend)
	p.planRoute()
	return nil
}

// planPool plans the pool with the plan's ID, and its backends.
func (p *Plan) planPool(https bool) error {
	var pool poolObject
	if old, exists := p.View.Pool(p.ID); !exists {
		pool = p.newPool(https)
	} else if old.Health.Site != "" {
		pool.Health = p.siteCheck(old.Health, https)
	}
	if p.Frontend == nil {
		pool.Initial = state.InitialUp
	}
	p.write(state.KindPool, encode(pool), p.in.Pool)
	return p.planBackends()
}

// newPool returns the fields in which the pool of a new site differs from other pools. Its backends start as up, or
// replacing all of them later would cause 503s until they are probed.
func (p *Plan) newPool(https bool) poolObject {
	pool := poolObject{Initial: state.InitialUp, Algorithm: state.LeastConnections}
	if p.opt.HealthSite {
		pool.Health = p.siteCheck(state.HealthCheck{}, https)
	}
	return pool
}

// omitsVia returns the default of omit_via for the site's route. A new site omits Via, so that nginx compresses its
// responses. An existing site keeps its setting, because its backends may depend on the header.
func (p *Plan) omitsVia() bool {
	if old, exists := p.View.Route(p.ID); exists {
		return old.OmitVia
	}
	return p.opt.HealthSite
}

// planEntrance plans the site's certificate and listeners. was reports whether the site has used HTTPS so far.
func (p *Plan) planEntrance(https, was bool) (err error) {
	needsPort80 := false
	switch {
	case p.handles(state.KindCertificate, p.ID):
	case https:
		needsPort80, err = p.planCertificate(p.opt.Now)
	case was:
		p.removeCertificate()
	}
	if err == nil && (p.Frontend == nil || https && !was) {
		p.planListeners(p.opt.Own, https, needsPort80)
	}
	return err
}

// checkInput validates the request without looking at the configuration, and normalizes its hosts.
func (p *Plan) checkInput() error {
	var errs strictjson.Errors
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, strictjson.Error{Pointer: pointer, Message: fmt.Sprintf(format, args...)})
	}
	in := &p.in
	if n := len(in.Hosts); n == 0 || n > maxSiteHosts {
		return strictjson.Errors{{Pointer: "/hosts", Message: fmt.Sprintf("must have 1 to %d entries, got %d", maxSiteHosts, n)}}
	}
	if n := len(in.Backends); n > maxSiteBackends {
		bad("/backends", "must have at most %d entries, got %d", maxSiteBackends, n)
	}
	var hosts []string
	for i, given := range in.Hosts {
		host := NormalizeHost(given)
		f := &state.FrontendSpec{ID: "x", Hosts: []string{host}}
		if f.Normalize(); host == "" || len(f.Validate()) > 0 {
			bad(fmt.Sprintf("/hosts/%d", i), "must be a host name without a scheme or port, such as shop.example.com, got %q", given)
		} else if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	in.Hosts = hosts
	if in.Issuer != "" && in.HTTPS != nil && !*in.HTTPS {
		bad("/issuer", "must be omitted for a site without HTTPS")
	}
	for _, part := range []struct {
		pointer  string
		patch    json.RawMessage
		reserved []string
	}{
		{"/frontend", in.Frontend, []string{"id", "hosts"}},
		{"/route", in.Route, []string{"id", "match", "backend_pool", "site"}},
		{"/pool", in.Pool, []string{"id"}},
	} {
		var doc map[string]json.RawMessage
		if part.patch != nil && (json.Unmarshal(part.patch, &doc) != nil || doc == nil) {
			bad(part.pointer, "must be an object")
		}
		for _, name := range part.reserved {
			if doc[name] != nil {
				bad(part.pointer+"/"+name, "is derived from the site's hosts and must be omitted")
			}
		}
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}

// findSite identifies the site that the request describes. It rejects hosts that belong to anything else.
func (p *Plan) findSite() error {
	hosts := p.in.Hosts
	for _, host := range hosts {
		f := p.View.FrontendListing(host)
		if f == nil {
			p.added = append(p.added, host)
			continue
		}
		switch primary := PrimaryHost(f); {
		case f.Owner != nil:
			return servedBySource(f, host)
		case !Is(p.View, f):
			return inUse("frontend/"+f.ID, "%s belongs to frontend %q, which `lbctl expose` did not create; remove the host from that frontend first", host, f.ID)
		case !slices.ContainsFunc(hosts, func(h string) bool { return IsName(f, h) && slices.Contains(f.Hosts, h) }) && !p.opt.Force:
			return inUse("frontend/"+f.ID, "%s belongs to the site %s; list %s too, or add --force to remove %s from the site", host, primary, primary, primary)
		case p.Frontend != nil && p.Frontend != f:
			return inUse("frontend/"+f.ID, "%s and %s are different sites; to merge them, run `lbctl unexpose %s` first", PrimaryHost(p.Frontend), primary, primary)
		}
		p.Frontend = f
	}
	if p.Frontend != nil {
		p.ID, p.Removed = p.Frontend.ID, without(p.Frontend.Hosts, hosts)
		return nil
	}
	p.ID = freeSiteID(p.View, hosts[0])
	for _, k := range []state.Kind{state.KindFrontend, state.KindRoute} {
		if p.View.Get(k, p.ID) != nil {
			return inUse(string(k)+"/"+p.ID, "the site needs the ID %q, but a %s already has it; delete that %s first", p.ID, k, k)
		}
	}
	return nil
}

// without returns the entries of list that are not in other.
func without(list, other []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(other, s) })
}

// push adds an operation. If the object exists, the operation fails when the object has changed since the plan was made.
func (p *Plan) push(verb string, k state.Kind, id string, value json.RawMessage, pointer string) {
	op := Op{api.TxnOp{Op: verb, Kind: string(k), ID: id, Value: value}, pointer}
	if old := p.View.Get(k, id); old != nil && verb != api.OpCreate {
		op.IfMatch = state.MatchIndex(state.Verb(verb), old)
	}
	p.Ops = append(p.Ops, op)
}

// write adds the operations that create or patch the site's object of kind k. The fields in derived are applied first,
// and then the client's patch. An existing object keeps all other fields.
func (p *Plan) write(k state.Kind, derived, patch json.RawMessage) {
	pointer := "/" + string(k)
	if p.View.Get(k, p.ID) == nil {
		p.push(api.OpCreate, k, p.ID, merged(derived, patch), pointer)
		return
	}
	p.push(api.OpPatch, k, p.ID, derived, pointer)
	if patch != nil {
		p.Ops = append(p.Ops, Op{api.TxnOp{Op: api.OpPatch, Kind: string(k), ID: p.ID, Value: patch}, pointer})
	}
}

// withHostChanges returns list with the site's removed hosts dropped and its missing hosts appended. Hosts that the
// operator added to list are kept.
func (p *Plan) withHostChanges(list []string) []string {
	return append(without(list, p.Removed), without(p.in.Hosts, list)...)
}

func (p *Plan) planRoute() {
	old, exists := p.View.Route(p.ID)
	switch {
	case !exists:
		route := routeObject{Site: p.ID, Target: Target{BackendPool: encode(p.ID)}}
		if !p.opt.Related {
			route.Site = ""
			route.Match = matchHosts(p.in.Hosts)
		}
		if p.omitsVia() {
			route.OmitVia = encode(true)
		}
		p.write(state.KindRoute, encode(route), p.in.Route)
	case old.Site == "" && len(p.added)+len(p.Removed) > 0:
		p.write(state.KindRoute, hostsPatch(p.withHostChanges(old.Match.AllHosts())), p.in.Route)
	default:
		p.write(state.KindRoute, encode(routeObject{}), p.in.Route)
	}
}

// planBackends adds the listed backends that the pool lacks, and drains the site's backends that are no longer listed.
func (p *Plan) planBackends() error {
	if len(p.in.Backends) == 0 {
		if p.Frontend == nil {
			return strictjson.Errors{{Pointer: "/backends", Message: "must list at least one address for a new site, such as 10.0.1.15:8080"}}
		}
		return nil
	}
	present, listed := map[state.Address]string{}, map[string]bool{}
	for b := range p.View.PoolBackends(p.ID) {
		if a, err := state.ParseAddress(b.Address); err == nil && b.AdminState != state.AdminDecommissioned {
			present[a] = b.ID
		}
	}
	for i, text := range p.in.Backends {
		pointer := fmt.Sprintf("/backends/%d", i)
		a, err := state.ParseAddress(hostname.ToASCII(strings.TrimSpace(text)))
		if err != nil {
			return strictjson.Errors{{Pointer: pointer, Message: err.Error()}}
		}
		if present[a] == "" {
			id, verb := siteBackendID(p.ID, a), api.OpCreate
			if b, ok := p.View.Backend(id); ok && ownsBackend(p.ID, b) { // the backend is draining or has another address
				verb = api.OpPut
			}
			p.push(verb, state.KindBackend, id, encode(backendObject{Address: text, Pool: p.ID}), pointer)
			present[a] = id
		}
		listed[present[a]] = true
	}
	for b := range p.View.PoolBackends(p.ID) {
		switch {
		case listed[b.ID] && b.Replaced:
			p.push(api.OpPatch, state.KindBackend, b.ID, encode(backendObject{AdminState: state.AdminReady}), "/backends")
		case listed[b.ID], b.AdminState == state.AdminDecommissioned, p.View.Managed(b, nil), b.Canary.Rollout != "":
		case ownsBackend(p.ID, b):
			p.push(api.OpDelete, state.KindBackend, b.ID, nil, "/backends")
		default:
			p.Kept = append(p.Kept, "backend/"+b.ID)
		}
	}
	return nil
}

// planListeners adds listeners on ports 443 and 80 if no existing port serves the site. If another HTTP port already
// serves the site, port 80 is added only along with port 443 or for a CA's HTTP challenge.
func (p *Plan) planListeners(own api.Served, https, needsPort80 bool) {
	if https && len(Ports(p.View, p.ID, p.in.Hosts, state.ListenHTTPS, own)) == 0 {
		p.addListener(state.ListenHTTPS)
		needsPort80 = true // browsers try port 80 for a bare host name, and are redirected from there
	}
	if ports := Ports(p.View, p.ID, p.in.Hosts, state.ListenHTTP, own); len(ports) == 0 || needsPort80 && ports[0].Number != 80 {
		p.addListener(state.ListenHTTP)
	}
}

// addListener adds a listener on the protocol's default port, unless that port belongs to something else. The site's
// status then reports the missing listener.
func (p *Plan) addListener(protocol state.ListenerProtocol) {
	port := DefaultPort(protocol)
	id := fmt.Sprintf("%s-%d", protocol, port)
	if p.View.Get(state.KindListener, id) != nil {
		id += "-sites"
	}
	p.optional(func() {
		p.push(api.OpCreate, state.KindListener, id, encode(api.ListenerInput{Port: port, Protocol: string(protocol)}), "/hosts")
	})
}

// optional calls add, which appends operations to the plan, and discards those operations if state.Apply rejects them.
// It reports whether they were kept. The operations already in the plan must be acceptable to state.Apply as they are.
func (p *Plan) optional(add func()) bool {
	before := len(p.Ops)
	add()
	if _, res := p.try(); res.Refusal != nil && res.Refusal.Op >= before {
		p.Ops = p.Ops[:before]
		return false
	}
	return true
}

// try applies the plan's operations to a copy of its view.
func (p *Plan) try() (*state.View, state.Result) {
	ops := make([]state.Op, len(p.Ops))
	for i, op := range p.Ops {
		ops[i] = state.Op{Verb: state.Verb(op.Op), Kind: state.Kind(op.Kind), ID: op.ID, Value: op.Value, Force: op.Force}
	}
	return change.Try(p.View, state.Command{Type: state.TypeTxn, Ops: ops, Undelete: true})
}

// Remove returns the operations that remove the site with frontend f. Issuers and listeners are shared by all
// sites, so they stay.
func Remove(v *state.View, f *state.Frontend) (*Plan, error) {
	p := &Plan{View: v, ID: f.ID, Frontend: f, Removed: f.Hosts}
	return p, p.remove(v)
}

// remove deletes the objects of the site that still exist. before is a view that has all of them.
func (p *Plan) remove(before *state.View) error {
	ids := append(pathsOf(before, p.ID), p.ID)
	for _, id := range ids {
		if r, ok := p.View.Route(id); ok && !p.handles(state.KindRoute, id) {
			if others := without(r.Match.AllHosts(), p.Removed); len(others) > 0 {
				return inUse("route/"+id, "route %q also serves %s, which is not a host of the site; remove that host from the route first", id, others[0])
			}
		}
	}
	if p.View.Get(state.KindFrontend, p.ID) != nil {
		p.push(api.OpDelete, state.KindFrontend, p.ID, nil, "")
	}
	for r := range before.SiteRoutes(p.ID) {
		if !slices.Contains(ids, r.ID) && p.View.Get(state.KindRoute, r.ID) != nil && !p.handles(state.KindRoute, r.ID) {
			p.push(api.OpDelete, state.KindRoute, r.ID, nil, "")
		}
	}
	p.removeRoutes(ids)
	if !p.handles(state.KindCertificate, p.ID) {
		p.removeCertificate()
	}
	return p.checkOtherRoutes()
}

// frontendsOf returns the IDs of the frontends that list the hosts.
func frontendsOf(v *state.View, hosts []string) (ids []string) {
	for _, host := range hosts {
		if f := v.FrontendListing(host); f != nil && !slices.Contains(ids, f.ID) {
			ids = append(ids, f.ID)
		}
	}
	return ids
}
