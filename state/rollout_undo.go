package state

import "slices"

// removeDeployed completes the undo of a promotion by deleting the backends that the rollout registered. The backends
// drain first. The rest of the plan only disables them, because they already existed before the promotion.
func (r *reverter) removeDeployed() {
	for _, o := range r.change.Objects {
		rollout, ok := r.plan.v.Rollout(o.ID)
		if o.Kind != KindRollout || !ok || rollout.State != RolloutPromoted || rollout.ModifyIndex != r.change.Index {
			continue
		}
		for b := range r.plan.v.PoolBackends(rollout.Pool) {
			i := slices.IndexFunc(r.plan.ops, func(op Op) bool { return op.Kind == KindBackend && op.ID == b.ID })
			if i >= 0 && b.CreateIndex == rollout.CreateIndex {
				r.plan.ops[i] = Op{Verb: VerbDelete, Kind: KindBackend, ID: b.ID, IfMatch: r.plan.ops[i].IfMatch, Value: []byte(`{"drain":{"sticky":"release"}}`)}
			}
		}
	}
}
