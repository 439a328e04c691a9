package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// create handles POST. If the body has no ID, it uses the ID of an identical object or generates one.
func (res resource) create(c *call) (response, error) {
	if _, err := c.precondition(nil); err != nil {
		return response{}, err
	}
	spec, doc, err := res.decode(c, "")
	if err != nil {
		return response{}, err
	}
	id := spec.ObjectID()
	if doc["id"] == nil {
		id = c.chooseID(spec)
	}
	return res.commit(c, state.Op{Verb: state.VerbCreate, ID: id}, doc)
}

// put handles PUT, which creates or replaces an object.
func (res resource) put(c *call) (response, error) {
	id, old, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	pre, err := c.precondition(old)
	if err != nil {
		return response{}, err
	}
	_, doc, err := res.decode(c, id)
	if err != nil {
		return response{}, err
	}
	op := state.Op{Verb: state.VerbPut, ID: id, IfMatch: pre.index}
	if pre.create {
		op.Verb = state.VerbCreate
	}
	a, err := res.commit(c, op, doc)
	if pre.create && (isRefused(err, state.CodeExists) || err == nil && a.status != http.StatusCreated) {
		return response{}, &failure{
			status: http.StatusPreconditionFailed, code: api.CodeMismatch,
			detail: fmt.Sprintf("%s %q already exists, but If-None-Match: * requires a new object", res.Kind, c.names().Of(res.Kind, id)),
		}
	}
	return a, err
}

// patch handles PATCH (RFC 7396). The merged object is validated when the command is applied, because only then is the
// current object known.
func (res resource) patch(c *call) (response, error) {
	id, old, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	pre, err := c.precondition(old)
	if err != nil {
		return response{}, err
	}
	body, err := c.readObjectBody(res.Kind)
	if err != nil {
		return response{}, err
	}
	spec := state.NewSpec(res.Kind)
	doc, err := document.DecodeSpec(body, spec, strictjson.Options{Null: true, ReadOnly: res.ReadOnly})
	if err != nil {
		return response{}, err
	}
	lists := document.ListsOf(spec)
	a, err := res.commitRaw(c, state.Op{Verb: state.VerbPatch, ID: id, IfMatch: pre.index}, doc)
	var refusal *state.Refusal
	if errors.As(err, &refusal) {
		fixed := *refusal
		fixed.Errors = lists.RemapErrors(spec, refusal.Errors)
		err = &fixed
	}
	return a, err
}

// remove handles DELETE. Without force, a backend is decommissioned and drains first.
func (res resource) remove(c *call) (response, error) {
	force, err := c.params.flag(paramForce)
	if err != nil {
		return response{}, err
	}
	id, old, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	pre, err := c.precondition(old)
	if err != nil {
		return response{}, err
	}
	if err := c.noBody(); err != nil {
		return response{}, err
	}
	op := state.Op{Verb: state.VerbDelete, Kind: res.Kind, ID: id, IfMatch: pre.index, Force: force}
	if err := cmp.Or(c.deleteValue(&op), c.sourceDeletion(&op)); err != nil {
		return response{}, err
	}
	r, err := c.do(op)
	if err != nil {
		return response{}, err
	}
	v := c.s.cfg.Store.View()
	// A decommissioned backend without in-flight requests may already have been removed.
	if b := v.Get(res.Kind, id); r.Effect != state.EffectDeleted && b != nil {
		a := c.object(v, b)
		a.status = http.StatusAccepted
		return a, nil
	}
	return response{status: http.StatusNoContent, view: v}, nil
}

// decode reads and validates a complete object, and reports all errors together. id is the ID in the path, or "".
func (res resource) decode(c *call, id string) (state.Spec, map[string]json.RawMessage, error) {
	body, err := c.readObjectBody(res.Kind)
	if err == nil && id != "" {
		body, err = c.keepNewerFields(c.latestView, res.Kind, id, body)
	}
	if err != nil {
		return nil, nil, err
	}
	spec := state.NewSpec(res.Kind)
	doc, err := document.DecodeSpec(body, spec, strictjson.Options{Ignored: res.ReadOnly})
	var errs strictjson.Errors
	if err != nil && !errors.As(err, &errs) {
		return nil, nil, err
	}
	if doc == nil {
		return nil, nil, err
	}
	idWrong := slices.ContainsFunc(errs, func(e strictjson.Error) bool { return e.Pointer == "/id" })
	switch {
	case id != "" && doc["id"] != nil && !idWrong && spec.ObjectID() != id:
		errs = append(errs, strictjson.Error{Pointer: "/id", Message: fmt.Sprintf("must be %q to match the path, or be omitted", id)})
	case id != "":
		spec.SetID(id)
		doc["id"] = document.Quote(id)
	case doc["id"] == nil && res.Kind != state.KindPool: // use a placeholder until chooseID runs; pools must be named explicitly
		spec.SetID("x")
	}
	lists := document.ListsOf(spec)
	spec.Normalize()
	errs = document.AddInvalid(errs, lists.RemapErrors(spec, spec.Validate()))
	if len(errs) > 0 {
		return nil, nil, errs
	}
	return spec, doc, nil
}

// commit submits an operation whose value is a complete object, and responds with the result.
func (res resource) commit(c *call, op state.Op, doc map[string]json.RawMessage) (response, error) {
	doc["id"] = document.Quote(op.ID)
	return res.commitRaw(c, op, doc)
}

func (res resource) commitRaw(c *call, op state.Op, doc map[string]json.RawMessage) (response, error) {
	value, err := json.Marshal(doc)
	if err != nil {
		return response{}, fmt.Errorf("encode %s %q: %w", res.Kind, op.ID, err)
	}
	if res.Config {
		var errs strictjson.Errors
		if value, errs = c.sealSecrets(c.s.cfg.Store.View(), res.Kind, op.ID, value); len(errs) > 0 {
			return response{}, errs
		}
	}
	op.Kind, op.Value = res.Kind, value
	r, err := c.do(op)
	if err != nil {
		return response{}, err
	}
	v := c.s.cfg.Store.View()
	o := v.Get(res.Kind, op.ID)
	if o == nil {
		return response{}, &failure{
			status: http.StatusNotFound, code: api.CodeNotFound,
			detail: fmt.Sprintf("the change to %s %q was applied at index %d, but the object has since been deleted", res.Kind, c.names().Of(res.Kind, op.ID), r.ModifyIndex),
		}
	}
	a, err := c.writeResult(v, o, r)
	if err != nil {
		return response{}, err
	}
	if r.Effect == state.EffectCreated && res.SingletonID == "" { // a singleton always exists, so it is never reported as created
		a.status = http.StatusCreated
		a.header.Set("Location", c.base()+res.Path+"/"+op.ID)
	}
	return a, nil
}

// writeResult responds with the object as it was right after this write, and the matching ETag. If another client has
// modified the object since, which is likely for a retry, the writable fields are taken from the history. An If-Match
// with this ETag therefore never overwrites changes that the client has not seen.
func (c *call) writeResult(v *state.View, o state.Object, r state.OpResult) (response, error) {
	a := c.object(v, o)
	if r.ModifyIndex == 0 || r.ModifyIndex == o.Stamps().ModifyIndex {
		return a, nil
	}
	left := objectAfterChange(v, r.ModifyIndex, o)
	if left == nil { // the history no longer has that version, so send the current one without an ETag
		a.header.Del("ETag")
		return a, nil
	}
	now, err := encode(a.body)
	if err != nil {
		return a, err
	}
	var doc map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(now, &doc), json.Unmarshal(left, &doc)); err != nil {
		return a, fmt.Errorf("decode the response: %w", err)
	}
	doc["modify_index"] = json.RawMessage(strconv.FormatUint(r.ModifyIndex, 10))
	a.body = doc
	a.header.Set("ETag", api.ETag(r.ModifyIndex))
	return a, nil
}

// objectAfterChange returns the API JSON of o as it was right after the change at index, or nil if the history does not
// have it.
func objectAfterChange(v *state.View, index uint64, o state.Object) json.RawMessage {
	ch, ok := v.Change(index)
	if !ok || ch.Truncated {
		return nil
	}
	for _, was := range ch.Objects {
		if was.Kind == o.Kind() && was.ID == o.ObjectID() {
			return wireForm(was.Kind, was.After)
		}
	}
	return nil
}

// do commits one operation and waits until this node has applied it.
func (c *call) do(op state.Op) (state.OpResult, error) {
	ops := []state.Op{op}
	done := c.rebase(ops)
	defer done()
	ch := c.newChange(change.Object, &document.Batch{Ops: ops, Value: []string{""}}, nil)
	if err := c.check(ch); err != nil {
		return state.OpResult{}, err
	}
	res, err := c.submit(ch, "")
	switch {
	case err != nil:
		return state.OpResult{}, fmt.Errorf("%s %s %q: %w", op.Verb, op.Kind, op.ID, err)
	case len(res.Ops) != 1:
		return state.OpResult{}, fmt.Errorf("%s %s %q: got %d results for one operation", op.Verb, op.Kind, op.ID, len(res.Ops))
	}
	return res.Ops[0], nil
}

func (c *call) requestID() string { return c.w.Header().Get(api.HeaderRequestID) }

// setAdmin returns the handler that enables or disables a backend.
func setAdmin(to state.AdminState) func(*call) (response, error) {
	return func(c *call) (response, error) {
		res := resourceOf(state.KindBackend)
		id, old, err := res.target(c)
		if err != nil {
			return response{}, err
		}
		if err := c.noBody(); err != nil {
			return response{}, err
		}
		op := state.Op{Verb: state.VerbPatch, ID: id}
		if len(c.r.Header.Values("If-Match")) > 0 {
			if op.IfMatch, err = matchIndex(c.r.Header.Get("If-Match"), old); err != nil {
				return response{}, err
			}
		}
		doc := map[string]json.RawMessage{"admin_state": document.Quote(string(to))}
		if patch, err := c.drainPatch(); err != nil {
			return response{}, err
		} else if patch != nil {
			doc["drain"] = patch
		}
		return res.commitRaw(c, op, doc)
	}
}
