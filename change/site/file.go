package site

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// ErrOtherHosts means that a site's token has sent an entry with other hosts or another certificate than its site has.
var ErrOtherHosts = errors.New("the entry differs from the token's site in its hosts or its certificate")

// File is the sites section of a document. Applying it takes two steps. First the caller plans Objects like the objects
// that the document lists itself. Then [File.Settle] plans what depends on the result, such as certificates.
type File struct {
	Objects []Object

	v         *state.View
	opt       Options
	entries   []*Plan
	byHost    map[string]*Plan
	redirects map[*Plan][]*Plan   // the entries that redirect to an entry
	moves     map[string][]string // the hosts that go to another site, by the ID of their present site
	filled    map[string]bool     // the pools whose backends the sites list
	needed    map[string]bool     // the certificates, issuers and listeners that the sites use, as kind/id
	unadopted map[string]bool     // see noteUnadopted, by the ID of the site

	derivedPools map[string]bool // caches the pools that the sites stand for
}

func newFile(v *state.View, opt Options) *File {
	return &File{
		v: v, opt: opt, byHost: map[string]*Plan{}, redirects: map[*Plan][]*Plan{},
		moves: map[string][]string{}, filled: map[string]bool{}, needed: map[string]bool{}, unadopted: map[string]bool{},
	}
}

// Read expands the sites of a document, and returns all errors that it finds in them. opt.Force means that the document is
// pruned, and so may take hosts from the sites that it omits. It returns err, and expands nothing, if the sites are too
// large or the sender may not add them.
func Read(v *state.View, sites map[string]jsontree.Value, opt Options) (_ *File, errs strictjson.Errors, err error) {
	f := newFile(v, opt)
	var stored []string
	inherited := 0
	for _, key := range slices.Sorted(maps.Keys(sites)) {
		e := readSite(v, key, sites[key], opt)
		if err := e.checkSender(); err != nil {
			return nil, nil, err
		}
		if len(e.entry.Hosts) == 0 || len(e.entry.Hosts) > maxSiteHosts {
			errs = append(errs, e.errs...)
			continue
		}
		inherited += e.entry.inherited()
		if inherited > state.MaxInherited {
			return nil, nil, strictjson.Errors{{Pointer: e.entry.pointer + "/paths", Message: fmt.Sprintf(
				"would make the document's paths inherit more than %d MiB; move large settings, such as error pages, from paths to their site", state.MaxInherited>>20)}}
		}
		for _, host := range e.entry.Hosts {
			if other := f.byHost[host]; other != nil {
				e.bad(e.entry.pointer, "%s is also a host of the site %s; list each host once", host, other.entry.Hosts[0])
			}
			f.byHost[host] = e
		}
		stored = append(append(stored, e.entry.ID), frontendsOf(v, e.entry.Hosts)...)
		f.entries = append(f.entries, e)
	}
	if opt.Related {
		f.v = Adopted(v, stored...)
	}
	f.noteRedirects()
	f.identify()
	if i := slices.IndexFunc(f.entries, func(e *Plan) bool { return e.Frontend == nil }); i >= 0 && len(opt.Pools) > 0 {
		return nil, nil, &state.Refusal{Code: state.CodeForbidden, Op: -1, Message: fmt.Sprintf(
			"the token may change only backends and routes of %s, so it cannot add the site %s", strings.Join(opt.Pools, ", "), f.entries[i].entry.Hosts[0])}
	}
	for _, e := range f.entries {
		e.report(e.entry.pointer, e.checkSources(e.ID))
		f.resolvePools(e)
		e.adviseClientCA()
		e.expandWhole()
		f.noteNeeds(e)
		f.noteUnadopted(v, e)
		f.Objects = append(f.Objects, e.objects...)
		errs = append(errs, e.errs...)
	}
	return f, errs, nil
}

// checkSender rejects an entry from a site's token whose planning would look at other hosts.
func (p *Plan) checkSender() error {
	if p.opt.Site == "" {
		return nil
	}
	f, ok := p.View.Frontend(p.opt.Site)
	if !ok || !p.entry.hasHostsOf(f) || cmp.Or(p.entry.ID, f.ID) != f.ID {
		return ErrOtherHosts
	}
	c, ok := p.View.Certificate(f.ID)
	keepsIssuer := p.entry.Issuer == "" || ok && slices.Index(c.Issuers, p.entry.Issuer) == 0
	if !keepsIssuer || p.https != UsesHTTPS(p.View, f) {
		return ErrOtherHosts
	}
	return nil
}

// expandWhole completes the paths of a file with what their omitted keys mean, and expands the entry.
func (p *Plan) expandWhole() {
	var valid []*Path
	for _, path := range p.entry.Paths {
		forwards := path.Route.Has("split", "backend_pool")
		status, _ := jsontree.As[int](path.Route.Get("respond", "status"))
		path.ownPool = path.hasPool()
		switch {
		case status != 0 && !forwards && path.Backends.Given():
			p.bad(path.pointer+"/backends", "cannot be combined with respond; remove one of them")
		case path.Route.Get("files", "root").Text() != "" && path.Backends.Given():
			p.bad(path.pointer+"/backends", "cannot be combined with files; remove one of them, or list the backends under a path such as /api")
		case !path.ownPool && path.Pool.Len() > 0:
			p.bad(path.pointer+"/"+path.Pool.Names()[0], "applies to backends, so it needs the field backends")
		default:
			valid = append(valid, path)
		}
		path.kept = p.keptSettings(path)
		if path.ownPool && !forwards {
			path.Route = path.Route.With("backend_pool", jsontree.Of(pathID(p.ID, path.Prefix)))
		}
	}
	for _, path := range slices.Backward(valid) {
		for _, name := range path.Route.Only(mergedKeys()...).Names() {
			path.Route = path.Route.With(name, path.inheritedField(name))
		}
	}
	p.expand(valid)
}

// View returns the view against which Objects must be planned. In it, the listed sites are adopted.
func (f *File) View() *state.View { return f.v }

// Unlisted returns the main hosts of the sites in next that the file does not list.
func (f *File) Unlisted(next *state.View) (hosts []string) {
	for other := range next.Frontends() {
		if Is(next, other) && f.byHost[PrimaryHost(other)] == nil {
			hosts = append(hosts, PrimaryHost(other))
		}
	}
	slices.Sort(hosts)
	return hosts
}

// Releases returns the operations that take hosts from the sites that lose them to other sites. They must precede the
// sites' frontends, because no two frontends may have the same host at any point.
func (f *File) Releases() (ops []state.Op) {
	for _, id := range slices.Sorted(maps.Keys(f.moves)) {
		old, _ := f.v.Frontend(id)
		patch := jsontree.Of(frontendObject{Hosts: without(old.Hosts, f.moves[id])})
		ops = append(ops, state.Op{Verb: state.VerbPatch, Kind: state.KindFrontend, ID: id, IfMatch: old.ModifyIndex, Value: patch.JSON()})
	}
	return ops
}

// noteNeeds records the objects that a site uses although the document does not list them.
func (f *File) noteNeeds(e *Plan) {
	for _, p := range e.entry.Paths {
		f.filled[pathID(e.ID, p.Prefix)] = len(p.backendList()) > 0
	}
	f.needed["listener/http-80"], f.needed["listener/http-80-sites"] = true, true
	if !e.https {
		return
	}
	f.needed["listener/https-443"], f.needed["listener/https-443-sites"], f.needed["certificate/"+e.ID] = true, true, true
	usual, _ := defaultIssuer(f.v, e.entry.Hosts) // Settle reports the error if it matters
	issuers := []string{usual}
	if c, ok := f.v.Certificate(e.ID); ok {
		issuers = c.Issuers
	}
	for _, id := range append([]string{e.entry.Issuer}, issuers...) {
		f.needed["issuer/"+id] = true
	}
}

// Prunes reports whether to delete an object that the document does not list. usual is the answer for a document
// without sites.
func (f *File) Prunes(o state.Object, usual bool) bool {
	switch o := o.(type) {
	case *state.Frontend:
		return usual || f.opt.Force && Is(f.v, o)
	case *state.Backend:
		return usual || f.filled[o.Pool] && ownsBackend(o.Pool, o)
	}
	return usual && !f.needed[string(o.Kind())+"/"+o.ObjectID()]
}

// Settle returns the remaining operations: it removes what is left of pruned sites and paths, lets other routes follow
// their sites' hosts, and adds certificates, issuers and listeners. next is the view after the document's own
// operations, and listed holds the document's objects as kind/id.
func (f *File) Settle(next *state.View, listed map[string]bool) (ops []Op, _ *state.View, errs strictjson.Errors) {
	certificates := indexCertificates(next, f.opt.Now)
	run := func(e *Plan, plan func() error) {
		e.View = next
		e.listed = listed
		e.certificates = certificates
		if e.report(e.entry.pointer, plan()); len(e.errs) == 0 && len(e.Ops) > 0 {
			next, _ = e.try() // the caller's trial run reports a refusal
		}
		if c, ok := next.Certificate(e.ID); ok {
			certificates.add(c, f.opt.Now)
		}
		for _, op := range e.Ops {
			if op.Pointer = e.entry.pointer; op.IfMatch > f.v.Index { // an earlier operation has written the object
				op.IfMatch = 0
			}
			ops = append(ops, op)
		}
		errs = append(errs, e.errs...)
	}
	for old := range f.v.Frontends() {
		if next.Get(state.KindFrontend, old.ID) == nil && Is(f.v, old) {
			e := &Plan{ID: old.ID, Frontend: old, Removed: old.Hosts, entry: Entry{pointer: "/sites"}}
			run(e, func() error { return e.remove(f.v) })
		}
	}
	wildcards := func(e *Plan) int { return strings.Count(strings.Join(e.entry.Hosts, ""), "*") }
	slices.SortStableFunc(f.entries, func(a, b *Plan) int { return wildcards(b) - wildcards(a) }) // others can share their certificates
	for _, e := range f.entries {
		run(e, func() error {
			if e.Frontend != nil {
				e.removeRoutes(append(pathsOf(f.v, e.ID), e.ID))
			}
			return e.planEntrance(e.Frontend != nil && UsesHTTPS(f.v, e.Frontend))
		})
	}
	return ops, next, slices.Compact(errs)
}
