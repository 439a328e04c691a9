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
		d.want(res)
	}
	if len(d.errs) > 0 {
		return answer{}, d.errs
	}
	listed := len(d.ops)
	if prune {
		for _, res := range slices.Backward(wanted) {
			d.prune(res)
		}
	}
	out := api.ApplyResult{DryRun: dry, Index: v.Index, Kept: d.kept}
	var changes []state.ObjectChange
	if len(d.ops) == 0 {
		c.advise(v, v, d.refs)
		if ch, ok := c.doneBefore(v); ok && !dry { // by this very request, which is here again
			out.Applied, out.Index, changes, out.ConfirmBy = true, ch.Index, ch.Objects, c.confirmBy(ch.Index)
		}
		return answer{body: withChanges(out, changes), view: v}, nil
	}
	d.confirmWithin = within
	progress("planning the change of %d objects", len(d.ops))
	// What would happen is what Apply says on a copy; nothing of it is kept.
	next, res := state.Apply(v, v.Index+1, v.Term, state.Command{
		Type: state.TypeTxn, At: c.now(), Ops: d.ops, ConfirmWithin: state.Duration(within), Scope: c.who.pools, Undelete: true, Protocol: state.CommandProtocol,
	})
	if res.Refusal != nil {
		return answer{}, d.explain(res.Refusal)
	}
	if ch, ok := next.Change(v.Index + 1); ok && !ch.Truncated {
		changes = ch.Objects
	} else if ok {
		changes = changedNames(v, next)
	}
	if err := fallbackErrors(next, d.ops, d.value); err != nil {
		return answer{}, err
	}
	c.adviseMasks(d.ops)
	c.advise(v, next, append(d.refs, refsOf(d.ops[listed:])...))
	if dry {
		return answer{body: withChanges(out, changes), view: v}, nil
	}
	progress("replicating the change of %d objects", len(d.ops))
	if res, err = c.submit(&d.batch, "apply"); err != nil {
		return answer{}, err
	}
	out.Applied, out.Index, out.ConfirmBy = true, res.Index, c.confirmBy(res.Index)
	return answer{body: withChanges(out, changes)}, nil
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

// changedNames lists what is different in the next view, without what the objects were and are: for changes that are too
// large to show.
func changedNames(v, next *state.View) (out []state.ObjectChange) {
	for _, k := range state.Kinds() {
		for _, id := range next.Changed(v, k) {
			o := state.ObjectChange{Kind: k, ID: id, Effect: state.EffectUpdated}
			switch {
			case v.Get(k, id) == nil:
				o.Effect = state.EffectCreated
			case next.Get(k, id) == nil:
				o.Effect = state.EffectDeleted
			}
			out = append(out, o)
		}
	}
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
	for _, k := range state.KindsByDependency() {
		res := configured(k)
		if s, ok := said[res.path]; ok && res.config {
			out = append(out, section{res, s.objects})
		}
	}
	return out
}

// want adds the objects of one kind.
func (d *desired) want(s section) {
	for i, raw := range s.objects {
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
		var named struct {
			ID string `json:"id"`
		}
		_ = json.Unmarshal(raw, &named) // what is wrong with it whole says
		id := cmp.Or(s.only, named.ID)
		o, errs := s.whole(raw, id)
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
		if len(errs) > 0 || reflect.DeepEqual(old.Spec(), spec) && !state.Undeletes(op, old) {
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
