package state

import (
	"encoding/json"
	"fmt"
	"slices"
)

// undoRollouts completes the undo of a promotion by marking the rollout as aborted. If the change being undone is itself
// the rollback of a promotion, the rollout is marked as promoted again.
func (r *reverter) undoRollouts() {
	for _, o := range r.change.Objects {
		rollout, ok := r.plan.v.Rollout(o.ID)
		if o.Kind != KindRollout || !ok || rollout.ModifyIndex != r.change.Index {
			continue
		}
		var before RolloutProgress
		u := RolloutUpdate{Undo: true}
		switch {
		case rollout.State == RolloutPromoted:
			r.removeDeployed(rollout)
			u.State, u.Reason = RolloutAborted, fmt.Sprintf("an operator undid the promotion in change %d", r.change.Index)
		case json.Unmarshal(o.Before, &before) == nil && before.State == RolloutPromoted:
			u.State, u.Reason = RolloutPromoted, fmt.Sprintf("an operator undid the rollback in change %d", r.change.Index)
		default:
			continue
		}
		r.plan.push(u.Op(rollout.ID, 0))
	}
}

// removeDeployed plans the deletion of the backends that a promoted rollout registered. The backends drain first. The
// rest of the plan only disables them, because they already existed before the promotion.
func (r *reverter) removeDeployed(rollout *Rollout) {
	for b := range r.plan.v.PoolBackends(rollout.Pool) {
		i := slices.IndexFunc(r.plan.ops, func(op Op) bool { return op.Kind == KindBackend && op.ID == b.ID })
		if i >= 0 && b.CreateIndex == rollout.CreateIndex {
			r.plan.ops[i] = Op{Verb: VerbDelete, Kind: KindBackend, ID: b.ID, IfMatch: r.plan.ops[i].IfMatch, Value: []byte(`{"drain":{"sticky":"release"}}`)}
		}
	}
}
