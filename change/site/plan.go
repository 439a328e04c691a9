package site

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// Options holds what a plan depends on besides the view and the request.
type Options struct {
	Own        api.Served // the addresses that the node already serves
	Now        time.Time
	Force      bool // allow an update that drops the primary host
	HealthSite bool // whether all nodes support health.site and omit_via
	Related    bool // whether all nodes support RelationProtocol; otherwise, routes hold copies of hosts and settings
	AllFields  bool // whether the readers of an export support AllFieldsProtocol

	// CookieCheck means that all nodes support CookieCheckProtocol.
	CookieCheck bool

	// Offline means that the view is empty because no cluster is asked, so unknown hosts may still be sites.
	Offline bool

	// AgreeTOS and Email apply to all sites of a request. See [api.ExposeInput].
	AgreeTOS bool
	Email    string
	// Pools holds the pools that the sender of a document is restricted to, if any.
	Pools []string
	// Site is the ID of the site that the sender is restricted to, if any. Visible then holds what the sender may know of.
	Site    string
	Visible *state.View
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
	Notes    []string        // like Warnings, but they never stop a change

	entry Entry
	whole bool // the entry is from a file, and states the whole site
	opt   Options
	problems

	https      bool            // whether the site will use HTTPS
	added      []string        // the hosts that the site gains
	formerMain string          // the main host so far, if an edit chooses another one
	listed     map[string]bool // the objects of the document that is being applied, as kind/id
	removals   []Op            // see removeAccounts
	objects    []Object        // the objects that the entry of a file stands for

	adopted      *state.View      // see storedPath
	certificates certificateIndex // the plans of a file share it
}

// become makes the plan apply to the site with frontend f, or to a new site if f is nil.
func (p *Plan) become(f *state.Frontend) {
	p.Frontend = f
	if f == nil {
		p.ID = cmp.Or(p.entry.ID, freeSiteID(p.View, p.entry.Hosts[0]))
		p.added = p.entry.Hosts
		return
	}
	p.ID = f.ID
	p.added = without(p.entry.Hosts, f.Hosts)
	p.Removed = without(f.Hosts, p.entry.Hosts)
}

func (p *Plan) hadHTTPS() bool { return p.Frontend != nil && UsesHTTPS(p.View, p.Frontend) }

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// Guarded reports whether the plan updates an existing site without force, and so must not take the site down.
func (p *Plan) Guarded() bool { return p.Frontend != nil && len(p.entry.Hosts) > 0 && !p.opt.Force }

// Pool returns the ID of the own pool of the site or path.
func (p *Plan) Pool() string { return pathID(p.ID, cmp.Or(p.Path, "/")) }

// changes reports whether the plan would change an object or be rejected.
func (p *Plan) changes() bool {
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

// planEntrance plans what follows from the site's hosts: other routes, its certificate and listeners. was reports whether
// the site has used HTTPS so far.
func (p *Plan) planEntrance(was bool) (err error) {
	p.followHosts()
	if err := cmp.Or(p.checkOtherRoutes(), p.checkProtectedPaths()); err != nil {
		return err
	}
	needsPort80 := false
	switch {
	case p.handles(state.KindCertificate, p.ID):
	case p.https:
		needsPort80, err = p.planCertificate()
	case was:
		p.removeCertificate()
	}
	if err == nil && (p.Frontend == nil || p.https && !was) {
		p.planListeners(p.opt.Own, p.https, needsPort80)
	}
	return err
}

// without returns the entries of list that are not in other.
func without(list, other []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(other, s) })
}

// push adds an operation. If the object exists, the operation fails when the object has changed since the plan was made.
func (p *Plan) push(verb string, k state.Kind, id string, fields value, pointer string) {
	op := Op{api.TxnOp{Op: verb, Kind: string(k), ID: id, Value: fields.JSON()}, pointer}
	if old := p.View.Get(k, id); old != nil && verb != api.OpCreate {
		op.IfMatch = state.MatchIndex(state.Verb(verb), old)
	}
	p.Ops = append(p.Ops, op)
}

func (p *Plan) delete(k state.Kind, id, pointer string) {
	p.push(api.OpDelete, k, id, value{}, pointer)
}

// planListeners adds listeners on ports 443 and 80 if no existing port serves the site. If another HTTP port already
// serves the site, port 80 is added only along with port 443 or for a CA's HTTP challenge.
func (p *Plan) planListeners(own api.Served, https, needsPort80 bool) {
	if https && len(Ports(p.View, p.ID, p.entry.Hosts, state.ListenHTTPS, own)) == 0 {
		p.addListener(state.ListenHTTPS)
		needsPort80 = true // browsers try port 80 for a bare host name, and are redirected from there
	}
	if ports := Ports(p.View, p.ID, p.entry.Hosts, state.ListenHTTP, own); len(ports) == 0 || needsPort80 && ports[0].Number != 80 {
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
		p.push(api.OpCreate, state.KindListener, id, jsontree.Of(api.ListenerInput{Port: port, Protocol: string(protocol)}), "/hosts")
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

// frontendsOf returns the IDs of the frontends that list the hosts.
func frontendsOf(v *state.View, hosts []string) (ids []string) {
	for _, host := range hosts {
		if f := v.FrontendListing(host); f != nil && !slices.Contains(ids, f.ID) {
			ids = append(ids, f.ID)
		}
	}
	return ids
}
