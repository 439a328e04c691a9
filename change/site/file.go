package site

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// File is the sites section of a document. Applying it takes two steps. First the caller plans Objects like the objects
// that the document lists itself. Then [File.Settle] plans what depends on the result, such as certificates.
type File struct {
	Objects []Object

	v         *state.View
	opt       Options
	entries   []*entry
	byHost    map[string]*entry
	redirects map[*entry][]*entry // the entries that redirect to an entry
	moves     map[string][]string // the hosts that go to another site, by the ID of their present site
	filled    map[string]bool     // the pools whose backends the sites list
	needed    map[string]bool     // the certificates, issuers and listeners that the sites use, as kind/id
	unadopted map[string]bool     // see noteUnadopted, by the ID of the site

	derivedPools map[string]bool // caches the pools that the sites stand for
}

// Read expands the sites of a document, and returns all errors that it finds in them. opt.Force means that the document is
// pruned, and so may take hosts from the sites that it omits. It returns err, and expands nothing, if the sites are too
// large or the sender may not add them.
func Read(v *state.View, sites map[string]json.RawMessage, opt Options) (_ *File, errs strictjson.Errors, err error) {
	f := &File{
		v: v, opt: opt, byHost: map[string]*entry{}, redirects: map[*entry][]*entry{},
		moves: map[string][]string{}, filled: map[string]bool{}, needed: map[string]bool{}, unadopted: map[string]bool{},
	}
	var stored []string
	inherited := 0
	for _, key := range slices.Sorted(maps.Keys(sites)) {
		e := readEntry(v, key, sites[key], opt)
		if len(e.in.Hosts) == 0 || len(e.in.Hosts) > maxSiteHosts {
			errs = append(errs, e.errs...)
			continue
		}
		inherited += e.inherited()
		if inherited > state.MaxInherited {
			return nil, nil, strictjson.Errors{{Pointer: e.pointer + "/paths", Message: fmt.Sprintf(
				"would make the document's paths inherit more than %d MiB; move large settings, such as error pages, from paths to their site", state.MaxInherited>>20)}}
		}
		for _, host := range e.in.Hosts {
			if other := f.byHost[host]; other != nil {
				e.bad(e.pointer, "%s is also a host of the site %s; list each host once", host, other.in.Hosts[0])
			}
			f.byHost[host] = e
		}
		stored = append(append(stored, e.givenID), frontendsOf(v, e.in.Hosts)...)
		f.entries = append(f.entries, e)
	}
	if opt.Related {
		f.v = Adopted(v, stored...)
	}
	f.noteRedirects()
	f.identify()
	if i := slices.IndexFunc(f.entries, func(e *entry) bool { return e.Frontend == nil }); i >= 0 && len(opt.Pools) > 0 {
		return nil, nil, &state.Refusal{Code: state.CodeForbidden, Op: -1, Message: fmt.Sprintf(
			"the token may change only backends and routes of %s, so it cannot add the site %s", strings.Join(opt.Pools, ", "), f.entries[i].in.Hosts[0])}
	}
	for _, e := range f.entries {
		e.View = f.v
		e.report(e.pointer, e.checkSources())
		f.resolvePools(e)
		e.adviseClientCA()
		e.expand()
		f.noteNeeds(e)
		f.noteUnadopted(v, e)
		f.Objects = append(f.Objects, e.objects...)
		errs = append(errs, e.errs...)
	}
	return f, errs, nil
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
		value := encode(frontendObject{Hosts: without(old.Hosts, f.moves[id])})
		ops = append(ops, state.Op{Verb: state.VerbPatch, Kind: state.KindFrontend, ID: id, IfMatch: old.ModifyIndex, Value: value})
	}
	return ops
}

// noteNeeds records the objects that a site uses although the document does not list them.
func (f *File) noteNeeds(e *entry) {
	for _, pool := range e.filled {
		f.filled[pool] = true
	}
	f.needed["listener/http-80"], f.needed["listener/http-80-sites"] = true, true
	if !e.https {
		return
	}
	f.needed["listener/https-443"], f.needed["listener/https-443-sites"], f.needed["certificate/"+e.ID] = true, true, true
	usual, _ := defaultIssuer(f.v, e.in.Hosts) // Settle reports the error if it matters
	issuers := []string{usual}
	if c, ok := f.v.Certificate(e.ID); ok {
		issuers = c.Issuers
	}
	for _, id := range append([]string{e.in.Issuer}, issuers...) {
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
	run := func(e *entry, plan func() error) {
		e.View, e.listed, e.in.AgreeTOS, e.in.Email = next, listed, f.opt.AgreeTOS, f.opt.Email
		if e.report(e.pointer, plan()); len(e.errs) == 0 && len(e.Ops) > 0 {
			next, _ = e.try() // the caller's trial run reports a refusal
		}
		for _, op := range e.Ops {
			if op.Pointer = e.pointer; op.IfMatch > f.v.Index { // an earlier operation has written the object
				op.IfMatch = 0
			}
			ops = append(ops, op)
		}
		errs = append(errs, e.errs...)
	}
	for old := range f.v.Frontends() {
		if next.Get(state.KindFrontend, old.ID) == nil && Is(f.v, old) {
			e := &entry{Plan: Plan{ID: old.ID, Frontend: old, Removed: old.Hosts}, pointer: "/sites"}
			run(e, func() error { return e.remove(f.v) })
		}
	}
	wildcards := func(e *entry) int { return strings.Count(strings.Join(e.in.Hosts, ""), "*") }
	slices.SortStableFunc(f.entries, func(a, b *entry) int { return wildcards(b) - wildcards(a) }) // others can share their certificates
	for _, e := range f.entries {
		run(e, func() error {
			if e.Frontend != nil {
				e.removeRoutes(append(pathsOf(f.v, e.ID), e.ID))
			}
			e.followHosts()
			if err := cmp.Or(e.checkOtherRoutes(), e.checkProtectedPaths()); err != nil {
				return err
			}
			return e.planEntrance(e.https, e.Frontend != nil && UsesHTTPS(f.v, e.Frontend))
		})
	}
	return ops, next, slices.Compact(errs)
}
