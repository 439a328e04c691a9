package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/gorilla/mux"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
)

const (
	paramBefore = "before"
	paramKind   = "kind"
	paramID     = "id"
	paramFrom   = "from"
	paramTo     = "to"

	defaultHistory = 100  // the default number of entries per response
	maxHistory     = 1000 // the history never holds more entries than this
)

// listHistory handles GET /history. It lists the newest changes first.
func listHistory(c *call) (response, error) {
	if err := oneOf(c.params, paramKind, state.AllKinds()...); err != nil {
		return response{}, err
	}
	limit, limited, err := c.params.number(paramLimit, 1, maxHistory)
	if err != nil {
		return response{}, err
	}
	if !limited {
		limit = defaultHistory
	}
	before, _, err := c.params.number(paramBefore, 1, 1<<63-1)
	if err != nil {
		return response{}, err
	}
	v := c.s.cfg.Store.View()
	kind, id := c.params.get(paramKind), c.params.get(paramID)
	named := site.Concerns(v, id)
	var out []*state.Change
	header := http.Header{}
	for ch := range v.ChangesBefore(before) {
		touches := kind == "" && id == "" || slices.ContainsFunc(ch.Objects, func(o state.ObjectChange) bool {
			return (kind == "" || string(o.Kind) == kind) && (id == "" || o.ID == id || named(o))
		})
		if !touches {
			continue
		}
		if uint64(len(out)) == limit {
			q := url.Values{}
			for k, val := range c.params {
				q[k] = val
			}
			for _, p := range readParams() {
				q.Del(p)
			}
			q.Set(paramBefore, strconv.FormatUint(out[len(out)-1].Index, 10))
			header.Set("Link", api.NextLink(c.r.URL.EscapedPath()+"?"+q.Encode()))
			break
		}
		out = append(out, c.caller.redactChange(ch.Brief()))
	}
	return response{body: listOf(out, c.streamedChange), view: v, header: header}, nil
}

// getChange handles GET /history/{index}.
func getChange(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	ch, err := c.change(v)
	if err != nil {
		return response{}, err
	}
	return response{body: c.streamedChange(c.caller.redactChange(ch)), view: v}, nil
}

// change returns the history entry for the index in the request path.
func (c *call) change(v *state.View) (*state.Change, error) {
	text := mux.Vars(c.r)["index"]
	index, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return nil, &failure{status: http.StatusNotFound, code: api.CodeNotFound, detail: fmt.Sprintf("there is no change %q: the index must be a number", text)}
	}
	ch, ok := v.Change(index)
	switch {
	case ok:
		return ch, nil
	case index <= v.HistoryBase():
		return nil, compacted(v, index)
	}
	return nil, &failure{status: http.StatusNotFound, code: api.CodeNotFound, detail: fmt.Sprintf("log entry %d does not exist or did not change the configuration", index)}
}

func compacted(v *state.View, index uint64) error {
	return &failure{status: http.StatusGone, code: api.CodeCompacted, detail: fmt.Sprintf("the history starts after index %d, so index %d is no longer available", v.HistoryBase(), index)}
}

func tooLargeChange(index uint64) error {
	return &failure{status: http.StatusGone, code: api.CodeCompacted, detail: fmt.Sprintf("change %d was too large to be stored in full", index)}
}

// diffHistory handles GET /history/diff.
func diffHistory(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	from, ok, err := c.params.number(paramFrom, 0, 1<<63-1)
	if err == nil && !ok {
		err = badParam(paramFrom, "is required: the log index to compare from")
	}
	if err != nil {
		return response{}, err
	}
	to, ok, err := c.params.number(paramTo, from, v.Index)
	if err != nil {
		return response{}, err
	}
	if !ok {
		to = v.Index
	}
	if from > to {
		return response{}, badParam(paramFrom, "must be at most %d, got %d", to, from)
	}
	if from < v.HistoryBase() {
		return response{}, compacted(v, from)
	}
	objects, truncated := state.Compose(func(yield func(*state.Change) bool) {
		for ch := range v.ChangesAfter(from) {
			if ch.Index > to || !yield(ch) {
				return
			}
		}
	})
	if truncated != nil {
		return response{}, tooLargeChange(truncated.Index)
	}
	return response{body: withChanges(api.Diff{From: from, To: to}, c.caller.redactObjects(objects), nil), view: v}, nil
}

// redactChange returns a copy of ch without the details that the principal may not read.
func (p principal) redactChange(ch *state.Change) *state.Change {
	shown := *ch
	shown.Objects = p.redactObjects(ch.Objects)
	return &shown
}

// redactObjects hides the details of objects that the principal may not read, leaving only their kind, ID and type of
// change.
func (p principal) redactObjects(objects []state.ObjectChange) []state.ObjectChange {
	hidden := slices.DeleteFunc(state.Kinds(), func(k state.Kind) bool { return p.has(resourceOf(k).read.role) })
	hides := func(o state.ObjectChange) bool { return slices.Contains(hidden, o.Kind) }
	if !slices.ContainsFunc(objects, hides) {
		return objects
	}
	shown := slices.Clone(objects)
	for i := range shown {
		if hides(shown[i]) {
			shown[i].Before, shown[i].After = nil, nil
		}
	}
	return shown
}

func changeResponse(ch *state.Change) api.Change { return changeWithObjects(ch, len(ch.Objects), nil) }

func (c *call) streamedChange(ch *state.Change) any {
	return withChanges(changeWithObjects(ch, maxSummaryObjects, c.names()), ch.Objects, nil)
}

// changeWithObjects converts ch to its API form, including at most limit objects.
func changeWithObjects(ch *state.Change, limit int, names naming.Names) api.Change {
	objects := objectChanges(ch.Objects[:min(len(ch.Objects), limit)])
	_, why := ch.Cause()
	out := api.Change{
		Index: ch.Index, Time: ch.At.UTC(), Actor: ch.Actor, RequestID: ch.RequestID, Summary: summarize(ch, nil), Note: why,
		Truncated: ch.Truncated, Objects: objects, Verdict: verdictResponse(ch.Judgment),
	}
	if named := summarize(ch, names); named != out.Summary {
		out.NamedSummary = named
	}
	return out
}

func isInherited(o state.ObjectChange) bool { return o.Inherited }

// inheritedResults returns a result for each route that has followed the operations of a command.
func inheritedResults(v *state.View, res state.Result) (out []state.OpResult) {
	ch, ok := v.Change(res.Index)
	if !ok {
		return nil
	}
	written := map[string]bool{}
	for _, op := range res.Ops {
		if op.Kind == state.KindRoute {
			written[op.ID] = true
		}
	}
	for _, o := range ch.Objects {
		if o.Inherited && !written[o.ID] {
			out = append(out, state.OpResult{Kind: o.Kind, ID: o.ID, Effect: o.Effect, ModifyIndex: res.Index})
		}
	}
	return out
}

// undoneOps returns the objects that a rollback has changed.
func undoneOps(v *state.View, res state.Result) []api.OpResult {
	return opsResponse(slices.Concat(res.Ops, inheritedResults(v, res)))
}

// changeContext returns the name of the action that produced ch, such as "apply" or "rollback of 7".
func changeContext(ch *state.Change) string {
	part, _ := ch.Cause()
	return part
}

// rollback handles POST /history/{index}/rollback. It commits a new change that undoes the given one.
func rollback(c *call) (response, error) {
	force, err := c.params.flag(paramForce)
	if err != nil {
		return response{}, err
	}
	if err := c.noBody(); err != nil {
		return response{}, err
	}
	var v *state.View
	var ch *state.Change
	c.lookUp(func(now *state.View) bool {
		v = now
		ch, err = c.change(v)
		return err == nil
	})
	if err == nil {
		ch, err = changeToUndo(v, ch)
	}
	if err != nil {
		return response{}, err
	}
	if c.caller.role != state.RoleAdmin && slices.ContainsFunc(ch.Objects, func(o state.ObjectChange) bool { return o.Kind == state.KindToken }) {
		return response{}, forbidden(fmt.Sprintf("rolling back a change to tokens requires the %s role, but %s has the %s role", state.RoleAdmin, c.actor(), c.caller.role))
	}
	note := fmt.Sprintf("rollback of %d", ch.Index)
	if res, ok := c.priorResult(v, note); ok { // this request is a retry; do not report a conflict with its own first attempt
		return response{body: api.RollbackResult{Index: res.Index, Ops: undoneOps(v, res), Kept: []string{}}}, c.check(c.newChange(change.Rollback, &document.Batch{}, v)) // repeat the warnings
	}
	if ch.Truncated {
		return response{}, tooLargeChange(ch.Index)
	}
	if err := checkReplacedAlive(v, ch); err != nil && !force {
		return response{}, err
	}
	u := state.Undo(v, ch, force)
	if len(u.Changed) > 0 {
		return response{}, changedSince(ch.Index, u.Changed)
	}
	out := api.RollbackResult{Ops: []api.OpResult{}, Kept: orEmptyList(u.Kept)}
	var b document.Batch
	for _, op := range u.Ops {
		b.Push(op, "", "", nil)
	}
	if _, waits := v.Pending(ch.Index); waits { // cancel the pending automatic rollback
		b.Confirm = &state.Confirmation{Index: ch.Index}
	}
	if len(b.Ops) > 0 {
		res, err := c.propose(change.Rollback, &b, note)
		if !force && (isRefused(err, state.CodeMismatch) || isRefused(err, state.CodeExists) || isRefused(err, state.CodeNotFound)) {
			return response{}, changedSince(ch.Index, nil)
		}
		if err != nil {
			return response{}, err
		}
		out.Index = res.Index
		out.Ops = undoneOps(c.s.cfg.Store.View(), res)
	}
	return response{body: out}, nil
}

// priorResult returns the result of an earlier, successful attempt of this request. The attempt must have performed the
// action named by part, such as "rollback of 7"; see changeContext.
func (c *call) priorResult(v *state.View, part string) (state.Result, bool) {
	res, ok := v.ResultOf(c.requestID())
	if !ok || res.Refusal != nil {
		return res, false
	}
	ch, ok := v.Change(res.Index)
	return res, ok && changeContext(ch) == part && ch.RequestID == c.requestID()
}

func changedSince(index uint64, refs []string) error {
	return &failure{
		status: http.StatusConflict, code: api.CodeChanged, refs: refs,
		detail: fmt.Sprintf("objects affected by change %d have been modified since; use ?force=true to overwrite them", index),
	}
}
