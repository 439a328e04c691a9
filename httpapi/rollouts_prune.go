package httpapi

import (
	"slices"

	"github.com/lbnode/lbnode/state"
)

// keepsDeployed reports whether a prune must keep an unlisted backend because of a rollout. That is the case during the
// rollout. It is also the case afterwards if the document lists only the replaced backends, because the prune would
// leave the pool without an enabled backend.
func (d *planner) keepsDeployed(b *state.Backend) bool {
	if b.Canary.Rollout != "" {
		return true
	}
	outdated, known := d.outdatedPools[b.Pool]
	if !known {
		outdated = d.listsOnlyReplaced(b.Pool)
		if d.outdatedPools == nil {
			d.outdatedPools = map[string]bool{}
		}
		d.outdatedPools[b.Pool] = outdated
	}
	if outdated && b.AdminState == state.AdminReady {
		d.kept = append(d.kept, string(state.KindBackend)+"/"+b.ID)
		return true
	}
	return false
}

// wasDeployed reports whether a backend's address is the new version of any rollout of its pool.
func wasDeployed(v *state.View, b *state.Backend) bool {
	own, ownErr := state.ParseAddress(b.Address)
	isBackend := func(listed state.RolloutBackend) bool {
		a, err := state.ParseAddress(listed.Address)
		return err == nil && ownErr == nil && a == own
	}
	for o := range v.All(state.KindRollout) {
		if r := o.(*state.Rollout); r.Pool == b.Pool && slices.ContainsFunc(r.Backends, isBackend) {
			return true
		}
	}
	return false
}

// listsOnlyReplaced reports whether the document lists backends of a pool that a rollout has taken out of service, and
// leaves the pool without another enabled backend.
func (d *planner) listsOnlyReplaced(pool string) (replaced bool) {
	for b := range d.v.PoolBackends(pool) {
		if d.wanted[string(state.KindBackend)+"/"+b.ID] {
			if b.AdminState == state.AdminReady && !b.Backup {
				return false
			}
			replaced = replaced || b.Replaced || wasDeployed(d.v, b)
		}
	}
	return replaced && !slices.ContainsFunc(d.ops, func(op state.Op) bool {
		if op.Kind != state.KindBackend || op.Verb == state.VerbDelete {
			return false
		}
		spec, _ := state.DecodeSpec(op.Kind, op.Value, d.v.Get(op.Kind, op.ID))
		b, ok := spec.(*state.BackendSpec)
		return ok && b.Pool == pool && b.AdminState == state.AdminReady && !b.Backup
	})
}
