package httpapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

const (
	paramDryRun = "dry_run"
	paramPrune  = "prune"
)

// applyDocument does POST /apply: it makes the configuration what the document says, in one change.
func applyDocument(c *call) (answer, error) {
	dry, err := c.params.flag(paramDryRun)
	if err != nil {
		return answer{}, err
	}
	prune, err := c.params.flag(paramPrune)
	if err != nil {
		return answer{}, err
	}
	within, err := c.confirmWithin()
	if err != nil {
		return answer{}, err
	}
	c.readBy(time.Now().Add(api.RestoreTime(int(max(c.r.ContentLength, 0)))))
	body, err := c.readBodyOf(api.MaxApply)
	if err != nil {
		return answer{}, err
	}
	if len(body) > api.MaxBody {
		if err := c.waitLarge(); err != nil {
			return answer{}, err
		}
		defer func() { <-c.s.largeBody }()
	}
	if err := c.s.cfg.Room(len(body)); err != nil {
		return answer{}, err
	}
	progress := c.progress(len(body))
	var in api.ApplyInput
	if _, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil {
		return answer{}, err
	}
	v := c.latest()
	d := desired{c: c, v: v, progress: progress, wanted: map[string]bool{}, pools: map[string]bool{}, specs: map[string]*state.PoolSpec{}, kept: []string{}}
	wanted := sections(in)
	for _, res := range wanted {
		if err := d.want(res); err != nil {
			return answer{}, err
		}
	}
	if len(d.errs) > 0 {
		return answer{}, d.errs
	}
	if err := c.checkExpressions(d.ops, d.value); err != nil {
		return answer{}, err
	}
	listed := len(d.ops)
	if prune {
		for _, res := range slices.Backward(wanted) {
			d.prune(res)
		}
	}
	out := api.ApplyResult{DryRun: dry, Index: v.Index, Kept: d.kept}
	d.refs, d.confirmWithin = append(d.refs, refsOf(d.ops[listed:])...), within
	return d.carryOut(out)
}

// maxPlanned is up to how many operations are tried on a copy first, which keeps refusals out of the log and doubles the work.
const maxPlanned = 10_000

// carryOut makes the change, or says what it would be.
func (d *desired) carryOut(out api.ApplyResult) (_ answer, err error) {
	c, v := d.c, d.v
	var changes []state.ObjectChange
	if len(d.ops) == 0 {
		c.advise(v, v, d.refs)
		if ch, ok := c.doneBefore(v); ok && !out.DryRun { // by this very request, which is here again
			out.Applied, out.Index, changes, out.ConfirmBy = true, ch.Index, ch.Names().Objects, c.confirmBy(ch.Index)
		}
		return answer{body: withChanges(out, changes), view: v}, nil
	}
	if err := c.checkOps(d.ops, d.value); err != nil {
		return answer{}, err
	}
	c.adviseMasks(d.ops)
	planned := out.DryRun || len(d.ops) <= maxPlanned || d.confirmWithin > 0 || slices.ContainsFunc(d.ops, fallsBack)
	if planned {
		if changes, err = d.plan(); err != nil || out.DryRun {
			return answer{body: withChanges(out, changes), view: v}, err
		}
	}
	d.progress("replicating the change of %d objects", len(d.ops))
	res, err := c.submit(&d.batch, "apply")
	if err != nil {
		return answer{}, err
	}
	if now := c.s.cfg.Store.View(); !planned {
		c.advise(v, now, d.refs)
		changes = changesOf(now, res)
	}
	out.Applied, out.Index, out.ConfirmBy = true, res.Index, c.confirmBy(res.Index)
	return answer{body: withChanges(out, changes)}, nil
}

// plan is what Apply says on a copy; nothing of it is kept.
func (d *desired) plan() ([]state.ObjectChange, error) {
	c, v := d.c, d.v
	d.progress("planning the change of %d objects", len(d.ops))
	next, res := state.Apply(v, v.Index+1, v.Term, state.Command{
		Type: state.TypeTxn, At: c.now(), Ops: d.ops, ConfirmWithin: state.Duration(d.confirmWithin), Scope: c.who.pools, Undelete: true, Protocol: state.CommandProtocol,
	})
	if res.Refusal != nil {
		return nil, d.explain(res.Refusal)
	}
	if err := fallbackErrors(next, d.ops, d.value); err != nil {
		return nil, err
	}
	c.advise(v, next, d.refs)
	return changesOf(next, res), nil
}

// progressStep is after how many objects a client hears how far they are checked.
const progressStep = 10_000

// progress returns what tells the client how far its document has come, if that is large and the client wants to know.
func (c *call) progress(size int) func(format string, args ...any) {
	wanted := size > api.MaxBody && c.r.ProtoAtLeast(1, 1) && strings.Contains(c.r.Header.Get("Prefer"), api.PreferProgress)
	return func(format string, args ...any) {
		if wanted {
			c.w.Header().Set(api.HeaderProgress, fmt.Sprintf(format, args...))
			c.w.WriteHeader(http.StatusProcessing)
			c.w.Header().Del(api.HeaderProgress)
		}
	}
}

// waitLarge waits until no other large body is being worked on, and takes its place: what is made of one takes many times
// its size.
func (c *call) waitLarge() error {
	t := time.NewTimer(c.s.cfg.WriteTimeout)
	defer t.Stop()
	select {
	case c.s.largeBody <- struct{}{}:
		return nil
	case <-c.r.Context().Done():
		return c.r.Context().Err()
	case <-t.C:
		return &failure{status: http.StatusServiceUnavailable, code: api.CodeBusy, detail: "another large configuration is being applied on this node; nothing was changed, try again"}
	}
}

// changesOf lists what a command has changed; only the names if that is too large to show.
func changesOf(v *state.View, res state.Result) (out []state.ObjectChange) {
	if ch, ok := v.Change(res.Index); ok && !ch.Truncated {
		return ch.Names().Objects
	}
	for _, op := range res.Ops {
		if op.Effect != state.EffectUnchanged && (op.Kind != state.KindPool || op.Effect != state.EffectCreated) {
			out = append(out, state.ObjectChange{Kind: op.Kind, ID: op.ID, Effect: op.Effect})
		}
	}
	for p := range v.Pools() { // some come without an operation
		if p.CreateIndex == res.Index {
			out = append(out, state.ObjectChange{Kind: state.KindPool, ID: p.ID, Effect: state.EffectCreated})
		}
	}
	kinds := state.Kinds()
	slices.SortFunc(out, func(a, b state.ObjectChange) int {
		return cmp.Or(slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind), strings.Compare(a.ID, b.ID))
	})
	return out
}

// desired makes the operations between what is and what a document wants.
type desired struct {
	batch
	c      *call
	v      *state.View
	errs   strictjson.Errors
	wanted map[string]bool            // kind/id
	refs   []ref                      // of the wanted objects
	pools  map[string]bool            // that wanted backends and routes name
	specs  map[string]*state.PoolSpec // of the wanted pools
	kept   []string

	progress func(format string, args ...any)
}

// finds says that a backend comes from the DNS, now and with the document.
func (d *desired) finds(b *state.Backend) bool {
	if p := d.specs[b.Pool]; p != nil {
		return p.Finds(b)
	}
	return found(d.v, b)
}

// section is what a document says of one kind.
type section struct {
	resource
	objects []json.RawMessage
}

// sections lists what a document has, what is named before what names it. The part about a kind is the field of
// api.ApplyInput that is called as the kind's path.
func sections(in api.ApplyInput) []section {
	fields := reflect.ValueOf(in)
	said := map[string]section{}
	for i := range fields.NumField() {
		name, _, _ := strings.Cut(fields.Type().Field(i).Tag.Get("json"), ",")
		switch part := fields.Field(i).Interface().(type) {
		case []json.RawMessage:
			if part != nil {
				said["/"+name] = section{objects: part}
			}
		case json.RawMessage:
			if part != nil {
				said["/"+name] = section{objects: []json.RawMessage{part}}
			}
		}
	}
	var out []section
	for _, k := range state.KindsInWriteOrder() {
		res := configured(k)
		if s, ok := said[res.path]; ok && res.config {
			out = append(out, section{res, s.objects})
		}
	}
	return out
}

// minObjectSize is the size in bytes that an object counts as at least when the node checks its free memory.
const minObjectSize = 48

// want adds the objects of one kind. Their mistakes go to d.errs; the error means that there is not enough memory for them.
func (d *desired) want(s section) error {
	for i, raw := range s.objects {
		if len(d.errs) > strictjson.MaxErrors {
			break
		}
		if i == progressStep { // so the document is not invalid throughout, and all of it may have to be kept
			if err := d.c.s.cfg.Room(len(s.objects) * minObjectSize); err != nil {
				return fmt.Errorf("each of the %d %s counts as at least %d bytes: %w", len(s.objects), s.path[1:], minObjectSize, err)
			}
		}
		if len(d.ops) == cap(d.ops) { // not for all objects at once: most of them may be invalid
			d.grow(min(len(s.objects)-i, max(i, 1000)))
		}
		if i > 0 && i%progressStep == 0 {
			d.progress("checked %d of %d %s", i, len(s.objects), s.path[1:])
		}
		at := fmt.Sprintf("%s/%d", s.path, i)
		if s.only != "" {
			at = s.path
		}
		bad := func(pointer, message string) {
			d.errs = append(d.errs, strictjson.Error{Pointer: at + pointer, Message: message})
		}
		read := s.decodeWhole(raw)
		id := cmp.Or(s.only, read.spec.ObjectID())
		o, errs := read.whole(id)
		if len(errs) == 0 {
			o.value, errs = d.c.sealed(d.v, s.kind, id, o.value)
		}
		for _, e := range errs {
			bad(e.Pointer, e.Message)
		}
		name := string(s.kind) + "/" + id
		if d.wanted[name] {
			bad("/id", fmt.Sprintf("%q is there twice", id))
			continue
		}
		d.wanted[name] = true
		d.refs = append(d.refs, ref{s.kind, id})
		if len(errs) == 0 {
			d.change(s.resource, id, o, at)
		}
	}
	return nil
}

// change adds an operation if an object is not already as it is wanted.
func (d *desired) change(res resource, id string, o checked, at string) {
	old := d.v.Get(res.kind, id)
	spec, errs := o.spec, []state.FieldError(nil)
	if old != nil {
		spec, errs = state.DecodeSpec(res.kind, o.value, old)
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
	op := state.Op{Verb: state.VerbCreate, Kind: res.kind, ID: id, Value: o.value}
	if old == nil && res.only != "" { // which is there with its defaults before it is first written
		if was, bad := state.DecodeSpec(res.kind, json.RawMessage(`{}`), nil); len(bad) == 0 && reflect.DeepEqual(was, spec) {
			return
		}
	}
	if old != nil {
		op.Verb, op.IfMatch = state.VerbPut, old.Stamps().ModifyIndex
		if len(errs) > 0 || reflect.DeepEqual(old.Spec(), spec) && !state.Undeletes(op, old) && !d.c.who.guesses(op, old) {
			return
		}
	}
	d.push(op, at, at, o.lists)
}

// prune adds the removal of what a list of the document does not name.
func (d *desired) prune(s section) {
	if s.only != "" {
		return
	}
	for o := range d.v.All(s.kind) {
		ref := string(s.kind) + "/" + o.ObjectID()
		if d.wanted[ref] || s.holds != nil && !s.holds(o) {
			continue
		}
		switch o := o.(type) {
		case *state.Backend:
			if o.AdminState == state.AdminDecommissioned || d.finds(o) {
				continue
			}
		case *state.Pool:
			if d.pools[o.ID] { // it would come back at once, with default settings
				continue
			}
			if d.hasUnlisted(o.ID) {
				d.kept = append(d.kept, ref)
				continue
			}
		}
		d.push(state.Op{Verb: state.VerbDelete, Kind: s.kind, ID: o.ObjectID(), IfMatch: o.Stamps().ModifyIndex}, "", "", nil)
	}
}

// hasUnlisted says that backends which the document does not list are in a pool: they drain, or stay.
func (d *desired) hasUnlisted(pool string) bool {
	for b := range d.v.PoolBackends(pool) {
		if !d.wanted[string(state.KindBackend)+"/"+b.ID] && !found(d.v, b) {
			return true
		}
	}
	return false
}
