package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/gorilla/mux"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

const (
	paramBefore = "before"
	paramKind   = "kind"
	paramID     = "id"
	paramFrom   = "from"
	paramTo     = "to"

	defaultHistory = 100  // entries of one answer
	maxHistory     = 1000 // there are never more
)

// listHistory does GET /history: the newest changes first.
func listHistory(c *call) (answer, error) {
	if err := oneOf(c.params, paramKind, state.Kinds()...); err != nil {
		return answer{}, err
	}
	limit, limited, err := c.params.number(paramLimit, 1, maxHistory)
	if err != nil {
		return answer{}, err
	}
	if !limited {
		limit = defaultHistory
	}
	before, _, err := c.params.number(paramBefore, 1, 1<<63-1)
	if err != nil {
		return answer{}, err
	}
	v := c.s.cfg.Store.View()
	kind, id := c.params.get(paramKind), c.params.get(paramID)
	var out []*state.Change
	header := http.Header{}
	for ch := range v.ChangesBefore(before) {
		touches := kind == "" && id == "" || slices.ContainsFunc(ch.Objects, func(o state.ObjectChange) bool {
			return (kind == "" || string(o.Kind) == kind) && (id == "" || o.ID == id)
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
		out = append(out, c.who.visible(ch.Brief()))
	}
	return answer{body: listOf(out, streamedChange), view: v, header: header}, nil
}

// getChange does GET /history/{index}.
func getChange(c *call) (answer, error) {
	v := c.s.cfg.Store.View()
	ch, err := c.change(v)
	if err != nil {
		return answer{}, err
	}
	return answer{body: streamedChange(c.who.visible(ch)), view: v}, nil
}

// change is the entry of the history that the path names.
func (c *call) change(v *state.View) (*state.Change, error) {
	text := mux.Vars(c.r)["index"]
	index, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return nil, &failure{status: http.StatusNotFound, code: api.CodeNotFound, detail: fmt.Sprintf("there is no change %q: an index is a number", text)}
	}
	ch, ok := v.Change(index)
	switch {
	case ok:
		return ch, nil
	case index <= v.HistoryBase():
		return nil, compacted(v, index)
	}
	return nil, &failure{status: http.StatusNotFound, code: api.CodeNotFound, detail: fmt.Sprintf("log entry %d changed nothing that an operator sets, or does not exist", index)}
}

func compacted(v *state.View, index uint64) error {
	return &failure{status: http.StatusGone, code: api.CodeCompacted, detail: fmt.Sprintf("the history begins after index %d; %d is not kept any more", v.HistoryBase(), index)}
}

func tooLargeChange(index uint64) error {
	return &failure{status: http.StatusGone, code: api.CodeCompacted, detail: fmt.Sprintf("change %d was too large to be kept whole", index)}
}

// diffHistory does GET /history/diff.
func diffHistory(c *call) (answer, error) {
	v := c.s.cfg.Store.View()
	from, ok, err := c.params.number(paramFrom, 0, 1<<63-1)
	if err == nil && !ok {
		err = badParam(paramFrom, "must be given: the index to compare from")
	}
	if err != nil {
		return answer{}, err
	}
	to, ok, err := c.params.number(paramTo, from, v.Index)
	if err != nil {
		return answer{}, err
	}
	if !ok {
		to = v.Index
	}
	if from > to {
		return answer{}, badParam(paramFrom, "must be at most %d, got %d", to, from)
	}
	if from < v.HistoryBase() {
		return answer{}, compacted(v, from)
	}
	objects, truncated := state.Compose(func(yield func(*state.Change) bool) {
		for ch := range v.ChangesAfter(from) {
			if ch.Index > to || !yield(ch) {
				return
			}
		}
	})
	if truncated != nil {
		return answer{}, tooLargeChange(truncated.Index)
	}
	return answer{body: withChanges(api.Diff{From: from, To: to}, c.who.visibleObjects(objects)), view: v}, nil
}

// visible returns a change as the principal may see it.
func (p principal) visible(ch *state.Change) *state.Change {
	shown := *ch
	shown.Objects = p.visibleObjects(ch.Objects)
	return &shown
}

// visibleObjects keeps only the kind, id and effect of the objects that the principal may not read.
func (p principal) visibleObjects(objects []state.ObjectChange) []state.ObjectChange {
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

func changeAnswer(ch *state.Change) api.Change { return changeWith(ch, len(ch.Objects)) }

func streamedChange(ch *state.Change) any { return withChanges(changeWith(ch, summarized), ch.Objects) }

// changeWith is a change with no more than so many of its objects.
func changeWith(ch *state.Change, limit int) api.Change {
	objects := objectChanges(ch.Objects[:min(len(ch.Objects), limit)])
	_, why := ch.Cause()
	return api.Change{
		Index: ch.Index, Time: ch.At.UTC(), Actor: ch.Actor, RequestID: ch.RequestID, Summary: summaryOf(ch, objects), Note: why,
		Truncated: ch.Truncated, Objects: objects,
	}
}

// partOf is what a change is part of.
func partOf(ch *state.Change) string {
	part, _ := ch.Cause()
	return part
}

// rollback does POST /history/{index}/rollback: a new change that restores what was before that one.
func rollback(c *call) (answer, error) {
	force, err := c.params.flag(paramForce)
	if err != nil {
		return answer{}, err
	}
	if err := c.noBody(); err != nil {
		return answer{}, err
	}
	var v *state.View
	var ch *state.Change
	c.look(func(now *state.View) bool {
		v = now
		ch, err = c.change(v)
		return err == nil
	})
	if err != nil {
		return answer{}, err
	}
	if c.who.role != state.RoleAdmin && slices.ContainsFunc(ch.Objects, func(o state.ObjectChange) bool { return o.Kind == state.KindToken }) {
		return answer{}, forbidden(fmt.Sprintf("this needs the role %s, since the change is one of tokens; %s has the role %s", state.RoleAdmin, c.actor(), c.who.role))
	}
	note := fmt.Sprintf("rollback of %d", ch.Index)
	if res, ok := c.done(v, note); ok { // the objects have changed since, but by this very request
		c.adviseOwnExposure(v, v)
		return answer{body: api.RollbackResult{Index: res.Index, Ops: opsAnswer(res.Ops), Kept: []string{}}}, nil
	}
	if ch.Truncated {
		return answer{}, tooLargeChange(ch.Index)
	}
	u := state.Undo(v, ch, force)
	if len(u.Changed) > 0 {
		return answer{}, changedSince(ch.Index, u.Changed)
	}
	out := api.RollbackResult{Ops: []api.OpResult{}, Kept: list(u.Kept)}
	var b batch
	for _, op := range u.Ops {
		b.push(op, "", "", nil)
	}
	if _, waits := v.Pending(ch.Index); waits { // there is nothing left to undo later
		b.settle = &state.Confirmation{Index: ch.Index}
	}
	if len(b.ops) > 0 {
		res, err := c.propose(&b, note)
		if !force && (isRefused(err, state.CodeMismatch) || isRefused(err, state.CodeExists) || isRefused(err, state.CodeNotFound)) {
			return answer{}, changedSince(ch.Index, nil)
		}
		if err != nil {
			return answer{}, err
		}
		out.Index, out.Ops = res.Index, opsAnswer(res.Ops)
	}
	return answer{body: out}, nil
}

// done finds what came of this request if it was made before.
func (c *call) done(v *state.View, part string) (state.Result, bool) {
	res, ok := v.ResultOf(c.requestID())
	if !ok || res.Refusal != nil {
		return res, false
	}
	ch, ok := v.Change(res.Index)
	return res, ok && partOf(ch) == part && ch.RequestID == c.requestID()
}

func changedSince(index uint64, refs []string) error {
	return &failure{
		status: http.StatusConflict, code: api.CodeChanged, refs: refs,
		detail: fmt.Sprintf("what change %d changed has been changed again since; with ?force=true that is overwritten", index),
	}
}
