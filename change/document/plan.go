package document

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Caller holds the options of a request, and the steps of planning that depend on the node or on who is asking.
type Caller struct {
	DryRun, Prune bool
	Pools         []string // the pools that the caller is restricted to, if any
	SiteToken     string   // see state.Command
	Warnings      *change.Warnings
	Progress      func(format string, args ...any)
	Now           func() time.Time
	Room          func(bytes int) error // returns an error if the node lacks the memory for that much input

	// OmitsCookieCheck means that the caller's exports lack the cookie check, so a listed pool without the key keeps it.
	OmitsCookieCheck bool

	SealSecrets  func(v *state.View, k state.Kind, id string, value json.RawMessage) (json.RawMessage, strictjson.Errors)
	SealKey      func(id string, in *state.CertificateSpec, doc map[string]json.RawMessage, old state.Object) error
	ProbesSecret func(op state.Op, old state.Object) bool // reports whether skipping op would confirm a guessed secret

	SiteOptions     func(force bool) (site.Options, error)
	AddSiteOps      func(b *Batch, v *state.View, ops []site.Op) error
	AdvisePlainHTTP func(v *state.View, old, f *state.Frontend)
}

// Plan computes the operations that make the configuration in v match the JSON document in body.
func Plan(c *Caller, v *state.View, body []byte) (_ *Planner, err error) {
	var in api.ApplyInput
	d := newPlanner(c, v, c.Progress)
	if doc, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil && (doc == nil || !errors.As(err, &d.errs)) { // go on to find all errors
		return nil, err
	}
	if err := c.checkSender(in); err != nil {
		return nil, err
	}
	d.secrets.given = in.Secrets
	if err := d.addUploadedCertificates(in.UploadedCertificates); err != nil { // add the certificates first, because pools may refer to them
		return nil, err
	}
	var opt site.Options
	if in.Sites != nil {
		if opt, err = c.SiteOptions(c.Prune); err != nil {
			return nil, err
		}
		opt.AgreeTOS, opt.Email = in.AgreeTOS || c.DryRun, in.Email // a dry run does not contact the CA
		opt.Pools = c.Pools
	}
	wanted, err := d.addSections(in, opt)
	if err != nil {
		return nil, err
	}
	if len(d.errs) > 0 {
		return nil, d.errs
	}
	if d.MissingSecrets, err = d.checkSecrets(); err != nil {
		return nil, err
	}
	listed := len(d.Ops)
	for _, s := range slices.Backward(wanted) {
		d.prune(s, c.Prune && s.objects != nil)
	}
	listed = d.addHeld(listed)
	if err := d.settleSites(); err != nil {
		return nil, err
	}
	d.Refs = append(d.Refs, change.RefsOf(d.Ops[listed:])...)
	return d, nil
}

// progressStep is the number of objects that are validated between two progress messages.
const progressStep = 10_000

// Planner computes the operations that turn the current configuration into the one in a document.
type Planner struct {
	Batch
	c      *Caller // nil if the document is only being validated
	v      *state.View
	errs   strictjson.Errors
	wanted map[string]bool            // the document's objects, keyed by kind/id
	Refs   []change.Ref               // the document's objects, in order
	pools  map[string]bool            // the pools that the document's objects refer to
	specs  map[string]*state.PoolSpec // the document's pools, by ID
	Kept   []string

	deployed  map[string]*deployedPool
	postponed []listedBackend
	held      []heldRoute
	sites     *site.File // nil if the document has no sites section
	hosts     *site.File // resolves the hosts that name pools; never nil

	UnlistedSites []string // the main hosts of the sites that stay although the document's sites omit them

	MissingSecrets     []string // the names of the secrets that the document can be applied without
	secrets            secretSupply
	absentCertificates []string // uploaded certificates that are listed, but whose secrets are missing

	progress func(format string, args ...any)
}

func newPlanner(c *Caller, v *state.View, progress func(string, ...any)) *Planner {
	return &Planner{
		c: c, v: v, progress: progress, deployed: deployedPools(v),
		wanted: map[string]bool{}, pools: map[string]bool{}, specs: map[string]*state.PoolSpec{}, Kept: []string{},
	}
}

func (d *Planner) names() naming.Names { return naming.Names{d.v} }

// section holds a document's objects of one kind.
type section struct {
	Resource
	objects []json.RawMessage // nil if the document omits the section
	derived []site.Object     // the objects that the document's sites stand for
}

// addSections adds the operations for all objects of a document, and returns its sections.
func (d *Planner) addSections(in api.ApplyInput, opt site.Options) ([]section, error) {
	all := sections(in)
	opt.ListsPool = listsPool(in)
	if err := d.addSites(in, opt, all); err != nil {
		return nil, err
	}
	for _, s := range all {
		if err := d.addSection(s); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// sections returns a document's sections in dependency order, with referenced kinds first. The JSON name of each
// api.ApplyInput field matches the URL path of its kind.
func sections(in api.ApplyInput) []section {
	fields := reflect.ValueOf(in)
	byPath := map[string]section{}
	for i := range fields.NumField() {
		name, _, _ := strings.Cut(fields.Type().Field(i).Tag.Get("json"), ",")
		switch part := fields.Field(i).Interface().(type) {
		case []json.RawMessage:
			if part != nil {
				byPath["/"+name] = section{objects: part}
			}
		case json.RawMessage:
			if part != nil {
				byPath["/"+name] = section{objects: []json.RawMessage{part}}
			}
		}
	}
	var out []section
	for _, k := range state.KindsInWriteOrder() {
		res := ConfigResource(k)
		if k == state.KindIssuer { // an issuer has a secret_set field only in exports
			res.ReadOnly = append(res.ReadOnly, "secret_set")
		}
		if res.Config {
			out = append(out, section{Resource: res, objects: byPath[res.Path].objects})
		}
	}
	return out
}

// minObjectSize is the smallest size, in bytes, that the node assumes for an object when it checks whether a document
// fits in memory.
const minObjectSize = 48

// addSection adds the operations for the objects of one kind. It collects validation errors in d.errs, and returns an
// error only if there is not enough memory.
func (d *Planner) addSection(s section) error {
	for i, raw := range s.objects {
		if len(d.errs) > strictjson.MaxErrors {
			break
		}
		if i == progressStep && d.c != nil { // the input has been mostly valid so far, so check that all of it fits in memory
			if err := d.c.Room(len(s.objects) * minObjectSize); err != nil {
				return fmt.Errorf("each of the %d %s needs at least %d bytes: %w", len(s.objects), s.Path[1:], minObjectSize, err)
			}
		}
		if len(d.Ops) == cap(d.Ops) { // grow the slice gradually, because most objects may turn out to be invalid
			d.grow(min(len(s.objects)-i, max(i, 1000)))
		}
		if i > 0 && i%progressStep == 0 {
			d.progress("checked %d of %d %s", i, len(s.objects), s.Path[1:])
		}
		at := fmt.Sprintf("%s/%d", s.Path, i)
		if s.SingletonID != "" {
			at = s.Path
		}
		if raw, ok := d.withPoolIDs(s.Kind, raw, at); ok {
			d.addObject(s.Resource, d.withCookieCheck(s.Kind, raw), at)
		}
	}
	d.addDerived(s)
	d.addPostponed(s.Resource)
	return nil
}

// withCookieCheck returns a listed object with the stored cookie check, if the caller cannot state that.
func (d *Planner) withCookieCheck(k state.Kind, raw json.RawMessage) json.RawMessage {
	if k != state.KindPool || d.c == nil || !d.c.OmitsCookieCheck {
		return raw
	}
	given := jsontree.Parse(raw)
	old, exists := d.v.Pool(given.Get("id").Text())
	if !exists || old.OverloadProtection != state.OverloadProtectionCookie {
		return raw
	}
	return given.WithDefault(jsontree.Of(old.OverloadProtection), "overload_protection").JSON()
}

// addObject validates one object and adds its operation. at is the object's JSON pointer.
func (d *Planner) addObject(s Resource, raw json.RawMessage, at string) {
	bad := func(pointer, message string) {
		d.errs = append(d.errs, strictjson.Error{Pointer: at + pointer, Message: message})
	}
	raw, complete := d.withSecrets(s.Kind, raw, at)
	read := s.DecodeWhole(raw)
	id := cmp.Or(s.SingletonID, read.Spec.ObjectID())
	o, errs := read.Validate(id)
	if len(errs) == 0 && complete && d.c != nil {
		o.Value, errs = d.c.SealSecrets(d.v, s.Kind, id, o.Value)
	}
	for _, e := range errs {
		bad(e.Pointer, e.Message)
	}
	name := string(s.Kind) + "/" + id
	if d.wanted[name] {
		bad("/id", fmt.Sprintf("%q is listed twice", id))
		return
	}
	d.wanted[name] = true
	guarded := s.Kind == state.KindRoute || s.Kind == state.KindFrontend || s.Kind == state.KindStream
	if guarded && !strings.HasPrefix(at, "/sites/") { // see adviseSiteGuards
		d.adviseGuards(fmt.Sprintf("%s %q", s.Kind, d.names().Of(s.Kind, id)), jsontree.Parse(raw))
	}
	d.Refs = append(d.Refs, change.Ref{Kind: s.Kind, ID: id})
	if len(errs) == 0 && complete && !d.postpone(o, at) {
		d.addChange(s, id, o, at)
	}
}

// addChange adds a create or put operation unless the stored object already matches o.
func (d *Planner) addChange(res Resource, id string, o Checked, at string) {
	old := d.v.Get(res.Kind, id)
	spec, errs := o.Spec, []state.FieldError(nil)
	if old != nil {
		spec, errs = state.DecodeSpec(res.Kind, o.Value, old)
	}
	for _, e := range errs {
		d.errs = append(d.errs, strictjson.Error{Pointer: at + e.Pointer, Message: e.Message})
	}
	if s, ok := spec.(interface{ Pools() []string }); ok {
		for _, id := range s.Pools() {
			d.pools[id] = true
		}
	}
	if p, ok := spec.(*state.PoolSpec); ok {
		d.pools[p.Fallback], d.specs[p.ID] = true, p
	}
	op := state.Op{Verb: state.VerbCreate, Kind: res.Kind, ID: id, Value: o.Value}
	if old == nil && res.SingletonID != "" { // a singleton exists with its defaults before it is first written
		if was, bad := state.DecodeSpec(res.Kind, json.RawMessage(`{}`), nil); len(bad) == 0 && reflect.DeepEqual(was, spec) {
			return
		}
	}
	if old != nil {
		op.Verb, op.IfMatch = state.VerbPut, state.MatchIndex(state.VerbPut, old)
		if len(errs) > 0 {
			return
		}
		if d.v.Restates(spec, old) && !state.Undeletes(op, old) && !d.c.ProbesSecret(op, old) {
			d.hold(op, o, at)
			return
		}
		if r, ok := spec.(*state.RouteSpec); ok && d.sites != nil && d.sites.OnlyAdopts(r) && !d.c.ProbesSecret(op, old) {
			d.held = append(d.held, heldRoute{op, r.Site, at, o.Lists})
			return
		}
	}
	d.Push(op, at, at, o.Lists)
}

// prune adds a delete operation for each stored object that the section does not list. Unless all is set, it
// deletes only what the document's sites replace.
func (d *Planner) prune(s section, all bool) {
	if s.SingletonID != "" || !all && d.sites == nil {
		return
	}
	for o := range d.v.All(s.Kind) {
		ref := string(s.Kind) + "/" + o.ObjectID()
		if d.wanted[ref] || d.sites != nil && !d.sites.Prunes(o, all) || d.v.Managed(o, d.specs) || s.InConfig != nil && !s.InConfig(o) {
			continue
		}
		if d.v.UsedBySource(o) {
			d.Kept = append(d.Kept, ref)
			continue
		}
		switch o := o.(type) {
		case *state.Backend:
			if o.AdminState == state.AdminDecommissioned || d.keepsDeployed(o) {
				continue
			}
		case *state.Pool:
			if d.pools[o.ID] { // keep a pool that is in use; it would only be recreated with default settings
				continue
			}
			if d.hasUnlisted(o.ID) {
				d.Kept = append(d.Kept, ref)
				continue
			}
		}
		d.Push(state.Op{Verb: state.VerbDelete, Kind: s.Kind, ID: o.ObjectID(), IfMatch: o.Stamps().ModifyIndex}, "", "", nil)
	}
}

// hasUnlisted reports whether a pool contains backends that the document does not list. It ignores discovered backends,
// which are deleted along with the pool.
func (d *Planner) hasUnlisted(pool string) bool {
	for b := range d.v.PoolBackends(pool) {
		if !d.wanted[string(state.KindBackend)+"/"+b.ID] && (b.Owner != nil || !d.v.Managed(b, nil)) {
			return true
		}
	}
	return false
}

// Findings holds the result of [Check].
type Findings struct {
	Errors   []api.FieldError
	Warnings []api.FieldError // the ineffective settings of the document's sites
}

// Check validates the body of POST /apply without a cluster, and returns the mistakes in its fields. It cannot
// find references to missing objects, or conflicts between objects.
func Check(body []byte) (Findings, error) {
	var in api.ApplyInput
	d := newPlanner(nil, state.NewView(), func(string, ...any) {})
	if _, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil && !errors.As(err, &d.errs) {
		return Findings{}, err
	}
	// Without the relation, paths are validated together with what they inherit.
	_, err := d.addSections(in, site.Options{Offline: true, HealthSite: true})
	if err != nil && !errors.As(err, &d.errs) {
		return Findings{}, err
	}
	found := Findings{Errors: fieldErrors(d.errs)}
	if d.sites != nil {
		found.Warnings = fieldErrors(d.sites.Ineffective())
	}
	return found, nil
}

func fieldErrors(errs strictjson.Errors) (out []api.FieldError) {
	for _, e := range errs.Truncated() {
		out = append(out, api.FieldError(e))
	}
	return out
}
