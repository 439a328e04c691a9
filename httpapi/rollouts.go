package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

func rollouts() resource {
	return resource{
		Resource: document.ResourceOf(state.KindRollout), read: viewer(), write: scopedOperator(),
		filter: filterRollouts, filters: []string{paramPool},
		object:    func(_ *converter, o state.Object) any { return rolloutResponse(o.(*state.Rollout)) },
		fromSpec:  func(s state.Spec) any { return rolloutResponse(&state.Rollout{RolloutSpec: *s.(*state.RolloutSpec)}) },
		endpoints: rolloutEndpoints,
	}
}

func rolloutEndpoints(res resource) []endpoint {
	one := res.Path + "/{id}"
	return []endpoint{
		{method: http.MethodGet, path: res.Path, params: []string{paramMinIndex, paramLimit, paramAfter, paramPool}, handle: res.list},
		{method: http.MethodPost, path: res.Path, handle: startRollout},
		{method: http.MethodGet, path: one, params: []string{paramMinIndex}, handle: getRollout},
		{method: http.MethodDelete, path: one, handle: res.remove},
		{method: http.MethodPost, path: one + "/pause", handle: controlRollout(state.RolloutPaused, "paused")},
		{method: http.MethodPost, path: one + "/resume", handle: controlRollout(state.RolloutRunning, "resumed")},
		{method: http.MethodPost, path: one + "/promote", handle: controlRollout(state.RolloutPromoted, "promoted")},
		{method: http.MethodPost, path: one + "/abort", handle: controlRollout(state.RolloutAborted, "aborted")},
	}
}

func filterRollouts(v *state.View, p params) (iter.Seq[state.Object], error) {
	pool := p.get(paramPool)
	return slices.Values(slices.DeleteFunc(slices.Collect(v.All(state.KindRollout)), func(o state.Object) bool {
		return pool != "" && o.(*state.Rollout).Pool != pool
	})), nil
}

// startRollout handles POST /rollouts. If the request repeats a finished deployment, it returns that rollout with 200.
func startRollout(c *call) (response, error) {
	res := rollouts()
	if _, err := c.precondition(nil); err != nil {
		return response{}, err
	}
	body, err := c.readObjectBody(res.Kind)
	if err != nil {
		return response{}, err
	}
	spec := state.NewSpec(res.Kind).(*state.RolloutSpec)
	doc, err := document.DecodeSpec(body, spec, strictjson.Options{ReadOnly: append(res.ReadOnly, "state", "reason", "current_step", "recorded", "marks_sessions")})
	var errs strictjson.Errors
	if err != nil && !errors.As(err, &errs) || doc == nil {
		return response{}, err
	}
	if doc["id"] == nil {
		spec.ID = rolloutID(spec.Pool, c.requestID())
	}
	spec.Normalize()
	if errs = document.AddInvalid(errs, spec.Validate()); len(errs) > 0 {
		return response{}, errs
	}
	if c.supportsProtocol(6) {
		doc["recorded"] = json.RawMessage("true")
	}
	pool, exists := c.s.cfg.Store.View().Pool(spec.Pool)
	comparesSessions := exists && pool.Sticky.Cookie != "" && len(spec.Steps) > 0
	if comparesSessions && c.supportsProtocol(7) {
		doc["marks_sessions"] = json.RawMessage("true")
	}
	a, err := res.commit(c, state.Op{Verb: state.VerbCreate, ID: spec.ID}, doc)
	if refusal, ok := errors.AsType[*state.Refusal](err); ok && (refusal.Code == state.CodeInvalid || refusal.Code == state.CodeExists) {
		v := c.latestView()
		if r, ok := c.readable(v).Deployed(spec); ok && c.caller.owns(r) {
			return c.object(v, r), nil
		}
	}
	return a, err
}

// rolloutID returns an ID such as web-71f881. A retry has the same request ID, and therefore gets the same ID.
func rolloutID(pool, requestID string) string {
	const maxPool = 50
	if state.CheckID(pool) != "" {
		pool = "rollout"
	}
	sum := sha256.Sum256([]byte(requestID))
	return fmt.Sprintf("%s-%x", pool[:min(len(pool), maxPool)], sum[:3])
}

// getRollout handles GET /rollouts/{id}.
func getRollout(c *call) (response, error) {
	a, err := rollouts().get(c)
	if r, ok := a.body.(api.Rollout); ok {
		ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.StatsTimeout)
		defer cancel()
		r.Evidence = c.s.cfg.Stats.Rollout(ctx, r.ID)
		a.body = r
	}
	return a, err
}

// controlRollout returns the handler that moves a rollout to a state. The verb describes the action in the rollout's reason.
func controlRollout(to state.RolloutState, verb string) func(*call) (response, error) {
	return func(c *call) (response, error) {
		res := rollouts()
		id, old, err := res.target(c)
		if err != nil {
			return response{}, err
		}
		if err := c.noBody(); err != nil {
			return response{}, err
		}
		op := state.RolloutUpdate{State: to, Resume: to == state.RolloutRunning, Reason: verb + " by " + c.actor()}.Op(id, 0)
		if len(c.r.Header.Values("If-Match")) > 0 {
			if op.IfMatch, err = matchIndex(c.r.Header.Get("If-Match"), old); err != nil {
				return response{}, err
			}
		}
		var doc map[string]json.RawMessage
		if err := json.Unmarshal(op.Value, &doc); err != nil {
			return response{}, fmt.Errorf("decode the update of rollout %q: %w", id, err)
		}
		if r, ok := old.(*state.Rollout); ok && to == state.RolloutAborted {
			c.adviseAbort(r)
		}
		return res.commitRaw(c, op, doc)
	}
}

// adviseAbort warns if aborting a rollout moves its traffic to backends that are all down.
func (c *call) adviseAbort(r *state.Rollout) {
	old, next := c.s.cfg.Store.View().Versions(r)
	alive := func(b *state.Backend) bool { return b.Verdict != state.VerdictDown }
	if i := slices.IndexFunc(next, alive); i >= 0 && len(old) > 0 && !slices.ContainsFunc(old, alive) {
		c.warnings.add("all old backends of pool %q are down, so its requests fail after the abort; start the old version, or deploy the new one again, as in `lbctl deploy %s %s`", c.names().Pool(r.Pool), c.names().PoolArg(r.Pool), next[i].Address)
	}
}

func rolloutResponse(r *state.Rollout) api.Rollout {
	out := api.Rollout{
		ID: r.ID, Pool: r.Pool, Backends: []api.RolloutBackend{}, Tag: r.Tag, Steps: append([]int{}, r.Steps...), Step: r.Step.String(), Timeout: r.Timeout.String(),
		WarmUp: r.WarmUp.String(), CloseAfter: r.CloseAfter.String(), MinRequests: r.MinRequests, State: string(r.State), Reason: r.Reason, CurrentStep: r.CurrentStep, Share: r.Share(),
		Started: r.Started.UTC(), Since: r.Since.UTC(), CreateIndex: r.CreateIndex, ModifyIndex: r.ModifyIndex,
	}
	for _, b := range r.Backends {
		out.Backends = append(out.Backends, api.RolloutBackend(b))
	}
	return out
}

// describeRollouts summarizes a change by its effect on rollouts, or returns "" if it has no such effect.
func describeRollouts(ch *state.Change, names naming.Names) string {
	var did []string
	for _, o := range ch.Objects {
		if s := describeRollout(o, names); s != "" {
			did = append(did, s)
		}
	}
	return strings.Join(did, "; ")
}

// describeRollout summarizes the change to a rollout for the history, or returns "" if o is not such a change.
func describeRollout(o state.ObjectChange, names naming.Names) string {
	if o.Kind != state.KindRollout || o.After == nil {
		return ""
	}
	r, ok := storedSpec(o.Kind, o.After).(*state.RolloutSpec)
	switch {
	case !ok:
		return ""
	case o.Before == nil:
		return fmt.Sprintf("started rollout %s in pool %s", r.ID, names.Pool(r.Pool))
	case r.State == state.RolloutRunning:
		return fmt.Sprintf("rollout %s is at %d%%: %s", r.ID, r.Share(), r.Reason)
	}
	return fmt.Sprintf("rollout %s is %s: %s", r.ID, r.State, r.Reason)
}

// changeToUndo returns the change that a rollback of ch must undo. A rollout is undone as a whole, so the start and
// every step of a promoted rollout stand for its promotion.
func changeToUndo(v *state.View, ch *state.Change) (*state.Change, error) {
	i := slices.IndexFunc(ch.Objects, func(o state.ObjectChange) bool { return o.Kind == state.KindRollout && o.After != nil })
	if i < 0 {
		return ch, nil
	}
	r, ok := v.Rollout(ch.Objects[i].ID)
	if !ok || r.CreateIndex > ch.Index || len(ch.Objects) > 1 && r.CreateIndex != ch.Index { // the change is a promotion, an abort or an operator's edit
		return ch, nil
	}
	switch r.State {
	case state.RolloutPromoted:
		if promotion, ok := v.Change(r.ModifyIndex); ok {
			return promotion, nil
		}
		return nil, compacted(v, r.ModifyIndex)
	case state.RolloutAborted:
		return nil, &failure{status: http.StatusConflict, code: api.CodeInUse, detail: fmt.Sprintf("rollout %q was aborted, so there is nothing to undo", r.ID)}
	}
	return nil, &failure{status: http.StatusConflict, code: api.CodeInUse, detail: fmt.Sprintf("rollout %q is %s; abort it instead", r.ID, r.State)}
}

// checkReplacedAlive rejects the rollback of a promotion if all backends that the promotion replaced are down.
func checkReplacedAlive(v *state.View, ch *state.Change) error {
	var down []string
	for _, o := range ch.Objects {
		if b, ok := v.Backend(o.ID); o.Kind == state.KindBackend && ok && b.Replaced && b.AdminIndex == ch.Index {
			if b.Verdict != state.VerdictDown {
				return nil
			}
			down = append(down, "backend/"+b.ID)
		}
	}
	if len(down) == 0 {
		return nil
	}
	return &failure{
		status: http.StatusConflict, code: api.CodeInUse, refs: down,
		detail: fmt.Sprintf("all backends that change %d replaced are down, so requests would fail; start the old version first, or force the rollback", ch.Index),
	}
}
